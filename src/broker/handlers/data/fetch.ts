import { BufferPool } from '../../../kafka/protocol/buffer-pool.ts';
import { fetchApi } from '../../../kafka/protocol/messages/fetch.ts';
import type { Clock } from '../../../runtime/clock.ts';
import { paced } from '../../../runtime/turns.ts';
import type { ClientAccess } from '../../security/client-access.ts';
import { AnswerMemory } from '../../server/answer-memory.ts';
import type { Faults } from '../../server/faults.ts';
import { handler, type ResponseHints } from '../../server/handler.ts';
import type { PartitionLog } from '../../storage/partition-log.ts';
import type { Topics } from '../../topics/topics.ts';
import { AppendWait } from './append-wait.ts';
import type { AnsweredPartition, AnsweredTopic, FetchRequest, Wanted } from './fetch-session.ts';
import { FetchSessions } from './fetch-session.ts';
import { checkLeaderEpoch, partitionOf } from './partition-of.ts';

/**
 * Lets a waiting fetch learn of new records. The fetch registers each log with `note` before it reads the log, so that
 * it misses no append.
 */
interface Appends {
  note(log: PartitionLog, wanted: Wanted): void;
}

interface Parts {
  readonly topics: Topics;
  readonly clock: Clock;
  readonly faults: Faults;
}

/** From this version on, topics have ids instead of names (KIP-516). */
const topicIdsFrom = 13;
/**
 * A response holds up to this many bytes of records, or one larger batch, whatever the client asks for. The reason is
 * that responses are built in memory.
 */
const answerBytesMax = 64 * 1024 * 1024;
/** The most bytes of records in all responses that are not fully sent. */
const unsentBytesMax = 128 * 1024 * 1024;
/** Even if memory is short, a response may hold this many bytes of records, so that every reader makes progress. */
const answerLeastBytes = 64 * 1024;
/** The longest time that a fetch waits, so that the broker notices a dead connection. */
const waitMaxMs = 5 * 60_000;
/** The estimated size of one partition's fields in a response, without its records. */
const partitionBytes = 256;
/**
 * The size limit of the pool of idle response buffers. It is enough for eight clients that read old records at the same
 * time.
 */
const idleBufferBytesMax = 8 * 1024 * 1024;
const noRecords = Buffer.alloc(0);

interface Gathered {
  readonly response: { readonly responses: readonly AnsweredTopic[] } & Required<ResponseHints>;
  readonly recordBytes: number;
  /** Whether the response must be sent without waiting for more records, for example because it has an error. */
  readonly isUrgent: boolean;
}

/**
 * Handles Fetch (key 1). A fetch that finds fewer than `minBytes` waits up to `maxWaitMs` for appends. A partition
 * without records gets an empty buffer, because several clients cannot handle null.
 */
