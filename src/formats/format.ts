import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../runtime/errors.ts';
import { encodingOf, toUtf8 } from '../runtime/text-file.ts';
import { type Part, plainText } from './codec.ts';
import type { RecordKind } from './connect/change-events.ts';
import type { DeclaredFields } from './declared.ts';
import type { Path, Reached } from './documents/path.ts';
import type { Sought, WordBytes } from './documents/sought.ts';
import type { FieldType } from './documents/types/field-type.ts';
import type { Field, FieldReader } from './fields/field.ts';
import type { IdHeaders } from './id-headers.ts';
import type { Document } from './json/bytes.ts';
import type { KeyValues } from './key-values.ts';
import type { Patterns, RecordSpans } from './records/record-marks.ts';
import type { Spellings } from './spelling.ts';
import type { UsedSchemas } from './used-schemas.ts';
import type { SeenSchemas } from './versions/seen-schemas.ts';
import type { UnfilledFields } from './versions/unfilled-fields.ts';

/**
 * Says how to interpret a key or value in a request. With `json`, the data must be JSON, as for the content type
 * `application/json`. With `text`, it may also be a string without quotes. Keys are always `text`.
 */
export type Form = 'text' | 'json';

/**
 * Converts the keys, or the values, of a table from bytes to JSON, and from text to bytes. docs/FORMATS.md describes
 * each format.
 */
