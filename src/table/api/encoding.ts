import type { Encoded, Form, Likeness } from '../../formats/format.ts';
import type { HeaderList } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { local } from '../consistency.ts';
import type { Key } from '../keys/row.ts';
import { checkTakesWrites } from '../kind.ts';
import type { OwnedWrite } from '../protocol/operation.ts';
import type { Rights } from '../rights.ts';
import { errorAsAnswer, fitOneSlice, inSlicesOfBytes } from '../slices.ts';
import { checkConversion, checkTtl } from '../write/write-checks.ts';

/** A value as text, which the table's format encodes. `recordName` is the record type that the client has named. */
export interface ValueText {
  readonly text: Buffer;
  readonly form: Form;
  readonly recordName?: string | undefined;
}

/** A write as a client has requested it. */
export interface Write extends Pick<OwnedWrite, 'onlyIf' | 'headers' | 'keepsHeaders'> {
  readonly key: Key;
  /** Bytes are stored as they are, and null deletes the key. */
  readonly value: Buffer | ValueText | null;
  readonly ttlMs?: number | undefined;
  /** The time at which the value expires, as an alternative to `ttlMs`. */
  readonly expiresAtMs?: number | undefined;
  /**
   * The content type that the client sent with the value. The record does not get this content type if the node
   * converts the value, for example from JSON to Avro.
   */
  readonly contentType?: string | undefined;
}

/** A write that sets a key to these bytes without a condition. */
export interface PlainWrite {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly expiresAtMs: number | undefined;
}

/** A write whose value is encoded as bytes, with all headers that its record needs. */
export interface EncodedWrite extends Omit<OwnedWrite, 'key' | 'beatsMs' | 'author'> {
  readonly key: Key;
  /**
   * Set if the client may not write the key. The value is then not encoded, because an encoding error could reveal
   * something about the stored value.
   */
  readonly isRefused?: true;
}

/**
 * Encodes the value of a write. Returns a promise only if the format has to look at stored values or ask the registry.
 * Throws or rejects.
 */
export function encode(rights: Rights, write: Write): EncodedWrite | Promise<EncodedWrite> {
  const { key, value } = write;
  const { format, kind } = rights.table;
  if (kind.refusesRequests) checkTakesWrites(kind);
  const text = value === null || Buffer.isBuffer(value) ? undefined : value;
  const given = text?.text ?? (value as Buffer | null);
  // A read-only table refuses the write later, so skip the format and pass on the client's bytes (`given`) unchanged.
  if (kind.whyReadOnly !== undefined) return encoded(rights, write, given);
  if (text?.recordName !== undefined && format.value.jsonOf === undefined) throw noRecordNames();
  const mayNeedHeaders = !Buffer.isBuffer(key) && format.key.keyHeaders !== undefined;
  if (mayNeedHeaders || (text !== undefined && format.value.followsStored)) {
    return encodeLikeStored(rights, write, text);
  }
  return encoded(rights, write, text ? (format.value.bytesOf(text.text, text.form) as Buffer) : given);
}

type EncodedWrites = readonly EncodedWrite[] | Promise<readonly EncodedWrite[]>;

/**
 * Encodes the values of all writes. Returns a promise if one of them has to wait, or if there is too much text for one
 * turn of the event loop.
 */
export function encodeAll(rights: Rights, writes: readonly Write[]): EncodedWrites {
  if (rights.table.format.isPlain || fitOneSlice(writes, textBytesOf)) return encodeSlice(rights, writes);
  return inSlicesOfBytes(writes, textBytesOf, (slice) => encodeSlice(rights, slice));
}

function encodeSlice(rights: Rights, writes: readonly Write[]): EncodedWrites {
  const all: ReturnType<typeof encode>[] = [];
  try {
    for (const write of writes) all.push(encode(rights, write));
  } catch (error) {
    // The error becomes a rejection, because throwing it would leave the rejections of earlier writes unhandled.
    all.push(Promise.reject(error));
  }
  return all.some((each) => each instanceof Promise) ? Promise.all(all) : (all as EncodedWrite[]);
}

/**
 * Estimates the work of encoding a write, so that large batches can be spread over several turns of the event loop. The
 * estimate is the number of bytes given as text. A key text counts too, because it may have to be parsed to look up the
 * key's stored value.
 */
