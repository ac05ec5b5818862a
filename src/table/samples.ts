import type { Bytes } from '../formats/format.ts';
import { betterFormats } from '../formats/formats.ts';
import type { Logger } from '../runtime/logger.ts';
import { nextTurn } from '../runtime/turns.ts';
import type { SampledEntry } from '../store/store.ts';
import type { Basics } from './parts.ts';

type SamplesOptions = Pick<Basics, 'store' | 'format' | 'clock'>;

const sharedKeysMin = 1_000;
const sharedMs = 100;
const sampledValues = 16;
const sampledBytesMax = 64 * 1024;
/** The result of a search through the whole table is reused for this many times as long as the search took. */
const searchServesTimes = 20;

interface Shared {
  readonly values: readonly Bytes[];
  readonly untilMs: number;
  /** The table's number of values, and the revision of its schemas, when the sample was taken. */
  readonly valueCount: number;
  readonly revision: number | undefined;
  /** The sample, plus the values that name a schema among about 4,000 further keys. */
  widened?: readonly Bytes[];
}

/** Samples a few values to find out what the records of a table look like. */
export class Samples {
  readonly #options: SamplesOptions;
  #shared: Shared = { values: [], untilMs: 0, valueCount: 0, revision: undefined };
  #searched: Promise<readonly Bytes[]> | undefined;
  #searchAgainAtMs = 0;

  constructor(options: SamplesOptions) {
    this.#options = options;
  }

  /**
   * Returns a sample of the values. A large table reuses its sample for `sharedMs`, because a few writes hardly change
   * what the table looks like. It takes a new sample at once after a new schema, or a new value among only a few.
   */
  get values(): readonly Bytes[] {
    const { store, format, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const { values, tombstones } = store.size;
    const revision = format.versions?.seen.revision;
    const shared = this.#shared;
    if (revision !== shared.revision) this.#searchAgainAtMs = 0;
    const isLarge = values + tombstones >= sharedKeysMin;
    const hasGrown = shared.valueCount < sharedKeysMin && values > shared.valueCount;
    if (!isLarge || nowMs >= shared.untilMs || hasGrown || revision !== shared.revision) {
      this.#shared = { values: this.#take(), untilMs: nowMs + sharedMs, valueCount: values, revision };
    }
    return this.#shared.values;
  }

  /**
   * Returns values that show a write which schema to use. If the sample met only deleted keys, it searches the whole
   * table. If it met only values that name no schema, it tries about 4,000 further keys.
   */
  async examples(): Promise<readonly Bytes[]> {
    const { store, format, clock } = this.#options;
    if (store.size.values === 0) return [];
    const usual = this.values;
    if (usual.length === 0) {
      if (clock.monotonicMs() >= this.#searchAgainAtMs) this.#searched = this.#search();
      return this.#searched!;
    }
    const isExample = (first: number, type: string | undefined) => format.value.isExample?.(first, type) ?? true;
    if (usual.some(({ latin1, contentType }) => isExample(latin1.charCodeAt(0), contentType))) return usual;
    const isWanted = ({ firstByte, contentType }: SampledEntry): boolean => isExample(firstByte, contentType);
    this.#shared.widened ??= [...usual, ...this.#take({ from: 0 }, isWanted)];
    return this.#shared.widened;
  }

  /**
   * If the table has records of Kafka Connect or Debezium, returns the format settings that would show them as rows.
   * Returns undefined if it has no such records, or already uses these settings.
   */
  get betterFormats(): string | undefined {
    const { format } = this.#options;
    return format.hasRecords ? undefined : betterFormats(format, this.#take());
  }

  /**
   * Logs a warning if the table has records of Kafka Connect or Debezium, but its format does not unwrap them into
   * rows. The warning names the format settings to use.
   */
  async advise(topic: string, logger: Logger): Promise<void> {
    const [first] = this.#take();
    if (first !== undefined) await this.#options.format.value.prepare?.(first.latin1, first.contentType);
    const settings = this.betterFormats;
    if (settings === undefined) return;
    logger.warn(`topic "${topic}" has records of Kafka Connect or Debezium: set ${settings} to read them as rows`);
  }

  /** Notes the registry's schemas of some values, because a snapshot of an earlier release does not list them. */
  noteSchemas(): void {
    const { versions, hasRecords, keep } = this.#options.format;
    for (const { latin1, contentType } of versions === undefined || hasRecords || keep ? [] : this.#take()) {
      versions!.seen.note(Buffer.from(latin1, 'latin1'), 0, latin1.length, contentType);
    }
  }

  /** Takes a sample that begins at the hash `place.from`, and advances `place.from` past it. */
  #take(place = { from: 0 }, isWanted?: (entry: SampledEntry) => boolean): (Bytes & { readonly key: Buffer })[] {
    const { store, clock } = this.#options;
    const nowMs = clock.nowMs();
    const accepts = (entry: SampledEntry): boolean =>
      entry.isLive(nowMs) && entry.valueBytes <= sampledBytesMax && isWanted?.(entry) !== false;
    return store.sample(sampledValues, Object.assign(place, { accepts })).map(({ key }) => {
      const { latin1, contentType } = store.get(key, nowMs)!;
      return { key, latin1, contentType };
    });
  }

  /** Walks the table until it has found a value. */
  async #search(): Promise<readonly Bytes[]> {
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    this.#searchAgainAtMs = Number.POSITIVE_INFINITY;
    let found: readonly Bytes[] = [];
    for (const place = { from: 0 }; place.from < 2 ** 32 && found.length === 0; found = this.#take(place)) {
      await nextTurn();
    }
    const endMs = clock.monotonicMs();
    this.#searchAgainAtMs = endMs + searchServesTimes * (endMs - startMs);
    return found;
  }
}
