import { expect } from 'chai';
import { folded } from '../../../../src/formats/documents/fold.ts';
import { Sought } from '../../../../src/formats/documents/sought.ts';
import type { TableFormat } from '../../../../src/formats/format.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { headBytes, rowKeyBytes, writeHead, writeRowKey } from '../../../../src/formats/records/record-row.ts';
import type { QueryTexts } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { Columns } from '../../../../src/table/columns/columns.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { damaged } from '../../../support/generators/random-json.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { QueryBench } from '../../../support/rigs/query-bench.ts';
import { until } from '../../../support/until.ts';

const usual: readonly string[] = [...'aAbB1 -'];
const unusual: readonly string[] = [...'\\"\nÁßﬃЙ\u00ad\u0301🙂', '\\u0061'];

function randomText(random: Random, lengthMax: number): string {
  const draw = () => random.pick(random.below(16) === 0 ? unusual : usual);
  return Array.from({ length: random.below(lengthMax + 1) }, draw).join('');
}

function partOf(text: string, random: Random): string {
  const characters = [...text];
  const start = random.below(characters.length + 1);
  return characters.slice(start, start + 1 + random.below(12)).join('');
}

/** Returns the JSON of the text, in which some letters may be escapes. */
function spelled(text: string, random: Random): string {
  return random.below(4) === 0 ? JSON.stringify(text).replaceAll('B', '\\u0042') : JSON.stringify(text);
}

/** A table without indexes, with keys or with records. */
class Rows {
  readonly #bench = new QueryBench();
  readonly #format: TableFormat;
  readonly #store = new PlainStore(this.#bench.store);
  #offset = 0;

  constructor(format: TableFormat) {
    this.#format = format;
  }

