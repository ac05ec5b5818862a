import { isUtf8 } from 'node:buffer';
import type { DeclaredFields } from '../declared.ts';
import { type DecodedForm, decode } from '../documents/decode.ts';
import type { Path } from '../documents/path.ts';
import type { Sought } from '../documents/sought.ts';
import { withTypes } from '../documents/types/types.ts';
import type { LabelReader, RecordSieve } from '../format.ts';
import {
  asItIs,
  base64Member,
  bytesMember,
  type Documents,
  type Format,
  type ShownPart,
  type TableFormat,
} from '../format.ts';
import { type TableFormatOptions, tableFormat } from '../formats.ts';
import {
  backslash,
  closeBrace,
  type Document,
  documentOf,
  firstItem,
  missing,
  nextItem,
  openBrace,
  quote,
  skipSpace,
  skipString,
  unescaped,
  valueAfter,
} from '../json/bytes.ts';
import { comparableTimeJson } from '../times/time.ts';
import { RecordLabels } from './record-labels.ts';
import {
  isShownTime,
  noRowKey,
  offsetAt,
  partitionAt,
  partsAt,
  type RecordParts,
  rowKeyBytes,
  rowKeyIn,
  rowParts,
} from './record-row.ts';
import { isVerbatim, RawRecordSieve } from './record-sieve.ts';

const ownName = /^\$record(\.|$)/;
const noFields = Buffer.from('{}');

/**
 * Returns the format of a table of records. Each record becomes a row with the fields of its value, plus the member
 * `$record`. See docs/EXPLORE.md.
 */
export function recordsFormat(options: TableFormatOptions): TableFormat {
  // Build one decoder for the records' keys, and one for their values. Both are made as if for a table's values
  // (`keys.value` and `values.value`), because only a decoder of values gives queries access to single fields.
  const [keys, values] = (['key', 'value'] as const).map((part) =>
    tableFormat({ ...options, key: 'bytes', value: options[part], valuesAre: part, types: undefined }),
  ) as [TableFormat, TableFormat];
  const key: Format = {
    members: (latin1) => {
      const bytes = Buffer.from(latin1, 'latin1');
      if (bytes.length !== rowKeyBytes) return base64Member('key', bytes);
      return `"key":"${partitionAt(bytes, 0)}:${offsetAt(bytes, 0)}"`;
    },
    bytesOf: (text) => {
      const bytes = rowKeyIn(text);
      if (bytes === undefined) throw noRowKey();
      return bytes;
    },
    schemas: keys.value.schemas,
  };
  keys.value.schemas?.onChange(() => values.value.schemas?.tellChange());
  const { versions } = values;
  const asWritten = versions?.asWritten && new RecordFormat(keys, { ...values, value: versions.asWritten });
  return {
    names: { key: options.key, value: options.value },
    key,
    value: withTypes(new RecordFormat(keys, values), options.types),
    ...(values.counts && { counts: values.counts }),
    versions: versions && { ...versions, asWritten },
    inflates: { key: keys.inflates!.value, value: values.inflates!.value },
    isPlain: false,
    hasRecords: true,
  };
}

class RecordFormat implements Format {
  readonly bytesOf = asItIs;
  readonly schemas: Format['schemas'];
  readonly recordValues: Format | undefined;
  readonly documents: Documents = {
    isAsStored: () => false,
    shown: (latin1, contentType) => this.#text(latin1, contentType, 'shown'),
    comparable: (latin1, contentType) => this.#text(latin1, contentType, 'comparable'),
    comparableAt: (bytes, start, end, contentType, parts) =>
      this.#row(bytes, start, end, contentType, 'comparable', parts),
  };
  readonly #keys: TableFormat;
  readonly #values: TableFormat;
  /** Caches the last formatted second, which consecutive records mostly share. */
  #lastSecond = { at: -1, text: '' };

  constructor(keys: TableFormat, values: TableFormat) {
    this.#keys = keys;
    this.#values = values;
    this.recordValues = values.names.value === 'bytes' || values.names.value === 'string' ? undefined : values.value;
    this.schemas = values.value.schemas ?? keys.value.schemas;
  }

  members(latin1: string, contentType?: string): string {
    return `"value":${this.#text(latin1, contentType, 'shown')}`;
  }

