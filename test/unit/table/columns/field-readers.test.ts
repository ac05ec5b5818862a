import { ok } from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { doubleAt } from '../../../../src/formats/documents/constant.ts';
import type { Reached } from '../../../../src/formats/documents/path.ts';
import { typeNames } from '../../../../src/formats/documents/types/field-type.ts';
import { fieldReading } from '../../../../src/formats/fields/row-fields.ts';
import type { Format, TableFormat } from '../../../../src/formats/format.ts';
import { SchemaFiles, tableFormat } from '../../../../src/formats/formats.ts';
import { missing, skipValue, unescaped } from '../../../../src/formats/json/bytes.ts';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { headerMembers } from '../../../../src/formats/records/record-headers.ts';
import { headBytes, writeHead, writeRowKey } from '../../../../src/formats/records/record-row.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { Column } from '../../../../src/table/columns/column.ts';
import { Block, RowPages } from '../../../../src/table/columns/row-pages.ts';
import { type ScriptedRegistry, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { Draws, oddities, utf8 } from '../../../support/generators/drawn/draws.ts';
import { type DrawnTopic, type DrawnValue, type Source, sources } from '../../../support/generators/drawn/topics.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { cellChecker, cellValue } from '../../../support/rigs/cells.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { comparing } from '../../../support/rigs/vectors.ts';

/** Each format gets so many tables. */
const runs = runCount(testCount(40));
/** A table first gets so many usual rows, and then more odd and damaged ones. */
const usualRows = 10;
/** The readers must take this share of the usual rows of usual schemas. */
const takenShareMin = 0.6;
const nowMs = 1_000;
const recordPaths = ['time', 'partition', 'offset', 'key', 'key.id', 'headers', 'headers.a', 'headerValues.a'];

/** A table stores its values as they are, as records, or with `keep: rows`. */
type Storage = 'values' | 'records' | 'kept rows';

interface Row {
  readonly bytes: Buffer;
  readonly contentType: string | undefined;
}

/** Spellings of one value get the same text. Times keep their marks, and numbers in arrays and objects their digits. */
function textOf({ document, at, depth }: Reached): string {
  if (at === missing) return 'missing';
  const { bytes, end, isTyped } = document;
  const double = /[-\d]/.test(bytes.toString('latin1', at, at + 1)) ? doubleAt(document, at) : Number.NaN;
  const json = bytes
    .toString('latin1', at, skipValue(bytes, at, end))
    .replace(/"(?:[^"\\]|\\.)*"|\s+|-?\d[\d.e+-]*/gis, (token) => {
      if (!token.startsWith('"')) return token.trim();
      const text = JSON.stringify(unescaped(Buffer.from(token, 'latin1'), 0, token.length).toString('latin1'));
      return token[1]! < ' ' ? `time ${text}` : text;
    });
  return `${Number.isNaN(double) ? json : numberText(double)} at depth ${depth}${isTyped ? ', typed' : ''}`;
}

function numberText(number: number): string {
  return Object.is(number, -0) ? '-0' : String(number);
}

/** Columns over the rows of a store, which get their cells with the readers or without. */
class Filled {
  readonly pages: RowPages;
  columns: Column[] = [];
  readonly #usesReaders: boolean;

  constructor(store: ArenaStore, format: Format, fields: readonly string[], usesReaders: boolean) {
    this.pages = new RowPages({ rows: store.rows!, format });
    this.#usesReaders = usesReaders;
    for (const field of fields) this.add(field);
  }

  add(field: string): void {
    this.columns = [...this.columns, new Column(field, 1 << this.columns.length)];
  }

  /** Returns the cells of each row, or says that queries have to examine it, as they do if it is not JSON. */
  cells(from: number, to: number): string[][] {
    const { columns } = this;
    const rows = Array.from({ length: to - from }, () => ['examined']);
    fieldReading.isOn = this.#usesReaders;
    for (const block = Object.assign(new Block(), { end: from }); block.end < to; ) {
      this.pages.fill(block, block.end, to, columns, columns, nowMs, undefined);
      for (const id of block.offsets.subarray(0, block.count)) {
        rows[id - from] = columns.map((column) => cellOf(column, id));
      }
    }
    fieldReading.isOn = true;
    return rows;
  }
}

function cellOf(column: Column, id: number): string {
  return `${column.path.name}: ${textOf(cellValue(column, id))}, moment ${column.pages[0]!.moments?.[id] ?? Number.NaN}`;
}

