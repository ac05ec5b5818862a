import { longOf } from './long-integers.ts';
import type { Machine } from './machine.ts';

const int32Max = 2 ** 31 - 1;

/**
 * Implements `math.random` and `math.randomseed`. A seed gives the same numbers as in Redis, which uses POSIX's
 * `lrand48`.
 */
export class Random {
  readonly #machine: Machine;
  /** The generator's 48-bit state, or undefined if the script has set no seed. */
  #bits: bigint | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Clears the seed, so that one script's seed does not determine the numbers of the next script. */
  forgetSeed(): void {
    this.#bits = undefined;
  }

  seed(state: number): number {
    this.#bits = (BigInt.asUintN(32, BigInt(this.#intAt(state, 1))) << 16n) | 0x330en;
    return 0;
  }

  draw(state: number): number {
    const machine = this.#machine;
    const fraction = this.#next();
    const count = machine.api.lua_gettop(state);
    if (count > 2) machine.raise(state, 'wrong number of arguments');
    const low = count === 2 ? this.#intAt(state, 1) : 1;
    const high = count > 0 ? this.#intAt(state, count) : 1;
    if (low > high) machine.raiseAbout(state, count, 'interval is empty');
    machine.api.lua_pushnumber(state, count === 0 ? fraction : Math.floor(fraction * (high - low + 1)) + low);
    return 1;
  }

  #next(): number {
    if (this.#bits === undefined) return Math.random();
    this.#bits = BigInt.asUintN(48, this.#bits * 0x5_deec_e66dn + 0xbn);
    return (Number(this.#bits >> 17n) % int32Max) / int32Max;
  }

  #intAt(state: number, index: number): number {
    return Number(BigInt.asIntN(32, longOf(this.#machine.api.luaL_checknumber(state, index))));
  }
}
