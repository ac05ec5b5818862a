import { idHeaderPrefixes } from '../../formats/id-headers.ts';
import { isNote } from '../../formats/kept/row-note.ts';
import { schemaHeader, schemaHeadersIn, withoutSchemaId, withSchemaId } from '../../formats/schema-id.ts';
import {
  type AppendRecord,
  excessiveHeaders,
  type HeaderList,
  type RecordHeaders,
  type RecordSlices,
} from '../../kafka/log.ts';
import { rankMs } from '../../store/copies.ts';
import { readTime, timeHeaders } from '../../store/expiry.ts';
import type { KeyCopy } from '../../store/store.ts';
import { type Ending, endingHeader, formatEnding } from './ending.ts';
import type { KeyWrite } from './operation.ts';

const contentTypeHeader = 'content-type';
/** The names of all headers that `contentTypeOf` reads begin with one of these. */
export const typeHeaderPrefixes = [contentTypeHeader, schemaHeader, ...idHeaderPrefixes] as const;
const authorHeader = 'bitacora-author';
/** Authors are cut to this length. No token has a longer name, but any producer may set the header. */
const authorBytesMax = 1_024;

/** The names of the headers that nodes set themselves, such as those for a value's expiry, content type and schema. */
const ownHeaders: ReadonlySet<string> = new Set([
  ...Object.values(timeHeaders),
  endingHeader,
  contentTypeHeader,
  schemaHeader,
]);

export interface Authorship {
  /**
   * Whether nodes put the client's name into the header `bitacora-author` of each record. If false, nodes treat that
   * header like any user header.
   */
  readonly recordsAuthors?: boolean | undefined;
}

/**
 * Whether this record header is reserved for nodes. Clients can neither set nor read such a header, and a write that
 * keeps the previous value's headers does not carry it over.
 */
export function isOwnHeader(name: string, { recordsAuthors = false }: Authorship): boolean {
  return ownHeaders.has(name) || (recordsAuthors && name === authorHeader);
}

export function hasForeignHeaders(headers: RecordHeaders, authorship: Authorship): boolean {
  for (const name of headers.keys()) if (!isOwnHeader(name, authorship)) return true;
  return headers.list?.some(([name]) => !isOwnHeader(name, authorship)) ?? false;
}

/**
 * Matches headers that hold a message id. Consumers drop a record whose id they have seen, so a changed value must not
 * keep such a header.
 */
const idHeader = /^(id|ce[-_]id|(x[-_])?(message|event|idempotency)[-_.]?(id|key))$/i;

export interface HomeRecord extends AppendRecord {
  /**
   * The time that nodes compare to decide which copy of a split key counts. If it is undefined, they use the record's
   * timestamp in Kafka.
   */
  readonly asOfMs: number | undefined;
}

export const noCopies: readonly KeyCopy[] = [];

/** The clocks of nodes and brokers may differ by this much. */
export const clocksDifferMsMax = 60_000;

/**
 * This margin is taken off the retention of tombstones, to allow for clocks that differ and for the time that reading
 * takes.
 */
const marginPart = 0.1;
const marginMsMin = 60_000;

/**
 * Whether `ageMs` is within the topic's `delete.retention.ms`, less a safety margin. If so, Kafka still has every
 * tombstone of that age. So does a store, except below its `droppedTo`.
 */
export function tombstonesLast(ageMs: number, deleteRetentionMs: number): boolean {
  return ageMs < deleteRetentionMs - Math.max(marginMsMin, deleteRetentionMs * marginPart);
}

/**
 * Builds the record that sets or deletes a key. If the key has `copies` in other partitions, the latest timestamp wins
 * among them, so the record gets a later time than theirs. `copies[0]` must be the copy that currently wins.
 */
export function homeRecord(write: KeyWrite, partition: number, copies: readonly KeyCopy[], nowMs: number): HomeRecord {
  const asOfMs = write.restoredAsOfMs ?? winningTime(write, partition, copies, nowMs);
  const { key, value } = write;
  return { partition, key, value, timestampMs: nowMs, headers: headersOf(write, asOfMs), asOfMs };
}

/** Adds a header to the tombstone of an expired value. The header names the expired record. */
export function endingRecord(record: HomeRecord, write: KeyWrite, ending: Ending, partitions: number): HomeRecord {
  // Backdate the tombstone to just after the expired record. Among a key's copies in several partitions, the latest
  // timestamp wins. A tombstone with the current time could therefore hide a value that was written to another
  // partition after the expired one. The time must also exceed `beatsMs`, the latest timestamp of the key's spellings,
  // if that is set.
  const justAfterMs = Math.max(rankMs(write.ends!.timestampMs), write.beatsMs ?? 0) + 1;
  const isDatedBack = partitions > 1 && !ending.isFollowed && justAfterMs < (record.asOfMs ?? record.timestampMs);
  const asOfMs = isDatedBack ? justAfterMs : record.asOfMs;
  const header = [endingHeader, Buffer.from(formatEnding(ending), 'latin1')] as const;
  return { ...record, headers: [...(headersOf(write, asOfMs) ?? []), header], asOfMs };
}

/** Gives a record the time of the one that it amends. */
export function amendingRecord(record: HomeRecord, write: KeyWrite): HomeRecord {
  const asOfMs = Math.max(0, rankMs(write.amends!.timestampMs));
  return { ...record, headers: headersOf(write, asOfMs), asOfMs };
}

/**
 * Returns the time that a record must carry to win over other copies and spellings, or undefined if its own timestamp
 * is enough. The time goes into a header, because Kafka may replace a record's timestamp, and rejects one that is far
 * in the future.
 */
