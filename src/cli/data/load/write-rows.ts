import { FatalError } from '../../../runtime/errors.ts';
import { blockBytes, RowBlock } from '../row-files/row-block.ts';
import type { RowFile } from '../row-files/row-file.ts';
import { passingCodes, Retries } from './retries.ts';
import { type Entry, entriesMax, type LoadTarget } from './target.ts';

type Chunks<T> = AsyncIterable<readonly T[]> | Iterable<readonly T[]>;

type Chunk = readonly (Entry & { readonly line?: number })[];

const chunksInFlight = 4;

/** Regroups entries into chunks that fit into one request. */
export async function* chunksOf<T extends Entry>(groups: Chunks<T>): AsyncGenerator<readonly T[]> {
  let chunk: T[] = [];
  let length = 0;
  for await (const group of groups) {
    for (const entry of group) {
      const own = entry.key.length + (entry.json?.length ?? 0);
      if (chunk.length === entriesMax || (chunk.length > 0 && length + own > blockBytes)) {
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
  writeAll(groups: Chunks<Chunk[number]>, onProgress: () => void): Promise<void> {
    return this.#writeChunks(chunksOf(groups), onProgress);
  }

  /** Writes the rows of a file, as `writeAll` does. */
  writeFile({ blocks, rows }: RowFile, onProgress: () => void): Promise<void> {
    return this.#writeChunks(blocks?.() ?? chunksOf(rows()), onProgress);
  }

  async #writeChunks(chunks: AsyncIterable<Chunk | RowBlock>, onProgress: () => void): Promise<void> {
    const flying: Promise<void>[] = [];
    try {
      for await (const chunk of chunks) {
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

  async #write(chunk: Chunk | RowBlock): Promise<void> {
    const retries = new Retries();
    const doubtful = new Set<Entry>();
    for (let left = chunk; ; ) {
      const ofBlock = left instanceof RowBlock && !left.hasStrings ? await this.#target.writeBlock(left) : undefined;
      if (ofBlock?.length === 0) {
        this.written += left.length;
        return;
      }
      const sent: Chunk = left instanceof RowBlock ? left.rows() : left;
      const failures = ofBlock ?? (await this.#target.write(sent));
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
