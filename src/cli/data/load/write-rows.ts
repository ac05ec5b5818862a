import { FatalError } from '../../../runtime/errors.ts';
import { passingCodes, Retries } from './retries.ts';
import type { Entry, LoadTarget } from './target.ts';

type Chunks<T> = AsyncIterable<readonly T[]> | Iterable<readonly T[]>;

/** The largest number of writes that a node takes in one batch. */
const chunkEntriesMax = 1_000;
const chunkLengthMax = 512 * 1024;
const chunksInFlight = 4;

/** Regroups entries into chunks that fit into one request. */
export async function* chunksOf<T extends Entry>(groups: Chunks<T>): AsyncGenerator<readonly T[]> {
  let chunk: T[] = [];
  let length = 0;
  for await (const group of groups) {
    for (const entry of group) {
      const own = entry.key.length + (entry.json?.length ?? 0);
      if (chunk.length === chunkEntriesMax || (chunk.length > 0 && length + own > chunkLengthMax)) {
        yield chunk;
        chunk = [];
        length = 0;
      }
      chunk.push(entry);
      length += own;
    }
  }
  if (chunk.length > 0) yield chunk;
}

/**
 * Writes entries, several chunks at a time, and counts the outcomes. Each key occurs only once, so reordering or
 * repeating writes does no harm.
 */
export class EntryWriter {
  written = 0;
  /** The number of entries that were sent but not answered, and so may be in the topic. */
  unknown = 0;
  readonly #target: LoadTarget;
  readonly #signal: AbortSignal;
  #fault: unknown;

  constructor(target: LoadTarget, signal: AbortSignal) {
    this.#target = target;
    this.#signal = signal;
  }

  /**
   * Writes all entries. After a fault, it waits for the writes that are under way, and then rejects with the first
   * fault.
   */
  async writeAll(groups: Chunks<Entry & { readonly line?: number }>, onProgress: () => void): Promise<void> {
    const flying: Promise<void>[] = [];
    try {
      for await (const chunk of chunksOf(groups)) {
        if (flying.length === chunksInFlight) await flying.shift();
        if (this.#signal.aborted) this.#fault ??= new FatalError('the load was interrupted');
        if (this.#fault !== undefined) break;
        flying.push(
          this.#write(chunk).then(onProgress, (error: unknown) => {
            this.#fault ??= error;
          }),
        );
      }
    } finally {
      await Promise.all(flying);
    }
    if (this.#fault !== undefined) throw this.#fault;
  }

  async #write(chunk: readonly (Entry & { readonly line?: number })[]): Promise<void> {
    const retries = new Retries();
    const doubtful = new Set<Entry>();
    for (let left = chunk; ; ) {
      const sent = left;
      const failures = await this.#target.write(sent);
      this.written += sent.length - failures.length;
      if (failures.length === 0) return;
      left = failures.map(({ index }) => sent[index]!);
      for (const { index, code } of failures) if (code === 'write_outcome_unknown') doubtful.add(sent[index]!);
      const final = failures.find(({ code }) => !passingCodes.has(code));
      const isWanted = this.#fault === undefined && !this.#signal.aborted;
      if (final === undefined && isWanted && (await retries.next())) continue;
      this.unknown += left.filter((entry) => doubtful.has(entry)).length;
      const { index, detail } = final ?? failures[0]!;
      const { line } = sent[index]!;
      throw new FatalError(`the load stopped${line === undefined ? '' : ` at line ${line}`}: ${detail}`);
    }
  }
}
