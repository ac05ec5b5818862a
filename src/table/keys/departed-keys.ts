import type { KeyValues } from '../../formats/key-values.ts';
import { type Holding, WorkingMemory } from '../../runtime/working-memory.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { Spelled } from '../index/spelled.ts';
import type { Basics } from '../parts.ts';
import type { RowText } from '../peers.ts';
import type { Departed, FormerSpellings } from '../watch/change.ts';

type Parts = Pick<Basics, 'store' | 'clock' | 'memory'>;

interface Finder {
  readonly index: KeyIndex;
  readonly values: KeyValues;
  readonly placesVersion: number;
}

/**
 * A request for changes decodes this many keys that memory still has. Decoding serves all later watchers, but takes
 * several times as long as a look at memory, so one that is far behind would block the node.
 */
const needlessDecodingsMax = 200;
/** The cache of places is emptied at this size, which is twice that of the list of removals, or after this time. */
const cacheBytesMax = 32 * 1024 * 1024;
const cacheLifeMs = 60_000;
/** A cached place takes about this much memory besides its characters. */
const placeBytes = 64;

/** Returns the decoded keys that the text may mean, in the order in which a look-up tries them. */
export function meaningsOf(values: KeyValues, { text, exactCount }: RowText): readonly string[] {
  const { exact, short } = values.meanings(text);
  return exactCount === undefined ? [...exact, ...short] : exact.slice(0, exactCount);
}

/** Tells watchers to which row a key belonged that has left memory, and so is no longer in the key index. */
export class DepartedKeys {
  readonly #finder: Finder;
  readonly #parts: Parts;
  /** Caches the keys' places in the index, because many watchers test the same keys. */
  #cache: { readonly version: number; readonly places: WeakMap<Departed, string>; cancelEnd(): void } | undefined;
  /** Counts each place until the cache is emptied, because nothing tells when a departed key is forgotten. */
  readonly #held: Holding;

  constructor(finder: Finder, parts: Parts) {
    this.#finder = finder;
    this.#parts = parts;
    this.#held = (parts.memory?.working.account ?? new WorkingMemory()).open('caches', {
      giveWay: () => this.#clear(),
    });
    parts.store.listeners.add({ cleared: () => this.#clear() });
  }

  /** Returns the departed spellings of the rows of `keys`, and of the rows that `named` may mean. */
  spellingsOf(keys: readonly Buffer[], named: RowText | undefined): FormerSpellings {
    const finder = this.#finder;
    let watched: { readonly version: number; readonly places: ReadonlySet<string> } | undefined;
    let decodingsLeft = needlessDecodingsMax;
    // A key that memory still has does not count. The watch names it by its bytes, unless the watcher may not see it.
    const isStored = ({ name }: Departed): boolean =>
      this.#parts.store.look(Buffer.from(name, 'latin1'), Number.POSITIVE_INFINITY) !== undefined;
    const has = (departed: Departed): boolean => {
      const version = finder.placesVersion;
      if (watched?.version !== version) {
        const meanings = named === undefined ? [] : meaningsOf(finder.values, named);
        watched = { version, places: new Set([...keys.map((key) => finder.index.placeOf(key)), ...meanings]) };
      }
      const place = this.#places.get(departed);
      if (place === undefined) decodingsLeft -= 1;
      if (place === undefined && decodingsLeft < 0 && isStored(departed)) return false;
      return watched.places.has(place ?? this.#placeOf(departed)) && !isStored(departed);
    };
    return { name: named === undefined ? '' : `${named.exactCount} ${named.text.toString('latin1')}`, has };
  }

  /** Returns the stored spellings of the key's row, the current one first. */
  heirsOf(departed: Departed): readonly Spelled[] {
    return this.#finder.index.spellings(this.#placeOf(departed));
  }

  get #places(): WeakMap<Departed, string> {
    const version = this.#finder.placesVersion;
    if (this.#cache?.version !== version || this.#held.bytes >= cacheBytesMax) this.#clear();
    this.#cache ??= {
      version,
      places: new WeakMap(),
      cancelEnd: this.#parts.clock.after(cacheLifeMs, () => this.#clear()),
    };
    return this.#cache.places;
  }

  #placeOf(departed: Departed): string {
    const places = this.#places;
    const known = places.get(departed);
    if (known !== undefined) return known;
    const decoded = this.#finder.index.placeOf(Buffer.from(departed.name, 'latin1'));
    // Copy the string, because V8 would keep all the pieces from which it was joined.
    const place = Buffer.from(decoded, 'latin1').toString('latin1');
    places.set(departed, place);
    this.#held.add(placeBytes + place.length);
    return place;
  }

  #clear(): void {
    this.#cache?.cancelEnd();
    this.#cache = undefined;
    this.#held.release();
  }
}
