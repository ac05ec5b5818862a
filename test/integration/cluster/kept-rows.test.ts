import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { failureOf, outputOf } from '../../support/nodes/cli-process.ts';
import { ConfiguredNodes, settledOn, tableAt } from '../../support/nodes/configured-nodes.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import type { RunningNode } from '../../support/nodes/running-node.ts';
import { recorded } from '../../support/nodes/schema-node.ts';
import { until } from '../../support/until.ts';

const json = async (response: Promise<Response>) => (await (await response).json()) as Record<string, unknown>;
const query = (node: RunningNode, body: object) =>
  json(node.fetch('/rpc/query', { method: 'POST', body: JSON.stringify(body) }));
const valuesOf = ({ entries }: Record<string, unknown>) => (entries as { value: unknown }[]).map(({ value }) => value);

describe(`nodes that keep only rows, on ${kafkaName}`, function () {
  this.timeout(120_000);
  let kafka: Kafka;
  let nodes: ConfiguredNodes;
  let whole: { topic: string; keyFormat: string; valueFormat: string };
  const some = { keep: 'rows', keepFields: ['id', 'price'] };
  const [firstKey, firstValue] = recorded('dflt.public.items')[0] as [string, string];
  /** Their prices are 12.50 and 2.55, which sort the other way as text. */
  const rows = Array.from({ length: 12 }, (_, i) => ({ id: i + 1, price: i % 2 === 0 ? '12.50' : '2.55' }));
  const byPrice = rows.toSorted((a, b) => Number(a.price) - Number(b.price) || a.id - b.id);

  async function itemsTopic(): Promise<string> {
    const topic = freshTopicName('items');
    await createTopic(kafka, topic, { partitions: 2, config: { 'cleanup.policy': 'compact' } });
    const records = rows.map(({ id, price }) => ({
      key: firstKey.replace('"id":1', `"id":${id}`),
      value: firstValue.replace('"id":1,', `"id":${id},`).replace('BOI=', price === '2.55' ? 'AP8=' : 'BOI='),
    }));
    await produceRaw(kafka, topic, records);
    return topic;
  }

  beforeEach(async function () {
    kafka = await sharedKafka(this);
    nodes = new ConfiguredNodes(kafka, InProcessNode);
    whole = { topic: await itemsTopic(), keyFormat: 'connect', valueFormat: 'debezium' };
  });
  afterEach(() => nodes?.stop());

  it('use a snapshot only with the same settings, and write no other field into it', async () => {
    const environment = { SNAPSHOT_INTERVAL_MS: '60000', API_PORT: String(await freePort()) };
    const indexes = ['price'];
    /** Returns where the node has started from. */
    const run = async (settings: object, expected?: object[]) => {
      const node = await (await nodes.start({ items: { ...whole, indexes, ...settings } }, environment)).ready();
      if (expected) expect(valuesOf(await query(node, { sort: ['price', 'id'] }))).to.deep.equal(expected);
      const { startedFrom } = (await tableAt(node, 'items'))!;
      await node.stop();
      return startedFrom!;
    };
    await run({});
    expect((await run(some, byPrice)).because).to.include('KEEP_FIELDS=["id","price"]');
    expect(await run({ ...some, keepFields: ['price', 'id'] }, byPrice)).to.include({ place: 'snapshot' });
    const folder = join(nodes.folder, 'snapshots');
    const path = join(folder, readdirSync(folder)[0]!);
    expect(readFileSync(path, 'latin1')).to.include('"price":"2.55"').and.not.include('item 1');
    expect(await outputOf(kafka, ['snapshot', 'inspect', path])).to.include('KEEP=rows');
    expect(await outputOf(kafka, ['snapshot', 'verify', path])).to.include('12 values');
    expect(await failureOf(kafka, ['snapshot', 'load', path])).to.include('does not have the records');
    expect(await run({ keep: 'rows' })).to.include({ place: 'beginning' });
    expect(await run({})).to.include({ place: 'beginning' });
  });

  it('read the topic again when the file changes what to keep, and swap topics', async () => {
    const node = await (await nodes.start({ items: whole })).ready();
    const first = async () => JSON.stringify((await json(node.fetch('/rpc?key=1'))).value);
    nodes.configure({ items: { ...whole, ...some } });
    await until(async () => (await first()) === JSON.stringify(rows[0]));
    expect(await tableAt(node, 'items')).to.deep.include({ ...some, readOnly: true });
    const dump = await outputOf(kafka, ['dump', '--node', node.url]);
    expect(dump).to.include('"price":"2.55"').and.not.include('item 1');
    const topic = await itemsTopic();
    nodes.configure({ items: { ...whole, topic, keep: 'rows', keepFields: ['name'] } });
    await settledOn([node], 'items', topic);
    expect(await first()).to.equal('{"name":"item 1"}');
  });

  it('answer for each other with SHARD, but only while their settings are the same', async () => {
    const parts = [0, 1].map((index) => ({ SHARD: `${index}/2`, REPLICAS: '1' }));
    await nodes.startAll({ items: { ...whole, ...some } }, parts);
    const [node, other] = nodes.all as [RunningNode, RunningNode];
    const sorted = { sort: ['price', 'id'] };
    await node.until(async () => (await query(node, sorted)).entries !== undefined);
    expect(valuesOf(await query(node, sorted))).to.deep.equal(byPrice);
    nodes.configure({ items: whole }, 1);
    await until(
      async () => (await tableAt(other, 'items'))?.ready === true && !('keep' in (await tableAt(other, 'items'))!),
    );
    for (const each of [node, other]) {
      await until(async () => String((await query(each, sorted)).detail).includes('differ in KEEP'));
    }
    for (const { id } of rows) expect(await (await node.fetch(`/rpc?key=${id}`)).text()).to.not.include('item 1');
  });
});
