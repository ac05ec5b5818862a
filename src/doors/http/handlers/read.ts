import type { IncomingMessage } from 'node:http';
import { crc32 } from 'node:zlib';
import { answerFields, contentTypeField, readingFields } from '../../../cluster/peer-answer.ts';
import { plain, type TableFormat } from '../../../formats/format.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { packageOnDemand } from '../../../runtime/on-demand.ts';
import type { EntryCursor } from '../../../store/entry-layout.ts';
import { keyStates } from '../../../store/key-run.ts';
import type { FoundIncluding, Measured, TableApi } from '../../../table/api/table-api.ts';
import type { Consistency, HeaderList, Reading } from '../../../table/table.ts';
import { namedTopic, type TableNames } from '../../topic-in-positions.ts';
import { includedMembers, positionsMember } from '../included.ts';
import { hintsMember, jsonEntry, prepareEntries } from '../json.ts';
import type { ApiContext, PlainCall } from '../operation.ts';
import { keyOf, type NamedKey } from '../parameters.ts';
import { problemOf } from '../problem.ts';
import { type Piece, pieceOf, piecesBy, ReplyBytes } from '../reply-bytes.ts';
import type { RequestHead } from '../request-head.ts';
import { keyRun, putEntry, runBody, runBytesMax } from '../run-entries.ts';
import { ageFields, formatPosition, parsePositions, viewField } from '../session-position.ts';
import type { Body, FieldText } from '../transport/response-writer.ts';

export type Representation = 'json' | 'bytes' | 'text';

export interface ReadValues extends NamedKey {
  readonly table: string | undefined;
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
  readonly headers: boolean;
  readonly include: string | undefined;
  readonly asWritten: boolean;
}

interface Showing {
  /** Further header fields. They include the position and the version only if `isForPeer` is set. */
  readonly fields: FieldText;
  readonly isForPeer?: boolean;
  readonly representation: Representation;
  readonly format: TableFormat;
  /** The topic to show with the version. It is undefined if the topic has the same name as the table. */
  readonly topic: string | undefined;
  /** The headers of the record, if the client has asked for them. */
  readonly headers?: HeaderList | undefined;
  /** The JSON members that `include` adds to the entry. */
  readonly more?: string | undefined;
}

/** The members of a call that are needed to send a response. A reader thread can provide only these. */
interface Sending extends Pick<PlainCall, 'request' | 'response'> {
  readonly api: Pick<ApiContext, 'responses'>;
}

const head = new ReplyBytes();
const pieces = {
  partition: pieceOf('Bitacora-Partition: '),
  position: pieceOf('\r\nBitacora-Position: '),
  offset: pieceOf('\r\nBitacora-Offset: '),
  timestamp: pieceOf('\r\nBitacora-Timestamp: '),
  expiry: pieceOf('\r\nBitacora-Expires-At: '),
  vary: pieceOf('\r\nVary: Accept, Origin\r\n'),
  lineEnd: pieceOf('\r\n'),
  lineFeed: pieceOf('\n'),
  colon: pieceOf(':'),
  dash: pieceOf('-'),
  quote: pieceOf('"'),
};
const beforeTagOf = piecesBy((source: Reading['source']) => `Bitacora-Source: ${source}\r\nETag: `);
const typeFieldOf = piecesBy((representation: Representation) => typeFields[representation]);
const atTopic = piecesBy((topic: string) => `@${topic}`);
const afterDash = piecesBy((form: string) => `-${form}`);

/**
 * Serves `GET /rpc`, which reads a key. If the value is in memory, the response is usually sent synchronously, without
 * a promise.
 */
export function readKey(call: PlainCall<ReadValues>): void | Promise<void> {
  const { table, request, values } = call;
  const { headers, include } = values;
  if (isLocalRead(values) && sendAtOnce(call)) return;
  const consistency = measuredOf(values, request, table);
  if ((headers || include !== undefined) && representationOf(request) !== 'json') {
    const [what, name] = headers ? ['headers', 'headers'] : ['included rows', 'include'];
    const detail = `Only JSON has room for ${what}. Send Accept: application/json, or leave out "${name}".`;
    throw new BitacoraError('parameter_invalid', detail);
  }
  const key = keyOf(values);
  const read = (wanted: Consistency) =>
    include === undefined ? table.reads.getRow(key, wanted) : table.reads.getIncluding(key, include, wanted);
  if (headers) return readWithHeaders(call, read, consistency);
  const found = read(consistency);
  return found instanceof Promise
    ? found.then((each) => showReading(call, each, consistency))
    : showReading(call, found, consistency);
}

