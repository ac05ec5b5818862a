import { DocumentReader } from '../formats/documents/documents.ts';
import type { Keeper, TableFormat } from '../formats/format.ts';
import { Filter } from './filter.ts';

const noKey = Buffer.alloc(0);

/**
 * Returns the function that decodes records for a table with `keepWhere`. It marks the rows that do not match. The
 * filter sees whole rows, so it may test fields that `keepFields` leaves out.
 */
export function matchingRows(format: TableFormat, keep: Keeper, where: string): Keeper['rowOf'] {
  const filter = Filter.parse(where).typed(format.value.types);
  const reader = new DocumentReader(format.value);
  const whole = keep.withAllFields();
  return (value, contentType) => {
    const row = whole.rowOf(value, contentType);
    if (typeof row !== 'object') return row;
    const { note } = row;
    const bytes = typeof row.value === 'string' ? Buffer.from(row.value) : row.value;
    const document = reader.read(bytes, 0, bytes.length, note);
    const shown = filter.needsShownRow
      ? filter.rowOf(format, noKey, { latin1: bytes.toString('latin1'), contentType: note })
      : undefined;
    if (typeof document !== 'object' || !filter.matches(document, shown)) return { value: '', note, isLeftOut: true };
    return whole === keep ? row : keep.rowOf(value, contentType);
  };
}
