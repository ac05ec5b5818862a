// A watcher of a whole divided table is at one point for each group of partitions, because each holder lists its keys
// by itself. Once no group is in a walk, they are joined into the position that a whole table would give.

import { inPartitions, type WatchPart, type WatchPosition } from '../watch/watch-position.ts';

/** Returns the parts of a position. Partitions that were added since join the first part, with nothing seen. */
export function partsOf(position: WatchPosition, count: number): WatchPart[] {
  const known = Math.max(count, position.seen.findLastIndex((offset) => offset > 0) + 1);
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
  const joined = { topic, timeMs, seen, starts: starts.some((start) => start > 0) ? starts : undefined };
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
