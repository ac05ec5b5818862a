import { isHostPort } from '../runtime/host-port.ts';
import type { ConditionData } from './wire/database-data.ts';

/**
 * Keys and values are bytes; a string stands for its UTF-8. Do not modify a buffer until the call that uses it has
 * finished.
 */
export type Bytes = Uint8Array | string;

/**
 * The condition of a write. With `absent`, the key must have no value. With `present`, it must have one. With a version
 * from an earlier read or write, it must still have that version.
 */
export type OnlyIf =
  | 'absent'
  | 'present'
  | {
      readonly partition: number;
      readonly offset: number;
      readonly topic?: string | undefined;
      readonly timestampMs?: number | undefined;
      readonly topicId?: string | undefined;
    };

/** The longest delay of a Node.js timer. */
const timeoutMsMax = 2_147_483_647;

// Callers may write JavaScript, so every argument is checked. These functions throw a `TypeError` that says what is
// wrong.

export function bytesOf(name: string, bytes: Bytes): Buffer {
  if (typeof bytes === 'string') {
    // `Buffer.from` would silently replace a lone surrogate with U+FFFD.
    return Buffer.from(expect(!/\p{Surrogate}/u.test(bytes), name, 'text without half of a surrogate pair', bytes));
  }
  if (Buffer.isBuffer(bytes)) return bytes;
  expect(bytes instanceof Uint8Array, name, 'a string or a Uint8Array', bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function listOf<T>(name: string, list: readonly T[]): readonly T[] {
  return expect(Array.isArray(list), name, 'an array', list);
}

export function optionalBytesOf(name: string, bytes: Bytes | undefined): Buffer | null {
  return bytes === undefined ? null : bytesOf(name, bytes);
}

/** Returns `choices[choice]`. Throws a `TypeError` about the argument `name` if there is no such choice. */
export function choiceOf<Name extends string, T>(name: string, choices: Readonly<Record<Name, T>>, choice: Name): T {
  const isKnown = typeof choice === 'string' && Object.hasOwn(choices, choice);
  return choices[expect(isKnown, name, `one of ${Object.keys(choices).join(', ')}`, choice)];
}

/** Refuses an unknown option, so that a misspelled or misplaced condition cannot make a write unconditional. */
export function checkWriteOptions(options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`This write has no option "${unknown}"; it takes ${known.join(', ')}`);
}

export function ttlOf(ttlMs: number | undefined): number | null {
  return ttlMs === undefined ? null : expect(Number.isSafeInteger(ttlMs), 'ttlMs', 'an integer', ttlMs);
}

/**
 * Converts `onlyIf` to the protocol's form. It refuses undefined, which `get` returns for a missing key, because a
 * write without a condition would overwrite the writes of others.
 */
export function conditionOf(write: { readonly onlyIf?: OnlyIf }): ConditionData | null {
  const { onlyIf } = write;
  if (onlyIf === undefined && 'onlyIf' in write) {
    throw new TypeError("onlyIf must not be undefined: pass entry ?? 'absent', or leave it out");
  }
  if (onlyIf === undefined) return null;
  if (onlyIf === 'absent' || onlyIf === 'present') {
    return { exists: onlyIf === 'present', partition: -1, offset: -1, topic: null };
  }
  const { partition, offset, topic = '', timestampMs, topicId } = onlyIf ?? {};
  const isVersion = Number.isSafeInteger(partition) && Number.isSafeInteger(offset) && partition >= 0 && offset >= 0;
  expect(
    isVersion && typeof topic === 'string' && typeof (topicId ?? '') === 'string',
    'onlyIf',
    "'absent', 'present' or the result of a read or write",
    onlyIf,
  );
  // The condition includes the timestamp only if it is exact. A node clamps a timestamp that is too large for Avro's
  // libraries, and the clamped one would not match the record.
  const isExact = Number.isInteger(timestampMs) && Math.abs(timestampMs!) < 2 ** 52;
  // The condition includes the timestamp only if the version has a topic id. A version without one may be an old entry
  // into which the program has put a new offset.
  const isWhole = typeof topicId === 'string';
  return {
    exists: true,
    partition,
    offset,
    topic,
    timestampMs: isExact && isWhole ? timestampMs! : null,
    topicId: topicId ?? null,
  };
}

/** Sets `version.topic` if the response has named a topic. It modifies and returns `version`, so pass a new object. */
export function withTopic<T extends object>(
  version: T,
  topic: string | null | undefined,
): T & { readonly topic?: string } {
  return typeof topic === 'string' ? Object.assign(version, { topic }) : version;
}

export function contentTypeOf(contentType: string | undefined): string | null {
  if (contentType === undefined) return null;
  return expect(typeof contentType === 'string', 'contentType', 'a string', contentType);
}

export function tableOf(table: string | undefined): string | null {
  if (table === undefined) return null;
  return expect(typeof table === 'string' && table !== '', 'table', 'the name of a topic', table);
}

export function tokenOf(token: string | undefined): string | undefined {
  // The error must not show the token, so `expect` is not used.
  if (token === undefined || (typeof token === 'string' && token !== '')) return token;
  throw new TypeError('token must be a string that is not empty');
}

export function flagOf(name: string, flag: boolean): boolean {
  return expect(typeof flag === 'boolean', name, 'true or false', flag);
}

export function countOf(name: string, count: number, max = Number.MAX_SAFE_INTEGER): number {
  return expect(Number.isSafeInteger(count) && count >= 1 && count <= max, name, `an integer from 1 to ${max}`, count);
}

export function timeoutOf(timeoutMs: number): number {
  return countOf('timeoutMs', timeoutMs, timeoutMsMax);
}

export function addressesOf(nodes: readonly string[]): { host: string; port: number }[] {
  if (listOf('nodes', nodes).length === 0) throw new TypeError('nodes must name at least one node');
  return nodes.map((node) => {
    expect(typeof node === 'string' && isHostPort(node), 'a node', 'host:port', node);
    const colon = node.lastIndexOf(':');
    return { host: node.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port: Number(node.slice(colon + 1)) };
  });
}

function expect<T>(isValid: boolean, name: string, expected: string, value: T): T {
  if (isValid) return value;
  const isObject = typeof value === 'object' && value !== null;
  const kind = Array.isArray(value) ? 'an array' : isObject ? 'an object' : String(value);
  const shown = typeof value === 'string' ? JSON.stringify(value.slice(0, 100)) : kind;
  throw new TypeError(`${name} must be ${expected}, not ${shown}`);
}