export function fetch({ topics, clock, faults }: Parts) {
  const buffers = new BufferPool(idleBufferBytesMax, clock);
  const memory = new AnswerMemory({ bytesMax: unsentBytesMax, leastBytes: answerLeastBytes });
  const sessions = new FetchSessions();

  return handler(fetchApi, {
    async handle(context, request) {
      const { version, signal, access } = context;
      const session = sessions.of(context, request);
      const isIncremental = request.sessionEpoch > 0;
      const deadlineMs = clock.monotonicMs() + Math.min(Math.max(request.maxWaitMs, 0), waitMaxMs);
      for (;;) {
        const appends = session ?? new AppendWait();
        const due = session?.due();
        const gathered = await gather(isIncremental ? { ...request, topics: due! } : request, version, access, appends);
        const { response } = gathered;
        const leftMs = deadlineMs - clock.monotonicMs();
        const missing = Math.min(request.minBytes, request.maxBytes) - gathered.recordBytes;
        if (missing <= 0 || gathered.isUrgent || leftMs <= 0 || signal.aborted) {
          if (session === undefined) return response;
          const news = session.news(response.responses);
          return { ...response, sessionId: session.id, responses: isIncremental ? news : response.responses };
        }
        response.release();
        await appends.until(missing, { timeoutMs: leftMs, clock, signal });
      }
    },
  });

  async function gather(
    request: FetchRequest,
    version: number,
    access: ClientAccess,
    appends: Appends,
  ): Promise<Gathered> {
    const room = memory.reserve(wantedBytes(request));
    let left = room.bytes;
    let recordBytes = 0;
    let isUrgent = false;
    let count = 0;
    const taken: Buffer[] = [];
    const allocate = (bytes: number): Buffer => {
      const buffer = buffers.take(bytes);
      taken.push(buffer);
      return buffer;
    };
    const release = (): void => {
      for (const buffer of taken.splice(0)) buffers.give(buffer);
      room.free();
    };
    const responses: AnsweredTopic[] = [];
    const rest = paced();
    for (const wantedTopic of request.topics) {
      const partitions: AnsweredPartition[] = [];
      for (const wanted of wantedTopic.partitions) {
        await rest();
        count += 1;
        const maxBytes = Math.min(left, Math.max(wanted.partitionMaxBytes, 0));
        const part = await faults.part(`Reading ${wantedTopic.topic || wantedTopic.topicId}-${wanted.partition}`, () =>
          read({
            name: version >= topicIdsFrom ? topics.getById(wantedTopic.topicId).name : wantedTopic.topic,
            access,
            wanted,
            maxBytes,
            isFirst: recordBytes === 0,
            isolationLevel: request.isolationLevel,
            allocate,
            appends,
          }),
        );
        const { errorCode } = part;
        if ('logStartOffset' in part) {
          left -= part.records.length;
          recordBytes += part.records.length;
          isUrgent ||= 'divergingEpoch' in part;
          partitions.push({ partitionIndex: wanted.partition, ...part });
        } else {
          isUrgent = true;
          partitions.push({ partitionIndex: wanted.partition, errorCode, highWatermark: -1, records: noRecords });
        }
      }
      responses.push({ topic: wantedTopic.topic, topicId: wantedTopic.topicId, partitions });
    }
    room.keep(recordBytes);
    // If memory was too short for a full-size response, send the records found so far, and do not wait for more.
    isUrgent ||= room.isShort && recordBytes > 0;
    return {
      response: { responses, expectedBytes: (count + 1) * partitionBytes, release },
      recordBytes,
      isUrgent,
    };
  }

  async function read(ask: {
    name: string;
    access: ClientAccess;
    wanted: Wanted;
    maxBytes: number;
    isFirst: boolean;
    isolationLevel: number;
    allocate: (bytes: number) => Buffer;
    appends: Appends;
  }) {
    const { wanted, maxBytes, isFirst } = ask;
    ask.access.check('topic', ask.name);
    const log = partitionOf(topics, ask.name, wanted.partition);
    checkLeaderEpoch(topics, wanted.currentLeaderEpoch);
    ask.appends.note(log, wanted);
    const isCommitted = ask.isolationLevel === 1;
    const state = () => ({
      highWatermark: log.endOffset,
      lastStableOffset: log.lastStableOffset,
      logStartOffset: log.logStartOffset,
    });
    const diverging = divergence(log, wanted);
    if (diverging !== undefined) return { ...state(), divergingEpoch: diverging, records: noRecords };
    const { records, abortedTransactions } = await log.read(wanted.fetchOffset, {
      maxBytes,
      // The first batch is sent whatever its size, or the reader would be stuck (KIP-74).
      minOneBatch: isFirst,
      isolation: isCommitted ? 'read_committed' : 'read_uncommitted',
      allocate: ask.allocate,
    });
    return { ...state(), abortedTransactions: isCommitted ? abortedTransactions : null, records };
  }
}

function wantedBytes({ maxBytes, topics }: FetchRequest): number {
  let sum = 0;
  for (const { partitions } of topics) {
    for (const { partitionMaxBytes } of partitions) sum += Math.max(partitionMaxBytes, 0);
  }
  return Math.min(Math.max(maxBytes, 0), answerBytesMax, sum);
}

/**
 * Detects that the client has read records which this log no longer has, as after a crash (KIP-595). Returns the last
 * leader epoch that they share and its end offset, or undefined if nothing was lost.
 */
function divergence(log: PartitionLog, wanted: Wanted): { epoch: number; endOffset: number } | undefined {
  if (wanted.lastFetchedEpoch < 0) return undefined;
  const { leaderEpoch, endOffset } = log.endOffsetForEpoch(wanted.lastFetchedEpoch);
  if (leaderEpoch < 0 || endOffset < 0) return undefined;
  return leaderEpoch < wanted.lastFetchedEpoch || endOffset < wanted.fetchOffset
    ? { epoch: leaderEpoch, endOffset }
    : undefined;
}
