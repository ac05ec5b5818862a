import type { Bytes } from '../formats/format.ts';
import { betterFormats } from '../formats/formats.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Basics } from './parts.ts';

type SamplesOptions = Pick<Basics, 'store' | 'format' | 'clock'>;

const sharedValuesMin = 1_000;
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
    if (store.size.values < sharedValuesMin || nowMs >= this.#shared.untilMs) {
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

  #take(): (Bytes & { readonly key: Buffer })[] {
    const { store, clock } = this.#options;
    return store.sample(sampledValues).flatMap(({ key }) => {
      const view = store.view(key, () => clock.nowMs());
      const found = view !== undefined && view.valueBytes <= sampledBytesMax ? view.copy() : undefined;
      return found === undefined ? [] : [{ key, latin1: found.latin1, contentType: found.contentType }];
    });
  }
}
