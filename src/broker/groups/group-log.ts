import { KafkaError, type KafkaErrorName } from '../../kafka/protocol/errors.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { StateEntry, StateLog } from '../state-log.ts';
import type { ProducerIdentity } from '../storage/log-types.ts';
import { coordinatorError } from './coordinator-error.ts';
import { groupRecord, type KeyAndValue, type LoggedGroup, readRecord } from './group-records.ts';
import type { OffsetTable } from './offset-table.ts';

/** The maximum number of tombstones in one batch. */
const removalBatchRecords = 1_000;

/** Reads and writes the records of `__consumer_offsets`. */
export class GroupLog {
  readonly #log: StateLog;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Appends that are still running. */
  readonly #appending = new Set<Promise<KafkaErrorName>>();

  constructor(log: StateLog, clock: Clock, logger: Logger) {
    this.#log = log;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Reads the whole log. Stores the committed offsets in `offsets`, and returns the last logged state of each group.
   */
  async replay(offsets: OffsetTable): Promise<ReadonlyMap<string, LoggedGroup>> {
    const logged = new Map<string, LoggedGroup>();
    await this.#log.replay((entry) => this.#replay(entry, offsets, logged));
    return logged;
  }

  /**
   * Appends the records as one batch. Resolves with NONE once they are in the log, or with an error code to send to the
   * group's members.
   */
  async append(records: readonly KeyAndValue[], producer?: ProducerIdentity): Promise<KafkaErrorName> {
    const appending = this.#tryAppend(records, producer);
    this.#appending.add(appending);
    const error = await appending;
    this.#appending.delete(appending);
    return error;
  }

  /**
   * Logs a group's state. Returns an error code instead of throwing, because the group's members would otherwise wait
   * forever.
   */
  async appendGroup(groupId: string, state: LoggedGroup): Promise<KafkaErrorName> {
    try {
      return await this.append([groupRecord(groupId, state)]);
    } catch (error) {
      this.#logger.error({ err: error, group: groupId }, 'Cannot log the state of a group');
      return 'UNKNOWN_SERVER_ERROR';
    }
  }

  /**
   * Appends tombstones for offsets or groups, and returns the first error or NONE. After an error, a restart may bring
   * the offsets or groups back.
   */
  async appendRemovals(records: readonly KeyAndValue[]): Promise<KafkaErrorName> {
    const appended: Promise<KafkaErrorName>[] = [];
    // Start all appends before the first `await`. Otherwise a new commit could reach the log before the tombstone for
    // the same key, which would then delete it.
    for (let start = 0; start < records.length; start += removalBatchRecords) {
      appended.push(this.append(records.slice(start, start + removalBatchRecords)));
    }
    return (await Promise.all(appended)).find((error) => error !== 'NONE') ?? 'NONE';
  }

  /** Resolves when the appends that are running now have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#appending);
  }

  async #tryAppend(records: readonly KeyAndValue[], producer?: ProducerIdentity): Promise<KafkaErrorName> {
    const timestampMs = this.#clock.nowMs();
    try {
      await this.#log.append(
        records.map((record) => ({ ...record, timestampMs })),
        producer,
      );
      return 'NONE';
    } catch (error) {
      this.#logger.warn({ err: error }, 'Cannot write to the log of groups');
      return error instanceof KafkaError ? coordinatorError(error.error) : 'UNKNOWN_SERVER_ERROR';
    }
  }

  #replay(entry: StateEntry, offsets: OffsetTable, logged: Map<string, LoggedGroup>): void {
    if (entry.kind === 'marker') {
      offsets.complete(entry.producer, entry.commit);
      return;
    }
    if (entry.key === null) return;
    try {
      const record = readRecord(entry.key, entry.value);
      if (record === undefined) return;
      if (record.kind === 'group') {
        if (record.state === undefined) logged.delete(record.groupId);
        else logged.set(record.groupId, record.state);
        return;
      }
      const { groupId, topic, partition, committed } = record;
      if (committed === undefined) offsets.remove(groupId, topic, partition);
      else if (entry.transaction === undefined) offsets.commit(groupId, topic, partition, committed);
      else offsets.commitPending(entry.transaction, groupId, topic, partition, committed);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.#logger.warn({ err: error }, 'Skipped a damaged record of a group');
    }
  }
}
