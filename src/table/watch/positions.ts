import { createHash, randomBytes } from 'node:crypto';
import type { Lineage } from '../../kafka/follow/lineage.ts';
import type { TopicDescription } from '../../kafka/log.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { Basics } from '../parts.ts';
import { topicName } from '../peers.ts';
import { tombstonesLast } from '../protocol/records.ts';
import { type WatchPosition, withStarts } from './watch-position.ts';

export interface PositionsOptions extends Pick<Basics, 'store' | 'placement' | 'clock'> {
  /**
   * True for a table of records, whose rows are added but never changed. Its oldest rows are dropped eventually, but
   * watchers are not told of that.
   */
  readonly onlyGrows?: boolean;
  /** Returns the topic and positions of the data in memory, or undefined while they are unknown. */
  readonly lineage: () => Lineage | undefined;
  /**
   * The settings that decide which rows and fields the table keeps. A watch cannot continue at a node with other
   * settings, because its rows differ.
   */
  readonly kept?: string | undefined;
}

/** Creates the positions of watchers, and checks whether this node can continue a watch from a given position. */
export class Positions {
  /**
   * The time at which the node last found that the topic was recreated or had lost records. Older positions are not
   * valid.
   */
  clearedAtMs = Number.NEGATIVE_INFINITY;
  /** Set while clients may not watch: watches end with this error. */
  withdrawal: BitacoraError | undefined;
  readonly #options: PositionsOptions;
  readonly #topicNames = new WeakMap<TopicDescription, { readonly own: string; readonly whole: string }>();

  constructor(options: PositionsOptions) {
    this.#options = options;
  }

  caughtUp(): Lineage {
    if (this.withdrawal !== undefined) throw this.withdrawal;
    const lineage = this.#options.lineage();
    if (lineage?.hasCaughtUp) return lineage;
    throw new BitacoraError('not_caught_up', 'The node is reading the topic again. Try again later.');
  }

  /** Returns the position of a watcher that has seen everything that this node has applied. */
  now({ topic, positions, logStarts, caughtUpAtMs }: Lineage): WatchPosition {
    const now = {
      topic: this.#namesOf(topic).own,
      timeMs: Math.max(caughtUpAtMs, this.clearedAtMs),
      seen: [...positions],
    };
    return logStarts.some((start) => start > 0) ? withStarts(now, logStarts) : now;
  }

  /** The name by which watch positions identify the topic at a node that keeps the whole table. */
  get wholeName(): string {
    return this.#namesOf(this.caughtUp().topic).whole;
  }

  isOwnName(topic: string): boolean {
    return topic === this.#namesOf(this.caughtUp().topic).own;
  }

  /** Throws `position_gone` unless the position belongs to a watch of all partitions of the topic in memory. */
  recognizeWhole({ topic }: WatchPosition): void {
    if (topic !== this.wholeName) throw gone('the topic was recreated, or the watch did not cover all parts');
  }

  /** Throws `position_gone` if the position belongs to another topic than the one in memory. */
  recognize({ topic, timeMs, parts }: WatchPosition): void {
    if (parts !== undefined) throw gone('only nodes of a divided table continue this list of keys, with parts=all');
    if (this.isOwnName(topic) && timeMs >= this.clearedAtMs) return;
    const { placement, store, kept } = this.#options;
    const setting = !placement.isWhole ? 'SHARD' : store.maxAgeMs === undefined ? kept && 'KEEP' : 'maxAge or KEEP';
    const other = setting ? `, or the position is from a node with another ${setting}` : '';
    throw gone(`the topic was recreated or has lost records${other}`);
  }

  /**
   * Throws `position_gone` if this node cannot report all changes since the watcher's position. `isRecent` is true if
   * the list of recent changes still has every change since that position.
   */
  check(position: WatchPosition, now: WatchPosition, isRecent: boolean): void {
    this.recognize(position);
    const { timeMs, seen, walk } = position;
    if (seen.some((offset, partition) => offset > (now.seen[partition] ?? 0))) throw gone('the topic has lost records');
    const needed = [...(isRecent ? [] : [seen]), ...(walk?.since === undefined ? [] : [walk.since])];
    if (needed.length === 0) return;
    const { store, placement, lineage, clock, onlyGrows } = this.#options;
    const isMissed = (end: number, partition: number): boolean =>
      placement.holds(partition) && needed.some((since) => end > (since[partition] ?? 0));
    if (onlyGrows) {
      if (store.droppedTo.some(isMissed) || now.starts?.some(isMissed)) {
        throw gone('records have left the table since then');
      }
    } else if (
      store.droppedTo.some(isMissed) ||
      !tombstonesLast(clock.nowMs() - timeMs, lineage()!.deleteRetentionMs)
    ) {
      throw gone('Kafka or this node may have removed tombstones since then');
    }
  }

  /**
   * Returns the short names by which positions identify the topic. Without a topic id, other nodes cannot recognize the
   * topic, so the names are random.
   */
  #namesOf(topic: TopicDescription): { readonly own: string; readonly whole: string } {
    return getOrAdd(this.#topicNames, topic, () => {
      const { placement, kept = '' } = this.#options;
      const id = `${topicName(topic)} ${topic.topicId ?? randomBytes(8).toString('hex')}`;
      const nameOf = (coverage = ''): string =>
        createHash('sha256').update(`${id}${coverage}${kept}`).digest('base64url').slice(0, 8);
      return { own: nameOf(placement.coverage), whole: nameOf() };
    });
  }
}

export function gone(why: string): BitacoraError {
  const detail = `Changes since this position are no longer available: ${why}. Forget all entries, and start again without a position.`;
  return new BitacoraError('position_gone', detail);
}