export interface Format {
  /**
   * Returns the JSON members that show the bytes in a response: `"key":…` or `"value":…`, and extras such as the
   * encoding. `latin1` has one character for each byte. `contentType` is that of the stored value.
   */
  members(latin1: string, contentType?: string): string;
  /**
   * Fetches the schema that is needed to decode a key or value. `latin1` has one character for each of its bytes.
   * Returns undefined if there is nothing to wait for. Never rejects.
   */
  prepare?(latin1: string, contentType?: string): Promise<unknown> | undefined;
  /** Returns the JSON of bytes whose schema has been fetched, or undefined if they cannot be decoded. */
  jsonOf?(latin1: string, contentType: string | undefined): string | undefined;
  /**
   * Returns the name of the value's type in its schema, such as that of an Avro record. The value must be one that
   * `documents` can decode.
   */
  typeOf?(value: Buffer, contentType: string | undefined): string | undefined;
  /** Returns the types that the value's schema gives its fields. Values of one schema get the same object. */
  fieldsOf?(value: Buffer, contentType: string | undefined): DeclaredFields | undefined;
  /** Returns the field types of the latest schema, for use when the table has no values yet. Never rejects. */
  latestFields?(): Promise<DeclaredFields | undefined>;
  /**
   * Whether the bytes need a schema that the registry has not returned yet. If so, `members` cannot decode them now,
   * but may be able to later.
   */
  lacksSchema?(latin1: string, contentType?: string): boolean;
  /** Returns the registry's URL path of the schema that the bytes need, or undefined if `lacksSchema` is false. */
  lackedSchema?(latin1: string, contentType?: string): string | undefined;
  /** Says why a value that `lacksSchema` does so, if it only lacks what the setting `newestSchema` needs. */
  newestProblem?(latin1: string, contentType?: string): string | undefined;
  /** Returns the columns that hold JSON as text, according to the value's schema. */
  jsonColumns?(value: Buffer, contentType: string | undefined): ReadonlySet<string> | undefined;
  /** The schemas with which this format has read bytes. It is absent if there is no registry. */
  readonly schemas?: UsedSchemas | undefined;
  /** Identifies the schema file of this format, so that data that was derived with another file is not reused. */
  readonly fingerprint?: string;
  /** The `Codec.savedMarker` of the schema file. */
  readonly savedMarker?: string | undefined;
  /** Encodes the text of a request. Throws or rejects with a `BitacoraError` if the text cannot be encoded. */
  bytesOf(text: Buffer, form: Form): Buffer | Promise<Buffer>;
  /**
   * Encodes a value with the type and framing of the stored values in `likeness`. If those name their schema in
   * headers, the result includes headers.
   */
  bytesOf(text: Buffer, form: Form, likeness: Likeness | undefined): Encoded | Promise<Encoded>;
  /**
   * Applies a change to the JSON of a stored value, and returns the new bytes in the same schema and framing. Call
   * `prepare` first. Throws a `BitacoraError`. A format that stores plain JSON lacks this method, and the caller then
   * edits the stored bytes directly.
   */
  edit?(stored: Bytes, change: (json: string) => string): Buffer;
  /** Throws `read_only` if the format only reads values. */
  checkWritable?(): void;
  /**
   * Returns the record headers that name the schema of a key that is being written. Only tables with keys that have no
   * schema id in their bytes need such headers. For other tables, it returns undefined.
   */
  keyHeaders?(likeness: () => Promise<Likeness>): Promise<IdHeaders> | undefined;
  /** Whether `bytesOf` needs examples of stored values (a `Likeness`) to choose the type and framing of a new value. */
  readonly followsStored?: boolean;
  /**
   * Whether a stored value with this first byte can serve as an example for writing new values. If this method is
   * absent, every value can.
   */
  isExample?(firstByte: number, contentType: string | undefined): boolean;
  /** Decodes values for queries. If it is absent, queries read each stored value as JSON. */
  readonly documents?: Documents | undefined;
  /**
   * Returns the parts of a stored value that `$search` reads. Without this method, a search reads the row's key and its
   * whole value.
   */
  searchedParts?(bytes: Buffer, start: number, end: number, contentType: string | undefined): ShownPart[];
  /** Returns a sieve for one run of a query. A format with `searchedParts` must implement this too. */
  sieveFor?(sought: Sought): RecordSieve;
  /**
   * Whether a schema may make the field a time. Without this method, any field may be a time if the format has
   * `documents`.
   */
  mayHaveTimes?(path: Path): boolean;
  /** The table's setting `types`. It is absent if the setting is empty. */
  readonly types?: ReadonlyMap<string, FieldType> | undefined;
  /** A format whose `value` decodes the table's keys for queries. If it is absent, queries read the keys as texts. */
  readonly rowKeys?: TableFormat | undefined;
  /** Extracts the record's value from the stored bytes. Without this method, the stored bytes are the value. */
  rawOf?(stored: Buffer): Buffer;
  /** In a table of records, the format of the records' own values, unless they are read as texts or bytes. */
  readonly recordValues?: Format | undefined;
  /** Returns the reader of a path into the keys or headers of records. Only a table of records has this method. */
  labelReader?(path: Path, types: Format['types']): LabelReader;
  /** The ways in which one key can be written as bytes. If it is absent, keys are compared only as bytes. */
  readonly spellings?: Spellings | undefined;
}

export interface LabelReader {
  /**
   * Returns the path's value in the stored record at `start`, or undefined if only the plain decoder can tell. The
   * result is valid until any reader reads again.
   */
  reach(bytes: Buffer, start: number): Reached | undefined;
  /** Drops the references to the last record's buffer. */
  release(): void;
}

/** Each method returns true if the bytes alone show that they do not contain a search's text. */
export interface RecordSieve {
  readonly patterns: Patterns;
  /** Judges a whole row of a table of records. */
  rulesOutRow(stored: WordBytes, start: number, end: number, contentType: string | undefined): boolean;
  /**
   * Judges the record `i`, in whose bytes the kernel has not found the patterns. Without `records`, it judges all
   * records that have these marks and this content type.
   */
  rulesOutMarked(marks: number, contentType: string | undefined, records: RecordSpans | undefined, i: number): boolean;
}

/**
 * A part of a row that a search reads: its key, its value or its headers. The part is stored in `bytes[start, end)`.
 */
