// Fetches further columns for the rows that DuckDB has, and joins them to those rows. See
// docs/adr/0066-vectors-into-duckdb.md.

import { setImmediate } from 'node:timers/promises';
import type { DuckDBConnection } from '@duckdb/node-api';
import type { ListedBatch } from '../../table/api/table-api.ts';
import { cellBytesOf, partsOf } from './batch-parts.ts';
import { integersOf } from './chunk-vectors.ts';
import { ChunkWriter } from './chunk-writer.ts';
import { bufferOf, type ReadColumn, type RowReader } from './row-reader.ts';
import { type Move, waitingBytesMax } from './stored-rows.ts';

/** Asks the node for the rows with these ids. Returns undefined if the feed has ended. */
type Fetch = (ids: Int32Array) => Promise<ListedBatch | undefined>;

/** DuckDB keeps rows in groups of this size. It copies the rows of a smaller insert a second time. */
const groupRows = 122_880;
const requestIdsMax = groupRows / 5;
/** This many requests are under way, so that the node decodes while this process writes. */
const requestsMax = 4;

/** Returns the columns whose cells the reader buffers. */
export function bufferedColumnsOf(reader: RowReader): ReadColumn[] {
  return [...reader.columns.filter(({ cells }) => cells.isWanted), ...reader.pathColumns];
}

/**
 * Fills a new table with the rows of the former one, and with the columns that `reader` buffers. Returns false if the
 * feed has ended, or if a row has changed the type of such a column.
 */
export async function joinColumns(move: Move, reader: RowReader, fetch: Fetch): Promise<boolean> {
  const columns = bufferedColumnsOf(reader);
  const typesOf = (some: ReadColumn[]): string => some.map(({ storedName, type }) => storedName + type).join();
  const { ids, places } = await listRows(move.connection, move.from);
  const chunks = new ChunkWriter();
  let writing = Promise.resolve();
  let writtenCount = 0;
  let count = 0;
  let bytes = 0;
  try {
    for await (const batch of batchesOf(ids, fetch)) {
      if (batch === undefined) return false;
      bytes += buffer(batch, reader, count);
      count += batch.count;
      if (reader.hasLostCells || typesOf(bufferedColumnsOf(reader)) !== typesOf(columns)) return false;
      if (count < groupRows && bytes < waitingBytesMax && writtenCount + count < ids.length) continue;
      await writing;
      writing = write(move, chunks, columns, places.subarray(writtenCount, writtenCount + count));
      writing.catch(() => {});
      writtenCount += count;
      count = 0;
      bytes = 0;
    }
    return true;
  } finally {
    await writing;
  }
}

/** Returns the rows' ids in the table's order, and DuckDB's own numbers for them, which skip deleted rows. */
async function listRows(connection: DuckDBConnection, relation: string): Promise<Record<'ids' | 'places', Int32Array>> {
  const result = await connection.run(`select id, rowid::integer from ${relation}`);
  const ids = new Int32Array(result.rowCount);
  const places = new Int32Array(result.rowCount);
  for (let i = 0, row = 0; row < ids.length; i += 1) {
    const chunk = result.getChunk(i);
    ids.set(integersOf(chunk, 0), row);
    places.set(integersOf(chunk, 1), row);
    row += chunk.rowCount;
  }
  return { ids, places };
}

async function* batchesOf(all: Int32Array, fetch: Fetch): AsyncGenerator<ListedBatch | undefined> {
  const request = (ids: Int32Array) => {
    const reply = fetch(ids);
    // The caller may stop before it awaits this reply.
    reply.catch(() => {});
    return { ids, reply };
  };
  const requests: ReturnType<typeof request>[] = [];
  for (let next = 0; next < all.length || requests.length > 0; ) {
    for (; next < all.length && requests.length < requestsMax; next += requestIdsMax) {
      requests.push(request(all.subarray(next, next + requestIdsMax)));
      // Requests of one tick would be answered together.
      await setImmediate();
    }
    const { ids, reply } = requests.shift()!;
    const batch = await reply;
    if (batch !== undefined && batch.count < ids.length) {
      requests.unshift(request(ids.subarray(batch.count)));
      await setImmediate();
    }
    yield batch;
  }
}

/** Buffers the batch's cells from the row number `first` on, and estimates their size. */
function buffer({ rows, vectors }: ListedBatch, reader: RowReader, first: number): number {
  const bytes = bufferOf(rows);
  let row = first;
  for (const part of partsOf(rows, vectors)) {
    if (typeof part === 'number') reader.read(rows, bytes, part, row);
    else reader.readRun(vectors!, part, row);
    row += typeof part === 'number' ? 1 : part.to - part.from;
  }
  reader.endBatch();
  return bytes.length + rows.ids.length * reader.emptyRowBytes + (vectors?.count ?? 0) * cellBytesOf(vectors, reader);
}

/** Takes the buffered cells at once, and writes them beside the former table's rows at `places`. */
async function write(move: Move, chunks: ChunkWriter, columns: readonly ReadColumn[], places: Int32Array) {
  const { connection, from, to } = move;
  const taken = columns.map(({ type, cellType = type, cells }) => ({
    type: cellType,
    values: cells.take(places.length),
  }));
  const rows = new Int32Array(places.length);
  for (let row = 0; row < rows.length; row += 1) rows[row] = row;
  const added = `${to}_added`;
  await connection.run(
    `create table ${added} as select ${columns.map(({ storedName }) => storedName)} from ${to} limit 0`,
  );
  await chunks.append(connection, added, taken, rows);
  const former = `from ${from} where rowid between ${places[0]} and ${places.at(-1)}`;
  await connection.run(`insert into ${to} from (${former}) positional join ${added}`);
  await connection.run(`drop table ${added}`);
}
