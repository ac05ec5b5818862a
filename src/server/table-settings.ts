import type { FormatName } from '../formats/formats.ts';
import type { Clock } from '../runtime/clock.ts';
import type { Logger } from '../runtime/logger.ts';
import type { ValuesOf } from '../runtime/options/read-options.ts';
import type { options } from './options.ts';

/** The options in which one table may differ from the others. */
type OwnOption = 'readOnly' | 'createTopic' | 'allowRetention' | 'kafkaPartitions' | 'partitioner' | 'orderedIndex';

/** One table of a node. */
export interface TableSettings extends Pick<ValuesOf<typeof options>, OwnOption> {
  /** What clients and the access file call it. */
  readonly name: string;
  readonly topic: string;
  readonly keyFormat: FormatName;
  readonly valueFormat: FormatName;
}

/** Names and topics are unique. The first serves requests that name no table. */
export type TableList = readonly [TableSettings, ...TableSettings[]];

/** Tells a running node which tables to serve. */
export interface TableSource {
  /** Calls `change` with each new list. If that throws a `FatalError`, nothing has changed, and the source logs why. */
  watch(clock: Clock, logger: Logger, change: (tables: TableList) => void): void;
  stop(): void;
}
