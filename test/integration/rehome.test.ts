import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { partitioners } from '../../src/kafka/partitioner.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { addPartitions, createTopic, freshTopicName, produceRaw, rawRecords } from '../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../support/nodes/access-file.ts';
import { outputOf, runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { advisedRehome, createKey, oldKeysOf, problemsAbout } from '../support/nodes/owners.ts';
import { patientWithPeers, type RunningNode } from '../support/nodes/running-node.ts';

const compact = { 'cleanup.policy': 'compact' };
/** Their partition is 0 of three, and 3 of six. */
const [moved, counter] = Array.from({ length: 100 }, (_, i) => `key-${i}`).filter(
  (key) => partitioners.murmur2(Buffer.from(key), 6) === 3,
) as [string, string];

describe(`the agreement of owners, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let topic: string;
  const nodes: RunningNode[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(() => {
    topic = freshTopicName('rehome');
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.end())));

  async function start(environment: Record<string, string> = {}): Promise<InProcessNode> {
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      ...patientWithPeers,
      ...environment,
    });
    nodes.push(node);
    return node.ready();
  }

  async function partitionOfWrite(node: RunningNode, key: string): Promise<number> {
    let partition = -1;
    await node.until(async () => {
      const response = await node.fetch(`/rpc?key=${key}&value=node`, { method: 'PUT' });
      ({ partition } = (await response.json()) as { partition: number });
      return response.ok;
    });
    return partition;
  }

  /** Tries to add one. Returns the status of the write, or of a read that has failed. */
  async function increment(node: RunningNode): Promise<number> {
    const read = await node.fetch(`/rpc?key=${counter}`);
    const { value } = (await read.json()) as { value: string };
    if (!read.ok) return 503;
    const headers = { 'if-match': read.headers.get('etag')! };
    const written = await node.fetch(`/rpc?key=${counter}&value=${Number(value) + 1}`, { method: 'PUT', headers });
    await written.arrayBuffer();
    return written.status;
  }

  for (const hasShard of [false, true]) {
    it(`follows added partitions while three nodes count${hasShard ? ', with SHARD' : ''}`, async () => {
      await createTopic(kafka, topic, { partitions: 3, config: compact });
      await Promise.all([0, 1, 2].map((i) => start(hasShard ? { SHARD: `${i}/3`, PARTITIONER: 'murmur2' } : {})));
      const first = nodes[0]!;
      await createKey(first, counter);
      await addPartitions(kafka, topic, 6);
      await first.until(() =>
        produceRaw(kafka, topic, [{ key: moved, value: 'service', partition: 3 }]).then(() => true),
      );
      expect(await partitionOfWrite(first, moved)).to.equal(0);
      const [problem, ...more] = await problemsAbout(kafka, topic, first);
      expect(problem)
        .to.match(/has 6 partitions, but nodes write keys only to the first 3/)
        .and.not.to.match(/partitioner/);
      expect(more).to.deep.equal([]);

      const statuses: number[] = [];
      const counted = () => statuses.filter((status) => status === 200).length;
      let isCounting = true;
      const counting = nodes.map(async (node) => {
        while (isCounting) statuses.push(await increment(node));
      });
      try {
        await first.until(async () => counted() >= 10);
        expect(await outputOf(kafka, advisedRehome(problem!))).to.equal(
          `Nodes write the keys of topic "${topic}" to 6 partitions by murmur2 from now on, in place of 3 partitions by murmur2.\n`,
        );
        const before = counted();
        await first.until(async () => counted() >= before + 20);
      } finally {
        isCounting = false;
        await Promise.all(counting);
      }

      const unknown = statuses.filter((status) => status === 504).length;
      expect([200, 412, 503, 504]).to.include.members([...new Set(statuses)]);
      for (const node of nodes) {
        const read = await node.fetch(`/rpc?key=${counter}&consistency=linearizable`);
        const { value, partition } = (await read.json()) as { value: string; partition: number };
        expect(Number(value)).to.be.within(counted(), counted() + unknown);
        expect([partition, await partitionOfWrite(node, moved)]).to.deep.equal([3, 3]);
      }
      expect((await problemsAbout(kafka, topic, first)).join()).not.to.include('bitacora rehome');
      expect(await outputOf(kafka, advisedRehome(problem!))).to.match(/to 6 partitions by murmur2, as before/);
      expect(await oldKeysOf(kafka, topic)).to.deep.equal([]);
    });
  }

  it('changes the partitioner of a second table, whose side topic has no nodes for status', async () => {
    const second = freshTopicName('second');
    const node = await start({ KAFKA_TOPIC: `${topic},${second}`, KAFKA_PARTITIONS: '6' });
    const rehome = (...flags: string[]) => outputOf(kafka, ['rehome', '--node', node.url, '--table', second, ...flags]);
    expect(await rehome()).to.match(/^Nothing changed/);
    await createKey(node, 'lock');
    await createKey(node, 'lock', second);
    expect(JSON.parse(await rehome('--partitioner', 'crc32', '--json'))).to.deep.equal({
      table: second,
      before: { partitioner: 'murmur2', partitions: 6 },
      after: { partitioner: 'crc32', partitions: 6 },
      removedRecords: 0,
    });
    const written = await node.fetch(`/rpc?table=${second}&key=${moved}&value=1`, { method: 'PUT' });
    expect(await written.json()).to.include({ partition: partitioners.crc32(Buffer.from(moved), 6) });
    const refused = await node.fetch('/rpc/rehome?partitioner=auto', { method: 'POST' });
    expect(await refused.json()).to.include({ code: 'parameter_invalid' });

    await node.until(async () => (await node.metric('bitacora_cluster_registered', 'registry="topic"')) === 1);
    for (const command of ['status', 'doctor']) {
      const { stdout } = await runCli(kafka, [command]);
      expect(stdout.toString()).not.to.match(/bitacora\/(agreement|owner)/);
      if (command === 'status') expect(stdout.toString().match(new RegExp(`:${node.port}\\b`, 'g'))).to.have.length(1);
      else expect(stdout.toString()).not.to.include(`:${node.port} `);
    }
  });

  for (const [kind, config] of [
    ['compacted', compact],
    ['other', {}],
  ] as const) {
    it(`stays out of a user's ${kind} topic that has the name of the side topic`, async () => {
      const side = `${topic}-members`;
      await createTopic(kafka, side, { config });
      await produceRaw(kafka, side, [{ key: 'ana', value: '{"since":2019}' }]);
      const node = await start({ KAFKA_TOPIC: `${freshTopicName('first')},${topic}` });
      expect((await node.fetch(`/rpc?table=${topic}&key=a&value=1`, { method: 'PUT' })).status).to.equal(200);
      const creation = { method: 'PUT', headers: { 'if-none-match': '*' } };
      const { code, detail } = (await (
        await node.fetch(`/rpc?table=${topic}&key=lock&value=1`, creation)
      ).json()) as Record<string, string>;
      expect(code).to.equal('log_rejected');
      expect(detail).to.include(side).and.to.include('Rename that topic');
      expect([(await rawRecords(kafka, side)).length, (await rawRecords(kafka, topic)).length]).to.deep.equal([1, 1]);
    });
  }

  it('is kept beside each table of an embedded broker with an access file, and only administrators change it', async () => {
    const access = new AccessFile({ ana: ['admin'], shop: ['read', 'write'] });
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-rehome-'));
    try {
      const environment = { DATA_DIR: folder, BROKER_PORT: String(await freePort()), ACCESS_FILE: access.path };
      const node = await NodeProcess.start({ ...environment, KAFKA_TOPIC: 'users,orders' });
      nodes.push(node);
      await node.ready();
      node.token = tokenOf('shop');
      for (const table of ['users', 'orders']) await createKey(node, 'lock', table);
      for (const table of await node.tables()) {
        expect(table).to.deep.include({ ownership: { partitions: 1, oldRecords: 0 } });
      }
      expect((await node.fetch('/rpc/rehome', { method: 'POST' })).status).to.equal(403);
      node.token = tokenOf('ana');
      expect((await node.fetch('/rpc/rehome', { method: 'POST' })).status).to.equal(200);
    } finally {
      await Promise.all(nodes.splice(0).map((node) => node.end()));
      access.remove();
      await rm(folder, { recursive: true });
    }
  });
});
