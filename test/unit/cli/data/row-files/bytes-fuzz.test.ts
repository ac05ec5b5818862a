import { deepStrictEqual } from 'node:assert';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { checkRowFile, type Row, RowError, type RowOptions } from '../../../../../src/cli/data/row-files/row-file.ts';
import { eachSeed, fuzzCount, fuzzTimeoutMs } from '../../../../support/generators/fuzz.ts';
import { damaged, randomJson } from '../../../../support/generators/random-json.ts';

type Random = Parameters<typeof randomJson>[0];

/** Returns all that `load` learns about a file, or the message of the refusal. */
async function outcomeOf(input: Buffer, options: RowOptions): Promise<{ found: unknown; isInBytes: boolean }> {
  try {
    const file = await checkRowFile(Readable.from([input]), options);
    const rows: Row[] = [];
    for await (const some of file.rows()) rows.push(...some);
    await file.close();
    const { columns, keyColumns, notes, count, bytesMax = Number.POSITIVE_INFINITY } = file;
    const fits = (text: string): boolean => Buffer.byteLength(text) <= bytesMax;
    const isKeyChecked = (key: string): boolean => !key.startsWith('\0') || bytesMax === Number.POSITIVE_INFINITY;
    const isSound = rows.every(({ key, json }) => file.hasKey(key) && fits(key) && fits(json) && isKeyChecked(key));
    return { found: { columns, keyColumns, notes, count, rows, isSound }, isInBytes: file.blocks !== undefined };
  } catch (error) {
    if (error instanceof RowError) return { found: error.message, isInBytes: false };
    throw error;
  }
}

/** Asserts that both readers agree, and returns whether the file has stayed in bytes. */
async function compare(input: string | Buffer, options: RowOptions): Promise<boolean> {
  const { found, isInBytes } = await outcomeOf(Buffer.from(input), options);
  const judged = await outcomeOf(Buffer.from(input), { ...options, isReadAsText: true });
  expect(judged.isInBytes).to.equal(false);
  try {
    deepStrictEqual(found, judged.found);
  } catch (error) {
    (error as Error).message += `\nfor ${JSON.stringify([input.toString().slice(0, 2_000), options])}`;
    throw error;
  }
  return isInBytes;
}

/** Saves a text as various programs would. */
function saved(text: string, random: Random): Buffer {
  const ended = text.replaceAll('\n', random.pick(['\n', '\n', '\n', '\r\n', '\r']));
  const whole = random.pick(['', '', '', '\ufeff']) + (random.below(4) === 0 ? ended.trimEnd() : ended);
  return Buffer.from(whole, random.below(12) === 0 ? random.pick(['latin1', 'utf16le'] as const) : 'utf8');
}

const digits = (random: Random, count: number): string =>
  Array.from({ length: count }, () => random.pick([...'00123459'])).join('');
const integer = (random: Random): string =>
  random.pick(['', '', '-']) + Number(digits(random, 1 + random.below(4))).toString();
const oddCells = [
  ...'NA| NA |NULL|\\N|None|§a|\u00a0§a|-|-0|007|+1|.5|5.|1e5|1E-5|1.10|1.9|1.234|1,5|3,05|1.234,5|1 000|−3'.split('|'),
  ...'| |\u00a0|\u3000|true|FALSE|$12.50|15 %|2026-12-10|1-|e|1 |12345678901234567890|0.12345678901234567'.split('|'),
  ...'"|""|a"b|\\|a\nb|a,b|a;b|a\tb|\u0001|\u007f|é|€|Жук|日本|😀|\ufeff|x|y|id|{"a": 1}|null'.split('|'),
];
const cellMakers: readonly ((random: Random) => string)[] = [
  integer,
  (random) => `${integer(random)}.${digits(random, 1 + random.below(4))}`,
  (random) => `${integer(random)}${random.pick(['', '.', '.', ','])}${digits(random, random.below(17))}`,
  (random) => `${integer(random)},${digits(random, 2)}`,
  (random) => random.pick(['true', 'false']),
  (random) => random.pick(['pen', 'Nib', integer(random), integer(random)]),
  (random) => random.pick(oddCells),
  (random) => random.pick(oddCells) + random.pick(oddCells),
];

function randomCsv(random: Random, rows: number): string {
  const delimiter = random.pick([...',,,;\t|']);
  const makers = Array.from({ length: random.below(4) }, () => random.pick(cellMakers));
  const keyOf = random.pick([String, String, (i: number) => `k${i}`, (i: number) => random.pick(oddCells) + i]);
  const lineOf = (cells: readonly string[]): string => {
    const isQuoted = (cell: string): boolean => /^"|\n/.test(cell) || cell.includes(delimiter) || random.below(6) === 0;
    return `${cells.map((cell) => (isQuoted(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(delimiter)}\n`;
  };
  const header = ['id', 'x', 'y', random.pick(['z', 'é "z"', ''])].slice(0, 1 + makers.length);
  let text = random.pick(['', '', '', '\n', 'Año 2026\n']) + lineOf(header);
  for (let i = 0; i < rows; i += 1) {
    const cells = [keyOf(i), ...makers.map((make) => (random.below(15) === 0 ? random.pick(oddCells) : make(random)))];
    if (random.below(15) === 0) text += lineOf(random.pick([header, [], cells.map(() => ' ')]));
    text += lineOf(random.below(20) === 0 ? [...cells, ''] : cells);
  }
  return text;
}

