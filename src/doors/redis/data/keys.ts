import { allKeys, always, type Command, nameOf, ok, oneKey, syntaxError } from '../command.ts';
import { ErrorReply, type Reply, Status } from '../resp.ts';
import { isHash } from './hash-record.ts';
import type { Item } from './item.ts';
import type { Keyspace } from './keyspace.ts';
import { integerOf, isInt64 } from './numbers.ts';

type Args = readonly Buffer[];

/** Describes the time argument of a command: its unit, and whether it counts from now or from 1970. */
export type TimeForm = readonly [unitMs: bigint, from: 'now' | 'epoch'];

interface ExpiryChange {
  readonly key: Buffer;
  /** The new expiry time. Undefined means that the value never expires, and 0 deletes the key. */
  readonly expiresAtMs: number | undefined;
  /**
   * The option of EXPIRE that makes the new expiry conditional: `nx`, `xx`, `gt`, `lt` or `xx lt`. It is undefined if
   * there is no condition.
   */
  readonly option: string | undefined;
}

const never = Number.POSITIVE_INFINITY;
/** The latest possible expiry. The record header that holds it has up to 15 digits. */
const timeMsMax = 999_999_999_999_999;

/**
 * The condition under which each option of EXPIRE changes the expiry. `from` is the current expiry, and `to` is the new
 * one.
 */
const expiryConditions: ReadonlyMap<string, (from: number, to: number) => boolean> = new Map([
  ['nx', (from: number) => from === never],
  ['xx', (from: number) => from !== never],
  ['gt', (from: number, to: number) => to > from],
  ['lt', (from: number, to: number) => to < from],
  ['xx lt', (from: number, to: number) => from !== never && to < from],
]);

const expiryForms: ReadonlyMap<string, TimeForm> = new Map<string, TimeForm>([
  ['expire', [1_000n, 'now']],
  ['pexpire', [1n, 'now']],
  ['expireat', [1_000n, 'epoch']],
  ['pexpireat', [1n, 'epoch']],
]);

const reads = { arity: 2, needs: 'read', keys: oneKey } as const;
const changes = { needs: 'write', keys: oneKey, isWriteOnly: always } as const;
const moves = { needs: 'write', keys: [1, 2, 1] } as const;

export const keyCommands: readonly Command[] = [
  { name: 'exists', arity: -2, needs: 'read', keys: allKeys, apply: exists },
  { name: 'touch', arity: -2, needs: 'read', keys: allKeys, apply: exists },
  { name: 'type', ...reads, apply: (keys, [key]) => new Status(typeOf(keys.get(key!))) },
  { name: 'del', arity: -2, ...changes, keys: allKeys, apply: del },
  { name: 'unlink', arity: -2, ...changes, keys: allKeys, apply: del },
  { name: 'rename', arity: 3, ...moves, apply: (keys, args) => rename(keys, args, true) },
  { name: 'renamenx', arity: 3, ...moves, apply: (keys, args) => rename(keys, args, false) },
  { name: 'copy', arity: -3, ...moves, apply: copy },
  { name: 'ttl', ...reads, apply: (keys, [key]) => expiryOf(keys.get(key!), keys.nowMs, 1_000) },
  { name: 'pttl', ...reads, apply: (keys, [key]) => expiryOf(keys.get(key!), keys.nowMs, 1) },
  { name: 'expiretime', ...reads, apply: (keys, [key]) => expiryOf(keys.get(key!), 0, 1_000) },
  { name: 'pexpiretime', ...reads, apply: (keys, [key]) => expiryOf(keys.get(key!), 0, 1) },
  ...[...expiryForms.keys()].map((name): Command => {
    const apply = (keys: Keyspace, args: Args): Reply =>
      Number(setExpiry(keys, expiryChangeOf(name, args, keys.nowMs)));
    return { name, arity: -3, ...changes, apply };
  }),
  { name: 'persist', arity: 2, ...changes, apply: (keys, [key]) => Number(setExpiry(keys, persistenceOf(key!))) },
];

export function typeOf(item: Pick<Item, 'contentType'> | undefined): string {
  if (item === undefined) return 'none';
  return isHash(item) ? 'hash' : 'string';
}

