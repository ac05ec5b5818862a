import { hash } from 'node:crypto';
import type { HeaderList } from '../kafka/log.ts';
import { BitacoraError, type ErrorCode, errorTable } from '../runtime/errors.ts';
import {
  type CallOutcome,
  NewTicket,
  NoOutcome,
  type OwnerCall,
  type ShownTicket,
  type Ticket,
} from '../table/peers.ts';
import {
  type Condition,
  type KeyPlace,
  type NamedCall,
  type OwnedWrite,
  type RowTerms,
  resultBytesMax,
  type WriteGroup,
  type WrittenRecord,
  writeName,
} from '../table/protocol/operation.ts';
import { isContentType } from '../table/write/write-checks.ts';
import { isCount } from './json-checks.ts';
import type { RawAnswer } from './peer-answer.ts';
import { fromJson, toJson } from './plain-data.ts';

// Encodes and parses the messages of `POST /rpc/cluster`, by which a node forwards operations to the owner of a
// partition. Writes and their outcomes are JSON arrays. Other operations and their outcomes are JSON objects.

/** The bytes that a response may use for each outcome. The longest error fits. */
const outcomeBytesMax = 2_048;
const writesMax = 10_000;
/** The most calls that a node accepts in one request. This is twice as many as a node puts into one. */
const callsMax = 2_000;

type Fields = Readonly<Record<string, unknown>>;

/**
 * One line of the response to a shared request, which carries the calls of several partitions. The owner sends a line
 * for each partition as soon as that partition's calls have ended.
 */
export interface SharedLine {
  /** The place of the partition's calls in the request. */
  readonly at: number;
  /** Says that the owner has applied the records. */
  readonly isApplied?: boolean;
  /** Says that the owner has written nothing. */
  readonly isRefused?: boolean;
}

/** The most partitions in a shared request. */
export const sharedCallsMax = 64;

/** Returns the SHA-256 of a request's body in hex, for the parameter `sha256` of its URL. */
export function sha256(body: Buffer): string {
  return hash('sha256', body);
}

export function encodeCalls({ topic, partition, calls, ticket, timeoutMs }: OwnerCall): Buffer {
  const groups = calls.map(({ name, args }) =>
    name === writeName ? (args as WriteGroup).map(encodeWrite) : { name, args: toJson(args) },
  );
  const authors = calls.some(({ author }) => author !== undefined) ? calls.map(({ author }) => author) : undefined;
  const rows = calls.some((call) => call.rows)
    ? calls.map((call) => call.rows && encodeRowTerms(call.rows))
    : undefined;
  return Buffer.from(JSON.stringify({ topic, partition, timeoutMs, groups, authors, rows, ticket }));
}

function encodeRowTerms({ anchor, astray, foundAt, endedAt, readable, writable, isBurial }: RowTerms): Fields {
  const texts = (keys: readonly Buffer[] | undefined) => keys?.map((key) => key.toString('base64'));
  const places = (all: readonly KeyPlace[] | undefined) =>
    all?.map(({ key, partition, offset }) => [key.toString('base64'), partition, offset]);
  return {
    anchor: anchor?.toString('base64'),
    astray: texts(astray),
    foundAt: places(foundAt),
    endedAt: places(endedAt),
    readable: texts(readable),
    writable: texts(writable),
    isBurial,
  };
}

/** Parses the row terms of a call. Throws if they are invalid. */
function parseRowTerms({ anchor, astray, foundAt, endedAt, readable, writable, isBurial }: Fields): RowTerms {
  const key = (text: unknown): Buffer => {
    if (typeof text !== 'string') throw new TypeError('a key is no text');
    return Buffer.from(text, 'base64');
  };
  const keys = (texts: unknown) => (texts === undefined ? undefined : (texts as unknown[]).map(key));
  const place = ([text, partition, offset]: readonly unknown[]): KeyPlace => {
    if (!isCount(partition) || !isCount(offset)) throw new TypeError('a place has no partition or offset');
    return { key: key(text), partition, offset };
  };
  const places = (all: unknown) => (all === undefined ? undefined : (all as unknown[][]).map(place));
  return {
    anchor: anchor === undefined ? undefined : key(anchor),
    astray: keys(astray),
    foundAt: places(foundAt),
    endedAt: places(endedAt),
    readable: keys(readable),
    writable: keys(writable),
    isBurial: isBurial === true,
  };
}

