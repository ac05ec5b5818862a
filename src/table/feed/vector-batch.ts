import type { Digits } from '../../formats/vectors/summary.ts';
import type { RowSource, Vector } from '../../formats/vectors/vectors.ts';

/** Says which values a feed's reader needs. It holds for one pass over a table, or for one read of the log. */
export interface FeedNeeds {
  readonly paths: readonly (readonly string[])[];
  /** If this is set, the reader also needs each field that it does not list. */
  readonly otherFieldsBut?: readonly string[] | undefined;
  /** The needed members of `$record`. */
  readonly members?: readonly string[];
  /** These flags ask for the rows' timestamps, for their partitions and offsets, and for their keys. */
  readonly times?: boolean;
  readonly places?: boolean;
  readonly keys?: boolean;
  /** Whether the reader has seen the rows before. It then needs no sample, no ids, and nothing of other fields. */
  readonly knowsTypes?: boolean;
  /** The number of rows that the reader has read so far. It decides which rows are sampled. */
  readonly rowCount?: number;
  /** See `isSampledWhole`. */
  readonly thinsSample?: boolean;
}

export type RunSource = Pick<RowSource, 'isTyped' | 'schema'>;

/** The rows `[from, to)` of a `VectorBatch`. They follow the first `wholeRows` rows of the batch's `RowBatch`. */
export interface Run {
  readonly wholeRows: number;
  readonly from: number;
  to: number;
  readonly source: RunSource;
}

export interface FieldTotals {
  rowCount: number;
  /** Measures the field's numbers, unless they are floats of a schema, or the setting `types` converts them. */
  digits: Digits;
}

/**
 * The usual rows of a batch, as plain data. Each of their values fits its type, and more than a hundred earlier rows of
 * the pass have had its kind in that field. So they can change nothing about a column but its digits. All other rows
 * travel whole, in a `RowBatch`. See docs/adr/0066-vectors-into-duckdb.md.
 */
export interface VectorBatch {
  readonly count: number;
  readonly runs: readonly Run[];
  readonly fields: ReadonlyMap<string, FieldTotals>;
  /** Holds the vectors by `pathKey`. A path that none of the rows has may be absent. */
  readonly vectors: ReadonlyMap<string, Vector>;
  /** Holds the vectors of the members of `$record`. They have no `numbers`. */
  readonly members: ReadonlyMap<string, Vector>;
  /** The texts of this vector are keys as reads show them, without quotes. */
  readonly keys: Vector | undefined;
  /** Each of these lists has an item for each row, or none if it is not needed. The log has only the first three. */
  readonly timestampsMs: Float64Array;
  readonly partitions: Int32Array;
  readonly offsets: Float64Array;
  readonly ids: Int32Array;
  readonly sizes: Int32Array;
  /** This list has 0 for a row that never expires, and may end after the last row that does. */
  readonly expiriesMs: Float64Array;
  /** The size of the rows' values where they are stored, and the size of this batch. */
  readonly storedBytes: number;
  readonly bytes: number;
}

const sampledFirst = 64;
export const sampleStep = 509;
const thinnedAfter = 20_000;
const thinning = 17;

/** Whether the reader samples the row with this number, which counts from 1. */
export function isSampled(rowNumber: number): boolean {
  return rowNumber <= sampledFirst || rowNumber % sampleStep === 0;
}

/**
 * Whether a row travels whole for the sample. If the rows serve only one statement, most of the later ones need not:
 * the reader samples their vectors, and other fields matter only for suggesting names.
 */
export function isSampledWhole(rowNumber: number, thins = false): boolean {
  return isSampled(rowNumber) && (!thins || rowNumber <= thinnedAfter || rowNumber % thinning === 0);
}

export function pathKey(path: readonly string[]): string {
  return JSON.stringify(path);
}

export function vectorAt({ vectors }: VectorBatch, path: readonly string[]): Vector | undefined {
  return vectors.get(pathKey(path));
}

/** Whether batches that are made for `sent` have all that `needed` asks for. */
export function covers(sent: FeedNeeds, needed: FeedNeeds): boolean {
  const keys = new Set(sent.paths.map(pathKey));
  const has = (path: readonly string[]): boolean =>
    keys.has(pathKey(path)) || (path.length === 1 && sent.otherFieldsBut?.includes(path[0]!) === false);
  const unneeded = needed.otherFieldsBut;
  return (
    needed.paths.every(has) &&
    (unneeded === undefined || sent.otherFieldsBut?.every((field) => unneeded.includes(field)) === true) &&
    (needed.members ?? []).every((member) => sent.members?.includes(member)) &&
    (['times', 'places', 'keys'] as const).every((flag) => sent[flag] || !needed[flag])
  );
}
