import { isUtf8 } from 'node:buffer';
import { type PartitionerName, partitioners } from '../../kafka/partitioner.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Key } from '../../table/api/table-api.ts';
import { maxStaleMsMax } from '../../table/consistency.ts';
import { type HeaderList, scanLimitMax } from '../../table/table.ts';
import { ttlMsMax } from '../../table/write/write-checks.ts';
import { base64 } from './json-members.ts';
import { parseHeaders } from './record-headers.ts';

/** Up to this length, a loop turns a text into bytes faster than a call into Node.js does. */
const loopedLengthMax = 32;

/** Describes a query parameter for the OpenAPI document, and turns its bytes into a value. */
export interface Parameter<Value> {
  readonly description: string;
  /** The JSON Schema of the parameter's value. */
  readonly schema: object;
  /** The default value, for a request that lacks the parameter. */
  readonly absent?: Value;
  /**
   * Parses the parameter. `latin1` is its percent-decoded text, with one character for each byte. Throws
   * `parameter_invalid`.
   */
  read(latin1: string, name: string): Value;
}

export type Parameters = Readonly<Record<string, Parameter<unknown>>>;

export type ValuesOf<P extends Parameters> = { readonly [Name in keyof P]: ReturnType<P[Name]['read']> };

/**
 * The required parameter `key`. `Query.read` throws `key_missing` if an operation has this parameter and the request
 * lacks it.
 */
export const key: Parameter<Buffer> = {
  description: '1 to 65,536 bytes; percent-encoding carries any byte.',
  schema: { type: 'string', minLength: 1 },
  read: bytesOf,
};
export const keyEncoding = choice(
  ['text', 'base64'],
  'base64: keys and prefixes in the query are stored bytes in base64, as a response with `keyEncoding` shows them.',
);

export interface NamedKey {
  readonly key: Buffer;
  readonly keyEncoding: 'text' | 'base64';
}

/** Returns the key that a request names: its stored bytes, or a text for the table's format to encode. */
export function keyOf({ key, keyEncoding }: NamedKey): Key {
  return keyEncoding === 'base64' ? key : { text: key };
}

export const table: Parameter<string | undefined> = {
  description: 'The name of the table. By default, the first one that the node serves.',
  schema: { type: 'string' },
  read: (latin1) => latin1,
};
export const value = bytes('The value, in place of a body.');
export const recordName = bytes('The full name of the record or message to write, where the topic has several types.');
export const wait = choice(
  ['applied', 'logged'],
  'When to respond. applied: when this node’s reads see the write. logged: when Kafka has it.',
);
export const ttlMs = integer('Milliseconds after which the value expires.', ttlMsMax);
export const headers: Parameter<HeaderList | undefined> = {
  description: 'The headers of the record: a JSON array such as `headers` in the response to a read.',
  schema: { type: 'string', examples: ['[{"name":"ce_type","value":"order.paid"}]'] },
  read: (latin1, name) => parseHeaders(bytesOf(latin1), name),
};
/**
 * An alias of the parameter `headers`. The OpenAPI document uses the alias, because generated Python and Java clients
 * have their own variable named `headers`.
 */
