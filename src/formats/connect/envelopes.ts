import { onDemand } from '../../runtime/on-demand.ts';
import { isUnsafeInteger, jsonText, type KeyManner } from '../codec.ts';
import type { DeclaredFields } from '../declared.ts';
import { membersOf, parseNumbersAsText } from '../json/text.ts';
import { declaring } from '../schema-fields.ts';
import type { Spelling } from '../spelling.ts';
import type { RowType } from '../versions/shape.ts';
import { declaresEvents } from './change-events.ts';
import { connectShape } from './shape.ts';
import { type ConnectType, connectType } from './types.ts';

/**
 * A key or value that Connect's `JsonConverter` wrote as `{"schema":…,"payload":…}`, split into two parts. `envelope`
 * describes the schema, and `payload` is the JSON of the data.
 */
export interface Opened {
  /** The envelope, or undefined if the JSON is not an object of `schema` and `payload`. */
  readonly envelope: Envelope | undefined;
  readonly payload: string;
}

/** The wrapper `{"schema":…,"payload":…}` of Connect's JSON. All records with the same schema share one instance. */
export class Envelope implements Spelling {
  readonly schema: unknown;
  /** The schema's JSON. */
  readonly text: string;
  /** The schema's member `version`, or 0 if it has none. */
  readonly version: number;
  readonly type: ConnectType;
  /** Returns the type of the payload, or undefined if that is not a struct. */
  readonly rowType: () => RowType | undefined;
  /** Returns the types of the payload's fields. With `hasEvents`, a change event yields the fields of its row. */
  readonly fields: (hasEvents: boolean) => DeclaredFields;
  /** The bytes that precede the payload. */
  readonly opening: Buffer;
  readonly #openingText: string;
  readonly #envelopes: Envelopes;
  /**
   * Matches payloads that need no conversion, such as `{"id":42}`. It is defined only if the schema has one integer
   * field, as most key schemas do.
   */
  readonly #plain: RegExp | undefined;
  readonly #hasDecimals: boolean;

  constructor(schema: string, envelopes: Envelopes) {
    const parsed = parseNumbersAsText(schema, isUnsafeInteger) as Schema | null;
    this.schema = parsed;
    this.type = connectType(parsed);
    this.fields = declaring(parsed, () => [], true);
    this.#plain = plainPayloads(parsed);
    this.opening = Buffer.from(`{"schema":${schema},"payload":`);
    // The given text is a part of a whole record's text, which it would keep in memory.
    this.text = Buffer.from(schema).toString();
    this.version = Number(parsed?.version) || 0;
    this.rowType = onDemand(() => {
      const [record] = connectShape(parsed).records ?? [];
      return record && { name: String(parsed!.name ?? ''), record, declared: this.fields };
    });
    this.#openingText = this.opening.toString('latin1');
    this.#envelopes = envelopes;
    this.#hasDecimals = schema.includes('.Decimal');
  }

  /** Whether the schema is that of change events, or undefined if it does not tell. */
  get isOfEvents(): boolean | undefined {
    return declaresEvents(this.fields);
  }

  keeps(json: string): boolean {
    return this.#plain?.test(json) ?? false;
  }

