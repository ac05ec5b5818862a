import { awaitKeySchema, awaitSchema, DocumentReader } from '../../formats/documents/documents.ts';
import type { Bytes, TableFormat } from '../../formats/format.ts';
import { withoutSchemaId } from '../../formats/schema-id.ts';
import { shownObject } from '../../formats/set-fields.ts';
import type { Filter } from '../../query/filter.ts';
import type { ChangeKind, Tally } from '../../query/past.ts';
import { paced } from '../../runtime/turns.ts';
import { differences, type FieldChange } from './differences.ts';
import type { NamedFields } from './named-fields.ts';
import type { Past } from './read-past.ts';
import type { PastRecord, PastRow } from './rows.ts';
import { liveAt, type State, type States } from './states.ts';
import { Tallies } from './tallies.ts';

export interface RowChange {
  readonly row: PastRow;
  readonly kind: ChangeKind;
  /** The record that decided the row at `since`. It may be a tombstone, or have expired. */
  readonly earlier: State;
  /** The row's values at the two cuts. A value that is in doubt is left out. */
  readonly before: PastRecord | undefined;
  readonly after: PastRecord | undefined;
  readonly fields: readonly FieldChange[];
  /** Whether the row has other bytes, but equal values. */
  readonly isRewritten: boolean;
}

/** Narrows a diff to some of the rows that were written in its range. */
export interface Narrowing {
  readonly filter: Filter | undefined;
  readonly named: NamedFields | undefined;
  readonly only: readonly ChangeKind[] | undefined;
}

export function isSameValue(a: PastRecord | undefined, b: PastRecord | undefined): boolean {
  return a?.latin1 === b?.latin1 && a?.contentType === b?.contentType && a?.expiresAtMs === b?.expiresAtMs;
}

/** Compares the states of rows at two cuts, and counts the differences. */
export class RowDifferences {
  readonly counts: Record<ChangeKind, number> = { changed: 0, added: 0, deleted: 0, unknown: 0 };
  /** The number of added rows that have no earlier record, so that they may have had a value that is gone. */
  unproven = 0;
  /** The number of keys that have no earlier record, and no value at the end of the range. */
  traceless = 0;
  /** The number of changed rows whose values are equal. */
  rewritten = 0;
  readonly narrowing: Narrowing;
  readonly #format: TableFormat;
  readonly #reader: DocumentReader;
  readonly #fields = new Tallies();
  readonly #authors = new Tallies();

  constructor(format: TableFormat, narrowing: Narrowing) {
    this.#format = format;
    this.narrowing = narrowing;
    this.#reader = new DocumentReader(format.value);
  }

  get fields(): Tally[] {
    return this.#fields.mostFrequent;
  }

  get authors(): Tally[] {
    return this.#authors.mostFrequent;
  }

  /** Yields the rows that differ between the cuts, or may do so. Rewritten ones come last. Rejects as `awaitSchema`. */
  async *of(past: Past, states: Record<'before' | 'after', States>): AsyncGenerator<RowChange, void> {
    const rewritten: RowChange[] = [];
    for await (const change of this.#compare(past, states)) {
      if (change.isRewritten) this.rewritten = rewritten.push(change);
      else yield change;
    }
    const pace = paced();
    for (const change of rewritten) {
      await pace();
      yield change;
    }
  }

