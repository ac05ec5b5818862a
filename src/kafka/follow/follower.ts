import { pause, unlessAborted } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import { type Trouble, trouble } from '../../runtime/troubles.ts';
import type { LogReader, PartitionEnds, ReadFrom, ReadHandler, TopicDescription } from '../log.ts';
import { ageMsOf, type ClockReading, momentNow } from './age.ts';
import { applyingHandler } from './applying-handler.ts';
import { type CatchUpProgress, progressText } from './catch-up.ts';
import { keptPastFault } from './kept-past.ts';
import { Lineage, type Opening, type ResumePoint } from './lineage.ts';
import { OpenTransactions } from './open-transactions.ts';
import { type Retention, type RetentionRule, retentionNotice, retentionOf } from './retention.ts';
import { type CopyState, TopicCopy } from './topic-copy.ts';
import { TopicFinder, type TopicFinderOptions } from './topic-finder.ts';
import {
  deleted,
  inspectTopic,
  reasonOf,
  type TopicFault,
  type TopicNeeds,
  topicFaults,
  unfit,
  type Verdict,
  whyUnchecked,
} from './topic-guard.ts';

export interface FollowerOptions extends TopicFinderOptions {
  /** The object in which the follower records what memory holds. By default, the follower creates its own. */
  readonly copy?: TopicCopy;
  /** The age beyond which the copy counts as old. The follower asks Kafka often enough to stay well below it. */
  readonly readyLagMaxMs?: number;
  /**
   * Whether to create the topic again if somebody deletes it. Set this for a topic whose records can be lost without
   * harm.
   */
  readonly recreates?: boolean;
  /** Whether the table takes no writes. The follower then warns only of topic settings that affect reads. */
  readonly readOnly?: boolean;
  /**
   * Says whether the follower accepts a topic from which Kafka deletes old records. If this option is absent, the
   * follower accepts only a compacted topic or a journal, and rebuilds its memory if a compacted topic loses its oldest
   * records anyway.
   */
  readonly retention?: RetentionRule;
  /**
   * Called if the topic is unusable from the start. Without this callback, the follower waits until somebody fixes the
   * topic.
   */
  readonly onFatal?: (error: FatalError) => void;
}

export interface PartitionStatus {
  readonly partition: number;
  /** The next offset to apply. */
  readonly position: number;
  /** Where the partition ended when Kafka was last asked. */
  readonly end: number;
  readonly lag: number;
  /** The age of the partition's copy (see `Age`). It is absent until the node has reached an end offset from Kafka. */
  readonly ageMs?: number;
  /**
   * The number of offsets that cannot be read yet because a transaction is still open. They lie between `end` and the
   * high watermark. It is absent if no transaction has been open for long.
   */
  readonly blocked?: number;
}

export interface FollowerStatus {
  /**
   * - `connecting`: Kafka has not answered yet.
   * - `degraded`: Kafka has not answered yet, and memory holds a snapshot of the topic.
   * - `refused`: the topic is not as it must be, and only a person can change that; what is in memory stays.
   */
  readonly state: 'connecting' | 'degraded' | 'catching-up' | 'serving' | 'refused';
  /** Why the state is not `serving`, or which writes are hidden from reads, as text for users. */
  readonly reason: string | undefined;
  readonly partitions: readonly PartitionStatus[];
  readonly lagMs: number;
  /** The highest age of any partition's copy (see `Age`). It is absent until the age of every partition is known. */
  readonly ageMs?: number;
  /** Whether Kafka answered the latest request about the topic, and no answer is overdue. */
  readonly logAnswers: boolean;
  /** How much of the topic has been read. It is undefined unless the node is catching up. */
  readonly progress: CatchUpProgress | undefined;
  /** The topic's retention limits, beyond which Kafka deletes old values. It is absent if no limit is known. */
  readonly retention?: Retention;
  /**
   * How many offsets open transactions hide, including transactions that have only just begun. It is absent if they
   * hide none.
   */
  readonly hiddenOffsets?: number;
}

