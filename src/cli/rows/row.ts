import { FatalError } from '../../runtime/errors.ts';

export const columnTypes = ['text', 'number', 'boolean', 'json'] as const;
export type ColumnType = (typeof columnTypes)[number];

export interface Column {
  readonly name: string;
  readonly type: ColumnType;
}

export interface Row {
  /** The line of the file on which the row begins. */
  readonly line: number;
  /** The text that `?key=` takes: the value of the key column, or a JSON object of several. */
  readonly key: string;
  /**
   * The value, as compact JSON. It is an object, unless the file has keys and values, as a dump does. Then it is any JSON, and means what
   * `value` means in a scan: in a table of text, a string stands for its text, without quotes.
   */
  readonly json: string;
}

/** The file cannot be loaded as it is. The message names the line, and says what to do. */
export class RowError extends FatalError {}
