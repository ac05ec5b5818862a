import { expect } from 'chai';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import type { QueryResult } from '../../../../src/table/execute/result.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { RandomQueries } from '../../../support/generators/random-queries.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { mebibyte, QueryBench } from '../../../support/rigs/query-bench.ts';
import { until } from '../../../support/until.ts';

/** Asks random queries while rows change in every way that there is. */
class Trial {
  readonly bench = new QueryBench();
  readonly seen = { entries: 0, groups: 0, counted: 0, changes: 0, columns: 0, indexes: 0, spellings: 0 };
  readonly #random: Random;
  readonly #make: RandomQueries;
  readonly #rows = 4_500;
  readonly #hasNumbers: boolean;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#make = new RandomQueries(this.#random);
    this.#hasNumbers = seed % 2 === 0;
    for (let row = 0; row < this.#rows; row += 1) this.#write(row);
  }

  async ask(): Promise<void> {
    const { bench, seen } = this;
    const random = this.#random;
    if (random.below(8) === 0) bench.indexes.set(random.pick([[], [['a']], [['b', 'a']]]));
    bench.msPerLook = random.pick([0, 0.5, 3]);
    bench.schema.isHere = random.below(3) > 0;
    let query = parseQuery(this.#texts());
    if (!query.isCount && random.below(3) === 0) query = { ...query, after: (await bench.askRows(query)).after };
    let expected!: Promise<QueryResult>;
    let beganMs = 0;
    const clock = { ...bench.parts.clock, nowMs: () => (beganMs = bench.nowMs) };
    // A run asks for the positions at the moment that its result shows.
    const positions = () => {
      expected = bench.askRows({ ...query, limit: query.grouping ? query.limit : query.limit + 1 }, beganMs);
      return [];
    };
    let isDone = false;
    const asked = bench.run(query, { positions, clock }).finally(() => {
      isDone = true;
    });
    for (let turns = 0; turns < 60 && !isDone; turns += 1) await nextTurn().then(() => this.#change());
    const found = await asked;
    const wanted = await expected;
    const what = JSON.stringify(query.texts);
    const placesOf = ({ entries }: QueryResult) => entries.map(([, { latin1 }, { text }]) => `${text} ${latin1}`);
    // A page may end early if its entries change.
    const due = wanted.entries.filter(([, , { text }]) => found.after === undefined || text <= found.after.text);
    expect(placesOf(found), what).to.deep.equal(placesOf({ ...wanted, entries: due }));
    expect([found.count, found.groups], what).to.deep.equal([wanted.count, wanted.groups]);
    expect(found.passedOver, what).to.deep.equal(wanted.passedOver);
    seen.entries += found.entries.length;
    seen.groups += found.groups?.length ?? 0;
    seen.counted += found.count ?? 0;
    seen.columns += bench.columns.all.length;
    seen.indexes += bench.indexes.all.length;
    seen.spellings += bench.keys.respelled;
  }

  #texts(): QueryTexts {
    const random = this.#random;
    const make = this.#make;
    const search = new Map([
      [make.paths(1)[0]!, new Map([['$contains', random.pick(['A', 'e', '', 'xB', '"', '7'])]])],
    ]);
    const where = random.below(5) === 0 ? '{}' : make.json(random.below(5) === 0 ? search : make.filter());
    const common = { where, prefix: random.below(4) === 0 ? Buffer.from('{"id":') : undefined };
    const directed = (name: string) => random.pick(['', '-']) + name;
    const limit = random.pick([1, 7, 100]);
    const kind = random.below(5);
    if (kind === 0) return { ...common, count: true };
    if (kind < 3) return { ...common, limit, sort: random.below(4) === 0 ? [] : make.paths(2).map(directed) };
    const by = random.below(5) === 0 ? [] : make.paths(2);
    const total = (operator: string) => [operator.slice(1), { [operator]: make.paths(1)[0] }];
    const values = { n: { $count: {} }, ...Object.fromEntries(['$sum', '$avg', '$min', '$max'].map(total)) };
    const sort = random.below(2) === 0 ? [] : [directed(random.pick(Object.keys(values)))];
    return { ...common, limit, sort, group: JSON.stringify({ by, values }) };
  }

  #change(): void {
    const { bench } = this;
    const random = this.#random;
    bench.nowMs += 1;
    this.seen.changes += 1;
    for (let i = random.below(12); i > 0; i -= 1) this.#write(random.below(this.#rows + 100));
    if (random.below(10) === 0) bench.store.sweep(bench.nowMs, 2_000);
    if (random.below(400) === 0) bench.columns.drop();
  }

