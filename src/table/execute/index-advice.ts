import type { Clause } from '../../query/expr.ts';
import { indexesMax, indexFieldsMax } from '../../query/index-list.ts';
import type { Query } from '../../query/query.ts';
import { plural } from '../../runtime/with-commas.ts';
import type { FieldIndex } from '../index/field-index.ts';

/** An index that would help a query. */
export interface WantedIndex {
  /** The fields that the filter compares for equality. Their order in the index does not matter. */
  readonly fixed: readonly string[];
  /** The index's last field, if any: the one that the query sorts by, or restricts to a range. */
  readonly last: string | undefined;
}

export interface IndexAdvice {
  /** The fields of each index that the table lacks. */
  readonly add: readonly (readonly string[])[];
  /** One or two sentences for users. */
  readonly advice: string;
}

/**
 * Returns the indexes that together would help the query. That is usually one, but may be none, or one for each branch
 * of an `$or`. `fillsPage` says whether the matches fill a page. An index in sort order helps only then, because the
 * walk can stop early.
 */
export function wantedIndexes({ filter, grouping, order }: Query, fillsPage = true): readonly WantedIndex[] {
  const sortedBy = grouping === undefined && fillsPage ? order.fields[0]?.path.name : undefined;
  const wanted = wantedFor(filter, sortedBy);
  if (wanted.length > 0 && wanted.length <= indexesMax) return wanted;
  return sortedBy === undefined || !mayBeIndexed(sortedBy) ? [] : [{ fixed: [], last: sortedBy }];
}

function wantedFor({ conditions, alternatives }: Clause, sortedBy?: string): WantedIndex[] {
  const usable = conditions.filter(({ path }) => mayBeIndexed(path.name));
  const names = [...new Set(usable.flatMap(({ path, points }) => (points === undefined ? [] : [path.name])))];
  const fixed = names.slice(0, indexFieldsMax - 1);
  const last = [sortedBy, ...usable.map(({ path }) => path.name)].find(
    (name) => name !== undefined && mayBeIndexed(name) && !fixed.includes(name),
  );
  if (usable.length > 0) return [{ fixed, last }];
  for (const clauses of alternatives) {
    const parts = clauses.map((each) => wantedFor(each));
    if (parts.some(({ length }) => length === 0)) continue;
    return [...new Map(parts.flat().map((each) => [JSON.stringify(fieldsOf(each)), each])).values()];
  }
  return [];
}

/** Whether an index can have this field. In a list of indexes, a leading minus would be taken for a direction. */
function mayBeIndexed(name: string): boolean {
  return !name.startsWith('-');
}

function fieldsOf({ fixed, last }: WantedIndex): readonly string[] {
  return last === undefined ? fixed : [...fixed, last];
}

function serves({ paths }: FieldIndex, { fixed, last }: WantedIndex): boolean {
  const first = paths.slice(0, fixed.length).map(({ name }) => name);
  return fixed.every((name) => first.includes(name)) && (last === undefined || paths[fixed.length]?.name === last);
}

/** Returns advice on a slow query, given the indexes that the table has now. */
export function indexAdvice(wanted: readonly WantedIndex[], indexes: readonly FieldIndex[]): IndexAdvice {
  const narrow = 'Narrow it with an indexed field or a prefix, or raise READ_TIMEOUT_MS.';
  if (wanted.length === 0) return { add: [], advice: `No index helps this query. ${narrow}` };
  const serving = wanted.map((each) => indexes.filter((index) => serves(index, each)));
  const add = wanted.filter((_, i) => serving[i]!.length === 0).map(fieldsOf);
  if (add.length > 0) {
    const what = `${plural(add.length, 'index')} ${add.map(listed).join(' and ')}`;
    const fitsVariable = add.flat().every((name) => /^[^,+:[\]\s]+$/.test(name));
    const variable = fitsVariable ? `, or ${add.map((fields) => fields.join('+'))} to INDEXES` : '';
    const room = indexes.length + add.length > indexesMax ? ` A table may have ${indexesMax}, so remove another.` : '';
    return { add, advice: `Add the ${what} to the table's indexes${variable}.${room}` };
  }
  const present = serving.map((some) => some.find(({ isBuilt }) => isBuilt) ?? some[0]!);
  const index = present.find(({ isBuilt }) => !isBuilt) ?? present[0]!;
  const name = listed(index.paths.map((path) => path.name));
  if (index.isBuilt) return { add, advice: `The table has the index ${name}, and no other helps more. ${narrow}` };
  const state = index.failure === undefined ? 'is being built: try again later' : `was given up: ${index.failure}`;
  return { add, advice: `The index ${name} ${state}.` };
}

/** Writes a list of fields as a configuration file takes it. */
function listed(fields: readonly string[]): string {
  return `[${fields.map((name) => (/^[\p{L}_$][\p{L}\d_$.-]*$/u.test(name) ? name : JSON.stringify(name))).join(', ')}]`;
}
