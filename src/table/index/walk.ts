import type { ClosedEntry } from '../../store/entry-layout.ts';
import type { Rows } from '../../store/rows.ts';
import { hasPrefix, type View } from '../view.ts';

/**
 * A resumable iteration over the row ids that a query has to examine. The function calls `examine` for each id, and
 * pauses when `examine` returns false. Call it again to continue. It returns true once no id is left.
 *
 * Ids may come in any order, may repeat, and may have no row. Rows that change or are added during the iteration may be
 * missed, so the query tracks such rows separately.
 *
 * An index may pass `first`, the row's first sort field as an order-preserving string, so that the query need not
 * decode the row. It does so only if it knows that the row matches, and the sort needs no other field.
 */
export type Walk = (examine: (id: number, first?: string) => boolean) => boolean;

export function chained(walks: readonly Walk[]): Walk {
  if (walks.length === 1) return walks[0]!;
  let done = 0;
  return (examine) => {
    for (; done < walks.length; done += 1) if (!walks[done]!(examine)) return false;
    return true;
  };
}

/** Walks the ids that the collection has now. */
export function listWalk(ids: Iterable<number>): Walk {
  const left = [...ids];
  return (examine) => {
    while (left.length > 0) if (!examine(left.pop()!)) return false;
    return true;
  };
}

/** Walks all ids in order. That is fast, because the entries of neighboring ids mostly lie side by side in memory. */
export function idWalk(rows: Rows): Walk {
  let next = 0;
  return (examine) => {
    while (next < rows.idEnd) if (!examine(next++)) return false;
    return true;
  };
}

/** Walks the ids of the keys that have one of the view's prefixes, in key order, starting at the key `first`. */
export function keyWalk(rows: Rows, { prefixes }: View, first?: Buffer, hasEnough?: (id: number) => boolean): Walk {
  const walkOf = (prefix: Buffer): Walk => {
    let from = first !== undefined && first.compare(prefix) > 0 ? first : prefix;
    return (examine) => {
      for (const id of rows.idsFrom(from)) {
        if (hasEnough?.(id) || (prefix.length > 0 && !hasPrefix(rows.entryOf(id)!, prefix))) break;
        if (examine(id)) continue;
        from = Buffer.from(`${rows.entryOf(id)!.keyText}\0`, 'latin1');
        return false;
      }
      return true;
    };
  };
  return chained(prefixes.map(walkOf));
}

export function compareKey({ chunk: { bytes }, keyStart, keyEnd }: ClosedEntry, text: string): number {
  return compare(bytes, keyStart, keyEnd, text);
}

/** Compares bytes with a text that has one character for each byte. */
export function compare(bytes: Buffer, start: number, end: number, text: string): number {
  const length = Math.min(end - start, text.length);
  for (let i = 0; i < length; i += 1) {
    if (bytes[start + i] !== text.charCodeAt(i)) return bytes[start + i]! - text.charCodeAt(i);
  }
  return end - start - text.length;
}
