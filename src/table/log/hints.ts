import { DocumentReader } from '../../formats/documents/documents.ts';
import { Path } from '../../formats/documents/path.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { type Check, FieldCheck, type Hint, hasField, PresenceCheck } from '../../query/hints/field-check.ts';
import { FieldNames } from '../../query/hints/field-names.ts';
import { type Outcome, withoutProven } from '../../query/hints/proven-fields.ts';
import { SearchCheck } from '../../query/hints/search-check.ts';
import { namesFields, unfilledHints } from '../../query/hints/unfilled.ts';
import { optionalPaths, repeatHints } from '../../query/hints/used-fields.ts';
import type { Query } from '../../query/query.ts';
import { paced } from '../../runtime/turns.ts';
import { fieldsPerSample, needing } from '../execute/hints.ts';
import type { LogMatch } from './match.ts';
import type { TopicMatcher } from './topic-matcher.ts';

/** The most returned records that are searched for optional fields. docs/contributors/QUERIES.md states this limit. */
const returnedRowsMax = 1_000;

/** Finds out which optional fields of a query its first returned records have. */
export class ReturnedFields {
  readonly names: string[] = [];
  readonly #unseen: Set<Path>;
  #rows = 0;

  constructor(query: Query) {
    this.#unseen = new Set(optionalPaths(query).slice(0, fieldsPerSample));
  }

  see({ source, query }: TopicMatcher, { stored }: LogMatch): void {
    this.#rows += 1;
    if (this.#unseen.size === 0 || this.#rows > returnedRowsMax || query.view.hidesFields) return;
    const document = new DocumentReader(source.format.value).of(stored);
    if (typeof document === 'string') return;
    for (const path of this.#unseen) {
      if (!hasField(document, path)) continue;
      this.#unseen.delete(path);
      this.names.push(path.name);
    }
  }
}

/**
 * Returns hints on the filter if the result is empty, and on used fields that no sampled row has. A field causes a hint
 * only if it does so in the sample of each topic, because topics differ in their fields. For a search or a repeated
 * name, one topic is enough.
 */
export async function sampleHints(
  topics: readonly TopicMatcher[],
  outcome: Outcome,
  facets: readonly Outcome[],
  returned: ReturnedFields,
): Promise<Hint[]> {
  const { isEmpty, idleFields } = outcome;
  const ofFacets = isEmpty ? [] : facets.flatMap(doubtedPaths);
  let common: Hint[] | undefined;
  let ofSearch: Hint[] | undefined;
  const repeats = new Map<string, Hint>();
  const pace = paced();
  for (const topic of topics) {
    await pace();
    for (const hint of repeatHints(topic.query, topic.source.format.names.value, documentsOf(topic))) {
      repeats.set(hint.field, hint);
    }
    const { filter } = topic.query;
    const fields = [...(isEmpty ? filter.fields : []), ...idleFields.map(needing)].slice(0, fieldsPerSample);
    const search = isEmpty && !ofSearch?.length ? SearchCheck.of(filter) : undefined;
    if (search !== undefined) ofSearch = await hintsOf(topic, [search]);
    const optional = [...new Set([...optionalPaths(topic.query), ...ofFacets])];
    if (fields.length + optional.length === 0 || common?.length === 0) continue;
    const checks = [
      ...fields.map((field) => new FieldCheck(field)),
      ...optional.map((path) => new PresenceCheck(path)),
    ];
    const own = await hintsOf(topic, checks.slice(0, fieldsPerSample));
    if (own !== undefined) common = common?.filter(({ field }) => own.some((hint) => hint.field === field)) ?? own;
  }
  return [
    ...(ofSearch ?? []),
    ...withoutProven(common ?? [], [outcome, ...facets], returned.names),
    ...repeats.values(),
  ];
}

/** Lists the fields of a facet that may be in no record. */
function doubtedPaths({ query, isEmpty, idleFields }: Outcome): Path[] {
  return [
    ...idleFields.map(Path.of),
    ...(isEmpty ? query.filter.fields.map(({ path }) => path) : optionalPaths(query)),
  ];
}

function* documentsOf({ source, sample }: TopicMatcher): Generator<Document, void> {
  const reader = new DocumentReader(source.format.value);
  for (const stored of sample) {
    const document = reader.of(stored);
    if (typeof document !== 'string') yield document;
  }
}

/** Returns undefined if the topic's sample has no row that can be read. */
async function hintsOf(topic: TopicMatcher, checks: Check[]): Promise<Hint[] | undefined> {
  const { examined, excerpts } = topic;
  const pace = paced();
  const names = new FieldNames();
  let values = 0;
  for (const document of documentsOf(topic)) {
    values += 1;
    names.add(document);
    for (const check of checks) {
      if (check.isOpen) check.see(document);
      await pace();
    }
  }
  if (values === 0) return undefined;
  const isAll = values === examined && !excerpts?.hasLeftOut;
  // The sample has neighboring records, which tell little about rare fields.
  const hints = checks.flatMap((check) => check.hint({ values, isAll, isShort: !isAll, names }) ?? []);
  const nameOf = ({ code, field, message }: Hint): string => (code === 'field_unknown' ? field : message);
  return hints.filter((hint, at) => hints.findIndex((each) => nameOf(each) === nameOf(hint)) === at);
}

/**
 * Returns hints on the query's fields that older records lack, as far as the topics' tables have seen their schemas.
 */
export async function olderSchemaHints(topics: readonly TopicMatcher[]): Promise<Hint[]> {
  const hints = new Map<string, Hint>();
  for (const { source, query } of topics) {
    const unfilled = source.format.versions?.unfilled;
    if (unfilled === undefined || query.view.hidesRows || !namesFields(query)) continue;
    await unfilled.prepare();
    for (const hint of unfilledHints(query, unfilled.paths)) hints.set(hint.field, hint);
  }
  return [...hints.values()];
}
