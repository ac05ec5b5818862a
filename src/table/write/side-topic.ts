import { Follower } from '../../kafka/follow/follower.ts';
import type { Lineage } from '../../kafka/follow/lineage.ts';
import { unfit } from '../../kafka/follow/topic-guard.ts';
import type { Appended, Log, RecordSlices } from '../../kafka/log.ts';
import { isCopy, type Origin } from '../../kafka/origin.ts';
import { sideSettings } from '../../kafka/side-topic.ts';
import { pause, unlessAborted, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import { SharedWork } from '../../runtime/promises.ts';
import type { Basics } from '../parts.ts';
import { recordAt } from '../protocol/records.ts';
import { type SideRecord, SideRecords, withOrigin } from '../protocol/side-records.ts';
import { OffsetWaits } from '../replica/offset-waits.ts';

export interface SideTopicOptions extends Pick<Basics, 'clock' | 'logger'> {
  /** The connection to the side topic. `SideTopic.stop` stops it. */
  readonly log: Log;
  /** Whether to create the topic again if somebody deletes it. */
  readonly recreates: () => boolean;
  /** Is called every `lookEveryMs`, once the topic has been read or found missing. */
  readonly onLook?: () => void;
  /** How long to wait until the topic has been read. */
  readonly timeoutMs: number;
}

export const lookEveryMs = 1_000;
/**
 * After a refusal, the node waits this long before it asks again, because brokers log each refusal and rights rarely
 * change.
 */
const lookAfterRefusalMs = 60_000;

/** Follows the topic in which the owners of a table keep their agreement, from the moment at which it exists. */
export class SideTopic {
  records = new SideRecords();
  /**
   * Set only if the side topic was deleted or lost records while this node ran. It has the state that was read before,
   * so that the node can keep the same agreement.
   */
  former: SideRecords | undefined;
  /** Whether the topic has been read to its end, or found missing or closed to this user. */
  isKnown = false;
  readonly #options: SideTopicOptions;
  readonly #waits: OffsetWaits;
  readonly #stopping = new AbortController();
  #follower: Follower | undefined;
  /** Identifies the side topic until the follower has opened it. It is set when the node first finds the topic. */
  #found: Origin | undefined;
  #refusal: { readonly why: string; readonly atMs: number } | undefined;
  readonly #finding = new SharedWork();
  #watching: Promise<void> | undefined;

  constructor(options: SideTopicOptions) {
    this.#options = options;
    this.#waits = new OffsetWaits(options.clock);
  }

  /**
   * Says why this node cannot use the side topic for the agreement, and how to fix that, as text for users. It is
   * undefined if the node can use it.
   */
  get refusal(): string | undefined {
    const { hasForeign, isEmpty } = this.records;
    if (hasForeign && isEmpty) return `${this.#options.log.name} has records of another program. Rename that topic`;
    return this.#refusal?.why;
  }

  /** Looks for the topic until it exists. */
  run(): void {
    this.#watching ??= Promise.resolve().then(() => this.#watch());
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#waits.abandon();
    await this.#watching;
    await this.#follower?.stop();
    await this.#options.log.stop();
  }

  /**
   * Waits until `records` has everything that the topic had at the time of the call. Resolves without reading if the
   * topic is missing or may not be read. Rejects with `log_unavailable`.
   */
  async refresh(): Promise<void> {
    const { log, timeoutMs, clock } = this.#options;
    this.run();
    const read = async (): Promise<boolean> => {
      // If a check for the topic's existence is under way, wait for it and then check again. It may have begun before
      // the topic was created.
      if (this.#finding.running !== undefined) await this.#finding.running;
      await this.#find();
      const follower = this.#follower;
      if (follower === undefined) return true;
      const end = (await log.latestEnds(0))[0]!;
      const position = follower.lineage?.settledPosition(0) ?? 0;
      if (position > end) follower.look();
      return position >= end || this.#waits.wait(0, end, timeoutMs);
    };
    if (!(await withDeadline(read(), timeoutMs, clock))) {
      const detail = `The node could not read ${log.name} in time. Nothing was written. Try again later.`;
      throw new BitacoraError('log_unavailable', detail);
    }
    this.isKnown = true;
  }

  /**
   * Appends the record, after creating the topic if necessary, and waits until the node has read it. If Kafka refuses,
   * the promise still resolves, and `refusal` says why.
   */
  async append(record: SideRecord): Promise<void> {
    const { log } = this.#options;
    try {
      if (this.#follower === undefined) {
        await log.create(sideSettings);
        await this.refresh();
      }
      if (this.refusal === undefined) await this.#send(record);
    } catch (error) {
      // Do not pass `write_outcome_unknown` on. It concerns only this side record; the client's own write has not
      // begun, so the client can be told that nothing was written.
      if (hasCode(error, 'write_outcome_unknown')) {
        const detail = `Cannot write to ${log.name}. Nothing was written. Try again later.`;
        throw new BitacoraError('log_unavailable', detail);
      }
      this.#refusedBy(error);
    }
    await this.refresh();
  }

  /**
   * Writes a record without waiting, if the topic exists. Failures are ignored, because the record only saves other
   * nodes time.
   */
  hint(record: SideRecord): void {
    if (this.#follower !== undefined) this.#send(record).catch(() => {});
  }

  #send({ key, value }: SideRecord): Promise<Appended> {
    const { log, clock } = this.#options;
    const topic = this.#follower?.lineage?.topic ?? this.#found;
    return log.append({ partition: 0, key, value: withOrigin(value, topic), timestampMs: clock.nowMs() });
  }

  async #watch(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      if (clock.monotonicMs() - (this.#refusal?.atMs ?? 0) > lookAfterRefusalMs) this.#refusal = undefined;
      // Errors are ignored here, because the reader of the table's own topic reports problems with Kafka.
      const look = this.isKnown ? this.#find() : this.refresh();
      await unlessAborted(look, signal).catch(() => {});
      if (this.isKnown) this.#options.onLook?.();
      await pause(clock, lookEveryMs, signal);
    }
  }

  #find(): Promise<void> {
    if (this.#follower !== undefined || this.#refusal !== undefined) return Promise.resolve();
    return this.#finding.join(() => this.#findOnce());
  }

  async #findOnce(): Promise<void> {
    const { log, recreates, clock } = this.#options;
    try {
      const topic = await log.describe();
      if (topic === undefined) return;
      if (unfit(topic) !== undefined) {
        // Refuse the topic instead of turning compaction on: it may belong to a user, and compaction would destroy its
        // records.
        const why = `${log.name} is not compacted. Rename that topic if another program uses it, or else delete it`;
        this.#refusal = { why, atMs: clock.monotonicMs() };
        return;
      }
      this.#found = topic;
      // Make a test read, to find out whether this user may read the topic. Without that right, the `Follower` below
      // would wait forever.
      await log.headersAt(0, await log.highWatermark(0));
    } catch (error) {
      return this.#refusedBy(error);
    }
    if (this.#stopping.signal.aborted) return;
    const memory = {
      apply: (records: RecordSlices, { topic }: Lineage) => this.#apply(records, topic),
      advanced: (partition: number, _position: number, settled: number) => this.#waits.advance(partition, settled),
      clear: () => {
        if (!this.records.isEmpty) this.former = this.records;
        this.records = new SideRecords();
        this.#found = undefined;
        this.#waits.abandon();
      },
    };
    const logger = this.#options.logger.child({}, { level: 'silent' });
    this.#follower = new Follower({ log, settings: sideSettings, recreates: recreates(), memory, clock, logger });
    await this.#follower.run();
  }

  #refusedBy(error: unknown): void {
    if (!hasCode(error, 'log_rejected')) throw error;
    const { log, clock } = this.#options;
    const why = `${error.detail.replace(/:? *$/, '')}. Give this user the ACLs Create, Describe, Read and Write on ${log.name}`;
    this.#refusal = { why, atMs: clock.monotonicMs() };
  }

  #apply(records: RecordSlices, topic: Origin): void {
    for (let i = 0; i < records.count && records.partition === 0; i += 1) {
      const { key, value, offset } = recordAt(records, i);
      if (value !== null && !isCopy(topic, value.toString())) {
        this.records.applied(key.toString('latin1'), value, { offset, timestampMs: records.timestampsMs[i]! });
      }
    }
  }
}
