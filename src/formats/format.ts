import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../runtime/errors.ts';
import { encodingOf, toUtf8 } from '../runtime/text-file.ts';
import { type Part, plainText } from './codec.ts';
import type { DeclaredFields } from './declared.ts';
import type { Field, FieldReader } from './fields/field.ts';
import type { IdHeaders } from './id-headers.ts';
import type { Document } from './json/bytes.ts';
import type { KeyValues } from './key-values.ts';
import type { Path } from './query/path.ts';
import type { Sought, WordBytes } from './query/sought.ts';
import type { FieldType } from './query/types/field-type.ts';
import type { Spellings } from './spelling.ts';
import type { UsedSchemas } from './used-schemas.ts';

/** What is text in a request: a key, or a value without a content type; or a value as JSON. */
export type Form = 'text' | 'json';

/** How the keys, or the values, of a table become JSON, and text becomes them. docs/FORMATS.md describes each. */
export interface Format {
  /**
   * The bytes, as one character each, as members of a JSON object: `"value":…` and what else there is to say. `contentType` is that of the
   * stored value.
   */
  members(latin1: string, contentType?: string): string;
  /** Gets what `members` needs, if the node has to ask for it. Never rejects. */
  prepare?(latin1: string, contentType?: string): Promise<unknown> | undefined;
  /** The JSON of bytes that name a schema which is here. */
  jsonOf?(latin1: string, contentType: string | undefined): string | undefined;
  /** The name that its schema gives the type of a value, such as an Avro record. The value must be one that `documents` can decode. */
  typeOf?(value: Buffer, contentType: string | undefined): string | undefined;
  /** Returns the types that the value's schema gives its fields. Values of one schema get the same object. */
  fieldsOf?(value: Buffer, contentType: string | undefined): DeclaredFields | undefined;
  /** Returns the fields of the latest schema, for a table without values. Never rejects. */
  latestFields?(): Promise<DeclaredFields | undefined>;
  /** Whether `members` may know more later, because a schema is missing that the registry did not return. */
  lacksSchema?(latin1: string, contentType?: string): boolean;
  /** The columns that hold JSON as text, by the schema of the value. */
  jsonColumns?(value: Buffer, contentType: string | undefined): ReadonlySet<string> | undefined;
  /** The schemas by which it has read bytes. Absent: there is no registry. */
  readonly schemas?: UsedSchemas | undefined;
  /** Identifies the schema file by which it reads bytes, so that nothing is used that was derived with another. */
  readonly fingerprint?: string;
  /** Throws or rejects with a `BitacoraError` if there are no bytes for `text`. */
  bytesOf(text: Buffer, form: Form): Buffer | Promise<Buffer>;
  /** Encodes a value like the stored ones, which may name their schema in headers. */
  bytesOf(text: Buffer, form: Form, likeness: Likeness | undefined): Encoded | Promise<Encoded>;
  /**
   * The bytes of a stored value after a change to its JSON, in the same schema and framing. `prepare` has to come first. Throws a
   * `BitacoraError`. Absent: the bytes are the JSON.
   */
  edit?(stored: Bytes, change: (json: string) => string): Buffer;
  /** The headers that name the schema of a key without framing. undefined: the table has no such keys. */
  keyHeaders?(likeness: () => Promise<Likeness>): Promise<IdHeaders> | undefined;
  /** Whether `bytesOf` has use for a `Likeness`. */
  readonly followsStored?: boolean;
  /** Absent: queries take every value for JSON as it is stored. */
  readonly documents?: Documents | undefined;
  /** Returns the parts of a stored value that `$search` reads. Without it, a search reads the row's key and its whole value. */
  searchedParts?(bytes: Buffer, start: number, end: number, contentType: string | undefined): ShownPart[];
  /** Whether the stored bytes prove that a row lacks the text. A format with `searchedParts` needs this too. */
  surelyLacks?(sought: Sought, stored: WordBytes, start: number, end: number, type: string | undefined): boolean;
  /** Whether a schema may make the field a time. Without this method, that is so in each format with `documents`. */
  mayHaveTimes?(path: Path): boolean;
  /** The table's setting `types`. It is absent if that is empty. */
  readonly types?: ReadonlyMap<string, FieldType> | undefined;
  /** The bytes of the record's value. Absent: they are the stored ones. */
  rawOf?(stored: Buffer): Buffer;
  /** Absent: keys in this format are their bytes. */
  readonly spellings?: Spellings | undefined;
}

/** A key, a value or the headers of a row, stored in `bytes[start, end)`. */
export interface ShownPart extends Omit<Document, 'isTyped'> {
  /** Whether all that reads show of it is in these bytes, as text or as JSON. */
  readonly isVerbatim: boolean;
  /** Returns the JSON that reads show, or undefined if the bytes cannot be decoded. */
  read(): Document | undefined;
}

/** How queries see values that are not stored as the JSON that they mean. */
export interface Documents {
  /** Whether the stored bytes are that JSON after all. `firstByte` of an empty value is -1 or NaN. */
  isAsStored(firstByte: number, contentType: string | undefined): boolean;
  /** Whether reads show the stored bytes, even if queries compare other JSON. Without it, `isAsStored` tells. */
  showsStored?(firstByte: number, contentType: string | undefined): boolean;
  /** The JSON that a read shows. undefined: the value cannot be decoded, or not yet. */
  shown(latin1: string, contentType: string | undefined): string | undefined;
  /** The same, but every integer and decimal is a number, and a time is as in `Codec.queried`. */
  comparable(latin1: string, contentType: string | undefined): string | undefined;
  /** `comparable` of `bytes[start, end)`, in place if that is possible. It may leave out what is not among the `rowParts`. */
  comparableAt?(
    bytes: Buffer,
    start: number,
    end: number,
    contentType: string | undefined,
    parts: number,
  ): Document | undefined;
  /** Returns a reader of these fields for values that are not as stored, or undefined if there is none. See docs/adr/0049-field-readers.md. */
  fieldReader?(root: Field): FieldReader | undefined;
}

