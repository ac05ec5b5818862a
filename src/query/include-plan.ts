import { invalid, shown } from '../formats/documents/path.ts';
import type { FieldTypes } from '../formats/documents/types/types.ts';
import { checkKept, type Keep } from '../formats/kept/kept-fields.ts';
import { BitacoraError } from '../runtime/errors.ts';
import { Filter, withSameKinds } from './filter.ts';
import { type Include, includeLimits, type Link, parseIncludes, tooDeep, tooMany } from './include.ts';
import { checkKeptQuery } from './kept-query.ts';
import type { Order } from './order.ts';

/** The setting `relations` of a table. */
export class Relations {
  /**
   * The JSON of a table's setting `relations`, which defines named joins with other tables. It is undefined if the
   * table has no such setting.
   */
  readonly json: string | undefined;
  readonly all: readonly Include[];

  /** Throws `parameter_invalid`. */
  constructor(json?: string) {
    this.json = json;
    this.all = json === undefined ? [] : parseIncludes(json);
    const loose = this.all.find(({ link }) => link === undefined);
    if (loose !== undefined) throw invalid(`The relation ${shown(loose.name)} needs "table", and "key" or "on".`);
  }
}

/**
 * The properties of a table that are needed to check and plan a join (an *include*) with it. They may come from an open
 * table or from its settings alone.
 */
export interface Includable {
  readonly name: string;
  readonly relations: Relations;
  readonly keep: Keep | undefined;
  readonly types?: FieldTypes | undefined;
  readonly hasRecords: boolean;
  /** The open table, which knows whether its indexes are built. It is absent if only settings are being checked. */
  readonly table?: { readonly indexes: { readonly all: readonly { name: string; isBuilt: boolean }[] } | undefined };
  /** The fields of each index. */
  indexes(): readonly (readonly string[])[];
}

/**
 * A join (*include*) that is ready to run: it has been merged with its entry in the setting `relations`, and its table
 * has been found.
 */
export interface PlannedInclude<T> extends Omit<Include, 'link' | 'include'> {
  readonly link: Link;
  readonly source: T;
  /** For a join with `on`, the fields of the included table's index that is used to find the matching rows. */
  readonly index: readonly string[] | undefined;
  readonly include: readonly PlannedInclude<T>[];
}

/**
 * Plans the joins (*includes*) of a request on the table `parent`. It looks up each join's definition, table and index.
 * Throws `parameter_invalid`, `index_missing`, or any error of `find`.
 */
export function planIncludes<T extends Includable>(
  includes: readonly Include[],
  parent: T,
  find: (table: string) => T,
): readonly PlannedInclude<T>[] {
  let count = 0;
  const plan = (given: Include, from: T, depth: number): PlannedInclude<T> => {
    if (depth > includeLimits.depth) throw invalid(tooDeep);
    count += 1;
    if (count > includeLimits.count) throw invalid(tooMany);
    const {
      name,
      link,
      where,
      fields,
      order,
      limit,
      include = [],
    } = given.link ? given : mergedWithRelation(given, from);
    const source = find(link!.table);
    checkLink(name, link!, from, source);
    if (link!.by === 'key' && (order !== undefined || limit !== undefined)) {
      throw invalid(`The include ${shown(name)} has one row, so leave "sort" and "limit" out.`);
    }
    checkKeptQuery(source.keep, { filter: where, order, fields });
    const index = link!.by === 'on' ? indexFor(name, link!, source, order) : undefined;
    const inner = include.map((each) => plan(each, source, depth + 1));
    return {
      name,
      link: link!,
      source,
      index,
      where: where?.typed(source.types),
      fields,
      order,
      limit,
      include: inner,
    };
  };
  return includes.map((include) => plan(include, parent, 1));
}

/**
 * Throws `parameter_invalid` unless every join (*include*) of a view lists the `fields` that it returns. A client of
 * the view gets the joined rows without having any right to their table, so a view must never expose those rows whole.
 */
