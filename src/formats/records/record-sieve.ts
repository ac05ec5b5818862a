import { showsStored } from '../documents/shown-row.ts';
import type { Sought, WordBytes } from '../documents/sought.ts';
import type { FieldReader } from '../fields/field.ts';
import type { RecordSieve, TableFormat } from '../format.ts';
import { closeBrace, openBrace } from '../json/bytes.ts';
import {
  hasBinaryKey,
  hasBinaryValue,
  hasKey,
  isBraced,
  keyByteOf,
  type Patterns,
  patternsOf,
  type RecordSpans,
  valueByteOf,
} from './record-marks.ts';
import { headBytes, headersBytesAt, keyBytesAt } from './record-row.ts';

/** Rules out records by the bytes of their keys, headers and values, without decoding them. */
export class RawRecordSieve implements RecordSieve {
  readonly patterns: Patterns;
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
    this.patterns = patternsOf(sought);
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
    if (!this.#valueLacks(stored, valueStart, end, type)) return false;
    if (keyBytes >= 0 && !this.#keyLacks(stored, keyStart, headersStart)) return false;
    const sought = this.#sought;
    return sought.isInField || headersStart === valueStart || !sought.mayBeInWords(stored, headersStart, valueStart);
  }

  rulesOutMarked(marks: number, type: string | undefined, records: RecordSpans | undefined, i: number): boolean {
    const { isInField } = this.#sought;
    const valueLacks = beginsVerbatim(this.#values, valueByteOf(marks), type)
      ? (marks & hasBinaryValue) === 0 && (!isInField || (marks & isBraced) !== 0)
      : records !== undefined &&
        this.#addsNothing(this.#valueTest, records.buffer, records.valueStarts[i]!, records.valueLengths[i]!, type);
    if (!valueLacks || isInField || (marks & hasKey) === 0) return valueLacks;
    return beginsVerbatim(this.#keys, keyByteOf(marks), undefined)
      ? (marks & hasBinaryKey) === 0
      : records !== undefined &&
          this.#addsNothing(this.#keyTest, records.buffer, records.keyStarts[i]!, records.keyLengths[i]!);
  }

  /** Whether decoding cannot make the sought text out of bytes that lack it. */
  #addsNothing(test: FieldReader | undefined, bytes: Buffer, start: number, length: number, type?: string): boolean {
    const end = start + Math.max(0, length);
    return test?.(bytes, start, end, type) === true && !(this.#mayHideId && this.#sought.hasIdIn(bytes, start, end));
  }

  #valueLacks(chunk: WordBytes, start: number, end: number, type: string | undefined): boolean {
    const sought = this.#sought;
    const { bytes } = chunk;
    if (!isVerbatim(this.#values, bytes, start, end, type)) {
      return (
        this.#addsNothing(this.#valueTest, bytes, start, end - start, type) && !sought.mayBeInBinary(bytes, start, end)
      );
    }
    // Do not skip a value that is not a complete JSON object. The query must read it, so that it can warn of
    // undecodable values in a hint.
    if (sought.isInField && (bytes[start] !== openBrace || bytes[end - 1] !== closeBrace)) return false;
    return !sought.mayBeInWords(chunk, start, end);
  }

  #keyLacks(chunk: WordBytes, start: number, end: number): boolean {
    const sought = this.#sought;
    const { bytes } = chunk;
    if (sought.isInField) return true;
    if (isVerbatim(this.#keys, bytes, start, end, undefined)) return !sought.mayBeInWords(chunk, start, end);
    return this.#addsNothing(this.#keyTest, bytes, start, end - start) && !sought.mayBeInBinary(bytes, start, end);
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
  return beginsVerbatim(format, start < end ? bytes[start]! : -1, type);
}

function beginsVerbatim(format: TableFormat, firstByte: number, type: string | undefined): boolean {
  return format.names.value !== 'bytes' && showsStored(format.value, firstByte, type);
}
