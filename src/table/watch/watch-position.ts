import { BitacoraError } from '../../runtime/errors.ts';

/** How much of a table a watcher has seen. It means the same on every node. */
export interface WatchPosition {
  /** Identifies the topic, also among topics of the same name. */
  readonly topic: string;
  /** When the watcher had seen the whole topic, in milliseconds since the epoch. Everything that it has missed is younger. */
  readonly timeMs: number;
  /** By partition, the next offset that the watcher has not seen. */
  readonly seen: readonly number[];
  /** By partition: the watcher knows that Kafka has deleted the records before this offset. undefined: 0 for all. */
  readonly starts?: readonly number[] | undefined;
  /** Set while the watcher gets all keys in order. `seen` then holds only for keys up to `after`. */
  readonly walk?: Walk | undefined;
}

export interface Walk {
  /** The last key sent; empty: none yet. */
  readonly after: Buffer;
  /** What the watcher has seen of the keys after `after`; undefined: nothing. */
  readonly since: readonly number[] | undefined;
  /** Where the node was when it sent the last keys, if that is beyond `seen`. A node that has not got there would send older states. */
  readonly reached?: readonly number[] | undefined;
}

/** More partitions than any topic has. */
const partitionsMax = 100_000;
const separator = '~';

/** Short enough for a header. Numbers are in base 36. The starts follow the time, where nodes that do not know them ignore them. */
export function formatWatchPosition({ topic, timeMs, seen, starts, walk }: WatchPosition): string {
  const time = starts === undefined ? timeMs.toString(36) : vectorText([timeMs, ...starts]);
  const fields = [topic, time, vectorText(seen)];
  if (walk !== undefined) fields.push(walk.after.toString('base64url'), vectorText(walk.since ?? []));
  if (walk?.reached !== undefined) fields.push(vectorText(walk.reached));
  return fields.join(separator);
}

/** Throws `parameter_invalid`. */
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

/** Returns the same object if it has these starts, because watchers share pages by it. */
export function withStarts(position: WatchPosition, starts: WatchPosition['starts']): WatchPosition {
  if (position.starts === starts) return position;
  const { topic, timeMs, seen, walk } = position;
  return { topic, timeMs, seen, starts, walk };
}

/** Each change of a walk repeats the walk's position, so that must not have more partitions than the topic. */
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