function winningTime(write: KeyWrite, home: number, copies: readonly KeyCopy[], nowMs: number): number | undefined {
  const { beatsMs = 0 } = write;
  const isElsewhere = copies.length > 0 && copies.some((copy) => copy.partition !== home);
  const beatenMs = Math.max(beatsMs, isElsewhere ? rankMs(copies[0]!.timestampMs) : 0);
  return isElsewhere || (beatsMs > 0 && beatsMs >= nowMs - clocksDifferMsMax)
    ? Math.max(nowMs, beatenMs + 1)
    : undefined;
}

/**
 * Returns the Kafka headers for a write. If `asOfMs` is given, it goes into a header, and replaces the record's
 * timestamp when nodes decide which copy of a split key counts.
 */
export function headersOf(
  { expiresAtMs, contentType, headers, author }: Pick<KeyWrite, 'expiresAtMs' | 'contentType' | 'headers' | 'author'>,
  asOfMs: number | undefined,
): HeaderList | undefined {
  if (asOfMs === undefined && expiresAtMs === undefined && contentType === undefined && author === undefined) {
    return headers;
  }
  // If this write has an author, drop any author header in `headers`, so that the record does not get two. Such a
  // header can come from the key's previous record, because a node that does not record authors keeps it like any user
  // header.
  const all = headers?.filter(([name]) => author === undefined || name !== authorHeader) ?? [];
  const add = (name: string, text: string | number): number => all.push([name, Buffer.from(String(text), 'latin1')]);
  if (asOfMs !== undefined) add(timeHeaders.asOf, asOfMs);
  if (expiresAtMs !== undefined) add(timeHeaders.expiresAt, expiresAtMs);
  if (contentType !== undefined) add(contentTypeHeader, withoutSchemaId(contentType));
  if (author !== undefined) add(authorHeader, author);
  for (const header of schemaHeadersIn(contentType)) if (!all.some(([name]) => name === header[0])) all.push(header);
  return all;
}

/**
 * Returns the headers for a changed value: those of its old record, followed by `added`. Old headers are left out if
 * nodes set them, if they hold a message id, or if `added` has the same name.
 */
export function keptHeaders(before: HeaderList, rules: Authorship, added: HeaderList = []): HeaderList | undefined {
  const isKept = (name: string): boolean =>
    !isOwnHeader(name, rules) && !idHeader.test(name) && !added.some(([other]) => other === name);
  const all = [...before.filter(([name]) => isKept(name)), ...added];
  return all.length === 0 ? undefined : all;
}

export function contentTypeOf(headers: RecordHeaders): string | undefined {
  const given = headers.get(contentTypeHeader)?.toString('latin1');
  // With `keep: rows`, a node stores its own metadata in place of a row's content type, and marks it with a leading
  // zero byte. Replace that byte in a producer's content type, so that it cannot pass for such metadata.
  return withSchemaId(isNote(given) ? `?${given.slice(1)}` : given, headers);
}

export function authorIn(headers: RecordHeaders | undefined): string | undefined {
  return headers?.get(authorHeader)?.toString('utf8', 0, authorBytesMax);
}

/** A record of a key, as Kafka has it. */
export interface KeyRecord {
  readonly partition: number;
  readonly offset: number;
  /**
   * The time that nodes compare to decide which copy of a split key counts: the record's `bitacora-as-of` header, or
   * else its timestamp.
   */
  readonly timestampMs: number;
  /** The record's own timestamp. It is set only if the record counts for an earlier time. */
  readonly writtenAtMs?: number;
  readonly key: Buffer;
  readonly value: Buffer | null;
  readonly contentType: string | undefined;
  readonly expiresAtMs: number | undefined;
  readonly author: string | undefined;
  /** Whether nodes skip the record because its headers are too large. */
  readonly isSkipped: boolean;
}

export function recordAt(slices: RecordSlices, i: number): KeyRecord {
  const copy = (start: number, length: number): Buffer =>
    Buffer.from(slices.buffer.subarray(start, start + Math.max(0, length)));
  const headers = slices.headers?.get(i);
  const writtenAtMs = slices.timestampsMs[i]!;
  const timestampMs = (headers && readTime(headers, 'asOf')) ?? writtenAtMs;
  return {
    partition: slices.partition,
    offset: slices.offsets[i]!,
    timestampMs,
    ...(timestampMs < writtenAtMs && { writtenAtMs }),
    key: copy(slices.keyStarts[i]!, slices.keyLengths[i]!),
    value: slices.valueLengths[i]! < 0 ? null : copy(slices.valueStarts[i]!, slices.valueLengths[i]!),
    contentType: headers && contentTypeOf(headers),
    expiresAtMs: headers && readTime(headers, 'expiresAt'),
    author: authorIn(headers),
    isSkipped: headers === excessiveHeaders,
  };
}

/** Returns the indexes of the records that have exactly this key. */
export function withBytes({ count, buffer, keyStarts, keyLengths }: RecordSlices, key: Buffer): number[] {
  const found: number[] = [];
  for (let i = 0; i < count; i += 1) {
    if (keyLengths[i] !== key.length) continue;
    // Compares from the last byte backwards, because keys mostly differ at their ends. This loop is faster than a call
    // of `compare`.
    let at = key.length - 1;
    while (at >= 0 && buffer[keyStarts[i]! + at] === key[at]) at -= 1;
    if (at < 0) found.push(i);
  }
  return found;
}
