import { Path } from '../../formats/documents/path.ts';
import type { LabelReader, TableFormat } from '../../formats/format.ts';
import { backslash, openBrace, quote, skipValue } from '../../formats/json/bytes.ts';
import { partsAt } from '../../formats/records/record-row.ts';
import { firstRowsMax } from '../../formats/vectors/summary.ts';
import { type RowSource, valueKinds } from '../../formats/vectors/vectors.ts';
import type { StoredRow } from './row-decoder.ts';

export type StoredRecord = Pick<StoredRow, 'chunk' | 'valueStart' | 'valueEnd'>;

/** Gets the JSON of one member of a row's `$record`. */
export type AddMember = (member: string, kind: number, bytes: Buffer, start: number, end: number) => void;

const keyPath = Path.of('$record.key');
const noHeaders = Buffer.from('{}');
const numberBytesMax = 20;

/** Finds the key, the headers and the type of stored records, for the rows of one pass that travel as vectors. */
export class RecordMembers {
  readonly #format: TableFormat;
  readonly #needed: readonly string[];
  readonly #add: AddMember;
  readonly #keys: LabelReader;
  /** Counts the rows that have travelled whole, for each kind of key, without and with a type. */
  readonly #counts = new Uint8Array(2 * Object.keys(valueKinds).length);
  #lastType: { readonly source: RowSource; readonly json: Buffer | undefined } | undefined;

  constructor(format: TableFormat, needed: readonly string[], add: AddMember) {
    this.#format = format;
    this.#needed = needed;
    this.#add = add;
    this.#keys = format.value.labelReader!(keyPath, undefined);
  }

  /** Passes on the needed members of the row. Returns false instead if the row has to travel whole. */
  read(row: StoredRecord, contentType: string | undefined, source: RowSource): boolean {
    const { bytes } = row.chunk;
    const { headersStart, valueStart } = partsAt(bytes, row.valueStart);
    const hasHeaders = headersStart < valueStart;
    if (hasHeaders && (bytes[headersStart] !== openBrace || skipValue(bytes, headersStart, valueStart) < valueStart)) {
      return false;
    }
    const type = this.#typeOf(bytes, valueStart, row.valueEnd, contentType, source);
    const key = this.#keys.reach(bytes, row.valueStart);
    if (key === undefined || key.at < 0) return false;
    const keyEnd = skipValue(key.document.bytes, key.at, key.document.end);
    const kind = usualKindOf(key.document.bytes, key.at, keyEnd);
    if (kind === undefined) return false;
    const counted = 2 * kind + Number(type !== undefined);
    if (this.#counts[counted]! < firstRowsMax) {
      this.#counts[counted]! += 1;
      return false;
    }
    const needed = this.#needed;
    // The digits of a number decide its column's type.
    if (kind === valueKinds.number || needed.includes('key')) {
      this.#add('key', kind, key.document.bytes, key.at, keyEnd);
    }
    if (type && needed.includes('type')) this.#add('type', valueKinds.escapedText, type, 0, type.length);
    if (!needed.includes('headers')) return true;
    if (hasHeaders) this.#add('headers', valueKinds.object, bytes, headersStart, valueStart);
    else this.#add('headers', valueKinds.object, noHeaders, 0, noHeaders.length);
    return true;
  }

  /** Drops the references to the last record's buffer. */
  release(): void {
    this.#keys.release();
  }

  #typeOf(bytes: Buffer, start: number, end: number, contentType: string | undefined, source: RowSource) {
    const values = this.#format.value.recordValues!;
    if (values.typeOf === undefined || values.documents?.isAsStored(bytes[start]!, contentType)) return undefined;
    if (source !== this.#lastType?.source || source.schema === undefined) {
      const type = values.typeOf(bytes.subarray(start, end), contentType);
      this.#lastType = { source, json: type === undefined ? undefined : Buffer.from(JSON.stringify(type)) };
    }
    return this.#lastType.json;
  }
}

/** Returns the kind of a key's JSON, or undefined if it is unusual. Any text counts as one with escapes. */
function usualKindOf(bytes: Buffer, start: number, end: number): number | undefined {
  if (bytes[start] === openBrace) return valueKinds.object;
  if (bytes[start] === 0x6e) return valueKinds.null;
  const isText = bytes[start] === quote;
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at]!;
    if (isText ? byte < 0x20 || (byte === backslash && bytes[at + 1] === 0x75) : byte > 0x39) return undefined;
  }
  return isText ? valueKinds.escapedText : end - start <= numberBytesMax ? valueKinds.number : undefined;
}