  add(key: string | undefined, headers: string, value: string): void {
    const place = { partition: 0, offset: this.#offset++, timestampMs: 0 };
    const head = Buffer.alloc(headBytes);
    writeRowKey(head, 0, place.offset);
    writeHead(head, 0, key === undefined ? -1 : Buffer.byteLength(key), Buffer.byteLength(headers), false);
    const record = Buffer.concat([head, Buffer.from((key ?? '') + headers + value)]);
    if (this.#format.hasRecords) this.#store.put(head.subarray(0, rowKeyBytes), record, place);
    else this.#store.put(Buffer.from(`${place.offset}${key ?? ''}`), Buffer.from(value), place);
  }

  newColumns(): Columns {
    const { rows, indexes, clock } = this.#bench.parts;
    const parts = { rows, format: this.#format.value, indexes, clock, logger: silentLogger };
    return new Columns({ ...parts, memory: undefined, isOrdered: () => true });
  }

  async ask(where: object, columns?: Columns) {
    while (!this.#bench.store.buildIndex());
    const parts = { format: this.#format.value, keyFormat: this.#format, columns, keys: undefined };
    // A query with a sort uses columns from its first row on.
    const sort = columns && ['$record.offset'];
    const result = await this.#bench.ask({ where: JSON.stringify(where), limit: 1_000, sort }, parts);
    const { entries, examined, notJson, undecodedField } = result;
    return { offsets: entries.map(([, { offset }]) => offset), examined, notJson, undecodedField };
  }
}

describe('the sieve of $search and $contains', () => {
  const options = { topic: 't', key: 'auto', value: 'auto', registry: undefined } as const;

  it('finds in words of four bytes what a search byte by byte finds, and rules out the same ASCII', () => {
    const random = new Random(testSeed);
    for (let round = 0; round < testCount(30_000); round += 1) {
      const text = randomText(random, 40);
      const sought = new Sought(folded(partOf(random.below(2) === 0 ? text : randomText(random, 40), random)));
      const before = 'a'.repeat(random.below(4));
      const stored = random.below(2) === 0 ? text : spelled(text, random);
      const bytes = Buffer.from(`${before}${stored}${random.pick(['', 'ab', 'é'])}`);
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
      const start = before.length;
      const end = before.length + Buffer.byteLength(stored);
      const wanted = sought.mayBeIn(bytes, start, end);
      if (wanted || !/[^ -~]|\\/.test(stored)) {
        expect(sought.mayBeInWords({ bytes, view }, start, end), `${sought.text} in ${stored}`).to.equal(wanted);
      }
    }
  });

  it('changes no result, in tables of keys and of records', async () => {
    const random = new Random(testSeed);
    const types = { m: 'time' } as const;
    const formats = [options, { ...options, key: 'bytes', types } as const, { ...options, value: 'string' } as const];
    let found = 0;
    for (const format of formats.flatMap((each) => [tableFormat(each), recordsFormat(each)])) {
      const rows = new Rows(format);
      const texts = Array.from({ length: 60 }, () => randomText(random, 30));
      const json = () => spelled(random.pick(texts), random);
      const values = [
        () => `{"m":${json()},"n":${json()}}`,
        () => `{"m":[{"n":${json()}},${json()}]}`,
        () => `{"m":${JSON.stringify(`{"n":${json()}}`)}}`,
        () => damaged(`{"m":${json()}}`, random),
        () => random.pick(texts),
      ];
      for (let i = 0; i < 100; i += 1) {
        const key = random.below(2) === 0 ? undefined : random.pick(texts);
        rows.add(key, random.below(2) === 0 ? '' : `{"h":${json()}}`, random.pick(values)());
      }
      for (let round = 0; round < testCount(200); round += 1) {
        const text = partOf(random.pick(texts), random);
        const field = random.pick(['$search', '$search', 'm', 'm.n', 'm.n', '$record.key']);
        const where = { [field]: field === '$search' ? text : { $contains: text } };
        // No text is needed by every match of an $or, so the sieve leaves it alone.
        const sifted = await rows.ask(where);
        const plain = await rows.ask({ $or: [where, where] });
        const hint = field !== '$search' && sifted.undecodedField === undefined ? { undecodedField: undefined } : {};
        expect(sifted, JSON.stringify([format.names, where])).to.deep.equal({ ...plain, ...hint });
        found += sifted.offsets.length;
      }
    }
    expect(found).to.be.above(100);
  });

  it('keeps a record whose JSON inside a text has the match in an escape', async () => {
    const rows = new Rows(recordsFormat(options));
    rows.add('k', '', JSON.stringify({ m: '{"n":"nee\\u0064le"}' }));
    const where = { 'm.n': { $contains: 'needle' } };
    expect((await rows.ask(where)).offsets).to.deep.equal([0]);
  });

  it('tells of a damaged record that has the text or is cut off, and of no other, with and without columns', async () => {
    const hints: (string | undefined)[] = [];
    for (const value of ['{"m":needle}', '{"m":"nee', '{"m":other}']) {
      const rows = new Rows(recordsFormat(options));
      rows.add(undefined, '', value);
      for (let i = 0; i < 9; i += 1) rows.add(undefined, '', '{"m":"hay"}');
      const where = { m: { $contains: 'needle' } };
      const columns = rows.newColumns();
      const result = await rows.ask(where);
      expect(await rows.ask(where, columns)).to.deep.equal(result);
      expect(columns.all[0]!.isBuilt).to.equal(true);
      hints.push(result.undecodedField);
    }
    expect(hints).to.deep.equal(['m', 'm', undefined]);
  });

  it('answers the first search of a large table without a column, and prepares that for the next one', async () => {
    const bench = await new QueryBench().fill(20_500, (i) => ({ a: `Text number ${i}` }));
    const texts: QueryTexts = { where: '{"a":{"$contains":"BER 2040"}}', count: true };
    expect(await bench.ask(texts)).to.include({ count: 11, examined: 20_500 });
    const [column] = bench.columns.all;
    expect(column!.pages).to.deep.equal([]);
    await until(() => column!.isBuilt && column!.texts.bytes > 0, { pause: nextTurn });
    expect(await bench.ask(texts)).to.include({ count: 11, examined: 20_500 });
  });

  it('lets a second search go before the column that the first one has asked for', async () => {
    const bench = await new QueryBench().fill(20_500, (i) => ({ a: `Text number ${i}` }));
    bench.msPerLook = 5;
    for (const word of ['2040', '2041']) await bench.ask({ where: `{"a":{"$contains":"${word}"}}`, count: true });
    const [column] = bench.columns.all;
    expect(column!.isBuilt).to.equal(false);
    await until(() => column!.isBuilt, { pause: nextTurn });
  });
});
