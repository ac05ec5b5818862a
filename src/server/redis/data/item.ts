import type { StoredValue } from '../../../table/table.ts';

/** The value of a key. */
export interface Item extends Pick<StoredValue, 'latin1' | 'expiresAtMs' | 'contentType'> {
  /** What the table's format makes of the bytes; undefined: nothing else. */
  readonly json?: string | undefined;
}
