import { shownJson } from '../formats/documents/documents.ts';
import type { Hint } from '../query/hints/field-check.ts';
import { keylessHint } from '../query/hints/keyless.ts';
import { passedOverHints } from '../query/hints/passed-over.ts';
import { SearchCheck } from '../query/hints/search-check.ts';
import { namesFields, unfilledHints } from '../query/hints/unfilled.ts';
import { keyFieldHints } from '../query/hints/used-fields.ts';
import type { Place } from '../query/order.ts';
import { undecodedHint } from '../query/undecoded.ts';
import { hasCode, orError, orThrow } from '../runtime/errors.ts';
import { paced } from '../runtime/turns.ts';
import type { StoredValue } from '../store/store.ts';
import type { Deadline } from './consistency.ts';
import { hintsFor, needing } from './execute/hints.ts';
import type { PinnedRows } from './execute/pinned-rows.ts';
import { pageBytesMax, type QueryEntry, type QueryResult } from './execute/result.ts';
import { typeHints } from './execute/typed-fields.ts';
import { correctedHints, hasNoFieldHints, usedFieldHints } from './execute/used-field-hints.ts';
import type { Included, IncludedTables, Inclusion } from './include/inclusion.ts';
import type { PageMemory } from './memory/page-memory.ts';
import { ShownValue } from './shown-value.ts';
import { errorAsAnswer } from './slices.ts';
import { awaited, type Steps } from './steps.ts';
import type { Table } from './table.ts';
import type { ViewedQuery } from './view.ts';

export interface Match {
  readonly key: Buffer;
  readonly stored: StoredValue;
  /** The value as a read shows it, with the fields that the query names. */
  readonly json: string;
  /** The related rows, if the query has `include`. */
  readonly included?: Included | undefined;
  /** Whether later results of a live query may have this very object. Its texts are then worth keeping. */
  readonly isKept: boolean;
  /** The text that identifies the row in a live result. */
  label: string | undefined;
  /** The door's encoding of a kept match. */
  encoded: string | undefined;
}

/** An entry remembers its match, so that a kept page decodes each row only once. */
type ShownEntry = QueryEntry & { match?: Match };

/** The result of a query as a client gets it. */
export interface QueryPage extends Omit<QueryResult, 'entries' | 'after' | 'horizon' | 'more'> {
  readonly entries: readonly Match[];
  /** The cursor that the client sends to get the next page, or undefined on the last page. */
  readonly after: string | undefined;
  /** The id of the topic that the page is from. */
  readonly topicId?: string | undefined;
  /** Why the result may be empty, incomplete, or not what was meant. */
  readonly hints: readonly Hint[];
  /** Describes the included tables, if the query has `include`. */
  readonly included?: IncludedTables | undefined;
  /**
   * How many rows the query has examined, for metrics and the log. The response's `examined` usually has the same
   * number, but for a named view it reports only the number of matches.
   */
  readonly walked: number;
}

export interface PageOptions {
  /**
   * A page ends when its JSON has this many characters. The limit is needed because decoded values may be much larger
   * than stored ones.
   */
  readonly lengthMax: number;
  /** Whether to fetch the schemas of the keys, so that the format can show them. */
  readonly showsKeys: boolean;
  /** Whether to also compute the hints that require sampling the table's values. */
  readonly explains?: boolean;
  /**
   * Whether the page is a live result. Its client cannot ask for a next page, so slow includes must not end the page
   * early.
   */
  readonly isLive?: boolean;
  /** Whether later pages will be cut from the same entries. */
  readonly isKept?: boolean | undefined;
  /** The search for hints ends at this deadline, and so does the reading of `pinned`. */
  readonly deadline?: Deadline;
  /**
   * The matches that follow those of the result. A named view needs them: its pages must end by the size of the shown
   * fields, so that their length does not reveal how large the hidden fields are.
   */
  readonly pinned?: PinnedRows | undefined;
  /** Counts the page as it grows. Live results have none, because the node makes few of them at a time. */
  readonly memory?: PageMemory;
}

