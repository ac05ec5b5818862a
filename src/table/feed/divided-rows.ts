import { parseQuery, type QueryTexts, typedQuery } from '../../query/query.ts';
import { stretchesOf } from '../execute/paths/stretches.ts';
import { AnswerAge } from '../read/answer-age.ts';
import type { Table } from '../table.ts';
import type { View } from '../view.ts';
import { type IndexedRows, noRowId, type RowChanges, type RowPage } from './followed-rows.ts';
import { PageWriter, type RowCutter } from './page-writer.ts';
import { addRead } from './read-feed.ts';
import { BatchWriter, type RowBatch } from './row-batch.ts';
import { RowDecoder } from './row-decoder.ts';

/**
 * Finds rows of a divided table through its holders' indexes, for one SQL statement. No node sees all writes of such a
 * table. So each row that is found is also reported as a change, because it may be newer than the column types that the
 * SQL process knows.
 */
export class DividedRows implements IndexedRows {
  isOpen = true;
  readonly #table: Table;
  readonly #view: View;
  readonly #age: AnswerAge;
  readonly #untaken: RowBatch[] = [];

  constructor(table: Table, view: View) {
    this.#table = table;
    this.#view = view;
    this.#age = new AnswerAge(table.replica, { level: 'local' });
  }

  get divided(): NonNullable<IndexedRows['divided']> {
    return { staleMs: this.#age.staleMs };
  }

  get hasChanges(): boolean {
    return this.#untaken.length > 0;
  }

  close(): void {
    this.isOpen = false;
  }

  serves(): boolean {
    return false;
  }

  takeChanges(): RowChanges {
    return { ids: [], rows: this.#untaken.pop()! };
  }

  /** Returns undefined, because the SQL process itself looks up keys at their holders. */
  withKey(): undefined {
    return undefined;
  }

  leading(): undefined {
    return undefined;
  }

  async matching<Row>(
    texts: QueryTexts,
    needsAll: boolean,
    cutter: RowCutter<Row>,
    signal: AbortSignal,
  ): Promise<RowPage<Row> | 'no index' | 'too many'> {
    const [table, view] = [this.#table, this.#view];
    const { format } = table;
    const query = view.ask(typedQuery(parseQuery(texts), format.value.types));
    if (stretchesOf(query, format.value, table.indexes!.all) === undefined) return 'no index';
    const { entries, after, positions, index } = await table.query(query, { level: 'local', signal, age: this.#age });
    if (needsAll && after !== undefined) return 'too many';
    const changes = new BatchWriter(new RowDecoder(format, view));
    for (const [key, found] of entries) await addRead(changes, noRowId, key, found, table.store.maxAgeMs);
    this.#untaken.push(changes.batch);
    const page = new PageWriter(new RowDecoder(format, view), cutter);
    for (const [id, [key, found]] of entries.entries()) await addRead(page, id, key, found, table.store.maxAgeMs);
    return { rows: page.rows, positions, isWhole: after === undefined, index };
  }
}