export const headersAlias = 'record';
export const keepHeaders = flag('Keep the headers of the present value, except ids and those that `headers` replaces.');
export const strict: Parameter<boolean | undefined> = {
  ...flag('Also wait until a first look-up, scan or indexed query works on every table. The default is true.'),
  schema: { type: 'boolean' },
  absent: undefined,
};
const withHeaders = flag('Return the headers of the record too. Only for JSON.');
export const consistency = choice(
  ['local', 'session', 'linearizable'],
  'session waits for the positions in Bitacora-Position; linearizable for everything written before the request.',
);
export const maxStaleMs = integer(
  'The highest age of the data, in milliseconds. If the node’s is older, it asks Kafka once before it refuses.',
  maxStaleMsMax,
);
export const prefix = bytes('Only keys that begin with this.');
export const from = bytes('Only keys from this one on.');
export const to = bytes('Only keys before this one.');
export const after = bytes('Only keys after this one: the `after` of the previous page.');
export const order: Parameter<'bytes' | 'key' | undefined> = {
  ...choice(
    ['bytes', 'key'],
    'key: numbers as numbers, records field by field. bytes: by the stored bytes. By default, key with `from` or `to`, and else bytes.',
  ),
  schema: { type: 'string', enum: ['bytes', 'key'] },
  absent: undefined,
};
export const sqlTable = text('Show only this table, with its columns.');
export const format: Parameter<'json' | 'csv' | undefined> = {
  ...choice(['json', 'csv'], 'The form of the result. By default, csv with Accept: text/csv, and else json.'),
  schema: { type: 'string', enum: ['json', 'csv'] },
  absent: undefined,
};
export const limit = integer('The most entries to return. A page may have fewer.', scanLimitMax, 100);
export const where = text('A filter in JSON, such as {"price":{"$lt":5}}.');
export const sort = names('Fields to sort by, separated by commas. One with - before it descends.');
export const fields = names('Return only these fields of each value, separated by commas.');
export const group = text(
  'Return groups in place of entries. JSON, such as {"by":["size"],"values":{"n":{"$count":{}}}}.',
);
export const include = text(
  'Rows of other tables to return with each value: names of relations, separated by commas, or a JSON object of includes.',
);
export const queryLimit = integer('The most entries to return, 100 by default. A page may have fewer.', scanLimitMax);
export const queryAfter = text('The `after` of the previous page.');
export const versionLimit = integer('The most versions to return. A page may have fewer, or none.', 1_000, 20);
export const asOf = text('Required: a time, a duration that counts back from now, or a position such as `0:41,1:7`.');
export const withBytes = flag('Also return each value as it is stored, in base64.');
export const withTypes = flag('Also return the types that the schemas of the returned rows give their fields.');
export const count = flag('Count the matches, and return none.');
export const asWritten = flag('Show values as they were written, without what the setting newestSchema adds.');
export const oneBlock = flag('Return each result as one block of text, for hosts that read only the first.');
export const progress = flag('Before a result in JSON, send lines that say how far a read of the log has come.');
export const keysOnly = flag('Leave values out.');
export const atomic = flag('Make all writes or none. Their keys must belong to one partition.');
export const protocol: Parameter<number | undefined> = {
  description: 'The version of the sender’s messages. A node answers only its own.',
  schema: { type: 'integer' },
  absent: undefined,
  read: (latin1) => Number(latin1),
};
export const sha256: Parameter<string> = {
  description: 'The SHA-256 of the body, in hex.',
  schema: { type: 'string' },
  absent: '',
  read: (latin1) => latin1,
};

const partitionerNames = Object.keys(partitioners) as PartitionerName[];
export const partitioner: Parameter<PartitionerName | undefined> = {
  description: 'How nodes choose the partition of a key. By default, as they have agreed.',
  schema: { type: 'string', enum: partitionerNames },
  read: choice(partitionerNames, '').read,
};
export const removeOldRecords = flag(
  'Write tombstones for the records that nodes have written for each other into the topic.',
);

/** The parameter `key` of a watch. It is optional, because a watch may name a `prefix` instead. */
export const watchedKey = bytes('Only this key.');
export const initial = flag('Begin with the entries that exist.');
export const parts = choice(
  ['own', 'all'],
  'What to watch of a divided table. own: the partitions that this node keeps. all: the whole table.',
);

function bytes(description: string): Parameter<Buffer | undefined> {
  return { description, schema: { type: 'string' }, read: bytesOf };
}

function bytesOf(latin1: string): Buffer {
  if (latin1.length > loopedLengthMax) return Buffer.from(latin1, 'latin1');
  const bytes = Buffer.allocUnsafe(latin1.length);
  for (let at = 0; at < latin1.length; at += 1) bytes[at] = latin1.charCodeAt(at);
  return bytes;
}

function text(description: string): Parameter<string | undefined> {
  return {
    description,
    schema: { type: 'string' },
    read(latin1, name) {
      if (!/[\x80-\xff]/.test(latin1)) return latin1;
      const given = bytesOf(latin1);
      if (isUtf8(given)) return given.toString('utf8');
      throw new BitacoraError('parameter_invalid', `"${name}" must be text in UTF-8.`);
    },
  };
}

function names(description: string): Parameter<readonly string[] | undefined> {
  const { schema, read } = text(description);
  return { description, schema, read: (given, name) => read(given, name)!.split(',') };
}

/** Returns a parameter that takes one of `values`. The first is the default. */
function choice<const Values extends readonly string[]>(
  values: Values,
  description: string,
): Parameter<Values[number]> {
  return {
    description,
    schema: { type: 'string', enum: values, default: values[0] },
    absent: values[0]!,
    read(text, name) {
      if (values.includes(text)) return text;
      throw new BitacoraError('parameter_invalid', `"${name}" must be ${values.join(' or ')}.`);
    },
  };
}

function flag(description: string): Parameter<boolean> {
  const { read } = choice(['false', 'true'], description);
  const schema = { type: 'boolean', default: false };
  return { description, schema, absent: false, read: (text, name) => read(text, name) === 'true' };
}

