import { type TypeList, withTypes } from '../../../src/formats/documents/types/types.ts';
import { type Format, plain } from '../../../src/formats/format.ts';
import { tableFormat } from '../../../src/formats/formats.ts';
import { parseQuery, type Query, type QueryTexts } from '../../../src/query/query.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { Columns } from '../../../src/table/columns/columns.ts';
import { Deadline } from '../../../src/table/consistency.ts';
import { PagingIndex } from '../../../src/table/execute/paths/paging-index.ts';
import type { QueryResult } from '../../../src/table/execute/result.ts';
import { runQuery } from '../../../src/table/execute/run.ts';
import type { QueryParts } from '../../../src/table/execute/search.ts';
import { FieldIndexes } from '../../../src/table/index/field-indexes.ts';
import { KeyIndex } from '../../../src/table/index/key-index.ts';
import { MemoryBudget } from '../../../src/table/memory/memory-budget.ts';
import { View } from '../../../src/table/view.ts';
import { silentLogger } from './kafka-log.ts';
import { PlainStore } from './plain-store.ts';

export const mebibyte = 1024 * 1024;

/**
 * Values that begin with `T` have a schema, as do those with `L`, which may be missing. In them, the text "10" stands
 * for a time.
 */
function formatWith(schema: { isHere: boolean }): Format {
  const lacksSchema = (latin1: string) => latin1[0] === 'L' && !schema.isHere;
  const comparable = (latin1: string) =>
    lacksSchema(latin1)
      ? undefined
      : Buffer.from(latin1.slice(1), 'latin1').toString().replaceAll(':"10"', ':"\x012026-03-01"');
  const prepare = async () => {
    schema.isHere = true;
  };
  const isAsStored = (byte: number) => byte !== 0x54 && byte !== 0x4c;
  return { ...plain.value, lacksSchema, prepare, documents: { isAsStored, shown: comparable, comparable } };
}

type Changed = Partial<QueryParts> & { readonly timeoutMs?: number };

/** A store with columns, whose time passes only when somebody looks at the clock. */
export class QueryBench {
  readonly store = new ArenaStore({ tombstoneRetentionMs: 50, ordered: true, hash: keyHash([1, 2]) });
  readonly schema = { isHere: true };
  readonly memory: MemoryBudget;
  readonly indexes: FieldIndexes;
  readonly columns: Columns;
  readonly keys: KeyIndex;
  readonly parts: QueryParts;
  nowMs = 1_000;
  msPerLook = 0;
  monotonicMs = 0;
  readonly #plain = new PlainStore(this.store);
  readonly #ends = [0, 0];
  readonly #types: TypeList | undefined;

  constructor(memoryBytes = 1024 * mebibyte, types?: TypeList) {
    this.#types = types;
    const clock = {
      nowMs: () => this.nowMs,
      monotonicMs: () => (this.monotonicMs += this.msPerLook),
      after: systemClock.after,
    };
    const { keyValues } = tableFormat({ topic: 't', key: 'json', value: 'json', registry: undefined });
    this.memory = new MemoryBudget(memoryBytes);
    this.memory.add(this.store);
    this.keys = new KeyIndex({ store: this.store, values: keyValues!, skipsBytes: false, clock });
    const shared = {
      rows: this.store.rows!,
      format: withTypes(formatWith(this.schema), types),
      clock,
      logger: silentLogger,
    };
    this.indexes = new FieldIndexes(shared);
    const isOrdered = () => this.store.isOrdered;
    this.columns = new Columns({ ...shared, indexes: this.indexes, memory: this.memory, isOrdered });
    const { indexes, columns } = this;
    const paging = new PagingIndex({ ...shared, indexes, memory: this.memory });
    const index = this.keys;
    const keys = {
      get lacksKeys() {
        return !this.isWhole;
      },
      get isWhole() {
        return index.isBuilt && index.working === undefined;
      },
      ready: async () => (await index.working) === undefined,
    };
    this.parts = {
      ...shared,
      keys,
      indexes,
      columns,
      paging,
      allowance: this.memory.working.local,
      positions: () => [],
    };
  }

  async begin(): Promise<this> {
    while (!this.store.buildIndex());
    this.keys.build();
    this.indexes.begin();
    this.columns.begin();
    await this.keys.working;
    return this;
  }

  write(key: string, value: string | null, partition = 0, expiresAtMs?: number): void {
    const bytes = Buffer.from(key);
    const offset = this.#ends[partition]!++;
    const timestampMs = this.nowMs;
    if (value === null) this.#plain.delete(bytes, partition, offset, this.nowMs, timestampMs);
    else this.#plain.put(bytes, Buffer.from(value), { partition, offset, timestampMs, expiresAtMs });
    this.store.listeners.endBatch();
  }

  fill(count: number, rowOf: (i: number) => unknown): Promise<this> {
    for (let i = 0; i < count; i += 1) this.write(`{"id":${i}}`, JSON.stringify(rowOf(i)));
    return this.begin();
  }

  ask(texts: QueryTexts, parts: Changed = {}): Promise<QueryResult> {
    return this.run(parseQuery(texts), parts);
  }

  /** A query without a view gets all rows. */
  run(query: Query & { readonly view?: View }, { timeoutMs = 1e9, ...changed }: Changed): Promise<QueryResult> {
    const parts = { ...this.parts, ...changed };
    return runQuery(parts, (query.view ?? View.all).ask(query), new Deadline(parts.clock, timeoutMs));
  }

  /** It reads all rows within this call, without columns and indexes. */
  askRows(query: Query & { readonly view?: View }, nowMs = this.nowMs): Promise<QueryResult> {
    return this.run(query, {
      columns: undefined,
      paging: undefined,
      indexes: { all: [], backlog: { size: 0, ids: [] } } as unknown as FieldIndexes,
      format: withTypes(formatWith({ isHere: true }), this.#types),
      clock: { ...systemClock, nowMs: () => nowMs, monotonicMs: () => 0 },
    });
  }

  get fields(): string[] {
    return this.columns.all.map(({ path }) => path.name);
  }
}
