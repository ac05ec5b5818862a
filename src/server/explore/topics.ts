import { isDeepStrictEqual } from 'node:util';
import { invalid } from '../../formats/documents/path.ts';
import { embedsSchemas, fileTypeOf, formatNames, isFileFormatName, valueFormatNames } from '../../formats/formats.ts';
import type { SchemaRegistry } from '../../formats/registry.ts';
import type { KafkaClient, ListedTopic } from '../../kafka/client.ts';
import type { TableSettings } from '../../node/table-settings.ts';
import { BitacoraError, hasCode } from '../../runtime/errors.ts';
import type { Coverage } from '../../sql/service.ts';
import type { LogSource } from '../../table/log/log-query.ts';
import type { Config } from '../config/config.ts';
import { type ChosenSetting, type Guess, guessTopic } from '../guess/guess-topic.ts';
import { suggestedYaml } from '../guess/suggest.ts';
import { topicLogOf } from '../table-log.ts';
import { isInternal } from './hint.ts';
import type { OpenTables } from './open-tables.ts';

/** A time that a user has chosen. It has either `ms`, which counts back from now, or `timeMs`, which is fixed. */
export interface TimeWish {
  readonly text: string;
  readonly ms?: number;
  readonly timeMs?: number;
  /** Whether a table of keys ignores the wish. Otherwise the wish is an error for such a table. */
  readonly isOnlyForRecords?: boolean;
}

/** The settings that a user has chosen. The others are guessed. */
export interface Wishes extends Partial<Pick<TableSettings, ChosenSetting>> {
  /** How far back a table of records reaches. */
  readonly since?: TimeWish;
  /** SQL sees only the records of a table of records that are earlier than this. */
  readonly until?: TimeWish;
}

/** The settings with which a topic was opened as a table, and the notes and preview from guessing them. */
export interface Opening extends Guess {
  readonly since: Wishes['since'];
  readonly until: Wishes['until'];
  readonly hasGuessedTypes: boolean;
}

export interface TopicsOptions {
  /** The configuration. Its first table supplies the default settings for every topic that is opened. */
  readonly config: Config;
  readonly kafka: KafkaClient;
  readonly registry: SchemaRegistry | undefined;
  readonly open: OpenTables<Opening>;
  /** The most memory that one table of records may take. */
  readonly recordsBytesMax: number;
  /** Returns the settings that the command's flags give a topic. Without this callback, all settings are guessed. */
  readonly wishesFor?: ((topic: string) => Wishes) | undefined;
}

export interface ShownTopic extends Pick<ListedTopic, 'name' | 'partitions' | 'records' | 'bytes' | 'problem'> {
  readonly kind: 'compacted' | 'log' | 'internal' | 'unknown';
  readonly open: boolean;
}

/** Lists the topics of a Kafka, and opens them as tables. Methods reject with a `BitacoraError`. */
export class KafkaTopics {
  readonly #options: TopicsOptions;
  /**
   * For each topic, the promise of the last request to open or close it. The next request waits for that promise, so
   * requests take effect in the user's order.
   */
  readonly #turns = new Map<string, Promise<unknown>>();
  readonly #foreseen = new Map<string, Opening>();

  constructor(options: TopicsOptions) {
    this.#options = options;
  }

  get recordsBytesMax(): number {
    return this.#options.recordsBytesMax;
  }

  async list(): Promise<{ readonly kafka: string; readonly topics: readonly ShownTopic[] }> {
    const { config, kafka, open } = this.#options;
    const listed = await kafka.listTopics();
    const names = new Set(listed.map(({ name }) => name));
    const topics = listed.map((topic) => {
      const { name, partitions, records, bytes, problem } = topic;
      const isOpen = open.about(name) !== undefined;
      return { name, partitions, records, bytes, kind: kindOf(topic, names), problem, open: isOpen };
    });
    return { kafka: config.kafka.brokers.join(','), topics };
  }