/** Returns how many of the keys exist. As in Redis, a key that is named twice counts twice. */
function exists(keys: Keyspace, args: Args): number {
  return args.filter((key) => keys.get(key) !== undefined).length;
}

function del(keys: Keyspace, args: Args): number {
  let count = 0;
  for (const key of args.filter((each) => keys.get(each) !== undefined || keys.deletesAbsent)) {
    // The key may be named twice, and already be deleted.
    if (keys.get(key) !== undefined) count += 1;
    keys.put(key, undefined);
  }
  return count;
}

function rename(keys: Keyspace, [from, to]: Args, replaces: boolean): Reply {
  const item = keys.get(from!);
  const there = keys.get(to!);
  if (item === undefined) throw new ErrorReply('ERR no such key');
  if (from!.equals(to!) || (there !== undefined && !replaces)) return replaces ? ok : 0;
  keys.put(to!, keys.whole(from!));
  keys.put(from!, undefined);
  return replaces ? ok : 1;
}

function copy(keys: Keyspace, [from, to, ...options]: Args): Reply {
  let replaces = false;
  while (options.length > 0) {
    const option = nameOf(options.shift()!);
    if (option === 'replace') replaces = true;
    else if (option !== 'db' || options.length === 0) return syntaxError;
    else if (integerOf(options.shift()!) !== 0n) return new ErrorReply('ERR DB index is out of range');
  }
  if (from!.equals(to!)) return new ErrorReply('ERR source and destination objects are the same');
  const item = keys.get(from!);
  if (item === undefined || (keys.get(to!) !== undefined && !replaces)) return 0;
  keys.put(to!, keys.whole(from!));
  return 1;
}

function expiryOf(item: Item | undefined, sinceMs: number, unitMs: number): number {
  if (item === undefined) return -2;
  return item.expiresAtMs === undefined ? -1 : Math.max(0, Math.round((item.expiresAtMs - sinceMs) / unitMs));
}

export function invalidTime(command: string): ErrorReply {
  return new ErrorReply(`ERR invalid expire time in '${command}' command`);
}

/** Converts a time argument to milliseconds since 1970. Returns 0 for any time that has passed. */
export function timeOf(time: bigint, [unitMs, from]: TimeForm, nowMs: number, command: string): number {
  const atMs = Number(time * unitMs) + (from === 'now' ? nowMs : 0);
  if (!isInt64(time * unitMs) || atMs > timeMsMax) throw invalidTime(command);
  return atMs > nowMs ? atMs : 0;
}

function expiryChangeOf(command: string, [key, time, ...given]: Args, nowMs: number): ExpiryChange {
  const unknownOption = given.find((option) => !/^(nx|xx|gt|lt)$/.test(nameOf(option)));
  if (unknownOption !== undefined) {
    throw new ErrorReply(`ERR Unsupported option ${unknownOption.toString('utf8', 0, 128)}`);
  }
  const options = new Set(given.map(nameOf));
  if (options.has('nx') && options.size > 1) {
    throw new ErrorReply('ERR NX and XX, GT or LT options at the same time are not compatible');
  }
  if (options.has('gt') && options.has('lt')) {
    throw new ErrorReply('ERR GT and LT options at the same time are not compatible');
  }
  // EXPIRE allows only two pairs of options: XX with GT, and XX with LT. `both` is the condition for such a pair. XX
  // adds nothing to GT, because GT treats a key without an expiry as expiring at infinity, and so already skips it.
  const both = options.has('gt') ? 'gt' : 'xx lt';
  const expiresAtMs = timeOf(integerOf(time!), expiryForms.get(command)!, nowMs, command);
  return { key: key!, expiresAtMs, option: options.size > 1 ? both : [...options][0] };
}

function persistenceOf(key: Buffer): ExpiryChange {
  return { key, expiresAtMs: undefined, option: 'xx' };
}

/** Changes the expiry if the key exists and the condition holds. Returns whether it did. */
function setExpiry(keys: Keyspace, { key, expiresAtMs, option }: ExpiryChange): boolean {
  const item = keys.get(key);
  if (item === undefined) return false;
  if (option !== undefined && !expiryConditions.get(option)!(item.expiresAtMs ?? never, expiresAtMs ?? never)) {
    return false;
  }
  keys.change(key, { expiresAtMs });
  return true;
}
