import { Backoff, type Clock, pause, unlessAborted } from '../../runtime/clock.ts';
import { BitacoraError, FatalError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Log, PartitionEnds, TopicSettings } from '../log.ts';
import { KafkaError, type KafkaErrorName } from '../protocol/errors.ts';
import { momentNow } from './age.ts';
import type { Opening } from './lineage.ts';
import type { TopicMemory } from './topic-memory.ts';

export interface TopicFinderOptions {
  readonly log: Log;
  /** How the topic is created if it does not exist. */
  readonly settings: TopicSettings;
  /**
   * Returns why a missing topic must not be created, as text for users. Returns undefined if the topic may be created,
   * which is the default.
   */
  readonly whyNotCreate?: (() => Promise<string | undefined>) | undefined;
  /**
   * A callback that can postpone the first opening or creation of the topic. It returns the reason to wait, or
   * undefined to go ahead. It is called each time that Kafka has said whether the topic exists, and may reject with
   * `log_unavailable`.
   */
  readonly whyWait?: ((exists: boolean) => Promise<string | undefined>) | undefined;
  /** Selects the partitions to read. The others count as empty. By default, all are read. */
  readonly reads?: ((partition: number) => boolean) | undefined;
  /**
   * A callback for tables of records, which keep only a topic's newest records. It returns `ends` with higher
   * `earliest` offsets, so that the follower skips the start of each partition. Such a table does not need a compacted
   * topic or all of its records, so setting this also turns off the warnings about the topic's settings.
   */
  readonly narrow?: ((ends: readonly PartitionEnds[]) => Promise<readonly PartitionEnds[]>) | undefined;
  readonly memory: TopicMemory;
  readonly clock: Clock;
  readonly logger: Logger;
}

const waitMs = 200;

/** Finds or creates a topic, tells where its partitions end, and knows whether Kafka and the topic are available. */
export class TopicFinder {
  /** Whether Kafka answered the latest request about the topic. */
  logAnswers = false;
  /** Whether Kafka said, when it was last asked, that the topic does not exist. */
  lacksTopic = false;
  /** The error that a broker returned for the latest failed request. It is undefined if no broker responded. */
  brokerError: KafkaErrorName | undefined;
  /** How the topic is created. A reloaded configuration may change this while the finder waits. */
  settings: TopicSettings;
  readonly #options: TopicFinderOptions;
  readonly #signal: AbortSignal;
  /** The current outage, which has been logged already. */
  #missing: { readonly what: 'Kafka' | 'the topic'; readonly why: string } | undefined;

  constructor(options: TopicFinderOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
    this.settings = options.settings;
  }

  /**
   * The reason why the topic is missing although Kafka answers. It is undefined if the topic exists or Kafka is
   * unavailable.
   */
  get whyNoTopic(): string | undefined {
    return this.#missing?.what === 'the topic' ? this.#missing.why : undefined;
  }

  /** Whether a request to Kafka has failed, and none has succeeded since. */
  get lacksKafka(): boolean {
    return this.#missing?.what === 'Kafka';
  }

