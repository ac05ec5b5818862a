import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import Papa from 'papaparse';
import { csvDump, type DumpEntry } from '../../../../../src/cli/data/row-files/csv-dump.ts';
import { checkRowFile } from '../../../../../src/cli/data/row-files/row-file.ts';
import { membersOf } from '../../../../../src/formats/json/text.ts';
import { testCount } from '../../../../support/generators/counts.ts';
import { fc } from '../../../../support/generators/fast-check.ts';
import { seedOr } from '../../../../support/generators/seeds.ts';

function dump(entries: readonly DumpEntry[]): Promise<string> {
  return text(Readable.from(csvDump(Readable.from([entries]))));
}

function entriesOf(values: Record<string, unknown>, isText = false): DumpEntry[] {
  return Object.entries(values).map(([key, value]) => ({ key, json: JSON.stringify(value), isText }));
}

/** The same text for objects that differ only in the order of their members. */
function sorted(json: string): string {
  return json.startsWith('{') ? JSON.stringify(membersOf(json).sort(([a], [b]) => (a < b ? -1 : +(a > b)))) : json;
}

const awkward = fc.oneof(
  fc.constantFrom('', ' ', '007', '1', '1.234', '1,234', '1,5', '-5', 'true', 'null', '=1+1', '@a', "'", "'=", "'a"),
  fc.constantFrom('_key', '_value', 'a:text', 'a:json?', 'key', '\ufeffa', '\x1a', '__proto__', '{"a":1}', 'é😀'),
  fc.string({ unit: fc.constantFrom(...'a1,;|\t\n"\'=+-@ .\\'), maxLength: 4 }),
);
const kinds = [
  fc
    .oneof({ arbitrary: awkward, weight: 20 }, fc.constantFrom('a\r\nb', '\0', '\ud800'))
    .map((each) => JSON.stringify(each)),
  fc.constantFrom('"1"', '"2.50"', '"1,234"', '"1.234"', '"0,5"'),
  fc.constantFrom('0', '-0', '1.234', '1.50', '-7', '1e5', '1E+400', '12345678901234567890'),
  fc.constantFrom('true', 'false'),
  fc.jsonValue({ maxDepth: 2 }).map((value) => JSON.stringify(value)),
];
const anyValue = fc.oneof(...kinds);
const columnKind = fc
  .tuple(fc.constantFrom(...kinds, anyValue), fc.subarray(['null', undefined]))
  .map(([kind, gaps]) => fc.oneof(kind, ...gaps.map((gap) => fc.constant(gap))));
const objects = fc
  .uniqueArray(fc.tuple(awkward, columnKind), { selector: ([name]) => name, maxLength: 4 })
  .map((columns) =>
    fc
      .tuple(
        ...columns.map(([name, kind]) =>
          kind.map((json) => (json === undefined ? [] : [`${JSON.stringify(name)}:${json}`])),
        ),
      )
      .chain((members) => fc.shuffledSubarray(members.flat(), { minLength: members.flat().length }))
      .map((members) => `{${members.join()}}`),
  );
const tables = fc
  .oneof({ arbitrary: objects, weight: 4 }, fc.constantFrom(...kinds, anyValue))
  .chain((values) =>
    fc.uniqueArray(fc.tuple(awkward.filter(Boolean), values), { selector: ([key]) => key, maxLength: 5 }),
  );

describe('a dump in CSV', () => {
  it('has a plain header and plain cells where they are enough', async () => {
    const entries = entriesOf({ a: { name: 'Ana', n: -1, zip: '01067' }, b: { name: null, n: 2.5, zip: '41001' } });
    expect(await dump(entries)).to.equal('_key,name,n,zip\na,Ana,-1,01067\nb,,2.5,41001\n');
  });

  it('names the types that cells do not show', async () => {
    const entries = entriesOf({ a: { zip: '41001', tags: [1] }, b: { zip: '41002', nick: 'é', tags: null } }, true);
    expect(await dump(entries)).to.equal('\ufeff_key,zip:text,nick:text?,tags:json\na,41001,,[1]\nb,41002,é,null\n');
  });

  it('refuses a key that CSV cannot carry', async () => {
    const outcome = await dump(entriesOf({ 'a\r\nb': 1 })).catch((error) => error);
    expect(String(outcome)).to.include('use --format jsonl');
  });

  it('is read back to the same values, and has no formulas', async function () {
    this.timeout(120_000);
    const property = fc.asyncProperty(tables, fc.boolean(), async (table, isTableOfText) => {
      const csv = await dump(
        table.map(([key, json]) => ({ key, json, isText: isTableOfText && json.startsWith('{') })),
      );
      const cells = Papa.parse<string[]>(csv, { delimiter: ',', newline: '\n' }).data.flat();
      expect(cells.filter((cell) => /^\s*[=+\-@]/.test(cell) && Number.isNaN(Number(cell)))).to.deep.equal([]);

      // A table of text stores a string without its quotes, and keeps the order of members.
      const stored = (json: string): string => {
        if (!isTableOfText) return sorted(json);
        return json.startsWith('"') ? JSON.parse(json) : json;
      };
      const file = await checkRowFile(Readable.from([csv]), { keys: [] });
      const loaded: string[][] = [];
      for await (const rows of file.rows()) loaded.push(...rows.map(({ key, json }) => [key, stored(json)]));
      await file.close();
      expect(loaded, csv).to.deep.equal(table.map(([key, json]) => [key, stored(json)]));
    });
    await fc.assert(property, { seed: seedOr(32), numRuns: testCount(1_000) });
  });
});
