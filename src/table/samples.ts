import type { Bytes } from '../formats/format.ts';
import { betterFormats } from '../formats/formats.ts';
import type { Logger } from '../runtime/logger.ts';
import type { SampledEntry } from '../store/store.ts';
import type { Basics } from './parts.ts';

type SamplesOptions = Pick<Basics, 'store' | 'format' | 'clock'>;

const sharedKeysMin = 1_000;
const sharedMs = 100;
const sampledValues = 16;
const sampledBytesMax = 64 * 1024;

/** Samples a few values to find out what the records of a table look like. */
export class Samples {
  readonly #options: SamplesOptions;
  #shared: { readonly values: readonly Bytes[]; readonly untilMs: number } = { values: [], untilMs: 0 };

  constructor(options: SamplesOptions) {
    this.#options = options;
  }

  /**
   * Returns a sample of the values. A large table reuses its sample for `sharedMs`, because a few writes hardly change
   * what it looks like.
   */
  get values(): readonly Bytes[] {
    const { store, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const { values, tombstones } = store.size;
    if (values + tombstones < sharedKeysMin || nowMs >= this.#shared.untilMs) {
      this.#shared = { values: this.#take(), untilMs: nowMs + sharedMs };
    }
    return this.#shared.values;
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

  /** Passes over deleted keys and stray values, because a write would otherwise find the table's schema by chance. */
  #take(): (Bytes & { readonly key: Buffer })[] {
    const { store, format, clock } = this.#options;
    const nowMs = clock.nowMs();
    const fits = (entry: SampledEntry): boolean => entry.isLive(nowMs) && entry.valueBytes <= sampledBytesMax;
    const usual = this.#valuesOf(store.sample(sampledValues, fits), nowMs);
    const isExample = (first: number, type: string | undefined) => format.value.isExample?.(first, type) ?? true;
    if (usual.length < sampledValues || usual.some((each) => isExample(each.latin1.charCodeAt(0), each.contentType))) {
      return usual;
    }
    const rare = store.sample(sampledValues, (entry) => fits(entry) && isExample(entry.firstByte, entry.contentType));
    return [...usual, ...this.#valuesOf(rare, nowMs)];
  }

  #valuesOf(keys: readonly { readonly key: Buffer }[], nowMs: number): (Bytes & { readonly key: Buffer })[] {
    return keys.flatMap(({ key }) => {
      const found = this.#options.store.get(key, nowMs);
      return found === undefined ? [] : [{ key, latin1: found.latin1, contentType: found.contentType }];
    });
  }
}
