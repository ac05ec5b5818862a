import { resultBytesMax } from '../../../table/protocol/operation.ts';
import { allKeys, always, type Command, nameOf, ok, oneKey, syntaxError, wrongCount } from '../command.ts';
import { ErrorReply, type Reply } from '../resp.ts';
import { isHash, stringOf } from './hash-record.ts';
import { invalidTime, type TimeForm, timeOf } from './keys.ts';
import { type Keyspace, Refusal, valuesBytesMax } from './keyspace.ts';
import { decimalOf, decimalText, integerOf, isInt64, sumOf } from './numbers.ts';

type Args = readonly Buffer[];

/** The parsed arguments of SET, SETNX, SETEX, PSETEX or GETSET. */
export interface Swap {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The new value's expiry. With `kept`, it takes over the expiry of the current value. */
  readonly expiresAtMs: number | 'kept' | undefined;
  readonly onlyIf: 'absent' | 'present' | undefined;
  readonly returnsOld: boolean;
}

interface Swapped {
  readonly isWritten: boolean;
  readonly old: Buffer | undefined;
}

const timeForms: ReadonlyMap<string, TimeForm> = new Map<string, TimeForm>([
  ['ex', [1_000n, 'now']],
  ['px', [1n, 'now']],
  ['exat', [1_000n, 'epoch']],
  ['pxat', [1n, 'epoch']],
]);
const plainSet = { expiresAtMs: undefined, onlyIf: undefined, returnsOld: false } as const;

/**
 * SET and its variants, which write one key and may return its old value. Each has its name, its arity, and a function
 * that parses its arguments.
 */
export const swaps: readonly (readonly [name: string, arity: number, parse: (args: Args, nowMs: number) => Swap])[] = [
  ['set', -3, setOf],
  ['setnx', 3, ([key, value]) => ({ ...plainSet, key: key!, value: value!, onlyIf: 'absent' })],
  ['setex', 4, (args, nowMs) => setexOf('setex', 'ex', args, nowMs)],
  ['psetex', 4, (args, nowMs) => setexOf('psetex', 'px', args, nowMs)],
  ['getset', 3, ([key, value]) => ({ ...plainSet, key: key!, value: value!, returnsOld: true })],
];

/** The commands that add to a whole number, with their arities. */
export const counters: readonly (readonly [name: string, arity: number, amountOf: (args: Args) => bigint])[] = [
  ['incr', 2, () => 1n],
  ['decr', 2, () => -1n],
  ['incrby', 3, (args) => integerOf(args[1]!)],
  ['decrby', 3, (args) => negated(integerOf(args[1]!))],
];

const reads = { needs: 'read', keys: oneKey } as const;
const writes = { needs: 'write', keys: oneKey } as const;
const pairs = { arity: -3, needs: 'write', keys: [1, -1, 2], isWriteOnly: always } as const;

export const stringCommands: readonly Command[] = [
  { name: 'get', arity: 2, ...reads, apply: (keys, [key]) => stringOf(keys.get(key!)) ?? null },
  { name: 'mget', arity: -2, ...reads, keys: allKeys, apply: mget },
  { name: 'strlen', arity: 2, ...reads, apply: (keys, [key]) => stringOf(keys.get(key!))?.length ?? 0 },
  { name: 'getrange', arity: 4, ...reads, apply: getrange },
  { name: 'substr', arity: 4, ...reads, apply: getrange },
  ...swaps.map(([name, arity, parse]): Command => {
    const isWriteOnly = (args: Args): boolean =>
      name === 'set' ? args.every((arg, i) => i < 2 || nameOf(arg) !== 'get') : name !== 'getset';
    const apply = (keys: Keyspace, args: Args): Reply => {
      const asked = parse(args, keys.nowMs);
      return swapReply(name, asked, swap(keys, asked));
    };
    return { name, arity, ...writes, isWriteOnly, apply };
  }),
  { name: 'getdel', arity: 2, ...writes, apply: getdel },
  { name: 'getex', arity: -2, ...writes, apply: getex },
  { name: 'mset', ...pairs, apply: (keys, args) => mset(keys, pairsOf('mset', args)) },
  { name: 'msetnx', ...pairs, apply: msetnx },
  { name: 'append', arity: 3, ...writes, apply: append },
  { name: 'setrange', arity: 4, ...writes, apply: setrange },
  ...counters.map(([name, arity, amountOf]): Command => {
    return { name, arity, ...writes, apply: (keys, args) => add(keys, args[0]!, amountOf(args)) };
  }),
  { name: 'incrbyfloat', arity: 3, ...writes, apply: incrbyfloat },
];