export interface ShownPart extends Omit<Document, 'isTyped'> {
  /**
   * Whether the stored bytes of this key, value or header list literally contain the text that responses show. If so, a
   * search can rule out a match without decoding the bytes.
   */
  readonly isVerbatim: boolean;
  /** Returns the JSON that reads show, or undefined if the bytes cannot be decoded. */
  read(): Document | undefined;
}

/** Decodes values for queries, in formats whose stored bytes may differ from the JSON that they stand for. */
export interface Documents {
  /**
   * Whether this value's stored bytes already are the JSON that queries see. `firstByte` is -1 or NaN for an empty
   * value.
   */
  isAsStored(firstByte: number, contentType: string | undefined): boolean;
  /**
   * Whether responses contain this value's stored bytes unchanged. Queries may still see a converted form. If a format
   * lacks this method, callers assume that responses show the stored bytes exactly when queries see them unconverted
   * (`isAsStored`).
   */
  showsStored?(firstByte: number, contentType: string | undefined): boolean;
  /**
   * Returns the JSON that a read shows, or undefined if the value cannot be decoded, or its schema has not been fetched
   * yet.
   */
  shown(latin1: string, contentType: string | undefined): string | undefined;
  /**
   * Returns the JSON that queries compare. In it, integers and decimals are numbers. A time is a string that begins
   * with a control byte for its kind, such as date or time of day (see `timeForms`). Returns undefined if the value
   * cannot be decoded, or its schema has not been fetched yet.
   */
  comparable(latin1: string, contentType: string | undefined): string | undefined;
  /**
   * Returns the JSON that queries compare for the value in `bytes[start, end)`, without copying it if possible. `parts`
   * is a bit mask of `rowParts`; the result may omit the other parts.
   */
  comparableAt?(
    bytes: Buffer,
    start: number,
    end: number,
    contentType: string | undefined,
    parts: number,
  ): Document | undefined;
  /**
   * Returns a fast reader that decodes only the fields under `root`, or undefined if the format has none. The reader is
   * only for values that need decoding. Do not use it for a value whose stored bytes already are the JSON that queries
   * see (`isAsStored`). See docs/adr/0049-field-readers.md.
   */
  fieldReader?(root: Field): FieldReader | undefined;
  /**
   * Returns a quick test for values that need decoding. If it returns true, the value's decoded form can contain the
   * sought text only where its stored bytes contain it as UTF-8, so a search may look at those. It returns false if the
   * text could be part of something that decoding makes up, such as a number, a time, base64 or a name from the schema,
   * or if the schema has not been fetched. The test must be replaced when a schema of the format changes.
   */
  verbatimTest?(sought: Sought): FieldReader | undefined;
}

/** The result of encoding a value: its bytes, together with headers if the record must name its schema in headers. */
export type Encoded = Buffer | { readonly bytes: Buffer; readonly headers: IdHeaders };

/**
 * Hints for choosing the record type and framing of a value that is being written, since its JSON may fit several
 * types.
 */
export interface Likeness {
  /** The full name of a record or message, if the client has given one. */
  readonly name?: string | undefined;
  /** The bytes under which the key is going to be written, if they are known. */
  readonly key?: Buffer | undefined;
  /** The key's current value. */
  readonly stored: Bytes | undefined;
  /**
   * A sample of the table's stored values. A write can copy their record type and framing, for example if its key has
   * no value yet.
   */
  readonly others: readonly Bytes[];
}

export interface Bytes {
  /** One character for each byte. */
  readonly latin1: string;
  readonly contentType: string | undefined;
}

export type { RecordKind };

/** Recognizes values that delete their key although they are not tombstones, such as Debezium's delete events. */
export interface Deletions {
  readonly format: Format;
  /**
   * Says whether a value is a row, a delete event, or another record of Debezium, such as its heartbeat. The table
   * treats every record that is not a row like a tombstone. If the value names a schema, call the format's `prepare`
   * first.
   */
  kindOf(value: Buffer, contentType: string | undefined): RecordKind;
  /** Whether a value may be a change event without Debezium's `op`. Earlier releases took such an event for a row. */
  mayBeBareEvent?(value: Buffer, contentType: string | undefined): boolean;
}

