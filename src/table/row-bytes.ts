import type { DocumentReader, NoDocument } from '../formats/documents/documents.ts';
import { type RowBytes, type RowFormat, ShownRow } from '../formats/documents/shown-row.ts';
import type { WordBytes } from '../formats/documents/sought.ts';
import type { Document } from '../formats/json/bytes.ts';
import { valueStartAt } from '../formats/records/record-row.ts';
import type { ValueSpans } from '../store/value-spans.ts';

/** Says where a row's key, value and content type are in a buffer. The buffer need not belong to a store. */
export interface PlacedRow extends RowBytes {
  readonly chunk: WordBytes;
  /** It is negative if the value has no content type. */
  readonly contentTypeStart: number;
  readonly contentTypeEnd: number;
}

export function documentIn(reader: DocumentReader, row: PlacedRow): Document | NoDocument {
  const { bytes } = row.chunk;
  const document = reader.read(bytes, row.valueStart, row.valueEnd, typeFor(reader, row));
  return reader.withKeyAt(document, bytes, row.keyStart, row.keyEnd);
}

/** Returns the row as reads show it. The result is valid until the buffer changes. */
export function shownRowIn(format: RowFormat, reader: DocumentReader, row: PlacedRow): ShownRow {
  return new ShownRow(format, row, typeFor(reader, row));
}

/** Returns the content type of the row, if the reader needs it. */
export function typeFor({ decodes }: DocumentReader, row: PlacedRow): string | undefined {
  if (!decodes || row.contentTypeStart < 0) return undefined;
  return row.chunk.bytes.toString('latin1', row.contentTypeStart, row.contentTypeEnd);
}

/** Turns the spans of stored records into those of the records' own values. A tombstone gets the length -1. */
export function narrowToRecordValues({ count, buffers, valueStarts, valueLengths }: ValueSpans): void {
  let bytes: Buffer | undefined;
  let view!: DataView;
  for (let row = 0; row < count; row += 1) {
    if (valueLengths[row]! < 0) continue;
    if (bytes !== buffers[row]) {
      bytes = buffers[row]!;
      view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    const start = valueStartAt(view, valueStarts[row]!);
    valueLengths[row] = start < 0 ? -1 : valueStarts[row]! + valueLengths[row]! - start;
    valueStarts[row] = start;
  }
}
