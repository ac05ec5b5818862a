import type { TableFormat } from '../../formats/format.ts';
import type { ReadLog } from '../../kafka/read/patience.ts';
import type { View } from '../view.ts';
import type { MarkedSlices } from './blocks/marked-slices.ts';

/** A topic as a query over the log reads it. Each record is a row, as in a table of records. */
export interface LogSource {
  readonly log: ReadLog;
  /** The format that `recordsFormat` has made. */
  readonly format: TableFormat;
  readonly topic?: string;
  /** Returns a text that changes whenever records would decode differently. Without it, no matches are kept. */
  readonly reading?: () => string;
  /** The records that exist for the client, from `View.ofRecords`. By default, all do. */
  readonly view?: View;
  /** The table's own setting `since`. Older records do not exist for the query. */
  readonly ageMsMax?: number | undefined;
  /** Whether nodes write to the topic. The query then leaves out the records and headers that are the nodes' own. */
  readonly isWrittenByNodes?: boolean;
  /** Sentences on what is uncertain about the format, if it was guessed. */
  readonly doubts?: readonly string[];
  /** Throws `access_denied` if the client's rights are no longer those from which `view` was made. */
  checkRights?(): void;
  /** Gets the records that exist for the query, by their indexes, before the format decodes them. */
  observe?(
    slices: MarkedSlices,
    rows: Uint16Array,
    contentTypeAt: (slices: MarkedSlices, i: number) => string | undefined,
  ): void;
}

/** A table or a topic that a query names. If it cannot be opened or read, the query says so, and reads the others. */
export interface NamedSource {
  readonly name: string;
  open(signal: AbortSignal): LogSource | Promise<LogSource>;
}

/** The members of a source that are the same for all clients of a table. */
export type TableLog = Pick<LogSource, 'log' | 'format' | 'topic' | 'reading' | 'ageMsMax' | 'isWrittenByNodes'>;
