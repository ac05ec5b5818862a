import { BitacoraError, orThrow } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { StoredValue } from '../../store/store.ts';
import { type AgeNotes, type Consistency, type Deadline, sessionOf } from '../consistency.ts';
import type { HolderAnswer, Reading } from '../peers.ts';
import { firstPartitions, type Holders, type HoldersOptions } from '../read/holders.ts';
import { latestAmong, type Send } from '../read/key-questions.ts';

export type ShardParts = HoldersOptions & { readonly holders: Holders };

/**
 * Reads each key at the nodes that may have records of it. `count` is the number of partitions of the topic. With
 * `avoidsTorn`, a key gets an error if only nodes whose memory may be torn keep it.
 */
export async function readShards(
  parts: ShardParts,
  keys: readonly Buffer[],
  consistency: Consistency,
  valueBytesMax = Number.POSITIVE_INFINITY,
  { count = parts.replica.partitions ?? 0, avoidsTorn = false } = {},
): Promise<(Reading | BitacoraError)[]> {
  const { holders, homes } = parts;
  const all = keys.map((key) => homes.of(key, count));
  const areAtHome = count === parts.replica.partitions && holders.areAtHome(keys, consistency.level === 'linearizable');
  const only = areAtHome ? all : undefined;
  // A client may have seen partitions that this node does not know yet.
  const seen = sessionOf(consistency)?.keys() ?? [];
  const partitions = [...new Set(only ?? [...firstPartitions(count), ...seen])];
  const held = await holders.copies(keys, { partitions, homes: only, consistency, valueBytesMax, avoidsTorn });
  if (held.partitions > count) {
    return readShards(parts, keys, consistency, valueBytesMax, { count: held.partitions, avoidsTorn });
  }
  return held.copies.map((copies, i) => {
    if (copies instanceof BitacoraError) return copies;
    const { partition, found } = latestAmong(copies, all[i]!);
    const { position, isOwn } = held.places.get(partition) ?? { position: 0, isOwn: false };
    const reading = { partition, position, found, source: isOwn ? 'log' : 'peer' } as const;
    return held.mayBeTorn ? { ...reading, mayBeTorn: true } : reading;
  });
}

/**
 * Sends the successive requests of one scan or query to other nodes. It remembers the positions that their answers had,
 * so that no later request sees an older state.
 */
export class ShardSession {
  deadline: Deadline | undefined;
  readonly #parts: ShardParts;
  readonly #age: AgeNotes | undefined;
  readonly #positions = new Map<number, number>();

  constructor(parts: ShardParts, { deadline, age }: Consistency) {
    this.#age = age;
    this.#parts = parts;
    this.deadline = deadline;
  }

  get positions(): readonly number[] {
    return this.#parts.holders.all.map((partition) => this.#positions.get(partition) ?? 0);
  }

  get consistency(): Consistency {
    return { level: 'session', positions: this.#positions, deadline: this.deadline, age: this.#age };
  }

  /** Asks nodes that together keep all partitions. Rejects unless each partition has an answer. */
  async ask(how: Parameters<Holders['ask']>[1], ask: (send: Send) => ReturnType<Send>): Promise<Answered[]> {
    const { holders } = this.#parts;
    return (await holders.ask<HolderAnswer>(holders.all, how, ask)).map(({ partitions, answer }) => {
      const sound = orThrow(answer);
      for (const [i, position] of sound.positions.entries()) raisePosition(this.#positions, partitions[i]!, position);
      return { partitions, answer: sound };
    });
  }

  /** Returns the latest value of each key across all partitions. */
  async values(keys: readonly Buffer[], valueBytesMax?: number): Promise<(StoredValue | undefined)[]> {
    return (await readShards(this.#parts, keys, this.consistency, valueBytesMax)).map((reading) => {
      const { partition, position, found } = orThrow(reading);
      raisePosition(this.#positions, partition, position);
      return found;
    });
  }
}

type Answered = { readonly partitions: readonly number[]; readonly answer: HolderAnswer };

/**
 * Merges the pages of several nodes into one, ordered by `text`. `ends` lists where the pages end, for those nodes that
 * have further pages.
 */
export function mergePages<T extends { readonly text: string }, End extends { readonly text: string }>(
  items: readonly T[],
  ends: readonly End[],
  limit: number,
): { readonly items: readonly T[]; readonly end: T | End | undefined } {
  const byText = (a: T | End, b: T | End): number => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0);
  const sorted = items.toSorted(byText);
  // End the merged page at the earliest point at which any node's page ends. That node may have further keys that were
  // not fetched yet, so the merged list could have gaps beyond that point.
  const [end] = [...ends, ...(sorted.length > limit ? [sorted[limit - 1]!] : [])].sort(byText);
  return { items: sorted.filter(({ text }) => end === undefined || text <= end.text), end };
}