/** Turns a result into a page: decodes the values, and adds the included rows. */
export function* cutPage(
  table: Table,
  query: ViewedQuery,
  result: QueryResult,
  options: PageOptions,
  inclusion?: Inclusion,
): Steps<QueryPage> {
  const { format, kind, topicId } = table;
  const { lengthMax, showsKeys, isLive, isKept = false, deadline, pinned, memory } = options;
  const entries: Match[] = [];
  const { hidesFields } = query.view;
  let length = 0;
  let shownLength = 0;
  // A divided table gives a page in several parts. `first` is the index of the first match of the latest part.
  let [part, first] = [result, 0];
  let matches = result.entries.length + (pinned?.size ?? 0);
  const pace = matches > 1 ? paced(table.clock, query.user) : undefined;
  let last: Place | undefined;
  for (let i = 0; shownLength < pageBytesMax && length < lengthMax; i += 1) {
    const mayEnd = i > 0 && !isLive;
    while (i === matches && part.more !== undefined) {
      const next = yield* awaited(() => errorAsAnswer(part.more!));
      if (mayEnd && hasCode(next, 'query_too_slow')) break;
      [part, first] = [orThrow(next), i];
      matches += part.entries.length;
    }
    if (i === matches) break;
    const isPinned = i - first >= part.entries.length;
    if (mayEnd && (inclusion?.isLate || (isPinned && deadline !== undefined && deadline.leftMs < 0))) break;
    const taken = isPinned ? orError(() => pinned!.take()) : part.entries[i - first]!;
    if (mayEnd && hasCode(taken, 'query_too_slow')) break;
    const entry: ShownEntry = orThrow(taken);
    let match = entry.match;
    if (match === undefined) {
      // Array destructuring would use the iterator, which is slow in a generator.
      const { 0: key, 1: stored } = entry;
      const waiting = (showsKeys ? format.key.prepare?.(key.toString('latin1')) : undefined) ?? pace?.();
      if (waiting !== undefined) yield waiting;
      // Fetches the value's schema, because the query may have matched a record without decoding its value.
      const schemas = kind.hasRecords ? format.value.prepare?.(stored.latin1, stored.contentType) : undefined;
      if (schemas !== undefined) yield schemas;
      const json = shownJson(format.value, stored, query.fields);
      let included: Included | undefined;
      try {
        const room = memory?.add(json.length);
        if (room !== undefined) yield room;
        included = inclusion && (yield* inclusion.of(key, stored));
      } catch (error) {
        if (mayEnd && hasCode(error, 'query_too_slow')) break;
        throw error;
      }
      const shown = hidesFields ? new ShownValue(stored, json) : stored;
      match = { key, stored: shown, json, included, isKept, label: undefined, encoded: undefined };
      if (isKept) entry.match = match;
    }
    entries.push(match);
    last = entry[2];
    if (hidesFields) shownLength += match.key.length + match.json.length;
    length += match.json.length + (match.included?.json.length ?? 0);
  }
  const after = entries.length < matches ? last : part.after;
  const { positions } = part;
  const { count, groups, groupedRows, index, examined, notJson } = result;
  const hints = yield* hintsOf(table, query, result, options, inclusion);
  return {
    entries,
    after: after && query.order.format(after, topicId),
    topicId,
    count,
    groups,
    groupedRows,
    index,
    examined: hidesFields ? (count ?? groupedRows ?? entries.length) : examined,
    walked: examined,
    notJson: hidesFields ? 0 : notJson,
    positions,
    hints,
    included: inclusion?.end(positions),
  };
}

/** Returns the hints that explain why a result may be empty, incomplete, or not what was meant. */
export function* hintsOf(
  table: Table,
  query: ViewedQuery,
  result: QueryResult,
  { explains, deadline }: Pick<PageOptions, 'explains' | 'deadline'>,
  inclusion?: Inclusion,
): Steps<Hint[]> {
  table.viewChecks.consider(query.view, table.relations);
  const isEmpty = result.entries.length === 0 && !result.count && !result.groupedRows && result.after === undefined;
  const isDoubtful = explains && query.after === undefined && (isEmpty || !!result.idleFields?.length);
  const doubted = isDoubtful
    ? [...(isEmpty ? query.filter.fields : []), ...(result.idleFields ?? []).map(needing)]
    : [];
  const search = isDoubtful && isEmpty ? SearchCheck.of(query.filter) : undefined;
  const hints =
    doubted.length === 0 && !search ? [] : yield* hintsFor(table, query, doubted, deadline, search && [search]);
  if (result.passedOver !== undefined) hints.push(...passedOverHints(query.grouping!, result.passedOver));
  if (explains && query.after === undefined) {
    if (!table.kind.hasRecords) hints.push(...keyFieldHints(query));
    if (!hasNoFieldHints(table, query)) {
      const sampled = yield* usedFieldHints(table, query, result.examined, deadline);
      const outcome = { query, isEmpty, idleFields: result.idleFields ?? [] };
      for (const hint of yield* correctedHints(table, outcome, result.entries, sampled)) {
        if (hint.code !== 'field_unknown' || !hints.some(({ field }) => field === hint.field)) hints.push(hint);
      }
    }
    for (const hint of typeHints(table, query, result.examined)) hints.push(hint);
    if (inclusion !== undefined) hints.push(...(yield* inclusion.hints()));
  }
  if (result.undecodedField !== undefined && !query.view.hidesFields) {
    hints.push(undecodedHint(result.undecodedField));
  }
  // These hints report counts over the whole table, so a client that may see only some rows must not get them.
  if (query.after === undefined && !query.view.hidesRows) {
    for (const hint of table.replica.unavailable.hints(query)) hints.push(hint);
    const unfilled = table.format.versions?.unfilled;
    if (explains && unfilled !== undefined && namesFields(query)) {
      const asking = unfilled.prepare();
      if (asking !== undefined) yield asking;
      hints.push(...unfilledHints(query, unfilled.paths));
    }
  }
  // A record without a key has no prefix, so a query with one misses nothing.
  const keyless = query.after === undefined && !query.texts.prefix?.length ? table.keylessCountFor(query.view) : 0;
  if (keyless > 0) hints.push(keylessHint(keyless, table.topic));
  return hints;
}
