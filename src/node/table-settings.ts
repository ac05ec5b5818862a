import type { TypeList } from '../formats/documents/types/types.ts';
import type { Keep } from '../formats/format.ts';
import type { FormatName } from '../formats/formats.ts';
import type { ViewSettings } from '../query/named-view.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Logger } from '../runtime/logger.ts';
import type { Troubled } from '../runtime/troubles.ts';
import type { IndexList } from '../table/table.ts';

/** The default topic. A node creates it in any Kafka that lacks it, even without CREATE_TOPIC. */
export const defaultTopic = 'bitacora';

/** One table of a node. `tableOptions` in src/server/config explains each setting, and reads it. */
export interface TableSettings {
  /** The name by which clients and the access file refer to the table. */
  readonly name: string;
  /** Lists the entries of `views` in CONFIG_FILE that name this table. It is absent if there are none. */
  readonly views?: readonly ViewSettings[] | undefined;
  readonly topic: string;
  /** The topic whose rows and writes a swap may lose. */
  readonly acceptLossOf?: string | undefined;
  readonly keyFormat: FormatName;
  readonly valueFormat: FormatName;
  readonly rows: 'keys' | 'records';
  readonly since: number | undefined;
  /** The time at which a table of records begins, in place of `since`. Only `explore` sets it. */
  readonly sinceTimeMs?: number | undefined;
  readonly memoryMax: number | undefined;
  readonly sizeMax: number | undefined;
  /** Whether the node keeps all of the table even if it has SHARD. */
  readonly whole: boolean;
  readonly keep: 'all' | 'rows';
  readonly keepFields: readonly string[] | undefined;
  readonly keepWhere: string | undefined;
  readonly maxAge: number | undefined;
  readonly keepAgedKeys: boolean;
  readonly readOnly: boolean;
  readonly createTopic: boolean;
  readonly allowRetention: boolean;
  readonly kafkaPartitions: number;
  readonly keepPast: number | undefined;
  readonly partitioner: 'auto' | 'murmur2' | 'crc32' | 'fnv1a' | 'murmur2-tag';
  readonly orderedIndex: 'on' | 'off';
  /** Whether the table packs its values. If undefined, it does unless a client may write but not read all of it. */
  readonly pack: boolean | undefined;
  readonly types: TypeList;
  /** The fields of `types` that were not declared for this table in particular. */
  readonly optionalFields?: readonly string[];
  readonly newestSchema: boolean;
  readonly indexes: IndexList;
  readonly columns: readonly string[];
  readonly relations: string | undefined;
}

/** A node's tables. Their names and topics are unique. The first table serves requests that name no table. */
export type TableList = readonly [TableSettings, ...TableSettings[]];

/** Tells a running node which tables to serve. */
export interface TableSource extends Troubled {
  /**
   * Calls `change` with each new list of tables. `change` may refuse the list with a `FatalError`. The tables then stay
   * as they are, and the source logs why.
   */
  watch(clock: Clock, logger: Logger, change: (tables: TableList) => void): void;
  stop(): void;
}

/** Returns the names of the tables and of their views. */
export function namesIn(tables: TableList): string[] {
  return tables.flatMap((table) => [table, ...(table.views ?? [])]).map(({ name }) => name);
}

/** Returns what a table with `keep: rows` keeps, or undefined for any other table. */
export function keepOf({ keep, keepFields, keepWhere }: TableSettings): Keep | undefined {
  return keep === 'rows' ? { fields: keepFields, where: keepWhere } : undefined;
}

/** Whether the table's settings let clients write to it. */
export function takesWrites({
  readOnly,
  rows,
  keep,
  valueFormat,
}: Pick<TableSettings, 'readOnly' | 'rows' | 'keep' | 'valueFormat'>): boolean {
  return !readOnly && rows === 'keys' && keep === 'all' && valueFormat !== 'debezium';
}