function encodeWrite(write: OwnedWrite): Fields {
  const { key, value, expiresAtMs, contentType, onlyIf, headers, keepsHeaders, beatsMs } = write;
  return {
    key: key.toString('base64'),
    value: value?.toString('base64'),
    expiresAtMs,
    contentType,
    onlyIf: conditionOf(onlyIf),
    headers: headers && toJson(headers),
    keepsHeaders,
    beatsMs,
  };
}

/** Parses the forwarded operations of one partition. Returns undefined if they are invalid. */
export function parseCalls(body: Fields): OwnerCall | undefined {
  const { topic, partition, groups, authors, rows, ticket = null, timeoutMs } = body;
  if (typeof topic !== 'string' || !isCount(partition) || !isCount(timeoutMs)) return undefined;
  if (!Array.isArray(groups) || groups.length > callsMax) return undefined;
  if (ticket !== null && !isShownTicket(ticket)) return undefined;
  try {
    const calls = groups.map((group, i) => {
      const parsed = parseCall(group);
      const call = parsed && Array.isArray(rows) && rows[i] ? { ...parsed, rows: parseRowTerms(rows[i]) } : parsed;
      const author = Array.isArray(authors) ? authors[i] : undefined;
      return call && typeof author === 'string' ? { ...call, author } : call;
    });
    return calls.every((call) => call !== undefined) ? { topic, partition, timeoutMs, calls, ticket } : undefined;
  } catch {
    return undefined;
  }
}

/** Joins results of `encodeCalls` into the body of a shared request. */
export function encodeShared(bodies: readonly Buffer[]): Buffer {
  const items = bodies.flatMap((body, i) => [Buffer.from(i === 0 ? '{"several":[' : ','), body]);
  return Buffer.concat([...items, Buffer.from(']}')]);
}

/** Parses the body of a shared request. Returns undefined if it is invalid. */
export function parseShared({ several }: Fields): OwnerCall[] | undefined {
  if (!Array.isArray(several) || several.length === 0 || several.length > sharedCallsMax) return undefined;
  const all = several.map((each) => parseCalls(each ?? {}));
  return all.every((each) => each !== undefined) ? all : undefined;
}

function isTicket(ticket: unknown): ticket is Ticket {
  const { producerId, producerEpoch, issuedAtMs } = (ticket ?? {}) as Fields;
  return isCount(producerId) && isCount(producerEpoch) && isCount(issuedAtMs);
}

function isShownTicket(ticket: unknown): ticket is ShownTicket {
  return isTicket(ticket) && Number.isSafeInteger((ticket as Partial<ShownTicket>).deadlineMs);
}

function parseCall(call: unknown): NamedCall | undefined {
  if (Array.isArray(call)) {
    const args = call.map(parseWrite);
    return args.length === 0 || args.includes(undefined) ? undefined : { name: writeName, args };
  }
  const { name, args } = (call ?? {}) as Fields;
  return typeof name === 'string' && name !== writeName ? { name, args: fromJson(args) } : undefined;
}

function parseWrite(write: unknown): OwnedWrite | undefined {
  const {
    key,
    value,
    expiresAtMs,
    contentType,
    onlyIf,
    headers: given,
    keepsHeaders,
    beatsMs,
  } = (write ?? {}) as Fields;
  const isValue = value === undefined || typeof value === 'string';
  if (typeof key !== 'string' || !isValue || !isContentType(contentType)) return undefined;
  if (expiresAtMs !== undefined && !isCount(expiresAtMs)) return undefined;
  const condition = conditionOf(onlyIf);
  const headers = fromJson(given);
  if ((onlyIf !== undefined && condition === undefined) || (headers !== undefined && !isHeaderList(headers))) {
    return undefined;
  }
  const bytes = value === undefined ? null : Buffer.from(value, 'base64');
  return {
    key: Buffer.from(key, 'base64'),
    value: bytes,
    expiresAtMs,
    contentType,
    onlyIf: condition,
    headers,
    keepsHeaders: keepsHeaders === true,
    ...(isCount(beatsMs) && { beatsMs }),
  };
}

function isHeaderList(headers: unknown): headers is HeaderList {
  const isHeader = (header: unknown): boolean =>
    Array.isArray(header) && typeof header[0] === 'string' && (header[1] === null || Buffer.isBuffer(header[1]));
  return Array.isArray(headers) && headers.every(isHeader);
}

function conditionOf(onlyIf: unknown): Condition | undefined {
  if (onlyIf === 'absent' || onlyIf === 'present') return onlyIf;
  const { partition, offset, recordTimestampMs, topicId } = (onlyIf ?? {}) as Fields;
  if (!isCount(partition) || !isCount(offset)) return undefined;
  return {
    partition,
    offset,
    ...(typeof recordTimestampMs === 'number' && { recordTimestampMs }),
    ...(typeof topicId === 'string' && { topicId }),
  };
}

