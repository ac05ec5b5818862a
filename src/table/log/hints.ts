import { DocumentReader } from '../../formats/documents/documents.ts';
import { FieldCheck, type Hint } from '../../query/hints/field-check.ts';
import { FieldNames } from '../../query/hints/field-names.ts';
import { namesFields, unfilledHints } from '../../query/hints/unfilled.ts';
import { paced } from '../../runtime/turns.ts';
import { fieldsPerSample, needing } from '../execute/hints.ts';
import type { TopicMatcher } from './topic-matcher.ts';

/**
 * Returns hints on the filter's fields if the result is empty, and on the fields that no group has used. A field causes
 * a hint only if it does so in the sample of each topic, because topics differ in their fields.
 */
export async function sampleHints(
  topics: readonly TopicMatcher[],
  isEmpty: boolean,
  idleFields: readonly string[],
): Promise<Hint[]> {
  const pace = paced();
  let common: Hint[] | undefined;
  for (const { source, query, sample, examined } of topics) {
    const fields = [...(isEmpty ? query.filter.fields : []), ...idleFields.map(needing)].slice(0, fieldsPerSample);
    if (fields.length === 0 || common?.length === 0) break;
    const reader = new DocumentReader(source.format.value);
    const checks = fields.map((field) => new FieldCheck(field));
    const names = new FieldNames();
    let values = 0;
    for (const stored of sample) {
      const document = reader.of(stored);
      if (typeof document === 'string') continue;
      values += 1;
      names.add(document);
      for (const check of checks) {
        if (check.isOpen) check.see(document);
        await pace();
      }
    }
    if (values === 0) continue;
    const own = checks.flatMap((check) => check.hint({ values, isAll: values === examined, names }) ?? []);
    common = common?.filter(({ field }) => own.some((hint) => hint.field === field)) ?? own;
  }
  return common ?? [];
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
