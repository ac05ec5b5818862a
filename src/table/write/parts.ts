import type { BitacoraError } from '../../runtime/errors.ts';
import type { Homes } from '../homes.ts';
import type { Basics } from '../parts.ts';
import type { Authorship } from '../protocol/records.ts';
import type { Holders } from '../read/holders.ts';
import type { Replica } from '../replica/replica.ts';

/** The parts of a table that its writes use. */
export interface WriteParts extends Omit<Basics, 'format' | 'readTimeoutMs' | 'metrics'>, Authorship {
  readonly replica: Replica;
  readonly homes: Homes;
  /** undefined: this node keeps the whole table. */
  readonly holders?: Holders | undefined;
  /** Returns why writes are refused for now; undefined: they are not. */
  readonly refuseWrites?: (() => BitacoraError | undefined) | undefined;
  /** Returns what writes have to wait for until `refuseWrites` can tell; undefined: nothing. They fail if it rejects. */
  readonly holdWrites?: (() => Promise<void> | undefined) | undefined;
}
