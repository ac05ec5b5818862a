import type { RecordSlices } from '../log.ts';
import type { Lineage, Opening, ResumePoint } from './lineage.ts';

/** The in-memory state that a follower reads a topic into. No method is called after the follower has stopped. */
export interface TopicMemory {
  /**
   * Fills memory from a usable snapshot. Returns undefined if memory stays empty, and the topic must be read from its
   * beginning.
   */
  resume?(opening: Opening, signal: AbortSignal): Promise<ResumePoint | undefined>;
  /**
   * Fills memory from a snapshot if Kafka does not answer at the start. Returns the state of the topic at the time of
   * the snapshot. Once Kafka answers, `resume` is called, and decides whether the loaded data can be kept.
   */
  resumeEarly?(signal: AbortSignal): Promise<(Opening & { readonly resumed: ResumePoint }) | undefined>;
  /**
   * Returns why a missing topic must not be created, as text for users. That is the case if a snapshot has the only
   * copy of the topic's data. Returns undefined if the topic may be created.
   */
  whyNotCreate?(): Promise<string | undefined>;
  /** Called when memory is empty and the topic is about to be read from its beginning. */
  startOver?(opening: Opening): void;
  /**
   * Does the slow loading that `apply` needs for these records. The reader waits for the promise before they are
   * applied. Never rejects.
   */
  prepare?: ((records: RecordSlices) => Promise<unknown> | undefined) | undefined;
  apply(records: RecordSlices, lineage: Lineage): void;
  /**
   * Whether to apply this process's writes as soon as Kafka acknowledges them, provided that all earlier records have
   * been applied.
   */
  readonly appliesOwnWrites?: boolean;
  /** Called when all records of the partition below `position` have been applied. See `Lineage.settledPosition`. */
  advanced?(partition: number, position: number, settledPosition: number): void;
  /** Called when Kafka has reported the end offsets again, which may have lowered the copy's age. */
  confirmed?(): void;
  /** Called when all records have been applied that the topic held when reading started. */
  caughtUp?(): void;
  /**
   * Drops the records before the offsets in `starts` from memory, because Kafka has deleted them. Afterwards it must
   * call `lineage.droppedBefore`, but only if that lineage is still in use. Never rejects. This method is required if
   * `FollowerOptions.retention` is set.
   */
  dropBefore?(starts: readonly number[], lineage: Lineage): Promise<void>;
  /** Drops everything from memory, because the topic was replaced or has lost records. */
  clear(reason: string): void;
}
