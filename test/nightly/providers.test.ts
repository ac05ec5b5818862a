import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type ScriptedRegistry, scriptedRegistry } from '../support/fakes/scripted-registry.ts';
import { codeBlocks } from '../support/judges/code-blocks.ts';
import { javaKafka } from '../support/kafka/java.ts';
import { runJava } from '../support/kafka/java-host.ts';
import { onKafkaOnly, orSkip } from '../support/kafka/kafka.ts';
import { LocalBroker } from '../support/kafka/local-broker.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { client, TokenEndpoint } from '../support/login/token-endpoint.ts';
import { Certificates } from '../support/nodes/certificates.ts';
import { CliProcess } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const page = 'docs/YOUR-KAFKA.md';
/** How many blocks of properties the section of each provider has. */
const providers = {
  'Confluent Cloud': 3,
  'Amazon MSK': 2,
  Aiven: 3,
  'Google Managed Service for Apache Kafka': 1,
  'Azure Event Hubs': 1,
  Redpanda: 1,
  Strimzi: 3,
};
const secrets = {
  'API secret': 'made/up+API+secret',
  'registry secret': 'made/up+registry+secret',
  'client secret': client.password,
  password: 'made-up-password',
  'store password': 'made-up-for-stores',
  'ca.password': 'made-up-for-ca',
  'user.password': 'made-up-for-user',
  'key in Base64': Buffer.from(JSON.stringify({ type: 'service_account', key: 'k'.repeat(2_000) })).toString('base64'),
  'connection string': 'Endpoint=sb://127.0.0.1/;SharedAccessKeyName=nodes;SharedAccessKey=made/up+key=',
};
const accessKey = { id: 'MADEUPKEYID', secret: 'made/up+secret', region: 'eu-west-1' };
const security = 'org.apache.kafka.common.security';

