import { randomInt } from 'node:crypto';
import { KafkaError } from '../../../kafka/protocol/errors.ts';
import type { fetchApi } from '../../../kafka/protocol/messages/fetch.ts';
import type { MessageValue } from '../../../kafka/protocol/schema.ts';
import type { Clock } from '../../../runtime/clock.ts';
import type { RequestContext } from '../../server/handler.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';

export type FetchRequest = MessageValue<typeof fetchApi.request>;
export type WantedTopic = FetchRequest['topics'][number];
export type Wanted = WantedTopic['partitions'][number];
type TopicName = Pick<WantedTopic, 'topic' | 'topicId'>;

export interface AnsweredPartition {
  readonly partitionIndex: number;
  readonly errorCode: number;
  readonly highWatermark: number;
  readonly lastStableOffset?: number;
  readonly logStartOffset?: number;
  readonly divergingEpoch?: { readonly epoch: number; readonly endOffset: number };
  readonly records: Buffer;
}

export interface AnsweredTopic extends TopicName {
  readonly partitions: readonly AnsweredPartition[];
}

interface Entry {
  readonly name: TopicName;
  wanted: Wanted;
  log: PartitionLog | undefined;
  stopListening: (() => void) | undefined;
  /** The offsets that the client was last sent, or undefined if the next response must include the partition. */
  told: Pick<AnsweredPartition, 'highWatermark' | 'lastStableOffset' | 'logStartOffset'> | undefined;
}

/**
 * The maximum number of partitions in a session, which limits a connection's memory. A client that reads more
 * partitions gets no session.
 */
const partitionsMax = 20_000;
const int32Max = 0x7fff_ffff;

/**
 * The fetch sessions of a broker (KIP-227). Each connection has at most one session, which ends when the connection
 * closes.
 */
export class FetchSessions {
  readonly #sessions = new WeakMap<AbortSignal, ServedFetchSession | undefined>();

  /**
   * Returns the session that the request opens or continues, or undefined if it uses none. Throws a `KafkaError` if the
   * client must open a new session.
   */
  of({ signal, version }: RequestContext, request: FetchRequest): ServedFetchSession | undefined {
    const { sessionId, sessionEpoch } = request;
    let session = this.#sessions.get(signal);
    if (sessionEpoch > 0) {
      if (session?.id !== sessionId) throw new KafkaError('FETCH_SESSION_ID_NOT_FOUND', 'There is no such session.');
      if (session.nextEpoch !== sessionEpoch || session.version !== version) {
        throw new KafkaError('INVALID_FETCH_SESSION_EPOCH', 'The request does not continue the session.');
      }
    } else {
      if (sessionEpoch === 0 || sessionId === session?.id) this.#end(signal);
      if (sessionEpoch !== 0 || signal.aborted) return undefined;
      if (!this.#sessions.has(signal)) signal.addEventListener('abort', () => this.#end(signal));
      session = new ServedFetchSession(version);
      this.#sessions.set(signal, session);
    }
    session.update(request);
    if (session.size <= partitionsMax) return session;
    this.#end(signal);
    if (sessionEpoch === 0) return undefined;
    throw new KafkaError('FETCH_SESSION_ID_NOT_FOUND', `A session has at most ${partitionsMax} partitions.`);
  }

  #end(signal: AbortSignal): void {
    const session = this.#sessions.get(signal);
    if (session === undefined) return;
    session.close();
    this.#sessions.set(signal, undefined);
  }
}

/**
 * A fetch session, which remembers the partitions that one client reads. It listens for appends, so that a fetch can
 * skip idle partitions.
 */
export class ServedFetchSession {
  readonly id = randomInt(1, int32Max);
  readonly version: number;
  nextEpoch = 0;
  /** The session's partitions, by topic and partition number. */
  readonly #entries = new Map<string, Map<number, Entry>>();
  readonly #byWanted = new WeakMap<Wanted, Entry>();
  /** The partitions that may have changed, in the order in which they are read. */
  readonly #active = new Set<Entry>();
  #size = 0;
  #isolationLevel = 0;
  #isClosed = false;
  /** The bytes appended to the session's logs since a fetch last began to read them, which is when it called `due`. */
  #appendedBytes = 0;
  #onAppend: (() => void) | undefined;

  constructor(version: number) {
    this.version = version;
  }

  get size(): number {
    return this.#size;
  }

