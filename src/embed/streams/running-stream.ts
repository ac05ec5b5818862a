import { asLogError } from '../../kafka/connection/client-error.ts';
import { unfit, whyUnchecked } from '../../kafka/follow/topic-guard.ts';
import type { Log, TopicDescription } from '../../kafka/log.ts';
import { systemClock, withDeadline } from '../../runtime/clock.ts';
import { BitacoraError, rootMessage } from '../../runtime/errors.ts';
import { checkFixed } from '../../runtime/options/fixed-settings.ts';
import { commandLine } from '../../runtime/shell-words.ts';
import { type DefaultsOption, Kafka, type KafkaOptions } from '../kafka.ts';
import { Openable } from '../openable.ts';
import { openTable, type TopicTable } from '../topic-table.ts';
import { formatOf } from '../value-formats.ts';
import type { GroupMember } from './group-member.ts';
import { untilTransactionsEnd } from './open-transactions.ts';
import type { Plan } from './plan.ts';
import { hasOffset, refusePartialResume, restoreOffsets, taskWriter } from './restore-offsets.ts';
import { forgetPositions, SavedPositions } from './saved-positions.ts';
import { EmptyStart } from './starting-over.ts';
import { type Counts, type OnError, Task } from './task.ts';
import { areCurrent, savedHeader, TrailKeeper } from './trail.ts';
import { Fold, Route, type RouteOptions, type Work } from './work.ts';

interface StreamOptions extends DefaultsOption {
  /** Decides what happens to a record for which a function throws. The default is `stop`. */
  readonly onError?: OnError;
  /** A stream always saves its positions, and continues from them if Kafka has forgotten its offsets. */
  readonly resumeAfterPause?: true;
}

/** The options of a stream, with either an existing `Kafka` or the options to connect to Kafka. */
export type RunStreamOptions = StreamOptions & ({ readonly kafka: Kafka } | KafkaOptions);

/** The state of a stream in this process. */
export interface StreamStatus {
  /** Whether all partitions make progress. If they do not, `reasons` says why. */
  readonly isReady: boolean;
  readonly reasons: readonly string[];
  readonly partitions: readonly PartitionStatus[];
  /** Records whose results are committed, since the start of this process. */
  readonly records: number;
  readonly failures: number;
  readonly deadLetters: number;
}

interface PartitionStatus {
  readonly topic: string;
  readonly partition: number;
  /** The number of records still to read. It is undefined if it is not known yet, or if Kafka does not respond. */
  readonly lag: number | undefined;
}

interface Running {
  readonly task: Task;
  readonly stop: AbortController;
  readonly ended: Promise<void>;
}

interface Stage {
  readonly log: Log;
  readonly saved: SavedPositions;
  readonly makeTrail: (partition: number) => TrailKeeper | undefined;
  readonly makeWork: (partition: number) => Work;
}

const tidyEveryMs = 30_000;
const statusWithinMs = 2_000;

/** This process's part in a stream. The partitions are shared with all other processes that run the same stream. */
export class RunningStream extends Openable {
  readonly name: string;
  readonly opened: Promise<void>;
  /**
   * Resolves after `close`. Rejects with the error that has stopped the stream: unless you handle that, Node.js ends
   * the process.
   */
  readonly ended: Promise<void>;
  readonly #plan: Plan;
  readonly #options: RunStreamOptions;
  readonly #kafka: Kafka;
  readonly #stages = new Map<string, Stage>();
  readonly #running = new Map<string, Running>();
  readonly #counts: Counts = { records: 0, failures: 0, deadLetters: 0 };
  #table: TopicTable<unknown> | undefined;
  /** The positions in the source topic. They are set while the stream opens. */
  #saved!: SavedPositions;
  #hasWarnedOfResume = false;
  #member: GroupMember | undefined;
  #tidying: NodeJS.Timeout | undefined;
  #finish: () => void = () => {};
  #break: (error: unknown) => void = () => {};

  constructor(name: string, plan: Plan, options: RunStreamOptions) {
    super();
    checkFixed(options);
    this.name = name;
    this.#plan = plan;
    this.#options = options;
    this.#kafka = 'kafka' in options ? options.kafka : new Kafka(options);
    this.ended = new Promise((resolve, reject) => {
      this.#finish = resolve;
      this.#break = reject;
    });
    this.opened = this.#open();
  }

