import type { Copy } from '../../store/copies.ts';
import type { IsRemoved } from '../keys/key-finder.ts';
import type { HolderAnswer } from '../peers.ts';
import type { Change, ChangePage } from '../watch/change.ts';
import { parseWatchPosition, type WatchPart, type WatchPosition } from '../watch/watch-position.ts';
import { positionOf } from './watch-parts.ts';

/** Some partitions and the watcher's position in them. A new watcher has no position yet. */
export type Unbegun = Pick<WatchPart, 'partitions'> & { readonly position?: WatchPosition | undefined };

/** One holder's page for some partitions. `before` is where the watcher was in them. */
export interface Share {
  readonly before: Unbegun;
  readonly answer: Required<Pick<HolderAnswer, 'keys' | 'copies' | 'changes'>>;
}

/** A holder's change, with the watcher's position before and after it. */
export interface HeardChange extends Change {
  readonly before: WatchPosition;
  /** The parts of `position`. */
  readonly parts: readonly WatchPart[];
  /**
   * Whether the change is part of the first listing of all keys, so that the watcher has no earlier state of the key.
   */
  readonly isListed: boolean;
  /** Whether the record lies in a partition for which another holder was asked. */
  readonly isElsewhere: boolean;
}

export interface HeardPage extends ChangePage {
  readonly changes: readonly HeardChange[];
  /** The parts of `position`. */
  readonly parts: readonly WatchPart[];
}

/**
 * Concatenates the holders' pages. Each holder with changes gets an equal part of `limit`, so that a busy holder does
 * not delay the others.
 */
export function heardChanges(shares: readonly Share[], limit: number): HeardPage {
  let parts = shares.map(({ before, answer }) => ({ ...before, position: before.position ?? beginningOf(answer) }));
  const changes: HeardChange[] = [];
  let isCurrent = true;
  const busy = shares.filter(({ answer }) => answer.keys.length > 0).length;
  for (const [at, { before, answer }] of shares.entries()) {
    const { items, position, isCurrent: isPartCurrent } = answer.changes!;
    const count = Math.min(items.length, Math.ceil(limit / busy), limit - changes.length);
    const moveTo = (text: string): void => {
      parts = parts.with(at, { partitions: before.partitions, position: parseWatchPosition(text) });
    };
    for (const [i, { gone, isUnmatched = false, isIdle = false, position: text }] of items.slice(0, count).entries()) {
      const former = changes.at(-1)?.position ?? positionOf(parts);
      moveTo(text);
      const record = answer.copies[i]![0]!.found!;
      // The change is built field by field, because a spread is slow and a listing does this for every key.
      changes.push({
        key: answer.keys[i]!,
        record,
        gone,
        isUnmatched,
        isIdle,
        position: positionOf(parts),
        before: former,
        parts,
        isListed: isFirstWalk(parts[at]!.position),
        isElsewhere: !before.partitions.includes(record.partition),
      });
    }
    if (count === items.length) moveTo(position);
    isCurrent &&= count === items.length && isPartCurrent;
  }
  return { changes, position: positionOf(parts), parts, isCurrent };
}

/** Returns the position at which a holder began to list its keys, which is before the first key. */
function beginningOf({ changes }: Share['answer']): WatchPosition {
  const first = parseWatchPosition(changes!.items[0]?.position ?? changes!.position);
  if (changes!.items.length === 0) return first;
  return { ...first, walk: { after: undefined, since: undefined, reached: first.walk?.reached } };
}

export function isFirstWalk({ walk }: WatchPosition): boolean {
  return walk !== undefined && walk.since === undefined;
}

/** Whether a watcher at this position is beyond the record, so that no older record of its partition will follow. */
export function hasPassed(parts: readonly WatchPart[], record: Pick<Copy, 'partition' | 'offset'>): boolean {
  return record.offset < offsetIn(parts, 'seen', record.partition);
}

/** Returns a test for the records whose removal a watcher has been told of. A slower replica may still have them. */
export function removedAt({ parts }: Pick<HeardPage, 'parts'>): IsRemoved {
  return ({ partition, offset }) => offset < offsetIn(parts, 'starts', partition);
}

function offsetIn(parts: readonly WatchPart[], kind: 'seen' | 'starts', partition: number): number {
  const part = parts.find(({ partitions }) => partitions.includes(partition));
  return part?.position[kind]?.[part.partitions.indexOf(partition)] ?? 0;
}
