import { randomBytes } from 'node:crypto';
import { defaultPastMs } from '../kafka/follow/kept-past.ts';
import { ArenaStore, type ArenaStoreOptions, sizesFor } from '../store/arena-store.ts';
import { type HashSeed, keyHash } from '../store/key-hash.ts';
import type { SnapshotPaths } from '../store/snapshot/kept-snapshots.ts';
import { SnapshotFile } from '../store/snapshot/snapshot-file.ts';
import { Homes, type PartitionerChoice } from './homes.ts';
import { IndexKeeper } from './index/index-keeper.ts';
import { maxMessageBytesFor } from './key-limits.ts';
import { type Placement, wholeTable } from './placement.ts';
import { Holders } from './read/holders.ts';
import type { MissLookupPolicy } from './read/lookup.ts';
import { RecordWindow, type WindowLimits } from './records/record-window.ts';
import { Replica, type ReplicaOptions } from './replica/replica.ts';
import { ShardGuard } from './shard/shard-guard.ts';
import { ShardedTable } from './shard/sharded-table.ts';
import { Table, type TableParts } from './table.ts';

/** The parts that `openTable` makes itself. */
type Made = 'store' | 'replica' | 'homes' | 'holders' | 'window' | 'settings' | 'snapshots' | 'placement' | 'table';

/**
 * The options of `openTable`. The table starts and stops `log` itself. `indexes` and `columns` require `ordered`, and
 * a divided table requires `peers`.
 */
export interface OpenTableOptions extends Omit<TableParts, Made | 'missLookup'>, Omit<ReplicaOptions, Made> {
  /** The partitions that the node keeps. By default, it keeps the whole table. */
  readonly placement?: Placement | undefined;
  /** The limits of a table of records. Such a table has no snapshots or peers, and is never divided. */
  readonly records?: WindowLimits | undefined;
  /** The number of partitions with which a missing topic is created. */
  readonly partitions: number;
  /** How long the topic should keep old values. A missing topic is created so, and an existing one is checked. */
  readonly keepPastMs?: number | undefined;
  readonly partitioner: PartitionerChoice;
  /** Whether the table keeps its keys in order. Scans need that, and it takes memory. */
  readonly ordered: boolean;
  /** The setting `maxAge`. A row that is older than this counts as absent. */
  readonly maxAgeMs?: number | undefined;
  readonly packs?: ArenaStoreOptions['packs'];
  /** Where and how often to write snapshots. Without them, every start reads the whole topic. */
  readonly snapshots?: (SnapshotPaths & { readonly intervalMs: number }) | undefined;
  readonly missLookup?: MissLookupPolicy;
}

/** Creates a table with all its parts. The table does nothing until `run` is called. */
export function openTable(options: OpenTableOptions): Table {
  const { log, partitions, partitioner, ordered, snapshots, missLookup = 'always', valueBytesMax } = options;
  const { records, memory, share, placement = wholeTable, packs, clock } = options;
  const bytes = randomBytes(8);
  const seed: HashSeed = [bytes.readInt32LE(0), bytes.readInt32LE(4)];
  const sizes = memory && sizesFor(memory.bytesMax, valueBytesMax);
  const store = new ArenaStore({
    tombstoneRetentionMs: 0,
    maxAgeMs: options.maxAgeMs,
    hash: keyHash(seed),
    ordered,
    share,
    sizes,
    room: memory,
    packs,
    countsPartitions: !placement.isWhole,
  });
  const homes = new Homes(partitioner, store);
  const window = records && new RecordWindow({ ...records, log, store, memory, clock });
  const kept = snapshots && {
    file: new SnapshotFile({ path: snapshots.path, store, seed }),
    keptPath: snapshots.keptPath,
    intervalMs: snapshots.intervalMs,
  };
  const replica = new Replica({
    ...options,
    placement,
    store,
    homes,
    window,
    snapshots: kept,
    table: (): Table => table,
    settings: {
      partitions,
      keepPastMs: options.keepPastMs,
      defaultPastMs,
      maxMessageBytes: maxMessageBytesFor(valueBytesMax),
    },
  });
  memory?.add(store, window && (() => replica.dropper.trim()));
  const parts = { ...options, placement, store, replica, homes, missLookup, window };
  const sharded = placement.isWhole ? undefined : { ...parts, placement, peers: options.peers! };
  const holders = sharded && new Holders(sharded);
  const table = sharded === undefined ? new Table(parts) : new ShardedTable({ ...sharded, holders: holders! });
  store.guard = holders && new ShardGuard({ ...parts, holders, keys: table.keys });
  if (kept !== undefined && table.indexes !== undefined) {
    kept.file.keeper = new IndexKeeper(table.indexes, table.format);
  }
  return table;
}
