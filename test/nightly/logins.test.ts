import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { json, Kafka, openTable, stream } from '../../src/embed/embed.ts';
import { javaKafka } from '../support/kafka/java.ts';
import { onKafkaOnly, orSkip } from '../support/kafka/kafka.ts';
import { LocalBroker } from '../support/kafka/local-broker.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { client, TokenEndpoint } from '../support/login/token-endpoint.ts';
import { CliProcess } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

type Environment = Record<string, string>;

const root = fileURLToPath(new URL('../..', import.meta.url));
const loginModule = 'org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required';
const accessKey = { id: 'MADEUPKEYID', secret: 'made/up+secret', region: 'eu-west-1' };
/** The only warning about a single broker that works. */
const oneCopy = 'has only one copy';
const loadMs = 35_000;

describe('logins with tokens at a real Kafka', function () {
  this.timeout(180_000);
  const endpoint = new TokenEndpoint();
  const nodes: NodeProcess[] = [];
  let kafka: LocalBroker;
  let folder: string;
  let oauth: Environment;
  let iam: Environment;

  before(async function () {
    onKafkaOnly(this);
    const { java, classPath } = await orSkip(this, javaKafka());
    folder = await mkdtemp(join(tmpdir(), 'bitacora-logins-'));
    const validator = join(root, 'test/support/login/MskValidator.java');
    await promisify(execFile)(`${java}c`, ['-proc:none', '-cp', classPath, '-d', folder, validator]);
    await endpoint.start();
    const port = await freePort();
    const oauthPort = await freePort();
    const iamPort = await freePort();
    const controllerPort = await freePort();
    const listeners = `PLAINTEXT://127.0.0.1:${port},OAUTH://127.0.0.1:${oauthPort},IAM://127.0.0.1:${iamPort}`;
    const keyOptions = Object.entries(accessKey).map(([name, value]) => `${name}="${value}"`);
    const settings = {
      listeners: `${listeners},CONTROLLER://127.0.0.1:${controllerPort}`,
      'advertised.listeners': listeners,
      'listener.security.protocol.map':
        'PLAINTEXT:PLAINTEXT,OAUTH:SASL_PLAINTEXT,IAM:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
      'sasl.enabled.mechanisms': 'OAUTHBEARER',
      // With this, the broker closes a connection whose token has expired.
      'connections.max.reauth.ms': '3600000',
      'sasl.oauthbearer.jwks.endpoint.url': `${endpoint.origin}/jwks`,
      // The default of this version of Kafka accepts a token for another audience.
      'sasl.oauthbearer.jwt.validator.class': 'org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator',
      'sasl.oauthbearer.expected.audience': 'kafka',
      'sasl.oauthbearer.expected.issuer': endpoint.origin,
      'sasl.oauthbearer.clock.skew.seconds': '0',
      'listener.name.oauth.oauthbearer.sasl.jaas.config': `${loginModule};`,
      'listener.name.oauth.oauthbearer.sasl.server.callback.handler.class':
        'org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler',
      'listener.name.iam.oauthbearer.sasl.jaas.config': `${loginModule} unsecuredLoginStringClaim_sub="broker" ${keyOptions.join(' ')};`,
      'listener.name.iam.oauthbearer.sasl.server.callback.handler.class': 'MskValidator',
    };
    const { JAVA_TOOL_OPTIONS: usual = '' } = process.env;
    process.env.JAVA_TOOL_OPTIONS = `${usual} -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${endpoint.origin}/jwks`;
    kafka = await LocalBroker.launch({ port, settings, classPath: folder }).finally(() => {
      process.env.JAVA_TOOL_OPTIONS = usual;
    });
    oauth = {
      BROKER_LIST: `127.0.0.1:${oauthPort}`,
      KAFKA_SASL_MECHANISM: 'oauthbearer',
      KAFKA_SASL_TOKEN_URL: endpoint.tokenUrl,
      KAFKA_SASL_USERNAME: client.username,
      KAFKA_SASL_PASSWORD: client.password,
      KAFKA_SASL_SCOPE: 'kafka',
      KAFKA_SASL_EXTENSIONS: 'logicalCluster=lkc-1,identityPoolId=pool-1',
    };
    iam = {
      BROKER_LIST: `127.0.0.1:${iamPort}`,
      KAFKA_SASL_MECHANISM: 'aws-msk-iam',
      KAFKA_SASL_AWS_REGION: accessKey.region,
      KAFKA_SASL_USERNAME: accessKey.id,
      KAFKA_SASL_PASSWORD: accessKey.secret,
    };
  });

  after(async () => {
    await kafka?.stop();
    await endpoint.stop();
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  });

  beforeEach(async () => {
    endpoint.lifetimeS = 10;
    endpoint.answer = undefined;
    await endpoint.start();
  });

  afterEach(async () => {
    const ended = nodes.splice(0);
    await Promise.all(ended.map((node) => node.kill()));
    for (const { output } of ended) expectNoSecret(output);
  });

  function expectNoSecret(output: string): void {
    for (const secret of [client.password, accessKey.secret, 'hunter2', ...endpoint.issued]) {
      expect(output).not.to.include(secret);
    }
  }

  async function start(environment: Environment, program?: string[]): Promise<NodeProcess> {
    const node = await NodeProcess.start({ KAFKA_TOPIC: freshTopicName('login'), ...environment }, [], { program });
    nodes.push(node);
    return node;
  }

  async function command(argv: string[], environment: Environment): Promise<string> {
    const { code, stdout, stderr } = await new CliProcess(kafka, argv, environment).result();
    expectNoSecret(`${stdout}${stderr}`);
    return `${code} ${stdout}${stderr}`;
  }

  /** The output of a node that ends with code 1. */
  async function failureOf(node: NodeProcess): Promise<string> {
    expect(await Promise.race([node.exited, sleep(40_000, 'still running', { ref: false })]), node.output).to.equal(1);
    return node.output;
  }

  async function statusOf(node: NodeProcess, path: string, method = 'GET'): Promise<number> {
    const response = await node.fetch(path, { method });
    await response.arrayBuffer();
    return response.status;
  }

  const complaints = (node: NodeProcess): string[] =>
    node.output.split('\n').filter((line) => /"level":[456]0/.test(line) && !line.includes(oneCopy));

  /** Writes and linearizable reads need Kafka. Returns how many requests got each status. */
  async function load(node: NodeProcess): Promise<Record<number, number>> {
    const counts: Record<number, number> = {};
    const endMs = performance.now() + loadMs;
    const work = async (key: number): Promise<void> => {
      for (let value = 0; performance.now() < endMs; value += 1) {
        const written = await statusOf(node, `/rpc?key=${key}&value=${value}`, 'PUT');
        const read = await statusOf(node, `/rpc?key=${key}&consistency=linearizable`);
        for (const status of [written, read]) counts[status] = (counts[status] ?? 0) + 1;
      }
    };
    await Promise.all(Array.from({ length: 8 }, (_, key) => work(key)));
    return counts;
  }

  it('fails no request under load with tokens of 10 s, from an endpoint that takes a second, or from a file', async () => {
    endpoint.answer = (response) => setTimeout(() => endpoint.grant(response), 1_000);
    const tokenFile = join(folder, 'token');
    await writeFile(tokenFile, endpoint.token());
    // In one step, as Kubernetes does it. A node warns of a file that is empty for a moment.
    const renew = () =>
      writeFile(`${tokenFile}.new`, endpoint.token()).then(() => rename(`${tokenFile}.new`, tokenFile));
    const renewing = setInterval(() => void renew(), 3_000);
    try {
      const fromFile = {
        BROKER_LIST: oauth.BROKER_LIST!,
        KAFKA_SASL_MECHANISM: 'oauthbearer',
        KAFKA_SASL_TOKEN_FILE: tokenFile,
      };
      const both = [await (await start(oauth)).ready(), await (await start(fromFile)).ready()];
      for (const counts of await Promise.all(both.map(load))) {
        console.log(`      ${JSON.stringify(counts)}`);
        expect(counts).to.have.all.keys(200);
      }
      expect(both.flatMap(complaints)).to.deep.equal([]);
    } finally {
      clearInterval(renewing);
    }
  });

  it('keeps a stream, a table and a command that follows a topic going, also across an outage of the tokens', async () => {
    const source = freshTopicName('numbers');
    const target = freshTopicName('sum');
    await createTopic(kafka, source);
    const lines: string[] = [];
    const log = (line: string) => void (line.includes(oneCopy) || lines.push(line));
    let isDown = false;
    const token = async () => (isDown ? Promise.reject(new Error('the vault is down')) : endpoint.token());
    const logger = { error: log, warn: log, info: () => {}, debug: () => {} };
    const shared = new Kafka({ brokers: [oauth.BROKER_LIST!], sasl: { mechanism: 'oauthbearer', token }, logger });
    const sums = stream(source, json<number>())
      .groupBy(() => 'all')
      .reduce((sum, number) => sum + number, 0);
    const running = await sums.toTable(target).run({ kafka: shared });
    const table = await openTable({ kafka: shared, topic: target, value: json<number>() });
    const follower = new CliProcess(kafka, ['consume', source, '--from-beginning'], oauth);
    let count = 0;
    const addOne = async (): Promise<void> => {
      count += 1;
      await produceRaw(kafka, source, [{ key: 'k', value: '1' }]);
      const isSeen = () => table.get('all')?.value === count && follower.stdout.split('\n').length === count + 1;
      await Promise.race([running.ended, until(isSeen, { timeoutMs: 60_000 })]);
    };
    try {
      for (const endMs = performance.now() + 22_000; performance.now() < endMs; await sleep(500)) await addOne();
      expect(lines).to.deep.equal([]);
      isDown = true;
      endpoint.answer = (response) => response.writeHead(401).end();
      await sleep(15_000);
      expect(table.get('all')?.value).to.equal(count);
      isDown = false;
      endpoint.answer = undefined;
      await addOne();
      expect(lines[0]).to.include('no token from the token function: the vault is down');
      expectNoSecret(lines.join('\n'));
    } finally {
      follower.child.kill('SIGKILL');
      await running.close();
      await table.close();
      await shared.close();
    }
  });

  for (const [fault, begin, cause] of [
    ['is down', () => endpoint.stop(), 'ECONNREFUSED'],
    ['does not respond', () => Object.assign(endpoint, { answer: () => {} }), 'no response within'],
    ['returns expired tokens', () => Object.assign(endpoint, { lifetimeS: -60 }), 'the token expired'],
  ] as const) {
    it(`serves reads while the token endpoint ${fault}, names the cause, and recovers`, async () => {
      const node = await (await start({ ...oauth, LOG_LEVEL: 'debug' })).ready();
      expect(await statusOf(node, '/rpc?key=a&value=1', 'PUT')).to.equal(200);
      await begin();
      await sleep(13_000);
      expect(await statusOf(node, '/rpc?key=a&value=2', 'PUT')).to.equal(503);
      expect(await (await node.fetch('/rpc?key=a')).json()).to.include({ value: '1' });
      Object.assign(endpoint, { answer: undefined, lifetimeS: 10 });
      await endpoint.start();
      await until(async () => (await statusOf(node, '/rpc?key=a&value=3', 'PUT')) === 200);
      await until(async () => (await statusOf(node, '/rpc?key=a&consistency=linearizable')) === 200);
      const told = complaints(node).filter((line) => line.includes('"msg":"no token from'));
      expect(told).to.have.length(1);
      expect(told[0]).to.include(cause);
    });
  }

  it('waits at the start for a token endpoint that is down', async () => {
    await endpoint.stop();
    const node = await start(oauth);
    await node.until(async () => node.output.includes(`no token from ${endpoint.tokenUrl}`));
    expect(await command(['topics', 'list'], oauth)).to.match(
      /^1 bitacora: cannot list .*: no token from .*ECONNREFUSED/,
    );
    await endpoint.start();
    await node.ready();
  });

  it('ends with the cause if the secret is wrong, or if the broker refuses the token', async () => {
    const wrong = await start({ ...oauth, KAFKA_SASL_PASSWORD: 'hunter2' });
    expect(await failureOf(wrong))
      .to.include('status 401 (invalid_client)')
      .and.not.include('Kafka refused');
    endpoint.answer = (response) =>
      response.end(JSON.stringify({ access_token: endpoint.token(60, { aud: 'other' }) }));
    const refused = await start(oauth);
    expect(await failureOf(refused))
      .to.include('the token was refused')
      .and.include('invalid_token');
    expect(await command(['topics', 'list'], oauth)).to.match(/^1 .*refused the login \(the token was refused/);
  });

  it('logs a node and a command in by IAM, with a signature that the broker checks', async () => {
    const topic = freshTopicName('iam');
    const node = await (await start({ ...iam, KAFKA_TOPIC: topic })).ready();
    expect(await statusOf(node, '/rpc?key=a&value=1', 'PUT')).to.equal(200);
    expect(await command(['topics', 'list'], iam))
      .to.match(/^0 /)
      .and.include(topic);
    const wrong = await start({ ...iam, KAFKA_SASL_PASSWORD: 'hunter2' });
    expect(await failureOf(wrong)).to.include('wrong_signature');
  });

  it('says what to install for IAM, and needs it for nothing else', async () => {
    const plain = join(folder, 'node_modules/.pnpm/plain-install');
    await mkdir(join(plain, 'node_modules'), { recursive: true });
    for (const name of ['dist', 'schemas', 'package.json']) {
      await cp(join(root, name), join(plain, name), { recursive: true });
    }
    for (const name of await readdir(join(root, 'node_modules'))) {
      if (!name.includes('aws')) await symlink(join(root, 'node_modules', name), join(plain, 'node_modules', name));
    }
    const program = [join(plain, 'dist/cli.js')];
    const node = await start(iam, program);
    expect(await failureOf(node)).to.include('pnpm add --save-exact aws-msk-iam-sasl-signer-js@');
    await (await start(oauth, program)).ready();
  });
});
