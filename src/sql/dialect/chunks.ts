import type { DuckDBDataChunk } from '@duckdb/node-api';

/**
 * DuckDB describes each text of a column in 16 bytes: its length in the first 4, and its address in the last 8. A text
 * of up to 12 bytes has no address, because it lies in the description itself.
 */
const entryBytes = 16;
const addressOffset = 8;
const inlineBytesMax = 12;

/**
 * Returns the texts of a chunk's only column, joined without a separator. The column must have no NULL.
 *
 * Fetching a text from DuckDB costs several microseconds, whatever its length. But DuckDB mostly stores a text right
 * behind the one before, so this function fetches each such run as one long text. It relies on a private field of the
 * vector, which is possible because only one version of DuckDB's package is accepted.
 */
export function joinedTexts(chunk: DuckDBDataChunk): string {
  const vector = chunk.getColumnVector(0);
  const { dataView: entries } = vector as unknown as { dataView: DataView };
  const lengthOf = (row: number) => entries.getUint32(row * entryBytes, true);
  const addressOf = (row: number) => entries.getBigUint64(row * entryBytes + addressOffset, true);
  const followsDirectly = (row: number) =>
    Math.min(lengthOf(row - 1), lengthOf(row)) > inlineBytesMax &&
    addressOf(row) === addressOf(row - 1) + BigInt(lengthOf(row - 1));
  let joined = '';
  for (let row = 0; row < vector.itemCount; ) {
    const first = row;
    const ownBytes = lengthOf(first);
    let runBytes = ownBytes;
    for (row += 1; row < vector.itemCount && followsDirectly(row); row += 1) runBytes += lengthOf(row);
    entries.setUint32(first * entryBytes, runBytes, true);
    joined += vector.getItem(first);
    entries.setUint32(first * entryBytes, ownBytes, true);
  }
  return joined;
}
