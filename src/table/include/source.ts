import type { Keep } from '../../formats/kept/kept-fields.ts';
import type { Includable, Relations } from '../../query/include-plan.ts';
import type { Query } from '../../query/query.ts';
import { pause } from '../../runtime/clock.ts';
import { BitacoraError, orError, orThrow } from '../../runtime/errors.ts';
import type { StoredValue } from '../../store/store.ts';
import type { Consistency, Timed } from '../consistency.ts';
import type { QueryResult } from '../execute/result.ts';
import { checkKey } from '../key-limits.ts';
import { countingKey, isWithin } from '../keys/row.ts';
import type { Rights } from '../rights.ts';
import { errorAsAnswer } from '../slices.ts';
import { awaited, type Steps } from '../steps.ts';
import type { Table } from '../table.ts';
import type { PinnedMatches, View } from '../view.ts';

const lookForIndexMs = 20;

/**
 * The consistency with which included rows are read. It is `local`, because the request has already waited for the
 * level that its client asked for.
 */
export type Here = Timed & { readonly level: 'local' };

/**
 * A table that one client's includes read. It treats rows that the client may not read as missing. It asks other nodes
 * only for the parts of a divided table.
 */
export class Source implements Includable {
  readonly rights: Rights;
  readonly view: View;
  readonly table: Table;
  readonly name: string;
  readonly relations: Relations;
  readonly keep: Keep | undefined;
  readonly hasRecords: boolean;

  constructor(rights: Rights) {
    const { table } = rights;
    this.rights = rights;
    this.view = rights.readable;
    this.table = table;
    this.name = table.name;
    this.relations = table.relations;
    this.keep = table.format.keep;
    this.hasRecords = table.format.hasRecords ?? false;
  }

  get types(): Includable['types'] {
    return this.table.format.value.types;
  }

  indexes(): readonly (readonly string[])[] {
    return this.table.indexes?.all.map(({ fields }) => fields) ?? [];
  }

  /**
   * Throws `not_caught_up` unless this node has read the whole table. Until then, a row that seems missing may exist.
   */
  checkWhole(): void {
    if (this.table.replica.hasCaughtUp) return;
    const detail = `This node has not read all of table "${this.name}", so includes would leave rows out. Try again later, or ask another node.`;
    throw new BitacoraError('not_caught_up', detail);
  }

  /**
   * Waits until this node's table meets `consistency`, and its index of keys is complete. Rejects with the same errors
   * as a read.
   */
  async reach(consistency: Consistency): Promise<void> {
    await this.table.reach(consistency);
    await this.table.keys.whole(consistency.deadline);
  }

  /** Returns the key and the value that `?key=` would find for this text, or undefined if there is no such row. */
  *entryOf(text: Buffer, here: Here): Steps<[key: Buffer, value: StoredValue] | undefined> {
    const { table, view } = this;
    this.checkWhole();
    const key = table.keys.recall(text, view) ?? (yield* awaited(() => this.#keyOf(text, here)));
    this.checkWhole();
    if (key === undefined || !view.hasKey(key)) return undefined;
    let value = table.recall(key)?.found;
    if (value === undefined && !table.placement.isWhole && orError(() => checkKey(key, table.format)) === undefined) {
      value = (yield* awaited(async () => table.read(key, here))).found;
    }
    return value && [key, value];
  }

  /**
   * Runs a query with the index that `query.index` names. It waits until the deadline if that index is still being
   * built.
   */
  *resultOf(query: Query, here: Here, pinned: PinnedMatches): Steps<QueryResult> {
    const { table } = this;
    const { deadline } = here;
    this.checkWhole();
    while (!this.#isBuilt(query.index!)) {
      if (deadline.leftMs < 0) {
        const detail = `This node is building the index on ${query.index} of table "${this.name}". Try again later, or ask another node.`;
        throw new BitacoraError('scan_not_ready', detail);
      }
      yield () => pause(table.clock, lookForIndexMs);
      this.checkWhole();
    }
    const within = this.view.ask(query, pinned);
    const inSlices = () => table.query({ ...within, user: this.rights.user }, here);
    return table.queryAtOnce(within) ?? (yield* awaited(inSlices));
  }

  #isBuilt(name: string): boolean {
    const index = this.table.indexes!.all.find((each) => each.name === name);
    if (index !== undefined && index.failure === undefined) return index.isBuilt;
    const fate = index === undefined ? 'was removed' : `was given up: ${index.failure}`;
    const detail = `An include needs the index on ${name} of table "${this.name}", which ${fate}.`;
    throw new BitacoraError('index_missing', detail);
  }

  async #keyOf(text: Buffer, here: Here): Promise<Buffer | undefined> {
    const { table, view } = this;
    const found = await errorAsAnswer(() => table.keys.rowsToRead([{ text }], view, here));
    if (table.keys.meansNoRow(found)) return undefined;
    const [row] = orThrow(found).rows;
    return isWithin(view, row!) ? countingKey(view, row!) : undefined;
  }
}