/** Most paths lead to values of the schemas. Others end above them, go on below them, or lead nowhere. */
function drawPath(draws: Draws, { paths }: DrawnTopic, storage: Storage): string {
  if (storage === 'records' && draws.oneIn(3)) {
    return `$record${draws.either(
      recordPaths.map((path) => `.${path}`),
      ['', '.value', '.type', '.time.a'],
    )}`;
  }
  const path = paths.length === 0 || draws.oneIn(10) ? draws.pick(['id', 'nothing', 'a.b']) : draws.pick(paths);
  if (!draws.isOdd()) return path;
  return draws.pick([
    path.replace(/\.[^.]+$/, ''),
    path.replace('.', '.0.'),
    `${path}.${draws.pick(['a', 'b.a', '0', 'id', 'scale'])}`,
  ]);
}

function recordOf(draws: Draws, value: Buffer): Buffer {
  const key = draws.either([undefined, '{"id":7}', '42', utf8('"é"'), 'plain'], ['', '\xff', '{"id":', ' {"id.a":1}']);
  const headers = draws.upTo(2, () => [draws.pick(['a', 'b']), Buffer.from(draws.text(), 'latin1')] as const);
  const head = Buffer.alloc(headBytes);
  const json = Buffer.from(headers.length === 0 ? '' : headerMembers(headers));
  const isTombstone = draws.isOdd();
  writeRowKey(head, draws.below(100), draws.below(2 ** 40));
  const timeMs = draws.either([draws.below(4e12)], [-1, 0, 253_402_300_799_999, 253_402_300_800_000, 2 ** 62]);
  writeHead(head, timeMs, key?.length ?? -1, json.length, isTombstone);
  return Buffer.concat([head, Buffer.from(key ?? '', 'latin1'), json, value.subarray(0, isTombstone ? 0 : undefined)]);
}

/** Returns what the table stores for a value. A table that keeps rows may store nothing. */
async function rowOf(draws: Draws, format: TableFormat, { bytes: latin1, contentType }: DrawnValue): Promise<Row[]> {
  const value = Buffer.from(latin1, 'latin1');
  const bytes = format.hasRecords ? recordOf(draws, value) : value;
  await (format.keep?.source ?? format.value).prepare?.(bytes.toString('latin1'), contentType);
  const kept = format.keep?.rowOf(bytes, contentType);
  if (kept === undefined) return [{ bytes, contentType }];
  return typeof kept === 'string' ? [] : [{ bytes: Buffer.from(kept.value), contentType: kept.note }];
}

function shown({ bytes, contentType }: Row): string {
  return `${JSON.stringify(bytes.toString('latin1').slice(-3_000))} ${contentType ?? ''}`;
}

function differences(row: string, read: unknown, plain: unknown): string {
  return `the readers have\n${JSON.stringify(read)}\nand the plain decoders\n${JSON.stringify(plain)}\nfor ${row}`;
}

