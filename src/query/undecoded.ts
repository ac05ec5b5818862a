import { DocumentReader } from '../formats/documents/documents.ts';
import { type Path, shown } from '../formats/documents/path.ts';
import type { ShownRow } from '../formats/documents/shown-row.ts';
import type { Bytes, Format } from '../formats/format.ts';
import { closeBrace, type Document } from '../formats/json/bytes.ts';
import { rowParts } from '../formats/records/record-row.ts';
import { type Expr, holds } from './expr.ts';
import type { Hint } from './hints/field-check.ts';

const withoutFields = '{"$record":';

interface OwnMembers {
  readonly value?: unknown;
  readonly encoding?: string;
  readonly decodeError?: string;
}

/** Whether the path leads into the record's value, and not into `$record`. */
export function isValueField(path: Path): boolean {
  return path.rowParts === rowParts.fields;
}

/**
 * Whether the row is a record whose value cannot be decoded, and so may have fields that a query cannot see. The caller
 * must have asked for the value's fields (`rowParts.fields`) when it read the document.
 *
 * A document without fields may also come from a tombstone, a number or plain text, for which the result is false. To
 * tell these cases apart, this function decodes `stored` again.
 */
export function isUndecoded(format: Format, { bytes, start }: Document, stored: { copy(): Bytes }): boolean {
  // Only the format of a table of records has `rawOf`.
  if (format.rawOf === undefined) return false;
  const isBare =
    bytes[start + 1] === closeBrace ||
    (bytes[start + 2] === 0x24 && bytes.toString('latin1', start, start + withoutFields.length) === withoutFields);
  if (!isBare) return false;
  const reader = new DocumentReader(format);
  reader.parts = rowParts.fields | rowParts.place;
  const row = reader.of(stored.copy());
  if (typeof row === 'string') return false;
  // The JSON for queries marks each decoded time with a control character. `JSON.parse` would refuse those characters,
  // so replace them with spaces.
  const json = row.bytes.toString('latin1', row.start, row.end).replace(/[^ -\xff]/g, ' ');
  const { value, encoding, decodeError } = (JSON.parse(json) as { $record: OwnMembers }).$record;
  // The format `auto` shows damaged JSON as a string, so a string that begins with `{` counts as undecoded too.
  return (decodeError ?? encoding) !== undefined || (typeof value === 'string' && /^\s*\{/.test(value));
}

/**
 * Whether the filter could evaluate to `verdict` for a record whose value cannot be decoded. Any test on a field of the
 * value could be true or false.
 */
export function mayBe(verdict: boolean, expr: Expr, row: Document, shownRow?: ShownRow): boolean {
  if (expr.op === 'search') return true;
  if (expr.op === 'test') return isValueField(expr.path) || holds(expr, row, shownRow) === verdict;
  if (expr.op === 'not') return mayBe(!verdict, expr.args[0]!, row, shownRow);
  const may = (each: Expr): boolean => mayBe(verdict, each, row, shownRow);
  return (expr.op === 'and') === verdict ? expr.args.every(may) : expr.args.some(may);
}

export function undecodedHint(field: string): Hint {
  const effect =
    field === '$search'
      ? 'the search has left them out'
      : `they count as if they lacked ${shown(field)} and all other fields`;
  const message = `The values of some records cannot be decoded, so ${effect}. The filter {"$record.value":{"$ne":null}} finds them; check them and the table's valueFormat. The format auto reads both plain JSON and values with a registry's schema.`;
  return { code: 'values_undecoded', field, message };
}
