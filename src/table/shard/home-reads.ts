import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { type Consistency, sessionOf } from '../consistency.ts';
import type { Reading } from '../peers.ts';
import { questionBytesMax } from '../read/key-questions.ts';
import { readShards, type ShardParts } from './sharded-reads.ts';

type Result = Reading | BitacoraError;

/** The keys that go to one holder at the end of this turn of the event loop. */
interface Round {
  readonly keys: Buffer[];
  bytes: number;
  ageMs: number;
  readonly results: Promise<readonly Result[]>;
}

/**
 * The most bytes of values that a round fetches, so that one response is enough. A read whose values do not fit asks
 * again in a request of its own.
 */
const roundValueBytesMax = 1024 * 1024;
const roundKeysMax = 1_000;

/**
 * Reads keys whose homes other nodes keep. All reads of one turn share one request to each holder. A read joins only a
 * round that has not been sent, because an earlier answer may lack a write that the reader knows of.
 */
export class HomeReads {
  readonly #parts: ShardParts;
  /** The round that has not been sent yet, for each holder's id. */
  readonly #rounds = new Map<string, Round>();

  constructor(parts: ShardParts) {
    this.#parts = parts;
  }

  /**
   * Reads the keys at the level `local` or `session`. `homes` has the home of each key. No key may lie outside its
   * home.
   */
  async read(
    keys: readonly Buffer[],
    homes: readonly number[],
    consistency: Consistency,
    valueBytesMax: number,
  ): Promise<readonly Result[]> {
    const { holders } = this.#parts;
    const first = holders.preferred(homes[0]!)?.id;
    const ids = homes.map((home) => (home === homes[0] ? first : holders.preferred(home)?.id));
    if (ids.every((id) => id === first)) return this.#readAt(first, keys, consistency, valueBytesMax);
    const results = new Array<Result>(keys.length);
    const readPart = async (id: string | undefined): Promise<void> => {
      const places = [...ids.keys()].filter((i) => ids[i] === id);
      const own = places.map((i) => keys[i]!);
      for (const [i, result] of (await this.#readAt(id, own, consistency, valueBytesMax)).entries()) {
        results[places[i]!] = result;
      }
    };
    await Promise.all([...new Set(ids)].map(readPart));
    return results;
  }

  /**
   * Reads the keys from the holder `id`, in a shared round if possible. A round does not wait for a session's
   * positions, because one client's wrong position would delay all. A read whose answer is too old asks again alone.
   */
  async #readAt(
    id: string | undefined,
    keys: readonly Buffer[],
    consistency: Consistency,
    valueBytesMax: number,
  ): Promise<readonly Result[]> {
    const bytes = keys.reduce((sum, { length }) => sum + length, 0);
    const mayJoin = id !== undefined && valueBytesMax > 0 && keys.length <= roundKeysMax && bytes <= questionBytesMax;
    if (mayJoin) {
      const round = this.#roundFor(id, keys.length, bytes);
      const from = round.keys.length;
      round.keys.push(...keys);
      round.bytes += bytes;
      const results = (await round.results).slice(from, from + keys.length);
      const seen = sessionOf(consistency);
      const suffices = (result: Result): boolean =>
        result instanceof BitacoraError
          ? seen === undefined && !hasCode(result, 'answer_too_large')
          : result.position >= (seen?.get(result.partition) ?? 0);
      if (results.every(suffices)) {
        consistency.age?.note(round.ageMs);
        return results;
      }
    }
    return readShards(this.#parts, keys, consistency, valueBytesMax);
  }

  #roundFor(id: string, count: number, bytes: number): Round {
    const open = this.#rounds.get(id);
    if (open && open.keys.length + count <= roundKeysMax && open.bytes + bytes <= questionBytesMax) return open;
    const note = (ageMs: number): void => {
      round.ageMs = Math.max(round.ageMs, ageMs);
    };
    const results = new Promise((resolve) => setImmediate(resolve)).then(() => {
      if (this.#rounds.get(id) === round) this.#rounds.delete(id);
      return readShards(this.#parts, round.keys, { level: 'local', age: { note } }, roundValueBytesMax);
    });
    const round: Round = { keys: [], bytes: 0, ageMs: 0, results };
    this.#rounds.set(id, round);
    return round;
  }
}
