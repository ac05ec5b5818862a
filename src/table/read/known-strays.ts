import { getOrAdd } from '../../runtime/maps.ts';
import type { Homes } from '../homes.ts';
import type { Holder } from '../peers.ts';
import { strayMarks } from '../stray-keys.ts';

interface KnownStraysOptions {
  readonly homes: Pick<Homes, 'strayMark' | 'strays'>;
  partitions(): number;
  others(): readonly Holder[];
  /** Asks the holder for its list of stray keys. Resolves with undefined if no list arrives, and never rejects. */
  fetch(holder: Holder): Promise<{ readonly mark: string; readonly keys: readonly Buffer[] } | undefined>;
}

const none: ReadonlySet<string> = new Set();

/**
 * Joins all nodes' lists of stray keys, which are keys that lie outside their home partitions. A node's health report
 * has only a *mark*, a short text that identifies its current list. The keys are fetched when the mark changes.
 */
export class KnownStrays {
  readonly #options: KnownStraysOptions;
  /** The latest list of each holder, by the holder's id. */
  readonly #lists = new Map<string, { readonly mark: string; readonly keys: readonly string[] }>();
  /**
   * The mark in each holder's latest answer, by the holder's id. It overrides `reported`, the mark in the holder's
   * health report at that time, until a health report has a different mark.
   */
  readonly #heard = new Map<string, { readonly mark: string; readonly reported: string }>();
  readonly #fetching = new Map<string, Promise<void>>();
  #joined: { others: readonly Holder[]; own: string; keys: ReadonlySet<string> | undefined } | undefined;

  constructor(options: KnownStraysOptions) {
    this.#options = options;
  }

  /**
   * The keys that may lie outside their homes, with one character for each byte. It is undefined if any key may, and
   * while a list is being fetched.
   */
  get keys(): ReadonlySet<string> | undefined {
    const { homes, partitions } = this.#options;
    const own = homes.strayMark(partitions());
    if (own === strayMarks.any) return undefined;
    const others = this.#options.others();
    if (this.#joined?.others !== others || this.#joined.own !== own) {
      this.#joined = { others, own, keys: this.#join(others) };
    }
    return this.#joined.keys;
  }

  /** Returns `keys` once the lists that are being fetched have arrived. */
  async listed(): Promise<ReadonlySet<string> | undefined> {
    if (this.keys === undefined) await Promise.all(this.#fetching.values());
    return this.keys;
  }

  /**
   * Notes the mark in a holder's answer. It may be up to two seconds newer than the mark in the holder's health report.
   */
  hear(holder: Holder, mark: string): void {
    if (mark === this.#markOf(holder)) return;
    this.#heard.set(holder.id, { mark, reported: holder.strayMark });
    this.#joined = undefined;
  }

  #markOf({ id, strayMark }: Holder): string {
    const heard = this.#heard.get(id);
    return heard?.reported === strayMark ? heard.mark : strayMark;
  }

  #join(others: readonly Holder[]): ReadonlySet<string> | undefined {
    for (const id of this.#lists.keys()) if (!others.some((holder) => holder.id === id)) this.#lists.delete(id);
    for (const [id, { reported }] of this.#heard) {
      if (!others.some((holder) => holder.id === id && holder.strayMark === reported)) this.#heard.delete(id);
    }
    const listing = others.filter((holder) => this.#markOf(holder) !== strayMarks.none);
    if (listing.some((holder) => this.#markOf(holder) === strayMarks.any)) return undefined;
    const lacking = listing.filter((holder) => this.#lists.get(holder.id)?.mark !== this.#markOf(holder));
    for (const holder of lacking) {
      if (!holder.isLeftAlone) getOrAdd(this.#fetching, holder.id, () => this.#fetch(holder));
    }
    if (lacking.length > 0) return undefined;
    const keys = [...this.#options.homes.strays.keys, ...listing.flatMap(({ id }) => this.#lists.get(id)!.keys)];
    return keys.length === 0 ? none : new Set(keys);
  }

  /** Fetches and stores a holder's list. If that fails, it is tried again after the next health report of any node. */
  async #fetch(holder: Holder): Promise<void> {
    const list = await this.#options.fetch(holder);
    this.#fetching.delete(holder.id);
    if (list === undefined) return;
    this.#lists.set(holder.id, { mark: list.mark, keys: list.keys.map((key) => key.toString('latin1')) });
    this.hear(holder, list.mark);
    this.#joined = undefined;
  }
}