/** Returns lines with keys and values, as a dump has them. */
function randomEntries(random: Random, rows: number): string {
  const odd = (): string => random.pick(oddJson.split(' '));
  return Array.from({ length: rows }, (_, i) => {
    const members = [`"key":${random.below(9) === 0 ? odd() : `"k${i}"`}`, `"value":${random.pick(['', ' '])}${odd()}`];
    if (random.below(6) === 0) members.push(`"${random.pick(['offset', 'offset', 'offset', 'value', 'x'])}":${odd()}`);
    if (random.below(40) === 0) members.splice(random.below(2), 1);
    return `{${random.below(4) === 0 ? members.reverse() : members}}\n`;
  }).join('');
}

const keyOptions: readonly RowOptions[] = [{ keys: ['id'] }, { keys: ['ID'] }, { keys: [], rowNumbers: true }];
const csvOptions: readonly Partial<RowOptions>[] = [
  ...Array.from({ length: 8 }, () => ({})),
  { keys: ['x'], rowNumbers: false },
  { keys: ['id', 'x'], rowNumbers: false },
  { nullValues: ['NA', '-', '§a', '1', 'a"b'] },
  { decimal: 'comma' },
  { decimal: 'point' },
  { quotes: 'none' },
  { columns: ['id', 'x', 'y'] },
  ...(['text', 'number', 'boolean', 'json'] as const).map((type) => ({ types: new Map([['x', type]]) })),
];

const oddJson =
  '"" 0 -0 -1 1.0 1e2 12345678901234567890 true null [] {"a":[1,2]} "é" "\\u00e9\\/" "\\ud800" "\\u0000" "a\\"\\\\\\n"';

function randomLines(random: Random, rows: number): string {
  const [colon, comma] = random.pick([
    [':', ','],
    [':', ','],
    [': ', ', '],
    ['\t:', ' ,'],
  ]);
  const odd = (): string => random.pick(oddJson.split(' '));
  const value = random.pick([
    () => integer(random),
    () => '"a, b"',
    odd,
    () => randomJson(random, 2).replace(/[\r\n]/g, ' '),
  ]);
  const keyOf = random.pick([String, (i: number) => `"k${i}"`, (i: number) => `"é${i}"`]);
  const oddsOf = (count: number): boolean => random.below(count + rows) === 0;
  let text = '';
  for (let i = 0; i < rows; i += 1) {
    const members = [`${oddsOf(20) ? '"\\u0069d"' : '"id"'}${colon}${oddsOf(4) ? odd() : keyOf(i)}`];
    for (let more = random.below(4); more > 0; more -= 1) {
      const name = oddsOf(60) ? 'id' : random.pick(['x', 'x', 'y', '\\u0078', 'é', '__proto__', '1']);
      members.splice(
        random.below(members.length + 1),
        0,
        `"${name}"${colon}${random.below(8) === 0 ? odd() : value()}`,
      );
    }
    text += `${oddsOf(9) ? random.pick([' ', '\ufeff', '\n']) : ''}{${members.join(comma)}}${oddsOf(9) ? ' ' : ''}\n`;
  }
  return text;
}

describe('a file that is read as bytes', function () {
  this.timeout(fuzzTimeoutMs);
  const sometimesDamaged = (text: string, random: Random): string =>
    random.below(4) === 0 ? damaged(text, random, [...',"\n\r \\{}\0']) : text;

  for (const [format, make, more] of [
    ['CSV', randomCsv, csvOptions],
    ['JSON lines', randomLines, [{}]],
    ['keys and values', randomEntries, [{ keys: [], rowNumbers: false }]],
  ] as const) {
    it(`has the rows, types, notes and faults that the reader of text finds in ${format}`, async () => {
      const files = fuzzCount(4_000);
      let inBytes = 0;
      await eachSeed(files, async (random) => {
        const input = saved(sometimesDamaged(make(random, 1 + random.below(12)), random), random);
        if (await compare(input, { ...random.pick(keyOptions), ...random.pick(more) })) inBytes += 1;
      });
      expect(inBytes).to.be.above(files / 4);
    });
  }

  it('has the same rows wherever the chunks and blocks end', async () => {
    const rows = Array.from({ length: 6_000 }, (_, id) => ({ id, x: `€ "${'a\n'.repeat(id % 9)}"`, y: id / 8 }));
    rows[4_000]!.x = '\u0001'.repeat(70_000);
    const csv = `id,x,y\n${rows.map(({ id, x, y }) => `${id},"${x.replaceAll('"', '""')}",${y}\n`).join('')}`;
    const lines = rows.map((row) => `${JSON.stringify(row)}\n`).join('');
    for (const text of [csv, csv.replaceAll('\n', '\r\n'), lines]) {
      expect(await compare(text, { keys: ['id'] })).to.equal(true);
    }
  });

  it('goes to the reader of text if a late row is unusual', async () => {
    const start = `id,x\n${Array.from({ length: 9_000 }, (_, id) => `${id},pencil\n`).join('')}`;
    for (const last of ['a,"b" \n', `a,${'b'.repeat(700_000)}\n`, 'a,"b\\"c"\n', '7,again\n', 'a,"b']) {
      expect(await compare(start + last, { keys: ['id'] })).to.equal(false);
    }
  });
});
