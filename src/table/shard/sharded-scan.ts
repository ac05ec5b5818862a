import type { KeyRange, ScanPage } from '../../store/store.ts';
import { type Consistency, timed } from '../consistency.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import { pageEntriesMax, Scan, type ScanOptions } from '../read/scan.ts';
import { beginsWith } from '../view.ts';
import { mergePages, type ShardParts, ShardSession } from './sharded-reads.ts';

/**
 * A scan of a sharded table. It collects each page's keys from nodes that together keep all partitions. Then it reads
 * each key, because the key may have a newer record at another node.
 */
export class ShardedScan extends Scan {
  readonly #session: ShardSession;
  /**
   * Returns the consistency with a new deadline. Each page gets its own, because a scan may last longer than one
   * request.
   */
  readonly #begin: () => Consistency;
  /** This is undefined if keys are plain bytes. */
  readonly #finder: KeyFinder | undefined;
  #page: ScanPage | undefined;

  constructor(parts: ScanOptions & ShardParts, consistency: Consistency, finder: KeyFinder | undefined) {
    super(parts);
    this.#session = new ShardSession(parts, consistency);
    this.#begin = () => timed({ ...consistency, deadline: undefined }, parts);
    this.#finder = finder;
  }

  override get positions(): readonly number[] {
    return this.#session.positions;
  }

  override page(): ScanPage {
    return this.#page!;
  }

  override async fetch(range: KeyRange): Promise<void> {
    const session = this.#session;
    const finder = this.#finder;
    const consistency = this.#begin();
    session.deadline = consistency.deadline;
    let { keys, after } = await this.#keysIn({ ...range, limit: Math.min(range.limit, pageEntriesMax) }, consistency);
    if (finder?.haveSpellings) {
      const spellings = await finder.spellingsEverywhere(keys, session.consistency);
      const counting = keys.map((key, i) => spellings[i]![0]?.key ?? key);
      const { prefix = Buffer.alloc(0) } = range;
      keys = range.byValue
        ? counting.filter((key) => beginsWith(key, prefix))
        : keys.filter((key, i) => key.equals(counting[i]!));
    }
    // Values are read even if the caller wants only keys, because an entry's metadata comes with its value.
    const values = await session.values(keys);
    this.#page = { entries: values.flatMap((found, i) => (found ? [[keys[i]!, found] as const] : [])), after };
  }

  async #keysIn(range: KeyRange, consistency: Consistency): Promise<{ keys: Buffer[]; after: Buffer | undefined }> {
    const finder = range.byValue ? this.#finder : undefined;
    // Throw here if a bound is invalid. Other nodes would only report that they cannot answer, and the client would not
    // learn why.
    for (const text of [range.from, range.to]) if (text !== undefined) finder?.values.bound(text);
    const version = finder?.placesVersion;
    const orders = finder?.values.orders.all;
    const shares = await this.#session.ask({ consistency }, (send) =>
      send({ kind: 'range', range, orders, example: finder?.values.example }),
    );
    for (const { answer } of shares) finder?.index.learn(answer.orders ?? []);
    const keys = shares.flatMap(({ answer }) => answer.keys);
    const both = [...keys, ...shares.flatMap(({ answer }) => answer.after ?? [])];
    const texts = await finder?.placesOf(both);
    // This node has just learned from the answers how the other nodes' keys are encoded, and in which order their
    // fields are compared. If that has changed how it sorts keys, `placesVersion` has changed too. The nodes may then
    // have sorted their pages differently, so ask them again.
    if (version !== finder?.placesVersion) return this.#keysIn(range, consistency);
    const placed = both.map((key, i) => ({ key, text: texts?.[i] ?? key.toString('latin1') }));
    const distinct = new Map(placed.slice(0, keys.length).map((each) => [each.text, each]));
    const { items, end } = mergePages([...distinct.values()], placed.slice(keys.length), range.limit);
    return { keys: items.map(({ key }) => key), after: end?.key };
  }
}
