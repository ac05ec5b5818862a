import { BitacoraError } from '../../runtime/errors.ts';
import { raisePosition } from '../../runtime/positions.ts';
import type { KeyRange, ScanPage } from '../../store/store.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import type { Consistency, Reading } from '../peers.ts';
import { pageEntriesMax, Scan, type ScanOptions } from '../read/scan.ts';
import { beginsWith } from '../view.ts';
import { firstPartitions, type Holders } from './holders.ts';

interface ShardedScanParts extends ScanOptions {
  readonly holders: Holders;
}

interface ShardedScanOptions {
  readonly consistency: Consistency;
  /** undefined: keys are bytes. */
  readonly finder: KeyFinder | undefined;
  read(keys: readonly Buffer[], consistency: Consistency): Promise<(Reading | BitacoraError)[]>;
}

/** Finds the keys of each page at nodes that keep all partitions, then reads each key, because it may have newer records elsewhere. */
export class ShardedScan extends Scan {
  readonly #table: ShardedScanParts;
  readonly #options: ShardedScanOptions;
  readonly #positions = new Map<number, number>();
  #page: ScanPage | undefined;

  constructor(table: ShardedScanParts, options: ShardedScanOptions) {
    super(table);
    this.#table = table;
    this.#options = options;
  }

  override get positions(): readonly number[] {
    return firstPartitions(this.#table.replica.partitions ?? 0).map((partition) => this.#positions.get(partition) ?? 0);
  }

  override page(): ScanPage {
    return this.#page!;
  }

  override async fetch(range: KeyRange): Promise<void> {
    const { read, finder } = this.#options;
    const { keys: found, after } = await this.#keysIn({ ...range, limit: Math.min(range.limit, pageEntriesMax) });
    let keys = found;
    if (finder?.haveSpellings) {
      const spellings = await finder.spellingsEverywhere(found, { level: 'session', positions: this.#positions });
      const counting = found.map((key, i) => spellings[i]![0]?.key ?? key);
      const { prefix = Buffer.alloc(0) } = range;
      keys = range.byValue
        ? counting.filter((key) => beginsWith(key, prefix))
        : found.filter((key, i) => key.equals(counting[i]!));
    }
    // Also if the caller wants keys only: the rest of an entry comes with its value.
    const readings = await read(keys, { level: 'session', positions: this.#positions });
    const entries = readings.flatMap((reading, i) => {
      if (reading instanceof BitacoraError) throw reading;
      const { partition, position, found } = reading;
      raisePosition(this.#positions, partition, position);
      return found === undefined ? [] : [[keys[i]!, found] as const];
    });
    this.#page = { entries, after };
  }

  /** Merges the pages of the nodes. */
  async #keysIn(range: KeyRange): Promise<{ readonly keys: readonly Buffer[]; readonly after: Buffer | undefined }> {
    const { holders, replica } = this.#table;
    const finder = range.byValue ? this.#options.finder : undefined;
    // Other nodes could only say that they cannot answer.
    for (const text of [range.from, range.to]) if (text !== undefined) finder?.values.bound(text);
    const { version, all: orders } = finder?.values.orders ?? {};
    const shares = await holders.ask(firstPartitions(replica.partitions ?? 0), this.#options, (send) =>
      send({ range, orders, example: finder?.values.example }),
    );
    const [all, ends]: [Buffer[], Buffer[]] = [[], []];
    for (const { partitions, answer } of shares) {
      if (answer instanceof BitacoraError) throw answer;
      for (const [i, position] of answer.positions.entries()) raisePosition(this.#positions, partitions[i]!, position);
      finder?.index.learn(answer.orders ?? []);
      all.push(...answer.keys);
      if (answer.after !== undefined) ends.push(answer.after);
    }
    const both = [...all, ...ends];
    const places = (await finder?.placesOf(both)) ?? both.map((key) => key.toString('latin1'));
    // The nodes have compared fields in different orders.
    if (version !== finder?.values.orders.version) return this.#keysIn(range);
    const byPlace = new Map(both.map((key, i) => [places[i]!, key]));
    // Beyond the first end of a node's page, its keys would be missing.
    const [end] = places.slice(all.length).sort();
    const known = [...new Set(places.slice(0, all.length))].filter((place) => end === undefined || place <= end).sort();
    const last = known.length > range.limit ? known[range.limit - 1] : end;
    return {
      keys: known.slice(0, range.limit).map((place) => byPlace.get(place)!),
      after: last === undefined ? undefined : byPlace.get(last),
    };
  }
}
