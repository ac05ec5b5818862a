import { BitacoraError } from '../../runtime/errors.ts';

/** How much of a table a watcher has seen. It means the same on every node. */
export interface WatchPosition {
  /** Identifies the topic, also among topics of the same name. */
  readonly topic: string;
  /**
   * The last time at which the watcher had seen the whole topic, in milliseconds since the epoch. Every change that it
   * has missed is newer.
   */
  readonly timeMs: number;
  /** By partition, the next offset that the watcher has not seen. */
  readonly seen: readonly number[];
  /**
   * The first offset of each partition, as far as the watcher has been told: it knows that Kafka has deleted all
   * earlier records. Undefined means 0 for all partitions.
   */
  readonly starts?: readonly number[] | undefined;
  /** How far the watcher has been told of rows that have passed `maxAge`. It is undefined without `maxAge`. */
  readonly aged?: AgeCursor | undefined;
  /**
   * Set during a *walk*, in which the node goes through the keys in order and sends them to the watcher.
   * Until the walk ends, the offsets in `seen` describe only the keys that it has passed, up to `walk.after`.
   */
  readonly walk?: Walk | undefined;
  /**
   * A position for each part of a divided table. It replaces `seen` while the holders list their keys, because each
   * does so at its own pace.
   */
  readonly parts?: readonly WatchPart[] | undefined;
  /** Set if a divided table has sent the latest state of rows that have records beyond `seen`, or beyond `parts`. */
  readonly ahead?: Ahead | undefined;
}

/** Describes the records that lie ahead of a position, although the watcher has their rows' latest state. */
export interface Ahead {
  /** By partition, an offset below which any key may have such a record, or 0. */
  readonly ends: readonly number[];
  /** Further such records, whose keys are known. In a position, `ends` has an entry for each of their partitions. */
  readonly records: readonly AheadRecord[];
}

export interface AheadRecord {
  readonly partition: number;
  readonly offset: number;
  /** The CRC-32 of the record's key. */
  readonly keyHash: number;
}

/** A position has at most this many `records` ahead. They then take about as much memory as a page of changes. */
export const aheadRecordsMax = 4_096;

/** Returns, by partition, the offset after the last record that lies ahead, or 0. */
export function endsOf(ahead: Ahead | undefined): number[] {
  const ends = [...(ahead?.ends ?? [])];
  for (const { partition, offset } of ahead?.records ?? []) {
    ends[partition] = Math.max(ends[partition] ?? 0, offset + 1);
  }
  return Array.from(ends, (end) => end ?? 0);
}

/**
 * Says how far a watcher has been told of rows that have passed `maxAge`. In partition p, it knows of the rows that
 * aged before `timesMs[p]`, and of those that aged at exactly that time and lie below `offsets[p]`.
 */
export interface AgeCursor {
  readonly timesMs: readonly number[];
  readonly offsets: readonly number[];
}

/** A watcher's position in some partitions. The offsets of `position` are in the order of `partitions`. */
export interface WatchPart {
  readonly partitions: readonly number[];
  readonly position: WatchPosition;
}

export interface Walk {
  /**
   * The last key that was sent in this walk, which lists the table's keys to a watcher in order. It is undefined before
   * the first key.
   */
  readonly after: Buffer | undefined;
  /**
   * How far the watcher had read each partition before this walk began. A walk goes through the table's keys in order,
   * and sends those that have changed since these offsets. It is undefined for a new watcher, which gets all keys.
   */
  readonly since: readonly number[] | undefined;
  /**
   * Set if the watcher was so slow that the node had to skip changes while it listed the table's keys to it. `seen`
   * then stays behind, although the keys are sent in their current state. This field says how far the node had read
   * each partition when it sent the latest page. A node that continues the listing must first read this far, or it
   * would send older states.
   */
  readonly reached?: readonly number[] | undefined;
}

/** More partitions than any topic has. */
const partitionsMax = 100_000;
const separator = '~';
const partSeparator = '!';
const ageSeparator = '*';
const aheadSeparator = '@';
/**
 * Stands for the key without bytes, because an empty field means that a walk has sent no key. It decodes to no bytes.
 */
const emptyKey = '-';

/**
 * Formats a position as text that is short enough for an HTTP header: fields separated by `~`, with numbers in base 36.
 * The partitions' first offsets (`starts`) are appended to the field with the time.
 */
export function formatWatchPosition(position: WatchPosition): string {
  const { topic, timeMs, seen, starts, aged, walk, parts, ahead } = position;
  if (ahead !== undefined) {
    return [formatWatchPosition({ ...position, ahead: undefined }), vectorText(endsOf(ahead))].join(aheadSeparator);
  }
  if (parts !== undefined) {
    return parts
      .flatMap((part) => [vectorText(part.partitions), formatWatchPosition(part.position)])
      .join(partSeparator);
  }
  const time = starts === undefined ? timeMs.toString(36) : vectorText([timeMs, ...starts]);
  const fields = [topic, time, vectorText(seen)];
  if (walk !== undefined) {
    const after = walk.after === undefined ? '' : walk.after.toString('base64url') || emptyKey;
    fields.push(after, vectorText(walk.since ?? []));
  }
  if (walk?.reached !== undefined) fields.push(vectorText(walk.reached));
  if (aged === undefined) return fields.join(separator);
  const firstMs = aged.timesMs.reduce((a, b) => Math.min(a, b), aged.timesMs[0] ?? 0);
  const times = vectorText([firstMs, ...aged.timesMs.map((ms) => ms - firstMs)]);
  return [fields.join(separator), times, vectorText(aged.offsets)].join(ageSeparator);
}