/** Runs MGET. It checks the total size itself, because it is the only command that holds many values at once. */
function mget(keys: Keyspace, args: Args): Reply {
  let bytes = 0;
  return args.map((key) => {
    const item = keys.get(key);
    const text = item === undefined || isHash(item) ? null : item.latin1;
    bytes += text?.length ?? 0;
    if (bytes <= valuesBytesMax) return text;
    throw new Refusal(`The values of MGET have more than ${valuesBytesMax} bytes: ask for fewer keys.`);
  });
}

function getrange(keys: Keyspace, [key, from, to]: Args): Reply {
  const first = Number(integerOf(from!));
  const last = Number(integerOf(to!));
  const text = stringOf(keys.get(key!)) ?? '';
  if (first < 0 && last < 0 && first > last) return '';
  const place = (index: number): number => Math.max(0, index < 0 ? text.length + index : index);
  return text.slice(place(first), place(last) + 1);
}

/**
 * Parses the options of SET and GETEX. Returns the chosen option of each group, and the time argument if there is one.
 * `flags` maps each option that takes no value to its group. For example, NX and XX are both in `condition`, so a
 * command cannot have both.
 */
function optionsOf(
  args: Args,
  flags: Readonly<Record<string, string>>,
): { chosen: Map<string, string>; time?: Buffer } {
  const chosen = new Map<string, string>();
  let time: Buffer | undefined;
  for (let i = 0; i < args.length; i += 1) {
    const option = nameOf(args[i]!);
    const isTimed = timeForms.has(option) && i + 1 < args.length;
    if (!isTimed && !Object.hasOwn(flags, option)) throw syntaxError;
    const kind = isTimed ? 'expiry' : flags[option]!;
    if ((chosen.get(kind) ?? option) !== option) throw syntaxError;
    chosen.set(kind, option);
    if (isTimed) time = args[++i];
  }
  return time === undefined ? { chosen } : { chosen, time };
}

function expiryOf(command: string, option: string, text: Buffer, nowMs: number): number {
  const time = integerOf(text);
  if (time <= 0n) throw invalidTime(command);
  return timeOf(time, timeForms.get(option)!, nowMs, command);
}

function setOf([key, value, ...options]: Args, nowMs: number): Swap {
  const { chosen, time } = optionsOf(options, { nx: 'condition', xx: 'condition', get: 'get', keepttl: 'expiry' });
  const expiry = chosen.get('expiry');
  const condition = chosen.get('condition');
  const expiresAtMs = time && expiryOf('set', expiry!, time, nowMs);
  return {
    key: key!,
    value: value!,
    expiresAtMs: expiry === 'keepttl' ? 'kept' : expiresAtMs,
    onlyIf: condition === undefined ? undefined : condition === 'nx' ? 'absent' : 'present',
    returnsOld: chosen.has('get'),
  };
}

function setexOf(command: string, option: string, [key, time, value]: Args, nowMs: number): Swap {
  return { ...plainSet, key: key!, value: value!, expiresAtMs: expiryOf(command, option, time!, nowMs) };
}