/** The bytes of a value. They come with headers only if its record needs those to name the schema. */
export type Encoded = Buffer | { readonly bytes: Buffer; readonly headers: IdHeaders };

/** What tells the type of a value to write, where its JSON does not. */
export interface Likeness {
  /** The full name of a record or message, if the client has given one. */
  readonly name?: string | undefined;
  /** What the key has now. */
  readonly stored: Bytes | undefined;
  /** Some other values of the table. */
  readonly others: readonly Bytes[];
}

export interface Bytes {
  /** One character for each byte. */
  readonly latin1: string;
  readonly contentType: string | undefined;
}

/** `other`: a heartbeat, a change of a schema, or the like. */
export type RecordKind = 'row' | 'deletion' | 'other';

/** Values that delete their key, although they are no tombstones. */
export interface Deletions {
  readonly format: Format;
  /** What the value is; `other` deletes the key too. If it names a schema, `prepare` of the format has to come first. */
  kindOf(value: Buffer, contentType: string | undefined): RecordKind;
}

/** What a table that keeps rows stores for a record. */
export interface KeptRow {
  /** The JSON of the row, unless the note says that the record cannot be decoded. */
  readonly value: string | Buffer;
  /** It is stored as the content type. See kept/row-note.ts. */
  readonly note: string | undefined;
}

/** The setting `keep: rows`. */
export interface Keep {
  /** The setting `keepFields`. undefined: rows are kept whole. */
  readonly fields?: readonly string[] | undefined;
}

/** Turns records into rows, for a table with `keep: rows`. */
export interface Keeper extends Keep {
  /** Reads the values of records. `TableFormat.value` reads the stored rows. */
  readonly source: Format;
  /** Equal for tables that store the same for each record. People see it too. */
  readonly settings: string;
  /** If the value names a schema, `prepare` of the source has to come first. */
  rowOf(value: Buffer, contentType: string | undefined): KeptRow | Exclude<RecordKind, 'row'>;
}

export interface TableFormat {
  /** As KEY_FORMAT and VALUE_FORMAT have them. */
  readonly names: { readonly key: string; readonly value: string };
  readonly key: Format;
  readonly value: Format;
  /** Set if values are the change events of a database, which nobody else may write. */
  readonly deletions?: Deletions | undefined;
  /** Set if the table keeps only the rows of its records, and so takes no writes. */
  readonly keep?: Keeper | undefined;
  /** How often a key or value was shown as bytes because it could not be decoded. */
  readonly counts?: { readonly undecodable: number };
  /** undefined: a key is its bytes. */
  readonly keyValues?: KeyValues | undefined;
  /** Whether the JSON follows from the stored bytes alone, whatever this node's options and the registry say. */
  readonly isPlain: boolean;
  /** This member is set if the values are the shown fields of a named view. */
  readonly isOfView?: true;
  /** Each record is a row, and is stored as records/record-row.ts says. */
  readonly hasRecords?: boolean;
}

/** Returns a text that is equal for tables which make the same JSON of a value. Snapshots and peers compare it. */
export function valueReading({ names, value: { fingerprint } }: TableFormat): string {
  return fingerprint === undefined ? names.value : `${names.value} ${fingerprint}`;
}

const encodings = { key: 'keyEncoding', value: 'encoding', after: 'afterEncoding' } as const;

/** Text when the bytes are UTF-8, else base64 and a member that says so. */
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

/** Bytes that do not fit the format. A key is in base64 then, so that it is not taken for one that does. */
export function misfit(part: Part, latin1: string, reason: string): string {
  if (part === 'key') return base64Member(part, Buffer.from(latin1, 'latin1'));
  return `${bytesMember(part, latin1)},"decodeError":${JSON.stringify(reason)}`;
}

export type Misfit = typeof misfit;

/** A value as the JSON that it is. A key is always text, so that it can be sent back as `?key=`. */
export function jsonMember(part: Part, json: string): string {
  return `"${part}":${part === 'value' || json.startsWith('"') ? json : JSON.stringify(json)}`;
}

/** A value that a format converts, in UTF-8 without a byte order mark. Throws a `TextError`. */
export function asUtf8(value: Buffer, form: Form): Buffer {
  const { encoding, markBytes } = encodingOf(value);
  // Only in JSON does a zero byte prove UTF-16.
  return form === 'text' && markBytes === 0 && encoding !== 'utf-8' ? value : toUtf8(value);
}

export function refusal(part: Part, error: unknown): BitacoraError {
  const { message } = error as Error;
  return part === 'key'
    ? new BitacoraError('parameter_invalid', `The key does not fit the format of the table's keys: ${message}.`)
    : new BitacoraError('value_mismatch', `The value does not fit the format of the table: ${message}.`);
}

/** What was written is stored as it is. */
export const asItIs = (text: Buffer): Buffer => text;
const plainKey: Format = { members: (latin1) => bytesMember('key', latin1), bytesOf: asItIs };
const plainValue: Format = { members: (latin1) => bytesMember('value', latin1), bytesOf: asItIs };

/** Bytes of any kind: as text if they are UTF-8. */
export const plain: TableFormat = {
  names: { key: 'auto', value: 'auto' },
  key: plainKey,
  value: plainValue,
  isPlain: true,
};
