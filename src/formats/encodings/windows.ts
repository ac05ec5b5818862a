import { isUtf8 } from 'node:buffer';
import { MalformedError } from '../avro/bounds.ts';
import { MismatchError, parseJson, utf8Of } from '../codec.ts';
import { avroTimes } from '../times/numbered.ts';
import type { Encoding } from './encoding.ts';
import { timeJson } from './scalars.ts';

// Kafka Streams appends a window's fields to the key of its records. Times have 8 bytes, and a sequence number has 4.

type Field = 'start' | 'end' | 'sequence';

const yearTenThousandMs = 253_402_300_800_000n;

/** The keys that TimeWindowedSerializer writes. */
export const timeWindow = windowed(8, { start: 0 });
/** The keys in the changelog of a window store. */
export const timeWindowChangelog = windowed(12, { start: 0, sequence: 8 });
/** The keys that SessionWindowedSerializer writes, and those in the changelog of a session store. */
export const sessionWindow = windowed(16, { start: 8, end: 0 });

/**
 * Returns the encoding of windowed keys. `places` has the offset of each field within the last `suffixBytes` of a key.
 */
function windowed(suffixBytes: number, places: Partial<Record<Field, number>>): Encoding {
  const fields = Object.entries(places);
  const parts = ['key', ...Object.keys(places)];
  const names = parts.map((name) => `"${name}"`).join(', ');
  return {
    isUnique: true,
    shapes: [parts, [...parts, 'keyEncoding']],
    read: (bytes, view) => {
      if (bytes.length < suffixBytes) throw new MalformedError(`it has fewer than ${suffixBytes} bytes`);
      const suffix = bytes.subarray(-suffixBytes);
      const members = fields.map(([name, at]) => {
        if (name === 'sequence') return `"${name}":${suffix.readInt32BE(at)}`;
        const timeMs = suffix.readBigInt64BE(at);
        if (timeMs < 0n || timeMs >= yearTenThousandMs) throw new MalformedError(`its ${name} is not a time`);
        // Keys are compared by the same ISO 8601 text that responses show. That text always has three decimals here, so
        // it sorts correctly.
        return `"${name}":${timeJson(timeMs * 1_000_000n, view === 'queried' ? view : 'shown')}`;
      });
      return `{${keyMembers(bytes.subarray(0, -suffixBytes))},${members}}`;
    },
    write: (json) => {
      const { key, keyEncoding, ...window } = (parseJson(json) ?? {}) as Record<string, unknown>;
      if (typeof key !== 'string' || Object.keys(window).sort().join() !== Object.keys(places).sort().join()) {
        throw new MismatchError(`it must be an object with the fields ${names}, of which "key" is text`);
      }
      const suffix = Buffer.alloc(suffixBytes);
      for (const [name, at] of fields) {
        if (name === 'sequence') suffix.writeInt32BE(sequenceOf(window[name]), at);
        else suffix.writeBigInt64BE(timeMsOf(name, window[name]), at);
      }
      return Buffer.concat([keyBytes(key, keyEncoding), suffix]);
    },
  };
}

/**
 * Returns the JSON members for the key inside a windowed key, as text or base64. A key with control characters gets
 * base64, because it is probably a small binary integer, which happens to be valid UTF-8.
 */
function keyMembers(key: Buffer): string {
  if (isUtf8(key) && key.every((byte) => byte >= 0x20)) return `"key":${JSON.stringify(key.toString())}`;
  return `"key":"${key.toString('base64')}","keyEncoding":"base64"`;
}

function keyBytes(key: string, encoding: unknown): Buffer {
  if (encoding === undefined) return utf8Of(key);
  const bytes = Buffer.from(key, 'base64');
  if (encoding === 'base64' && bytes.toString('base64') === key) return bytes;
  throw new MismatchError('"keyEncoding" must be "base64", and "key" must then be in base64');
}

function sequenceOf(value: unknown): number {
  if (typeof value === 'number' && value === (value | 0)) return value;
  throw new MismatchError('"sequence" must be a whole number of 32 bits');
}

function timeMsOf(name: string, value: unknown): bigint {
  const timeMs = Number.isSafeInteger(value)
    ? BigInt(value as number)
    : typeof value === 'string'
      ? avroTimes['long timestamp-millis']!.parse(value, true)
      : undefined;
  if (timeMs !== undefined && timeMs >= 0n && timeMs < yearTenThousandMs) return timeMs;
  throw new MismatchError(`"${name}" must be a time since 1970, in ISO 8601 or in milliseconds`);
}
