import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { Shard } from '../../../../src/table/placement.ts';
import type { Consistency, KeyRange, Table } from '../../../../src/table/table.ts';
import { View } from '../../../../src/table/view.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { deleteIn, putIn } from '../../../support/rigs/table-writes.ts';
import { until } from '../../../support/until.ts';

const partitions = 6;
const applied = { wait: 'applied' } as const;
const linearizable = { level: 'linearizable' } as const;
const keys = Array.from({ length: 60 }, (_, i) => Buffer.from(`key-${i}`));
const homeOf = (key: Buffer) => partitioners.murmur2(key, partitions);

describe('the part of a table that a node keeps', () => {
  it('is known without asking anybody, and each partition has as many nodes as there are replicas', () => {
    for (const [total, replicas] of [
      [1, 1],
      [3, 2],
      [5, 3],
      [4, 4],
      [100, 1],
    ] as const) {
      for (let partition = 0; partition < 250; partition += 1) {
        const holders = Array.from({ length: total }, (_, i) => new Shard(i, total, replicas)).filter((shard) =>
          shard.holds(partition),
        );
        expect(holders).to.have.length(replicas);
        expect(holders.map(String).sort()).to.deep.equal(holders[0]!.holdersOf(partition).sort());
      }
    }
  });
});

describe('a node with a part of a table that finds no other node', () => {
  it('is ready after a while, but not as long as it cannot meet any', async () => {
    const topic = new MemoryLog('topic');
    const clock = new FakeClock();
    await topic.create({ partitions, maxMessageBytes: 1_000_000 });
    const node = new ShardNode(new Shard(0, 2, 1), topic, [], 'murmur2', clock);
    node.whyIsolated = 'Kafka refused';
    await node.table.run();
    await clock.pass(30_000);
    const isolated = node.table.status();
    node.whyIsolated = undefined;
    const alone = node.table.status();
    await Promise.all([node.table.stop(), clock.pass(30_000)]);
    expect(isolated).to.include({
      ready: false,
      reason: 'the node has not found another one that keeps partition 1: Kafka refused',
    });
    expect(alone.ready).to.equal(true);
  });
});