  /**
   * A fast path that extracts the payload from a key such as `{"schema":…,"payload":{"id":42}}`. `key` is in Latin-1.
   * Returns undefined unless the key has this schema and one integer field that needs no conversion.
   */
  plainPayloadOf(key: string): string | undefined {
    const { length } = this.#openingText;
    if (this.#plain === undefined || key.slice(0, length) !== this.#openingText || !key.endsWith('}')) return undefined;
    const payload = key.slice(length, -1);
    // A long of 16 or more digits may have to be shown as text, so it cannot take the fast path.
    return this.#plain.test(payload) && !/\d{16}/.test(payload) ? payload : undefined;
  }

  read(key: Buffer): string {
    if (this.#plain !== undefined && this.#envelopes.recognize(key) === this) {
      const payload = key.toString('latin1', this.opening.length, key.length - 1);
      if (this.#plain.test(payload)) return payload;
    }
    return this.type.show(this.#envelopes.open(key).payload, 'comparable');
  }

  write(json: string, like: Buffer, isStrict?: boolean): Buffer {
    return this.wrap(json, like, isStrict ? 'strict' : 'loose');
  }

  /**
   * Puts the JSON into this envelope. Decimals are written as numbers if `like`, a record with the same schema, has
   * them as numbers.
   */
  wrap(json: string, like: Buffer, key?: KeyManner): Buffer {
    const isNumeric = this.#hasDecimals && this.type.isNumeric?.(this.#envelopes.open(like).payload);
    return Buffer.concat([this.opening, Buffer.from(`${this.type.store(json.trim(), '', { isNumeric, key })}}`)]);
  }
}

interface Schema {
  readonly type?: unknown;
  readonly name?: unknown;
  readonly version?: unknown;
  readonly field?: unknown;
  readonly fields?: unknown;
}

/**
 * Returns a pattern for payloads such as `{"id":42}`, which can skip decoding because their number certainly fits the
 * field's type. Returns undefined unless the Connect schema is a struct whose only field is an int32 or int64 without a
 * logical type.
 */
function plainPayloads(schema: Schema | null): RegExp | undefined {
  const isStruct = schema?.type === 'struct' && Array.isArray(schema.fields) && schema.fields.length === 1;
  const only = isStruct ? (schema.fields as (Schema | null)[])[0] : undefined;
  const digits = only?.type === 'int32' ? 9 : only?.type === 'int64' ? 18 : undefined;
  if (digits === undefined || only!.name !== undefined || !/^\w+$/.test(String(only!.field))) return undefined;
  return new RegExp(`^\\{"${only!.field}":[1-9]\\d{0,${digits - 1}}\\}$`);
}

const schemasMax = 256;
/**
 * How many recently parsed envelopes `recognize` compares with a value. Each row keeps the schema that it was written
 * with, so a scan may alternate between several.
 */
const recentMax = 16;

/**
 * A cache of envelopes. Each record repeats its schema, which is most of its bytes, so a known schema is compared as
 * bytes and not parsed again.
 */
export class Envelopes {
  readonly #bySchema = new Map<string, Envelope>();
  #recent: Envelope[] = [];

  /**
   * A fast path that returns the payload of a key such as `{"schema":…,"payload":{"id":42}}`. It works only if the key
   * has one integer field, and has the schema that `open` parsed last. Returns undefined for other keys; call `open`
   * then.
   */
  plainPayloadOf(key: string): string | undefined {
    return this.#recent[0]?.plainPayloadOf(key);
  }

  /**
   * Finds the value's envelope without parsing, by comparing its first bytes with the envelopes that `open` has parsed
   * recently. The payload is not checked. Returns undefined if no envelope matches; call `open` then.
   */
  recognize(bytes: Buffer, start = 0, end = bytes.length): Envelope | undefined {
    if (bytes[end - 1] !== 0x7d) return undefined;
    for (const envelope of this.#recent) {
      const { opening } = envelope;
      const payload = start + opening.length;
      // If this cached envelope matches, `"payload":` ends just before the position `payload`. Check its `d` and its
      // colon first, because that is cheaper than the native `Buffer.compare` below.
      if (payload >= end || bytes[payload - 1] !== 0x3a || bytes[payload - 3] !== 0x64) continue;
      if (opening.compare(bytes, start, payload) === 0) return envelope;
    }
    return undefined;
  }

  /** Splits the bytes into envelope and payload. Throws a `MalformedError` if they are not JSON. */
  open(bytes: Buffer): Opened {
    const known = this.recognize(bytes);
    try {
      if (known !== undefined) {
        return { envelope: known, payload: jsonText(bytes.subarray(known.opening.length, -1), 1).trim() };
      }
    } catch {
      // The bytes after `"payload":` are not a single JSON value. The record may still be valid, because other members
      // may follow the payload. So fall through, and parse the whole object.
    }
    const json = jsonText(bytes).trim();
    const members = new Map(json.startsWith('{') && json.includes('"payload"') ? membersOf(json) : []);
    const schema = members.get('schema');
    const payload = members.get('payload');
    const isSchema = schema === 'null' || (schema?.startsWith('{') && schema.includes('"type"'));
    if (members.size !== 2 || payload === undefined || !isSchema) return { envelope: undefined, payload: json };
    if (this.#bySchema.size >= schemasMax) this.#bySchema.clear();
    const envelope = this.#bySchema.get(schema!) ?? new Envelope(schema!, this);
    this.#bySchema.set(schema!, envelope);
    this.#recent = [envelope, ...this.#recent.filter((each) => each !== envelope)].slice(0, recentMax);
    return { envelope, payload };
  }
}
