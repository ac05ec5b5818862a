import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import kafkajs from 'kafkajs';
import { kafkaSettings } from '../../src/embed/kafka-settings.ts';
import { replicate } from '../../src/embed/replicate.ts';
import { stepsOf } from '../support/judges/code-blocks.ts';
import { Reader } from '../support/judges/reader.ts';
import { type OwnKafka, onKafkaOnly, ownKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw, rawRecords, withAdmin } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { oldKeysOf, problemsAbout } from '../support/nodes/owners.ts';
import { current } from '../support/nodes/release.ts';

const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs;

const run = promisify(execFile);
const storePassword = 'store-password';

/** Returns the code of an operation that the manual names, such as `DescribeConfigs`. */
function aclOperation(name: string): number {
  return AclOperationTypes[name.replace(/(?<=[a-z])(?=[A-Z])/, '_').toUpperCase() as 'READ'];
}

/** A key pair with a self-signed certificate for 127.0.0.1, in a store that Kafka reads, and the certificate as PEM. */
async function makeCertificate(folder: string): Promise<{ keystore: string; certificate: string }> {
  const keystore = join(folder, 'server.p12');
  const certificate = join(folder, 'server.pem');
  const common = ['-keystore', keystore, '-storetype', 'PKCS12', '-storepass', storePassword, '-alias', 'server'];
  const subject = ['-dname', 'CN=127.0.0.1', '-ext', 'san=ip:127.0.0.1', '-validity', '2'];
  await run('keytool', ['-genkeypair', '-keyalg', 'EC', ...common, ...subject]);
  await run('keytool', ['-exportcert', '-rfc', ...common, '-file', certificate]);
  return { keystore, certificate };
}