describe(`the properties of ${page}, with a local Kafka`, function () {
  this.timeout(300_000);
  const endpoint = new TokenEndpoint();
  const ports = { PLAINTEXT: 0, SASL: 0, IAM: 0, MTLS: 0 };
  let files: Certificates;
  let kafka: LocalBroker;
  let registry: ScriptedRegistry;
  let node: NodeProcess | undefined;

  async function makeFiles(): Promise<void> {
    await files.make('ca');
    await files.make('broker', 'ca');
    await files.make('service', 'ca');
    files.write('service.cert', files.text('service.pem'));
    files.write('ca.crt', files.text('ca.pem'));
    files.write('broker-store.pem', files.text('broker.key') + files.text('broker.pem'));
    const keyStore = 'openssl pkcs12 -export -in service.pem -inkey service.key';
    await files.run(`${keyStore} -out client.keystore.p12 -passout pass:${secrets['store password']}`);
    await files.run(`${keyStore} -out user.p12 -passout pass:${secrets['user.password']}`);
    const trustStore = 'keytool -importcert -noprompt -file ca.pem -keystore';
    await files.run(`${trustStore} client.truststore.jks -storetype JKS -storepass ${secrets['store password']}`);
    await files.run(`${trustStore} ca.p12 -storetype PKCS12 -storepass ${secrets['ca.password']}`);
  }

  before(async function () {
    onKafkaOnly(this);
    const { java, classPath } = await orSkip(this, javaKafka());
    files = new Certificates();
    await orSkip(this, makeFiles());
    const validator = fileURLToPath(new URL('../support/login/MskValidator.java', import.meta.url));
    await promisify(execFile)(`${java}c`, ['-proc:none', '-cp', classPath, '-d', files.folder, validator]);
    registry = await scriptedRegistry();
    await endpoint.start();
    endpoint.lifetimeS = 600;
    for (const name of Object.keys(ports) as (keyof typeof ports)[]) ports[name] = await freePort();
    const controllerPort = await freePort();
    const listeners = Object.entries(ports).map(([name, port]) => `${name}://127.0.0.1:${port}`);
    const users = {
      MADEUPKEY: secrets['API secret'],
      'nodes@example.com': secrets['key in Base64'],
      $ConnectionString: secrets['connection string'],
    };
    const options = (pairs: object, prefix = ''): string =>
      Object.entries(pairs)
        .map(([name, value]) => `"${prefix}${name}"="${value}"`)
        .join(' ');
    const oauth = `${security}.oauthbearer.OAuthBearerLoginModule required`;
    const settings = {
      listeners: `${listeners.join()},CONTROLLER://127.0.0.1:${controllerPort}`,
      'advertised.listeners': listeners.join(),
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SASL:SASL_SSL,IAM:SASL_SSL,MTLS:SSL,CONTROLLER:PLAINTEXT',
      'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': files.path('broker-store.pem'),
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.location': files.path('ca.pem'),
      'listener.name.mtls.ssl.client.auth': 'required',
      'sasl.oauthbearer.jwks.endpoint.url': `${endpoint.origin}/jwks`,
      'sasl.oauthbearer.expected.audience': 'kafka',
      'sasl.oauthbearer.expected.issuer': endpoint.origin,
      'listener.name.sasl.sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
      'listener.name.sasl.plain.sasl.jaas.config': `${security}.plain.PlainLoginModule required ${options(users, 'user_')};`,
      'listener.name.sasl.scram-sha-256.sasl.jaas.config': `${security}.scram.ScramLoginModule required;`,
      'listener.name.sasl.scram-sha-512.sasl.jaas.config': `${security}.scram.ScramLoginModule required;`,
      'listener.name.sasl.oauthbearer.sasl.jaas.config': `${oauth};`,
      'listener.name.sasl.oauthbearer.sasl.server.callback.handler.class': `${security}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
      'listener.name.iam.sasl.enabled.mechanisms': 'OAUTHBEARER',
      'listener.name.iam.oauthbearer.sasl.jaas.config': `${oauth} unsecuredLoginStringClaim_sub="broker" ${options(accessKey)};`,
      'listener.name.iam.oauthbearer.sasl.server.callback.handler.class': 'MskValidator',
    };
    const { JAVA_TOOL_OPTIONS: usual = '' } = process.env;
    process.env.JAVA_TOOL_OPTIONS = `${usual} -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${endpoint.origin}/jwks`;
    kafka = await LocalBroker.launch({ port: ports.PLAINTEXT, settings, classPath: files.folder }).finally(() => {
      process.env.JAVA_TOOL_OPTIONS = usual;
    });
    for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512']) {
      await runJava({ main: 'org.apache.kafka.tools.ConfigCommand' }, [
        '--bootstrap-server',
        kafka.brokerList,
        '--alter',
        '--entity-type',
        'users',
        '--entity-name',
        'nodes',
        '--add-config',
        `${mechanism}=[password=${secrets.password}]`,
      ]);
    }
  });

  afterEach(() => node?.kill());

  after(async () => {
    await kafka?.stop();
    await endpoint.stop();
    await registry?.stop();
    files?.remove();
  });

  /** The variables that start a node with the block, whose addresses are all replaced by local ones. */
  function environmentFor(block: string): Record<string, string> {
    const isIam = block.includes('AWS_MSK_IAM');
    const port = isIam ? ports.IAM : block.includes('SASL_SSL') ? ports.SASL : ports.MTLS;
    const meanings: Record<string, string> = {
      ...secrets,
      'API key': 'MADEUPKEY',
      user: 'nodes',
      'service account email': 'nodes@example.com',
      'registry URL': registry.url,
      'registry key': 'MADEUPKEY',
      'token URL': endpoint.tokenUrl,
      'client id': client.username,
      scope: 'kafka',
      'cluster id': 'lkc-1',
      'pool id': 'pool-1',
    };
    expect(block).to.match(/^bootstrap\.servers=/);
    const text = block
      .replace(/^.*/, `bootstrap.servers=127.0.0.1:${port}`)
      .replaceAll(/<([^>]+)>/g, (_, name: string) => meanings[name] ?? expect.fail(`<${name}> has no meaning`));
    return {
      KAFKA_CONFIG_FILE: files.write('client.properties', text),
      BROKER_LIST: '',
      // Stands for the public authority of a provider whose block names none.
      ...(!/^ssl\.(ca|truststore)\./m.test(block) && { NODE_EXTRA_CA_CERTS: join(files.folder, 'ca.pem') }),
      ...(isIam && {
        KAFKA_SASL_AWS_REGION: accessKey.region,
        KAFKA_SASL_USERNAME: accessKey.id,
        KAFKA_SASL_PASSWORD: accessKey.secret,
      }),
    };
  }

  it('are all in the sections of the providers', () => {
    const counts = Object.keys(providers).map((name) => codeBlocks(page, 'properties', name).length);
    expect(counts).to.deep.equal(Object.values(providers));
    expect(codeBlocks(page, 'properties')).to.have.length(counts.reduce((sum, count) => sum + count));
  });

  for (const provider of Object.keys(providers)) {
    for (const [index, block] of codeBlocks(page, 'properties', provider).entries()) {
      it(`start a node and a command: ${provider}, block ${index + 1}`, async () => {
        const environment = environmentFor(block);
        const topic = freshTopicName('provider');
        node = await NodeProcess.start({ ...environment, KAFKA_TOPIC: topic });
        await node.ready();
        const created = await node.fetch('/rpc?key=a&value=1', { method: 'PUT', headers: { 'if-none-match': '*' } });
        expect(created.status, await created.text()).to.equal(200);
        const registryLogin = `Basic ${btoa(`MADEUPKEY:${secrets['registry secret']}`)}`;
        expect([...new Set(registry.logins.splice(0))]).to.deep.equal(
          block.includes('registry') ? [registryLogin] : [],
        );
        const { stdout, stderr } = await new CliProcess(kafka, ['topics', 'list'], environment).result();
        expect(stdout.toString(), stderr).to.include(`${topic}-members`);
        expect(node.output).not.to.include('are ignored');
        for (const secret of Object.values(secrets)) expect(node.output + stderr).not.to.include(secret);
      });
    }
  }
});
