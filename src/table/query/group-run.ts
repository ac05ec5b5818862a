import type { Document } from '../../formats/json/bytes.ts';
import { isJson } from '../../formats/query/documents.ts';
import { Groups } from '../../formats/query/groups/groups.ts';
import type { Path } from '../../formats/query/path.ts';
import type { Query } from '../../formats/query/query.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { IdSet } from '../../store/id-set.ts';
import type { StoredValue } from '../../store/store.ts';
import { pageBits } from '../columns/column.ts';
import type { ColumnScan } from '../columns/column-scan.ts';
import { GroupCells } from '../columns/group-cells.ts';
import type { Block } from '../columns/row-pages.ts';
import { Best } from './best.ts';
import type { Plan } from './plan.ts';
import { type QueryFacts, type QueryParts, QueryRun } from './query-run.ts';
import { type Walk, walksOf } from './walks.ts';

/** All groups of a query, in no order. */
export interface Grouped extends QueryFacts {
  readonly groups: Groups;
  readonly positions: readonly number[];
}

/** Copies of rows that have changed before the walk came to them. */
const savedBytesMax = 64 * 1024 * 1024;
/** A row of few bytes may count in many groups. */
const passesMin = 32;

/**
 * Adds the matches of a query to groups. A row cannot be taken out of a minimum again, so the result is that of the moment at which the
 * run begins: it saves the value of a row that is about to change.
 */
export class GroupRun extends QueryRun<Grouped> {
  readonly #groups: Groups;
  /** Rows that must not be added (again). One that has not matched may be missing. */
  readonly #done = new IdSet();
  readonly #saved: StoredValue[] = [];
  #savedBytes = 0;
  #cells: GroupCells | undefined;
  #positions: readonly number[] = [];

  /** The query must have a grouping. */
  constructor(parts: QueryParts, query: Query) {
    super(parts, query);
    this.#groups = new Groups(query.grouping!);
    this.passes += passesMin;
  }

  protected get read(): readonly Path[] {
    return this.#groups.grouping.paths;
  }

  protected readonly visit = (id: number): boolean => {
    if (this.#done.has(id)) return this.goesOn(1);
    this.#done.add(id);
    return this.examine(id);
  };

  protected keepDecided(): boolean {
    return false;
  }

  protected walksOf(plan: Plan | undefined): Walk[] {
    const { rows, indexes, positions } = this.parts;
    this.#positions = [...positions()];
    const unindexed = plan === undefined ? [] : [...indexes.backlog.ids];
    const backlogWalk: Walk = (examine) => {
      while (unindexed.length > 0) if (!examine(unindexed.pop()!)) return false;
      return true;
    };
    const walks = [backlogWalk, ...walksOf(this.query, plan, rows, new Best(1), this)];
    // Saved values go first, so that they do not pile up.
    return walks.map((walk) => (examine) => this.catchUp() && walk(examine));
  }

  protected mayCount(): boolean {
    return true;
  }

  protected keep(_id: number, document: Document): void {
    if (isJson(document)) this.#groups.add(document);
    else this.notJson += 1;
  }

  protected takeAll(scan: ColumnScan, block: Block): number {
    const { offsets } = block;
    const base = block.page << pageBits;
    const done = this.#done;
    let { count } = block;
    if (done.addRange(block.start, block.end)) for (const id of block.others) done.delete(id);
    else {
      count = 0;
      for (const offset of offsets.subarray(0, block.count)) {
        if (!done.has(base + offset)) offsets[count++] = offset;
        done.add(base + offset);
      }
    }
    block.count = count;
    const added = this.#add(scan, block);
    for (let i = added; i < count; i += 1) done.delete(base + offsets[i]!);
    offsets.copyWithin(0, added, count);
    return count - added;
  }

  protected takeOne(scan: ColumnScan, block: Block): boolean {
    return this.#add(scan, block) > 0;
  }

  protected putOff(_id: number, value: StoredValue): void {
    this.#savedBytes += value.latin1.length;
    if (this.#savedBytes <= savedBytesMax) this.#saved.push(value);
  }

  protected changing(id: number, isNew: boolean): void {
    if (this.#done.has(id)) return;
    this.#done.add(id);
    const entry = isNew ? undefined : this.rowOf(id);
    if (entry !== undefined) this.putOff(id, entry.copy());
  }

  protected catchUp(): boolean {
    if (this.#savedBytes > savedBytesMax) {
      throw new BitacoraError(
        'query_too_slow',
        'Rows change faster than the query can add them to its groups. Try again later.',
      );
    }
    while (this.#saved.length > 0) {
      const value = this.#saved.pop()!;
      this.#savedBytes -= value.latin1.length;
      const bytes = value.value;
      this.judge(-1, this.reader.read(bytes, 0, bytes.length, value.contentType), { keyText: '', copy: () => value });
      if (!this.goesOn(bytes.length + 1)) return false;
    }
    return true;
  }

  protected resultWith(facts: QueryFacts): Grouped {
    return { ...facts, groups: this.#groups, positions: this.#positions };
  }

  #add(scan: ColumnScan, block: Block): number {
    this.#cells ??= new GroupCells(scan, this.#groups);
    return this.#cells.add(block);
  }
}
