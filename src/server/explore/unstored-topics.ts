import { embedsSchemas } from '../../formats/formats.ts';
import { Patience } from '../../kafka/read/patience.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { Coverage, Feed, Unstored } from '../../sql/service.ts';
import { type LogBatch, LogFeed, type LogSelection, unopenedFacts } from '../../table/api/table-api.ts';
import type { LogSource } from '../../table/log/log-query.ts';
import { offsetsSince } from '../../table/log/plan.ts';
import { topicLogOf } from '../table-log.ts';
import { RecordNotes } from './record-notes.ts';
import { guessNeeds, guessTables } from './statement-guess.ts';
import type { topicParts } from './topic-parts.ts';
import { type Opening, rangeOf } from './topics.ts';

interface UnstoredTopic {
  readonly about: Opening;
  readonly source: LogSource;
  readonly notes: RecordNotes;
  readonly coverage: Coverage;
  readonly hiddenOffsets: number;
}

/** A read that has begun before the statement could say what it wants. */
interface EarlyRead {
  readonly name: string;
  readonly feed: LogFeed;
  readonly first: Promise<LogBatch>;
}

/** A topic that takes less memory is stored, because that costs less than a second read would. Tests lower this. */
export const unstoredMin = { bytes: 8 * 2 ** 20 };
/** A record takes about this many bytes in a store, besides its key and value. */
const recordOverheadBytes = 160;
/** An early read keeps at most this many bytes for the SQL process. */
const aheadBytesMax = 64 * 2 ** 20;

/**
 * Lets the only statement of a command read topics of records from Kafka, without a table. See
 * docs/adr/0068-one-statement-fills-no-store.md.
 */
export class UnstoredTopics implements Unstored {
  /** The unstored topics that the statement has named. */
  readonly named = new Map<string, UnstoredTopic>();
  readonly #parts: ReturnType<typeof topicParts>;
  readonly #statement: string;
  readonly #signal: AbortSignal;
  readonly #topicNames: readonly string[];
  readonly #found = new Map<string, Promise<UnstoredTopic | undefined>>();
  #early: EarlyRead | undefined;
  #hasGivenUp = false;

  /** Begins to read at once. The signal must abort when the statement has ended. */
  constructor(
    parts: ReturnType<typeof topicParts>,
    topicNames: readonly string[],
    statement: string,
    signal: AbortSignal,
  ) {
    this.#parts = parts;
    this.#topicNames = topicNames;
    this.#statement = statement;
    this.#signal = signal;
    // If the statement does name the topic, it gets the error from `coverageOf`.
    for (const name of guessTables(statement)) this.#find(name).catch(() => {});
  }

  async coverageOf(name: string): Promise<Coverage | undefined> {
    const topic = this.#hasGivenUp ? undefined : await this.#find(name);
    if (topic === undefined) return undefined;
    this.named.set(name, topic);
    const unfilled = topic.source.format.versions?.unfilled;
    await unfilled?.prepare();
    const unstored = topic.coverage.unstored!;
    const facts = { ...unstored.facts, unfilledFields: unfilled?.paths ?? [] };
    return { ...topic.coverage, unstored: { ...unstored, facts } };
  }

