import type { DuckDBBlobValue } from '@duckdb/node-api';
import { BLOB, DuckDBScalarFunction, VARCHAR } from '../duckdb.ts';
import type { JsonPath } from '../paths/path.ts';
import { type CellSink, PathReader } from '../paths/path-reader.ts';

/**
 * Creates DuckDB's function `path_cell`, which takes a constant `pathKey` and the bytes of JSON, and gives the path's
 * cell. It needs memory only for its results.
 */
export function pathFunction(): DuckDBScalarFunction {
  return DuckDBScalarFunction.create({
    name: 'path_cell',
    parameterTypes: [VARCHAR, BLOB],
    returnType: VARCHAR,
    mainFunction(_, chunk, output) {
      const { rowCount } = chunk;
      if (rowCount === 0) return;
      const reader = new PathReader(JSON.parse(chunk.getColumnVector(0).getItem(0) as string) as JsonPath);
      const values = chunk.getColumnVector(1);
      const sink: CellSink = {
        put: (row, bytes, start, end) => output.setItem(row, bytes.toString('utf8', start, end)),
        putText: (row, text) => output.setItem(row, text),
      };
      for (let row = 0; row < rowCount; row += 1) {
        const json = (values.getItem(row) as DuckDBBlobValue | null)?.bytes;
        output.setItem(row, null);
        if (json) reader.fill(sink, row, Buffer.from(json.buffer, json.byteOffset, json.length), 0, json.length);
      }
      output.flush();
    },
  });
}