const kafkaIsSilent = 'Kafka does not respond to the node, so its writes fail and its reads may be out of date';
const lookEveryMs = 2_000;
const reportEveryMs = 5_000;
const inspectEveryMs = 60_000;
const retryRefusedMs = 30_000;

/** Returns how long to pause between requests for the end offsets, so that the copy's age stays below `ageMsMax`. */
export function pollMsFor(ageMsMax: number): number {
  return Math.min(lookEveryMs, ageMsMax / 4);
}

/** Returns the member `ageMs` of a status, or no member if the age is unknown. */
export function knownAge(ageMs: number): { readonly ageMs?: number } {
  return Number.isFinite(ageMs) ? { ageMs: Math.ceil(ageMs) } : {};
}

/**
 * Keeps memory equal to a topic. It finds or creates the topic and reads every partition. It also checks that the topic
 * is still the one that was read, and starts over if it is not.
 */
export class Follower implements Service {
  readonly name = 'topic follower';
  readonly #options: FollowerOptions;
  readonly #needs: TopicNeeds;
  readonly #stopping = new AbortController();
  readonly #finder: TopicFinder;
  readonly #openTransactions: OpenTransactions;
  /** Maps a partition to the reason why its next batch cannot be read. */
  readonly #unreadable = new Map<number, string>();
  readonly #copy: TopicCopy;
  readonly #ageMsMax: number;
  #reader: LogReader | undefined;
  /** The reason why the topic is unusable, if it is. Memory keeps its contents meanwhile. */
  #refusal: string | undefined;
  /** The start time of the periodic check of the topic. It is undefined between checks. */
  #lookingSince: ClockReading | undefined;
  /** The topic's settings when they were last accepted. */
  #accepted: TopicDescription | undefined;
  /** Set while the topic keeps less of the past than the table asks for. */
  #pastFault: TopicFault | undefined;
  /** The pass that reads the topic again after memory was dropped, until it has caught up. */
  #reread: Lineage | undefined;
  /**
   * Describes a position that has moved backwards because of a bug. It stays set until the topic has been read again.
   */
  #wentBack: string | undefined;
  /** Aborting this controller makes the follower check the topic immediately. */
  #alarm = new AbortController();
  /**
   * When the follower's periodic check will next fetch the topic's id and settings. Until then, it usually asks only
   * for the partitions' ends.
   */
  #inspectAtMs = 0;
  #done: Promise<void> = Promise.resolve();

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#copy = options.copy ?? new TopicCopy();
    this.#ageMsMax = options.readyLagMaxMs ?? Number.POSITIVE_INFINITY;
    this.#needs = { isJournal: options.settings.isJournal, retention: options.retention };
    this.#finder = new TopicFinder(options, this.#stopping.signal);
    this.#openTransactions = new OpenTransactions(options);
  }

  async run(): Promise<void> {
    this.#done = this.#follow();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#alarm.abort();
    await this.#done;
  }

  /** Stops reading and applying for good. Call this when memory can no longer be trusted. */
  giveUp(reason: string, trouble?: Trouble): void {
    const { state } = this.#copy;
    this.#copy.state = { kind: 'ended', reason, trouble: state.kind === 'ended' ? state.trouble : trouble };
    this.#stopping.abort();
    this.#alarm.abort();
  }

  /** Changes the state of the copy. The state `ended` is final, so work that finishes late cannot revive the copy. */
  #become(state: CopyState): void {
    if (this.#copy.state.kind !== 'ended') this.#copy.state = state;
  }

  /**
   * Checks the topic immediately. Call this when the topic seems to have new partitions that this node does not read
   * yet.
   */
  look(): void {
    this.#alarm.abort();
  }

  /**
   * The state of the topic that is being read. It is undefined until Kafka has answered, and while the follower starts
   * over.
   */
  get lineage(): Lineage | undefined {
    return this.#copy.lineage;
  }

  /** Changes how long the topic should keep old values. An existing topic is only checked. */
  keepPast(keepPastMs: number | undefined): void {
    this.#finder.settings = { ...this.#finder.settings, keepPastMs };
    this.#checkPast();
  }

  #checkPast(): void {
    const { narrow, logger } = this.#options;
    if (this.#accepted === undefined || narrow) return;
    const fault = keptPastFault(this.#accepted, this.#finder.settings.keepPastMs);
    if (fault && fault.problem !== this.#pastFault?.problem) logger.warn(`${fault.problem} ${fault.advice}`);
    this.#pastFault = fault;
  }

  /** Why the topic cannot be used, as text for users. It is undefined if the topic can be used. */
  get refusal(): string | undefined {
    const { state } = this.#copy;
    if (state.kind === 'ended') return state.reason;
    // Refuse writes if an unreadable batch keeps the node from catching up. Otherwise, the node would acknowledge
    // writes that its reads never show.
    return this.#refusal ?? (state.lineage?.hasCaughtUp === false ? this.#whyUnreadable : undefined);
  }

  /** Why the topic may be read but not written to, as text for users. It follows changes of the login's rights. */
  get whyNoWrites(): string | undefined {
    return this.#accepted && whyUnchecked(this.#accepted, this.#needs.retention);
  }

  get #whyUnreadable(): string | undefined {
    return this.#unreadable.values().next().value;
  }

  /** Why this node cannot read new records of the partition, as text for users; undefined if it can. */
  blockedBy(partition: number): string | undefined {
    return this.#unreadable.get(partition) ?? this.#openTransactions.reasonFor(partition);
  }

  /** Names the open transaction at which reading of the partition stands, however young it is, and says what to do. */
  transactionAt(partition: number): string | undefined {
    return this.#openTransactions.explain(partition, this.#copy.position(partition));
  }

  /** Counts the offsets that open transactions hide. */
  get hiddenOffsets(): number {
    return this.#openTransactions.hiddenOffsets;
  }

  status(): FollowerStatus {
    const { kind, lineage } = this.#copy.state;
    const positions = lineage?.positions ?? [];
    const partitions = positions.map((position, partition) => {
      const end = lineage!.end(partition);
      const blocked = this.#openTransactions.offsets(partition);
      return {
        partition,
        position,
        end,
        lag: end - position,
        ...knownAge(lineage!.ageMs(partition)),
        ...(blocked > 0 && { blocked }),
      };
    });
    const logAnswers = this.#logAnswers;
    const known = {
      partitions,
      lagMs: lineage?.lagMs ?? 0,
      ...knownAge(this.#copy.ageMs()),
      logAnswers,
      progress: undefined,
    };
    if (this.refusal !== undefined) return { ...known, state: 'refused', reason: this.refusal };
    const retention = this.#accepted && retentionOf(this.#accepted);
    const { hiddenOffsets } = this.#openTransactions;
    const common = { ...known, ...(retention && { retention }), ...(hiddenOffsets > 0 && { hiddenOffsets }) };
    if (kind === 'loading' || kind === 'checking') {
      return { ...common, state: 'catching-up', reason: 'the node is reading its snapshot' };
    }
    const lacksTopic = this.#finder.whyNoTopic;
    if (lineage === undefined) {
      return { ...common, state: 'connecting', reason: lacksTopic ?? 'Kafka has not answered yet' };
    }
    if (kind === 'snapshot') {
      const why = lacksTopic ?? 'Kafka has not answered since the start';
      return { ...common, state: 'degraded', reason: `${why}; reads show what was kept of the topic` };
    }
    if (lineage.hasCaughtUp) {
      return { ...common, state: 'serving', reason: this.#whyUnreadable ?? this.#openTransactions.reason };
    }
    return { ...common, state: 'catching-up', reason: 'the node is reading the topic', progress: lineage.progress };
  }

  /**
   * Whether Kafka answers. An overdue answer counts as a failure, because a request takes long to fail if the network
   * drops all packets.
   */
  get #logAnswers(): boolean {
    const since = this.#lookingSince;
    return this.#finder.logAnswers && (since === undefined || ageMsOf(since, this.#options.clock) <= this.#ageMsMax);
  }

  /** Lists what keeps memory from following the topic. The caller judges whether reading is too slow. */
  get troubles(): Trouble[] {
    const { lacksKafka, lacksTopic, whyNoTopic, brokerError } = this.#finder;
    const logAnswers = this.#logAnswers;
    if (this.#refusal !== undefined) return [trouble(lacksTopic ? 'topic_missing' : 'topic_unusable', this.#refusal)];
    if (logAnswers && whyNoTopic !== undefined) {
      return [trouble('topic_missing', `the topic is not available: ${whyNoTopic}`)];
    }
    const unreadable = this.#whyUnreadable;
    const hidden = this.#openTransactions.reason;
    // Nothing has failed yet while the first request about the topic is under way.
    const hasFailed = !logAnswers && (lacksKafka || this.lineage !== undefined);
    const failure =
      brokerError === undefined
        ? trouble('kafka_unreachable', kafkaIsSilent)
        : trouble('topic_unavailable', `Kafka responds with ${brokerError}, so reads of the table may be out of date`);
    return [
      ...(hasFailed ? [failure] : []),
      ...(unreadable === undefined ? [] : [trouble('records_unreadable', unreadable)]),
      ...(this.#wentBack === undefined ? [] : [trouble('reading_went_back', this.#wentBack)]),
      ...(hidden === undefined ? [] : [trouble('transaction_open', hidden)]),
      ...(this.#pastFault ? [trouble('past_not_kept', this.#pastFault.problem, this.#pastFault.advice)] : []),
    ];
  }

  async #follow(): Promise<void> {
    const { log, memory, clock, logger, onFatal, recreates = false } = this.#options;
    const { signal } = this.#stopping;
    let isFirst = true;
    while (!signal.aborted) {
      let lineage: Lineage | undefined;
      try {
        // By default, create the topic only at the start: a user who deletes a topic in use does not want it back.
        lineage = await this.#open(isFirst || recreates, isFirst);
      } catch (error) {
        if (signal.aborted) return;
        if (isFirst && onFatal !== undefined) {
          this.#refusal = reasonOf(error);
          return onFatal(new FatalError(this.#refusal, { cause: error }));
        }
        this.#refuse(reasonOf(error));
        await pause(clock, retryRefusedMs, signal);
        continue;
      }
      if (lineage === undefined) return;
      if (!isFirst) this.#reread = lineage;
      isFirst = false;
      if (this.#refusal !== undefined) logger.info('the topic can be used again');
      this.#refusal = undefined;
      this.#become({ kind: 'following', lineage });
      if (lineage.hasCaughtUp) this.#caughtUp();
      this.#reader = log.read(this.#onlyReadPartitions(lineage.from), this.#handlerFor(lineage));
      const reason = await this.#watch(lineage);
      if (reason !== undefined) {
        logger.error(`${reason}; dropping what is in memory and reading the topic from its beginning`);
        this.#become({ kind: 'empty' });
        this.#refusal = undefined;
        memory.clear(reason);
      }
      await this.#reader.stop();
      // Pause before reading the topic again, because the same bug may stop that reading too.
      if (this.#wentBack !== undefined) await pause(clock, lookEveryMs, signal);
    }
  }

  /**
   * Finds or creates the topic. Returns undefined once the follower has stopped. Rejects if the topic cannot be used as
   * it is.
   */
  async #open(mayCreate: boolean, mayResume: boolean): Promise<Lineage | undefined> {
    const { readOnly, narrow, memory, clock, logger } = this.#options;
    const { signal } = this.#stopping;
    let early: Promise<void> | undefined;
    const resumeEarly = async (): Promise<void> => {
      if (mayResume) early ??= this.#resumeEarly();
      await early;
    };
    const opening = await this.#finder.find(mayCreate, mayResume, resumeEarly);
    if (opening === undefined) return undefined;
    const reason = unfit(opening.topic, this.#needs);
    if (reason !== undefined) throw new FatalError(reason);
    const { settings } = this.#finder;
    const faults = settings.isJournal || narrow ? [] : topicFaults(opening.topic, { ...settings, readOnly });
    for (const { problem, advice } of faults) logger.warn(`${problem} ${advice}`);
    this.#accept(opening.topic);
    // Check for open transactions now, because a table may be ready before the first regular check.
    void this.#openTransactions.look(opening.ends);
    const resumed = mayResume ? await this.#resume(opening) : undefined;
    if (resumed === undefined && !signal.aborted) memory.startOver?.(opening);
    return signal.aborted ? undefined : new Lineage(opening, resumed, clock);
  }

  /**
   * Remembers the topic's settings. Logs a warning if Kafka deletes old values, and logs again whenever the retention
   * changes.
   */
  #accept(topic: TopicDescription): void {
    const { logger } = this.#options;
    const before = this.#accepted && retentionNotice(this.#accepted);
    const notice = retentionNotice(topic);
    this.#accepted = topic;
    this.#checkPast();
    if (notice === before || this.#options.narrow) return;
    if (notice === undefined) logger.info(`values of topic "${topic.topic}" no longer vanish`);
    else logger.warn(notice);
  }

  /**
   * Loads a snapshot that matches the topic, or keeps the one already in memory if it matches, and returns where to go
   * on reading. If no snapshot matches, memory is left empty and the result is undefined.
   */
  async #resume(opening: Opening): Promise<ResumePoint | undefined> {
    const { memory } = this.#options;
    const { signal } = this.#stopping;
    if (memory.resume === undefined) return undefined;
    const { lineage } = this.#copy;
    this.#become(lineage === undefined ? { kind: 'loading' } : { kind: 'checking', lineage });
    // Stop waiting for the snapshot on an abort, so that a hanging disk does not keep the node from stopping.
    const resumed = await unlessAborted(memory.resume(opening, signal), signal);
    if (resumed !== undefined || signal.aborted) return resumed;
    this.#become({ kind: 'empty' });
    if (lineage !== undefined) memory.clear('what was kept of the topic does not match it');
    return undefined;
  }

  /** Serves reads from the snapshot, because Kafka is unavailable at the start. */
  async #resumeEarly(): Promise<void> {
    const { memory, clock } = this.#options;
    const { signal } = this.#stopping;
    const early = await unlessAborted(memory.resumeEarly?.(signal) ?? Promise.resolve(undefined), signal);
    if (early === undefined || signal.aborted) return;
    this.#become({ kind: 'snapshot', lineage: new Lineage(early, early.resumed, clock) });
  }

  #handlerFor(lineage: Lineage): ReadHandler {
    this.#inspectAtMs = 0;
    this.#unreadable.clear();
    return applyingHandler(lineage, this.#options, {
      signal: this.#stopping.signal,
      unreadable: this.#unreadable,
      isFollowed: () => lineage === this.lineage,
      caughtUp: () => this.#caughtUp(),
      wentBack: (reason) => {
        this.#wentBack = reason;
      },
      look: () => this.#alarm.abort(),
      inspect: () => {
        this.#inspectAtMs = 0;
        this.#alarm.abort();
      },
    });
  }

  #caughtUp(): void {
    const { memory, logger } = this.#options;
    if (this.#reread !== undefined) logger.info('the topic has been read again');
    this.#reread = undefined;
    this.#wentBack = undefined;
    memory.caughtUp?.();
  }

  /**
   * Checks the topic every two seconds, or more often for a low age limit. Returns the reason once the topic has to be
   * read again, or undefined once the follower has stopped.
   */
  async #watch(lineage: Lineage): Promise<string | undefined> {
    const { clock, logger } = this.#options;
    const { signal } = this.#stopping;
    let reportAtMs = clock.monotonicMs() + lookEveryMs;
    while (!signal.aborted) {
      this.#alarm = new AbortController();
      const nowMs = clock.monotonicMs();
      if (!lineage.hasCaughtUp && nowMs >= reportAtMs) {
        logger.info(progressText(lineage.progress));
        reportAtMs = nowMs + reportEveryMs;
      }
      // Inspect the topic after an outage or a refusal. It may have been replaced by another of the same name, whose
      // end offsets must not make the copy seem current.
      const mayDiffer = !this.#finder.logAnswers || this.#refusal !== undefined;
      const inspects = nowMs >= this.#inspectAtMs || mayDiffer || lineage.lacksWitnesses;
      if (inspects) this.#inspectAtMs = nowMs + inspectEveryMs;
      this.#lookingSince = momentNow(clock);
      const reason = lineage.loss ?? (await unlessAborted(this.#look(lineage, inspects), signal));
      this.#lookingSince = undefined;
      if (signal.aborted) return undefined;
      if (reason !== undefined) return reason;
      await pause(clock, pollMsFor(this.#ageMsMax), this.#alarm.signal);
    }
    return undefined;
  }

  /** Checks the topic once. Returns the reason if the topic has to be read again, and otherwise undefined. */
  async #look(lineage: Lineage, inspects: boolean): Promise<string | undefined> {
    const { log, clock, settings, recreates = false } = this.#options;
    const { isJournal } = settings;
    try {
      // Copy the positions before asking for the ends. Reading goes on meanwhile, so later positions could exceed the
      // ends and suggest that records were lost.
      const positions = [...lineage.positions];
      const at = momentNow(clock);
      const ends = await this.#finder.ends();
      this.#finder.logAnswers = true;
      this.#finder.available();
      // Check the retention again: if somebody has shortened it while the node was behind, Kafka may have removed
      // unread tombstones.
      if (lineage.isOutOfTouch) {
        const { deleteRetentionMs = Number.POSITIVE_INFINITY } = (await log.describe()) ?? {};
        lineage.setRetention(Math.min(lineage.deleteRetentionMs, deleteRetentionMs));
      }
      // `cutOff` returns a reason to rebuild if the node was behind for so long that Kafka may have removed tombstones
      // that it has not read. Skip that check for a journal, from which Kafka removes nothing.
      const cutOff = isJournal ? undefined : lineage.cutOff(ends.map(({ end }) => end));
      if (cutOff !== undefined) return cutOff;
      lineage.sight(ends, at);
      await this.#openTransactions.look(ends);
      const isOdd = ends.some(({ partition, earliest, end }) => {
        const position = positions[partition] ?? 0;
        const isCut = !isJournal && earliest > (lineage.logStarts[partition] ?? earliest);
        return end < position || earliest > position || isCut;
      });
      if (!inspects && !isOdd && ends.length === positions.length) return this.#confirm(lineage, ends, at);
      const verdict = await this.#inspect(lineage, positions, ends);
      if (verdict.kind === 'rebuild') return verdict.reason;
      if (verdict.kind === 'refuse') this.#refuse(verdict.reason);
      // The topic was unusable until now, and may have lost records meanwhile. Returning a reason makes the caller
      // rebuild memory from the topic's beginning.
      else if (this.#refusal !== undefined) return 'the topic can be used again';
      else {
        if (ends.length > positions.length) this.#readNewPartitions(lineage, ends);
        // Ignore an end below the node's position. It comes from a replaced leader, and says nothing about the copy's
        // age.
        const sound = ends.filter(({ partition, end }) => end >= (positions[partition] ?? 0));
        this.#confirm(lineage, sound, at);
        if (this.#needs.retention !== undefined) await this.#dropDeleted(lineage, ends);
      }
      return undefined;
    } catch (error) {
      this.#finder.failed(error);
      const topic = await log.describe().catch(() => lineage.topic);
      this.#finder.lacksTopic = topic === undefined;
      if (topic === undefined && recreates) return deleted(lineage.topic);
      if (topic === undefined) this.#refuse(deleted(lineage.topic));
      else this.#finder.unavailable('Kafka', `${reasonOf(error)}; reads continue from memory`);
      return undefined;
    }
  }

  /**
   * Uses the end offsets to update the copy's age, unless this pass over the topic has lost records or was replaced.
   */
  #confirm(lineage: Lineage, ends: readonly PartitionEnds[], askedAt: ClockReading): undefined {
    if (lineage.loss !== undefined || lineage !== this.lineage) return;
    lineage.confirm(ends, askedAt);
    this.#options.memory.confirmed?.();
  }

  /**
   * Frees the memory of records that Kafka's retention has deleted. If Kafka has deleted records that this node had not
   * read yet, the reader skips to the first offset that still exists.
   */
  async #dropDeleted(lineage: Lineage, ends: readonly PartitionEnds[]): Promise<void> {
    const { log, memory, logger } = this.#options;
    const { logStarts, positions } = lineage;
    // Never lower a partition's first offset, because a new leader may report an outdated one for a while.
    const starts = logStarts.map((start, partition) => Math.max(start, ends[partition]?.earliest ?? 0));
    if (starts.every((start, partition) => start === logStarts[partition])) return;
    const isOver = (): boolean =>
      lineage !== this.lineage || lineage.loss !== undefined || this.#stopping.signal.aborted;
    const isOvertaken = starts.some((start, partition) => start > positions[partition]!);
    if (isOvertaken) await this.#reader?.stop();
    if (!isOver()) await memory.dropBefore?.(starts, lineage);
    if (!isOvertaken || isOver()) return;
    const from = lineage.unread;
    const handler = this.#handlerFor(lineage);
    for (const [partition, { offset }] of from.entries()) {
      if (offset === positions[partition]) continue;
      const offsets = `offsets ${positions[partition]} to ${offset - 1} of partition ${partition}`;
      if (!this.#options.narrow) {
        logger.warn(`Kafka deleted ${offsets} before this node read them; continuing after them`);
        lineage.noteHoles(partition, ends[partition]!.end);
      }
      handler.onGap(partition, offset, -1);
    }
    this.#reader = log.read(this.#onlyReadPartitions(from), handler);
  }

  #readNewPartitions(lineage: Lineage, ends: readonly PartitionEnds[]): void {
    const { topic, partitions } = { topic: lineage.topic.topic, partitions: lineage.positions.length };
    this.#options.logger.info(
      `topic "${topic}" has ${ends.length} partitions now, ${partitions} before; reading the new ones`,
    );
    this.#reader?.add(this.#onlyReadPartitions(lineage.add(ends), partitions));
  }

  /**
   * Returns `from` with undefined for each partition that this node does not read. `from[0]` belongs to the partition
   * `first`.
   */
  #onlyReadPartitions(from: readonly ReadFrom[], first = 0): readonly (ReadFrom | undefined)[] {
    const { reads } = this.#options;
    return reads === undefined ? from : from.map((each, i) => (reads(first + i) ? each : undefined));
  }

  async #inspect(lineage: Lineage, positions: readonly number[], ends: readonly PartitionEnds[]): Promise<Verdict> {
    const { log } = this.#options;
    const landmarks = lineage.landmarks?.latest ?? [];
    const topic = await log.describe();
    this.#finder.lacksTopic = topic === undefined;
    const known = lineage.known(positions);
    const witnessOffsets = await log.firstOffsetsSince(known.witnesses.map((witness) => witness?.timestampMs));
    const found = { description: topic, ends: await this.#finder.confirmed(ends, positions), witnessOffsets };
    const verdict = inspectTopic(known, found, this.#needs);
    if (verdict.kind !== 'sound') return verdict;
    this.#accept(topic!);
    lineage.setRetention(topic!.deleteRetentionMs);
    if (lineage.takesWitnesses) {
      lineage.landmarks?.trust(landmarks);
      const timesMs = lineage.witnessTimesMs;
      lineage.witness(timesMs, await log.firstOffsetsSince(timesMs));
    }
    return verdict;
  }

  #refuse(reason: string): void {
    if (this.#refusal === reason) return;
    this.#refusal = reason;
    this.#options.logger.error(`${reason}; writes to this topic are refused until this is fixed`);
  }
}
