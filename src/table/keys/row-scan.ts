import { bytesTag } from '../../formats/sort-text.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import type { KeyRange, ScanPage, StoredValue } from '../../store/store.ts';
import type { Deadline } from '../consistency.ts';
import { pageEntriesMax, Scan, type ScanOptions } from '../read/scan.ts';
import { beginsWith } from '../view.ts';
import type { KeyFinder } from './key-finder.ts';

const pageBytesMax = 256 * 1024;
const passedPerTurn = 1_000;

/** Lists each row of this node's memory once, in its current spelling. */
export class RowScan extends Scan {
  readonly #finder: KeyFinder;
  #fetched: ScanPage | undefined;

  constructor(options: ScanOptions, finder: KeyFinder) {
    super(options);
    this.#finder = finder;
  }

  override async fetch(range: KeyRange, deadline?: Deadline): Promise<void> {
    const finder = this.#finder;
    const { byValue, after } = range;
    if (!byValue && !finder.haveSpellings) return;
    if (after !== undefined && byValue) await finder.values.prepare(after);
    await finder.whole(deadline);
    if (byValue) this.#fetched = await this.#pageByValue(range);
  }

  override page(range: KeyRange): ScanPage {
    if (range.byValue) return this.#fetched!;
    const { index } = this.#finder;
    const page = super.page(range);
    return index.respelled === 0
      ? page
      : { ...page, entries: page.entries.filter(([key]) => !index.isSuperseded(key)) };
  }

  /**
   * Returns a page of rows in the order of their decoded keys. It skips rows that are deleted or expired, and keys
   * whose bytes lack the range's prefix.
   *
   * Without a prefix, the page ends early after many skipped rows. With a prefix, skipped rows never end the page,
   * because its cursor or length would then reveal keys outside the prefix, which the client may have no right to see.
   */
  async #pageByValue(range: KeyRange): Promise<ScanPage> {
    const { store, clock } = this.options;
    const { index, values } = this.#finder;
    const { after, limit } = range;
    const prefix = range.prefix?.length ? range.prefix : undefined;
    const { version } = values;
    // Converts the bounds to the strings by which the index orders keys. The strings of undecodable keys begin with
    // `bytesTag`, and sort last. If only `from` is given, the range ends at `bytesTag`, to leave those keys out.
    const [from = '', to = range.from && bytesTag] = [range.from, range.to].map(
      (text) => text && (values.bound(text) ?? ''),
    );
    const last = after && index.placeOf(after);
    // Returns a string that sorts just after all index entries of the decoded key `value`. Five characters are enough,
    // because an entry is such a `value` plus four characters, and no `value` is a prefix of another.
    const behind = (value: string): string => `${value}\xff\xff\xff\xff\xff`;
    const entries: (readonly [Buffer, StoredValue])[] = [];
    let bytes = 0;
    let search: AsyncGenerator<void, string | undefined> | undefined;
    for (
      let next: string | undefined = last !== undefined && last >= from ? behind(last) : from;
      next !== undefined;
    ) {
      this.check();
      if (!index.isBuilt || values.version !== version) {
        throw new BitacoraError('scan_not_ready', 'The node is indexing its keys. Try again later.');
      }
      const rows = index.from(next);
      let leftOfTurn = passedPerTurn;
      next = undefined;
      for (const [value, [first]] of rows) {
        if (to !== undefined && value >= to) break;
        const isWanted = first !== undefined && (prefix === undefined || beginsWith(first.key, prefix));
        const found = isWanted ? store.view(first.key, () => clock.nowMs())?.copy(!range.keysOnly) : undefined;
        if (found !== undefined) {
          const { key } = first!;
          search = undefined;
          bytes += key.length + found.latin1.length;
          const isFull = entries.push([key, found]) >= Math.min(limit, pageEntriesMax) || bytes >= pageBytesMax;
          if (isFull) return { entries, after: key };
          continue;
        }
        leftOfTurn -= 1;
        if (leftOfTurn > 0) continue;
        if (prefix === undefined && first !== undefined) return { entries, after: first.key };
        next = behind(value);
        break;
      }
      if (next === undefined) break;
      await nextTurn();
      if (prefix === undefined) continue;
      // There are two ways to find the next row whose key has the prefix, and either can be slow. The loop above goes
      // through all rows, sorted by decoded key. `search` goes through all keys that have the prefix. Run them in
      // turns, and use the result of the one that finishes first.
      search ??= this.#firstFrom(next, prefix);
      const { done, value: first } = await search.next();
      if (!done) continue;
      search = undefined;
      if (first === undefined || first > next) next = first;
    }
    return { entries, after: undefined };
  }

  /**
   * Finds the first key from `start` on, in the order of decoded keys, whose bytes begin with `prefix`. Returns
   * undefined if there is none. `start` and the result are strings by which the key index sorts. The generator must
   * examine all keys with the prefix, and yields after each page of them.
   */
  async *#firstFrom(start: string, prefix: Buffer): AsyncGenerator<void, string | undefined> {
    let first: string | undefined;
    for await (const entries of new Scan(this.options).all({ prefix, keysOnly: true })) {
      for (const [key] of entries) {
        const place = this.#finder.index.placeOf(key);
        if (place >= start && (first === undefined || place < first)) first = place;
      }
      yield;
    }
    return first;
  }
}
