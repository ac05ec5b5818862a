import type { TableFormat } from '../formats/format.ts';
import type { Log } from '../kafka/log.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import type { Store } from '../store/store.ts';
import type { MemoryBudget } from './memory/memory-budget.ts';
import type { Peers } from './peers.ts';
import type { Shard } from './shard.ts';

/** What a table has before any of its parts is made. Each part takes what it needs, with `Pick`. */
export interface Basics {
  readonly topic: string;
  /** How keys and values are written, for doors that show them. */
  readonly format: TableFormat;
  readonly log: Log;
  readonly store: Store;
  /** Other nodes that hold the same topic. */
  readonly peers?: Peers | undefined;
  /** The partitions that this node keeps. undefined: all. */
  readonly shard?: Shard | undefined;
  /** Shared with other tables. undefined: memory is not limited. */
  readonly memory?: MemoryBudget | undefined;
  readonly valueBytesMax: number;
  /** A consistent read waits no longer for what it has to see. */
  readonly readTimeoutMs: number;
  /** Includes the wait until this node has applied the write. */
  readonly writeTimeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}