describe('a table of which each node keeps a part', () => {
  let nodes: ShardNode[];
  let topic: MemoryLog;

  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  const read = async (table: Table, key: Buffer, consistency?: Consistency) => {
    const { found } = await table.read(key, consistency);
    return found?.value.toString();
  };
  const readAll = async (key: Buffer, consistency: Consistency = linearizable) =>
    Promise.all(nodes.map(({ table }) => read(table, key, consistency)));
  const scanAll = async ({ table }: ShardNode, range: Partial<KeyRange> = {}) => {
    const found: string[] = [];
    const scan = await table.scan(linearizable);
    let after: Buffer | undefined;
    do {
      for await (const page of scan.pages({ limit: 7, ...range, after })) {
        for (const [key, { value }] of page.entries) found.push(`${key}=${value}`);
        after = page.after;
      }
    } while (after !== undefined);
    return found;
  };
  const codeOf = (promise: Promise<unknown>) =>
    promise.then(
      () => 'done',
      (error: BitacoraError) => error.code,
    );

  for (const partitioner of ['murmur2', 'auto'] as const) {
    describe(`with PARTITIONER=${partitioner}`, () => {
      beforeEach(async () => {
        ({ nodes, topic } = await shardNodes(3, { partitions, partitioner }));
      });

      it('tells at every node that a sum has passed over the text of one row', async () => {
        for (const [i, key] of keys.entries()) {
          await putIn(nodes[0]!.table, key, Buffer.from(i === 7 ? '{"n":"1"}' : '{"n":1}'), applied);
        }
        const query = View.all.ask(parseQuery({ group: '{"values":{"s":{"$sum":"n"}}}' }));
        for (const { table } of nodes) {
          expect(await table.query(query, linearizable)).to.deep.include({
            groups: ['{"s":59}'],
            passedOver: [new Set(['text'])],
          });
        }
      });

      it('is written and read at every node, which keep two thirds of it each', async () => {
        for (const [i, key] of keys.entries()) {
          const { table } = nodes[i % 3]!;
          await putIn(table, key, Buffer.from(`${i}`), applied);
          // Its own local reads see the write, wherever the key is.
          expect(await read(table, key)).to.equal(`${i}`);
        }
        for (const [i, key] of keys.entries()) expect(await readAll(key)).to.deep.equal([`${i}`, `${i}`, `${i}`]);
        const sizes = nodes.map(({ table }) => table.store.size.values);
        expect(sizes.reduce((a, b) => a + b)).to.equal(2 * keys.length);
        for (const { table, shard } of nodes) {
          expect(table.store.size.values).to.equal(keys.filter((key) => shard.holds(homeOf(key))).length);
          expect(table.status().partitions.map(({ partition }) => partition)).to.have.length(4);
        }
        const expected = [...keys].sort(Buffer.compare).map((key) => `${key}=${keys.indexOf(key)}`);
        for (const node of nodes) {
          expect(await scanAll(node)).to.deep.equal(expected);
          expect(await scanAll(node, { prefix: Buffer.from('key-1') })).to.have.length(11);
          expect(await scanAll(node, { keysOnly: true })).to.have.length(expected.length);
          const many = await node.table.readMany([...keys, Buffer.alloc(0)], linearizable, 1_000_000);
          expect(
            many.slice(0, -1).map((each) => !(each instanceof BitacoraError) && String(each.found?.value)),
          ).to.deep.equal(keys.map((_, i) => `${i}`));
          expect(many.at(-1)).to.have.property('code', 'key_empty');
        }
      });

      it('has one state of a key that is in several partitions, and of none of them after it was deleted', async () => {
        const key = Buffer.from('moved');
        const home = homeOf(key);
        const nowMs = Date.now();
        for (let partition = 0; partition < partitions; partition += 1) {
          const place = (partition + home) % partitions;
          topic.appendForeign(place, key, Buffer.from(`v${partition}`), nowMs - 100_000 + partition * 1_000);
          if (partitioner === 'murmur2' && partition > 0) {
            // Nodes tell each other that a key is not where it should be.
            for (const { table } of nodes) await table.read(Buffer.from('k'), linearizable);
          }
          expect(await readAll(key), `in partition ${place}`).to.deep.equal(Array(3).fill(`v${partition}`));
        }
        for (const node of nodes) expect(await scanAll(node)).to.deep.equal(['moved=v5']);
        const { table } = nodes[1]!;
        expect(await codeOf(putIn(table, key, Buffer.from('new'), { ...applied, onlyIf: 'absent' }))).to.equal(
          'condition_failed',
        );
        const { found } = await table.read(key, linearizable);
        await putIn(table, key, Buffer.from('new'), { ...applied, onlyIf: found! });
        expect(await readAll(key)).to.deep.equal(['new', 'new', 'new']);
        await deleteIn(table, key, applied);
        expect(await readAll(key)).to.deep.equal([undefined, undefined, undefined]);
        for (const node of nodes) expect(await scanAll(node)).to.deep.equal([]);
        // Also where nothing remembers the deletion in its home.
        for (const each of nodes) {
          for (const copy of each.table.store.copies(key, nowMs)) {
            expect(copy.isLive, `partition ${copy.partition}`).to.equal(false);
          }
        }
      });

      it('is served while a node is away, or does not answer', async () => {
        for (const key of keys) await putIn(nodes[0]!.table, key, Buffer.from('1'), applied);
        for (const reach of ['away', 'mute'] as const) {
          nodes[1]!.reach = reach;
          for (const key of keys.slice(0, 12)) {
            expect(await read(nodes[0]!.table, key, linearizable), reach).to.equal('1');
            expect(await read(nodes[2]!.table, key), reach).to.equal('1');
          }
        }
      });

      it('names the partition that nobody keeps any more, and serves the others if the partitioner is known', async () => {
        for (const key of keys) await putIn(nodes[0]!.table, key, Buffer.from('1'), applied);
        nodes[1]!.reach = 'away';
        nodes[2]!.reach = 'away';
        const { table, shard } = nodes[0]!;
        const lost = keys.find((key) => !shard.holds(homeOf(key)))!;
        const kept = keys.find((key) => shard.holds(homeOf(key)))!;
        const failure = await Promise.resolve(table.read(lost)).catch((error: BitacoraError) => error);
        expect(failure).to.have.property('code', 'partition_unavailable');
        expect((failure as BitacoraError).detail).to.match(/partition [14] .*SHARD=1\/3, 2\/3/);
        expect(await codeOf(putIn(table, lost, Buffer.from('2'), applied))).to.equal('partition_unavailable');
        expect(await codeOf(Promise.resolve(table.read(kept)))).to.equal(
          partitioner === 'murmur2' ? 'done' : 'partition_unavailable',
        );
      });

      it('finds a node that has just come back, when the other one that keeps the partition stops', async () => {
        const { table, shard } = nodes[0]!;
        const key = keys.find((each) => !shard.holds(homeOf(each)))!;
        await putIn(table, key, Buffer.from('1'), applied);
        nodes[2]!.reach = 'away';
        nodes[1]!.reach = 'back';
        expect(await codeOf(putIn(table, key, Buffer.from('2'), applied))).to.equal('done');
        nodes[1]!.reach = 'back';
        expect(await read(table, key, linearizable)).to.equal('2');
      });

      it('has the keys of partitions that are added', async () => {
        for (const key of keys) await putIn(nodes[0]!.table, key, Buffer.from('1'), applied);
        topic.addPartitions(3);
        for (let partition = partitions; partition < partitions + 3; partition += 1) {
          topic.appendForeign(partition, Buffer.from(`new-${partition}`), Buffer.from('1'), Date.now());
        }
        const isKnown = async (node: ShardNode) => (await scanAll(node, { prefix: Buffer.from('new') })).length === 3;
        for (const node of nodes) await until(() => isKnown(node));
        for (const key of keys) await putIn(nodes[1]!.table, key, Buffer.from('2'), applied);
        for (const key of keys) expect(await readAll(key)).to.deep.equal(['2', '2', '2']);
      });
    });
  }

  it('does not ask other nodes for keys that it keeps, if the partitioner is known', async () => {
    ({ nodes, topic } = await shardNodes(3, { partitions }));
    for (const key of keys) await putIn(nodes[0]!.table, key, Buffer.from('1'), applied);
    const before = nodes[1]!.asked + nodes[2]!.asked;
    const { table, shard } = nodes[0]!;
    const own = keys.filter((key) => shard.holds(homeOf(key)));
    for (const key of own) expect(table.read(key)).not.to.be.instanceOf(Promise);
    for (const key of own) await table.read(key, linearizable);
    expect(nodes[1]!.asked + nodes[2]!.asked).to.equal(before);
  });

  it('watches only what the node keeps, and not at a node that keeps something else', async () => {
    ({ nodes, topic } = await shardNodes(3, { partitions }));
    for (const key of keys) await putIn(nodes[0]!.table, key, Buffer.from('1'), applied);
    const watch = { keys: { prefix: Buffer.alloc(0) }, limit: 1_000, waitMs: 0 };
    const { changes, position } = await nodes[0]!.table.watch({ ...watch, after: 'start' });
    const { shard } = nodes[0]!;
    expect(changes.map(({ key }) => String(key))).to.have.members(
      keys.filter((key) => shard.holds(homeOf(key))).map(String),
    );
    expect(await codeOf(nodes[0]!.table.watch({ ...watch, after: position }))).to.equal('done');
    expect(await codeOf(nodes[1]!.table.watch({ ...watch, after: position }))).to.equal('position_gone');
    const lacking = keys.find((key) => !shard.holds(homeOf(key)))!;
    expect(await codeOf(nodes[0]!.table.watch({ ...watch, keys: { key: lacking }, after: 'now' }))).to.equal(
      'partition_unavailable',
    );
  });

  it('watches one key while another partition has no node', async () => {
    ({ nodes, topic } = await shardNodes(3, { partitions, replicas: 1, topicId: 'A'.repeat(21).concat('w') }));
    const { table, shard } = nodes[0]!;
    const key = keys.find((each) => shard.holds(homeOf(each)))!;
    const watch = { keys: { key }, hasAllParts: true, limit: 10, waitMs: 5_000 };
    const before = await table.watch({ ...watch, after: 'now' });
    nodes[2]!.reach = 'away';
    const during = await table.watch({ ...watch, after: 'now' });
    const pages = [before, during].map(({ position }) => table.watch({ ...watch, after: position }));
    await putIn(table, key, Buffer.from('1'), applied);
    const all = await Promise.all(pages);
    expect(all.map(({ changes }) => changes.map(({ record }) => record.latin1))).to.deep.equal([['1'], ['1']]);
    nodes[2]!.reach = 'well';
    await putIn(table, key, Buffer.from('2'), applied);
    const { changes } = await nodes[2]!.table.watch({ ...watch, after: all[0]!.position });
    expect(changes.map(({ record }) => record.latin1)).to.deep.equal(['2']);
  });

  it('does not refuse a scan while a node sorts its keys, but waits for it', async () => {
    const { buildIndex } = ArenaStore.prototype;
    let mayFinish = false;
    ArenaStore.prototype.buildIndex = function () {
      return mayFinish && buildIndex.call(this);
    };
    try {
      ({ nodes, topic } = await shardNodes(1, { partitions, replicas: 1 }));
      const { table } = nodes[0]!;
      const hold = table.hold.bind(table);
      const answers: Promise<string>[] = [];
      table.hold = (question) => {
        const answer = hold(question);
        if (question.kind === 'range') answers.push(codeOf(answer));
        mayFinish = true;
        return answer;
      };
      const scan = await table.scan({ level: 'local' });
      await scan.fetch({ limit: 10 });
      expect(await Promise.all(answers)).to.deep.equal(['done']);
    } finally {
      ArenaStore.prototype.buildIndex = buildIndex;
    }
  });
});
