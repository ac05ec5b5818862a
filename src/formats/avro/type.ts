import { type JsonForm, type KeyManner, MismatchError } from '../codec.ts';
import type { NumberedTime } from '../times/numbered.ts';
import { depthMax, MalformedError, SchemaRefusedError, valuesMax, type Walk } from './bounds.ts';

/**
 * A compiled Avro type, which converts its values between bytes and JSON. Each value has one JSON form, so that what
 * was read can be written again. docs/FORMATS.md lists the forms.
 */
export interface Type {
  /** Describes the valid values in error messages. */
  readonly label: string;
  /**
   * Describes the type's bytes for field readers. It is absent if field readers do not support the type, so that `read`
   * must be used.
   */
  readonly layout?: Layout | undefined;
  /** Describes a record. `names` has its name, and then its aliases. */
  readonly record?: { readonly names: readonly string[]; readonly fields: readonly RecordField[] };
  /** Returns the value at `walk.at` as JSON text. Throws a `MalformedError`. */
  read(walk: Walk): string;
  /** Appends the value to the draft. Throws a `MismatchError`, whose message names the value by `path`. */
  write(value: unknown, draft: Draft, path: string): void;
  /**
   * Whether a union should choose this type for the value. The check looks no deeper than the names of an object's
   * members.
   */
  accepts(value: unknown, isKey?: boolean): boolean;
}

export interface RecordField {
  readonly name: string;
  readonly aliases: readonly string[];
  /** The JSON that precedes the field's value: a comma unless it is the first field, its quoted name, and a colon. */
  readonly opening: string;
  readonly type: Type;
  /** The default value, or undefined if the field is required. */
  readonly default: unknown;
}

/** Describes the bytes of a type, for the reader in fields.ts. */
export interface Layout {
  readonly kind:
    | ('null' | 'boolean' | 'enum' | 'int' | 'long' | 'real' | 'text' | 'timeText')
    | ('bytes' | 'decimal' | 'variableDecimal' | 'record' | 'array' | 'map' | 'union');
  /** The types of a record's fields, of a union's branches, of an array's items, or of a map's keys and values. */
  readonly inner?: readonly Type[];
  /** The names of a record's fields. */
  readonly names?: readonly string[];
  /** The JSON texts of all values that the type can have. It is set only for the types null, boolean and enum. */
  readonly constants?: readonly string[];
  /** The size of a value in bytes, if all values have the same size. */
  readonly size?: number | undefined;
  /** Whether a value's JSON may be its bytes in base64. Connect's decimals are shown so if they are too long. */
  readonly mayShowBase64?: true;
  readonly scale?: number;
  readonly time?: NumberedTime;
}

/**
 * Selects the JSON form of decoded values: a `JsonForm`, or `named`. The form `named` also shows which branch a union
 * has taken, as `{"\u0000":[NAME,VALUE]}`.
 */
export type Reading = JsonForm | 'named';

/**
 * Holds the named types of a schema, so that other types can refer to them, and the settings that all its types share.
 */
export class Names extends Map<string, Type> {
  reading: Reading = 'shown';
  /** Whether the logical types of Kafka Connect and Debezium apply. */
  isConnect = false;
  /** Whether any union has several types besides null. */
  hasChoices = false;
}

export type Json = Readonly<Record<string, unknown>>;

/** Collects the Avro bytes of a value while it is being encoded, and holds the options for encoding it. */
export class Draft {
  readonly parts: Buffer[] = [];
  /**
   * Whether the JSON that is being encoded at the moment is a field's default from the schema. Avro's defaults give
   * bytes as Latin-1 text, while clients give them in base64.
   */
  isDefault = false;
  /** Maps the path of a union to the name of the branch that it should take if the value fits. */
  branches: ReadonlyMap<string, string> | undefined;
  /** Whether a stored value is being patched. If so, a missing nullable field without a default is written as null. */
  isEdit = false;
  key: KeyManner | undefined;
  #values = 0;
  #depth = 0;

  long(value: bigint): void {
    const bytes: number[] = [];
    let rest = BigInt.asUintN(64, (value << 1n) ^ (value >> 63n));
    for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
    this.parts.push(Buffer.from([...bytes, Number(rest)]));
  }

  lengthPrefixed(bytes: Buffer): void {
    this.long(BigInt(bytes.length));
    this.parts.push(bytes);
  }

  /**
   * Encodes a nested value, and enforces the limits on depth and on the number of values. The limits also end the
   * recursion if defaults contain each other.
   */
  nested(type: Type, value: unknown, path: string): void {
    this.#values += 1;
    this.#depth += 1;
    if (this.#values > valuesMax) throw new MismatchError(`it has more than ${valuesMax} values`);
    if (this.#depth > depthMax) throw new MismatchError(`${shown(path)} is nested deeper than ${depthMax} levels`);
    type.write(value, this, path);
    this.#depth -= 1;
  }
}

export function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function pathTo(path: string, name: string): string {
  return path === '' ? name : `${path}.${name}`;
}

export function shown(value: unknown): string {
  const json = JSON.stringify(value) ?? 'nothing';
  return json.length > 80 ? `${json.slice(0, 80)}…` : json;
}

export function mismatch(path: string, label: string, value: unknown): never {
  throw new MismatchError(`${path === '' ? 'the value' : shown(path)} must be ${label}, not ${shown(value)}`);
}

export function malformed(reason: string): never {
  throw new MalformedError(reason);
}

export function refuse(reason: string): never {
  throw new SchemaRefusedError(reason);
}
