import { awaitSchema, DocumentReader, shownJson } from '../../formats/documents/documents.ts';
import type { TableFormat } from '../../formats/format.ts';
import type { Filter } from '../../query/filter.ts';
import type { ChangeKind, Tally } from '../../query/past.ts';
import { paced } from '../../runtime/turns.ts';
import { differences, type FieldChange } from './differences.ts';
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
}

export function isSameValue(a: PastRecord | undefined, b: PastRecord | undefined): boolean {
  return a?.latin1 === b?.latin1 && a?.contentType === b?.contentType && a?.expiresAtMs === b?.expiresAtMs;
}

/** Compares the states of rows at two cuts, and counts the differences. */
export class Changes {
  readonly counts: Record<ChangeKind, number> = { changed: 0, added: 0, deleted: 0, unknown: 0 };
  /** The number of added rows that have no earlier record, so that they may have had a value that is gone. */
  unproven = 0;
  /** The number of keys that have no earlier record, and no value at the end of the range. */
  traceless = 0;
  readonly #format: TableFormat;
  readonly #filter: Filter | undefined;
  readonly #reader: DocumentReader;
  readonly #fields = new Tallies();
  readonly #authors = new Tallies();

  constructor(format: TableFormat, filter: Filter | undefined) {
    this.#format = format;
    this.#filter = filter;
    this.#reader = new DocumentReader(format.value);
  }

  get fields(): Tally[] {
    return this.#fields.mostFrequent;
  }

  get authors(): Tally[] {
    return this.#authors.mostFrequent;
  }

  /** Yields the rows that differ between the cuts, or may do so. Rejects with `schema_unavailable`. */
  async *of(past: Past, states: Record<'before' | 'after', States>): AsyncGenerator<RowChange, void> {
    const sinceMs = past.since.momentMs;
    const untilMs = past.until.momentMs;
    const pace = paced();
    for (const row of past.rows.all.values()) {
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
      const fields = before && after ? await this.#fieldsOf(before, after) : undefined;
      // Two change events differ in their envelopes even if their rows are equal.
      if (fields?.length === 0 && this.#format.deletions !== undefined) continue;
      const kind = !isKnown ? 'unknown' : before === undefined ? 'added' : after === undefined ? 'deleted' : 'changed';
      this.counts[kind] += 1;
      if (kind === 'added' && earlier.record === undefined) this.unproven += 1;
      for (const { name } of fields ?? []) this.#fields.count(name);
      for (const author of row.authors) this.#authors.count(author);
      yield { row, kind, earlier, before, after, fields: fields ?? [] };
    }
  }

  /** Returns a change whose `fields` were dropped, with its fields again. */
  async withFields(change: RowChange): Promise<RowChange> {
    const { before, after } = change;
    return { ...change, fields: (before && after && (await this.#fieldsOf(before, after))) ?? [] };
  }

  async #matches(record: PastRecord | undefined): Promise<boolean> {
    const filter = this.#filter;
    if (filter === undefined) return true;
    if (record === undefined || record.isTombstone) return false;
    await awaitSchema(this.#format.value, record);
    if (filter.hasSearch) await this.#format.key.prepare?.(record.key);
    const document = this.#reader.of(record);
    const key = Buffer.from(record.key, 'latin1');
    return typeof document !== 'string' && filter.matchesInTurns(document, filter.rowOf(this.#format, key, record));
  }

  /** Returns undefined unless both values are objects. */
  async #fieldsOf(before: PastRecord, after: PastRecord): Promise<FieldChange[] | undefined> {
    const { value: format } = this.#format;
    const texts: string[] = [];
    for (const record of [before, after]) {
      await format.prepare?.(record.latin1, record.contentType);
      if (typeof this.#reader.of(record) === 'string') return undefined;
      texts.push(shownJson(format, record, undefined).trim());
    }
    return texts.every((text) => text.startsWith('{')) ? differences(texts[0]!, texts[1]!) : undefined;
  }
}

/** Whether somebody has deleted a row whose earlier records Kafka may have removed. An expired value is no loss. */
function isLostDeletion(row: PastRow, earlier: State, { record }: State): boolean {
  return earlier.isDoubtful && !row.hasValueWithin && record?.expiresAtMs === undefined;
}
