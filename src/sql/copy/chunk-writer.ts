import type { DuckDBConnection } from '@duckdb/node-api';
import { DuckDBDataChunk } from '../duckdb.ts';
import type { CellType, CellValues } from './cells.ts';
import { chunkRowsMax, fillVector, layoutOf } from './chunk-vectors.ts';

export interface TakenColumn {
  readonly type: CellType;
  readonly values: CellValues;
}

/** Appends cells to tables of DuckDB in binary. It reuses its chunk, whose memory the garbage collector cannot see. */
export class ChunkWriter {
  #last: { readonly types: string; readonly chunk: DuckDBDataChunk } | undefined;

  /** `relation` is `database.table`, and `columns` are in the table's order. `rows` lists the cells to append. */
  async append(connection: DuckDBConnection, relation: string, columns: readonly TakenColumn[], rows: Int32Array) {
    const [database, table] = relation.split('.') as [string, string];
    const appender = await connection.createAppender(table, 'main', database);
    const layouts = columns.map(({ type, values }) => layoutOf(type, values));
    const types = layouts.map(({ type }) => type);
    if (this.#last?.types !== `${types}`) this.#last = { types: `${types}`, chunk: DuckDBDataChunk.create(types) };
    const { chunk } = this.#last;
    try {
      for (let from = 0; from < rows.length; from += chunkRowsMax) {
        const some = rows.subarray(from, from + chunkRowsMax);
        chunk.reset();
        chunk.rowCount = some.length;
        for (const [i, { values }] of columns.entries()) fillVector(chunk, i, layouts[i]!, values, some);
        appender.appendDataChunk(chunk);
      }
      appender.flushSync();
    } finally {
      chunk.reset();
      // After an error, the appender would otherwise try to write its rows when it is collected.
      appender.clear();
      appender.closeSync();
    }
  }
}
