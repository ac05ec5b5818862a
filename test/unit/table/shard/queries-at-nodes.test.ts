import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { isTurnDue, nextTurn } from '../../../../src/runtime/turns.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { View } from '../../../../src/table/view.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const partitions = 6;
const linearizable = { level: 'linearizable' } as const;
const jsonKeys = () => tableFormat({ topic: 'topic', key: 'json', value: 'json', registry: undefined });

describe('queries at nodes that keep a part of the table each', () => {
  let nodes: ShardNode[];
  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  /** Asks for each page at another node. */
  async function ids(texts: QueryTexts): Promise<number[]> {
    const found: number[] = [];
    for (
      let [page, after]: [number, string | undefined] = [0, undefined];
      page === 0 || after !== undefined;
      page += 1
    ) {
      const query = parseQuery({ ...texts, after });
      const result = await nodes[page % nodes.length]!.table.query(View.all.ask(query), linearizable);
      expect(result.entries.length).to.be.at.most(query.limit);
      found.push(...result.entries.map(([, { latin1 }]) => JSON.parse(latin1).id));
      after = result.after && query.order.format(result.after);
    }
    return found;
  }

  it('fill a page, though its first candidates have newer records at other nodes', async () => {
    const rig = await shardNodes(2, { partitions: 2, replicas: 1, partitioner: 'auto' });
    ({ nodes } = rig);
    const write = (partition: number, id: number, price: number) =>
      rig.topic.appendForeign(
        partition,
        Buffer.from(`k${id}`),
        Buffer.from(JSON.stringify({ id, price })),
        partition + 1,
      );
    for (let id = 0; id < 40; id += 1) write(0, id, 100 - id);
    for (let id = 0; id < 30; id += 1) write(1, id, 1);
    const page = await nodes[0]!.table.query(View.all.ask(parseQuery({ sort: ['-price'], limit: 3 })), linearizable);
    expect(page.entries.map(([key]) => `${key}`)).to.deep.equal(['k30', 'k31', 'k32']);
    expect(page.after).to.deep.equal(page.entries[2]![2]);

    // If the time runs out in a further round, the page is short, and leads to the next one.
    const { table } = nodes[0]!;
    const hold = table.hold.bind(table);
    table.hold = (question) =>
      question.kind !== 'query' || question.query.after === undefined
        ? hold(question)
        : Promise.reject(new BitacoraError('query_too_slow', ''));
    const short = await table.query(View.all.ask(parseQuery({ sort: ['-price'], limit: 30 })), linearizable);
    expect(short.entries.map(([key]) => `${key}`)).to.deep.equal(['k30']);
    expect(short.after).to.deep.equal(short.entries[0]![2]);
  });

  it('show a row once, though it gets another spelling between two rounds of a page', async () => {
    const rig = await shardNodes(2, { partitions: 2, replicas: 1, partitioner: 'auto', format: jsonKeys });
    ({ nodes } = rig);
    const write = (partition: number, id: number, price: number, atMs: number, key = `{"id":${id}}`) =>
      rig.topic.appendForeign(partition, Buffer.from(key), Buffer.from(JSON.stringify({ id, price })), atMs);
    for (let id = 0; id < 10; id += 1) write(0, id, 100 - id, 1);
    for (let id = 1; id < 6; id += 1) write(1, id, 1, 2);
    const { table } = nodes[0]!;
    const hold = table.hold.bind(table);
    table.hold = async (question) => {
      if (question.kind === 'query' && question.query.after !== undefined) {
        table.hold = hold;
        const { offset } = write(0, 0, 95, 3, '{"id": 0}');
        await until(() => table.replica.position(0) > offset);
      }
      return hold(question);
    };
    expect((await ids({ sort: ['-price'], limit: 3 })).slice(0, 3)).to.deep.equal([0, 6, 7]);
  });

  it('count the groups of other nodes as they arrive, and drop them while there is no room', async () => {
    const rig = await shardNodes(2, { partitions: 2, replicas: 1, clock: new FakeClock() });
    ({ nodes } = rig);
    for (let id = 0; id < 100; id += 1) {
      const key = Buffer.from(`k${id}`);
      const value = Buffer.from(JSON.stringify({ a: `${id}`.padEnd(1_000) }));
      rig.topic.appendForeign(partitioners.murmur2(key, 2), key, value, 1);
    }
    const counted: number[] = [];
    const { run } = Allowance.prototype;
    // Only the merge asks for room, because the nodes need one slice each. Its first request is refused.
    Allowance.prototype.run = function (deadline, attempt) {
      return run.bind(this)(deadline, () => attempt((bytes) => counted.push(bytes) > 1));
    };
    const query = View.all.ask(parseQuery({ group: '{"by":["a"]}', limit: 100 }));
    const result = await nodes[0]!.table.query(query, linearizable).finally(() => (Allowance.prototype.run = run));
    expect(result.groups).to.have.length(100);
    expect(counted[0]).to.be.above(40_000);
    expect(counted[2]).to.be.above(100_000);
  });

  for (const keys of ['at home', 'in any partition', 'in several spellings'] as const) {
    for (let seed = 1; seed <= testCount(10); seed += 1) {
      it(`cover the whole table, with keys ${keys}, seed ${seed}`, async () => {
        const random = new Random(seed);
        const isSpelled = keys === 'in several spellings';
        const partitioner = keys === 'at home' ? 'murmur2' : 'auto';
        const rig = await shardNodes(3, {
          partitions,
          replicas: 1 + (seed % 2),
          partitioner,
          ...(isSpelled && { format: jsonKeys }),
        });
        ({ nodes } = rig);
        nodes[1]!.table.indexes!.set([['price']]);
        const prices = new Map<number, number>();
        for (let step = 1; step <= 200; step += 1) {
          const id = random.below(60);
          const key = Buffer.from(isSpelled ? `{"id":${' '.repeat(random.below(3))}${id}}` : `k${id}`);
          const price = random.below(5) === 0 ? undefined : random.below(20);
          const partition =
            keys === 'in any partition' ? random.below(partitions) : partitioners.murmur2(key, partitions);
          rig.topic.appendForeign(
            partition,
            key,
            price === undefined ? null : Buffer.from(JSON.stringify({ id, price })),
            step,
          );
          if (price === undefined) prices.delete(id);
          else prices.set(id, price);
        }
        await until(() => nodes[1]!.table.indexes!.status[0]!.state === 'ready');
        const where = '{"price":{"$gte":8}}';
        const expected = [...prices].filter(([, price]) => price >= 8).sort(([a, x], [b, y]) => y - x || a - b);
        expect(await ids({ where, sort: ['-price', 'id'], limit: 4 })).to.deep.equal(expected.map(([id]) => id));
        expect(await ids({ where, limit: 7 })).to.have.members(expected.map(([id]) => id));
        for (const { table } of nodes) {
          expect((await table.query(View.all.ask(parseQuery({ where, count: true })), linearizable)).count).to.equal(
            expected.length,
          );
        }
      });
    }
  }

  it('soon examine few rows for each page of a sort without an index, and return each row once', async () => {
    const rowCount = 36_000;
    const limit = 20;
    const rig = await shardNodes(3, { partitions, replicas: 2, partitioner: 'murmur2', clock: new FakeClock() });
    ({ nodes } = rig);
    for (let i = 0; i < rowCount; i += 1) {
      const key = Buffer.from(`k${i}`);
      const value = Buffer.from(`{"id":${(i * 31) % rowCount}}`);
      rig.topic.appendForeign(partitioners.murmur2(key, partitions), key, value, 1);
    }
    const examined: number[] = [];
    for (let page = 0, query = parseQuery({ sort: ['id'], limit }); page < 18; page += 1) {
      // Each node asks the others for different partitions, which one index has to serve.
      const result = await nodes[page % nodes.length]!.table.query(View.all.ask(query), linearizable);
      const found = result.entries.map(([, { latin1 }]) => JSON.parse(latin1).id);
      expect(found).to.deep.equal(Array.from({ length: limit }, (_, i) => page * limit + i));
      examined.push(result.examined);
      query = { ...query, after: result.after };
      // Builds of indexes go on in turns.
      await until(() => !isTurnDue(), { pause: nextTurn });
    }
    expect(examined[1]).to.be.at.least(rowCount);
    expect(Math.max(...examined.slice(-nodes.length))).to.be.below(1_000);
  });

  it('are not run again after a node has refused their groups', async () => {
    const rig = await shardNodes(3, { partitions, replicas: 2, partitioner: 'murmur2' });
    ({ nodes } = rig);
    const key = Buffer.from('k');
    const value = Buffer.from(JSON.stringify({ a: 'x'.repeat(70_000) }));
    rig.topic.appendForeign(partitioners.murmur2(key, partitions), key, value, 1);
    let refusals = 0;
    for (const { table } of nodes) {
      const hold = table.hold.bind(table);
      table.hold = (question) =>
        hold(question).catch((error: BitacoraError) => {
          if (error.code === 'too_many_groups') refusals += 1;
          throw error;
        });
    }
    const asked = nodes[0]!.table.query(View.all.ask(parseQuery({ group: '{"by":["a"]}' })), linearizable);
    expect(await asked.catch((error: BitacoraError) => error)).to.include({ code: 'too_many_groups' });
    // Another node is asked too if the first one is slow.
    expect(refusals).to.be.within(1, 2);
  });

  it('are refused if a part is missing', async () => {
    ({ nodes } = await shardNodes(3, { partitions, replicas: 1 }));
    nodes[2]!.reach = 'away';
    const refusal = await nodes[0]!.table
      .query(View.all.ask(parseQuery({})), { level: 'local' })
      .catch((error: BitacoraError) => error);
    expect(refusal).to.include({ code: 'partition_unavailable' });
  });
});
