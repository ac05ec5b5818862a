import { expect } from 'chai';
import { parseQuery, type Query, type QueryTexts } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { SortedTexts } from '../../../../src/store/sorted-texts.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { View } from '../../../../src/table/view.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { watchReads } from '../../../support/rigs/row-reads.ts';
import { until } from '../../../support/until.ts';

const J = JSON.stringify;
const rowCount = 24_000;
const keyOf = (i: number): string => `{"id":${i}}`;
const prefixes = ['{"id":55', '{"id":77'];
const isOwn = (i: number): boolean => prefixes.some((prefix) => keyOf(i).startsWith(prefix));
const ownIds = Array.from({ length: rowCount }, (_, i) => i).filter(isOwn);
const rowOf = (i: number) => ({ a: i % 2, b: i % 50 === 0 ? [i, 5] : (i * 31) % rowCount, c: i % 3 });
const group = '{"by":["c"],"values":{"rows":{"$count":{}}}}';
const queries: QueryTexts[] = [
  { where: '{"a":1}', limit: 1_000 },
  { where: '{"a":0}', limit: 3 },
  { where: '{"a":1}', count: true },
  { where: '{"a":0}', group },
  { where: '{"a":0,"c":{"$ne":1}}', sort: ['b'], limit: 60 },
  { where: '{"a":0}', sort: ['-b'], limit: 60 },
  { where: '{"$or":[{"a":1},{"c":2}]}', count: true },
];

const forOwner = (texts: QueryTexts): Query =>
  View.ofKeys(prefixes.map((prefix) => Buffer.from(prefix))).ask(parseQuery(texts));
const answerOf = ({ entries, after, count, groups }: QueryResult) => ({
  entries: entries.map(([key, { latin1 }]) => `${key} ${latin1}`),
  after: after?.text,
  count,
  groups,
});

describe('a query with prefixes and an index', () => {
  const benches: QueryBench[] = [];

  async function filled(ids: readonly number[], textOf = (i: number) => J(rowOf(i))): Promise<QueryBench> {
    const bench = new QueryBench();
    benches.push(bench);
    bench.indexes.set([['a', 'b'], ['c']]);
    for (const i of ids) bench.write(keyOf(i), textOf(i));
    await bench.begin();
    await until(() => bench.indexes.all.every(({ isBuilt }) => isBuilt), { pause: nextTurn });
    return bench;
  }
  const allIds = Array.from({ length: rowCount }, (_, i) => i);

  afterEach(() => {
    for (const { indexes } of benches.splice(0)) indexes.stop();
  });

  it('passes over few entries of others, and says what it would say without them', async () => {
    const alone = await filled(ownIds);
    const crowded = await filled(allIds);
    const { rows } = crowded.parts;
    let reads = 0;
    watchReads(rows, () => {
      reads += 1;
    });
    for (const msPerLook of [0, 3]) {
      crowded.msPerLook = msPerLook;
      for (const texts of queries) {
        reads = 0;
        const wanted = await alone.run(forOwner(texts), {});
        const found = await crowded.run(forOwner(texts), {});
        const facts = ({ index, examined }: QueryResult) => ({ index, examined });
        expect([answerOf(found), facts(found)], J(texts)).to.deep.equal([answerOf(wanted), facts(wanted)]);
        expect(found.index, J(texts)).to.be.a('string');
        expect(reads, J(texts)).to.be.below(rowCount / 3);
      }
    }
  });

  it('misses no row that changes meanwhile', async () => {
    const bench = await filled(allIds);
    const random = new Random(1);
    bench.msPerLook = 3;
    for (let round = 0; round < 5; round += 1) {
      for (const texts of queries.filter(({ limit = 1_000 }) => limit === 1_000)) {
        const query = forOwner(texts);
        // Groups are those of the start, and all else is as at the end.
        const atStart = await bench.askRows(query);
        let found: QueryResult | undefined;
        const running = bench.run(query, {}).then((result) => {
          found = result;
        });
        for (await nextTurn(); found === undefined; await nextTurn()) {
          for (let i = 0; i < 5; i += 1) {
            const value = J({ ...rowOf(random.below(rowCount)), long: 'x'.repeat(random.below(2_000)) });
            bench.write(keyOf(random.pick(ownIds)), random.below(6) === 0 ? null : value);
          }
        }
        await running;
        const wanted = texts.group === undefined ? await bench.askRows(query) : atStart;
        expect(answerOf(found), J(texts)).to.deep.equal(answerOf(wanted));
      }
    }
  });

  async function copiedBy(bench: QueryBench, query: Query): Promise<number> {
    const { addAll } = SortedTexts.prototype;
    let copied = 0;
    SortedTexts.prototype.addAll = function (list) {
      copied += list.count;
      addAll.call(this, list);
    };
    try {
      await bench.run(query, {});
    } finally {
      SortedTexts.prototype.addAll = addAll;
    }
    return copied;
  }

  it('copies few entries if its rows have many each', async () => {
    const items = Array.from({ length: 200 }, (_, i) => i);
    const bench = await filled(allIds.slice(0, 8_000), (i) => J(isOwn(i) ? { c: items } : { c: 500 }));
    expect(await copiedBy(bench, forOwner({ where: '{"c":500}', count: true }))).to.be.within(1, 4_000);
  });

  it('copies nothing if many of the entries are its own', async () => {
    const query = parseQuery({ where: '{"a":1}', count: true, prefix: Buffer.from('{"id":1') });
    const bench = await filled(allIds, (i) => J({ a: 1, b: (i * 7_919) % rowCount }));
    expect(await copiedBy(bench, query)).to.equal(0);
  });

  for (const when of ['the index', 'the query']) {
    it(`finds the rows whose schema ${when} has lacked, and examines each once`, async () => {
      const examined = [];
      for (const ids of [ownIds, allIds]) {
        const bench = await filled(ids, (i) => (i === 7_741 ? 'L' : '') + J(rowOf(i)));
        bench.schema.isHere = false;
        if (when === 'the index') {
          bench.write(keyOf(5_501), `L${J({ a: 1, b: rowCount })}`);
          bench.write(keyOf(5_503), `L${J({ a: 1, b: 0 })}`);
          bench.schema.isHere = true;
        }
        const query = forOwner({ where: '{"a":1}', sort: ['b'], limit: 1_000 });
        const found = await bench.run(query, {});
        expect(answerOf(found)).to.deep.equal(answerOf(await bench.askRows(query)));
        examined.push(found.examined);
      }
      expect(examined[1]).to.equal(examined[0]);
    });
  }
});