/** The data that a table with `keep: rows` stores for a record. */
export interface KeptRow {
  /**
   * The JSON of the row. For a record that cannot be decoded, it is the record's bytes, or empty if the table has
   * `keepFields`.
   */
  readonly value: string | Buffer;
  /**
   * Internal data that the table stores in place of the row's content type. For a row that was decoded with a schema,
   * it lists the edits that turn `value` into the JSON that queries compare, such as removing a decimal's quotes. For a
   * record that cannot be decoded, it has the reason. It is undefined for plain JSON.
   */
  readonly note: string | undefined;
  /** Whether the row does not match `keepWhere`. It then has no value. */
  readonly isLeftOut?: true;
}

/**
 * The options of a table with the setting `keep: rows`. Such a table stores each row as decoded JSON, instead of its
 * record's bytes.
 */
export interface Keep {
  /** The setting `keepFields`, or undefined if rows are kept whole. */
  readonly fields?: readonly string[] | undefined;
  /** The setting `keepWhere` as JSON, or undefined if all rows are kept. The table applies it. */
  readonly where?: string | undefined;
}

/** Turns records into rows, for a table with `keep: rows`. */
export interface Keeper extends Keep {
  /**
   * The format that decodes the values of Kafka's records. In contrast, `TableFormat.value` reads the rows that are
   * stored in memory.
   */
  readonly source: Format;
  /**
   * A readable summary of the settings. It is equal for tables that store the same data for each record, and is also
   * shown to users.
   */
  readonly settings: string;
  /**
   * Returns the row to store for a record, or the record's kind if it is not a row. If the value names a schema, call
   * `source.prepare` first.
   */
  rowOf(value: Buffer, contentType: string | undefined): KeptRow | Exclude<RecordKind, 'row'>;
  /** Returns a keeper like this one, but without `keepFields`. Returns this keeper if it has no `keepFields`. */
  withAllFields(): Keeper;
}

/** The versions of a table's value schemas. See docs/adr/0054-the-newest-schema.md. */
export interface Versions {
  /** The setting `newestSchema`: whether rows of older schemas get the defaults and new names of the newest one. */
  readonly fills: boolean;
  /** The table must show it each value before it stores that value. */
  readonly seen: SeenSchemas;
  /** With `fills`, this format shows values as they were written. It is absent with `keep: rows`. */
  readonly asWritten?: Format | undefined;
  readonly unfilled: UnfilledFields;
}

export interface TableFormat {
  /** The names of the formats, as in KEY_FORMAT and VALUE_FORMAT. */
  readonly names: { readonly key: string; readonly value: string };
  readonly key: Format;
  readonly value: Format;
  /**
   * Recognizes the delete events among the values. It is set only if the values are a database's change events, which
   * only the database's connector may write.
   */
  readonly deletions?: Deletions | undefined;
  /**
   * Set if the table has `keep: rows`. Such a table stores decoded rows instead of the records' bytes, and so refuses
   * writes.
   */
  readonly keep?: Keeper | undefined;
  /** Set if each value may name or carry its own schema. */
  readonly versions?: Versions | undefined;
  /** Whether keys or values may be compressed, and so be far larger in a response than in memory. */
  readonly inflates?: Readonly<Record<Part, boolean>> | undefined;
  /** How often a key or value was shown as bytes because it could not be decoded. */
  readonly counts?: { readonly undecodable: number };
  /** Finds and compares keys by their values. It is undefined if keys are compared only as bytes. */
  readonly keyValues?: KeyValues | undefined;
  /**
   * Whether the JSON of keys and values depends only on the stored bytes, and not on this node's options or the
   * registry.
   */
  readonly isPlain: boolean;
  /** Set if this is the format of a named view, whose values have only the fields that the view shows. */
  readonly isOfView?: true;
  /** Whether this is a table of records: each record is a row, stored as records/record-row.ts describes. */
  readonly hasRecords?: boolean;
}