  async *#compare(past: Past, states: Record<'before' | 'after', States>): AsyncGenerator<RowChange, void> {
    const { named, only } = this.narrowing;
    const sinceMs = past.since.momentMs;
    const untilMs = past.until.momentMs;
    const pace = paced();
    for (const row of past.rows.inOrder()) {
      await pace();
      const earlier = states.before.of(row);
      const later = states.after.of(row);
      const isEarlierKnown = earlier.record === undefined ? !isLostDeletion(row, earlier, later) : !earlier.isDoubtful;
      const isLaterKnown = later.record !== undefined && !later.isDoubtful;
      const before = isEarlierKnown ? liveAt(earlier.record, sinceMs) : undefined;
      const after = isLaterKnown ? liveAt(later.record, untilMs) : undefined;
      const isKnown = isEarlierKnown && isLaterKnown;
      if (isKnown && earlier.record === undefined && after === undefined) this.traceless += 1;
      if (isKnown && isSameValue(before, after)) continue;
      // A filter cannot rule out a row whose value is unknown. It sees expired values too, so that a time and its
      // position select the same rows.
      if (isKnown && !(await this.#matches(earlier.record)) && !(await this.#matches(later.record))) continue;
      const kind = !isKnown ? 'unknown' : before === undefined ? 'added' : after === undefined ? 'deleted' : 'changed';
      if (only?.includes(kind) === false) continue;
      if (named?.isForUndo && isKnown) await named.sight(before, after);
      const fields = await this.#changedFields({ row, before, after });
      // Two change events differ in their envelopes even if their rows are equal.
      if (fields?.length === 0 && (named !== undefined || this.#format.deletions !== undefined)) continue;
      // An undo lists all added and deleted rows, because it leaves them alone.
      const needsField = named?.isForUndo === false && (kind === 'added' || kind === 'deleted');
      if (needsField && (await named.valuesOf(before ?? after)).every((json) => json === undefined)) continue;
      const isRewritten = fields?.length === 0 && hasSameTerms(before!, after!);
      this.counts[kind] += 1;
      if (kind === 'added' && earlier.record === undefined) this.unproven += 1;
      for (const { name } of fields ?? []) this.#fields.count(name);
      for (const author of row.authors) this.#authors.count(author);
      yield { row, kind, earlier, before, after, fields: fields ?? [], isRewritten };
    }
  }

  /** Returns a change whose `fields` were dropped, with its fields again. */
  async withFields(change: RowChange): Promise<RowChange> {
    return { ...change, fields: (await this.#changedFields(change)) ?? [] };
  }

  async #changedFields({ row, before, after }: Pick<RowChange, 'row' | 'before' | 'after'>) {
    return before && after && (this.narrowing.named?.changesOf(row, before, after) ?? this.fieldsOf(before, after));
  }

  async #matches(record: PastRecord | undefined): Promise<boolean> {
    const { filter } = this.narrowing;
    if (filter === undefined) return true;
    if (record === undefined || record.isTombstone) return false;
    await awaitSchema(this.#format.value, record);
    if (filter.hasSearch) await this.#format.key.prepare?.(record.key);
    if (filter.fields.some(({ path }) => path.readsKey)) await awaitKeySchema(this.#format.value, record.key);
    const document = this.#reader.ofRow(record.key, record);
    const key = Buffer.from(record.key, 'latin1');
    return typeof document !== 'string' && filter.matchesInTurns(document, filter.rowOf(this.#format, key, record));
  }

  /** Returns undefined unless both values are objects. */
  async fieldsOf(before: Bytes, after: Bytes): Promise<FieldChange[] | undefined> {
    const { value: format } = this.#format;
    const texts: string[] = [];
    for (const record of [before, after]) {
      await format.prepare?.(record.latin1, record.contentType);
      const text = shownObject(format, record);
      if (text === undefined) return undefined;
      texts.push(text);
    }
    return differences(texts[0]!, texts[1]!);
  }
}

/** Whether two records have the same expiry, and the same content type as far as both name one. */
function hasSameTerms(a: PastRecord, b: PastRecord): boolean {
  const [one, other] = [a, b].map(({ contentType }) => contentType && withoutSchemaId(contentType));
  return a.expiresAtMs === b.expiresAtMs && (!one || !other || one === other);
}

/** Whether somebody has deleted a row whose earlier records Kafka may have removed. An expired value is no loss. */
function isLostDeletion(row: PastRow, earlier: State, { record }: State): boolean {
  return earlier.isDoubtful && !row.hasValueWithin && record?.expiresAtMs === undefined;
}
