import { expect } from 'chai';
import { nullText, textAt } from '../../../../src/formats/documents/value-text.ts';
import { type Document, documentOf } from '../../../../src/formats/json/bytes.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { uint32Text } from '../../../../src/store/sorted-texts.ts';
import { FieldIndex } from '../../../../src/table/index/field-index.ts';
import { FieldIndexes } from '../../../../src/table/index/field-indexes.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { RandomQueries } from '../../../support/generators/random-queries.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { until } from '../../../support/until.ts';

/** The entries that snapshots of version 2 have, made from the sort texts that queries use. */
function expectedEntries({ paths }: FieldIndex, document: Document): string[] {
  let entries = [''];
  let isSingle = true;
  for (const path of paths) {
    const values: string[] = [];
    path.some(document, (inner, at, isSpread) => !isSpread && values.push(textAt(inner, at, 256).slice(0, 256)) < 0);
    if (values.length === 0) values.push(nullText);
    isSingle &&= !path.hasMetArray && values[0]!.length < 256;
    entries = entries.flatMap((entry) => values.map((value) => entry + value));
    if (entries.length > 256) return ['u'];
  }
  return entries.map((entry) => (isSingle ? 's' : 'm') + entry).sort();
}

function expectWhole({ store: { rows } }: QueryBench, index: FieldIndex): void {
  const expected = new Set<string>();
  for (let id = 0; id < rows!.idEnd; id += 1) {
    const value = rows!.valueOf(id)?.copy().value;
    for (const entry of value ? expectedEntries(index, documentOf(value)) : []) expected.add(entry + uint32Text(id));
  }
  const found = [...index.texts.from('')];
  expect(found.length, `entries of ${index.name}`).to.equal(expected.size);
  expect(
    [...expected].sort().findIndex((entry, i) => entry !== found[i]),
    'the first wrong entry',
  ).to.equal(-1);
}

async function built(indexes: FieldIndexes, ...fields: string[]): Promise<FieldIndex> {
  indexes.set([fields]);
  await until(() => indexes.status[0]!.state !== 'building');
  return indexes.all[0]!;
}

describe('the entries of an index', () => {
  const check = (fields: readonly string[], json: string, isTyped = false) => {
    const index = new FieldIndex(fields);
    const document = documentOf(json, isTyped);
    expect(index.entriesOf(document).sort(), json).to.deep.equal(expectedEntries(index, document));
  };

  it('have the sort texts of queries', () => {
    const make = new RandomQueries(new Random(1));
    for (let i = 0; i < testCount(10_000); i += 1) check(make.paths(3), make.json(make.document(1)));
  });

  it('have them at every limit, and in values that are not JSON', () => {
    for (let length = 248; length < 260; length += 1) {
      for (const end of ['"}', '\\u0000"}', 'é"}', '}']) check(['a', 'b'], `{"b":1,"a":"${'x'.repeat(length)}${end}`);
      check(['a'], `{"a":"\x01${'1'.repeat(length)}"}`, true);
      check(['a'], `{"a":-${'7'.repeat(length - 190)}}`);
      check(['a'], JSON.stringify({ a: [...Array(length).keys()] }));
      check(['a', 'b'], JSON.stringify({ a: [1, 2], b: [...Array(length >> 1).keys()] }));
    }
  });
});