/**
 * Returns an identifier of how the table decodes values: the format's name, and the hash of its schema file if it has
 * one. Snapshots and peers compare it.
 */
export function valueReading({ names, value: { fingerprint } }: TableFormat): string {
  return fingerprint === undefined ? names.value : `${names.value} ${fingerprint}`;
}

/**
 * Returns an identifier of how the table makes rows of values, for data that is derived from rows. Raise the number in
 * it with every change to what `Fill` adds.
 */
export function rowReading(format: TableFormat): string {
  return valueReading(format) + (format.versions?.fills ? ' under the newest schema 1' : '');
}

const encodings = { key: 'keyEncoding', value: 'encoding', after: 'afterEncoding' } as const;

/**
 * Returns a JSON member with the bytes as text if they are UTF-8. Otherwise the member has base64, and a second member
 * names that encoding.
 */
export function bytesMember(name: keyof typeof encodings, latin1: string): string {
  if (plainText.test(latin1)) return `"${name}":"${latin1}"`;
  // ASCII is the same in Latin-1 and UTF-8, so the two copies below are not needed.
  if (!/[\x80-\xff]/.test(latin1)) return `"${name}":${JSON.stringify(latin1)}`;
  const bytes = Buffer.from(latin1, 'latin1');
  return isUtf8(bytes) ? `"${name}":${JSON.stringify(bytes.toString('utf8'))}` : base64Member(name, bytes);
}

export function base64Member(name: keyof typeof encodings, bytes: Buffer): string {
  return `"${name}":"${bytes.toString('base64')}","${encodings[name]}":"base64"`;
}

/**
 * Returns the JSON members for bytes that do not fit the format. A value gets a `decodeError`. A key is shown in
 * base64, so that it is not mistaken for a valid key.
 */
export function misfit(part: Part, latin1: string, reason: string): string {
  if (part === 'key') return base64Member(part, Buffer.from(latin1, 'latin1'));
  return `${bytesMember(part, latin1)},"decodeError":${JSON.stringify(reason)}`;
}

export type Misfit = typeof misfit;

/**
 * Returns the JSON member for a decoded key or value. A key is always shown as a string, so that a client can send it
 * back as `?key=`.
 */
export function jsonMember(part: Part, json: string): string {
  return `"${part}":${part === 'value' || json.startsWith('"') ? json : JSON.stringify(json)}`;
}

/** Converts a value to UTF-8 without a byte order mark, before a format encodes it. Throws a `TextError`. */
export function asUtf8(value: Buffer, form: Form): Buffer {
  const { encoding, markBytes } = encodingOf(value);
  // Zero bytes indicate UTF-16 only in JSON. Other text may really contain them, so it is converted only if it has a
  // byte order mark.
  return form === 'text' && markBytes === 0 && encoding !== 'utf-8' ? value : toUtf8(value);
}

export function refusal(part: Part, error: unknown): BitacoraError {
  const { message } = error as Error;
  return part === 'key'
    ? new BitacoraError('parameter_invalid', `The key does not fit the format of the table's keys: ${message}.`)
    : new BitacoraError('value_mismatch', `The value does not fit the format of the table: ${message}.`);
}

/** The `bytesOf` of formats that store a request's bytes unchanged. */
export const asItIs = (text: Buffer): Buffer => text;
const plainKey: Format = { members: (latin1) => bytesMember('key', latin1), bytesOf: asItIs };
const plainValue: Format = { members: (latin1) => bytesMember('value', latin1), bytesOf: asItIs };

/** The format for bytes of any kind. It shows them as text if they are UTF-8. */
export const plain: TableFormat = {
  names: { key: 'auto', value: 'auto' },
  key: plainKey,
  value: plainValue,
  isPlain: true,
};
