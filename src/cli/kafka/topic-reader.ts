import { TopicAdmin } from '../../kafka/admin.ts';
import type { Brokers } from '../../kafka/connection/brokers.ts';
import { asLogError } from '../../kafka/connection/client-error.ts';
import { type ClockReading, momentNow } from '../../kafka/follow/age.ts';
import { type PartitionEnds, type TopicDescription, WithheldError } from '../../kafka/log.ts';
import type { KafkaConnection } from '../../kafka/options.ts';
import { KafkaError } from '../../kafka/protocol/errors.ts';
import { WireError } from '../../kafka/protocol/wire.ts';
import { PartitionReader, type Piece } from '../../kafka/read/partition-reader.ts';
import { Patience, type ReadLog } from '../../kafka/read/patience.ts';
import { ReadAhead } from '../../kafka/read/read-ahead.ts';
import { batchesAt, batchProbe } from '../../kafka/read/single-fetch.ts';
import { Backoff, pause, unlessAborted } from '../../runtime/clock.ts';
import { type BitacoraError, FatalError } from '../../runtime/errors.ts';
import { keepingAlive } from '../keep-alive.ts';
import { withAdmin } from './kafkajs-admin.ts';
import { oldStretch } from './old-messages.ts';
import { recordAt } from './record-at.ts';
import type { LoggedRecord, RecordSink } from './record-json.ts';
import { ledMetadata } from './topics.ts';
import { type ReadGap, WholeRead } from './whole-read.ts';

/** Where to start reading in each partition. `back` starts the given number of offsets before the end. */
export type Start =
  | { readonly kind: 'beginning' | 'end' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'back'; readonly records: number };

/** `end` is where a read ends. Only a read of uncommitted records has another `stableEnd`. */
type Ends = PartitionEnds & { readonly stableEnd?: number };
type TopicLog = Omit<ReadLog, 'ends'> & Pick<TopicAdmin, 'hasFinishedWrites'> & { ends(): Promise<readonly Ends[]> };

export interface ReadRequest {
  readonly topics: readonly string[];
  readonly start: Start;
  readonly partition?: number | undefined;
  /** Whether to stop at the ends that the partitions have when reading starts. */
  readonly stopsAtEnd: boolean;
  /** Once this signal aborts, a reader that follows reads up to the ends that the partitions have then, and stops. */
  readonly finish?: AbortSignal;
  readonly readUncommitted?: boolean;
  /** Whether to begin a topic again if it is replaced or truncated while the reader waits. By default, that fails. */
  readonly mayBeginAgain?: boolean;
  /** Returns the part of a topic's offsets that is worth reading. `log.ends` has the offsets that `start` selects. */
  narrow?(topic: string, log: TopicLog): Promise<readonly (readonly [partition: number, from: number, to: number])[]>;
  /**
   * If this is set, the reader goes beyond its ends until it has every key (see `WholeRead`). The function gets each
   * reason why that is impossible. It throws to end the read, or returns to accept the gap.
   */
  onGap?(gap: ReadGap): void;
  /** Gets a line about records that Kafka has deleted before they were read. */
  note(line: string): void;
}

interface Topic {
  readonly name: string;
  readonly log: TopicLog;
  id: string | undefined;
  /** The topic's settings at the start. Only a read with `onGap` asks for them. */
  readonly settings: TopicDescription | undefined;
  readonly lanes: Map<number, Lane>;
}

/** The offsets of one partition that are known to exist, and have not been fetched. */
interface Lane {
  readonly topic: Topic;
  readonly reader: PartitionReader;
  readonly whole: WholeRead | undefined;
  from: number;
  to: number;
}

const unpackedBytesAtOnce = 1024 * 1024;
const recordsAtOnce = 500;
/** A reader that follows asks for the ends of the partitions more and more rarely while they stay the same. */
const lookAgainMsMin = 25;
const lookAgainMsMax = 250;

/**
 * Reads topics without a consumer group, each partition in its order, until `signal` aborts or the request is
 * fulfilled. Rejects with a `FatalError`.
 */