export function encodeOutcomes({ calls }: OwnerCall, outcomes: readonly CallOutcome[], line: SharedLine): string {
  const shown = outcomes.map((outcome, i) => {
    if (outcome instanceof BitacoraError) {
      const { code, detail, current, facts } = outcome;
      const ticket = outcome instanceof NewTicket ? outcome.ticket : undefined;
      const version = current && { partition: current.partition, offset: current.offset };
      return { code, detail, current: version, ticket, rowBytesMax: facts?.rowBytesMax };
    }
    const { result, records } = outcome;
    const { name, args } = calls[i]!;
    if (name === writeName) {
      // The sender knows the keys of its writes, unless the owner has kept the bytes that a row had.
      return records.map(({ offset, timestampMs, key }, at) =>
        key.equals((args as WriteGroup)[at]!.key)
          ? [offset, timestampMs]
          : [offset, timestampMs, key.toString('base64')],
      );
    }
    const rows = records.map((each) => [each.offset, each.timestampMs, each.key.toString('base64'), each.isDeletion]);
    return { result: toJson(result), records: rows };
  });
  return `${JSON.stringify({ ...line, outcomes: shown })}\n`;
}

/**
 * Returns the size limit of the owner's response to a request of `requestBytes` bytes. The response may repeat every
 * key of the request, and the result of each operation may contain a value.
 */
export function outcomesBytesMax({ calls }: OwnerCall, requestBytes: number, valueBytesMax: number): number {
  // A call with row terms may be answered with other spellings, which can be much longer than those of the request.
  const results = calls.filter(({ name, rows }) => name !== writeName || rows !== undefined).length;
  return (
    (calls.length + 1) * outcomeBytesMax +
    writesMax * 40 +
    requestBytes +
    results * 2 * (valueBytesMax + resultBytesMax)
  );
}

/** Whether the peer has refused a whole request, and so has written nothing. */
export function isRefused({ status, headers }: RawAnswer): boolean {
  return status !== 200 && headers['content-type'] === 'application/problem+json' && isRefusal(status);
}

/**
 * Whether a node's error with this status means that it has written nothing: it has another secret, does not serve the
 * table, or is shutting down. After any other failure, the outcome is unknown.
 */
export function isRefusal(status: number): boolean {
  return status !== 500 && status !== 504;
}

/**
 * Parses an outcome for each call. A call counts as failed only if the owner says so. If the list is unusable, the
 * outcomes are unknown.
 */
export function outcomesIn(outcomes: readonly unknown[], request: OwnerCall): readonly CallOutcome[] {
  try {
    return request.calls.map((call, i) => outcomeOf(outcomes[i], request.partition, call) ?? new NoOutcome());
  } catch {
    return noOutcomes(request);
  }
}

export function noOutcomes({ calls }: OwnerCall): readonly CallOutcome[] {
  return calls.map(() => new NoOutcome());
}

function outcomeOf(outcome: unknown, partition: number, { name, args }: NamedCall): CallOutcome | undefined {
  const { code, detail, current, ticket, rowBytesMax, result, records: rows = outcome } = (outcome ?? {}) as Fields;
  if (!Array.isArray(rows)) {
    if (typeof code !== 'string' || !Object.hasOwn(errorTable, code) || typeof detail !== 'string') return undefined;
    if (code === 'owner_changed' && isTicket(ticket)) return new NewTicket(ticket);
    const version = conditionOf(current);
    return new BitacoraError(code as ErrorCode, detail.slice(0, 1_000), {
      ...(typeof version === 'object' && { current: version }),
      ...(typeof rowBytesMax === 'number' && { facts: { rowBytesMax } }),
    });
  }
  const group = name === writeName ? (args as WriteGroup) : undefined;
  if (group !== undefined && rows.length !== group.length) return undefined;
  const records = rows.map((row: unknown, i): WrittenRecord | undefined => {
    const [offset, timestampMs, text, isDeletion] = Array.isArray(row) ? (row as unknown[]) : [];
    const key = typeof text === 'string' ? Buffer.from(text, 'base64') : group?.[i]?.key;
    if (!isCount(offset) || !isCount(timestampMs) || key === undefined) return undefined;
    return { partition, offset, timestampMs, key, isDeletion: group ? group[i]!.value === null : isDeletion === true };
  });
  return records.every((record) => record !== undefined) ? { result: fromJson(result), records } : undefined;
}
