import { deepStrictEqual, ok } from 'node:assert';
import { expect } from 'chai';
import { type QuoteStyle, quoteStyles } from '../../../../../src/cli/data/row-files/csv-parsers.ts';
import { type CsvRecord, csvRecords } from '../../../../../src/cli/data/row-files/csv-records.ts';
import { FileText } from '../../../../../src/cli/data/row-files/file-text.ts';
import { jsonObjects } from '../../../../../src/cli/data/row-files/json-records.ts';
import { RowError } from '../../../../../src/cli/data/row-files/row.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../../support/generators/fuzz.ts';
import { damaged, parsed, randomJson } from '../../../../support/generators/random-json.ts';

const writers: Readonly<Record<QuoteStyle, (cell: string) => string>> = {
  double: (cell) => `"${cell.replaceAll('"', '""')}"`,
  backslash: (cell) => `"${cell.replace(/["\\]/g, '\\$&')}"`,
  none: (cell) => cell,
};

function fileOf(text: string, chunkBytes: number): FileText {
  const bytes = Buffer.from(text);
  async function* chunks(): AsyncIterable<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  return new FileText({ chunks, close: async () => {} }, 'utf-8');
}

/** The records, or the message of the refusal. */
async function outcomeOf<T>(batches: AsyncIterable<T[]>): Promise<T[] | string> {
  const all: T[] = [];
  try {
    for await (const batch of batches) all.push(...batch);
    return all;
  } catch (error) {
    if (error instanceof RowError) return error.message;
    throw error;
  }
}

for (const quotes of quoteStyles) {
  describe(`the reader of CSV with --quotes ${quotes}`, function () {
    this.timeout(fuzzTimeoutMs);
    const header = { delimiter: ',', quotes, cells: [], width: 0, offset: 0, line: 1 };

    it('returns the cells that were written, and its verdict does not depend on where the chunks end [limits]', () =>
      eachSeed(fuzzCount(3_000), async (random) => {
        const records: CsvRecord[] = [];
        let text = '';
        for (let rows = 1 + random.below(3); rows > 0; rows -= 1) {
          const cell = (): string => damaged('', random, [...(quotes === 'none' ? 'a" é\\' : 'a,"\n é\\')]);
          const cells = [`k${cell()}`, ...Array.from({ length: random.below(3) }, cell)];
          records.push({ line: text.split('\n').length, cells });
          const written = cells.map((each) =>
            /[,"\n]/.test(each) || random.below(4) === 0 ? writers[quotes](each) : each,
          );
          text += `${written.join()}\n`;
        }
        const given = damaged(text, random, [...',"\n \\']);
        const expected = given === text ? records : await outcomeOf(csvRecords(fileOf(given, 1_000), header));
        deepStrictEqual(await outcomeOf(csvRecords(fileOf(given, 3 + random.below(12)), header)), expected, given);
      }));

    it('does not parse a long cell again for each chunk', async () => {
      const cell = (quotes === 'none' ? 'xx' : 'x\n').repeat(100_000);
      const batches: CsvRecord[][] = [];
      for await (const batch of csvRecords(fileOf(`1,${writers[quotes](cell)}\n2,y`, 200), header)) batches.push(batch);
      expect(batches.flat().map(({ line, cells }) => [line, cells[1]!.length])).to.deep.equal([
        [1, cell.length],
        [quotes === 'none' ? 2 : 100_002, 1],
      ]);
      expect(batches.length).to.be.below(50);
    });
  });
}

describe('the reader of an array of objects', function () {
  this.timeout(fuzzTimeoutMs);
  it('finds the objects that JSON.parse finds, and its verdict does not depend on where the chunks end [limits]', () =>
    eachSeed(fuzzCount(3_000), async (random) => {
      const text = `[${Array.from({ length: random.below(3) }, () => `{"a":${randomJson(random, 1)}}`)}]`;
      const given = damaged(text, random, [...'[]{},"\\\n']);
      const found = await outcomeOf(jsonObjects(fileOf(given, 3 + random.below(12))));
      const value = parsed(Buffer.from(given).toString());
      if (Array.isArray(value) && value.every((item) => item?.constructor === Object)) {
        ok(Array.isArray(found), given);
        deepStrictEqual(
          found.map((record) => JSON.parse(record.text)),
          value,
          given,
        );
        return;
      }
      // A message quotes as much of the line as has been read.
      const verdict = (outcome: typeof found) => (typeof outcome === 'string' ? outcome.split('"')[0] : outcome);
      deepStrictEqual(verdict(found), verdict(await outcomeOf(jsonObjects(fileOf(given, 1_000)))), given);
    }));
});
