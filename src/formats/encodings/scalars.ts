import { MalformedError } from '../avro/bounds.ts';
import { integerJson, type JsonForm, roundingError, utf8Of } from '../codec.ts';
import { JsonReader } from '../json/text.ts';
import { fitsFloat, plainNumber, queriedFloat } from '../numbers.ts';
import { avroTimes } from '../times/numbered.ts';

// Converts the scalar values that several encodings share to JSON. The JSON has the same form as for the corresponding
// Avro types.

export type Scalar = string | number | bigint | boolean | null | undefined | Uint8Array;

const integerMin = -(2n ** 63n);
/**
 * About 1,900 years in nanoseconds. A time within this distance of 1970 can always be shown in ISO 8601, so it needs no
 * range check.
 */
const nearNanos = 6n * 10n ** 19n;

export function scalarJson(value: Scalar, view: JsonForm): string {
  if (typeof value === 'bigint') {
    // CBOR allows integers below -2^63, which `encodableOf` cannot produce. No request could name such a key by value,
    // so the key is treated as raw bytes.
    if (value < integerMin) checkNotKey(view);
    return view === 'shown' ? integerJson(value) : String(value);
  }
  if (typeof value === 'number') return floatJson(value, view);
  if (value !== undefined && !(value instanceof Uint8Array)) return JSON.stringify(value);
  checkNotKey(view);
  return value === undefined ? 'null' : `"${Buffer.from(value).toString('base64')}"`;
}

export function floatJson(value: number, view: JsonForm): string {
  const isNegativeZero = Object.is(value, -0);
  if (Number.isFinite(value) && !isNegativeZero) return String(value);
  checkNotKey(view);
  if (isNegativeZero) return '-0';
  return view === 'queried' ? queriedFloat(`"${value}"`) : `"${value}"`;
}

/**
 * Returns the JSON of a time that is given in nanoseconds since 1970. The text has 3, 6 or 9 digits after the seconds.
 */
export function timeJson(nanos: bigint, view: JsonForm): string {
  const [unit, size] =
    nanos % 1_000_000n === 0n ? ['millis', 1_000_000n] : nanos % 1_000n === 0n ? ['micros', 1_000n] : ['nanos', 1n];
  // Queries must not match a time that a response cannot show. So if the time is far from 1970, also format it for a
  // response. The result is discarded: the call only serves to throw if the time is out of range.
  if (view !== 'shown' && (nanos > nearNanos || nanos < -nearNanos)) timeJson(nanos, 'shown');
  const json = avroTimes[`long timestamp-${unit}`]!.jsonOf(nanos / size, view);
  if (json === undefined) throw new MalformedError('it has a time that ISO 8601 cannot express');
  return json;
}

/** Returns the quoted member name for the key of a map. */
export function nameJson(key: Scalar, view: JsonForm): string {
  if (typeof key === 'string') return JSON.stringify(key);
  checkNotKey(view);
  return `"${scalarJson(key, 'shown').replaceAll('"', '')}"`;
}

export function nestedNameError(): MalformedError {
  return new MalformedError('a key of one of its maps is not a simple value');
}

/**
 * Throws if the caller is decoding a key. `view` is the decoding mode, and only keys are decoded in the mode
 * `comparable`.
 *
 * Call it for data that JSON has no type for, such as bytes, because two different keys could otherwise get the same
 * JSON. The table treats a key that fails to decode as raw bytes.
 */
export function checkNotKey(view: JsonForm): void {
  if (view === 'comparable') throw new MalformedError('it has a value that JSON has no type for');
}

/**
 * Parses valid JSON into a value that a library can encode. An integer beyond 32 bits becomes a `bigint`. Throws a
 * `MismatchError`.
 */
export function encodableOf(json: string): unknown {
  const reader = new JsonReader(json);
  const next = (): unknown => {
    if (reader.first === '{') return Object.fromEntries(reader.map(() => [checked(reader.name()), next()]));
    if (reader.first === '[') return reader.map(next);
    const token = reader.value();
    if (/^[-\d]/.test(token)) return numberOf(token);
    return token.startsWith('"') ? checked(JSON.parse(token)) : JSON.parse(token);
  };
  return next();
}

function checked(text: string): string {
  utf8Of(text);
  return text;
}

function numberOf(token: string): number | bigint {
  const plain = plainNumber(token);
  const integer = /^-?\d+$/.test(plain) ? BigInt(plain) : undefined;
  if (integer !== undefined && integer >= integerMin && integer < 2n ** 64n) {
    return BigInt.asIntN(32, integer) === integer || BigInt.asUintN(32, integer) === integer
      ? Number(integer)
      : integer;
  }
  if (!fitsFloat(token, 64)) throw roundingError(token, 64);
  return Number(token);
}
