import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import kafkajs from 'kafkajs';
import { callMessage, toolResult } from '../../support/clients/mcp.ts';
import { FarLink } from '../../support/kafka/far-link.ts';
import { kafkaName, type OwnKafka, onEmbeddedBroker, onKafkaOnly, ownKafka } from '../../support/kafka/kafka.ts';
import {
  abortedTransaction,
  createTopic,
  deleteTopic,
  freshTopicName,
  produceRaw,
  withAdmin,
} from '../../support/kafka/topics.ts';
import { CliProcess, runCli } from '../../support/nodes/cli-process.ts';
import { Explored } from '../../support/nodes/explored.ts';
import { filesUnder } from '../../support/rigs/cache-rig.ts';
import { until } from '../../support/until.ts';

const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs;

describe(`commands with --cache, on ${kafkaName}`, function () {
  this.timeout(180_000);
  /** The topic has 2 MB, in batches of 250 KB. */
  const fewBytes = 20_000;
  let kafka: OwnKafka;
  let link: FarLink;
  let folder: string;
  let topic: string;

  const flags = (): string[] => ['--broker-list', link.brokerList, '--cache', folder];
  const count = async (given = flags()) => {
    const { code, stdout, stderr } = await runCli(link, ['search', '--topics', topic, '--count', ...given]);
    return { code, found: stdout.toString().trim(), stderr };
  };
  const textOnDisk = (): string =>
    filesUnder(folder)
      .map((path) => readFileSync(path, 'latin1'))
      .join();
  const deny = (operation: number) => {
    const resource = { resourceType: AclResourceTypes.TOPIC, resourcePatternType: ResourcePatternTypes.LITERAL };
    const rule = { ...resource, resourceName: topic, principal: 'User:ANONYMOUS', host: '*' };
    const acl = [
      { ...rule, operation: AclOperationTypes.ALL, permissionType: AclPermissionTypes.ALLOW },
      { ...rule, operation, permissionType: AclPermissionTypes.DENY },
    ];
    return withAdmin(kafka, (admin) => admin.createAcls({ acl }));
  };

  before(async function () {
    const settings = {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    };
    kafka = await ownKafka(this, onEmbeddedBroker ? {} : { settings });
    link = await FarLink.start(kafka, 0);
  });
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-cache-'));
    topic = freshTopicName('cache');
    await createTopic(kafka, topic, { partitions: 2 });
    await abortedTransaction(kafka, topic, [{ partition: 0, value: '{"id":-1}' }]);
    for (let first = 0; first < 2_000; first += 500) {
      const ids = Array.from({ length: 500 }, (_, i) => first + i);
      await produceRaw(
        kafka,
        topic,
        ids.map((id) => ({ partition: id % 2, value: JSON.stringify({ id, text: 'x'.repeat(980) }) })),
      );
    }
    // Kafka writes the transaction's marker after it has acknowledged the abort.
    await until(async () => (await count()).found === '2000');
    link.bytes = 0;
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));
  after(async () => {
    link?.stop();
    await kafka?.stop();
  });

  it('fetch no record again in query, sql, explore and mcp, and follow new ones', async () => {
    const query = await new CliProcess(link, [
      'query',
      ...flags(),
      '--topics',
      topic,
      '--where',
      'id<7',
      '--count',
    ]).result();
    expect([query.code, query.stdout.toString()]).to.deep.equal([0, '7\n']);
    const sql = await runCli(link, ['sql', ...flags(), '--csv', `select sum(id) from "${topic}"`]);
    expect(sql.stdout.toString(), sql.stderr).to.include('1999000');

    const mcp = new CliProcess(link, ['mcp', ...flags()]);
    mcp.child.stdin!.write(`${callMessage('search_log', { tables: [topic], where: { id: 3 } })}\n`);
    await until(() => mcp.stdout.endsWith('\n')).finally(() => mcp.child.stdin!.end());
    expect(toolResult(mcp.stdout).text).to.include('"id":3,');
    expect((await mcp.result()).code).to.equal(0);

    const explored = await Explored.start([...flags(), '--port', '0']);
    try {
      expect(await explored.read(topic)).to.include({ keys: 2_000 });
      await produceRaw(kafka, topic, [{ value: '{"id":2000}' }]);
      await until(async () => (await explored.settled(topic)).keys === 2_001);
    } finally {
      await explored.stop();
    }
    expect(link.bytes).to.be.below(4 * fewBytes);
  });

  it('keep the files when the broker restarts', async () => {
    await kafka.shutDown();
    await kafka.start();
    await count(['--broker-list', kafka.brokerList]);
    expect(await count()).to.include({ found: '2000' });
    expect(link.bytes).to.be.below(fewBytes);
  });

  it('delete the records that Kafka has deleted within a batch, and then the topic', async () => {
    expect(textOnDisk()).to.include('"id":1,');
    await withAdmin(kafka, async (admin) => {
      await admin.fetchTopicOffsets(topic);
      await admin.deleteTopicRecords({ topic, partitions: [{ partition: 1, offset: '1' }] });
    });
    expect(await count()).to.include({ found: '1999' });
    expect(textOnDisk().includes('"id":1,')).to.equal(false);
    await deleteTopic(kafka, topic);
    await until(async () => (await count()).code === 1);
    expect(filesUnder(folder)).to.deep.equal([]);
  });

  it('answer nothing once the login may not read the topic', async function () {
    onKafkaOnly(this);
    await deny(AclOperationTypes.READ);
    const refused = await until(() => count([]).then((result) => result.code === 1 && result));
    expect(await count()).to.deep.equal(refused);
    expect(filesUnder(folder)).to.deep.equal([]);
  });

  it('keep nothing and say why, if the login may not see whether the topic is compacted', async function () {
    onKafkaOnly(this);
    await deny(AclOperationTypes.DESCRIBE_CONFIGS);
    const told = await until(() => count().then((result) => result.stderr.includes('The cache') && result));
    expect(told.stderr).to.include('the right DescribeConfigs');
    expect([told.found, filesUnder(folder)]).to.deep.equal(['2000', []]);
  });

  it('refuse a cache that they cannot keep', async () => {
    const node = ['--node', `http://${link.brokerList}`, '--cache', folder];
    for (const [argv, code, text] of [
      [['query', ...node], 2, '--cache is for reading Kafka without a node'],
      [['sql', ...node, 'select 1'], 2, '--cache is for reading Kafka without a node'],
      [['search', '--topics', topic, '--cache-bytes-max', '1GiB'], 2, 'add --cache FOLDER'],
      [['search', '--topics', topic, '--cache', filesUnder(folder)[0]!], 1, 'cannot keep a cache in'],
    ] as const) {
      const result = await runCli(link, argv);
      expect(result.stderr).to.include(text);
      expect(result.code).to.equal(code);
    }
  });
});