/** Whether a read names its key as text, and asks only for what the node's memory has. */
export function isLocalRead({
  keyEncoding,
  consistency,
  maxStaleMs,
  headers,
  include,
  asWritten,
}: ReadValues): boolean {
  if (keyEncoding !== 'text') return false;
  return consistency === 'local' && maxStaleMs === undefined && !headers && include === undefined && !asWritten;
}

/** Answers a read of one key from memory, without waiting. Returns false, and has had no effect, if it cannot. */
function sendAtOnce(call: PlainCall<ReadValues>): boolean {
  const { table, values } = call;
  const { format, facts, reads } = table;
  // A format with `prepare` may have to wait for a schema.
  if (format.key.prepare !== undefined || format.value.prepare !== undefined) return false;
  try {
    keyRun.begin(values.key);
    keyRun.add(0, values.key.length);
    reads.find(keyRun, 'text');
    const entry = keyRun.states[0] === keyStates.found ? keyRun.entry(0) : undefined;
    if (entry === undefined && keyRun.states[0] !== keyStates.absent) return false;
    const partition = entry?.partition ?? reads.partitionAt(keyRun, 0);
    const position = reads.position(partition);
    const topic = namedTopic(table);
    const fields = ageFields(facts, facts.staleMs);
    if (entry !== undefined) sendEntry(call, entry.open(), { format, topic, position, fields });
    else sendMissing(call, fieldsOf({ partition, position, found: undefined, source: 'log' }, topic) + fields);
    return true;
  } finally {
    keyRun.end();
  }
}

/** Sends an entry straight from the store. `position` is its partition's position, and `fields` are further headers. */
export function sendEntry(
  call: Sending,
  entry: EntryCursor,
  { format, topic, position, fields }: Pick<Showing, 'format' | 'topic' | 'fields'> & { readonly position: number },
): void {
  const representation = representationOf(call.request);
  // Copy the value out of the store if it is large, because it would make `runBody` grow. Copy it also with
  // `keep: rows`, because the ETag then needs the value as text.
  const isCopied = entry.valueBytes > runBytesMax || format.keep !== undefined;
  const found = entry.copy(isCopied);
  const reading = { partition: entry.partition, position, found, source: 'log' as const };
  const showing = { fields, representation, format, topic };
  if (isCopied) {
    sendReading(call, entry.copyKey(), reading, showing);
    return;
  }
  runBody.clear();
  if (representation === 'json') {
    putEntry(runBody, format, entry, topic);
    runBody.piece(pieces.lineFeed);
  } else runBody.copy(entry.chunk, entry.valueStart, entry.valueEnd);
  sendValue(call, reading, showing, runBody);
}

async function readWithHeaders(
  call: PlainCall<ReadValues>,
  read: (wanted: Consistency) => FoundIncluding | Promise<FoundIncluding>,
  consistency: Measured,
): Promise<void> {
  const { table } = call;
  // Headers are read from Kafka. If compaction has removed the value's record, the key has a newer record, which a
  // second, linearizable read finds.
  for (const wanted of [consistency, { level: 'linearizable' } as const]) {
    const found = await read(wanted);
    const headers = await table.reads.headersOf(found);
    if (headers !== undefined) return showReading(call, found, consistency, headers);
  }
  const detail =
    'The value is in memory, but Kafka has deleted its record. Read it without "headers", or write it again.';
  throw new BitacoraError('headers_gone', detail);
}