  /** The formats that a user can choose for keys, and for values. */
  get formats(): { readonly keys: readonly string[]; readonly values: readonly string[] } {
    const ofFiles = this.#options.config.schemaFiles?.names ?? [];
    return { keys: [...formatNames, ...ofFiles], values: [...valueFormatNames, ...ofFiles] };
  }

  /**
   * Opens the topic as a table, and guesses the settings that `wishes` leaves out. Resolves once the table has begun to
   * read the topic.
   */
  open(topic: string, wishes: Wishes): Promise<Opening> {
    const all = { ...this.#options.wishesFor?.(topic), ...wishes };
    const guess = async (): Promise<Opening> => {
      // The console's links have the guessed types too, which are no choice of the user.
      const { types = {}, ...others } = all;
      const mayBeGuessed = 'types' in wishes && Object.keys(types).length > 0;
      const guessed = mayBeGuessed ? await this.#guess(topic, others) : undefined;
      return guessed && isDeepStrictEqual({ ...guessed.settings.types }, { ...types })
        ? guessed
        : this.#guess(topic, all);
    };
    return this.#inTurn(topic, async () => this.#open(topic, await guess()));
  }

  /** Guesses the settings with which `keepOpen` will open the topic. */
  async foresee(topic: string, signal: AbortSignal): Promise<Opening> {
    const opening = await this.#guess(topic, this.#options.wishesFor?.(topic) ?? {}, signal);
    this.#foreseen.set(topic, opening);
    return opening;
  }

  /** Opens the topic for a SQL statement. If the topic is open already, it keeps its settings. */
  keepOpen(topic: string): Promise<Opening> {
    const { open, wishesFor } = this.#options;
    const guess = async () => this.#foreseen.get(topic) ?? this.#guess(topic, wishesFor?.(topic) ?? {});
    return this.#inTurn(topic, async () => open.about(topic) ?? this.#open(topic, await guess()));
  }

  /**
   * Returns the topic for a query over the log, with the formats of its table if it is open, or else with guessed ones.
   */
  async openLog(topic: string, signal: AbortSignal): Promise<LogSource> {
    const { config, kafka, registry, open, wishesFor } = this.#options;
    const { since: _since, until: _until, ...wishes } = wishesFor?.(topic) ?? {};
    const { settings, doubts } =
      open.about(topic) ?? (await this.#guess(topic, { ...wishes, rows: 'records' }, signal));
    const table = open.all.find(({ table }) => table.name === topic && table.replica.hasCaughtUp)?.table;
    const parts = { kafka, registry, schemaFiles: config.schemaFiles };
    const log = topicLogOf(parts, { topic, ...settings }, table?.format.versions?.seen);
    // Without a table that has read the topic, its newest records tell which embedded schema is the newest.
    if (table === undefined && settings.newestSchema && embedsSchemas(settings.valueFormat)) {
      log.format.versions!.seen.noteSample((await kafka.sample(topic, signal))?.records ?? []);
    }
    return { ...log, doubts };
  }

  close(topic: string): Promise<void> {
    return this.#inTurn(topic, async () => this.#options.open.close(topic));
  }

  /** Returns a configuration file in YAML with which `bitacora start` serves the open tables. */
  yaml(): string {
    const { config, open } = this.#options;
    const tables = open.all.map(({ table, about: { settings, since, envelopeRatio } }) => ({
      name: table.name,
      topic: table.topic,
      ...settings,
      since: since?.ms,
      notes: since?.timeMs === undefined ? [] : [`A node takes only a duration as "since", not ${since.text}.`],
      envelopeRatio,
    }));
    if (tables.length === 0) throw new BitacoraError('table_unknown', 'No table is open. Open a topic first.');
    return suggestedYaml(config, tables);
  }

  #open(topic: string, opening: Opening): Opening {
    const { config, open, recordsBytesMax } = this.#options;
    const { keyFormat, valueFormat, rows, types = {}, newestSchema = false } = opening.settings;
    const { ms: since, timeMs: sinceTimeMs } = opening.since ?? {};
    // Records are not packed. The user waits until a large topic has filled the table, and packing would let about
    // three times as many records in.
    const limits = rows === 'records' && { since, sinceTimeMs, memoryMax: recordsBytesMax, pack: false };
    const own = { name: topic, topic, keyFormat, valueFormat, rows, types, newestSchema };
    const lenient = { allowRetention: true, keepPast: undefined, optionalFields: Object.keys(types) };
    open.open({ ...config.tables[0], ...own, ...lenient, ...limits }, opening);
    return opening;
  }

  async #guess(topic: string, { since, until, ...chosen }: Wishes, signal?: AbortSignal): Promise<Opening> {
    const { config, kafka, registry } = this.#options;
    const { schemaFiles } = config;
    try {
      for (const name of [chosen.keyFormat ?? '', chosen.valueFormat ?? ''].filter(isFileFormatName)) {
        fileTypeOf(name, schemaFiles);
      }
    } catch (error) {
      throw invalid(`A format cannot be used: ${(error as Error).message}.`);
    }
    if (registry === undefined && [chosen.keyFormat, chosen.valueFormat].includes('registry')) {
      throw invalid('The format "registry" needs a schema registry. Run the command with --schema-registry-url.');
    }
    const explain = async (error: unknown): Promise<never> => {
      if (!hasCode(error, 'log_rejected') && !hasCode(error, 'table_unknown')) throw error;
      const [listed] = await kafka.listTopics(topic);
      if (listed === undefined) throw new BitacoraError('table_unknown', `The topic "${topic}" does not exist.`);
      throw listed.isReadable ? error : new BitacoraError('topic_unreadable', listed.problem!);
    };
    const guess = await guessTopic({ kafka, topic, registry, schemaFiles, settings: chosen, signal }).catch(explain);
    for (const [name, wish] of Object.entries({ since, until })) {
      if (wish === undefined || wish.isOnlyForRecords || guess.settings.rows === 'records') continue;
      throw invalid(`"${name}" limits a table of records. Set "rows" to "records" too, or leave it out.`);
    }
    const hasGuessedTypes = chosen.types === undefined && Object.keys(guess.settings.types ?? {}).length > 0;
    return { ...guess, since, until, hasGuessedTypes };
  }

