import { type JsonPath, storedNameOf } from '../paths/path.ts';
import { PathReader } from '../paths/path-reader.ts';
import { Cells } from './cells.ts';

/** Buffers the cells of one path into a field. It is a column in DuckDB, but never part of a table's shape. */
export class PathColumn {
  readonly name = '';
  readonly type = 'text';
  readonly storedName: string;
  readonly path: JsonPath;
  readonly cells = new Cells();
  readonly #reader: PathReader;

  constructor(fieldStoredName: string, path: JsonPath) {
    this.storedName = storedNameOf(fieldStoredName, path);
    this.path = path;
    this.#reader = new PathReader(path);
  }

  /** Sets a row's cell from the text that the field's `json` column has in that row. */
  takeWhole(row: number, bytes: Buffer, start: number, end: number): void {
    this.#reader.fill(this.cells, row, bytes, start, end);
  }
}
