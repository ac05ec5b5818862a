import type { KafkaClient } from '../../kafka/client.ts';
import type { Log, PartitionEnds, RecordSlices } from '../../kafka/log.ts';
import { murmur2 } from '../../kafka/partitioner.ts';
import { readAllKeys } from '../../kafka/read/all-keys.ts';
import { membersSuffix } from '../../runtime/access.ts';
import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { endMsOf, hasExpired, readTime } from '../../store/expiry.ts';
import { endingHeader } from '../../table/protocol/ending.ts';
import { isReserved } from '../../table/protocol/old-records.ts';
import type { LoadMark } from '../../table/protocol/side-records.ts';
import { SideTopic } from '../../table/write/side-topic.ts';
import type { TableSettings } from '../table-settings.ts';

export interface LossCheckOptions {
  readonly kafka: Pick<KafkaClient, 'topic'>;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The topic that a swap takes from a table. */
export interface Former {
  readonly topic: string;
  /** Nodes have taken no write to the topic before this time. It is undefined if that is not known. */
  readonly sinceMs?: number | undefined;
}

interface Topic {
  readonly log: Log;
  /** The list is empty if the topic does not exist. */
  readonly ends: readonly PartitionEnds[];
  readonly load: LoadMark | undefined;
}

interface Verdict {
  readonly swap: string;
  /** Identifies the contents of both topics. */
  readonly state: string;
  readonly why: string | undefined;
  /** A swap that is held back is not checked again before this time, on the monotonic clock. */
  readonly untilMs: number;
}

/** A topic with more rows than this is counted by a sample of its keys. */
const countedKeysMax = 100_000;
const hashesMax = 2 ** 31;
const checkEveryMsMin = 1_000;
/** The pause between two checks of a swap is this many times as long as the first of them took. */
const pausePerCheck = 5;

/**
 * Finds out whether a swap would lose data. It reads both topics from Kafka and uses nothing in memory, so that all
 * nodes decide alike, also one that is starting or keeps only a part of the table. See docs/adr/0026-swaps.md.
 */
export class LossCheck {
  readonly #options: LossCheckOptions;
  readonly #verdicts = new Map<string, Verdict>();

  constructor(options: LossCheckOptions) {
    this.#options = options;
  }