  #inTurn<T>(topic: string, work: () => Promise<T>): Promise<T> {
    const result = (this.#turns.get(topic) ?? Promise.resolve()).then(work);
    const ended: Promise<unknown> = result
      .catch(() => {})
      .then(() => this.#turns.get(topic) === ended && this.#turns.delete(topic));
    this.#turns.set(topic, ended);
    return result;
  }
}

/** Returns the range to which the user has limited a topic of records, if there is one. */
export function rangeOf(opening: Opening | undefined, nowMs: number): Coverage['range'] {
  const { settings, since, until } = opening ?? {};
  if (settings?.rows !== 'records' || (since ?? until) === undefined) return undefined;
  return {
    sinceMs: since ? timeOf(since, nowMs) : Number.NEGATIVE_INFINITY,
    untilMs: until ? timeOf(until, nowMs) : Number.POSITIVE_INFINITY,
  };
}

/** Returns the wishes with fixed times in place of those that count back from now. */
export function fixedAt(nowMs: number, { since, until, ...chosen }: Wishes): Wishes {
  const fixed = (wish: TimeWish): TimeWish => {
    const { ms: _ms, ...rest } = wish;
    return { ...rest, timeMs: timeOf(wish, nowMs) };
  };
  return { ...chosen, ...(since && { since: fixed(since) }), ...(until && { until: fixed(until) }) };
}

function timeOf({ timeMs, ms }: TimeWish, nowMs: number): number {
  return timeMs ?? Math.floor(nowMs) - ms!;
}

function kindOf(topic: ListedTopic, names: ReadonlySet<string>): ShownTopic['kind'] {
  if (topic.isInternal || isInternal(topic.name, names)) return 'internal';
  if (topic.cleanupPolicy === undefined) return 'unknown';
  return topic.cleanupPolicy.includes('compact') ? 'compacted' : 'log';
}
