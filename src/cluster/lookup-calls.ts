import {
  askedKeysMax,
  type PeekedMany,
  type PeerAnswer,
  type PeerQuestion,
  peekedBytesMax,
  type StoredValue,
} from '../table/peers.ts';
import { isCount, isList, isText } from './json-checks.ts';
import { hasRead, parseProgress, type RawAnswer, type Refusal, receivedValue } from './peer-answer.ts';

// Encodes and parses the messages of `POST /rpc/cluster/look-ups`, by which a node asks a peer for many keys at once.
// docs/contributors/NODE-API.md describes them.

type Fields = Readonly<Record<string, unknown>>;

/** The most bytes of keys in one request. */
const askedBytesMax = 256 * 1024;
/**
 * The size limit of a response. In JSON, each byte of a content type may take six bytes, and the version of each value
 * may take 150.
 */
export const answersBytesMax = 6 * peekedBytesMax + 150 * askedKeysMax;
const lineEnd = 0x0a;

/** The keys of a request. They lie in `bytes` one after the other. */
export interface AskedKeys {
  readonly bytes: Buffer;
  readonly lengths: readonly number[];
}

export interface ManyAnswers extends Pick<PeekedMany, 'values' | 'skipped'> {
  /** The answer for each key that is neither in `values` nor in `skipped`. */
  readonly absence: PeerAnswer;
}

/** Divides the keys among as few requests as the limits allow. Returns the indexes of each request's keys. */
export function inRequests(keys: readonly string[]): number[][] {
  const requests: number[][] = [];
  let places: number[] = [];
  let bytes = 0;
  for (let place = 0; place < keys.length; place += 1) {
    const { length } = keys[place]!;
    if (place === 0 || places.length === askedKeysMax || bytes + length > askedBytesMax) {
      places = [];
      bytes = 0;
      requests.push(places);
    }
    places.push(place);
    bytes += length;
  }
  return requests;
}

export function encodeKeys(keys: readonly string[]): Buffer {
  const lengths = keys.map(({ length }) => length);
  return Buffer.from(JSON.stringify({ keys: Buffer.from(keys.join(''), 'latin1').toString('base64'), lengths }));
}

/** Parses the body of a request. Returns undefined if it is invalid or exceeds a limit. */
export function parseKeys({ keys, lengths }: Fields): AskedKeys | undefined {
  if (!isText(keys) || !isList(lengths, isCount) || lengths.length > askedKeysMax) return undefined;
  const bytes = Buffer.from(keys, 'base64');
  const total = lengths.reduce((sum, length) => sum + length, 0);
  return total === bytes.length && total <= askedBytesMax ? { bytes, lengths } : undefined;
}

export function encodeAnswers({ values, skipped }: PeekedMany): Buffer {
  const bytes: Buffer[] = [];
  const rows = [...values].map(([place, { partition, offset, timestampMs, expiresAtMs, contentType, value }]) => {
    bytes.push(value);
    return [place, partition, offset, timestampMs, expiresAtMs, contentType, value.length];
  });
  return Buffer.concat([Buffer.from(`${JSON.stringify({ values: rows, skipped })}\n`), ...bytes]);
}

/** Parses a response, or returns why it is unusable. It validates every field, as `parseAnswer` does. */
export function parseAnswers(raw: RawAnswer, question: PeerQuestion): ManyAnswers | Refusal {
  const absence = parseProgress(raw, question);
  if (typeof absence === 'string') return absence;
  const { status, body } = raw;
  let at = body.indexOf(lineEnd) + 1;
  const { values: rows, skipped } = objectIn(body.toString('utf8', 0, at));
  const seen = new Set<number>();
  const isNewPlace = (place: unknown): place is number =>
    isCount(place) && place < question.keys.length && !seen.has(place) && seen.add(place).size > 0;
  if (status !== 200 || !isList(rows, Array.isArray) || !isList(skipped, isNewPlace)) return 'malformed';
  const values = new Map<number, StoredValue>();
  for (const [place, partition, offset, timestampMs, expiresAtMs, contentType, length] of rows) {
    if (!isNewPlace(place) || ![partition, offset, length, expiresAtMs ?? 0].every(isCount)) return 'malformed';
    if (!Number.isFinite(timestampMs) || !isText(contentType ?? '')) return 'malformed';
    const version = { partition, offset, timestampMs, expiresAtMs: expiresAtMs ?? undefined };
    const value = receivedValue({ ...version, contentType: contentType ?? undefined }, body.subarray(at, at + length));
    if (!hasRead(absence, value)) return 'malformed';
    values.set(place, value);
    at += length;
  }
  return at === body.length ? { absence, values, skipped } : 'malformed';
}

/** Returns the members of a JSON text, or none if it is not JSON. */
function objectIn(text: string): Fields {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}
