import { mayHavePlaceholder, unavailableColumns } from '../formats/documents/placeholders.ts';
import { typeListOf } from '../formats/documents/types/types.ts';
import type { Deletions, Format, Keeper, KeptRow, RecordKind, TableFormat } from '../formats/format.ts';
import { embedsSchemas } from '../formats/formats.ts';
import { snapshotSettings } from '../formats/kept/kept-fields.ts';
import { isFailure } from '../formats/kept/row-note.ts';
import { checkKeptQuery } from '../query/kept-query.ts';
import { matchingRows } from '../query/kept-where.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { View } from './view.ts';

/**
 * Decodes each record as the table applies it, to decide what to store. The stored rows then depend on the schemas that
 * were used. If the registry changes one of those schemas, the table must be rebuilt.
 */
export interface Decoding {
  readonly format: Format;
  /**
   * Describes the records that a schema change may affect. The text completes the log line "the registry has another
   * schema for some ...".
   */
  readonly dependents: string;
  /**
   * Decodes a record's value. Returns the row to store if the table keeps only rows, and otherwise the record's kind,
   * such as `deletion`. If the value names a schema, call `format.prepare` first.
   */
  rowOf(value: Buffer, contentType: string | undefined): KeptRow | RecordKind;
  /**
   * Returns whether a record without a key is a truncation event, which says that the database has emptied the table.
   */
  isTruncation?(value: Buffer, contentType: string | undefined): boolean;
  /**
   * Returns the columns in which Debezium sent a placeholder instead of the value. `row` is the result of `rowOf` for
   * the same value.
   */
  unavailableIn?(value: Buffer, contentType: string | undefined, row: KeptRow | 'row'): readonly string[];
}

/** Describes how the records of a topic become rows. A table chooses its kind and its `Keys` once, when it opens. */
export interface TableKind {
  /** Tells users why the table takes no writes. It is undefined if the table takes writes. */
  readonly whyReadOnly?: string;
  /**
   * For a read-only table: whether a request with several writes is refused as a whole, with `read_only`. Otherwise
   * each of its writes gets that error separately.
   */
  readonly refusesRequests?: true;
  readonly decoding?: Decoding;
  /**
   * With `keep: rows`, the settings that decide what rows contain (`Keeper.settings`). Two nodes exchange values and
   * continue each other's watches only if this text is the same on both.
   */
  readonly kept?: string;
  /**
   * The settings that decide what is in memory. A snapshot saves them, so that a node with other settings does not load
   * it.
   */
  readonly settings: readonly string[];
  /**
   * Whether this is a table of records: each record is a row that never changes, and its key is its place in the topic.
   */
  readonly hasRecords?: true;
  /**
   * Returns the rows that exist for a client under one right, such as `read` or `write`. `granted` has the key prefixes
   * for which the client has that right. Rows under the prefixes in `known` exist for it too, but without the right:
   * for example, rows that a writer may only read.
   */
  viewOf(granted: readonly Buffer[], known?: readonly Buffer[]): View;
  /**
   * Throws `parameter_invalid` if the query names a field that the table does not keep. Such a field would seem to be
   * missing from every row.
   */
  checkQuery?(query: Parameters<typeof checkKeptQuery>[1]): void;
  /**
   * Throws `parameter_invalid` if the table lacks the feature. `bytes` means raw keys and values, as Redis, Avro and
   * peers exchange them.
   */
  refuse?(what: 'prefix' | 'history' | 'bytes', table: string): void;
}

const payloadName = Buffer.from('},"payload":');
const producersOnly = 'Write to its topic with a Kafka client.';
const keysInExplore =
  'Or, under "bitacora explore", open the topic in the console and set "Rows" to "Last of each key".';

/** The usual kind of table, in which each key has the value of its last record. */
const ofValues: TableKind = { settings: [], viewOf: View.ofKeys };

const ofRecords: TableKind = {
  whyReadOnly: `A table of records takes no writes. ${producersOnly}`,
  refusesRequests: true,
  settings: [],
  hasRecords: true,
  viewOf: View.ofRecords,
  refuse(what, table) {
    const details = {
      prefix: `A table of records takes no "prefix". Filter by "$record.key" or "$record.partition" instead. ${keysInExplore}`,
      history: `A table of records has no history, since each record is a row. Filter by "$record.key" instead. ${keysInExplore}`,
      bytes: `"${table}" is a table of records, which has no bytes of keys and values. Use the HTTP API.`,
    };
    throw new BitacoraError('parameter_invalid', details[what]);
  },
};