describe('a Kafka that asks for TLS and a login', () => {
  let kafka: OwnKafka;
  let folder: string | undefined;
  let secure: Record<string, string>;
  const nodes: NodeProcess[] = [];

  before(async function () {
    this.timeout(300_000);
    // The embedded broker's own is test/integration/broker/security.test.ts.
    onKafkaOnly(this);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-tls-'));
    const port = await freePort();
    const securePort = await freePort();
    const controllerPort = await freePort();
    const { keystore, certificate } = await makeCertificate(folder);
    const login =
      'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="open sesame" user_bob="just looking" user_carol="no more than this" user_dave="too little";';
    kafka = await ownKafka(this, {
      port,
      settings: {
        listeners: `PLAINTEXT://127.0.0.1:${port},SECURE://127.0.0.1:${securePort},CONTROLLER://127.0.0.1:${controllerPort}`,
        'advertised.listeners': `PLAINTEXT://127.0.0.1:${port},SECURE://127.0.0.1:${securePort}`,
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:PLAINTEXT',
        'inter.broker.listener.name': 'PLAINTEXT',
        'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
        'listener.name.secure.sasl.enabled.mechanisms': 'PLAIN',
        'listener.name.secure.plain.sasl.jaas.config': login,
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:ANONYMOUS;User:alice',
        'ssl.keystore.location': keystore,
        'ssl.keystore.type': 'PKCS12',
        'ssl.keystore.password': storePassword,
      },
    });
    secure = {
      BROKER_LIST: `127.0.0.1:${securePort}`,
      KAFKA_SSL: 'true',
      KAFKA_SSL_CA_FILE: certificate,
      KAFKA_SASL_MECHANISM: 'plain',
      KAFKA_SASL_USERNAME: 'alice',
      KAFKA_SASL_PASSWORD: 'open sesame',
    };
  });

  after(async () => {
    await kafka?.stop();
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  });

  afterEach(async () => {
    await Promise.all(nodes.splice(0).map((node) => node.kill()));
  });

  async function start(environment: Record<string, string>): Promise<NodeProcess> {
    const node = await NodeProcess.start({ ...secure, KAFKA_TOPIC: freshTopicName('secure'), ...environment });
    nodes.push(node);
    return node;
  }

  /** What doctor says that the login lacks. */
  async function lacking(environment: Record<string, string>): Promise<string[]> {
    const { stdout } = await runCli(kafka, ['doctor', '--json'], '', { ...secure, ...environment });
    const { problems } = JSON.parse(stdout.toString()) as { problems: { problem: string }[] };
    return problems.flatMap(
      ({ problem }) => /(?<=^This login lacks ).*?(?=\. So)|^The (login|rights) .*/.exec(problem)?.[0] ?? [],
    );
  }

  it('is served with the right credentials', async () => {
    const node = await (await start({})).ready();
    expect((await node.fetch('/rpc?key=a&value=1', { method: 'POST' })).status).to.equal(200);
    expect(await (await node.fetch('/rpc?key=a')).json()).to.include({ value: '1' });
  });

  it('is served to a user who may only read its topic, and who is told once what else is missing', async () => {
    const topic = freshTopicName('read-only');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    await produceRaw(kafka, topic, [{ key: 'a', value: '1' }]);
    const bob = { resourceType: AclResourceTypes.TOPIC, resourceName: topic, principal: 'User:bob', host: '*' };
    const rule = {
      ...bob,
      resourcePatternType: ResourcePatternTypes.LITERAL,
      permissionType: AclPermissionTypes.ALLOW,
    };
    await withAdmin(kafka, (admin) => admin.createAcls({ acl: [{ ...rule, operation: AclOperationTypes.READ }] }));
    const login = { KAFKA_SASL_USERNAME: 'bob', KAFKA_SASL_PASSWORD: 'just looking' };
    const node = await start({ ...login, KAFKA_TOPIC: topic, READ_ONLY: 'true' });
    await node.ready();
    expect(await (await node.fetch('/rpc?key=a')).json()).to.include({ value: '1' });
    const refusal = await node.fetch('/rpc?key=a&value=2', { method: 'PUT' });
    expect(await refusal.json()).to.include({ status: 403, code: 'read_only' });
    expect(node.output.match(/DescribeConfigs/g)).to.have.length(1);
    await node.until(async () => node.output.includes('this node works alone'));
    expect(node.output.match(/this node works alone/g)).to.have.length(1);
    expect(await problemsAbout(kafka, topic, node)).to.deep.equal([]);
  });

  describe('for a user with few rights', () => {
    const { READ, WRITE, DESCRIBE_CONFIGS } = AclOperationTypes;
    const login = () => ({ ...secure, KAFKA_SASL_USERNAME: 'bob', KAFKA_SASL_PASSWORD: 'just looking' });
    const run = async (argv: readonly string[], input: string) => (await runCli(kafka, argv, input, login())).stderr;

    async function topicWith(operations: readonly number[], settings: Parameters<typeof createTopic>[2]) {
      const topic = freshTopicName('few-rights');
      await createTopic(kafka, topic, settings);
      const bob = { resourceType: AclResourceTypes.TOPIC, resourceName: topic, principal: 'User:bob', host: '*' };
      const rule = { resourcePatternType: ResourcePatternTypes.LITERAL, permissionType: AclPermissionTypes.ALLOW };
      const acl = operations.map((operation) => ({ ...bob, ...rule, operation }));
      await withAdmin(kafka, (admin) => admin.createAcls({ acl }));
      return topic;
    }

    it('serves reads without DescribeConfigs, and takes writes only with ALLOW_RETENTION', async () => {
      const topic = await topicWith([READ, WRITE], { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(kafka, topic, [{ key: 'a', value: '1' }]);
      const node = await (await start({ ...login(), KAFKA_TOPIC: topic })).ready();
      expect(await (await node.fetch('/rpc?key=a')).json()).to.include({ value: '1' });
      const refusal = await (await node.fetch('/rpc?key=a&value=2', { method: 'PUT' })).text();
      expect(refusal).to.match(/read_only.*DescribeConfigs.*ALLOW_RETENTION/);
      expect(await run(['load', '-', '--topic', topic], '{"key":"a","value":2}\n')).to.include('DescribeConfigs');
      const allowing = await (await start({ ...login(), KAFKA_TOPIC: topic, ALLOW_RETENTION: 'true' })).ready();
      expect((await allowing.fetch('/rpc?key=a&value=2', { method: 'PUT' })).status).to.equal(200);
    });

    it('takes no command for a state machine without DescribeConfigs', async () => {
      const topic = await topicWith([READ, WRITE], { config: { 'retention.ms': '-1' } });
      const machine = () => ({ apply: (command: number) => command });
      const member = await replicate({ ...kafkaSettings(login()), topic, machine });
      try {
        expect(await member.propose(1).catch(String)).to.include('DescribeConfigs');
      } finally {
        await member.close();
      }
    });

    it('lets produce place keys with the right to read the topic, or else by --partitioner', async () => {
      const blind = await topicWith([WRITE, DESCRIBE_CONFIGS], { partitions: 2 });
      const readable = await topicWith([READ, WRITE, DESCRIBE_CONFIGS], { partitions: 2 });
      await produceRaw(kafka, blind, [{ key: 'a', value: '1' }]);
      const produce = (...argv: string[]) => run(['produce', '-K', '=', ...argv], 'a=1\n');
      expect(await produce(blind)).to.include('--partitioner');
      expect(await produce(blind, '--partitioner', 'crc32')).to.include('1 record written');
      expect(await produce(readable)).to.include('1 record written');
    });
  });

  it("has two topics joined by README.md's command, for a user who may only read them [release]", async function () {
    this.timeout(120_000);
    const topics = {
      customers: ['{"id":1,"name":"Anna"}', '{"id":1,"name":"Ana"}'].map((value) => ({ key: '1', value })),
      orders: ['19.99', '5.01'].map((total) => ({ key: total, value: `{"customer_id":1,"total":${total}}` })),
    };
    for (const [topic, records] of Object.entries(topics)) {
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await produceRaw(kafka, topic, records);
      const bob = { resourceType: AclResourceTypes.TOPIC, resourceName: topic, principal: 'User:bob', host: '*' };
      const rule = { resourcePatternType: ResourcePatternTypes.LITERAL, permissionType: AclPermissionTypes.ALLOW };
      const acl = [{ ...bob, ...rule, operation: AclOperationTypes.READ }];
      await withAdmin(kafka, (admin) => admin.createAcls({ acl }));
    }
    const { BROKER_LIST, ...login } = {
      ...secure,
      KAFKA_SASL_USERNAME: 'bob',
      KAFKA_SASL_PASSWORD: 'just looking',
    } as typeof secure;
    const variables = Object.entries(login).map(([name, value]) => `${name}='${value}'`);
    const reader = await Reader.start({ 'kafka-1:9092': BROKER_LIST!, npx: `${variables.join(' ')} npx` });
    try {
      const { command } = stepsOf('README.md').find((step) => step.command.includes('bitacora sql'))!;
      await reader.do({ command: `${command} 2> notes`, output: 'name    sum\nAna   25.00' });
      // This login cannot tell that a topic is compacted, and the command names the kind of only one.
      expect(await readFile(join(reader.folder, 'notes'), 'utf8')).to.match(/"orders".*DescribeConfigs/);
    } finally {
      await reader.close();
    }
  });

  it('is served to a user who has the rights that docs/YOUR-KAFKA.md lists', async () => {
    const topic = freshTopicName('rights');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    const types: Record<string, number> = {
      topic: AclResourceTypes.TOPIC,
      group: AclResourceTypes.GROUP,
      'transactional id': AclResourceTypes.TRANSACTIONAL_ID,
    };
    const page = await readFile(new URL('../../docs/YOUR-KAFKA.md', import.meta.url), 'utf8');
    const section = page.split(/^## /m).find((each) => each.startsWith('Rights\n'))!;
    const rows = [...section.matchAll(/^\| ([a-z ]+) \| (begins with )?`([^`]+)` \| ([A-Za-z, ]+) \|$/gm)];
    expect(rows).to.have.length(4);
    const acl = rows.flatMap(([, type, isPrefix, name, operations]) =>
      operations!.split(', ').map((operation) => ({
        resourceType: types[type!]!,
        resourceName: name!.replace('profiles', topic),
        resourcePatternType: isPrefix === undefined ? ResourcePatternTypes.LITERAL : ResourcePatternTypes.PREFIXED,
        principal: 'User:carol',
        host: '*',
        operation: aclOperation(operation),
        permissionType: AclPermissionTypes.ALLOW,
      })),
    );
    await withAdmin(kafka, (admin) => admin.createAcls({ acl }));
    const login = { KAFKA_SASL_USERNAME: 'carol', KAFKA_SASL_PASSWORD: 'no more than this' };
    const node = await (await start({ ...login, KAFKA_TOPIC: topic, CREATE_TOPIC: 'false' })).ready();
    const create = { method: 'PUT', headers: { 'if-none-match': '*' } };
    expect((await node.fetch('/rpc?key=a&value=1', create)).status).to.equal(200);
    await node.until(async () => (await node.metric('bitacora_cluster_registered', 'registry="topic"')) === 1);
    expect(await lacking({ ...login, KAFKA_TOPIC: topic })).to.deep.equal([]);
    expect((await node.fetch('/rpc?key=b&value=1', create)).status).to.equal(200);
    expect(node.output).not.to.match(/authori[sz]/i);
    expect(await oldKeysOf(kafka, topic)).to.deep.equal([]);
  });

  it('is exported and imported with the rights that docs/YOUR-KAFKA.md lists [release]', async function () {
    this.timeout(120_000);
    const topics = { export: freshTopicName('export'), import: freshTopicName('import') };
    await createTopic(kafka, topics.export);
    await produceRaw(kafka, topics.export, [{ key: 'a', value: '1' }]);
    const page = await readFile(new URL('../../docs/YOUR-KAFKA.md', import.meta.url), 'utf8');
    const carol = { principal: 'User:carol', host: '*', permissionType: AclPermissionTypes.ALLOW };
    const rule = { ...carol, resourcePatternType: ResourcePatternTypes.PREFIXED };
    const acl = Object.entries(topics).flatMap(([command, topic]) => {
      const row = page.split('\n').find((line) => line.startsWith(`| \`bitacora ${command}\` |`))!;
      const [, , operations] = row.split(/ *\| */);
      return operations!.split(', ').map((name) => ({
        ...rule,
        resourceType: AclResourceTypes.TOPIC,
        resourceName: topic,
        operation: aclOperation(name),
      }));
    });
    await withAdmin(kafka, (admin) => admin.createAcls({ acl }));
    const login = { ...secure, KAFKA_SASL_USERNAME: 'carol', KAFKA_SASL_PASSWORD: 'no more than this' };
    const file = join(folder!, 'export');
    await current.command(['export', '--topic', topics.export, file], login);
    await current.command(['import', '--topic', topics.import, '--verify', file], login);
    expect(await rawRecords(kafka, topics.import)).to.have.length(1);
  });

  describe('with too few rights', function () {
    this.timeout(90_000);
    const { ALL, DESCRIBE, READ } = AclOperationTypes;
    const { TOPIC, TRANSACTIONAL_ID } = AclResourceTypes;
    const dave = { KAFKA_SASL_USERNAME: 'dave', KAFKA_SASL_PASSWORD: 'too little' };
    let topic: string;

    async function allow(resourceType: number, resourceName: string, operation: number): Promise<void> {
      const rule = { resourcePatternType: ResourcePatternTypes.LITERAL, permissionType: AclPermissionTypes.ALLOW };
      const acl = [{ ...rule, resourceType, resourceName, operation, principal: 'User:dave', host: '*' }];
      await withAdmin(kafka, (admin) => admin.createAcls({ acl }));
    }

    beforeEach(async () => {
      topic = freshTopicName('few');
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      await allow(TOPIC, topic, ALL);
    });

    it('has doctor name the rights that are missing, without creating the side topic', async () => {
      const side = `${topic}-members`;
      const environment = { ...dave, KAFKA_TOPIC: topic };
      await allow(TOPIC, side, READ);
      await allow(TRANSACTIONAL_ID, `bitacora:${topic}:0`, DESCRIBE);
      expect(await lacking(environment)).to.deep.equal([
        `Write, Create and DescribeConfigs on topic "${side}"`,
        `Write on the transactional ids that begin with "bitacora:${topic}:"`,
      ]);
      await allow(TOPIC, side, ALL);
      await allow(TRANSACTIONAL_ID, `bitacora:${topic}:0`, AclOperationTypes.WRITE);
      expect(await lacking(environment)).to.deep.equal([]);
      expect(await withAdmin(kafka, (admin) => admin.listTopics())).not.to.include(side);
    });

    it('names the ACL for the transactional id', async () => {
      await allow(TOPIC, `${topic}-members`, ALL);
      const node = await (await start({ ...dave, KAFKA_TOPIC: topic })).ready();
      const put = (headers = {}) => node.fetch('/rpc?key=a&value=1', { method: 'PUT', headers });
      expect((await put()).status).to.equal(200);
      const { code, detail } = (await (await put({ 'if-match': '*' })).json()) as { code: string; detail: string };
      expect(code).to.equal('log_rejected');
      expect(detail).to.include(`"bitacora:${topic}:0"`).and.to.include('ACLs Write and Describe');
      expect(await rawRecords(kafka, topic)).to.have.length(1);
      expect((await put()).status, 'a plain write after the refusal').to.equal(200);
    });

    for (const [rights, operation, exists] of [
      ['no right', undefined, false],
      ['only Describe', DESCRIBE, true],
      ['only Describe, before it exists,', DESCRIBE, false],
      ['only Read', READ, true],
    ] as const) {
      it(`refuses operations with ${rights} on the side topic, and names the ACLs`, async () => {
        const side = `${topic}-members`;
        if (exists) await createTopic(kafka, side, { config: { 'cleanup.policy': 'compact' } });
        if (operation !== undefined) await allow(TOPIC, side, operation);
        await allow(TRANSACTIONAL_ID, `bitacora:${topic}:0`, ALL);
        const node = await (await start({ ...dave, KAFKA_TOPIC: topic })).ready();
        expect((await node.fetch('/rpc?key=plain&value=1', { method: 'PUT' })).status).to.equal(200);
        const refused = await node.fetch('/rpc?key=lock&value=1', { method: 'PUT', headers: { 'if-none-match': '*' } });
        const { code, detail } = (await refused.json()) as { code: string; detail: string };
        expect(code).to.equal('log_rejected');
        expect(detail).to.include(`ACLs Create, Describe, Read and Write on topic "${side}"`);
        expect(await rawRecords(kafka, topic)).to.have.length(1);
        expect((await node.fetch('/rpc?key=plain&value=2', { method: 'PUT' })).status).to.equal(200);

        const { openTable, string } = await current.library();
        const table = await openTable({
          brokers: [secure.BROKER_LIST!],
          topic,
          value: string,
          tls: { ca: await readFile(secure.KAFKA_SSL_CA_FILE!, 'utf8') },
          sasl: { mechanism: 'plain', username: 'dave', password: 'too little' },
        });
        await table.put('library', '3').finally(() => table.close());
        expect(await (await node.fetch('/rpc?key=library&consistency=linearizable')).json()).to.include({ value: '3' });
      });
    }
  });

  it('ends the start with one line when the password is wrong, and does not show it', async () => {
    const node = await start({ KAFKA_SASL_PASSWORD: 'wrong-password' });
    expect(await node.exited).to.equal(1);
    expect(node.output.match(/^bitacora: Kafka refused .*Invalid username or password/gm)).to.have.length(1);
    expect(node.output).not.to.include('wrong-password');
  });

  it('ends the start with one line when it does not trust the certificate', async () => {
    const node = await start({ KAFKA_SSL_CA_FILE: '' });
    expect(await node.exited).to.equal(1);
    expect(node.output.match(/^bitacora: Kafka refused .*certificate/gm)).to.have.length(1);
  });
});
