import { latestOf } from '../formats/registry.ts';
import { pause } from '../runtime/clock.ts';
import { getOrAdd } from '../runtime/maps.ts';
import { type Trouble, trouble } from '../runtime/troubles.ts';
import type { Table } from '../table/table.ts';
import { RowSchemas } from './row-schemas.ts';

const lookEveryMs = 50;

/** One attempt to fetch a table's schemas. A new attempt begins whenever the table has read its topic anew. */
interface Attempt {
  readonly schemas: RowSchemas;
  readonly abort: AbortController;
  isDone: boolean;
}

/**
 * Does in advance the work that a ready table would put off until a request needs it. It covers only work without which
 * a request could fail or get raw bytes. The strict check of readiness waits for this work.
 * docs/contributors/RUNTIME.md lists the deferred work.
 */
export class Preparation {
  static readonly #all = new WeakMap<Table, Preparation>();
  readonly #table: Table;
  #attempt: Attempt | undefined;

  /**
   * Returns the table's preparation. The first call creates it, and it fetches schemas once the table has caught up.
   */
  static of(table: Table): Preparation {
    return getOrAdd(Preparation.#all, table, () => new Preparation(table));
  }

  private constructor(table: Table) {
    this.#table = table;
    const giveUp = (): void => {
      this.#attempt?.abort.abort();
      this.#attempt = undefined;
    };
    table.store.listeners.add({ emptied: giveUp });
    table.replica.stopping.addEventListener('abort', giveUp);
    void table.replica.caughtUp.then(() => {
      // Start again, because an earlier attempt has seen only the rows of a snapshot.
      giveUp();
      this.#begin();
    });
  }

  /** Returns what the table still lacks, or undefined, and starts any work that is missing. The table must be ready. */
  whyIncomplete(): string | undefined {
    const { keys, memory, orphan } = this.#table;
    if (orphan !== undefined) return `the node knows no other one that serves partition ${orphan}`;
    if (this.#isBuildingIndexes) return 'the node is building the indexes';
    const whyKeysLack = keys.prepare((bytes) => memory?.hasRoom(bytes) !== false);
    if (whyKeysLack !== undefined) return whyKeysLack;
    if (this.#attempt === undefined) this.#begin();
    return this.#attempt?.isDone === false ? (this.#problem ?? 'the node is fetching the schemas') : undefined;
  }

  get troubles(): Trouble[] {
    const problem = this.#problem;
    const { name, replica } = this.#table;
    // Report nothing if the table is itself waiting for a schema, because it then reports the same trouble.
    if (problem === undefined || replica.troubles.some(({ code }) => code === 'schema_unavailable')) return [];
    return [{ ...trouble('schema_unavailable', problem), table: name }];
  }

  get #problem(): string | undefined {
    const problem = this.#attempt?.schemas.problem;
    return problem && `the node lacks a schema, so reads may fail or show bytes. ${problem}`;
  }

  get #isBuildingIndexes(): boolean {
    return this.#table.indexes?.status.some(({ state }) => state === 'building') ?? false;
  }

  #begin(): void {
    const { store, format, clock, replica } = this.#table;
    const used = format.value.schemas ?? format.key.schemas;
    if (used === undefined || replica.stopping.aborted) return;
    const abort = new AbortController();
    const schemas = new RowSchemas({ store, format: format.value, schemas: used, clock, signal: abort.signal });
    const attempt = { schemas, abort, isDone: false };
    this.#attempt = attempt;
    void this.#fetch(schemas, abort.signal).then(() => {
      attempt.isDone = true;
    });
  }

  async #fetch(schemas: RowSchemas, signal: AbortSignal): Promise<void> {
    const { format, topic, keys, indexes, clock } = this.#table;
    if (format.value.lackedSchema !== undefined && format.value.schemas !== undefined) await schemas.fetchForValues();
    // Wait for the index of decoded keys. It fetches the schemas of the stored keys, and finds an example key.
    const hasExample = await keys.findExample();
    // Fetch the latest key schema if no stored key serves as an example. A look-up of a missing key then needs that
    // schema, or must know that there is none.
    const encodesKeys = ['auto', 'registry'].includes(format.names.key) && format.key.schemas !== undefined;
    if (encodesKeys && !hasExample) await schemas.fetch(latestOf(`${topic}-key`));
    // Index again the rows that were indexed without their schema, because queries must decode each of them.
    while (this.#isBuildingIndexes && !signal.aborted) await pause(clock, lookEveryMs, signal);
    await indexes?.withoutPlaceholders();
  }
}