describe('the build of an index', () => {
  for (let seed = 1; seed <= testCount(10); seed += 1) {
    it(`misses no change in any of its stages, with seed ${seed}`, async () => {
      const random = new Random(seed);
      const row = () => ({ n: random.below(500), tags: [1, 2].map(() => `${random.below(2_000)}`.padEnd(100, '.')) });
      const bench = await new QueryBench().fill(4_000, row);
      bench.msPerLook = 6;
      const list = [['tags'], ['n', 'tags'], ['n']];
      const stages = new Set<string>();
      for (let turn = 0; turn < 45 || bench.indexes.all.some(({ isBuilt }) => !isBuilt); turn += 1) {
        // The later ones join while the first is under way.
        bench.indexes.set(list.slice(0, 1 + Math.floor(turn / (2 * seed))));
        const { sorter, isBuilt } = bench.indexes.all[0]!;
        if (!isBuilt) stages.add(sorter === undefined ? 'insert' : sorter.isMerging ? 'merge' : 'collect');
        for (let i = 0; i < 10; i += 1) {
          const id = random.below(random.pick([50, 4_400]));
          bench.write(`{"id":${id}}`, random.below(5) === 0 ? null : JSON.stringify(row()));
        }
        // New keys get the ids of deleted ones.
        bench.nowMs += 20;
        bench.store.sweep(bench.nowMs, 5_000);
        await nextTurn();
      }
      await until(() => bench.indexes.backlog.size === 0);
      expect([...stages]).to.deep.equal(['collect', 'merge', 'insert']);
      for (const index of bench.indexes.all) expectWhole(bench, index);
    });
  }

  it('keeps its runs within the free memory, and apart from that of the table', async () => {
    const bench = await new QueryBench().fill(20_000, (i) => ({ url: `${i % 1_000}`.padEnd(240, '/') }));
    const usedBytes = bench.memory.usedBytes;
    const memory = new MemoryBudget((usedBytes + 2_000_000) / 0.9);
    memory.add(bench.store);
    const indexes = new FieldIndexes({ ...bench.parts, memory, logger: silentLogger });
    bench.msPerLook = 6;
    indexes.begin();
    indexes.set([['url']]);
    const index = indexes.all[0]!;
    for (; indexes.status[0]!.state === 'building'; await nextTurn()) {
      expect(index.bytes).to.be.below(2_000_000);
      // A table of records drops its oldest ones by this figure.
      expect(memory.usedBytes - usedBytes).to.equal(index.texts.bytes);
    }
    expectWhole(bench, index);
  });

  it('takes at most 20 bytes for a random number of 13 digits, also after all have changed', async () => {
    const random = new Random(1);
    const row = () => ({ ean: 4e12 + random.below(2 ** 31) });
    const bench = await new QueryBench().fill(20_000, row);
    const index = await built(bench.indexes, 'ean');
    expect(index.bytes / 20_000).to.be.below(15);
    for (let i = 0; i < 40_000; i += 1) bench.write(`{"id":${i % 20_000}}`, JSON.stringify(row()));
    expect(index.bytes / 20_000).to.be.below(20);
  });
});

describe('a query by an index that has answered before', () => {
  for (const [what, value, count] of [
    ['leaves out a row that is no longer JSON', '{"n":1,"b":}', 0],
    ['finds the first row with an array', '{"n":[5,1]}', 1],
    ['finds the first row with too many items for the index', JSON.stringify({ n: [...Array(300).keys()] }), 1],
  ] as const) {
    it(what, async () => {
      const bench = await new QueryBench().fill(3, (n) => ({ n }));
      await built(bench.indexes, 'n');
      const ask = () => bench.ask({ where: '{"n":1}', count: true });
      expect(await ask()).to.include({ count: 1, index: 'n' });
      bench.write('{"id":1}', value);
      expect(await ask()).to.include({ count, index: 'n' });
    });
  }
});

describe('an index whose row changes after the node has forgotten the schema of its value', () => {
  for (const when of ['at once', 'from the backlog', 'during the build']) {
    for (const prefix of ['L', '']) {
      it(`finds only the new value ${prefix ? 'with' : 'without'} a schema, if it is indexed ${when}`, async () => {
        const bench = await new QueryBench().fill(0, () => 0);
        const { indexes } = bench;
        for (let id = 0; id < 3_000; id += 1) bench.write(`{"id":${id}}`, `L{"n":${id},"t":"${'x'.repeat(50)}"}`);
        bench.msPerLook = 20;
        indexes.set([['n', 't']]);
        const index = indexes.all[0]!;
        await until(() => (when === 'during the build' ? index.texts.bytes > 0 : index.isBuilt), { pause: nextTurn });
        bench.schema.isHere = false;
        // The first change of a turn never goes to the backlog.
        if (when === 'from the backlog') bench.write('{"id":3000}', '{}');
        bench.write('{"id":0}', `${prefix}{"n":1}`);
        expect([indexes.backlog.has(0), index.isBuilt]).to.deep.equal([
          when === 'from the backlog',
          when !== 'during the build',
        ]);
        await until(() => index.isBuilt && indexes.backlog.size === 0, { pause: nextTurn });
        const ask = (n: number) => bench.ask({ where: `{"n":${n}}`, count: true });
        expect(await ask(0)).to.include({ count: 0, index: 'n,t' });
        expect(await ask(1)).to.include({ count: 2, index: 'n,t' });
        const leftOutOfSnapshot = new Set<number>();
        indexes.track(leftOutOfSnapshot)();
        expect([...leftOutOfSnapshot]).to.deep.equal([0]);
      });
    }
  }
});