/** Returns a parameter that takes a whole number from 1 to `maximum`. */
function integer(description: string, maximum: number): Parameter<number | undefined>;
function integer(description: string, maximum: number, absent: number): Parameter<number>;
function integer(description: string, maximum: number, absent?: number): Parameter<number | undefined> {
  return {
    description,
    schema: {
      type: 'integer',
      ...(maximum >= 2 ** 31 && { format: 'int64' }),
      minimum: 1,
      maximum,
      ...(absent !== undefined && { default: absent }),
    },
    absent,
    read(text, name) {
      if (/^[1-9]\d{0,15}$/.test(text) && Number(text) <= maximum) return Number(text);
      throw new BitacoraError('parameter_invalid', `"${name}" must be a whole number from 1 to ${maximum}.`);
    },
  };
}

/** Reads the query string of an operation's requests. */
export class Query<P extends Parameters = Parameters> {
  readonly parameters: P;
  /** The default values of the parameters. Each request copies this object, which is faster than building a new one. */
  readonly #absent: Readonly<Record<string, unknown>>;
  readonly #names: readonly string[];

  constructor(parameters: P) {
    this.parameters = parameters;
    this.#names = Object.keys(parameters);
    this.#absent = Object.fromEntries(Object.entries(parameters).map(([name, { absent }]) => [name, absent]));
  }

  /**
   * Parses the query string of `url`, whose `?` is at the index `queryAt`. `url` has one character for each byte, as
   * Node.js provides it. Unknown and repeated parameters are refused, because a misspelt `consistency` must not
   * silently become a local read.
   */
  read(url: string, queryAt: number): ValuesOf<P> {
    const { parameters } = this;
    const values = { ...this.#absent };
    const names: string[] = [];
    for (let at = queryAt + 1; at < url.length; ) {
      const next = url.indexOf('&', at);
      const end = next < 0 ? url.length : next;
      if (end > at) {
        const equals = url.indexOf('=', at);
        const nameEnd = equals < 0 || equals > end ? end : equals;
        const given = url.slice(at, nameEnd);
        // Use the interned name from `#names`. With the freshly sliced string, V8 would search its string table at each
        // property access.
        const name = this.#names[this.#names.indexOf(given === headersAlias ? 'headers' : given)];
        if (name === undefined) throw unknownParameter(given, parameters);
        if (names.includes(name)) {
          throw new BitacoraError('parameter_repeated', `The request has "${name}" twice; send it once.`);
        }
        names.push(name);
        values[name] = parameters[name]!.read(percentDecode(url.slice(nameEnd + 1, end), name), name);
      }
      at = end + 1;
    }
    if (parameters.key === key && values.key === undefined) {
      throw new BitacoraError('key_missing', 'Name the key in the query: /rpc?key=KEY.');
    }
    if (values.keyEncoding === 'base64') decodeKeys(values);
    return values as ValuesOf<P>;
  }
}

/** The query of `GET /rpc`. */
export const readQuery = new Query({
  table,
  key,
  keyEncoding,
  consistency,
  maxStaleMs,
  headers: withHeaders,
  include,
  asWritten,
});

/** Decodes the parameters that `keyEncoding=base64` applies to. */
function decodeKeys(values: Record<string, unknown>): void {
  for (const name of ['key', 'prefix', 'from', 'to', 'after']) {
    const given = values[name];
    // Base64 has no spaces, so a space is a plus sign that the client did not percent-encode.
    if (Buffer.isBuffer(given)) values[name] = base64(given.toString('latin1').replaceAll(' ', '+'), `"${name}"`);
  }
}

function unknownParameter(name: string, parameters: Parameters): BitacoraError {
  const known = Object.keys(parameters).join(', ') || 'none';
  const shown = JSON.stringify(name.slice(0, 200));
  return new BitacoraError('parameter_unknown', `There is no parameter ${shown} here; known parameters: ${known}.`);
}

/**
 * Decodes percent-encoding into one character for each byte: `%FF` is the byte 0xFF. A plus sign is a space, as form
 * encoders write it (WHATWG URL, application/x-www-form-urlencoded); a literal plus is `%2B`.
 */
export function percentDecode(text: string, parameter: string): string {
  const spaced = text.includes('+') ? text.replaceAll('+', ' ') : text;
  if (!spaced.includes('%')) return spaced;
  if (!/%(?![\da-f]{2})/i.test(spaced)) return unescape(spaced);
  const code = parameter === 'key' ? 'key_encoding' : 'parameter_invalid';
  throw new BitacoraError(code, `In "${parameter}", two hexadecimal digits must follow each percent sign.`);
}
