import { BitacoraError } from '../../runtime/errors.ts';

/** How much of a table a watcher has seen. It means the same on every node. */
export interface WatchPosition {
  /** Identifies the topic, also among topics of the same name. */
  readonly topic: string;
  /** The last time at which the watcher had seen the whole topic, in milliseconds since the epoch. Every change that it has missed is newer. */
  readonly timeMs: number;
  /** By partition, the next offset that the watcher has not seen. */
  readonly seen: readonly number[];
  /** For each partition, the offset before which the watcher knows that Kafka has deleted the records. If this is undefined, all starts are 0. */
  readonly starts?: readonly number[] | undefined;
  /** The progress of a walk, which sends the watcher all keys in order. While it is set, `seen` applies only to the keys up to `walk.after`. */
  readonly walk?: Walk | undefined;
}

export interface Walk {
  /** The last key that was sent. It is empty before the first key. */
  readonly after: Buffer;
  /**
   * For the keys that the walk has yet to reach: the positions up to which the watcher has seen their changes. It is undefined if the watcher has seen none
   * of these keys.
   */
  readonly since: readonly number[] | undefined;
  /** The node's positions when it sent the last keys, if they are beyond `seen`. The next node must reach them first, or it would send older states. */
  readonly reached?: readonly number[] | undefined;
}

/** More partitions than any topic has. */
const partitionsMax = 100_000;
const separator = '~';

/**
 * Formats a position as text that is short enough for a header. Numbers are in base 36. The starts are appended to the time, where older nodes ignore them.
 */
export function formatWatchPosition({ topic, timeMs, seen, starts, walk }: WatchPosition): string {
  const time = starts === undefined ? timeMs.toString(36) : vectorText([timeMs, ...starts]);
  const fields = [topic, time, vectorText(seen)];
  if (walk !== undefined) fields.push(walk.after.toString('base64url'), vectorText(walk.since ?? []));
  if (walk?.reached !== undefined) fields.push(vectorText(walk.reached));
  return fields.join(separator);
}

/** Parses the text that `formatWatchPosition` makes. Throws `parameter_invalid` if it is malformed. */
export function parseWatchPosition(text: string): WatchPosition {
  const [topic = '', time = '', seen = '', after, since = '', reached, ...rest] = text.split(separator, 7);
  const isSound = /^[\w-]{1,64}$/.test(topic) && /^[\w-]*$/.test(after ?? '') && rest.length === 0;
  const [timeMs, ...starts] = vectorOf(time);
  const position = { topic, timeMs: timeMs!, seen: vectorOf(seen), ...(starts.length > 0 && { starts }) };
  if (!isSound) throw invalid();
  if (after === undefined) return position;
  const walk = {
    after: Buffer.from(after, 'base64url'),
    since: since === '' ? undefined : vectorOf(since),
    reached: reached === undefined ? undefined : vectorOf(reached),
  };
  return { ...position, walk };
}

/**
 * Returns the position with these starts. If it already has them, the same object is returned, because the cache of shared pages compares positions by
 * identity.
 */
export function withStarts(position: WatchPosition, starts: WatchPosition['starts']): WatchPosition {
  if (position.starts === starts) return position;
  const { topic, timeMs, seen, walk } = position;
  return { topic, timeMs, seen, starts, walk };
}

/** Cuts a client's position to the topic's number of partitions, because each change of a walk repeats the position. */
export function withinPartitions(position: WatchPosition, partitions: number): WatchPosition {
  const { seen, walk } = position;
  const cut = walk && {
    after: walk.after,
    since: walk.since?.slice(0, partitions),
    reached: walk.reached?.slice(0, partitions),
  };
  return { ...position, seen: seen.slice(0, partitions), walk: cut };
}

function vectorText(positions: readonly number[]): string {
  let text = '';
  for (let i = 0; i < positions.length; i += 1) text += `${i === 0 ? '' : '.'}${positions[i]!.toString(36)}`;
  return text;
}

function vectorOf(text: string): number[] {
  const parts = text.split('.', partitionsMax + 1);
  if (parts.length > partitionsMax) throw invalid();
  return parts.map((part) => {
    const position = /^[0-9a-z]{1,11}$/.test(part) ? Number.parseInt(part, 36) : Number.NaN;
    if (!Number.isSafeInteger(position)) throw invalid();
    return position;
  });
}

function invalid(): BitacoraError {
  return new BitacoraError('parameter_invalid', 'The position of a watch must be the id of one of its events.');
}
