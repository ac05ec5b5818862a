import type { TableFormat } from '../../formats/format.ts';
import { isJson } from '../../formats/json/text.ts';
import { type HeaderList, wholeBatch } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { KeyRules } from '../key-limits.ts';
import type { KeyWrite, RowTerms, WriteGroup } from '../protocol/operation.ts';
import { type Authorship, headersOf, isOwnHeader } from '../protocol/records.ts';
import { checkWrittenKey } from './written-key.ts';

/** The content type of a value that Redis clients see as a hash. */
export const hashType = 'application/vnd.bitacora.hash.v1+json';
export const ttlMsMax = 9_999_999_999_999;
export const togetherMax = 1_000;
export const headersMax = 100;
export const headerBytesMax = 2_048;

export interface WriteRules extends Authorship {
  readonly valueBytesMax: number;
  readonly format?: KeyRules;
}

/** Whether nodes accept this content type in a write that another node has forwarded. */
export function isContentType(type: unknown): type is string | undefined {
  return type === undefined || (typeof type === 'string' && /^[\x20-\x7e]{1,256}$/.test(type));
}

/** Whether another node has sent a list of headers. */
export function isHeaderList(list: unknown): list is HeaderList {
  const isHeader = (header: unknown): boolean =>
    Array.isArray(header) && typeof header[0] === 'string' && (header[1] === null || Buffer.isBuffer(header[1]));
  return Array.isArray(list) && list.every(isHeader);
}

export function checkValueSize({ value }: KeyWrite, valueBytesMax: number): void {
  if (value === null || value.length <= valueBytesMax) return;
  const detail = `The value has ${value.length} bytes; up to ${valueBytesMax} are allowed (VALUE_BYTES_MAX).`;
  throw new BitacoraError('value_too_large', detail);
}

/**
 * Throws if a hash's value is not a JSON object, because Redis clients could read it neither as a hash nor as a string.
 */
export function checkHash({ value, contentType }: KeyWrite): void {
  if (contentType !== hashType || value === null) return;
  const json = value.toString('latin1');
  if (json.trimStart().startsWith('{') && isJson(json)) return;
  const detail = `The value would be a hash (${hashType}), but no JSON object. Nothing was written. To replace a hash, use PUT with another Content-Type.`;
  throw new BitacoraError('value_mismatch', detail);
}

/** Throws for a hash, which the table's format has converted. It would lose its content type, and be no hash. */
export function checkConversion(contentType: string | undefined): void {
  if (contentType !== hashType) return;
  const detail = `The value is a hash (${hashType}), and the table's format would convert it. Write it to a table whose values are plain text or JSON.`;
  throw new BitacoraError('value_mismatch', detail);
}

/** Throws if a client that may write only some keys brings a schema from which the table would fill all its rows. */
export function checkSchema({ value }: KeyWrite, terms: RowTerms | undefined, format: TableFormat | undefined): void {
  if (terms?.writable === undefined || value === null) return;
  if (!format?.versions?.fills || !format.versions.seen.isNew(value)) return;
  const detail =
    'The value has a new schema, which would change all rows of a table with "newestSchema". Nothing was written. Use a schema that the table has, or a token that may write all keys.';
  throw new BitacoraError('access_denied', detail);
}

export function checkTtl(ttlMs: number): void {
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= ttlMsMax) return;
  throw new BitacoraError('parameter_invalid', `ttlMs must be from 1 to ${ttlMsMax}.`);
}

/** Whether a record's header can hold this time of expiry. */
export function isExpiry(timeMs: unknown): timeMs is number {
  return typeof timeMs === 'number' && Number.isInteger(timeMs) && timeMs >= 0 && timeMs < 1e15;
}

/** Throws if no client may make these writes together. */
export function checkGroup(group: WriteGroup, rules: WriteRules): void {
  // Compute the size of a write's headers. The owner may add a header with a timestamp (`asOf`), and only the owner
  // knows whether it will, so always count that header. `ttlMsMax` is passed as its value only because it has as many
  // digits as the longest timestamp.
  const bytesOf = (write: KeyWrite): number => bytesOfHeaders(headersOf(write, ttlMsMax));
  const isTooLarge =
    group.length > togetherMax ||
    (group.length > 1 && group.reduce((sum, write) => sum + bytesOf(write), 0) > wholeBatch.headerBytesMax);
  if (isTooLarge) {
    const detail = `An atomic batch may have up to ${togetherMax} writes, and up to 30,000 bytes of content types and headers, with those of RECORD_AUTHOR. Nothing was written.`;
    throw new BitacoraError('parameter_invalid', detail);
  }
  for (const write of group) checkWrite(write, rules);
}

export function checkWrite(write: KeyWrite, rules: WriteRules): void {
  const { key, headers } = write;
  checkWrittenKey(key, rules.format);
  checkValueSize(write, rules.valueBytesMax);
  if (headers === undefined) return;
  if (headers.length > headersMax || bytesOfHeaders(headers) > headerBytesMax) {
    const detail = `A write may set up to ${headersMax} headers, with ${headerBytesMax} bytes together. Nothing was written.`;
    throw new BitacoraError('parameter_invalid', detail);
  }
  const [own] = headers.find(([name]) => isOwnHeader(name, rules)) ?? [];
  if (own === undefined) return;
  const detail = `The node sets the header "${own}" itself, from the expiry, the content type or the token. Leave it out.`;
  throw new BitacoraError('parameter_invalid', detail);
}

/**
 * Returns the size of the headers in a record. Each header counts 4 extra bytes for its two lengths, which also leaves
 * room for the number of headers.
 */
export function bytesOfHeaders(headers: Iterable<HeaderList[number]> | undefined): number {
  let bytes = 0;
  if (headers !== undefined) {
    for (const [name, value] of headers) bytes += Buffer.byteLength(name) + (value?.length ?? 0) + 4;
  }
  return bytes;
}

/**
 * Returns the error for a write by a token with prefixes to a row whose value is stored under a spelling outside them.
 */
export function outsidePrefixes(): BitacoraError {
  const detail =
    'The row of this key is stored under other bytes, which do not begin with a prefix of the token. Nothing was written. Have its producer write the fields of the prefix first, or use a token for all keys.';
  return new BitacoraError('access_denied', detail);
}
