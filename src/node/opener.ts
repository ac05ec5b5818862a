import type { BitacoraError, FatalError } from '../runtime/errors.ts';
import type { Metrics } from '../runtime/metrics.ts';
import type { OpenTableOptions } from '../table/open-table.ts';
import type { Table } from '../table/table.ts';
import type { TableSettings } from './table-settings.ts';

export interface OpenRequest {
  readonly settings: TableSettings;
  /** Whether the table waits for a topic that is missing or unsuitable. Otherwise such a topic is a fatal error. */
  readonly waitsForTopic: boolean;
  /**
   * Returns why a missing topic must not be created, or undefined if it may be created. If given, this callback
   * overrides CREATE_TOPIC.
   */
  readonly whyNotCreate?: () => Promise<string | undefined>;
  readonly whyWait: OpenTableOptions['whyWait'];
  readonly holdWrites: OpenTableOptions['holdWrites'];
  refuseWrites(): BitacoraError | undefined;
  onMemoryFull(): void;
  onFatal(error: FatalError): void;
}

/** A table, together with its metrics and the function that frees its memory and snapshot. */
export interface OpenTable {
  readonly table: Table;
  readonly metrics: Pick<Metrics, 'isHidden'>;
  /** Notes that a swap has taken the table's name from this topic. The user may delete the topic from now on. */
  leave(): void;
  /**
   * Stops the table, and frees all that it holds. With `remove`, the snapshot is deleted only if Kafka has all its
   * rows. That comparison reads the topic. It ends early, and leaves the snapshot, if `signal` aborts.
   */
  close(snapshot: 'keep' | 'remove', signal?: AbortSignal): Promise<void>;
}

export type Opener = (request: OpenRequest) => OpenTable;
