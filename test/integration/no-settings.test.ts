import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { parseHealth } from '../../src/cluster/health.ts';
import { Kafka as Connections, formatNamed, json, openTable, replicate } from '../../src/embed/embed.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

// test/unit/server/memory-plan.test.ts has the limits on memory.
describe('a new installation with no setting for safety', function () {
  this.timeout(60_000);
  const tables = {
    fresh: { topic: freshTopicName('fresh'), kafkaPartitions: 2 },
    forgetful: { topic: freshTopicName('forgetful'), keepPast: 0 },
    dirty: { topic: freshTopicName('dirty'), types: { n: 'number' } },
    evolved: { topic: freshTopicName('evolved'), valueFormat: 'connect' },
    events: { topic: freshTopicName('events'), rows: 'records', memoryMax: '1MiB' },
    large: { topic: freshTopicName('large'), rows: 'records', memoryMax: '1MiB' },
    unusable: { topic: freshTopicName('unusable') },
  };
  let kafka: Kafka;
  let folder: string;
  let node: InProcessNode;
  let redisPort: number;

  async function fill({ topic }: { topic: string }, values: readonly object[]): Promise<void> {
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    for (const [i, value] of values.entries()) {
      await produceRaw(kafka, topic, [{ key: `k${i}`, value: JSON.stringify(value) }]);
    }
  }

  before(async function () {
    kafka = await sharedKafka(this);
    const id = { field: 'id', type: 'int32' };
    const tier = { field: 'tier', type: 'string', default: 'basic' };
    await fill(tables.dirty, [{ n: 40 }, { n: 'NA' }, { n: 2 }]);
    await fill(tables.evolved, [
      { schema: { type: 'struct', name: 'user', fields: [id] }, payload: { id: 1 } },
      { schema: { type: 'struct', name: 'user', fields: [id, tier] }, payload: { id: 2, tier: 'gold' } },
    ]);
    const long = { text: 'x'.repeat(200_000) };
    await fill(tables.events, Array(8).fill(long));
    await fill(tables.large, Array(30).fill(long));
    await createTopic(kafka, tables.unusable.topic, { config: { 'cleanup.policy': 'delete' } });
    folder = mkdtempSync(join(tmpdir(), 'defaults-'));
    redisPort = await freePort();
    const path = join(folder, 'bitacora.json');
    writeFileSync(path, JSON.stringify({ redisPort, logBytesMax: '3MiB', tables }));
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, CONFIG_FILE: path });
    await node.until(async () => (await node.fetch('/health/ready?strict=false')).ok);
  });

  after(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true });
  });

  const sql = async (body: string): Promise<string> => (await node.fetch('/rpc/sql', { method: 'POST', body })).text();

  async function keepsDay({ topic }: { topic: string }): Promise<boolean> {
    const { stdout } = await runCli(kafka, ['topics', 'describe', topic]);
    return /min.compaction.lag.ms\W+86400000/.test(`${stdout}`);
  }

  it('keeps the type of a column that has a dirty value', async () => {
    expect(await sql('select sum(n)::int from dirty')).to.include('[42]');
  });

  it('finds rows of an older schema by the default of a new field', async () => {
    const response = await node.fetch('/rpc/query?table=evolved&where={"tier":"basic"}');
    expect(await response.text()).to.include('"k0"');
  });

  it('gives a whole SQL answer, or an error that names the setting', async () => {
    expect(await sql('select count(*) from events')).to.include('[8]');
    expect(await sql('select sum(length(text)) from large')).to.match(/To accept an answer .* BITACORA_SQL_RECORDS/);
  });

  it('refuses an MSET that cannot be atomic, and names the setting', async () => {
    const redis = new Redis(redisPort, '127.0.0.1');
    const reply = await redis.mset([...'abcdefgh'].flatMap((key) => [key, '1'])).catch(String);
    redis.disconnect();
    expect(reply).to.match(/CROSSSLOT .* REDIS_ATOMIC_MSET=false/);
  });

  it('is not ready with an unusable table, but its peers go on using it', async () => {
    const response = await node.fetch('/health/ready');
    const text = await response.text();
    expect([response.status, parseHealth(text)?.ready]).to.deep.equal([503, true]);
    expect(text).to.include('strict=false');
  });

  it('keeps a day of the past in a topic that it creates, and asks nothing of other topics', async () => {
    const loaded = { topic: freshTopicName('loaded') };
    await runCli(kafka, ['load', '-', '--key=id', '--topic', loaded.topic], '{"id":"a"}\n');
    const kept = await Promise.all([tables.fresh, loaded, tables.forgetful, tables.dirty].map(keepsDay));
    expect(kept).to.deep.equal([true, true, false, false]);
    expect(node.output + (await (await node.fetch('/tables')).text())).not.to.match(/past_not_kept|keep its past/);
  });

  it('keeps long numbers in the library', async () => {
    const id = 2n ** 63n - 1n;
    const connections = new Connections({ brokers: kafka.brokerList.split(',') });
    const place = { kafka: connections, topic: freshTopicName('numbers'), createWithPartitions: 1 };
    const opened: { close(): Promise<void> }[] = [connections];
    try {
      const table = await openTable({ ...place, value: json() });
      opened.unshift(table);
      await table.put('a', { id });
      expect(table.get('a')?.value).to.deep.equal({ id });
      const other = await openTable({ ...place, value: formatNamed('padded-json') });
      opened.unshift(other);
      expect(other.get('a')?.value).to.deep.equal({ id });
      const machine = () => ({ apply: (command: bigint) => command });
      const member = await replicate({ kafka: connections, topic: freshTopicName('journal'), machine });
      opened.unshift(member);
      expect(await member.propose(id)).to.equal(id);
      expect(await keepsDay(place)).to.equal(true);
    } finally {
      for (const each of opened) await each.close();
    }
    expect(() => new Connections({ brokers: [], defaults: '0.6' as never })).to.throw('only 0.5 is supported');
  });
});