export function readTopics(
  connection: KafkaConnection,
  request: ReadRequest,
  sink: RecordSink,
  signal: AbortSignal,
): Promise<void> {
  const doing = `read ${request.topics.map((topic) => `"${topic}"`).join(', ')}`;
  return withAdmin(connection, doing, async (_admin, brokers) => {
    const ended = new AbortController();
    try {
      await keepingAlive(new TopicsReading(brokers, request, sink, AbortSignal.any([signal, ended.signal])).run());
    } finally {
      // Pieces that were fetched ahead may still wait for a broker.
      ended.abort();
    }
  });
}

/** One run of `readTopics`, on the connections and the clock of `brokers`. */
export class TopicsReading {
  readonly #brokers: Brokers;
  readonly #request: ReadRequest;
  readonly #sink: RecordSink;
  readonly #signal: AbortSignal;
  readonly #topics: Topic[] = [];
  readonly #patience: Patience;
  readonly #ahead = new ReadAhead();

  constructor(brokers: Brokers, request: ReadRequest, sink: RecordSink, signal: AbortSignal) {
    this.#brokers = brokers;
    this.#request = request;
    this.#sink = sink;
    this.#signal = signal;
    const isEndless = (): boolean => !this.#isFinite || brokers.throttles.current() !== undefined;
    this.#patience = new Patience({ clock: brokers.clock, signal, unattended: { isEndless } });
    signal.addEventListener('abort', () => this.#ahead.close());
  }

  async run(): Promise<void> {
    const signal = this.#signal;
    const backoff = new Backoff(lookAgainMsMin, lookAgainMsMax);
    const opened = await unlessAborted(Promise.all(this.#request.topics.map((name) => this.#open(name))), signal);
    this.#topics.push(...(opened ?? []));
    let isLastRound = this.#request.stopsAtEnd;
    while (!signal.aborted) {
      if (await this.#readLanes()) backoff.reset();
      if (isLastRound) break;
      await pause(this.#brokers.clock, backoff.nextMs(), signal);
      isLastRound = this.#isFinite;
      if (!signal.aborted) await unlessAborted(Promise.all(this.#topics.map((topic) => this.#extend(topic))), signal);
    }
    await this.#readOn();
    if (!signal.aborted) await unlessAborted(this.#checkSame(), signal);
  }

  /** Reads further rounds of the partitions that are not whole yet. */
  async #readOn(): Promise<void> {
    const { clock } = this.#brokers;
    const signal = this.#signal;
    const unfinished = (topic: Topic): Lane[] =>
      [...topic.lanes.values()].filter(({ whole }) => whole?.isDone === false);
    const open = (): Topic[] => this.#topics.filter((topic) => unfinished(topic).length > 0);
    const extend = async (topic: Topic): Promise<void> => {
      const at = momentNow(clock);
      const ends = await topic.log.ends();
      for (const lane of unfinished(topic)) {
        const found = ends[lane.reader.partition];
        if (found === undefined || found.end < lane.from || this.#isReplaced(topic)) throw replaced(topic.name);
        lane.to = await lane.whole!.readOn(found, at);
      }
    };
    while (open().length > 0 && !signal.aborted) {
      await unlessAborted(Promise.all(open().map(extend)), signal);
      if (!(await this.#readLanes()) && open().length > 0) await pause(clock, lookAgainMsMax, signal);
    }
  }

  get #isFinite(): boolean {
    return this.#request.stopsAtEnd || this.#request.finish?.aborted === true;
  }

  async #open(name: string): Promise<Topic> {
    const { start, partition: only, narrow } = this.#request;
    const { topicId: id, partitions } = await ledMetadata(this.#brokers, name);
    if (only !== undefined && only >= partitions.length) {
      throw new FatalError(`topic "${name}" has no partition ${only}`);
    }
    const log = this.#logOf(name);
    const settings = this.#request.onGap && (await log.describe());
    const topic: Topic = { name, log, id, settings, lanes: new Map() };
    const at = momentNow(this.#brokers.clock);
    const ends = (await log.ends()).map((each) =>
      (only ?? each.partition) === each.partition
        ? { ...each, earliest: startOf(start, each) }
        : { partition: each.partition, earliest: each.end, end: each.end },
    );
    const narrowed = await narrow?.(name, { ...log, ends: async () => ends });
    const ranges = new Map(narrowed?.map(([partition, from, to]) => [partition, { from, to }]));
    for (const { partition, earliest, end } of ends) {
      const { from, to } = ranges.get(partition) ?? { from: narrowed ? end : earliest, to: end };
      this.#addLane(topic, partition, from, to);
    }
    planRound(topic, ends, at);
    return topic;
  }

  #addLane(topic: Topic, partition: number, from: number, to: number): void {
    if ((this.#request.partition ?? partition) !== partition) return;
    const { name, log } = topic;
    const { onGap } = this.#request;
    const whole = onGap && new WholeRead({ topic: name, partition, log, clock: this.#brokers.clock, onGap }, from);
    topic.lanes.set(partition, { topic, reader: new PartitionReader(log, partition), whole, from, to });
  }

  #logOf(topic: string): TopicLog {
    const { readUncommitted } = this.#request;
    const admin = new TopicAdmin({ brokers: this.#brokers, topic, clock: this.#brokers.clock });
    const isolation = readUncommitted ? 'read_uncommitted' : 'read_committed';
    return {
      ...this.#patience.with(admin),
      hasFinishedWrites: (partition, range) => this.#patience.ask(() => admin.hasFinishedWrites(partition, range)),
      ends: async () =>
        (await this.#patience.ask(() => admin.ends())).map((each) =>
          readUncommitted ? { ...each, stableEnd: each.end, end: each.highWatermark ?? each.end } : each,
        ),
      fetchStretch: (request) =>
        this.#patience.ask(() => {
          const known = this.#topics.find(({ name }) => name === topic);
          if (known !== undefined && this.#isReplaced(known)) throw replaced(topic);
          const { bytesMax } = request;
          return admin.fetchStretch(request, isolation).catch(async (error: Error) => {
            if (!(error.cause instanceof WireError)) throw error;
            const place = { topic, partition: request.partition, offset: request.from };
            const { bytes, found } = await batchesAt(this.#brokers, place, { bytesMax }).catch((cause: unknown) => {
              throw asLogError(cause, `read topic "${topic}"`);
            });
            const old =
              found.fault?.reason === 'old_format'
                ? await oldStretch(bytes, request, this.#brokers.unpackedBytesMax)
                : undefined;
            if (old === undefined) throw new FatalError((error as BitacoraError).detail, { cause: error });
            return old;
          });
        }),
    };
  }

  /** Moves the lanes' ends to those that the partitions have now, and adds lanes for new partitions. */
  async #extend(topic: Topic): Promise<void> {
    const at = momentNow(this.#brokers.clock);
    const ends = await topic.log.ends();
    const isReplaced = this.#isReplaced(topic);
    if (isReplaced) {
      if (!this.#request.mayBeginAgain) throw replaced(topic.name);
      topic.id = this.#brokers.known(topic.name)?.topicId;
      topic.lanes.clear();
    }
    for (const { partition, earliest, end } of ends) {
      const lane = topic.lanes.get(partition);
      if (lane !== undefined && end >= lane.from) lane.to = end;
      else if (lane === undefined || this.#request.mayBeginAgain) this.#addLane(topic, partition, earliest, end);
      else throw replaced(topic.name);
    }
    planRound(topic, ends, at);
  }

  #isReplaced({ name, id }: Topic): boolean {
    return id !== undefined && (this.#brokers.known(name)?.topicId ?? id) !== id;
  }

  /** Rejects if a topic has been replaced, because the records may then be a part of each. */
  async #checkSame(): Promise<void> {
    // The records have arrived, so a broker that is away now does not make the read fail.
    await Promise.allSettled(this.#topics.map(({ name }) => this.#brokers.metadata(name)));
    for (const topic of this.#topics) if (this.#isReplaced(topic)) throw replaced(topic.name);
  }

  /** Reads the lanes, each up to its end. Returns false if there was nothing to read. */
  async #readLanes(): Promise<boolean> {
    const waiting = this.#topics.flatMap(({ lanes }) => [...lanes.values()]).filter(({ from, to }) => from < to);
    if (waiting.length === 0) return false;
    const ranges = waiting.map(({ reader, from, to }) => ({ reader, range: { from, to } }));
    const pieces = this.#ahead.pieces(ranges, (index, error) => this.#skipWithheld(waiting[index]!, error));
    while (!this.#signal.aborted) {
      const next = await unlessAborted(pieces.next(), this.#signal);
      if (next?.done !== false) break;
      const [index, piece] = next.value;
      waiting[index]!.from = piece.to;
      await this.#deliver(waiting[index]!, piece);
    }
    if (!this.#signal.aborted) await unlessAborted(Promise.all(this.#topics.map(judgeHoles)), this.#signal);
    return true;
  }

  /** Rethrows the error, unless it is an accepted gap. The result is then an empty piece for the withheld offsets. */
  async #skipWithheld({ topic, reader: { partition }, from, to }: Lane, error: unknown): Promise<Piece> {
    const { onGap } = this.#request;
    if (onGap === undefined || !(error instanceof WithheldError)) throw error;
    onGap({ code: 'withheld', problem: error.problem, advice: WithheldError.advice });
    // Tiered storage withholds the oldest records, so bisect for the first offset that Kafka sends.
    const probe = batchProbe(this.#brokers, { topic: topic.name, partition, offset: from });
    const firstSentFrom = (offset: number): Promise<number | undefined> =>
      probe(offset, 0).catch((cause: unknown) => {
        if (cause instanceof KafkaError && cause.error === 'OFFSET_OUT_OF_RANGE') return undefined;
        throw asLogError(cause, `read topic "${topic.name}"`);
      });
    let sent = to;
    for (let withheld = from; sent - withheld > 1 && !this.#signal.aborted; ) {
      const middle = Math.floor((withheld + sent) / 2);
      const probed = this.#patience.ask(() => firstSentFrom(middle));
      if ((await unlessAborted(probed, this.#signal)) === undefined) withheld = middle;
      else sent = middle;
    }
    this.#request.note(`bitacora: warning: the offsets ${from} to ${sent - 1} of partition ${partition} are left out`);
    return { from, to: sent, batches: [], bytes: 0, hasHoles: false, isLost: false };
  }

  async #deliver({ topic: { name }, reader, whole }: Lane, piece: Piece): Promise<void> {
    const { from, to, batches, isLost } = piece;
    const isReported = whole?.arrived(piece) ?? false;
    if (isLost && !isReported) {
      const place = `${from} to ${to - 1} of partition ${reader.partition} in topic "${name}"`;
      this.#request.note(`bitacora: warning: Kafka deleted the offsets ${place} before they were read`);
    }
    let records: LoggedRecord[] = [];
    const flush = async (): Promise<void> => {
      if (records.length > 0 && !this.#signal.aborted) await this.#sink(records);
      whole?.delivered(records.length);
      records = [];
    };
    let bytes = 0;
    for (const batch of batches) {
      if (this.#signal.aborted) return;
      for (const slices of await batch.open()) {
        for (let i = 0; i < slices.count; i += 1) {
          if (slices.offsets[i]! >= from && slices.offsets[i]! < to) records.push(recordAt(name, slices, i));
          if (records.length === recordsAtOnce) await flush();
        }
        bytes += slices.buffer.length;
      }
      // Records keep their unpacked batches in memory, and those may be far larger than the piece.
      if (bytes < unpackedBytesAtOnce) continue;
      await flush();
      bytes = 0;
    }
    await flush();
  }
}

function planRound({ lanes }: Topic, ends: readonly Ends[], at: ClockReading): void {
  for (const each of ends) lanes.get(each.partition)?.whole?.plan(each, at);
}

async function judgeHoles({ name, log, settings, lanes }: Topic): Promise<void> {
  const reads = [...lanes.values()].flatMap(({ whole }) => (whole?.hasHoles ? whole : []));
  if (reads.length === 0) return;
  const latest = await log.describe();
  if (latest === undefined) throw replaced(name);
  for (const read of reads) await read.judgeHoles([settings ?? latest, latest]);
}

/** A start at the end counts from the stable one, so that an uncommitted read shows an open transaction's records. */
function startOf(start: Start, ends: Ends): number {
  const { earliest, stableEnd: end = ends.end } = ends;
  switch (start.kind) {
    case 'beginning':
      return earliest;
    case 'end':
      return end;
    case 'offset':
      return Math.max(earliest, Math.min(ends.end, start.offset));
    case 'back':
      return Math.max(earliest, end - start.records);
  }
}

function replaced(topic: string): FatalError {
  return new FatalError(`topic "${topic}" was replaced or truncated while it was read. Run the command again`);
}
