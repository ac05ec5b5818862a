import { randomBytes } from 'node:crypto';
import type { TableFormat } from '../formats/format.ts';
import type { Log } from '../kafka/log.ts';
import type { Clock } from '../runtime/clock.ts';
import type { FatalError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Metrics } from '../runtime/metrics.ts';
import { ArenaStore, sizesFor } from '../store/arena-store.ts';
import { type HashSeed, keyHash } from '../store/key-hash.ts';
import type { Share } from '../store/share.ts';
import { SnapshotFile } from '../store/snapshot/snapshot-file.ts';
import { Homes, type PartitionerChoice } from './homes.ts';
import { IndexKeeper } from './index/index-keeper.ts';
import { keyBytesMax } from './key-limits.ts';
import type { Peers } from './peers.ts';
import type { MissLookupPolicy } from './read/lookup.ts';
import { RecordWindow, type WindowLimits } from './records/record-window.ts';
import type { ArrivalListener } from './replica/key-arrivals.ts';
import type { MemoryBudget } from './replica/memory-budget.ts';
import { Replica, type ReplicaOptions } from './replica/replica.ts';
import { Holders } from './shard/holders.ts';
import type { Shard } from './shard/shard.ts';
import { ShardGuard } from './shard/shard-guard.ts';
import { ShardedTable } from './shard/sharded-table.ts';
import { type IndexList, Table, type TableLimits } from './table.ts';
import type { Operation } from './write/operation.ts';
import type { WritesOptions } from './write/writes.ts';

export interface OpenTableOptions extends TableLimits {
  /** What clients call the table. By default, the name of the topic. */
  readonly name?: string;
  readonly topic: string;
  /** By default, keys and values are text or bytes. */
  readonly format?: TableFormat;
  /** Only with a format of records, which goes without snapshots, peers and `shard`. */
  readonly records?: WindowLimits | undefined;
  /** The topic's records. The table runs and stops it. */
  readonly log: Log;
  /** Partitions of a topic that has to be created. */
  readonly partitions: number;
  /** Why a topic that does not exist is not created, for a person; undefined: it is. Absent: it always is. */
  readonly whyNotCreate?: () => Promise<string | undefined>;
  /** See `ReplicaOptions`. */
  readonly retention?: ReplicaOptions['retention'];
  readonly whyWait?: ReplicaOptions['whyWait'];
  readonly onMemoryFull?: ReplicaOptions['onMemoryFull'];
  readonly partitioner: PartitionerChoice;
  readonly readOnly?: boolean;
  /** See `Authorship`. */
  readonly recordsAuthors?: boolean;
  readonly refuseWrites?: WritesOptions['refuseWrites'];
  readonly holdWrites?: WritesOptions['holdWrites'];
  /** Whether there may be scans, which take memory for the order of the keys. */
  readonly ordered: boolean;
  /** Needs `ordered`. */
  readonly indexes?: IndexList | undefined;
  /** See `TableParts`. Needs `ordered`. */
  readonly columns?: readonly string[] | undefined;
  /** Absent: every start reads the whole topic. */
  readonly snapshots?: { readonly path: string; readonly intervalMs: number } | undefined;
  /** Other nodes that hold the same topic. */
  readonly peers?: Peers | undefined;
  /** The part of the table that this node keeps; needs `peers`. undefined: all of it. */
  readonly shard?: Shard | undefined;
  readonly missLookup?: MissLookupPolicy;
  /** Shared with other tables. Absent: memory is not limited. */
  readonly memory?: MemoryBudget;
  /** See `ReplicaOptions`. */
  readonly waitsForTopic?: boolean;
  readonly readyLagMaxMs: number;
  /** See `ReplicaOptions`. */
  readonly readyFromSnapshot?: boolean;
  /** See `WritesOptions`. */
  readonly isOwner?: boolean;
  readonly operations?: readonly Operation[];
  /** See `ReplicaOptions`. */
  readonly arrivals?: ArrivalListener;
  readonly prepare?: ReplicaOptions['prepare'];
  /** See `ReplicaOptions`. */
  readonly share?: Share | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** The table cannot be served: the topic is not fit for it, or memory is full. */
  readonly onFatal: (error: FatalError) => void;
}

/** Room in a record batch for its header, the longest key and the fields of a record. */
const batchOverheadBytes = keyBytesMax + 4096;

/** What `max.message.bytes` of a topic has to be for values of this size. */
export function maxMessageBytesFor(valueBytesMax: number): number {
  return valueBytesMax + batchOverheadBytes;
}

/** Makes a table and all that it consists of. Nothing happens before `run`. */
export function openTable(options: OpenTableOptions): Table {
  const { log, partitions, partitioner, ordered, snapshots, missLookup = 'always', valueBytesMax } = options;
  const bytes = randomBytes(8);
  const seed: HashSeed = [bytes.readInt32LE(0), bytes.readInt32LE(4)];
  const { share } = options;
  const { records, memory } = options;
  const sizes = memory && sizesFor(memory.bytesMax, valueBytesMax);
  const store = new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash(seed), ordered, share, sizes, room: memory });
  const homes = new Homes(partitioner, store);
  const window = records && new RecordWindow({ ...records, log, store, memory, clock: options.clock });
  const {
    waitsForTopic = false,
    whyNotCreate,
    shard,
    readyLagMaxMs,
    readyFromSnapshot = false,
    clock,
    logger,
    metrics,
    onFatal,
  } = options;
  const kept = snapshots && {
    file: new SnapshotFile({ path: snapshots.path, store, seed }),
    intervalMs: snapshots.intervalMs,
  };
  const replica = new Replica({
    log,
    store,
    snapshots: kept,
    homes,
    settings: { partitions, maxMessageBytes: maxMessageBytesFor(valueBytesMax) },
    whyNotCreate,
    whyWait: options.whyWait,
    onMemoryFull: options.onMemoryFull,
    retention: options.retention,
    waitsForTopic,
    readyLagMaxMs,
    readyFromSnapshot,
    memory,
    window,
    arrivals: options.arrivals,
    prepare: options.prepare,
    deletions: options.format?.deletions,
    keep: options.format?.keep,
    recordsAuthors: options.recordsAuthors,
    schemas: [options.format?.key.schemas, options.format?.value.schemas],
    share,
    shard,
    clock,
    logger,
    metrics,
    onFatal,
  });
  memory?.add(store, window && (() => replica.trim()));
  const parts = { ...options, store, replica, homes, missLookup, window };
  const holders = shard && new Holders({ ...options, shard, peers: options.peers!, replica, homes });
  const table = shard === undefined ? new Table(parts) : new ShardedTable({ ...parts, shard, holders: holders! });
  store.guard = holders && new ShardGuard({ holders, replica, finder: table.keys, clock });
  if (kept !== undefined && table.indexes !== undefined)
    kept.file.keeper = new IndexKeeper(table.indexes, table.format);
  return table;
}
