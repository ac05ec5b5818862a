import type { KeySet } from './key-set.ts';
import type { FileColumn, Row } from './row.ts';
import type { RowBlock } from './row-block.ts';
import type { LeftOut } from './row-sieve.ts';

/** The result of checking a file of rows, in any format. */
export interface CheckedRows {
  readonly columns: readonly FileColumn[];
  /** The names of the key columns, as the file spells them. */
  readonly keyColumns: readonly string[];
  /** Sentences for the user about what was assumed or left out, such as a title above the header. */
  readonly notes: readonly string[];
  /**
   * An upper bound on the size of any key or value, or absent if unknown. If the bound is small enough, `load` skips
   * its check of each row. That check also refuses reserved keys, which begin with a zero byte. So if any key begins
   * with a zero byte, set this to Infinity or leave it out.
   */
  readonly bytesMax?: number | undefined;
  readonly keys: KeySet;
  readonly leftOut?: LeftOut | undefined;
  /** Reads the file again. Throws a `RowError` if it has changed since the check. */
  rows(): AsyncIterable<readonly Row[]>;
  /** Reads the same rows as blocks of bytes. It is absent if the file can only be parsed as decoded text. */
  readonly blocks?: (() => AsyncIterable<RowBlock>) | undefined;
}
