import { type Machine, types } from './machine.ts';

// C's `long` has 64 bits in Redis, but 32 in WebAssembly. These wrappers correct the functions of Lua's library that
// use a `long`.

/**
 * A wrapper for a function of Lua's library. It calls `original` to run the real function on the same stack, so error
 * messages stay the same. The wrapper and `original` both return the number of results.
 */
type Wrapper = (machine: Machine, state: number, original: () => number) => number;

const int32Max = 2 ** 31 - 1;
const uint64Max = 2n ** 64n - 1n;
const conversion = /%(?:%|([-+ #0]{0,5})([1-9]\d?)?(?:\.(\d{0,2}))?([^-+ #0]))?/g;
const radixes: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

export const wrappers: readonly (readonly [library: string, name: string, wrapper: Wrapper])[] = [
  ['_G', 'tonumber', tonumber],
  ['string', 'format', format],
  ['string', 'sub', withPositions(2, 3)],
  ['string', 'byte', withPositions(2, 3)],
  ['string', 'find', withPositions(3)],
  ['string', 'match', withPositions(3)],
];

/** Converts a number to a 64-bit `long`, as C does on the processors that Redis mostly runs on. */
export function longOf(number: number): bigint {
  return Math.abs(number) < 2 ** 63 ? BigInt(Math.trunc(number)) : -(2n ** 63n);
}

function unsignedLongOf(number: number): bigint {
  if (number >= 2 ** 64) return 0n;
  return number >= 2 ** 63 ? BigInt(number) : BigInt.asUintN(64, longOf(number));
}

/**
 * Returns a wrapper that clamps the arguments at `indexes`, which are positions in a string, to 32 bits. No string is
 * that long, so results do not change.
 */
function withPositions(...indexes: readonly number[]): Wrapper {
  return ({ api }, state, original) => {
    for (const index of indexes) {
      const position = api.lua_tonumber(state, index);
      if (Math.abs(position) <= int32Max) continue;
      api.lua_pushnumber(state, longOf(position) > 0n ? int32Max : -int32Max);
      api.lua_replace(state, index);
    }
    return original();
  };
}

function tonumber(machine: Machine, state: number, original: () => number): number {
  const { api } = machine;
  const base = Math.trunc(api.lua_tonumber(state, 2));
  original();
  if (base === 0 || base === 10 || api.lua_type(state, -1) !== types.number) return 1;
  const parts = (base === 16 ? /(-?)\+?(?:0x)?0*(\w{0,65})/iy : /(-?)\+?0*(\w{0,65})/y).exec(
    machine.textAt(state, 1).trimStart(),
  )!;
  const size = [...parts[2]!].reduce((sum, digit) => sum * BigInt(base) + BigInt(Number.parseInt(digit, 36)), 0n);
  api.lua_pushnumber(state, Number(size > uint64Max ? uint64Max : BigInt.asUintN(64, parts[1] ? -size : size)));
  return 1;
}

/**
 * Wraps Lua's `string.format`, which handles only 32-bit integers in WebAssembly, so that it handles 64 bits as in
 * Redis. If an integer argument is negative or at least 2^31, the wrapper formats it itself, and changes its specifier,
 * such as `%d`, to `%s`.
 */
function format(machine: Machine, state: number, original: () => number): number {
  const { api } = machine;
  if (api.lua_type(state, 1) !== types.string) return original();
  const template = machine.textAt(state, 1);
  let changed = '';
  let copied = 0;
  let index = 1;
  for (const match of template.matchAll(conversion)) {
    machine.checkTime();
    const [whole, flags = '', width = '', precision, letter] = match;
    // Stop at a format specifier that is malformed (the pattern then matches only the `%`), or for which no argument is
    // left. The original `string.format`, which is called afterwards, reports the error.
    if (whole === '%' || index >= api.lua_gettop(state)) break;
    if (letter === undefined) continue;
    index += 1;
    if (!Object.hasOwn(radixes, letter)) continue;
    const number = api.lua_tonumber(state, index);
    if (number >= 0 && number <= int32Max) continue;
    machine.pushText(state, integerText(number, flags, Number(width), precision, letter));
    api.lua_replace(state, index);
    changed += `${template.slice(copied, match.index)}%s`;
    copied = match.index + whole.length;
  }
  if (copied > 0) {
    machine.pushText(state, changed + template.slice(copied));
    api.lua_replace(state, 1);
  }
  return original();
}

/** Formats a 64-bit integer as C's `printf` does. */
function integerText(
  number: number,
  flags: string,
  width: number,
  precision: string | undefined,
  letter: string,
): string {
  const isSigned = letter === 'd' || letter === 'i';
  const value = isSigned ? longOf(number) : unsignedLongOf(number);
  const significant = value === 0n ? '' : (value < 0n ? -value : value).toString(radixes[letter]);
  let digits = significant.padStart(Number(precision ?? 1), '0');
  let prefix = '';
  if (isSigned) prefix = value < 0n ? '-' : (['+', ' '].find((flag) => flags.includes(flag)) ?? '');
  else if (flags.includes('#') && letter === 'o') digits = digits.replace(/^0?/, '0');
  else if (flags.includes('#') && letter !== 'u' && value !== 0n) prefix = '0x';
  const isLeft = flags.includes('-');
  if (flags.includes('0') && !isLeft && precision === undefined) digits = digits.padStart(width - prefix.length, '0');
  const text = letter === 'X' ? (prefix + digits).toUpperCase() : prefix + digits;
  return isLeft ? text.padEnd(width) : text.padStart(width);
}