// A new format joins test/support/generators/drawn/topics.ts.
describe('field readers', function () {
  this.timeout(60_000 + 1_000 * runs);
  let server: ScriptedRegistry;
  let folder: string;
  before(async () => {
    server = await scriptedRegistry();
    folder = mkdtempSync(join(tmpdir(), 'field-readers-'));
  });
  after(async () => {
    fieldReading.isOn = true;
    rmSync(folder, { recursive: true });
    await server.stop();
  });

  /** Compares the cells of one drawn table. Returns how many of its usual rows the readers have taken. */
  async function check(source: Source, storage: Storage, seed: number, isUsual: boolean): Promise<number> {
    const random = new Random(seed);
    const usual = new Draws(random);
    const odd = new Draws(random, isUsual ? 0 : 6);
    const topic = source(odd, { registry: server, folder });
    const { format: value, registryUrl: url, schemaFiles } = topic;
    const registry =
      url === undefined ? undefined : new SchemaRegistry({ url }, { clock: systemClock, logger: silentLogger });
    const fields = [...new Set([drawPath(odd, topic, storage), ...odd.upTo(7, () => drawPath(odd, topic, storage))])];
    const types = Object.fromEntries(
      fields.filter(() => usual.oneIn(8)).map((field) => [field, usual.pick(typeNames)]),
    );
    const options = { topic: 't', key: usual.pick(['json', 'string'] as const), value, registry, schemaFiles, types };
    const format =
      storage === 'records'
        ? recordsFormat(options)
        : tableFormat({ ...options, keep: storage === 'values' ? undefined : {} });
    const store = new ArenaStore({ tombstoneRetentionMs: 0, ordered: true, hash: keyHash([1, 2]) });
    const newColumns = (): Filled[] =>
      [true, false].map((usesReaders) => new Filled(store, format.value, fields, usesReaders));
    let both = newColumns();
    const rows: Row[] = [];
    const write = async (count: number, draw: () => readonly [Draws, DrawnValue]): Promise<void> => {
      for (let left = count; left > 0; left -= 1) {
        const [draws, value] = draw();
        for (const row of await rowOf(draws, format, value)) {
          const meta = { partition: 0, offset: rows.length, timestampMs: nowMs, contentType: row.contentType };
          new PlainStore(store).put(Buffer.from(`${rows.length}`), row.bytes, meta);
          rows.push(row);
        }
      }
    };
    const compare = (from: number, to = rows.length): void => {
      const [read, plain] = both.map((filled) => filled.cells(from, to)) as [string[][], string[][]];
      for (const [i, row] of rows.slice(from, to).entries()) {
        if (String(read[i]) !== String(plain[i])) throw new Error(differences(shown(row), read[i], plain[i]));
      }
    };
    try {
      await write(usualRows, () => [usual, topic.value(usual)]);
      compare(0);
      const takes = cellChecker(format.value, fields, textOf);
      const taken = rows.filter(({ bytes, contentType }) => takes(bytes, 0, bytes.length, contentType)).length;

      const firstOdd = rows.length;
      await write(3 * usualRows, () => {
        const only = usual.pick([...oddities, 'shape' as const, undefined]);
        const draws = new Draws(random, usual.pick(only === 'shape' || only === undefined ? [8, 30] : [2, 6]), only);
        return [draws, topic.value(draws)];
      });
      await write(2 * usualRows, () => {
        const whole = topic.value(usual);
        return [usual, { ...whole, bytes: usual.damaged(whole.bytes, usual.oneIn(10) ? 0 : whole.headLength) }];
      });
      compare(firstOdd);
      // SQL also needs a summary of the members that no path names.
      const summarizes = comparing(format.value, fields.slice(0, 2));
      if (storage !== 'records') for (const { bytes, contentType } of rows) summarizes(bytes, contentType);

      // A later query needs one more column, and the readers then get other fields.
      const later = drawPath(odd, topic, storage);
      for (const filled of both) filled.add(later);
      compare(0, Math.min(rows.length, 2 * usualRows));
      // A row that lacks its last bytes is read in front of them, so a reader that goes too far takes it for whole.
      for (const row of storage === 'kept rows' ? [] : rows.slice(0, usualRows)) {
        const valueLength = (format.value.rawOf?.(row.bytes) ?? row.bytes).length;
        takes(row.bytes, 0, row.bytes.length - Math.min(valueLength, 1 + usual.below(8)), row.contentType);
      }

      // A registry that was set up again has other schemas under the same ids. A table then makes its columns anew,
      // with the same format.
      const { schemas } = format.value;
      if (schemas === undefined || storage === 'kept rows' || !usual.oneIn(3)) return taken;
      const next = source(odd, { registry: server, folder });
      const { fingerprints } = JSON.parse(schemas.toText()) as { fingerprints: object };
      await Promise.all(Object.keys(fingerprints).map((path) => registry!.refresh(path)));
      await write(usualRows, () => [usual, next.value(usual)]);
      both = newColumns();
      compare(0);
      return taken;
    } catch (error) {
      const schemas = Object.entries(server.answers).filter(([path]) => path.includes('schemas/ids/'));
      const table = `${storage} of the format ${value}, with the types ${JSON.stringify(types)}`;
      throw new Error(
        `with TEST_SEED=${seed} TEST_RUNS=1, in ${table}: ${error}\n${JSON.stringify(schemas).slice(0, 6_000)}`,
        { cause: error },
      );
    } finally {
      registry?.stop();
    }
  }

  /** With an odd seed, the schemas and paths are odd too, and the readers may decline all rows. */
  async function checkSeeds(count: number, tableOf: (seed: number) => readonly [Source, Storage]): Promise<void> {
    let rows = 0;
    let taken = 0;
    for (let seed = testSeed; seed < testSeed + count; seed += 1) {
      const isUsual = seed % 2 === 0;
      const own = await check(...tableOf(seed), seed, isUsual);
      if (isUsual) {
        rows = rows + usualRows;
        taken = taken + own;
      }
    }
    ok(taken >= takenShareMin * rows, `the readers have taken only ${taken} of ${rows} usual rows`);
  }

  for (const [name, source] of Object.entries(sources)) {
    it(`fill the cells of ${name} as the plain decoders do, and take most usual rows`, () =>
      checkSeeds(runs, (seed) => [source, seed % 4 < 2 ? 'records' : 'values']));
  }

  it('fill the cells of kept rows as the plain decoders do, and take most usual rows', () => {
    const all = Object.values(sources);
    return checkSeeds(3 * runs, (seed) => [all.at(seed % all.length)!, 'kept rows']);
  });

  it('keep the sign of a negative zero in a field that has a type', () => {
    const path = join(folder, 'zero.avsc');
    writeFileSync(path, JSON.stringify({ type: 'record', name: 'Zero', fields: [{ name: 'n', type: 'double' }] }));
    const options = { topic: 't', key: 'string', registry: undefined, types: { n: 'number' } } as const;
    const { value } = tableFormat({ ...options, value: 'avro/Zero', schemaFiles: new SchemaFiles(path) });
    ok(cellChecker(value, ['n'], textOf)(Buffer.from(Float64Array.of(-0).buffer), 0, 8));
  });
});