  /**
   * Returns what the table would lose by the topic in its settings, and the cure, or undefined if the swap may go on.
   * Call it only when no node takes writes to the former topic. Rejects with a `BitacoraError`.
   */
  async whyHeld(former: Former, settings: TableSettings, signal: AbortSignal): Promise<string | undefined> {
    const { kafka, clock } = this.#options;
    if (settings.acceptLossOf === former.topic) return undefined;
    const swap = `${former.topic} ${settings.topic}`;
    const last = this.#verdicts.get(settings.name);
    const startMs = clock.monotonicMs();
    if (last?.swap === swap && last.why !== undefined && startMs < last.untilMs) return last.why;
    const logs = [kafka.topic(former.topic), kafka.topic(settings.topic)] as const;
    let state = '';
    let loss: string | undefined;
    try {
      const [from, to] = [await this.#describe(logs[0]), await this.#describe(logs[1])];
      state = JSON.stringify([swap, former.sinceMs, from.ends, from.load, to.ends, to.load]);
      if (state === last?.state) {
        this.#verdicts.set(settings.name, { ...last, untilMs: clock.monotonicMs() + checkEveryMsMin });
        return last.why;
      }
      loss = await this.#lossOf(from, to, former, settings, signal);
    } catch (error) {
      if (!hasCode(error, 'log_rejected')) throw error;
      state = '';
      loss = `Kafka does not let the node compare both topics. Give it the right to read "${former.topic}"`;
    } finally {
      await Promise.all(logs.map((log) => log.stop()));
    }
    const why = loss && `${loss}, or accept the loss with "acceptLossOf: ${former.topic}" in the table's settings`;
    const nowMs = clock.monotonicMs();
    const untilMs = nowMs + Math.max(checkEveryMsMin, pausePerCheck * (nowMs - startMs));
    this.#verdicts.set(settings.name, { swap, state, why, untilMs });
    return why;
  }

  async #describe(log: Log): Promise<Topic> {
    if ((await log.describe()) === undefined) return { log, ends: [], load: undefined };
    const side = new SideTopic({ ...this.#options, log: log.beside(membersSuffix), recreates: () => false });
    await side.refresh().finally(() => side.stop());
    return { log, ends: await log.ends(), load: side.records.load };
  }

  async #lossOf(from: Topic, to: Topic, former: Former, settings: TableSettings, signal: AbortSignal) {
    const empty = `topic "${settings.topic}" is empty, and would replace the rows of "${former.topic}". Fill it`;
    if (!hasRecords(from)) return undefined;
    // A new topic of events has fewer records than the old one, and nodes write to neither.
    if (settings.rows === 'records') return hasRecords(to) ? undefined : empty;
    const { sinceMs = 0 } = former;
    const before = await this.#survey(from, settings, signal);
    const after = await this.#survey(to, settings, signal);
    if (before.rows > 0 && after.rows === 0) return empty;
    if (before.rows > 0 && 2 * after.rows <= before.rows) {
      return `topic "${settings.topic}" has at most half as many rows as "${former.topic}". Load the missing rows`;
    }
    const loadedMs = to.load?.startedMs ?? after.lastMs;
    // The load that has filled the former topic is no write. A later load into that topic is one.
    const filledMs = from.load !== undefined && from.load.startedMs <= before.firstMs ? from.load.timestampMs : 0;
    if (settings.valueFormat === 'debezium' || before.lastMs <= Math.max(loadedMs, sinceMs, filledMs)) return undefined;
    return (
      `topic "${former.topic}" has writes that were made after "${settings.topic}" was loaded, and the swap would undo them. ` +
      'Load the new topic again with these writes'
    );
  }

  /** Returns a topic's number of rows, and the times of its first record and its last write. */
  async #survey(topic: Topic, { maxAge }: TableSettings, signal: AbortSignal) {
    const nowMs = this.#options.clock.nowMs();
    const hashes = new Set<number>();
    let hashLimit = hashesMax;
    let firstMs = Number.POSITIVE_INFINITY;
    let lastMs = 0;
    const note = ({
      count,
      buffer,
      keyStarts,
      keyLengths,
      valueLengths,
      timestampsMs,
      headers,
    }: RecordSlices): void => {
      for (let i = 0; i < count; i += 1) {
        const [start, end, timestampMs] = [keyStarts[i]!, keyStarts[i]! + keyLengths[i]!, timestampsMs[i]!];
        if (end < start || isReserved(buffer, start, end)) continue;
        const own = headers?.get(i);
        firstMs = Math.min(firstMs, timestampMs);
        // The tombstone of an expired value is no client's write.
        if (timestampMs > lastMs && !own?.has(endingHeader)) lastMs = timestampMs;
        const hash = murmur2(buffer.subarray(start, end)) & (hashesMax - 1);
        if (hash >= hashLimit) continue;
        const endMs = endMsOf({ timestampMs, expiresAtMs: own && readTime(own, 'expiresAt') }, maxAge);
        if (valueLengths[i]! < 0 || hasExpired(endMs, nowMs)) hashes.delete(hash);
        else if (hashes.add(hash).size > countedKeysMax) {
          hashLimit /= 2;
          for (const each of hashes) if (each >= hashLimit) hashes.delete(each);
        }
      }
    };
    if (hasRecords(topic)) await readAllKeys(topic.log, note, () => !signal.aborted);
    if (signal.aborted) throw new BitacoraError('shutting_down', 'The table is being closed.');
    return { rows: (hashes.size * hashesMax) / hashLimit, firstMs, lastMs };
  }
}

function hasRecords({ ends }: Topic): boolean {
  return ends.some(({ earliest, end }) => end > earliest);
}
