import { attempt } from '../../formats/codec.ts';
import { type Path, shown } from '../../formats/documents/path.ts';
import { type Document, documentOf, isValid, missing } from '../../formats/json/bytes.ts';
import { membersOf } from '../../formats/json/text.ts';
import { Filter } from '../../query/filter.ts';
import type { CheckedField, Hint } from '../../query/hints/field-check.ts';
import { passedKindOf } from '../../query/hints/passed-over.ts';
import type { PlannedInclude } from '../../query/include-plan.ts';
import { parseQuery } from '../../query/query.ts';
import type { Deadline } from '../consistency.ts';
import { hintsFor, idsOf, needing } from '../execute/hints.ts';
import { rowOf } from '../execute/search.ts';
import type { Steps } from '../steps.ts';
import type { Source } from './source.ts';

/**
 * Limits the sample of a table's keys that is used to explain why an include finds nothing. `ids` limits the store's
 * slots that are examined. It is higher than `keys`, because some slots hold no visible row.
 * docs/contributors/QUERIES.md quotes the value of `keys`.
 */
const limits = { keys: 100, ids: 1_000, keyBytes: 4_096 } as const;
const allRows = parseQuery({});

/**
 * Explains why one join of the `include` parameter finds no related rows. It observes the foreign key of each row in a
 * response, and afterwards gives hints.
 */
export class Mismatch {
  /** Whether this join (one item of the `include` parameter) has found at least one related row for the response. */
  hasFound = false;
  readonly #include: PlannedInclude<Source>;
  readonly #parent: Source;
  /**
   * An example foreign key, from which the hints about an empty join are made. It is the first one in the response that
   * has a usable value in every field, and holds the JSON of each field.
   */
  #values: readonly string[] | undefined;
  /**
   * The join's foreign-key fields that were found in some row, even with the value null. Only rows without a usable
   * foreign key are checked. If no row has a usable one, a field that is absent from this set may be misspelled.
   */
  readonly #present = new Set<Path>();
  #arrayField: string | undefined;

  constructor(include: PlannedInclude<Source>, parent: Source) {
    this.#include = include;
    this.#parent = parent;
  }

  /**
   * Records the foreign key of `parent`, a row to which the include joins related rows, so that hints can later explain
   * an empty join. `values` is that foreign key, or undefined if the row has no usable one.
   */
  see(parent: Document | undefined, values: readonly string[] | undefined): void {
    this.#values ??= values;
    if (values !== undefined || parent === undefined) return;
    for (const path of this.#include.link.parentFields) {
      const reached = path.throughItems(path.reach(parent));
      if (reached.at !== missing) this.#present.add(path);
      if (passedKindOf(reached) === 'arrays') this.#arrayField ??= path.name;
    }
  }

  /**
   * Returns hints on why the join can never match, such as a misspelled field. It gives no hint if the related rows
   * simply do not exist. The hints are based on samples of the two tables, which have only rows that the client may
   * read.
   */
  *hints(deadline: Deadline): Steps<Hint[]> {
    const { name, link, source, where } = this.#include;
    const hint = (field: string, reason: string): Hint => ({
      code: 'include_unmatched',
      field,
      message: `The include ${shown(name)} ${reason}`,
    });
    if (this.#arrayField !== undefined) {
      const reason = `finds nothing where ${shown(this.#arrayField)} leads to an array. A path such as "items.0.sku" names one item.`;
      return [hint(this.#arrayField, reason)];
    }
    if (this.hasFound) return [];
    function* sample({ table, view }: Source, fields: readonly CheckedField[]): Steps<Hint[]> {
      return fields.length === 0 ? [] : yield* hintsFor(table, view.ask(allRows), fields, deadline);
    }
    const within = ({ name: table }: Source, found: Hint): Hint => ({
      ...found,
      ...hint(found.field, `has found nothing. In table "${table}": ${found.message}`),
    });
    const values = this.#values;
    if (values === undefined) {
      const absent = link.parentFields.filter((path) => !this.#present.has(path)).map((path) => needing(path.name));
      return (yield* sample(this.#parent, absent)).map((found) => within(this.#parent, found));
    }
    const hints = (yield* sample(source, where?.fields ?? [])).map((found) => within(source, found));
    if (link.by === 'key') {
      const reason = keyMismatch(this.#include, values[0]!);
      return reason === undefined ? hints : [hint(link.parentFields[0]!.name, reason), ...hints];
    }
    const equal = attempt(() => Filter.equal(link.childFields, values).typed(source.types))?.fields ?? [];
    // Each value is wrapped in `$eq`, so that an object is not mistaken for operators.
    const fields = equal.map((field) => ({ ...field, json: `{"$eq":${field.json}}`, mayBeUnset: true }));
    for (const found of yield* sample(source, fields)) {
      const { name: field } = link.parentFields[link.names.indexOf(found.field)]!;
      const reason = `has found nothing: ${shown(field)} is of another kind than ${shown(found.field)} in the examined rows of table "${source.name}". Store both alike, since 7 does not equal "7".`;
      if (found.code === 'field_unknown') hints.push(within(source, found));
      else if (found.code !== 'conditions_joined') hints.push(hint(field, reason));
    }
    return hints;
  }
}

/**
 * Returns a hint if the joined table has composite keys, but the join does not name their parts correctly. Otherwise
 * returns undefined. It checks a sample of the table's keys, and stops at the first that fits, so it is cheap for a
 * correct join. `value` is the JSON of an example foreign key's first field.
 */
function keyMismatch({ link: { names }, source }: PlannedInclude<Source>, value: string): string | undefined {
  const { table, view } = source;
  // Skip the check if the store cannot list its keys. Also skip it if the whole key comes from one field (`names` is
  // empty) that holds an object or its JSON text, because that object may have all parts of the key.
  if (!table.store.isOrdered || (names.length === 0 && /^"?\s*\{/.test(value))) return undefined;
  const fits = (parts: readonly string[]): boolean =>
    names.length === 0 ? parts.length === 1 && !table.keys.areBytes : names.every((name) => parts.includes(name));
  const rows = table.store.rows!;
  const nowMs = table.clock.nowMs();
  let keys = 0;
  let ids = 0;
  let example: readonly string[] | undefined;
  for (const id of idsOf(rows, view)) {
    if (keys === limits.keys || ids++ === limits.ids) break;
    const key = rowOf(rows, view, id, nowMs)?.keyText;
    if (key === undefined) continue;
    if (key.length > limits.keyBytes) return undefined;
    const { key: text } = JSON.parse(`{${table.format.key.members(key)}}`) as { key: string };
    if (!text.startsWith('{') || !isValid(documentOf(text))) return undefined;
    const parts = membersOf(text).map(([part]) => part);
    if (fits(parts)) return undefined;
    example ??= parts;
    keys += 1;
  }
  if (example === undefined) return undefined;
  const cure = table.keys.areBytes ? `Set the table's keyFormat, and name` : 'Name';
  return `has found nothing: the examined keys of table "${table.name}" have parts, such as ${example.slice(0, 20).map(shown).join(', ')}. ${cure} each part in "key", as in {"PART_OF_KEY":"PARENT_FIELD"}.`;
}
