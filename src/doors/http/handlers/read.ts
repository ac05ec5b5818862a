import type { IncomingMessage } from 'node:http';
import { crc32 } from 'node:zlib';
import { answerFields, readingFields } from '../../../cluster/peer-answer.ts';
import { plain, type TableFormat } from '../../../formats/format.ts';
import { BitacoraError } from '../../../runtime/errors.ts';
import { getOrAdd } from '../../../runtime/maps.ts';
import { packageOnDemand } from '../../../runtime/on-demand.ts';
import type { FoundIncluding, Measured, TableApi } from '../../../table/api/table-api.ts';
import type { Consistency, HeaderList, Reading, StoredValue } from '../../../table/table.ts';
import { namedTopic, type TableNames } from '../../topic-in-positions.ts';
import { includedMembers, positionsMember } from '../included.ts';
import { hintsMember, jsonEntry, prepareEntries, versionText } from '../json.ts';
import type { KeyCall } from '../operation.ts';
import { problemOf } from '../problem.ts';
import type { RequestHead } from '../request-head.ts';
import { ageFields, formatPosition, parsePositions, topicSuffix, viewField } from '../session-position.ts';
import type { FieldText } from '../transport/response-writer.ts';

export type Representation = 'json' | 'bytes' | 'text';

interface ReadValues {
  readonly key: Buffer;
  readonly consistency: Consistency['level'];
  readonly maxStaleMs: number | undefined;
  readonly headers: boolean;
  readonly include: string | undefined;
  readonly asWritten: boolean;
}

interface Showing {
  readonly fields: FieldText;
  readonly representation: Representation;
  readonly format: TableFormat;
  /** The topic to show with the version. It is undefined if the topic has the same name as the table. */
  readonly topic: string | undefined;
  /** The headers of the record, if the client has asked for them. */
  readonly headers?: HeaderList | undefined;
  /** The JSON members that `include` adds to the entry. */
  readonly more?: string | undefined;
}

/**
 * Serves `GET /rpc`, which reads a key. If the value is in memory, the response is usually sent synchronously, without
 * a promise.
 */
export function readKey(call: KeyCall<ReadValues>): void | Promise<void> {
  const { table, request, values } = call;
  const { key, headers, include } = values;
  const consistency = measuredOf(values, request, table);
  if ((headers || include !== undefined) && representationOf(request) !== 'json') {
    const [what, name] = headers ? ['headers', 'headers'] : ['included rows', 'include'];
    const detail = `Only JSON has room for ${what}. Send Accept: application/json, or leave out "${name}".`;
    throw new BitacoraError('parameter_invalid', detail);
  }
  const read = (wanted: Consistency) =>
    include === undefined ? table.reads.get(key, wanted) : table.reads.getIncluding(key, include, wanted);
  if (headers) return readWithHeaders(call, read, consistency);
  const found = read(consistency);
  return found instanceof Promise
    ? found.then((each) => showReading(call, each, consistency))
    : showReading(call, found, consistency);
}

async function readWithHeaders(
  call: KeyCall<ReadValues>,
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
  call: KeyCall<ReadValues>,
  found: FoundIncluding,
  { age }: Measured,
  headers?: HeaderList,
): void | Promise<void> {
  const { key, reading } = found;
  const { table, request } = call;
  const format = call.values.asWritten ? table.formatAsWritten : table.format;
  const representation = representationOf(request);
  const topic = namedTopic(table);
  const fields =
    fieldsOf(reading, topic) + viewField(table) + ageFields(table.facts, age.staleMs, found.tables?.staleMs);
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
export function peekKey(call: KeyCall<{ key: Buffer }>): void {
  const { key } = call.values;
  const reading = call.table.peers.peek(key);
  const representation = representationOf(call.request);
  sendReading(call, key, reading, { fields: answerFields(reading), representation, format: plain, topic: undefined });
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

function sendReading(
  { api, request, response }: KeyCall,
  key: Buffer,
  { found, source }: Reading,
  showing: Showing,
): void {
  const { fields, representation } = showing;
  const { responses } = api;
  if (found === undefined) {
    responses.send(request, response, notFound.status, notFound.fields + fields, notFound.body);
    return;
  }
  const shown = showValue(key, found, source, showing);
  const condition = request.headers['if-none-match'];
  if (condition !== undefined && matches(condition, shown.etag)) {
    responses.send(request, response, 304, shown.fields, undefined);
    return;
  }
  responses.send(request, response, 200, shown.fields + typeFields[representation], shown.body());
}

/** Returns the header fields and the body of the response to a successful read that has no `If-None-Match`. */
export function plainResponse(
  key: Buffer,
  reading: Reading & { readonly found: StoredValue },
  as: Representation,
  format: TableFormat,
  topic: string | undefined,
  more?: string,
) {
  const shown = showValue(key, reading.found, reading.source, {
    fields: fieldsOf(reading, topic),
    representation: as,
    format,
    topic,
    more,
  });
  return { fields: shown.fields + typeFields[as], body: shown.body() };
}

/** Returns the ETag, the header fields and the body of a response with a value. */
function showValue(
  key: Buffer,
  found: StoredValue,
  source: Reading['source'],
  { fields, representation, format, topic, headers, more }: Showing,
): { readonly etag: string; readonly fields: FieldText; readonly body: () => string | Buffer } {
  const version = versionText(found);
  const entryOf = (): string => `${jsonEntry(format, key, found, { version, topic, source, headers, more })}\n`;
  // Build the part of the ETag that names the body's form, because a strong ETag must differ whenever the body does.
  // The form is the representation, and whether the JSON has the record's headers. The JSON also has a member `source`,
  // so a value from a peer gets the suffix `-peer`.
  const form = headers === undefined ? representation : 'json-headers';
  const tagged = representation === 'json' && source === 'peer' ? `${form}-peer` : form;
  const json = representation === 'json' && (!format.isPlain || more !== undefined) ? entryOf() : undefined;
  // Add a checksum to the ETag if the same version of a value can give different bodies:
  // - `json` is set if the body is decoded, or has joined rows of other tables. A schema may arrive later, other nodes
  //   may use other formats, and the joined rows may change.
  // - With `keep: rows` or a view, even the raw value is derived from the record by settings that may change.
  const varying = json ?? ((format.keep ?? format.isOfView) && found.latin1);
  const checksum = varying === undefined ? '' : `-${crc32(varying).toString(36)}`;
  const etag = `"${version.join('-')}-${tagged}${checksum}${topicSuffix(topic)}"`;
  return {
    etag,
    fields: `${fields}Bitacora-Source: ${source}\r\nETag: ${etag}\r\nVary: Accept, Origin\r\n`,
    body: () => (representation === 'json' ? (json ?? entryOf()) : (format.value.rawOf?.(found.value) ?? found.value)),
  };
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