function showReading(
  call: PlainCall<ReadValues>,
  found: FoundIncluding,
  { age }: Measured,
  headers?: HeaderList,
): void | Promise<void> {
  const { key, reading } = found;
  const { table, request } = call;
  const format = call.values.asWritten ? table.formatAsWritten : table.format;
  const representation = representationOf(request);
  const topic = namedTopic(table);
  const fields = viewField(table) + ageFields(table.facts, age.staleMs, found.tables?.staleMs);
  const more = moreOf(found);
  const send = () => sendReading(call, key, reading, { fields, representation, format, topic, headers, more });
  const pending = representation === 'json' ? prepareEntries(format, [[key, reading.found]]) : undefined;
  return pending === undefined ? send() : pending.then(send);
}

export function moreOf({ included, tables, hints }: FoundIncluding): string | undefined {
  return included && includedMembers(included) + positionsMember(tables) + hintsMember(hints);
}

/**
 * `GET /rpc/cluster`: returns this node's value of a key to a peer, with headers that say how current it is. Keys and
 * values are raw bytes.
 */
export function peekKey(call: PlainCall<{ key: Buffer }>): void {
  const { key } = call.values;
  const reading = call.table.peers.peek(key);
  const representation = representationOf(call.request);
  sendReading(call, key, reading, {
    fields: answerFields(reading),
    isForPeer: true,
    representation,
    format: plain,
    topic: undefined,
  });
}

function fieldsOf(reading: Reading, topic: string | undefined): FieldText {
  return readingFields(reading, formatPosition(reading.partition, reading.position, topic));
}

/** Returns the consistency that a request asks for, with its limit on the age. */
export function measuredOf(
  values: Pick<ReadValues, 'consistency' | 'maxStaleMs'>,
  request: RequestHead,
  table: TableApi,
): Measured {
  return table.measured(consistencyOf(values.consistency, request, table), values.maxStaleMs);
}

export function consistencyOf(level: Consistency['level'], { headers }: RequestHead, table: TableNames): Consistency {
  if (level !== 'session') return { level };
  const positions = headers['bitacora-position'];
  if (positions !== undefined) return { level, positions: parsePositions(String(positions), table) };
  throw new BitacoraError(
    'parameter_invalid',
    'A session read needs the header Bitacora-Position, with the positions that earlier responses carried.',
  );
}

/**
 * The response for a missing key. It is built only once, because it is the most frequent error, and the answer to most
 * look-ups by peers.
 */
const notFound = problemOf('key_not_found', 'No value is stored under this key.');

function sendMissing({ api, request, response }: Sending, fields: FieldText): void {
  api.responses.send(request, response, notFound.status, notFound.fields + fields, notFound.body);
}

function sendReading(call: Sending, key: Buffer, reading: Reading, showing: Showing): void {
  const { found, source } = reading;
  const { fields, representation, format, topic, headers, more } = showing;
  if (found === undefined) {
    sendMissing(call, showing.isForPeer ? fields : fieldsOf(reading, topic) + fields);
    return;
  }
  const body =
    representation === 'json'
      ? `${jsonEntry(format, key, found, { topic, source, headers, more })}\n`
      : (format.value.rawOf?.(found.value) ?? found.value);
  sendValue(call, reading, showing, body);
}

/** Sends a value with its ETag, or the status 304 if `If-None-Match` shows that the client has the value. */
function sendValue({ api, request, response }: Sending, reading: Reading, showing: Showing, body: Body): void {
  head.clear();
  if (!showing.isForPeer) putVersionFields(reading, showing.topic);
  head.text(showing.fields);
  head.piece(beforeTagOf(reading.source));
  const tagStart = head.length;
  putTag(reading, showing, body);
  const condition = request.headers['if-none-match'];
  const isKnown = condition !== undefined && matches(condition, head.bytes.toString('latin1', tagStart, head.length));
  head.piece(pieces.vary);
  if (!isKnown) head.piece(typeFieldOf(showing.representation));
  api.responses.send(request, response, isKnown ? 304 : 200, head, isKnown ? undefined : body);
}