export function checkHaveFields(plan: readonly PlannedInclude<unknown>[]): void {
  for (const { name, fields, include } of plan) {
    if (fields === undefined) throw invalid(`The relation ${shown(name)} needs "fields" before a view can include it.`);
    checkHaveFields(include);
  }
}

/** Returns the plan as a view runs it. See `withSameKinds`. */
export function narrowedForView<T extends Includable>(plan: readonly PlannedInclude<T>[]): PlannedInclude<T>[] {
  return plan.map((each) => ({
    ...each,
    where: each.where && Filter.parse(withSameKinds(each.where.json)).typed(each.source.types),
    include: narrowedForView(each.include),
  }));
}

function mergedWithRelation(given: Include, { name: table, relations }: Includable): Include {
  const relation = relations.all.find(({ name }) => name === given.name);
  if (relation !== undefined) return merged(relation, given);
  const known = relations.all.map(({ name }) => name).join(', ') || 'none';
  throw invalid(
    `Table "${table}" has no relation ${shown(given.name)}; it has: ${known}. Add it to "relations" in the table's settings, or give the include "table", and "key" or "on".`,
  );
}

/**
 * Merges a join that a request asks for (`given`) with the join of the same name in the table's setting `relations`.
 * Rows must pass the filters of both, and the nested joins of both are kept. For other options, the request wins. If
 * the request names its own table and join condition (`link`), the relation is ignored.
 */
function merged(relation: Include, given: Include): Include {
  if (given.link !== undefined) return given;
  const inner = new Map(relation.include?.map((each) => [each.name, each]));
  for (const each of given.include ?? []) {
    const known = inner.get(each.name);
    inner.set(each.name, known === undefined ? each : merged(known, each));
  }
  return {
    name: given.name,
    link: relation.link,
    where: relation.where && given.where ? Filter.both(relation.where, given.where) : (given.where ?? relation.where),
    fields: given.fields ?? relation.fields,
    order: given.order ?? relation.order,
    limit: given.limit ?? relation.limit,
    include: [...inner.values()],
  };
}

function checkLink(name: string, { by, parentFields, names }: Link, parent: Includable, source: Includable): void {
  const refuse = (why: string): Error =>
    invalid(`The include ${shown(name)} cannot use table "${source.name}": ${why}`);
  if (source.hasRecords) throw refuse('it has records as rows, and keeps only the newest of them. Query it by itself.');
  checkKept(
    parent.keep,
    parentFields.map((path) => path.name),
  );
  if (by === 'on') checkKept(source.keep, names);
}

/**
 * Chooses the index of `source` with which a one-to-many join finds its rows. The index must begin with the join
 * fields, `names`. Throws `index_missing` if there is none. Built indexes are preferred. The best index continues with
 * the first sort field, because the join can then stop at its limit.
 */
function indexFor(name: string, { names }: Link, source: Includable, order: Order | undefined): readonly string[] {
  const fitting = source
    .indexes()
    .filter((fields) => names.every((each) => fields.includes(each) && fields.indexOf(each) < names.length));
  const sortedBy = order?.fields[0]?.path.name;
  const built = fitting.filter((fields) =>
    source.table?.indexes?.all.some((each) => each.isBuilt && each.name === fields.join()),
  );
  const usable = built.length > 0 ? built : fitting;
  const index = usable.find((fields) => fields[names.length] === sortedBy) ?? usable[0];
  if (index !== undefined) return index;
  const wanted = sortedBy === undefined || names.includes(sortedBy) ? names : [...names, sortedBy];
  const listed = wanted.length === 1 ? wanted[0] : `[${wanted.join(', ')}]`;
  const detail = `The include ${shown(name)} needs an index. Add "indexes: [${listed}]" to the settings of table "${source.name}", or set INDEXES=${source.name}:${wanted.join('+')}.`;
  throw new BitacoraError('index_missing', detail);
}