function swap(keys: Keyspace, { key, value, expiresAtMs: given, onlyIf, returnsOld }: Swap): Swapped {
  const item = keys.get(key);
  const old = returnsOld ? stringOf(item) : undefined;
  const isWritten = onlyIf === undefined || (onlyIf === 'absent') === (item === undefined);
  const expiresAtMs = given === 'kept' ? item?.expiresAtMs : given;
  if (isWritten) keys.put(key, { latin1: value.toString('latin1'), expiresAtMs, contentType: undefined });
  return { isWritten, old: old === undefined ? undefined : Buffer.from(old, 'latin1') };
}

export function swapReply(command: string, { returnsOld }: Swap, { isWritten, old }: Swapped): Reply {
  if (returnsOld) return old?.toString('latin1') ?? null;
  if (command === 'setnx') return Number(isWritten);
  return isWritten ? ok : null;
}

function getdel(keys: Keyspace, [key]: Args): Reply {
  const text = stringOf(keys.get(key!));
  keys.put(key!, undefined);
  return text ?? null;
}

function getex(keys: Keyspace, [key, ...options]: Args): Reply {
  const { chosen, time } = optionsOf(options, { persist: 'expiry' });
  const item = keys.get(key!);
  if (stringOf(item) === undefined) return null;
  const expiresAtMs = time && expiryOf('getex', chosen.get('expiry')!, time, keys.nowMs);
  if (chosen.size > 0 && expiresAtMs !== item!.expiresAtMs) keys.change(key!, { expiresAtMs });
  return item!.latin1;
}

/** Returns the keys and values of MSET or MSETNX. If a key is named twice, its last value wins. */
export function pairsOf(command: string, args: Args): { readonly key: Buffer; readonly value: Buffer }[] {
  if (args.length % 2 !== 0) throw wrongCount(command);
  const all = new Map<string, { readonly key: Buffer; readonly value: Buffer }>();
  for (let i = 0; i < args.length; i += 2) all.set(args[i]!.toString('latin1'), { key: args[i]!, value: args[i + 1]! });
  return [...all.values()];
}

function mset(keys: Keyspace, all: ReturnType<typeof pairsOf>): Reply {
  // Read all keys first. In a script, an undeclared key then throws before any key has changed.
  for (const { key } of all) keys.get(key);
  for (const pair of all) swap(keys, { ...plainSet, ...pair });
  return ok;
}

function msetnx(keys: Keyspace, args: Args): Reply {
  const all = pairsOf('msetnx', args);
  if (all.some(({ key }) => keys.get(key) !== undefined)) return 0;
  mset(keys, all);
  return 1;
}

function append(keys: Keyspace, [key, tail]: Args): Reply {
  const latin1 = (stringOf(keys.get(key!)) ?? '') + tail!.toString('latin1');
  keys.change(key!, { latin1 });
  return latin1.length;
}

function setrange(keys: Keyspace, [key, offset, part]: Args): Reply {
  const at = Number(integerOf(offset!));
  if (at < 0) return new ErrorReply('ERR offset is out of range');
  const text = stringOf(keys.get(key!)) ?? '';
  if (part!.length === 0) return text.length;
  if (at > Math.max(text.length, resultBytesMax)) {
    return new ErrorReply('ERR string exceeds maximum allowed size (VALUE_BYTES_MAX)');
  }
  const latin1 = text.slice(0, at).padEnd(at, '\0') + part!.toString('latin1') + text.slice(at + part!.length);
  keys.change(key!, { latin1 });
  return latin1.length;
}

function negated(amount: bigint): bigint {
  if (!isInt64(-amount)) throw new ErrorReply('ERR decrement would overflow');
  return -amount;
}

export function add(keys: Keyspace, key: Buffer, amount: bigint): bigint {
  const sum = sumOf(integerOf(stringOf(keys.get(key)) ?? '0'), amount);
  keys.change(key, { latin1: String(sum) });
  return sum;
}

function incrbyfloat(keys: Keyspace, [key, amount]: Args): Reply {
  const latin1 = decimalText(decimalOf(stringOf(keys.get(key!)) ?? '0') + decimalOf(amount!.toString('latin1')));
  keys.change(key!, { latin1 });
  return latin1;
}
