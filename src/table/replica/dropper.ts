import type { Lineage } from '../../kafka/follow/lineage.ts';
import { pacedInBackground } from '../../runtime/turns.ts';
import type { CopyTest, Dropped } from '../../store/store.ts';
import type { Homes } from '../homes.ts';
import type { Basics } from '../parts.ts';
import type { RecordWindow } from '../records/record-window.ts';
import type { Changes } from '../watch/changes.ts';
import type { ApplyCounters } from './apply.ts';
import type { OffsetWaits } from './offset-waits.ts';

interface DropperParts extends Pick<Basics, 'store' | 'placement' | 'logger'> {
  readonly homes: Homes;
  readonly window?: RecordWindow | undefined;
  readonly changes: Changes;
  readonly waits: OffsetWaits;
  readonly counters: ApplyCounters;
  lineage(): Lineage | undefined;
  /** Makes the node's reader of the topic ask Kafka for the ends of the partitions now. */
  look(): void;
  /** Whether the table has stopped or failed. */
  hasEnded(): boolean;
  fail(error: unknown): void;
}

/**
 * Drops the records that Kafka has deleted, and the oldest ones of a table of records that is full. See
 * docs/adr/0024-retention.md.
 */
export class Dropper {
  /** Resolves when no more records are being dropped. */
  dropping: Promise<void> | undefined;
  readonly #parts: DropperParts;

  constructor(parts: DropperParts) {
    this.#parts = parts;
  }

  /**
   * Begins to drop the oldest records, if this is a table of records that takes more than its share of the memory
   * budget.
   */
  trim(): void {
    const { window } = this.#parts;
    const lineage = this.#parts.lineage();
    if (lineage === undefined || this.dropping !== undefined || !window?.isFull) return;
    void this.moveStarts(() => window.overflow(lineage), lineage);
  }

  /**
   * Drops the records before the offsets that `choose` returns. Calls run one at a time, because both Kafka's retention
   * and `trim` can cause them.
   */
  moveStarts(choose: () => readonly number[] | undefined, lineage: Lineage): Promise<void> {
    const { window, changes, waits, look } = this.#parts;
    return this.#inTurn(async () => {
      const chosen = lineage === this.#parts.lineage() ? choose() : undefined;
      if (chosen === undefined) return;
      const starts = lineage.logStarts.map((start, partition) => Math.max(start, chosen[partition] ?? 0));
      if (starts.every((start, partition) => start === lineage.logStarts[partition])) return;
      // If records are dropped that this node has not read yet, fail all callers that wait for an offset. Otherwise
      // they would take those records as applied.
      if (starts.some((start, partition) => start > lineage.positions[partition]!)) waits.abandon();
      changes.beginRemovals(starts);
      if (!(await this.drop(starts))) return;
      // Partitions may have been added meanwhile.
      lineage.droppedBefore(lineage.logStarts.map((start, partition) => starts[partition] ?? start));
      window?.dropped(starts);
      changes.endRemovals();
      if (window?.wantsToSkip) look();
    });
  }

  /** Drops the values before `ends` whose deletions the node has missed. Watchers then have to start again. */
  dropMissed(ends: readonly number[], isMissed: CopyTest, lineage: Lineage): Promise<void> {
    const { changes, logger } = this.#parts;
    let hasMissed = false;
    const isChosen: CopyTest = (copy) => {
      if (!isMissed(copy)) return false;
      hasMissed = true;
      return true;
    };
    return this.#inTurn(async () => {
      if (lineage === this.#parts.lineage()) await this.drop(ends, isChosen);
      if (!hasMissed) return;
      changes.invalidate();
      logger.warn(
        'reading the topic took longer than its delete.retention.ms, so the node has served deleted keys until now; raise that setting',
      );
    });
  }

  /** Drops the records of partitions that the node no longer keeps. A snapshot may have contained them. */
  async dropOthers(partitions: number, signal: AbortSignal): Promise<void> {
    const { store, placement } = this.#parts;
    const ends = Array.from({ length: partitions }, (_, each) =>
      placement.holds(each) ? 0 : Number.POSITIVE_INFINITY,
    );
    const pace = pacedInBackground();
    for (const _ of store.dropBefore(ends, () => {})) {
      await pace();
      signal.throwIfAborted();
    }
  }

  #inTurn(drop: () => Promise<void>): Promise<void> {
    const dropping = (this.dropping ?? Promise.resolve()).then(drop).finally(() => {
      if (this.dropping === dropping) this.dropping = undefined;
    });
    this.dropping = dropping;
    return dropping;
  }

  /**
   * Drops the records before `starts`, step by step. Returns false if the node has stopped or failed before the end.
   */
  async drop(starts: readonly number[], isChosen?: CopyTest): Promise<boolean> {
    const { store, homes, window, changes, counters, hasEnded, fail, logger } = this.#parts;
    const dropped: Dropped = (key, record, isIdle) => {
      changes.removed(key, record, isIdle);
      store.listeners.arrived(key, 0, key.length);
    };
    const steps = store.dropBefore(starts, dropped, isChosen);
    if (isChosen === undefined) homes.records.dropBefore(starts);
    const { vanished, rebuilds } = counters;
    const pace = pacedInBackground();
    try {
      for (let isDone = false; !isDone; await pace()) {
        if (hasEnded() || rebuilds !== counters.rebuilds) return false;
        const { values } = store.size;
        isDone = steps.next().done === true;
        counters.vanished += Math.max(0, values - store.size.values);
      }
    } catch (error) {
      fail(error);
    }
    const count = counters.vanished - vanished;
    if (count > 0 && !window) logger.info(`dropped ${count} value(s) whose records Kafka has deleted`);
    return !hasEnded();
  }
}
