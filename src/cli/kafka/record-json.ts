import { isUtf8 } from 'node:buffer';
import { printable } from '../../runtime/terminal-text.ts';

/** A record to write. */
export interface NewRecord {
  readonly key: Buffer | null;
  /** The value, or null for a tombstone, which deletes the key if the topic is compacted. */
  readonly value: Buffer | null;
  /**
   * The values of the headers, by name. A name may have several values, and null stands for a header without a value.
   */
  readonly headers: ReadonlyMap<string, ReadonlyArray<Buffer | null>>;
  /** The partition, or undefined to choose it by the key. */
  readonly partition: number | undefined;
  /** The timestamp, or undefined for the current time. */
  readonly timestampMs: number | undefined;
}

/** A record that was read. */
export interface LoggedRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: Buffer | null;
  readonly value: Buffer | null;
  readonly headers: ReadonlyMap<string, ReadonlyArray<Buffer | null>>;
}

/** A callback that processes records. A reader waits for its promise before it commits them or passes further ones. */
export type RecordSink = (records: readonly LoggedRecord[]) => Promise<void>;

/** Groups a record's headers by their names. The values of a name keep their order. */
export function headersByName(list: Iterable<readonly [string, Buffer | null]>): LoggedRecord['headers'] {
  const headers = new Map<string, (Buffer | null)[]>();
  for (const [name, value] of list) {
    const values = headers.get(name);
    if (values === undefined) headers.set(name, [value]);
    else values.push(value);
  }
  return headers;
}

/** The error for a line that is not a valid record. Its message is printed after the number of the line. */
export class RecordError extends Error {
  /** Advice for the person who wrote the line. */
  readonly advice: string | undefined;

  constructor(message: string, advice?: string) {
    super(message);
    this.advice = advice;
  }
}

/** The JSON form of bytes: a string if they are valid UTF-8, and base64 otherwise, so that nothing is lost. */
type JsonBytes = string | null | { readonly base64: string };

/** Returns the record as a line of JSON. Members that the record lacks are left out. */
export function recordToJson(record: Partial<LoggedRecord> & Pick<LoggedRecord, 'key' | 'value' | 'headers'>): string {
  const headers = Object.create(null) as Record<string, JsonBytes | JsonBytes[]>;
  for (const [name, values] of record.headers) {
    const texts = values.map(toJson);
    headers[name] = texts.length === 1 ? texts[0]! : texts;
  }
  const json = JSON.stringify({
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key: toJson(record.key),
    value: toJson(record.value),
    headers,
  });
  return printable(json);
}

/** The last line of a replay that lacks records. It is no valid record, so `produce` fails when it reaches the line. */
export const incompleteLine = '{"incomplete":"The search did not finish, so records are missing."}';

/** These fields are accepted and ignored, so that `produce` can read the output of `consume`. */
const ignored = new Set(['topic', 'offset']);
const known = new Set(['key', 'value', 'headers', 'partition', 'timestamp']);

/** Parses a line of JSON in UTF-8. Throws a `RecordError` if it is not a valid record. */
export function recordFromLine(line: Buffer): NewRecord {
  if (isUtf8(line)) return recordFromJson(line.toString('utf8'));
  throw new RecordError(
    'it is not UTF-8 (it may be Windows-1252 or Latin-1)',
    'Save the file as UTF-8, or write other bytes as {"base64": "..."}',
  );
}

/** Parses a record from JSON. Throws a `RecordError` if it is not a valid record. */
export function recordFromJson(text: string): NewRecord {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    throw new RecordError(`it is not valid JSON (${(error as Error).message})`, adviceFor(text));
  }
  if (!isObject(json)) throw new RecordError('it is not a JSON object', adviceFor(text));
  for (const name in json) {
    if (known.has(name) || ignored.has(name)) continue;
    if (text === incompleteLine) {
      throw new RecordError(
        'the search that printed the input did not finish',
        'Search again into a file, and mind the records that were written already',
      );
    }
    throw new RecordError(
      `unknown field ${JSON.stringify(name)}: expected ${[...known].join(', ')}`,
      'To write each line as a value, leave out --format json',
    );
  }
  if (json.value === undefined) throw new RecordError('it has no value; write null for a tombstone');
  return {
    key: json.key === undefined ? null : fromJson('key', json.key),
    value: fromJson('value', json.value),
    headers: headersFromJson(json.headers),
    partition: integerFromJson('partition', json.partition, 2 ** 31 - 1),
    // A timestamp of -1 means that the record has none.
    timestampMs: integerFromJson('timestamp', json.timestamp, Number.MAX_SAFE_INTEGER, -1),
  };
}

function adviceFor(notAnObject: string): string {
  if (notAnObject.includes('\r')) return 'Lines seem to end in CR alone: save the file with LF or CRLF';
  if (notAnObject.trimStart().startsWith('[')) return 'Write one object on each line, without an array around them';
  return 'Write one whole object on each line, and nothing else';
}

const noHeaders: NewRecord['headers'] = new Map();

function headersFromJson(json: unknown): NewRecord['headers'] {
  if (json === undefined) return noHeaders;
  if (!isObject(json)) throw new RecordError('headers is not an object');
  const entries = Object.entries(json);
  if (entries.length === 0) return noHeaders;
  return new Map(
    entries.map(([name, value]) => [
      name,
      (Array.isArray(value) ? value : [value]).map((each) => fromJson(`header ${JSON.stringify(name)}`, each)),
    ]),
  );
}

function toJson(bytes: Buffer | null): JsonBytes {
  if (bytes === null) return null;
  return isUtf8(bytes) ? bytes.toString('utf8') : { base64: bytes.toString('base64') };
}

function fromJson(what: string, json: unknown): Buffer | null {
  if (json === null) return null;
  if (typeof json === 'string') {
    // UTF-8 cannot encode half of a surrogate pair, so Node.js would write U+FFFD in its place.
    if (/\p{Surrogate}/u.test(json)) throw new RecordError(`${what} has half of a surrogate pair`);
    return Buffer.from(json, 'utf8');
  }
  if (isObject(json) && typeof json.base64 === 'string' && Object.keys(json).length === 1) {
    const bytes = Buffer.from(json.base64, 'base64');
    // The bytes are encoded again and compared, because Node.js skips invalid characters in base64, which would lose
    // data.
    if (bytes.toString('base64').replace(/=+$/, '') === json.base64.replace(/=+$/, '')) return bytes;
    throw new RecordError(`${what} is not base64`);
  }
  throw new RecordError(
    `${what} is not a string, null or {"base64": "..."}`,
    'Put a number or JSON into a string, as in "{\\"a\\":1}"',
  );
}

function integerFromJson(what: string, json: unknown, max: number, min = 0): number | undefined {
  if (json === undefined) return undefined;
  if (typeof json === 'number' && Number.isInteger(json) && json >= min && json <= max) return json;
  throw new RecordError(`${what} is not an integer from ${min} to ${max}`);
}

function isObject(json: unknown): json is Record<string, unknown> {
  return typeof json === 'object' && json !== null && !Array.isArray(json);
}