/** Appends the header fields with the position and the version to `head`. They must equal those of `fieldsOf`. */
function putVersionFields({ partition, position, found }: Reading, topic: string | undefined): void {
  const { offset, timestampMs, expiresAtMs, contentType } = found!;
  putNumber(pieces.partition, partition);
  putNumber(pieces.position, partition);
  putNumber(pieces.colon, position);
  putTopic(topic);
  putNumber(pieces.offset, offset);
  putNumber(pieces.timestamp, timestampMs);
  if (expiresAtMs !== undefined) putNumber(pieces.expiry, expiresAtMs);
  head.piece(pieces.lineEnd);
  head.text(contentTypeField(contentType));
}

function putNumber(before: Piece, number: number): void {
  head.piece(before);
  head.number(number);
}

function putTopic(topic: string | undefined): void {
  if (topic !== undefined) head.piece(atTopic(topic));
}

function putTag(reading: Reading, { representation, format, topic, headers, more }: Showing, body: Body): void {
  const found = reading.found!;
  putNumber(pieces.quote, found.partition);
  putNumber(pieces.dash, found.offset);
  putNumber(pieces.dash, found.timestampMs);
  // Add the part of the ETag that names the body's form, because a strong ETag must differ whenever the body does.
  // The form is the representation, and whether the JSON has the record's headers. The JSON also has a member `source`,
  // so a value from a peer gets the suffix `-peer`.
  head.piece(afterDash(headers === undefined ? representation : 'json-headers'));
  if (representation === 'json' && reading.source === 'peer') head.piece(afterDash('peer'));
  // Add a checksum to the ETag if the same version of a value can give different bodies:
  // - The JSON is decoded, or has joined rows of other tables. A schema may arrive later, other nodes may use other
  //   formats, and the joined rows may change.
  // - With `keep: rows` or a view, even the raw value is derived from the record by settings that may change.
  const isDecoded = representation === 'json' && (!format.isPlain || more !== undefined);
  const json = isDecoded ? (body instanceof ReplyBytes ? body.whole : body) : undefined;
  const varying = json ?? ((format.keep ?? format.isOfView) && found.latin1);
  if (varying !== undefined) head.text(`-${crc32(varying).toString(36)}`);
  putTopic(topic);
  head.piece(pieces.quote);
}

/**
 * The Content-Type of each representation. Raw values get `nosniff`, so that a browser never runs stored bytes as a
 * page or a script.
 */
const typeFields: Readonly<Record<Representation, FieldText>> = {
  json: 'Content-Type: application/json; charset=utf-8\r\n',
  bytes: 'Content-Type: application/octet-stream\r\nX-Content-Type-Options: nosniff\r\n',
  text: 'Content-Type: text/plain\r\nX-Content-Type-Options: nosniff\r\n',
};

const accepts = packageOnDemand<typeof import('accepts')>('accepts');
/**
 * A longer Accept header is ignored. Browsers send about 200 characters, and parsing the 200,000 that fit would block
 * the event loop for 100 ms.
 */
const acceptLengthMax = 1_024;
/** Caches the choices for the last few headers, because parsing one takes longer than the read. */
const choices = new Map<string, Representation>();
const choicesMax = 32;

/**
 * Chooses JSON unless the client prefers raw bytes or text. It also chooses JSON if Accept is too long or allows
 * nothing (RFC 9110, 12.4.1).
 */
export function representationOf(request: Pick<RequestHead, 'headers'>): Representation {
  const { accept } = request.headers;
  if (accept === undefined || accept === '*/*' || accept === 'application/json') return 'json';
  if (accept.length > acceptLengthMax) return 'json';
  if (choices.size > choicesMax) choices.clear();
  return getOrAdd(choices, accept, () => preferredIn(accept));
}

function preferredIn(accept: string): Representation {
  const request = { headers: { accept } } as IncomingMessage;
  switch (accepts()(request).type(['application/json', 'application/octet-stream', 'text/plain'])) {
    case 'application/octet-stream':
      return 'bytes';
    case 'text/plain':
      return 'text';
    default:
      return 'json';
  }
}

/** Whether the If-None-Match header matches the ETag, by weak comparison (RFC 9110, 13.1.2). */
function matches(condition: string, etag: string): boolean {
  return condition.split(',').some((candidate) => {
    const tag = candidate.trim();
    return tag === '*' || tag.replace(/^W\//, '') === etag;
  });
}