/**
 * Returns the `TableKind` for Debezium's change events, which stores delete events as tombstones. If you change which
 * records count as deletions, raise the number in "(rules 2)" below, so that nodes reject snapshots that were made
 * under the old rules.
 */
function ofChangeEvents(deletions: Deletions): TableKind {
  return {
    ...ofValues,
    whyReadOnly: 'This table follows a database (VALUE_FORMAT=debezium). Change the row there.',
    settings: ['VALUE_FORMAT=debezium (rules 2)'],
    decoding: {
      format: deletions.format,
      dependents: 'change events, which may delete other rows',
      rowOf: (value, contentType) => deletions.kindOf(value, contentType),
      // A truncation is Debezium's only record that has no key and is not a row.
      isTruncation: (value, contentType) => deletions.kindOf(value, contentType) === 'other',
      unavailableIn(value, contentType, row) {
        if (row !== 'row') return isFailure(row.note) ? [] : unavailableColumns(row.value.toString());
        // Debezium sends `__debezium_unavailable_value` for a column whose value it lacks. In a Connect JSON envelope,
        // the schema comes first and takes most of the bytes, so the search for that placeholder starts at the payload.
        const start = value.toString('latin1', 0, 10) === '{"schema":' ? Math.max(0, value.indexOf(payloadName)) : 0;
        if (!mayHavePlaceholder(value.toString('latin1', start))) return [];
        return unavailableColumns(deletions.format.documents?.shown(value.toString('latin1'), contentType) ?? '');
      },
    },
  };
}

/** Wraps `kind` so that it stores only the decoded rows (`keep: rows`). */
function keepingRows(format: TableFormat, keep: Keeper, kind: TableKind): TableKind {
  const valueFormat = format.names.value;
  const { where } = keep;
  // The declared types are part of the `keep` settings, because they decide what the filter matches.
  const typeList = where === undefined ? undefined : typeListOf(format.value.types);
  const types = typeList === undefined ? '' : `, types=${JSON.stringify(Object.entries(typeList).sort())}`;
  // Older releases decoded these formats differently: they stored Debezium's placeholders for unavailable columns as
  // values, and some of Connect's Avro decimals as base64. Their snapshots must be rejected. So the version marker
  // "(columns 2)" is added below to the settings that a snapshot must match.
  const hasColumns = valueFormat === 'debezium' || (valueFormat === 'connect' && keep.source.schemas !== undefined);
  const marker = hasColumns ? ' (columns 2)' : (keep.source.savedMarker ?? '');
  return {
    whyReadOnly: `This table keeps only rows (keep: rows), and so takes no writes. ${producersOnly}`,
    ...(kind.whyReadOnly === undefined && { refusesRequests: true }),
    ...kind,
    kept: keep.settings + types,
    settings: [...kind.settings, snapshotSettings(keep) + types + marker],
    decoding: {
      ...kind.decoding,
      format: keep.source,
      dependents: 'records, which may be other rows',
      rowOf: where === undefined ? keep.rowOf.bind(keep) : matchingRows(format, keep, where),
    },
    ...(where !== undefined && { refuse: refuseHistory }),
    checkQuery: (query) => checkKeptQuery(keep, query),
  };
}

function refuseHistory(what: string, table: string): void {
  if (what !== 'history') return;
  const detail = `"${table}" has "keepWhere", and its past has the other rows too. Ask a node without that setting.`;
  throw new BitacoraError('parameter_invalid', detail);
}

export function kindOf(format: TableFormat): TableKind {
  const { names, hasRecords, deletions, keep, versions } = format;
  const own = hasRecords ? ofRecords : deletions ? ofChangeEvents(deletions) : ofValues;
  // The newest embedded schema is found among all records, and other snapshots may not have noted all their schemas.
  const needsAllSchemas = versions?.fills && embedsSchemas(names.value);
  const kind = needsAllSchemas ? { ...own, settings: [...own.settings, 'BITACORA_NEWEST_SCHEMA=true'] } : own;
  return keep === undefined ? kind : keepingRows(format, keep, kind);
}

/** Throws `read_only` if the kind takes no writes. */
export function checkTakesWrites({ whyReadOnly }: TableKind): void {
  if (whyReadOnly !== undefined) throw new BitacoraError('read_only', whyReadOnly);
}
