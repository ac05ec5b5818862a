import { invalid } from '../../formats/documents/path.ts';
import type { TableFormat } from '../../formats/format.ts';
import { tableFormat } from '../../formats/formats.ts';
import { documentOf } from '../../formats/json/bytes.ts';
import { itemsOf, membersOf } from '../../formats/json/text.ts';
import { textOfJson } from '../../formats/text-of-json.ts';
import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import type { OffsetRange } from '../../kafka/read/partition-reader.ts';
import { type Expr, holds, needsShownRow, type Test } from '../../query/expr.ts';
import type { Filter } from '../../query/filter.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { errorAsAnswer } from '../slices.ts';

/** Returns a range that has all offsets of a partition at which a record can match. */
export type Narrowing = (partition: number) => OffsetRange;

const all: OffsetRange = { from: 0, to: Number.POSITIVE_INFINITY };
const none: OffsetRange = { from: Number.POSITIVE_INFINITY, to: 0 };
/** In these formats, a text or a number tells the bytes of its key. */
const plainKeyFormats = ['auto', 'string', 'json', 'int', 'long'] as const;
/** A test may have thousands of constants, so all topics of a query share its narrowings and its keys. */
const narrowings = { true: new WeakMap<Test, Narrowing>(), false: new WeakMap<Test, Narrowing>() };
const spelledKeys = new WeakMap<Expr, Map<string, Promise<Buffer[]>>>();

/**
 * Derives from a filter's conditions on partition and offset where its matches lie. With a partitioner, those on the
 * key count too. Rejects with `parameter_invalid` if the partitioner cannot be used.
 */
export async function narrowingOf(
  filter: Filter,
  format: TableFormat,
  partitions: number,
  partitioner?: PartitionerName,
): Promise<Narrowing> {
  const homes = new Map<Expr, ReadonlySet<number>>();
  for (const { path, json, expr } of partitioner === undefined ? [] : filter.fields) {
    const constants = path.name === '$record.key' ? constantsOf(json) : undefined;
    if (constants === undefined) continue;
    const byFormat = getOrAdd(spelledKeys, expr, () => new Map<string, Promise<Buffer[]>>());
    const keys = await getOrAdd(byFormat, format.names.key, () => keysOf(constants, format));
    homes.set(expr, new Set(keys.map((key) => partitioners[partitioner!](key, partitions))));
  }
  const needsKey = (expr: Expr): boolean =>
    homes.has(expr) ||
    (expr.op === 'and' && expr.args.some(needsKey)) ||
    (expr.op === 'or' && expr.args.every(needsKey));
  if (partitioner !== undefined && !needsKey(filter.expr)) {
    throw invalid(
      'A partitioner needs a filter in which "$record.key" must equal a text or a number, or one of several. Add that, or leave the partitioner out.',
    );
  }
  /** `outcome` is false below an odd number of negations. */
  const compile = (expr: Expr, outcome: boolean): Narrowing => {
    if (outcome && homes.has(expr)) return (partition) => (homes.get(expr)!.has(partition) ? all : none);
    if (expr.op === 'search' || (expr.op === 'test' && format.value.types?.has(expr.path.name))) return () => all;
    if (expr.op === 'test') return getOrAdd(narrowings[`${outcome}`], expr, () => ofTest(expr, outcome));
    if (expr.op === 'not') return compile(expr.args[0]!, !outcome);
    const parts = expr.args.map((each) => compile(each, outcome));
    const [join, start] = (expr.op === 'and') === outcome ? [overlapOf, all] : [hullOf, none];
    return (partition) => parts.map((part) => part(partition)).reduce(join, start);
  };
  return compile(filter.expr, true);
}

/** Tries the test on made-up rows, so that it keeps the meaning that it has for real ones. */
function ofTest(test: Test, outcome: boolean): Narrowing {
  const { name } = test.path;
  if (needsShownRow(test) || test.numbers.length === 0) return () => all;
  const mayPass = (number: number): boolean => {
    const row = `{"$record":{"partition":${number},"offset":${number}}}`;
    return [false, true].some((isTyped) => holds(test, documentOf(row, isTyped)) === outcome);
  };
  if (name === '$record.partition') return (partition) => (mayPass(partition) ? all : none);
  if (name !== '$record.offset') return () => all;
  // The test's outcome changes only at its constants.
  const bounds = [0, ...test.numbers.flatMap((number) => [Math.floor(number), Math.floor(number) + 1])];
  const starts = [...new Set(bounds)].filter((offset) => offset >= 0).sort((a, b) => a - b);
  const range = starts.map((from, i) => (mayPass(from) ? { from, to: starts[i + 1] ?? all.to } : none)).reduce(hullOf);
  return () => range;
}

/** Returns the JSON of the texts and numbers of which a field must equal one, if its condition says so. */
function constantsOf(json: string): string[] | undefined {
  const operators = new Map(json.startsWith('{') ? membersOf(json) : [['$eq', json]]);
  const constants = operators.has('$in') ? itemsOf(operators.get('$in')!) : [operators.get('$eq') ?? 'null'];
  return constants.every((constant) => /^("[^"]|[-\d])/.test(constant)) ? constants : undefined;
}

async function keysOf(constants: readonly string[], { names }: TableFormat): Promise<Buffer[]> {
  const name = plainKeyFormats.find((each) => each === names.key);
  if (name === undefined) {
    throw invalid(
      `A key in the format ${names.key} may have several spellings, so a partitioner cannot tell its partition. Leave the partitioner out.`,
    );
  }
  const { key } = tableFormat({ topic: '', key: name, value: 'bytes', registry: undefined });
  // A text may be stored with or without its quotes. No key equals a constant that the format cannot hold.
  const texts = constants.flatMap((json) =>
    name === 'auto' ? [json, textOfJson(json, name)] : textOfJson(json, name),
  );
  const keys = await Promise.all(
    texts.map((text) => errorAsAnswer(async () => key.bytesOf(Buffer.from(text), 'text'))),
  );
  return keys.filter((each) => Buffer.isBuffer(each));
}

function overlapOf(a: OffsetRange, b: OffsetRange): OffsetRange {
  const range = { from: Math.max(a.from, b.from), to: Math.min(a.to, b.to) };
  return range.from < range.to ? range : none;
}

function hullOf(a: OffsetRange, b: OffsetRange): OffsetRange {
  return { from: Math.min(a.from, b.from), to: Math.max(a.to, b.to) };
}
