import { awaitSchema } from '../../formats/documents/documents.ts';
import { typeListOf } from '../../formats/documents/types/types.ts';
import type { TableFormat } from '../../formats/format.ts';
import { paced } from '../../runtime/turns.ts';
import { BatchWriter, type RowBatch } from '../feed/row-batch.ts';
import { RowDecoder } from '../feed/row-decoder.ts';
import type { FeedFacts } from './feeds.ts';

/** Some rows of a topic that is not open as a table, in the form in which a feed would send them. */
export interface TableSample {
  readonly facts: FeedFacts;
  readonly rows: RowBatch;
}

/** A row as a table would store it. Its key has one character for each byte. */
export interface SampledRow {
  readonly keyText: string;
  readonly value: Buffer;
  readonly contentType: string | undefined;
}

const bytesMax = 256 * 1024;

/** Decodes the first rows, up to `bytesMax`. Rejects with `schema_unavailable`. */
export async function tableSample(format: TableFormat, rows: readonly SampledRow[]): Promise<TableSample> {
  const writer = new BatchWriter(new RowDecoder(format));
  const pace = paced();
  for (const [id, { keyText, value: bytes, contentType }] of rows.entries()) {
    if (writer.byteLength >= bytesMax) break;
    await pace();
    const place = { partition: 0, offset: id, timestampMs: 0, droppableAtMs: Number.POSITIVE_INFINITY };
    const row = { ...place, keyText, chunk: { bytes }, valueStart: 0, valueEnd: bytes.length };
    for (let added = writer.add(id, row, contentType); typeof added === 'object'; ) {
      await awaitSchema(...added);
      added = writer.add(id, row, contentType);
    }
  }
  const expectedFields = rows.length > 0 ? undefined : await format.value.latestFields?.();
  return { facts: { ...unopenedFacts(format), expectedFields }, rows: writer.batch };
}

/** Returns the facts of a topic that has rows, and is not open as a table. */
export function unopenedFacts(format: TableFormat): FeedFacts {
  return {
    hasRecords: format.hasRecords ?? false,
    types: typeListOf(format.value.types) ?? {},
    optionalFields: [...(format.value.types?.keys() ?? [])],
    expectedFields: undefined,
    completeSince: undefined,
    isCutByAge: false,
    unavailable: [],
    keylessCount: 0,
    unfilledFields: [],
  };
}
