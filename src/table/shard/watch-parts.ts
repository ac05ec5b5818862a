// A watcher of a whole divided table has a separate position for each group of partitions, called a part, because each
// holder lists its keys independently. Once no part is listing keys any more, the parts are joined into one position,
// like that of an undivided table.

import { type AgeCursor, endsOf, inPartitions, type WatchPart, type WatchPosition } from '../watch/watch-position.ts';

/**
 * Splits a position into its parts. Partitions that were added to the topic later join the first part, at offset 0. The
 * parts have more than `count` partitions if the position names more.
 */
export function partsOf(position: WatchPosition, count: number): WatchPart[] {
  const countIn = (offsets: readonly number[]): number => offsets.findLastIndex((offset) => offset > 0) + 1;
  const known = Math.max(count, countIn(position.seen), countIn(endsOf(position.ahead)));
  const all = Array.from({ length: known }, (_, partition) => partition);
  if (position.parts === undefined) return [{ partitions: all, position: inPartitions(position, all) }];
  const [first, ...others] = position.parts;
  const listed = new Set(position.parts.flatMap(({ partitions }) => partitions));
  const partitions = [...first!.partitions, ...all.filter((partition) => !listed.has(partition))];
  const padded = inPartitions(first!.position, [...partitions.keys()]);
  return [{ partitions, position: padded }, ...others];
}

/** Returns the position of some of a part's partitions. */
export function narrowedTo({ partitions, position }: WatchPart, some: readonly number[]): WatchPosition {
  const places = new Map(partitions.map((partition, i) => [partition, i]));
  const chosen = some.map((partition) => places.get(partition)!);
  return inPartitions(position, chosen);
}

export function positionOf(parts: readonly WatchPart[]): WatchPosition {
  const { topic } = parts[0]!.position;
  const timeMs = Math.min(...parts.map(({ position }) => position.timeMs));
  const isSettled = ({ position }: WatchPart): boolean => position.walk === undefined;
  const settled = parts.filter(isSettled);
  const partitions = settled.flatMap((part) => part.partitions);
  const positions = settled.map(({ position }) => position);
  const starts = positions.flatMap((each) => each.seen.map((_, i) => each.starts?.[i] ?? 0));
  const seen = positions.flatMap((each) => each.seen);
  const cursors = (name: keyof AgeCursor): number[] =>
    positions.flatMap((each) => each.seen.map((_, i) => each.aged?.[name][i] ?? 0));
  const aged = positions.some((each) => each.aged) && {
    aged: { timesMs: cursors('timesMs'), offsets: cursors('offsets') },
  };
  const joined = { topic, timeMs, seen, starts: starts.some((start) => start > 0) ? starts : undefined, ...aged };
  const others = parts.filter((part) => !isSettled(part));
  if (others.length > 0) {
    return {
      topic,
      timeMs,
      seen: [],
      parts: [...(settled.length > 0 ? [{ partitions, position: joined }] : []), ...others],
    };
  }
  const count = partitions.reduce((most, partition) => Math.max(most, partition + 1), 0);
  return narrowedTo({ partitions, position: joined }, [...Array(count).keys()]);
}
