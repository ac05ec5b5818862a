import { BitacoraError } from '../runtime/errors.ts';
import {
  isNote,
  type Peeked,
  type PeerAnswer,
  type PeerQuestion,
  type Progress,
  type Reading,
  type StoredValue,
  shownType,
  topicIn,
} from '../table/peers.ts';
import { provesRecreation } from '../table/topic-id.ts';

/**
 * The length limit of a row's note, in which a table with `keep: rows` records how queries compare the row's fields.
 * The note is sent as a header, and must leave room for the other headers.
 */
const noteLengthMax = 32 * 1024;

/** Returns the HTTP header lines for the result of a read: its partition and position, and the value's version. */
export function readingFields({ partition, position, found }: Reading, positions = `${partition}:${position}`): string {
  let fields = `Bitacora-Partition: ${partition}\r\nBitacora-Position: ${positions}\r\n`;
  if (found === undefined) return fields;
  fields += `Bitacora-Offset: ${found.offset}\r\nBitacora-Timestamp: ${found.timestampMs}\r\n`;
  if (found.expiresAtMs !== undefined) fields += `Bitacora-Expires-At: ${found.expiresAtMs}\r\n`;
  return fields + contentTypeField(found.contentType);
}

/** Returns the header line with a value's content type, or an empty string if clients are shown no content type. */
export function contentTypeField(stored: string | undefined): string {
  const contentType = shownType(stored);
  return contentType === undefined ? '' : `Bitacora-Content-Type: ${printable(contentType)}\r\n`;
}

/**
 * Returns the headers of a response to `GET /rpc/cluster?key=`. They include the positions in all partitions, so that
 * the peer can tell how current the answer is.
 */
export function answerFields(peeked: Peeked): string {
  return readingFields(peeked, positionsText(peeked)) + noteField(peeked.found?.contentType) + topicFields(peeked);
}

/** Returns the headers of a response to `POST /rpc/cluster/look-ups`, which hold for all of its keys. */
export function progressFields(progress: Progress): string {
  return `Bitacora-Position: ${positionsText(progress)}\r\n${topicFields(progress)}`;
}

function positionsText({ positions }: Progress): string {
  return positions.map((position, partition) => `${partition}:${position}`).join();
}

function topicFields({ caughtUp, topic }: Progress): string {
  return `Bitacora-Caught-Up: ${caughtUp}\r\nBitacora-Topic: ${printable(topic)}\r\n`;
}

/**
 * Returns the header line with a row's note, or an empty string if the row has none. A table with `keep: rows` stores
 * such a note to record which fields queries compare as numbers or times, or why the record could not be decoded.
 * Throws if the note is too long, because a truncated note would make the peer's queries compare the row wrongly.
 */
function noteField(stored: string | undefined): string {
  if (!isNote(stored)) return '';
  if (stored.length <= noteLengthMax) {
    return `Bitacora-Row-Note: ${Buffer.from(stored, 'latin1').toString('base64')}\r\n`;
  }
  throw new BitacoraError(
    'not_caught_up',
    'This row is too complex for an answer to a peer, which has to read it from Kafka.',
  );
}

/** Makes text safe for an HTTP header. A record's header may have any bytes, but an HTTP header may not. */
function printable(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, '?').slice(0, 256);
}

/** The most partitions of one topic that a message between nodes may name. */
export const partitionsMax = 4_096;

