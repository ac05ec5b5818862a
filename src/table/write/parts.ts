import type { BitacoraError } from '../../runtime/errors.ts';
import type { Authorship } from '../protocol/records.ts';
import type { HolderParts } from '../read/holders.ts';

/** The parts of a table that its writes use. */
export interface WriteParts extends Omit<HolderParts, 'format' | 'readTimeoutMs' | 'metrics'>, Authorship {
  /** Returns why writes are refused for now; undefined: they are not. */
  readonly refuseWrites?: (() => BitacoraError | undefined) | undefined;
  /** Returns what writes have to wait for until `refuseWrites` can tell; undefined: nothing. They fail if it rejects. */
  readonly holdWrites?: (() => Promise<void> | undefined) | undefined;
}