/**
 * Works like `formatWatchPosition`, but keeps the keys of the records ahead, so that the text may be too long for a
 * header. A client that sends its position back for each page needs them to get every change of the other keys.
 */
export function formatPagePosition(position: WatchPosition): string {
  const { ends = [], records = [] } = position.ahead ?? {};
  if (records.length === 0) return formatWatchPosition(position);
  const numbers = records.flatMap(({ partition, offset, keyHash }) => [partition, offset, keyHash]);
  const rest = formatWatchPosition({ ...position, ahead: { ends, records: [] } });
  return [rest, vectorText(numbers)].join(aheadSeparator);
}

/** Parses the text of `formatWatchPosition` or `formatPagePosition`. Throws `parameter_invalid` if it is malformed. */
export function parseWatchPosition(text: string): WatchPosition {
  if (text.includes(aheadSeparator)) return parseAhead(text.split(aheadSeparator, 4));
  if (text.includes(partSeparator)) return parseParts(text.split(partSeparator));
  if (text.includes(ageSeparator)) return parseAged(text.split(ageSeparator, 4));
  const [topic = '', time = '', seen = '', after, since = '', reached, ...rest] = text.split(separator, 7);
  const isSound = /^[\w-]{1,64}$/.test(topic) && /^[\w-]*$/.test(after ?? '') && rest.length === 0;
  const [timeMs, ...starts] = vectorOf(time);
  const position = { topic, timeMs: timeMs!, seen: vectorOf(seen), ...(starts.length > 0 && { starts }) };
  if (!isSound) throw invalid();
  if (after === undefined) return position;
  const walk = {
    after: after === '' ? undefined : Buffer.from(after, 'base64url'),
    since: since === '' ? undefined : vectorOf(since),
    reached: reached === undefined ? undefined : vectorOf(reached),
  };
  return { ...position, walk };
}

function parseAhead([rest = '', ends = '', named, ...more]: readonly string[]): WatchPosition {
  const numbers = named === undefined ? [] : vectorOf(named);
  if (more.length > 0 || numbers.length % 3 !== 0 || numbers.length > 3 * aheadRecordsMax) throw invalid();
  const records = Array.from({ length: numbers.length / 3 }, (_, i): AheadRecord => {
    return { partition: numbers[3 * i]!, offset: numbers[3 * i + 1]!, keyHash: numbers[3 * i + 2]! };
  });
  const ahead = { ends: vectorOf(ends), records };
  if (records.some(({ partition }) => partition >= ahead.ends.length)) throw invalid();
  return { ...parseWatchPosition(rest), ahead };
}

function parseAged([rest = '', times = '', offsets = '', ...more]: readonly string[]): WatchPosition {
  if (more.length > 0) throw invalid();
  const [firstMs, ...later] = vectorOf(times);
  const aged = { timesMs: later.map((ms) => firstMs! + ms), offsets: vectorOf(offsets) };
  return { ...parseWatchPosition(rest), aged };
}

function parseParts(fields: readonly string[]): WatchPosition {
  const parts: WatchPart[] = [];
  for (let at = 0; at < fields.length; at += 2) {
    parts.push({ partitions: vectorOf(fields[at]!), position: parseWatchPosition(fields[at + 1] ?? '') });
  }
  const all = parts.flatMap(({ partitions }) => partitions);
  const isSound = parts.every(({ partitions, position }) => partitions.length === position.seen.length);
  if (!isSound || new Set(all).size < all.length || all.some((partition) => partition >= all.length)) throw invalid();
  return { topic: parts[0]!.position.topic, timeMs: parts[0]!.position.timeMs, seen: [], parts };
}

/** Returns the position with only the offsets at the indexes `places`, in that order. */
export function inPartitions(position: WatchPosition, places: readonly number[]): WatchPosition {
  return withOffsets(position, (offsets) => places.map((place) => offsets[place] ?? 0));
}

/** Returns the position with `change` applied to each of its lists of offsets. */
export function withOffsets(
  { topic, timeMs, seen, starts, aged, walk }: WatchPosition,
  change: (offsets: readonly number[]) => number[],
): WatchPosition {
  const cut = walk && {
    after: walk.after,
    since: walk.since && change(walk.since),
    reached: walk.reached && change(walk.reached),
  };
  const changed = { topic, timeMs, seen: change(seen), starts: starts && change(starts), walk: cut };
  return aged ? { ...changed, aged: { timesMs: change(aged.timesMs), offsets: change(aged.offsets) } } : changed;
}

/**
 * Returns the position with a new `starts`, the partitions' first offsets. If the position already has that array, it
 * is returned itself, not a copy. Watchers at the same position share cached responses, and that cache compares
 * positions by identity.
 */
export function withStarts(position: WatchPosition, starts: WatchPosition['starts']): WatchPosition {
  if (position.starts === starts) return position;
  const { topic, timeMs, seen, walk } = position;
  return { topic, timeMs, seen, starts, walk };
}

/**
 * Removes from a client's position the offsets of partitions that the topic does not have. When the node lists the
 * table's keys to a watcher, it repeats the position with every key, so an oversized position would inflate the
 * response.
 */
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
