import type { StoredValue } from '../../../table/table.ts';

/** The value of a key. */
export interface Item extends Pick<StoredValue, 'latin1' | 'expiresAtMs' | 'contentType'> {
  /** The value as the table's format decodes it. It is undefined if the stored bytes need no decoding. */
  readonly json?: string | undefined;
}
