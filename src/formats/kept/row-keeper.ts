import { attempt } from '../codec.ts';
import { isFramed } from '../connect/connect-format.ts';
import { utf8Of } from '../documents/documents.ts';
import { mayHavePlaceholder } from '../documents/placeholders.ts';
import {
  type Deletions,
  type Format,
  type Keeper,
  type KeptRow,
  type Misfit,
  type RecordKind,
  rowReading,
  type TableFormat,
} from '../format.ts';
import { documentOf, isValid } from '../json/bytes.ts';
import { withoutSpace } from '../json/text.ts';
import { ConnectRows } from './connect-rows.ts';
import { withOpenedColumns } from './json-columns.ts';
import { type Keep, KeptFields, keptSettings } from './kept-fields.ts';
import { notedReader } from './noted-fields.ts';
import { failureIn, failureNote, isFailure, NoteWriter, noteMark, queriedRow } from './row-note.ts';

/**
 * Returns the format for a table with `keep: rows`, which stores decoded rows instead of the records' bytes. `format`
 * decodes the records as they arrive. The returned format reads the stored rows.
 */
export function keepingRows(format: TableFormat, keep: Keep, misfit: Misfit): TableFormat {
  const keeper = new RowKeeper(format, keep);
  return { ...format, value: storedRows(keeper.source, misfit), keep: keeper, isPlain: false };
}

/**
 * Decodes records for a table with `keep: rows`. The table stores each row as the JSON that responses show. Beside it,
 * the table stores a *note*, which lists the edits that turn this JSON into the form that queries compare.
 */
export class RowKeeper implements Keeper {
  readonly fields: Keep['fields'];
  readonly where: Keep['where'];
  readonly source: Format;
  readonly settings: string;
  readonly #format: TableFormat;
  readonly #deletions: Deletions | undefined;
  readonly #kept: KeptFields;
  readonly #fastPath: ConnectRows | undefined;

  constructor(format: TableFormat, { fields, where }: Keep) {
    const { names, value, deletions, versions } = format;
    this.fields = fields;
    this.where = where;
    this.source = value;
    this.#format = format;
    this.settings = keptSettings(rowReading(format), { fields, where });
    this.#deletions = deletions;
    this.#kept = new KeptFields(fields);
    const isConnect = names.value === 'connect' || names.value === 'debezium';
    const newest = versions?.fills ? versions.seen : undefined;
    this.#fastPath = isConnect ? new ConnectRows(deletions !== undefined, this.#kept, newest) : undefined;
  }

  withAllFields(): Keeper {
    return this.fields === undefined ? this : new RowKeeper(this.#format, {});
  }

  rowOf(bytes: Buffer, contentType: string | undefined): KeptRow | Exclude<RecordKind, 'row'> {
    // An error in the fast path falls back to the slow path. If it were thrown, the node could not read any later
    // record.
    const usual = isFramed(bytes[0], contentType) ? undefined : attempt(() => this.#fastPath?.read(bytes));
    // Debezium writes a placeholder for a value that it does not have. Only the slow path hides those from queries, so
    // use it if the row may have one.
    const isUnusual = this.#deletions && typeof usual === 'object' && mayHavePlaceholder(usual.value.toString());
    return usual === undefined || isUnusual ? this.decode(bytes, contentType) : usual;
  }

  /**
   * Returns the row to store for a record, or the record's kind if it is not a row. This slow path uses the table's
   * format, and so handles every record.
   */
  decode(bytes: Buffer, contentType: string | undefined): KeptRow | Exclude<RecordKind, 'row'> {
    const kind = this.#deletions?.kindOf(bytes, contentType) ?? 'row';
    if (kind !== 'row') return kind;
    const { documents } = this.source;
    if (documents === undefined || documents.isAsStored(bytes[0] ?? -1, contentType)) {
      if (!isValid(documentOf(bytes))) return this.#failure(bytes, contentType);
      return { value: this.fields === undefined ? bytes : this.#kept.cut(bytes.toString(), false), note: undefined };
    }
    const latin1 = bytes.toString('latin1');
    const shown = documents.shown(latin1, contentType);
    const queried = documents.comparable(latin1, contentType);
    if (shown === undefined || queried === undefined) return this.#failure(bytes, contentType);
    const columns = attempt(() => this.source.jsonColumns?.(bytes, contentType));
    const keptOf = (json: string): string => {
      const tight = withoutSpace(json);
      return withoutSpace(this.#kept.cut(columns === undefined ? tight : withOpenedColumns(tight, columns), true));
    };
    const value = keptOf(shown);
    const writer = new NoteWriter();
    if (queried !== shown) writer.compare(0, value, keptOf(queried));
    return { value, note: writer.note };
  }

  #failure(bytes: Buffer, contentType: string | undefined): KeptRow {
    const members = this.source.members(bytes.toString('latin1'), contentType);
    const shown = attempt(() => JSON.parse(`{${members}}`) as { decodeError?: string });
    const reason = shown?.decodeError ?? 'it is not JSON';
    if (this.fields === undefined) return { value: bytes, note: failureNote(reason, { contentType }) };
    // The error's details are removed, because they may quote fields that `keepFields` excludes.
    return { value: '', note: failureNote(reason.replace(/\s*[:"'].*/s, '.'), undefined) };
  }
}

/**
 * Returns the format that reads the decoded rows of a table with `keep: rows`. In place of a content type, such a row
 * may have a *note*. The note says how to convert the row for queries, or why its record could not be decoded.
 */
function storedRows({ schemas }: Format, misfit: Misfit): Format {
  const comparable = (json: string, note: string | undefined): string | undefined =>
    isFailure(note) ? undefined : queriedRow(json, note ?? noteMark);
  return {
    schemas,
    members: (latin1, note) => {
      if (!isFailure(note)) return `"value":${utf8Of(latin1)}`;
      const { reason, hasBytes } = failureIn(note);
      const members = misfit('value', latin1, reason);
      return hasBytes ? members : members.replace('"value":""', '"value":null');
    },
    // Return a request's text without encoding it. The result is never stored, because a table with `keep: rows`
    // refuses all writes.
    bytesOf: (text) => text,
    documents: {
      isAsStored: (_, note) => note === undefined,
      showsStored: (_, note) => !isFailure(note),
      shown: (latin1, note) => (isFailure(note) ? undefined : utf8Of(latin1)),
      comparable: (latin1, note) => comparable(utf8Of(latin1), note),
      comparableAt: (bytes, start, end, note) => {
        if (note === noteMark) return { bytes, start, end, isTyped: true, types: undefined };
        const json = comparable(bytes.toString('utf8', start, end), note);
        return json === undefined ? undefined : documentOf(json, true);
      },
      fieldReader: notedReader,
    },
  };
}
