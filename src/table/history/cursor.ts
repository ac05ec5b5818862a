import { createHash } from 'node:crypto';
import type { TopicDescription } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';

/**
 * How far the search for a key's history has got in one partition. The search goes backwards, from the end of the
 * partition.
 */
export interface Place {
  /** The offsets below this one have yet to be searched. */
  readonly below: number;
  /**
   * An estimate of the latest timestamp that the next version found in this partition can have. It only decides which
   * partition is searched first.
   */
  readonly latestMs: number;
}

/** Holds all the state that the next page needs, so that no node keeps anything between pages. */
export interface Cursor {
  /** How far the search for the key's history has got in each partition, indexed by partition. */
  readonly places: readonly Place[];
  readonly hasHoles: boolean;
}

const formatVersion = '1';
const finished: Place = { below: 0, latestMs: 0 };

/**
 * Returns a hash of the topic and key. A cursor includes it, so that its offsets cannot be used with another topic or
 * key.
 */
export function searchName({ topic, topicId }: TopicDescription, key: Buffer): string {
  return createHash('sha256').update(`${topic} ${topicId} `).update(key).digest('hex').slice(0, 12);
}

export function formatCursor(name: string, { places, hasHoles }: Cursor): string {
  const texts = places.map(({ below, latestMs }) =>
    below === 0 ? '' : `${below.toString(36)}-${latestMs.toString(36)}`,
  );
  return [formatVersion, name, Number(hasHoles), ...texts].join('.');
}

/**
 * Parses a cursor that `formatCursor` has made. `name` is the hash of the topic and key whose history is being read.
 * Throws `parameter_invalid` if the text is malformed, or was made for another topic or key.
 */
export function parseCursor(name: string, text: string, partitions: number): Cursor {
  const [version, given, holes, ...texts] = text.split('.', partitions + 4);
  if (version !== formatVersion || given !== name || texts.length === 0 || texts.length > partitions) throw badCursor();
  const places = texts.map((each): Place => {
    if (each === '') return finished;
    if (!/^[\da-z]{1,10}-[\da-z]{1,10}$/.test(each)) throw badCursor();
    const [below, latestMs] = each.split('-').map((digits) => Number.parseInt(digits, 36));
    return { below: below!, latestMs: latestMs! };
  });
  return { places, hasHoles: holes === '1' };
}

export function badCursor(): BitacoraError {
  const detail = '"after" is not from the history of this key in the table\'s present topic. Begin again without it.';
  return new BitacoraError('parameter_invalid', detail);
}