/** An HTTP response that has not been validated yet. */
export interface RawAnswer {
  readonly status: number;
  /** The headers, by their names in lower case. A repeated header is an array. */
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

/** Why an answer cannot be used. */
export type Refusal =
  /**
   * The peer cannot answer: it returned a server error such as 503, does not serve this table, or stores the topic's
   * records in a different form.
   */
  | 'unavailable'
  /** The peer does not accept this node's signature, or got none. */
  | 'unauthorized'
  /** The answer is about another topic or Kafka cluster. */
  | 'foreign'
  /** The response is not one that a node would send. */
  | 'malformed';

/**
 * Parses a response to `GET /rpc/cluster?key=`, or returns why it is unusable. It validates every field, because the
 * server may not be a node at all.
 */
export function parseAnswer(raw: RawAnswer, asked: Omit<PeerQuestion, 'keys'>): PeerAnswer | Refusal {
  const { status, headers, body } = raw;
  const absence = parseProgress(raw, asked);
  if (typeof absence === 'string') return absence;
  if (status === 404) return mediaType(headers) === 'application/problem+json' ? absence : 'malformed';
  const value = parseValue(headers, body);
  return value !== undefined && hasRead(absence, value) ? { ...absence, value } : 'malformed';
}

/** Whether the peer's position is past the value's record. That is so in every valid answer. */
export function hasRead({ positions }: PeerAnswer, { partition, offset }: StoredValue): boolean {
  return offset < (positions[partition] ?? 0);
}

/** Parses the headers that say how much of which topic the peer has read. Returns them as an answer without a value. */
export function parseProgress(raw: RawAnswer, asked: Omit<PeerQuestion, 'keys'>): PeerAnswer | Refusal {
  const { status, headers } = raw;
  if (status >= 500 || lacksTable(raw)) return 'unavailable';
  if (status === 401) return 'unauthorized';
  if (status !== 200 && status !== 404) return 'malformed';
  const positions = parsePositions(field(headers, 'bitacora-position'));
  const caughtUp = field(headers, 'bitacora-caught-up');
  if (positions === undefined || !/^(true|false)$/.test(caughtUp)) return 'malformed';
  const topic = field(headers, 'bitacora-topic');
  if (topic !== asked.topic) return topicIn(topic) === topicIn(asked.topic) ? 'unavailable' : 'foreign';
  if (isFromOtherTopic(raw, asked.topicId)) return 'unavailable';
  return { positions, caughtUp: caughtUp === 'true', value: undefined };
}

/**
 * Whether a response is from another topic of the same name. That happens if a topic was recreated, and one of the two
 * nodes has not noticed yet.
 */
export function isFromOtherTopic({ headers }: RawAnswer, topicId: string | undefined): boolean {
  return provesRecreation(topicId, field(headers, 'bitacora-topic-id') || undefined);
}

function lacksTable({ status, headers, body }: RawAnswer): boolean {
  return status === 404 && headers['bitacora-position'] === undefined && body.includes('"code":"table_unknown"');
}

/** Parses the positions of all partitions, which must be in order. Returns undefined for any other text. */
function parsePositions(text: string): readonly number[] | undefined {
  const entries = text.split(',', partitionsMax + 1);
  if (entries.length > partitionsMax) return undefined;
  const positions = entries.map((entry, partition) => {
    const start = `${partition}:`;
    const position = entry.slice(start.length);
    return entry.startsWith(start) && isCount(position) ? Number(position) : -1;
  });
  return positions.includes(-1) ? undefined : positions;
}

function parseValue(headers: RawAnswer['headers'], bytes: Buffer): StoredValue | undefined {
  const partition = field(headers, 'bitacora-partition');
  const offset = field(headers, 'bitacora-offset');
  const timestamp = field(headers, 'bitacora-timestamp');
  const expiresAt = headers['bitacora-expires-at'];
  const note = field(headers, 'bitacora-row-note');
  const contentType = note === '' ? headers['bitacora-content-type'] : Buffer.from(note, 'base64').toString('latin1');
  if (mediaType(headers) !== 'application/octet-stream' || headers['content-encoding'] !== undefined) return undefined;
  if (!isCount(partition) || !isCount(offset) || !isCount(timestamp.replace(/^-/, ''))) return undefined;
  if (expiresAt !== undefined && !isCount(expiresAt)) return undefined;
  if (contentType !== undefined && typeof contentType !== 'string') return undefined;
  const version = {
    partition: Number(partition),
    offset: Number(offset),
    timestampMs: Number(timestamp),
    expiresAtMs: expiresAt === undefined ? undefined : Number(expiresAt),
  };
  return receivedValue({ ...version, contentType }, bytes);
}

export function receivedValue(version: Omit<StoredValue, 'value' | 'latin1'>, bytes: Buffer): StoredValue {
  return {
    ...version,
    // Return a copy, so that callers do not share a buffer.
    get value() {
      return Buffer.from(bytes);
    },
    get latin1() {
      return bytes.toString('latin1');
    },
  };
}

/** Returns the value of a header, or an empty string if it is missing or repeated. */
function field(headers: RawAnswer['headers'], name: string): string {
  const value = headers[name];
  return typeof value === 'string' ? value : '';
}

function mediaType(headers: RawAnswer['headers']): string {
  return field(headers, 'content-type').split(';', 1)[0]!.trim().toLowerCase();
}

function isCount(text: string | string[] | undefined): boolean {
  return typeof text === 'string' && /^\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text));
}