  update({ topics, forgottenTopicsData, isolationLevel }: FetchRequest): void {
    this.nextEpoch = (this.nextEpoch % int32Max) + 1;
    if (isolationLevel !== this.#isolationLevel) for (const entry of this.#all()) this.#active.add(entry);
    this.#isolationLevel = isolationLevel;
    for (const { topic, topicId, partitions } of topics) {
      const name = { topic, topicId };
      for (const wanted of partitions) this.#want(name, wanted);
    }
    for (const name of forgottenTopicsData) for (const partition of name.partitions) this.#forget(name, partition);
  }

  /**
   * Returns the session's partitions that a fetch must read, because they may have changed. It also resets
   * `#appendedBytes`, so that a fetch that then waits for more data counts only the bytes appended after this call.
   */
  due(): WantedTopic[] {
    this.#appendedBytes = 0;
    const topics: (TopicName & { partitions: Wanted[] })[] = [];
    for (const entry of this.#active) {
      const last = topics.at(-1);
      if (this.#isIdle(entry)) this.#active.delete(entry);
      else if (last !== undefined && keyOf(last) === keyOf(entry.name)) last.partitions.push(entry.wanted);
      else topics.push({ ...entry.name, partitions: [entry.wanted] });
    }
    return topics;
  }

  /** Starts listening to the partition's log. Call this before reading the log. */
  note(log: PartitionLog, wanted: Wanted): void {
    const entry = this.#byWanted.get(wanted);
    if (entry === undefined || entry.log === log || this.#isClosed) return;
    entry.stopListening?.();
    entry.log = log;
    let { appendedBytes, lastStableOffset, endOffset } = log;
    entry.stopListening = log.onAdvance(() => {
      const isReleased = lastStableOffset < endOffset && log.lastStableOffset > lastStableOffset;
      this.#appendedBytes += log.isClosed || isReleased ? Number.POSITIVE_INFINITY : log.appendedBytes - appendedBytes;
      ({ appendedBytes, lastStableOffset, endOffset } = log);
      this.#active.add(entry);
      this.#onAppend?.();
    });
  }

  /**
   * Resolves when `missingBytes` were appended, a transaction has ended, a log or the session was closed, or
   * `timeoutMs` have passed.
   */
  until(missingBytes: number, { timeoutMs, clock }: { timeoutMs: number; clock: Clock }): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        this.#onAppend = undefined;
        cancel();
        // Resolve in the next turn of the event loop. By then the Produce request has appended to all its partitions,
        // so one fetch response gets all its records.
        setImmediate(resolve);
      };
      const cancel = clock.after(timeoutMs, finish);
      this.#onAppend = () => {
        if (this.#isClosed || this.#appendedBytes >= missingBytes) finish();
      };
      this.#onAppend();
    });
  }

  /**
   * Returns the responses without the partitions that have nothing new for the client. Remembers the offsets sent, to
   * detect changes in the next fetch.
   */
  news(responses: readonly AnsweredTopic[]): AnsweredTopic[] {
    return responses
      .map((topic) => {
        const entries = this.#entries.get(keyOf(topic));
        return { ...topic, partitions: topic.partitions.filter((each) => this.#tell(entries, each)) };
      })
      .filter(({ partitions }) => partitions.length > 0);
  }

  close(): void {
    this.#isClosed = true;
    for (const entry of this.#all()) entry.stopListening?.();
    this.#onAppend?.();
  }

  #tell(entries: ReadonlyMap<number, Entry> | undefined, answered: AnsweredPartition): boolean {
    const { partitionIndex, errorCode, highWatermark, lastStableOffset = -1, logStartOffset = -1, records } = answered;
    const entry = entries?.get(partitionIndex);
    if (entry === undefined) return true;
    const { told } = entry;
    const isSound = errorCode === 0 && answered.divergingEpoch === undefined;
    entry.told = isSound ? { highWatermark, lastStableOffset, logStartOffset } : undefined;
    // Move a partition that returned records to the end of the reading order, so that it cannot starve the other
    // partitions.
    if (records.length > 0 && this.#active.delete(entry)) this.#active.add(entry);
    return !isSound || records.length > 0 || !isTold(told, highWatermark, lastStableOffset, logStartOffset);
  }

  #isIdle({ log, told, wanted: { fetchOffset } }: Entry): boolean {
    if (log === undefined || log.isClosed) return false;
    const { endOffset, lastStableOffset, logStartOffset } = log;
    const isAtEnd =
      fetchOffset <= endOffset && fetchOffset >= (this.#isolationLevel === 1 ? lastStableOffset : endOffset);
    return isAtEnd && isTold(told, endOffset, lastStableOffset, logStartOffset);
  }

  #want(name: TopicName, wanted: Wanted): void {
    const entries = this.#entries.get(keyOf(name)) ?? new Map<number, Entry>();
    let entry = entries.get(wanted.partition);
    if (entry === undefined) {
      entry = { name, wanted, log: undefined, stopListening: undefined, told: undefined };
      this.#entries.set(keyOf(name), entries.set(wanted.partition, entry));
      this.#size += 1;
    }
    // If the client sent a new leader epoch or a last fetched epoch, keep the partition from being skipped as idle.
    // Only reading the log validates these epochs.
    if (wanted.currentLeaderEpoch !== entry.wanted.currentLeaderEpoch || wanted.lastFetchedEpoch >= 0) {
      entry.told = undefined;
    }
    entry.wanted = wanted;
    this.#byWanted.set(wanted, entry);
    this.#active.add(entry);
  }

  #forget(name: TopicName, partition: number): void {
    const entries = this.#entries.get(keyOf(name));
    const entry = entries?.get(partition);
    if (entries === undefined || entry === undefined) return;
    entry.stopListening?.();
    this.#active.delete(entry);
    this.#size -= 1;
    entries.delete(partition);
    if (entries.size === 0) this.#entries.delete(keyOf(name));
  }

  *#all(): Iterable<Entry> {
    for (const entries of this.#entries.values()) yield* entries.values();
  }
}

/** Returns the topic's name or id. A request has only one of them, depending on its version. */
function keyOf({ topic, topicId }: TopicName): string {
  return topic || topicId;
}

function isTold(told: Entry['told'], highWatermark: number, lastStableOffset: number, logStartOffset: number): boolean {
  return (
    told?.highWatermark === highWatermark &&
    told.lastStableOffset === lastStableOffset &&
    told.logStartOffset === logStartOffset
  );
}
