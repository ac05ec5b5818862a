import { showsStored } from '../documents/shown-row.ts';
import type { Sought, WordBytes } from '../documents/sought.ts';
import type { FieldReader } from '../fields/field.ts';
import type { RecordSieve, TableFormat } from '../format.ts';
import { closeBrace, openBrace } from '../json/bytes.ts';
import { headBytes, headersBytesAt, keyBytesAt } from './record-row.ts';

/** Rules out records by the bytes of their keys, headers and values, without decoding them. */
export class RawRecordSieve implements RecordSieve {
  readonly #sought: Sought;
  readonly #keys: TableFormat;
  readonly #values: TableFormat;
  readonly #keyTest: FieldReader | undefined;
  readonly #valueTest: FieldReader | undefined;
  /**
   * Whether a value that passes those tests may have the sought id in a field of bytes. For bare hex digits it cannot,
   * because they might be a part of base64, so the tests refuse every schema that has such a field.
   */
  readonly #mayHideId: boolean;

  constructor(sought: Sought, keys: TableFormat, values: TableFormat) {
    this.#sought = sought;
    this.#keys = keys;
    this.#values = values;
    this.#mayHideId = sought.id !== undefined && /[-\\]/.test(sought.text);
    this.#keyTest = keys.value.documents?.verbatimTest?.(sought);
    this.#valueTest = values.value.documents?.verbatimTest?.(sought);
  }

  rulesOutRow(stored: WordBytes, start: number, end: number, type: string | undefined): boolean {
    const keyStart = start + headBytes;
    const keyBytes = keyBytesAt(stored.view, start);
    const headersStart = keyStart + Math.max(0, keyBytes);
    const valueStart = headersStart + headersBytesAt(stored.view, start);
    if (!this.valueLacks(stored, valueStart, end, type)) return false;
    if (keyBytes >= 0 && !this.keyLacks(stored, keyStart, headersStart)) return false;
    const sought = this.#sought;
    return sought.isInField || headersStart === valueStart || !sought.mayBeInWords(stored, headersStart, valueStart);
  }

  valueLacks(chunk: WordBytes, start: number, end: number, type: string | undefined): boolean {
    const sought = this.#sought;
    const { bytes } = chunk;
    if (!isVerbatim(this.#values, bytes, start, end, type)) {
      return this.#valueTest?.(bytes, start, end, type) === true && this.#binaryLacks(bytes, start, end);
    }
    // Do not skip a value that is not a complete JSON object. The query must read it, so that it can warn of
    // undecodable values in a hint.
    if (sought.isInField && (bytes[start] !== openBrace || bytes[end - 1] !== closeBrace)) return false;
    return !sought.mayBeInWords(chunk, start, end);
  }

  keyLacks(chunk: WordBytes, start: number, end: number): boolean {
    const sought = this.#sought;
    const { bytes } = chunk;
    if (sought.isInField) return true;
    if (isVerbatim(this.#keys, bytes, start, end, undefined)) return !sought.mayBeInWords(chunk, start, end);
    return this.#keyTest?.(bytes, start, end, undefined) === true && this.#binaryLacks(bytes, start, end);
  }

  #binaryLacks(bytes: Buffer, start: number, end: number): boolean {
    const sought = this.#sought;
    return !sought.mayBeInBinary(bytes, start, end) && !(this.#mayHideId && sought.hasIdIn(bytes, start, end));
  }

  headerLacks(value: Buffer): boolean {
    // A row may show a value that begins with a control character as a number. Invalid UTF-8 always passes `mayBeIn`.
    return this.#sought.isInField || ((value[0] ?? 0x20) >= 0x20 && !this.#sought.mayBeIn(value, 0, value.length));
  }
}

/** Whether a row shows a key or a value as its bytes are. */
export function isVerbatim(
  format: TableFormat,
  bytes: Buffer,
  start: number,
  end: number,
  type: string | undefined,
): boolean {
  return format.names.value !== 'bytes' && showsStored(format.value, start < end ? bytes[start]! : -1, type);
}