function textBytesOf({ key, value }: Write): number {
  return (
    (Buffer.isBuffer(key) ? 0 : key.text.length) + (value === null || Buffer.isBuffer(value) ? 0 : value.text.length)
  );
}

/** Returns the expiry time of a value that is written now. Throws `parameter_invalid`. */
export function expiryOf({ table }: Rights, ttlMs: number | undefined): number | undefined {
  if (ttlMs === undefined) return undefined;
  checkTtl(ttlMs);
  return table.clock.nowMs() + ttlMs;
}

export function noRecordNames(): BitacoraError {
  const detail = '"recordName" is for values that the node encodes with a schema of the registry.';
  return new BitacoraError('parameter_invalid', detail);
}

async function encodeLikeStored(rights: Rights, write: Write, text: ValueText | undefined): Promise<EncodedWrite> {
  const { key, value } = write;
  const { format } = rights.table;
  let looked: Promise<Likeness | undefined> | undefined;
  const likeness = (): Promise<Likeness | undefined> => (looked ??= likenessOf(rights, key));
  let bytes: Encoded | null = text?.text ?? (value as Buffer | null);
  if (text !== undefined) {
    const like = format.value.followsStored ? await likeness() : undefined;
    if (format.value.followsStored && like === undefined) return { key, value: text.text, isRefused: true };
    bytes = await format.value.bytesOf(text.text, text.form, like && { ...like, name: text.recordName });
  }
  const ofKey = async (): Promise<Likeness> => (await likeness()) ?? { stored: undefined, others: [] };
  const keyHeaders = Buffer.isBuffer(key) ? undefined : await format.key.keyHeaders?.(ofKey);
  return encoded(rights, write, bytes, keyHeaders);
}

/**
 * Returns the key's current value and some sample values of the table. The JSON of a new value may fit several record
 * types, and the format chooses the type by these examples. Returns undefined if the client may not write the key.
 */
async function likenessOf(rights: Rights, key: Key): Promise<Likeness | undefined> {
  const { table } = rights;
  let bytes: Buffer | undefined;
  const look = async () => {
    const [row] = (await table.keys.rowsToRead([key], rights.view('write'), local)).rows;
    if (row!.isRefused || !rights.allow('write', row!.key)) return 'refused';
    bytes = row!.key;
    if (row!.isAbsent) return undefined;
    return (table.placement.isWhole ? table.recall(row!.key) : await table.read(row!.key))?.found;
  };
  const found = await errorAsAnswer(look);
  // If reading the key's current value failed, `found` is a `BitacoraError`. Treat that as no stored value, because the
  // write itself will report the error.
  return found === 'refused'
    ? undefined
    : {
        key: bytes,
        stored: found instanceof BitacoraError ? undefined : found,
        others: await table.samples.examples(),
      };
}

/** Builds the encoded write. It lists each member, because a spread is slow. */
function encoded(rights: Rights, write: Write, made: Encoded | null, keyHeaders?: HeaderList): EncodedWrite {
  const { key, onlyIf, keepsHeaders } = write;
  const hasHeaders = made !== null && !Buffer.isBuffer(made);
  const value = hasHeaders ? made.bytes : made;
  if (value === null && write.ttlMs !== undefined) {
    throw new BitacoraError('parameter_invalid', 'A deletion has no ttlMs.');
  }
  const isConverted = value !== null && value !== write.value && value !== (write.value as ValueText).text;
  if (isConverted) checkConversion(write.contentType);
  const contentType = isConverted ? undefined : write.contentType;
  const headers = replaced(replaced(write.headers, hasHeaders ? made.headers : undefined), keyHeaders);
  const expiresAtMs = write.expiresAtMs ?? expiryOf(rights, write.ttlMs);
  return { key, value, expiresAtMs, contentType, onlyIf, headers, keepsHeaders };
}

function replaced(headers: HeaderList | undefined, added: HeaderList | undefined): HeaderList | undefined {
  if (added === undefined || added.length === 0) return headers;
  return [...(headers ?? []).filter(([name]) => !added.some(([other]) => other === name)), ...added];
}
