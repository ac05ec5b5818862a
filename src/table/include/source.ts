import type { Keep } from '../../formats/kept/kept-fields.ts';
import type { Includable, Relations } from '../../formats/query/include-plan.ts';
import type { Query } from '../../formats/query/query.ts';
import { pause } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';
import { bytesOf, countingKey, isAllowed, local, rowsToRead, type Use, viewOf } from '../api/rows-for.ts';
import type { QueryResult } from '../query/result.ts';
import { awaited, type Steps } from '../steps.ts';
import type { Table } from '../table.ts';

const lookForIndexMs = 20;

/** A table as one client includes it. Only this node's memory counts, and a row that the client may not read does not exist. */
export class Source implements Includable {
  readonly use: Use;
  readonly table: Table;
  readonly name: string;
  readonly relations: Relations;
  readonly keep: Keep | undefined;
  readonly hasRecords: boolean;
  readonly isSharded: boolean;

  constructor(use: Use) {
    const { table } = use;
    this.use = use;
    this.table = table;
    this.name = table.name;
    this.relations = table.relations;
    this.keep = table.format.keep;
    this.hasRecords = table.format.hasRecords ?? false;
    this.isSharded = table.shard !== undefined;
  }

  indexes(): readonly (readonly string[])[] {
    return this.table.indexes?.all.map(({ fields }) => fields) ?? [];
  }

  /** Throws `not_caught_up` if a missing row would prove nothing. */
  checkWhole(): void {
    if (this.table.count() !== undefined) return;
    const detail = `This node has not read all of table "${this.name}", so includes would leave rows out. Try again later, or ask another node.`;
    throw new BitacoraError('not_caught_up', detail);
  }

  /** Waits until reads find all that the topic had at the call. Rejects as a linearizable read does. */
  async reachEnd(): Promise<void> {
    const { keys } = this.table;
    await this.table.reachEnd();
    // A key that waits for its schema may be a new row, or the latest spelling of one.
    if (keys?.haveSpellings) await keys.ready(true);
  }

  /** The value that `?key=` finds with this text. */
  *valueOf(text: Buffer): Steps<StoredValue | undefined> {
    const { table, rights } = this.use;
    this.checkWhole();
    const key =
      table.keys === undefined
        ? bytesOf(table, { text })
        : (table.keys.recall(text, rights?.scope('read'))?.key ?? (yield* awaited(() => this.#keyOf(text))));
    this.checkWhole();
    return key !== undefined && (rights?.allow('read', key) ?? true) ? table.view(key)?.copy() : undefined;
  }

  /** Runs a query with the index that it names. */
  *resultOf(query: Query, deadlineMs: number): Steps<QueryResult> {
    const { table } = this.use;
    this.checkWhole();
    while (!this.#isBuilt(query.index!)) {
      if (table.clock.monotonicMs() > deadlineMs) {
        const detail = `This node is building the index on ${query.index} of table "${this.name}". Try again later, or ask another node.`;
        throw new BitacoraError('scan_not_ready', detail);
      }
      yield () => pause(table.clock, lookForIndexMs);
      this.checkWhole();
    }
    const within = viewOf(this.use).ask(query);
    return table.queryAtOnce(within) ?? (yield* awaited(() => table.query(within, local)));
  }

  #isBuilt(name: string): boolean {
    const index = this.table.indexes!.all.find((each) => each.name === name);
    if (index !== undefined && index.failure === undefined) return index.isBuilt;
    const fate = index === undefined ? 'was removed' : `was given up: ${index.failure}`;
    throw new BitacoraError(
      'index_missing',
      `An include needs the index on ${name} of table "${this.name}", which ${fate}.`,
    );
  }

  async #keyOf(text: Buffer): Promise<Buffer | undefined> {
    const { rights } = this.use;
    try {
      const [row] = (await rowsToRead(this.use, [{ text }], local)).rows;
      return isAllowed(rights, 'read', row!) ? countingKey(rights, row!) : undefined;
    } catch (error) {
      const code = error instanceof BitacoraError ? error.code : undefined;
      // No row has a key that does not fit the format. If all stored keys are known, only a new one would need the schema.
      if (code === 'parameter_invalid' || (code === 'schema_unavailable' && this.table.keys!.isWhole)) return undefined;
      throw error;
    }
  }
}
