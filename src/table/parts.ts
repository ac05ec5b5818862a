import type { TableFormat } from '../formats/format.ts';
import type { Log } from '../kafka/log.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import type { Store } from '../store/store.ts';
import type { MemoryBudget } from './memory/memory-budget.ts';
import type { Peers } from './peers.ts';
import type { Placement } from './placement.ts';

/**
 * The settings and services that exist before the parts of a table are made. Each part takes the members that it needs,
 * with `Pick`.
 */
export interface Basics {
  readonly topic: string;
  /** How keys and values are written, for doors that show them. */
  readonly format: TableFormat;
  readonly log: Log;
  readonly store: Store;
  /** Other nodes that hold the same topic. */
  readonly peers?: Peers | undefined;
  readonly placement: Placement;
  /** The memory budget that all tables share, or undefined if memory is not limited. */
  readonly memory?: MemoryBudget | undefined;
  readonly valueBytesMax: number;
  /** The longest time that a consistent read waits for the records that it has to see. */
  readonly readTimeoutMs: number;
  /** The time limit of a write, including the wait until this node has applied it. */
  readonly writeTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}
