import { expect } from 'chai';
import { EventStream } from '../support/clients/event-stream.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const partitions = 6;
const keys = Array.from({ length: 60 }, (_, i) => `key-${i}`);

describe('three nodes that keep two thirds of a table each', function () {
  this.timeout(60_000);
  let kafka: Kafka;
  let topic: string;
  let nodes: NodeProcess[];

  const start = (shard: string) =>
    NodeProcess.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      KAFKA_PARTITIONS: String(partitions),
      SHARD: shard,
      PARTITIONER: 'murmur2',
    });
  const read = async (node: NodeProcess, key: string, query = '') => {
    const response = await node.fetch(`/rpc?key=${key}${query}`);
    return { status: response.status, ...((await response.json()) as { value?: string; detail?: string }) };
  };

  before(async function () {
    kafka = await sharedKafka(this);
    topic = freshTopicName('shards');
    // As the pods of a StatefulSet have it.
    nodes = await Promise.all([start('bitacora-0/3'), start('bitacora-1/3'), start('bitacora-2/3')]);
    await Promise.all(nodes.map((node) => node.ready()));
  });

  after(() => Promise.all((nodes ?? []).map((node) => node.kill())));

  it('take every request', async () => {
    const written = await Promise.all(
      keys.map(async (key, i) => {
        const node = nodes[i % 3]!;
        // On a busy machine, nodes may lose sight of each other for a moment.
        await node.until(async () => (await node.fetch(`/rpc?key=${key}&value=${i}`, { method: 'PUT' })).ok);
        return (await read(node, key)).value;
      }),
    );
    expect(written).to.deep.equal(keys.map((_, i) => `${i}`));
    for (const node of nodes) {
      const values = await Promise.all(
        keys.map(async (key) => (await read(node, key, '&consistency=linearizable')).value),
      );
      expect(values).to.deep.equal(keys.map((_, i) => `${i}`));
      const scan = (await (await node.fetch('/rpc/scan?limit=1000')).json()) as { entries: { key: string }[] };
      expect(scan.entries.map(({ key }) => key)).to.deep.equal([...keys].sort());
      const batch = await node.fetch('/rpc/batch?consistency=linearizable', {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify({ keys }),
      });
      const { values: many } = (await batch.json()) as { values: { value: string }[] };
      expect(many.map(({ value }) => value)).to.deep.equal(values);
      expect((await node.status()).partitions).to.have.length(4);
    }
    const kept = await Promise.all(nodes.map(async (node) => (await node.tables())[0]!.keys));
    expect(kept.reduce((a, b) => a + b)).to.equal(2 * keys.length);
  });

  it('say what a watch covers', async () => {
    const stream = await EventStream.open(nodes[1]!, 'prefix=key');
    const synced = await stream.nextText();
    await stream.close();
    expect(JSON.parse(synced!)).to.deep.include({ event: 'synced', shard: '1/3', replicas: 2 });
    expect(stream.headers.get('Bitacora-Shard')).to.equal('1/3');
  });

  it('send a live query the matches among the keys that they keep', async () => {
    const query = 'prefix=key&initial=true&where={"n":1}';
    const streams = await Promise.all(nodes.map((node) => EventStream.open(node, query)));
    for (const stream of streams) expect((await stream.next()).event).to.equal('synced');
    const write = (key: string, value: string) =>
      nodes[0]!.until(async () => (await nodes[0]!.fetch(`/rpc?key=${key}&value=${value}`, { method: 'PUT' })).ok);
    const kept = await Promise.all(nodes.map(async (node) => (await node.tables())[0]!.keys));
    for (const key of keys) await write(key, '{"n":1}');
    for (const [i, key] of keys.entries()) await write(key, `${i}`);
    const told = new Map<string, string[]>();
    for (const [node, stream] of streams.entries()) {
      for (let count = 0; count < 2 * kept[node]!; ) {
        const { event, key, reason } = await stream.next();
        if (key === undefined) continue;
        told.set(key, [...(told.get(key) ?? []), reason ?? event]);
        count += 1;
      }
      await stream.close();
    }
    // Two nodes keep each key.
    for (const key of keys) expect(told.get(key), key).to.deep.equal(['put', 'unmatched', 'put', 'unmatched']);
  });

  it('serve a node with another total', async () => {
    const stranger = await start('0/4');
    try {
      await stranger.ready();
      const values = await Promise.all(keys.map(async (key) => (await read(stranger, key)).value));
      expect(values).to.deep.equal(keys.map((_, i) => `${i}`));
    } finally {
      await stranger.stop();
    }
  });

  it('find a key that another producer has written to another partition', async () => {
    await produceRaw(
      kafka,
      topic,
      Array.from({ length: partitions }, (_, i) => ({ key: `stray-${i}`, value: 'v', partition: i })),
    );
    // Nodes tell each other every two seconds.
    for (const node of nodes) {
      for (let i = 0; i < partitions; i += 1) {
        await node.until(async () => (await read(node, `stray-${i}`, '&consistency=linearizable')).value === 'v');
      }
    }
  });

  it('serve everything without one of them, and name what is missing without two', async () => {
    await nodes[1]!.kill();
    const [first, , last] = nodes;
    for (const [i, key] of keys.entries()) {
      expect((await read(first!, key)).value).to.equal(`${i}`);
      expect((await read(last!, key, '&consistency=linearizable')).value).to.equal(`${i}`);
    }
    await last!.kill();
    const { status, detail } = await read(first!, keys[0]!);
    expect(status).to.equal(503);
    expect(detail).to.match(/partition [14] .*SHARD=1\/3, 2\/3/);
  });
});