  async firstBatchOf(name: string): Promise<LogBatch> {
    if (this.#early?.name === name) return this.#early.first;
    const { feed, first } = this.#begin(name, this.named.get(name)!);
    return first.finally(() => feed.close());
  }

  async openLog(name: string, selection: LogSelection): Promise<Feed | undefined> {
    const topic = this.named.get(name);
    if (topic === undefined) return undefined;
    const needsRecord = selection.needsRecord || topic.notes.needsKeys;
    const feed = await this.#earlyOrNewFeed(name, topic, { ...selection, needsRecord });
    return { next: () => feed.next().finally(() => topic.notes.checkRead(needsRecord)), close: () => feed.close() };
  }

  async #earlyOrNewFeed(name: string, topic: UnstoredTopic, selection: LogSelection): Promise<Feed> {
    if (this.#early?.name !== name) return this.#feedOf(name, topic, selection);
    const { feed, first } = this.#early;
    const taken = [first];
    this.#early = undefined;
    if (feed.serves(selection)) return { next: () => taken.pop() ?? feed.next(), close: () => feed.close() };
    await feed.close();
    return this.#feedOf(name, topic, selection);
  }

  async giveUp(): Promise<void> {
    this.#hasGivenUp = true;
    this.named.clear();
    await this.#early?.feed.close();
    this.#early = undefined;
  }

  #find(name: string): Promise<UnstoredTopic | undefined> {
    return getOrAdd(this.#found, name, async () => {
      const topic = await this.#examine(name).catch((error: unknown) => {
        // A table meets the same fault, and has its own way to outlast or to explain it.
        if (!(error instanceof BitacoraError)) throw error;
        return undefined;
      });
      if (topic !== undefined) this.#early ??= this.#begin(name, topic);
      return topic;
    });
  }

  /** Returns undefined if the topic needs a table. */
  async #examine(name: string): Promise<UnstoredTopic | undefined> {
    const { topics, config, clock, kafka } = this.#parts;
    // The limit on the rate does not slow a table down.
    if (!this.#topicNames.includes(name) || config.logBytesPerSecond !== undefined) return undefined;
    const about = await topics.foresee(name, this.#signal);
    const { rows, valueFormat, newestSchema } = about.settings;
    if (rows !== 'records') return undefined;
    const source = topicLogOf({ ...this.#parts, schemaFiles: config.schemaFiles }, { topic: name, ...about.settings });
    const log = new Patience({ clock, signal: this.#signal }).with(source.log);
    const range = rangeOf(about, clock.nowMs());
    const ends = await log.ends();
    const starts = await offsetsSince(log, ends, range?.sinceMs);
    const offsets = ends.reduce((sum, { end }, i) => sum + end - starts[i]!, 0);
    const bytes = offsets * (about.recordBytes + recordOverheadBytes);
    if (bytes < unstoredMin.bytes) return undefined;
    if (newestSchema && embedsSchemas(valueFormat)) {
      // The newest records nearly always have the newest schema. If they do not, the notes find that out.
      const { records = [] } = (await kafka.sample(name, this.#signal)) ?? {};
      source.format.versions!.seen.noteSample(
        records.filter(({ partition, offset }) => offset >= starts[partition]! && offset < ends[partition]!.end),
      );
    }
    const notes = new RecordNotes(source.format);
    const isCutByAge = ends.some(({ earliest }, i) => starts[i]! > earliest);
    const completeSinceMs = isCutByAge ? range!.sinceMs : Number.NEGATIVE_INFINITY;
    const unstored = {
      facts: unopenedFacts(source.format),
      ends: ends.map(({ end }) => end),
      fitsMemory: bytes <= topics.recordsBytesMax,
    };
    const hiddenOffsets = ends.reduce((sum, { end, highWatermark = end }) => sum + highWatermark - end, 0);
    const coverage = { completeSinceMs, isCutByAge, range, isEmpty: false, unstored };
    return { about, source: { ...source, observe: notes.observe }, notes, hiddenOffsets, coverage };
  }

  #begin(name: string, topic: UnstoredTopic): EarlyRead {
    const { range, unstored } = topic.coverage;
    const feed = this.#feedOf(name, topic, {
      sinceMs: range?.sinceMs ?? Number.NEGATIVE_INFINITY,
      untilMs: Number.POSITIVE_INFINITY,
      ends: unstored!.ends,
      readsOn: true,
      mayStopEarly: false,
      needsRecord: false,
      needs: guessNeeds(this.#statement, topic.about.preview),
      aheadBytes: Math.min(aheadBytesMax, this.#parts.topics.recordsBytesMax / 2),
    });
    const first = feed.next();
    first.catch(() => {});
    return { name, feed, first };
  }

  #feedOf(name: string, { source }: UnstoredTopic, selection: LogSelection): LogFeed {
    return new LogFeed(this.#parts.open.tables.logLimits!, name, source, selection, this.#signal);
  }
}