  prepare(latin1: string, contentType?: string): Promise<unknown> | undefined {
    // A scan for keys alone gives empty values.
    if (this.schemas === undefined || latin1 === '') return undefined;
    const [key, value] = textsOf(latin1);
    const pending = [this.#keys.value.prepare?.(key), this.#values.value.prepare?.(value, contentType)];
    return pending.some((each) => each !== undefined) ? Promise.all(pending) : undefined;
  }

  lacksSchema(latin1: string, contentType?: string): boolean {
    const [key, value] = textsOf(latin1);
    return Boolean(this.#keys.value.lacksSchema?.(key) || this.#values.value.lacksSchema?.(value, contentType));
  }

  lackedSchema(latin1: string, contentType?: string): string | undefined {
    const [key, value] = textsOf(latin1);
    return this.#values.value.lackedSchema?.(value, contentType) ?? this.#keys.value.lackedSchema?.(key);
  }

  newestProblem(latin1: string, contentType?: string): string | undefined {
    return this.#values.value.newestProblem?.(textsOf(latin1)[1], contentType);
  }

  fieldsOf(stored: Buffer, contentType: string | undefined): DeclaredFields | undefined {
    return this.#values.value.fieldsOf?.(this.rawOf(stored), contentType);
  }

  async latestFields(): Promise<DeclaredFields | undefined> {
    return this.#values.value.latestFields?.();
  }

  mayHaveTimes(path: Path): boolean {
    return path.rowParts !== rowParts.fields || this.#values.value.documents !== undefined;
  }

  rawOf(stored: Buffer): Buffer {
    return stored.subarray(partsAt(stored, 0).valueStart);
  }

  /**
   * Returns the parts that a search reads: the key, the headers and the value. Partition, offset, time and type are
   * omitted, or a search for `12` would find nearly every record.
   */
  searchedParts(bytes: Buffer, start: number, end: number, contentType: string | undefined): ShownPart[] {
    const { hasKey, keyStart, headersStart, valueStart, isTombstone } = partsAt(bytes, start);
    const parts: ShownPart[] = [];
    if (hasKey) parts.push(shownPart(this.#keys, bytes, keyStart, headersStart, undefined, true));
    if (headersStart < valueStart) {
      const headers = { bytes, start: headersStart, end: valueStart, isTyped: false };
      parts.push({ bytes, start: headersStart, end: valueStart, isVerbatim: true, read: () => headers });
    }
    if (!isTombstone) parts.push(shownPart(this.#values, bytes, valueStart, end, contentType, false));
    return parts;
  }

  labelReader(path: Path, types: Format['types']): LabelReader {
    const keys = this.#keys;
    return new RecordLabels(path, types, keys, (bytes, start, end) =>
      decode(keys, bytes, start, end, undefined, 'comparable', true),
    );
  }

  sieveFor(sought: Sought): RecordSieve {
    return new RawRecordSieve(sought, this.#keys, this.#values);
  }

  #text(latin1: string, contentType: string | undefined, view: DecodedForm): string | undefined {
    const row = this.#row(Buffer.from(latin1, 'latin1'), 0, latin1.length, contentType, view, rowParts.all);
    return row && jsonOf(row);
  }

  /**
   * Builds the JSON row for a stored record. `parts` is a bit mask that says what the row must have, such as the
   * value's fields or the key and headers. Returns undefined if the row is for a query and needs a schema that has not
   * been fetched.
   */
  #row(
    bytes: Buffer,
    start: number,
    end: number,
    contentType: string | undefined,
    view: DecodedForm,
    parts: number,
  ): Document | undefined {
    const record = partsAt(bytes, start);
    const { valueStart, isTombstone } = record;
    const needsValue = (parts & rowParts.fields) !== 0 && !isTombstone;
    const value = needsValue ? decode(this.#values, bytes, valueStart, end, contentType, view, false) : undefined;
    if (view === 'comparable' && value === 'lacking') return undefined;
    const fields = typeof value === 'object' && hasFields(value) ? value : undefined;
    if (parts <= rowParts.fields) return fields ?? documentOf(noFields, true);
    const labels = parts & rowParts.labels ? this.#keyAndHeaders(bytes, record, view) : '';
    if (labels === undefined) return undefined;
    const place = `"partition":${partitionAt(bytes, start)},"offset":${offsetAt(bytes, start)}`;
    const hasType = parts === rowParts.all && typeof value === 'object';
    const type = hasType ? this.#typeMember(bytes, valueStart, end, contentType) : '';
    const own = `"$record":{${type}${labels}"time":${this.#timeJson(record.timeMs, view)},${place}`;
    if (fields !== undefined) return documentOf(withMember(fields, `${own}}`), true);
    let valueMembers = '"value":null';
    if (typeof value === 'object') {
      valueMembers = `"value":${jsonOf(value)}`;
    } else if (needsValue) {
      valueMembers = this.#values.value.members(bytes.toString('latin1', valueStart, end), contentType);
    }
    return documentOf(`{${own},${valueMembers}}}`, true);
  }

  /**
   * Returns `"type":"NAME",` for a row's `$record`, where NAME is the value's type in its schema. Returns "" if no
   * schema names the type.
   */
  #typeMember(bytes: Buffer, start: number, end: number, contentType: string | undefined): string {
    const format = this.#values.value;
    if (format.typeOf === undefined || format.documents?.isAsStored(bytes[start] ?? -1, contentType)) return '';
    const type = format.typeOf(bytes.subarray(start, end), contentType);
    return type === undefined ? '' : `"type":${JSON.stringify(type)},`;
  }

  /**
   * Returns `"key":...,"headers":...,` for a row's `$record`. Returns undefined if the row is for a query and the key's
   * schema has not been fetched.
   */
  #keyAndHeaders(
    bytes: Buffer,
    { hasKey, keyStart, headersStart, valueStart }: RecordParts,
    view: DecodedForm,
  ): string | undefined {
    const key = hasKey ? decode(this.#keys, bytes, keyStart, headersStart, undefined, view, true) : undefined;
    if (view === 'comparable' && key === 'lacking') return undefined;
    const headers = `"headers":${headersStart === valueStart ? '{}' : bytes.toString('utf8', headersStart, valueStart)},`;
    if (typeof key === 'object' || !hasKey) return `"key":${typeof key === 'object' ? jsonOf(key) : null},${headers}`;
    if (this.#keys.names.value === 'bytes') {
      return `${base64Member('key', bytes.subarray(keyStart, headersStart))},${headers}`;
    }
    return `${bytesMember('key', bytes.toString('latin1', keyStart, headersStart))},${headers}`;
  }

  #timeJson(timeMs: number, view: DecodedForm): string {
    if (!isShownTime(timeMs)) return 'null';
    if (view === 'shown') return `"${new Date(timeMs).toISOString()}"`;
    const ms = timeMs % 1_000;
    const at = timeMs - ms;
    if (this.#lastSecond.at !== at) {
      const json = comparableTimeJson({ form: 'zoned', nanos: BigInt(at) * 1_000_000n }, 'queried');
      this.#lastSecond = { at, text: json.slice(0, json.indexOf('.') + 1) };
    }
    return `${this.#lastSecond.text}${String(ms).padStart(3, '0')}000000Z"`;
  }
}

/** Returns the record's key and value, with one character for each byte. */
function textsOf(latin1: string): [key: string, value: string] {
  const { keyStart, headersStart, valueStart } = partsAt(Buffer.from(latin1.slice(0, 64), 'latin1'), 0);
  return [latin1.slice(keyStart, headersStart), latin1.slice(valueStart)];
}

/**
 * Wraps a key or value for a search. A binary key is searched as the base64 that responses show. A binary value is not
 * searched, because short words would match its base64 by chance.
 */
function shownPart(
  format: TableFormat,
  bytes: Buffer,
  start: number,
  end: number,
  contentType: string | undefined,
  isKey: boolean,
): ShownPart {
  const isBytes = format.names.value === 'bytes';
  const read = (): Document | undefined => {
    const decoded = decode(format, bytes, start, end, contentType, 'shown', isKey);
    if (decoded !== undefined) return decoded === 'lacking' ? undefined : decoded;
    const stored = bytes.subarray(start, end);
    if (!isBytes && isUtf8(stored)) return documentOf(JSON.stringify(stored.toString()));
    return isKey ? documentOf(`"${stored.toString('base64')}"`) : undefined;
  };
  return { bytes, start, end, isVerbatim: isVerbatim(format, bytes, start, end, contentType), read };
}

function jsonOf({ bytes, start, end }: Document): string {
  return bytes.toString('utf8', start, end);
}

/**
 * Whether the value is an object whose fields can become the row's fields. A row shows the record's key, offset and
 * time under `$record`. A value with its own member such as `$record` or `$record.key` could fake them, so it is shown
 * whole, under `$record.value`.
 */
function hasFields({ bytes, start, end }: Document): boolean {
  if (bytes[start] !== openBrace) return false;
  let at = start;
  while (at < end && bytes[at] !== 0x24 && bytes[at] !== backslash) at += 1;
  for (at = at === end ? missing : firstItem(bytes, start, end); at !== missing && bytes[at] === quote; ) {
    const nameEnd = skipString(bytes, at, end);
    const mayBeOwn = bytes[at + 1] === 0x24 || bytes[at + 1] === backslash;
    if (mayBeOwn && ownName.test(unescaped(bytes, at, nameEnd).toString())) return false;
    at = nextItem(bytes, valueAfter(bytes, nameEnd, end), end);
  }
  return true;
}

/** Returns the object with one more member at its end. */
function withMember({ bytes, start, end }: Document, member: string): Buffer {
  let close = end - 1;
  while (bytes[close] !== closeBrace) close -= 1;
  const tail = `${skipSpace(bytes, start + 1, end) === close ? '' : ','}${member}}`;
  const row = Buffer.allocUnsafe(close - start + Buffer.byteLength(tail));
  row.write(tail, bytes.copy(row, 0, start, close));
  return row;
}