  /**
   * Finds or creates the topic, and retries with growing pauses. Returns undefined once stopped. It calls `meanwhile`
   * between attempts in two cases: Kafka is unavailable, or the topic is missing and only a snapshot has its data.
   */
  async find(mayCreate: boolean, isFirst: boolean, meanwhile: () => Promise<void>): Promise<Opening | undefined> {
    const { log, memory, whyNotCreate, clock, logger } = this.#options;
    const whyWait = isFirst ? this.#options.whyWait : undefined;
    const signal = this.#signal;
    const backoff = new Backoff(500, 30_000);
    let isCreated = false;
    while (!signal.aborted) {
      try {
        const at = momentNow(clock);
        const exists = whyWait && (await unlessAborted(log.describe(), signal)) !== undefined;
        const why = signal.aborted ? undefined : whyWait && (await unlessAborted(whyWait(exists!), signal));
        if (why !== undefined) {
          this.logAnswers = true;
          await pause(clock, waitMs, signal);
          continue;
        }
        // Ask for the ends only after `whyWait` has allowed the start, so that they include all records that were
        // written during the wait.
        const found = await unlessAborted(this.#describeWithEnds(), signal);
        if (signal.aborted) break;
        this.logAnswers = true;
        this.lacksTopic = found === undefined;
        // If the topic was created or deleted after `whyWait` was asked, its answer is out of date, so ask again.
        if (whyWait !== undefined && exists !== (found !== undefined)) continue;
        if (found !== undefined) {
          this.available();
          return { ...found, at };
        }
        const kept = mayCreate && !isCreated ? await memory.whyNotCreate?.() : undefined;
        if (kept !== undefined) {
          this.unavailable('the topic', kept);
          await meanwhile();
        } else if (mayCreate) {
          const whyNot = isCreated ? undefined : await whyNotCreate?.();
          if (whyNot !== undefined) throw new FatalError(whyNot);
          const { settings } = this;
          await unlessAborted(log.create(settings), signal);
          if (!isCreated) {
            isCreated = true;
            const policy = settings.isJournal ? 'delete, retention.ms=-1' : 'compact';
            logger.info(`created ${log.name} with ${settings.partitions} partition(s) and cleanup.policy=${policy}`);
            continue;
          }
        } else this.unavailable('the topic', 'it was deleted; waiting until somebody creates it again');
      } catch (error) {
        if (!(error instanceof BitacoraError) || error.code !== 'log_unavailable') throw error;
        this.failed(error);
        this.unavailable('Kafka', `${error.detail}; retrying`);
        await meanwhile();
      }
      await pause(clock, backoff.nextMs(), signal);
    }
    return undefined;
  }

  async ends(): Promise<readonly PartitionEnds[]> {
    const { log, reads, narrow } = this.#options;
    const ends = await log.ends({ isPoll: true });
    if (reads === undefined) return narrow?.(ends) ?? ends;
    return ends.map((each) => (reads(each.partition) ? each : { partition: each.partition, earliest: 0, end: 0 }));
  }

  /**
   * Returns `ends`, after asking again for each end that lies below this node's position. Such an end suggests that
   * Kafka has lost records. But it may also come from a leader that was replaced without knowing it, so the second
   * request has the replicas confirm the leader.
   */
  async confirmed(ends: readonly PartitionEnds[], positions: readonly number[]): Promise<readonly PartitionEnds[]> {
    const isShort = ({ partition, end }: PartitionEnds): boolean => end < (positions[partition] ?? 0);
    const short = ends.filter(isShort);
    if (short.length === 0) return ends;
    const latest = await this.#options.log.latestEnds(short.length === 1 ? short[0]!.partition : undefined);
    return ends.map((each) => (isShort(each) ? { ...each, end: latest[each.partition] ?? each.end } : each));
  }

  /** Notes that a request about the topic has failed. */
  failed(error: unknown): void {
    const cause = error instanceof Error ? error.cause : undefined;
    this.logAnswers = false;
    this.brokerError = cause instanceof KafkaError ? cause.error : undefined;
  }

  /**
   * Logs that Kafka or the topic is unavailable. Only the first call of an outage logs a warning, and later calls log
   * at the debug level.
   */
  unavailable(what: 'Kafka' | 'the topic', why: string): void {
    const { log, logger } = this.#options;
    const line = `${what} is not available: ${why}`;
    // A throttle is not an outage, and `Throttles` logs it.
    const isThrottle = what === 'Kafka' && log.quotaError?.() !== undefined;
    if (isThrottle || this.#missing?.what === what) logger.debug(line);
    else logger.warn(line);
    if (!isThrottle) this.#missing = { what, why };
  }

  available(): void {
    if (this.#missing !== undefined) this.#options.logger.info(`${this.#missing.what} is available again`);
    this.#missing = undefined;
  }

  async #describeWithEnds(): Promise<Omit<Opening, 'at'> | undefined> {
    const topic = await this.#options.log.describe();
    if (topic === undefined) return undefined;
    const ends = await this.ends();
    if (ends.length === topic.partitions) return { topic, ends };
    throw new BitacoraError('log_unavailable', `Brokers returned inconsistent metadata for topic "${topic.topic}"`);
  }
}
