import type { Deletions, Format, Keeper, KeptRow, RecordKind, TableFormat } from '../formats/format.ts';
import { checkKeptQuery, snapshotSettings } from '../formats/kept/kept-fields.ts';
import { isFailure } from '../formats/kept/row-note.ts';
import { mayHavePlaceholder, unavailableColumns } from '../formats/query/placeholders.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { View } from './view.ts';

/** Decodes each record as the table applies it. Memory then depends on the schemas by which `format` has read the records. */
export interface Decoding {
  readonly format: Format;
  /** Says for the log what another schema may change. */
  readonly dependents: string;
  /** Returns the row to store in place of the value, or else what the value is. If it names a schema, `format.prepare` has to come first. */
  rowOf(value: Buffer, contentType: string | undefined): KeptRow | RecordKind;
  /** Whether the value of a record without a key tells that the database has emptied the table. */
  isTruncation?(value: Buffer, contentType: string | undefined): boolean;
  /** Returns the columns that have Debezium's placeholder. `row` is what `rowOf` has returned for the value. */
  unavailableIn?(value: Buffer, contentType: string | undefined, row: KeptRow | 'row'): readonly string[];
}

/** What the records of a topic become in its table. It is chosen once, when the table opens, and so are the table's `Keys`. */
export interface TableKind {
  /** Why the table takes no writes, as text for users; undefined if it does. */
  readonly whyReadOnly?: string;
  /** Whether a request with several writes is refused as a whole, and not each write by itself. */
  readonly refusesRequests?: true;
  readonly decoding?: Decoding;
  /** See `Keeper.settings`. Only nodes that agree in this take values and watches from each other. */
  readonly kept?: string;
  /** The settings that decide what is in memory, as a snapshot notes them. */
  readonly settings: readonly string[];
  /** Each record is a row that never changes, and has its place in the topic as its key. */
  readonly hasRecords?: true;
  /** The rows that exist for a client with these prefixes. See `View.ofKeys`. */
  viewOf(granted: readonly Buffer[], known?: readonly Buffer[]): View;
  /** Throws `parameter_invalid` for a field that would seem to be missing from every row. */
  checkQuery?(query: Parameters<typeof checkKeptQuery>[1]): void;
  /** Throws `parameter_invalid` if the table cannot serve this. `bytes` are keys and values as Redis, Avro and peers exchange them. */
  refuse?(what: 'prefix' | 'history' | 'bytes', table: string): void;
}

const payloadName = Buffer.from('},"payload":');
const producersOnly = 'Write to its topic with a Kafka client.';

/** Each key has the value of its last record. */
const ofValues: TableKind = { settings: [], viewOf: View.ofKeys };

const ofRecords: TableKind = {
  whyReadOnly: `A table of records takes no writes. ${producersOnly}`,
  refusesRequests: true,
  settings: [],
  hasRecords: true,
  viewOf: View.ofRecords,
  refuse(what, table) {
    const details = {
      prefix: 'A table of records takes no "prefix". Filter by "$record.key" or "$record.partition" instead.',
      history: 'A table of records has no history, since each record is a row. Filter by "$record.key" instead.',
      bytes: `"${table}" is a table of records, which has no bytes of keys and values. Use the HTTP API.`,
    };
    throw new BitacoraError('parameter_invalid', details[what]);
  },
};

/** Memory has tombstones where it would otherwise have delete events. Raise the number of the rules when other records count as those. */
function ofChangeEvents(deletions: Deletions): TableKind {
  return {
    ...ofValues,
    whyReadOnly: 'This table follows a database (VALUE_FORMAT=debezium). Change the row there.',
    settings: ['VALUE_FORMAT=debezium (rules 2)'],
    decoding: {
      format: deletions.format,
      dependents: 'change events, which may delete other rows',
      rowOf: (value, contentType) => deletions.kindOf(value, contentType),
      // Debezium gives a key to all its other records that are no rows.
      isTruncation: (value, contentType) => deletions.kindOf(value, contentType) === 'other',
      unavailableIn(value, contentType, row) {
        if (row !== 'row') return isFailure(row.note) ? [] : unavailableColumns(row.value.toString());
        // The schema before the payload is most of a record in JSON.
        const start = value.toString('latin1', 0, 10) === '{"schema":' ? Math.max(0, value.indexOf(payloadName)) : 0;
        if (!mayHavePlaceholder(value.toString('latin1', start))) return [];
        return unavailableColumns(deletions.format.documents?.shown(value.toString('latin1'), contentType) ?? '');
      },
    },
  };
}

/** Keeps only the rows of what the other kind would store. */
function keepingRows(keep: Keeper, kind: TableKind, valueFormat: string): TableKind {
  // Older snapshots have Debezium's placeholders as values, and some of Connect's decimals in Avro as base64. Peers need not agree in this.
  const hasColumns = valueFormat === 'debezium' || (valueFormat === 'connect' && keep.source.schemas !== undefined);
  return {
    whyReadOnly: `This table keeps only rows (keep: rows), and so takes no writes. ${producersOnly}`,
    ...(kind.whyReadOnly === undefined && { refusesRequests: true }),
    ...kind,
    kept: keep.settings,
    settings: [...kind.settings, snapshotSettings(keep) + (hasColumns ? ' (columns 2)' : '')],
    decoding: {
      ...kind.decoding,
      format: keep.source,
      dependents: 'records, which may be other rows',
      rowOf: (value, contentType) => keep.rowOf(value, contentType),
    },
    checkQuery: (query) => checkKeptQuery(keep, query),
  };
}

export function kindOf({ names, hasRecords, deletions, keep }: TableFormat): TableKind {
  const kind = hasRecords ? ofRecords : deletions ? ofChangeEvents(deletions) : ofValues;
  return keep === undefined ? kind : keepingRows(keep, kind, names.value);
}

/** Throws `read_only` if the kind takes no writes. */
export function checkTakesWrites({ whyReadOnly }: TableKind): void {
  if (whyReadOnly !== undefined) throw new BitacoraError('read_only', whyReadOnly);
}
