import type { KeySet } from './key-set.ts';
import type { Column, Row } from './row.ts';

/** What the check of a file has found, whatever its format. */
export interface CheckedRows {
  readonly columns: readonly Column[];
  /** As the file spells them. */
  readonly keyColumns: readonly string[];
  /** Sentences for the user about what was assumed or left out, such as a title above the header. */
  readonly notes: readonly string[];
  /** No key or value has more bytes, and no key begins with a zero byte. Absent: that is not known. */
  readonly bytesMax?: number | undefined;
  readonly keys: KeySet;
  /** Reads the file again. Throws a `RowError` if it has changed since the check. */
  rows(): AsyncIterable<readonly Row[]>;
}