  async status(): Promise<StreamStatus> {
    const ends = new Map(
      await Promise.all(
        [...this.#stages].map(async ([topic, { log }]) => {
          const found = log.ends().catch(() => undefined);
          return [topic, await withDeadline(found, statusWithinMs, systemClock)] as const;
        }),
      ),
    );
    const tasks = [...this.#running.values()].map(({ task }) => task);
    const reasons = tasks.flatMap(({ reason }) => reason ?? []);
    if ([...ends.values()].includes(undefined)) reasons.push('Kafka does not respond');
    const partitions = tasks.map(({ topic, partition, position }) => {
      const end = ends.get(topic)?.[partition]?.end;
      return {
        topic,
        partition,
        lag: end === undefined || position === undefined ? undefined : Math.max(0, end - position),
      };
    });
    return { isReady: reasons.length === 0 && !this.isClosed, reasons, partitions, ...this.#counts };
  }

  protected override async end(): Promise<void> {
    clearInterval(this.#tidying);
    const running = [...this.#running.values()];
    for (const { stop } of running) stop.abort();
    await Promise.all(running.map(({ ended }) => ended));
    await this.#member?.leave();
    await this.#table?.close();
    if (!('kafka' in this.#options)) await this.#kafka.close();
    this.#finish();
  }

  async #open(): Promise<void> {
    const { source, target, table } = this.#plan;
    const { client, connection, logger } = this.#kafka;
    const input = client.topic(source.topic);
    const description = await input.describe();
    if (description === undefined) throw missing(source.topic);
    const { partitions } = description;
    // Allow larger records than the source topic does, because the stream adds keys, headers and error messages.
    const maxMessageBytes = description.maxMessageBytes + 64 * 1024;
    const bound = (topic: string, format: Plan['source']['format']) =>
      formatOf(format, { topic, part: 'value', logger });
    const format = bound(source.topic, source.format);
    const topic = table === undefined ? target : `${this.name}-repartition`;
    const route = { topic, partitions: 0 };
    const changedFormat = source.changedFormat && bound(topic, source.changedFormat);
    if (table === undefined) {
      const found = await this.#describe(target);
      route.partitions = found.partitions;
      this.#saved = await SavedPositions.open(this.#kafka, this.name, description, found);
    } else {
      const kafka = this.#kafka;
      const results = bound(target, table.format);
      const found = await client.topic(target).describe();
      const isNew = found === undefined;
      const start = new EmptyStart({
        client,
        group: this.name,
        source: source.topic,
        between: topic,
        table: target,
        warn: (text) => this.#warn(text),
      });
      const refusal = isNew ? await start.checkNewTable() : undefined;
      // The table's topic must not have retention. If Kafka deleted a result, the key would start again from the
      // initial value.
      const whyUnfit = found && unfit(found, { retention: { isAllowed: false } });
      if (whyUnfit !== undefined) throw new BitacoraError('topic_unusable', whyUnfit);
      this.#table = await openTable({ kafka, topic: target, value: results, createWithPartitions: partitions });
      if (refusal !== undefined) throw refusal;
      const output = await this.#describe(target);
      // A new table is checked too. Otherwise the stream would run only until its first restart.
      const whyHidden = whyUnchecked(output);
      if (whyHidden !== undefined) throw new BitacoraError('topic_unusable', whyHidden);
      const between = client.topic(topic);
      this.#tidying = setInterval(() => void this.#tidy(topic), tidyEveryMs).unref();
      // The internal topic that regroups records by key is created with the table's number of partitions, and never
      // grows. So partitions that are added to the table later stay empty.
      const regrouped = await this.#create(topic, output.partitions, maxMessageBytes);
      route.partitions = regrouped.partitions;
      this.#saved = await SavedPositions.open(kafka, this.name, description, output);
      const saved = this.#saved.ofReduce(regrouped);
      const hasBegun = this.#table.size === 0 && (await this.#beginEmptyTable(start, partitions, isNew));
      if (!hasBegun) await this.#checkPosition(route, partitions, saved);
      await refusePartialResume(client, this.name, source.topic, this.#saved);
      this.#stages.set(topic, {
        log: between,
        saved,
        makeTrail: (partition) => new TrailKeeper(target, client.topic(target), partition),
        makeWork: (partition) =>
          new Fold({
            format: changedFormat ?? format,
            resultFormat: results,
            plan: table,
            table: this.#table!,
            partition,
            keepsFailedResults: this.#options.onError === 'dead-letter',
          }),
      });
    }
    const trailed = table && this.#stages.get(topic)!.log;
    const mark = trailed && savedHeader;
    this.#stages.set(source.topic, {
      log: input,
      saved: this.#saved,
      makeTrail: () => trailed && new TrailKeeper(topic, trailed),
      makeWork: () =>
        new Route({ format, steps: source.steps, changedFormat, keyOf: table?.keyOf, target: route, mark }),
    });
    if (this.#options.onError === 'dead-letter') {
      await this.#create(this.#deadLetterTopic, 1, maxMessageBytes);
    }
    // Import this on demand, so that programs that only open tables do not load kafkajs.
    const { GroupMember } = await import('./group-member.ts');
    this.#member = new GroupMember({
      connection,
      groupId: this.name,
      topics: [...this.#stages.keys()],
      onAssigned: (assigned) => this.#assign(assigned),
      onRefused: (error) => void this.#stopFor(asLogError(error, `stay in the consumer group ${this.name}`)),
      logger,
    });
    await this.#member.join().catch((error: unknown) => {
      throw asLogError(error, `join the consumer group ${this.name}`);
    });
  }

  /** Deletes the records of the repartition topic whose results are committed. */
  async #tidy(topic: string): Promise<void> {
    const done = [...this.#running.values()].flatMap(({ task }) =>
      task.topic === topic && task.committed !== undefined ? [[task.partition, task.committed] as const] : [],
    );
    if (done.length === 0) return;
    const { client, logger } = this.#kafka;
    await client.deleteRecords(topic, new Map(done)).catch((error: unknown) => {
      logger.warn(`could not delete old records of "${topic}", which will grow: ${rootMessage(error)}`);
    });
  }

  get #deadLetterTopic(): string {
    return `${this.name}-dead-letters`;
  }

  async #describe(topic: string): Promise<TopicDescription> {
    const description = await this.#kafka.client.topic(topic).describe();
    if (description !== undefined) return description;
    throw missing(topic);
  }

  /** Creates a topic that keeps all records, unless it exists. */
  async #create(topic: string, partitions: number, maxMessageBytes: number): Promise<TopicDescription> {
    const log = this.#kafka.client.topic(topic);
    if ((await log.describe()) === undefined) await log.create({ partitions, maxMessageBytes, isJournal: true });
    return this.#describe(topic);
  }

  /** Prepares the start with an empty table. Returns false if only the saved copy has the position in the source. */
  async #beginEmptyTable(start: EmptyStart, sourcePartitions: number, isTableNew: boolean): Promise<boolean> {
    // A task saves its position and its offset together, so the offsets are read last.
    const hasSaved = await this.#saved.hasAny([...Array(sourcePartitions).keys()]);
    const offsets = await start.offsets();
    if (hasSaved && !offsets.routed.some(Boolean)) {
      if (!isTableNew) return false;
      // Without topic ids, a new table finds the positions of an earlier one.
      await forgetPositions(this.#kafka.client, this.name);
    }
    await start.begin(offsets);
    return true;
  }

  /**
   * Checks that the table fits the stream's position. Throws if the table has results but the position is unknown,
   * because records would be counted twice. If only the saved copy has the position, the group gets it back.
   */
  async #checkPosition(
    route: RouteOptions['target'],
    sourcePartitions: number,
    ofReduce: SavedPositions,
  ): Promise<void> {
    const { source, target } = this.#plan;
    const { client } = this.#kafka;
    const hasResults = this.#table!.size > 0;
    const group = client.transactionalWriter(this.name, this.name);
    const partitions = [...Array(route.partitions).keys()];
    const inputs = [...Array(sourcePartitions).keys()];
    const isKnown = (requireStable: boolean) => hasOffset(group, route.topic, partitions, requireStable);
    try {
      // Do not wait for open transactions yet. One may belong to a crashed resume, which `restoreOffsets` ends.
      if (await isKnown(false)) return;
      // Kafka drops the offsets of a group that has had no member for `offsets.retention.minutes`.
      await Promise.all([route.topic, target].map((topic) => untilTransactionsEnd(topic, client.topic(topic))));
      const routed = await this.#saved.find(inputs);
      const reduced = await ofReduce.find(partitions);
      if (await areCurrent(routed, reduced, client.topic(route.topic), client.topic(target))) {
        const restored = await restoreOffsets(client, this.name, { [source.topic]: routed, [route.topic]: reduced });
        for (const { topic, partition, position } of restored) this.#warnOfResume(topic, partition, position);
        return;
      }
      // Another process may have continued during the check, or may be committing its first results just now.
      if (await isKnown(true)) return;
      const detail = `Table "${target}" ${hasResults ? 'has' : 'may have had'} results, but Kafka does not know up to which record: another program has written them, or this stream was not run for a long time. Use a new table.`;
      throw new BitacoraError('topic_unusable', detail);
    } finally {
      group.close();
    }
  }

  async #stopFor(error: unknown): Promise<void> {
    // Wait until the stream has opened before rejecting `ended`. The user gets the stream only then, so an earlier
    // rejection would be unhandled.
    await this.opened.catch(() => {});
    this.#break(error);
    await this.close();
  }

  #assign(assigned: Readonly<Record<string, readonly number[]>>): void {
    if (this.isClosed) return;
    const wanted = Object.entries(assigned).flatMap(([topic, partitions]) =>
      partitions.map((partition) => ({ topic, partition, name: `${topic} ${partition}` })),
    );
    for (const [name, { stop }] of this.#running) if (!wanted.some((each) => each.name === name)) stop.abort();
    for (const { topic, partition, name } of wanted) {
      const before = this.#running.get(name);
      if (before === undefined || before.stop.signal.aborted) this.#start(topic, partition, before?.ended);
      else before.task.wake();
    }
  }

  #warnOfResume(topic: string, partition: number, position: number): void {
    const cure =
      this.#table === undefined
        ? `stop the stream and run "${commandLine(['groups', 'delete', this.name])}"`
        : 'use a new table';
    const text =
      `the consumer group has no offset for partition ${partition} of "${topic}", so the stream continues at offset ` +
      `${position}, which topic "${this.#saved.topic}" has saved; to write everything again, ${cure}`;
    this.#warn(text);
  }

  /** Somebody may have tried to make the stream start over, so even a program without a logger is told. */
  #warn(text: string): void {
    const { logger } = this.#kafka;
    if (logger.level !== 'silent') logger.warn(text);
    else if (!this.#hasWarnedOfResume) process.emitWarning(text, { code: 'BITACORA_STREAM_RESUMED' });
    this.#hasWarnedOfResume = true;
  }

  #start(topic: string, partition: number, before?: Promise<void>): void {
    const { client, logger } = this.#kafka;
    const { log, saved, makeTrail, makeWork } = this.#stages.get(topic)!;
    const name = `${topic} ${partition}`;
    const task = new Task({
      topic,
      partition,
      isSource: topic === this.#plan.source.topic,
      log,
      writer: taskWriter(client, this.name, topic, partition),
      saved,
      trail: makeTrail(partition),
      onResumed: (position) => this.#warnOfResume(topic, partition, position),
      work: makeWork(partition),
      onError: this.#options.onError ?? 'stop',
      deadLetterTopic: this.#deadLetterTopic,
      counts: this.#counts,
      clock: systemClock,
      logger,
    });
    const stop = new AbortController();
    const run = async (): Promise<void> => {
      await before;
      try {
        await task.run(stop.signal);
      } catch (error) {
        void this.#stopFor(error);
      }
      if (this.#running.get(name)?.task === task) this.#running.delete(name);
    };
    this.#running.set(name, { task, stop, ended: run() });
  }
}

function missing(topic: string): BitacoraError {
  return new BitacoraError('topic_unusable', `Topic "${topic}" does not exist. Create it first.`);
}