  #write(row: number): void {
    const random = this.#random;
    const make = this.#make;
    const { bench } = this;
    const key = random.below(12) === 0 ? `{"id": ${row}}` : `{"id":${row}}`;
    const choice = random.below(100);
    const large = choice === 99 ? 'y'.repeat(5_000) : `É${row}${'z'.repeat(random.below(60))}`;
    const json = this.#hasNumbers
      ? `{"a":${(random.below(2_000) - 100) / random.pick([1, 100, 7])},"b":${JSON.stringify(choice < 15 ? null : large)}}`
      : make.json(make.document(2));
    const value = choice < 5 ? null : choice < 7 ? `${json}}` : random.pick(['', '', '', 'T', 'L']) + json;
    const expiresAtMs = random.below(10) === 0 ? bench.nowMs + random.below(2_000) : undefined;
    bench.write(key, value, random.pick([0, 0, 0, 1]), expiresAtMs);
  }
}

const byField = (field: string, values: object = { n: { $count: {} } }) => JSON.stringify({ by: [field], values });
const faultOf = (asked: Promise<unknown>) =>
  asked.then(
    () => expect.fail('it did not fail'),
    (error) => error,
  );

describe('columns', () => {
  for (let seed = 1; seed <= testCount(4); seed += 1) {
    it(`change no result while rows change, with seed ${seed}`, async function () {
      this.timeout(180_000);
      const trial = new Trial(seed);
      await trial.bench.begin();
      for (let i = 0; i < 60; i += 1) await trial.ask();
      trial.bench.indexes.stop();
      for (const [name, count] of Object.entries(trial.seen)) expect(count, name).to.be.above(0);
    });
  }

  it('know the rows of a whole page again after some have come, gone or expired', async () => {
    const bench = await new QueryBench().fill(4_200, (a) => ({ a, b: `b${a % 3}` }));
    const values = { n: { $count: {} }, sum: { $sum: 'a' }, min: { $min: 'a' } };
    const queries = [{ group: byField('b', values) }, { where: '{"a":{"$lt":100}}', count: true }].map(parseQuery);
    for (const change of [
      () => {},
      () => bench.write('{"id":0}', null),
      () => bench.write('{"id":7}', null),
      () => bench.write('{"id":0}', '{"a":-0.5,"b":"b1"}', 0, bench.nowMs + 10),
      () => (bench.nowMs += 10),
    ]) {
      change();
      for (const query of [...queries, ...queries]) {
        const found = await bench.run(query, {});
        const wanted = await bench.askRows(query);
        expect([found.count, found.groups], `${change}`).to.deep.equal([wanted.count, wanted.groups]);
      }
    }
  });

  it('decode a row once, and again after a write', async () => {
    const bench = await new QueryBench().fill(0, () => 0);
    for (let i = 0; i < 100; i += 1) bench.write(`{"id":${i}}`, `T{"a":${i},"b":1}`);
    const { documents } = bench.parts.format;
    const { comparable } = documents!;
    let decoded = 0;
    documents!.comparable = (...value) => {
      decoded += 1;
      return comparable(...value);
    };
    const sum = async (field: string) => (await bench.ask({ group: `{"values":{"s":{"$sum":"${field}"}}}` })).groups;
    expect([await sum('a'), await sum('a'), await sum('b'), decoded]).to.deep.equal([
      ['{"s":4950}'],
      ['{"s":4950}'],
      ['{"s":100}'],
      200,
    ]);
    bench.write('{"id":0}', 'T{"a":0.25,"b":2}');
    expect([await sum('a'), await sum('b'), decoded]).to.deep.equal([['{"s":4950.25}'], ['{"s":101}'], 201]);
  });

  it('compare numbers with a text if the schema comes after the first block', async () => {
    const bench = await new QueryBench().fill(0, () => 0);
    for (let i = 0; i < 2_000; i += 1) bench.write(`{"id":${i}}`, `L{"a":${i}}`);
    bench.schema.isHere = false;
    expect((await bench.ask({ where: '{"a":{"$gte":"1000"}}', count: true })).count).to.equal(1_000);
  });

  it('compare doubles with the digits of a constant', async () => {
    const numbers = [-Number.MAX_VALUE, -1, -5e-324, 0, 5e-324, 0.1, 0.30000000000000004, 1, 2 ** 53, Number.MAX_VALUE];
    const bench = await new QueryBench().fill(numbers.length, (i) => ({ a: numbers[i] }));
    const constants = [
      ...numbers.map(String),
      '0.10000000000000000001',
      '1e-400',
      '-1e-400',
      '1e400',
      '-1e400',
      '9007199254740993',
      '"x"',
    ];
    for (const operator of ['$eq', '$ne', '$gt', '$gte', '$lt', '$lte']) {
      for (const constant of constants) {
        for (const more of ['', ',"$exists":true']) {
          const query = parseQuery({ where: `{"a":{"${operator}":${constant}${more}}}`, count: true });
          expect((await bench.run(query, {})).count, query.texts.where).to.equal((await bench.askRows(query)).count);
        }
      }
    }
  });

  it('go on being built after a query has run out of time', async () => {
    const bench = await new QueryBench().fill(5_000, (a) => ({ a }));
    bench.msPerLook = 1;
    const count = () => bench.ask({ where: '{"a":{"$lt":10}}', count: true }, { timeoutMs: 8 });
    const { detail, facts } = await faultOf(count());
    expect(detail).to.include('columns are being built');
    expect(facts).to.deep.equal({ buildingColumns: true });
    await until(() => bench.columns.all[0]!.isBuilt, { pause: nextTurn });
    expect((await count()).count).to.equal(10);
  });

  it('let a second count of all rows read none, although it has no column to build later', async () => {
    const bench = await new QueryBench().fill(52_000, (a) => ({ a }));
    await bench.ask({ count: true });
    const { documents } = bench.parts.format;
    const { isAsStored } = documents!;
    let reads = 0;
    documents!.isAsStored = (...value) => {
      reads += 1;
      return isAsStored(...value);
    };
    bench.write('{"id":0}', '{}');
    expect([(await bench.ask({ count: true })).count, reads]).to.deep.equal([52_000, 1]);
  });

  it('are built by a first query on plain JSON if many rows match', async () => {
    const bench = await new QueryBench().fill(56_000, (a) => ({ a }));
    expect((await bench.ask({ where: '{"a":{"$gte":6000}}', count: true })).count).to.equal(50_000);
    expect(bench.columns.all[0]!.isBuilt).to.equal(true);
  });

  it('give equal texts one code, whatever follows them in their rows', async () => {
    const bench = await new QueryBench().fill(0, () => 0);
    const texts = ['', 'a', 'b', 'ab', 'ac', 'abc', 'abd', 'abcd', 'abce', 'abcde'];
    for (const [i, a] of texts.entries()) {
      bench.write(`{"id":${i}}`, JSON.stringify({ a }));
      bench.write(`{"id":${i + 100}}`, JSON.stringify({ a, b: i }));
    }
    const { groups } = await bench.ask({ group: byField('a') });
    expect(groups).to.deep.equal(texts.sort().map((a) => JSON.stringify({ a, n: 2 })));
    expect(bench.columns.all[0]!.dictionary.misses).to.equal(texts.length);
  });

  it('search texts of ASCII beside those that folding makes much longer', async () => {
    const rowOf = (i: number) => ({ a: [`@AZ[ ${i}`, `"az ${i}`, `${'\ufdf2'.repeat(300)}AZ[ ${i}`][i % 3] });
    const bench = await new QueryBench().fill(600, rowOf);
    for (const [text, count] of [
      ['az[ 1', 72],
      ['@az[', 200],
      ['`az{', 0],
      ['"AZ', 200],
    ] as const) {
      const where = JSON.stringify({ a: { $contains: text } });
      const query = parseQuery({ where, count: true });
      expect([(await bench.run(query, {})).count, (await bench.askRows(query)).count], text).to.deep.equal([
        count,
        count,
      ]);
    }
    expect(bench.columns.all[0]!.texts.bytes).to.be.above(256 * 1024);
  });

  it('are built for the settings before the table is ready, and again after it was read again', async () => {
    const bench = new QueryBench();
    bench.columns.set(['a']);
    for (const round of [1, 2]) {
      await bench.fill(100, (a) => ({ a }));
      if (round === 1) await until(() => !bench.columns.isPreparing, { pause: nextTurn });
      else await until(() => bench.columns.all[0]?.isBuilt, { pause: nextTurn });
      expect(bench.columns.all.map(({ path, isBuilt }) => [path.name, isBuilt])).to.deep.equal([['a', true]]);
      bench.store.clear();
      expect(bench.columns.bytes).to.equal(0);
    }
  });

  it('are at most 32, and a query on more fields does without', async () => {
    const names = Array.from({ length: 40 }, (_, i) => `f${i}`);
    const bench = await new QueryBench().fill(50, (row) => Object.fromEntries(names.map((name, i) => [name, row + i])));
    bench.msPerLook = 0.001;
    bench.columns.set(['f0']);
    const count = async (some: string[]) =>
      (
        await bench.ask({
          where: JSON.stringify(Object.fromEntries(some.map((name) => [name, { $gte: 40 }]))),
          count: true,
        })
      ).count;
    for (const [i, name] of names.entries()) expect(await count([name])).to.equal(10 + i);
    expect(bench.fields).to.have.members(['f0', ...names.slice(9)]);
    expect(await count(names)).to.equal(10);
  });

  it('give way to keys and values, and are not tried again at once if they do not fit', async () => {
    const bench = await new QueryBench(4 * mebibyte).fill(2_000, (a) => ({ a, text: `${a}`.padEnd(1_200, 'x') }));
    const count = async (where: object) => (await bench.ask({ where: JSON.stringify(where), count: true })).count;
    bench.msPerLook = 0.001;
    for (const _ of [1, 2]) expect(await count({ text: { $contains: '77X' } })).to.equal(20);
    expect(await count({ a: { $lt: 5 } })).to.equal(5);
    expect(bench.fields).to.deep.equal(['a']);
    for (let i = 0; bench.memory.hasRoom(1_000); i += 1) bench.write(`{"id":${i + 2_000}}`, `"${'x'.repeat(1_000)}"`);
    expect(bench.memory.isExceededBy(bench.store)).to.equal(false);
    expect([await count({ a: { $lt: 5 } }), bench.columns.bytes]).to.deep.equal([5, 0]);
  });

  it('forget values that no row has any more', async () => {
    const bench = await new QueryBench().fill(500, () => ({}));
    let bytesMax = 0;
    for (let round = 0; round < 60; round += 1) {
      for (let i = 0; i < 500; i += 1) bench.write(`{"id":${i}}`, `{"a":"${`${round} ${i}`.padEnd(100)}"}`);
      expect((await bench.ask({ where: `{"a":{"$prefix":"${round} 49"}}`, count: true })).count).to.equal(11);
      bytesMax = Math.max(bytesMax, bench.columns.bytes);
    }
    expect(bytesMax).to.be.below(mebibyte);
  });

  it('search and sort more different texts than a dictionary shares, and refuse as many groups', async function () {
    this.timeout(180_000);
    const bench = await new QueryBench().fill(140_000, (i) => ({ a: i % 1_000 === 1 ? [`Crème ${i}`] : `Crème ${i}` }));
    for (const wasBuilt of [false, true]) {
      expect((await bench.ask({ where: '{"a":{"$contains":"EME 1390"}}', count: true })).count).to.equal(111);
      // The first query does not wait for the column.
      expect(bench.columns.all[0]!.isBuilt).to.equal(wasBuilt);
      await until(() => bench.columns.all[0]!.isBuilt, { pause: nextTurn });
    }
    const { entries } = await bench.ask({ sort: ['-a'], limit: 1 });
    expect(entries.map(([key]) => `${key}`)).to.deep.equal(['{"id":99999}']);
    expect(await faultOf(bench.ask({ group: byField('a') }))).to.include({ code: 'too_many_groups' });
  });
});
