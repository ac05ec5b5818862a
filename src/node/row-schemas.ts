import type { Format } from '../formats/format.ts';
import { latestMs, type NoSchema } from '../formats/registry.ts';
import { type Clock, pause } from '../runtime/clock.ts';
import { paced } from '../runtime/turns.ts';
import type { Store } from '../store/store.ts';

type UsedSchemas = NonNullable<Format['schemas']>;

const retryMs = 1_000;
/**
 * After every this many schemas that turn out not to exist, a schema id must occur in twice as many rows before the
 * registry is asked for it. This limits the requests for binary values, each of which may look like a new schema id.
 */
const missesPerDoubling = 100;
/** The most schemas whose rows are counted at a time. At this limit, all counts start again. */
const countedMax = 20_000;

export interface RowSchemasOptions {
  readonly store: Store;
  /** The format of the table's values. */
  readonly format: Format;
  /** The cache of the registry's answers, which keys and values share. */
  readonly schemas: UsedSchemas;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Fetches the schemas of a table's rows before a request needs them. It looks at the rows in memory, so it covers those
 * from a snapshot, and ignores the schemas of overwritten records. Its methods end early when `signal` aborts.
 */
export class RowSchemas {
  /** Says why the registry has not returned a schema, while this class waits for one. */
  problem: string | undefined;
  readonly #options: RowSchemasOptions;
  /** Counts the rows of each schema that the registry has not been asked for. */
  readonly #counts = new Map<string, number>();
  #misses = 0;

  constructor(options: RowSchemasOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the node has the schemas of all values, except those that the registry lacks or refuses. A registry
   * may also refuse an id that no schema has, so refusals count as a problem only if they concern most rows.
   */
  async fetchForValues(): Promise<void> {
    const { store, clock, signal } = this.#options;
    while (!signal.aborted) {
      const { rows, problem } = await this.#walk();
      this.problem = 2 * rows > store.size.values ? problem : undefined;
      if (this.problem === undefined) return;
      await pause(clock, latestMs, signal);
    }
  }

  /** Resolves when the registry has returned or refused the schema at this URL path, or has said that it has none. */
  async fetch(path: string): Promise<void> {
    await this.#await(
      () => (this.#awaited(path) === undefined ? undefined : path),
      () => this.#options.schemas.fetch(path),
    );
  }

  /** Fetches the schema of each value. Returns how many rows have a refused schema, and one of the reasons. */
  async #walk(): Promise<{ rows: number; problem: string | undefined }> {
    const { store, format, schemas, clock, signal } = this.#options;
    const refused = { rows: 0, problem: undefined as string | undefined };
    const lackedBy = (key: Buffer): string | undefined => {
      const value = store.get(key, clock.nowMs());
      return value && format.lackedSchema!(value.latin1, value.contentType);
    };
    const prepare = (key: Buffer): Promise<unknown> | undefined => {
      const value = store.get(key, clock.nowMs());
      return value && format.prepare!(value.latin1, value.contentType);
    };
    const pace = paced();
    for (let start = 0; start < 2 ** 32; ) {
      const { hashes, end } = store.hashesFrom(start);
      start = end;
      for (const hash of hashes) {
        const turn = pace();
        if (turn !== undefined) await turn;
        if (signal.aborted) return refused;
        for (const { key } of store.keysWithHash(hash, 0)) {
          const path = lackedBy(key);
          if (path === undefined) continue;
          // Do not wait for a refused schema. Once the cached refusal expires, `prepare` asks again in the background.
          if (refusalIn(schemas, path) !== undefined) void prepare(key);
          else if (this.#isWorthAsking(path)) {
            await this.#await(
              () => lackedBy(key),
              () => prepare(key),
            );
            if ('problem' in schemas.peek(path)) this.#misses += 1;
          }
          const refusal = refusalIn(schemas, path);
          if (refusal === undefined) continue;
          refused.rows += 1;
          refused.problem = refusal.problem;
        }
      }
    }
    return refused;
  }

  #isWorthAsking(path: string): boolean {
    if (this.#counts.size === countedMax) this.#counts.clear();
    const rows = (this.#counts.get(path) ?? 0) + 1;
    this.#counts.set(path, rows);
    return rows >= 2 ** Math.floor(this.#misses / missesPerDoubling);
  }

  /** Repeats `ask` as long as `lacked` returns the URL path of a schema that the registry may still return. */
  async #await(lacked: () => string | undefined, ask: () => Promise<unknown> | undefined): Promise<void> {
    const { clock, signal } = this.#options;
    while (!signal.aborted) {
      await ask();
      const path = lacked();
      this.problem = path && this.#awaited(path)?.problem;
      if (this.problem === undefined) return;
      await pause(clock, retryMs, signal);
    }
  }

  /** Returns why the node lacks the schema. Returns undefined if it has the schema, or if waiting is pointless. */
  #awaited(path: string): NoSchema | undefined {
    const answer = this.#options.schemas.peek(path);
    return 'problem' in answer && !answer.isFinal && !answer.isRefused ? answer : undefined;
  }
}

function refusalIn(schemas: UsedSchemas, path: string): NoSchema | undefined {
  const answer = schemas.peek(path);
  return 'problem' in answer && answer.isRefused ? answer : undefined;
}
