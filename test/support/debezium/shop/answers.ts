// Asks PostgreSQL what a question should return.
import { literal } from '../changes.ts';
import type { Postgres } from '../postgres.ts';
import type { Question } from './questions.ts';
import type { Include, Selection } from './relations.ts';
import { shown, tables } from './tables.ts';

export type Row = Record<string, unknown>;

export interface Entry {
  readonly value: Row;
  readonly included: Row;
  /** In alphabetical order. */
  readonly cut: readonly string[];
}

export type Answer = readonly Entry[];

/** A row as the SQL below returns it. */
interface Found {
  readonly row: Row;
  readonly included?: Readonly<Record<string, Found | List | null>>;
}

interface List {
  readonly rows: readonly Found[];
  /** The number of rows without the limit. */
  readonly count: number;
}

const defaultLimit = 100;
const comparisons: Readonly<Record<string, string>> = {
  $eq: '=',
  $ne: 'IS DISTINCT FROM',
  $gt: '>',
  $gte: '>=',
  $lt: '<',
  $lte: '<=',
};
const pathTypes: Readonly<Record<string, string>> = { weight: 'integer', giftFor: 'uuid' };

function field(alias: string, path: string): string {
  const [column, member] = path.split('.');
  return member === undefined ? `${alias}.${column}` : `(${alias}.${column}->>'${member}')::${pathTypes[member]}`;
}

/** `FROM` and `WHERE`. The table's alias is `t` and its depth. */
function source({ table, where = {}, key, on = {} }: Include, depth: number): string {
  const alias = `t${depth}`;
  const pairs = typeof key === 'string' ? { [tables[table].key[0]!]: key } : (key ?? on);
  const joins = Object.entries(pairs).map(
    ([own, parents]) => `${field(alias, own)} = ${field(`t${depth - 1}`, parents)}`,
  );
  const filters = Object.entries(where).flatMap(([path, conditions]) =>
    Object.entries(conditions).map(([operator, constant]) =>
      Array.isArray(constant)
        ? `${field(alias, path)} IN (${constant.map(literal)})`
        : `${field(alias, path)} ${comparisons[operator]} ${literal(constant as string | null)}`,
    ),
  );
  return `FROM ${table} ${alias} WHERE ${[...joins, ...filters].join(' AND ')}`;
}

/** A node sorts `NULL` first, and breaks ties by the bytes of the keys, which Debezium writes as JSON. */
function order({ table, sort = [] }: Selection, alias: string): string {
  const terms = sort.map((name) =>
    name.startsWith('-') ? `${alias}.${name.slice(1)} DESC NULLS LAST` : `${alias}.${name} NULLS FIRST`,
  );
  const keyJson = `(SELECT to_json(k)::text FROM (SELECT ${tables[table].key.map((name) => `${alias}.${name}`)}) k)`;
  return `ORDER BY ${[...terms, `${keyJson} COLLATE "C"`]}`;
}

function found({ table, fields, include }: Selection, depth: number): string {
  const { columns } = tables[table];
  const members = (fields ?? Object.keys(columns)).map(
    (name) => `'${name}', ${shown(`t${depth}.${name}`, columns[name]!.type)}`,
  );
  const included = Object.entries(include ?? {}).map(([name, each]) =>
    each.on
      ? `'${name}', ${list(each, depth + 1)}`
      : `'${name}', (SELECT ${found(each, depth + 1)} ${source(each, depth + 1)})`,
  );
  return `json_build_object('row', json_build_object(${members})${include ? `, 'included', json_build_object(${included})` : ''})`;
}

function list(selection: Selection, depth: number): string {
  const alias = `t${depth}`;
  const page = `SELECT * ${source(selection, depth)} ${order(selection, alias)} LIMIT ${selection.limit ?? defaultLimit}`;
  const rows = `SELECT coalesce(json_agg(${found(selection, depth)} ${order(selection, alias)}), '[]') FROM (${page}) ${alias}`;
  return `json_build_object('rows', (${rows}), 'count', (SELECT count(*) ${source(selection, depth)}))`;
}

/** Gives the includes the shape of a response, and adds the paths of lists that were cut to `cut`. */
function includedOf({ included }: Found, prefix: string, cut: string[]): Row {
  const bare = (each: Found, path: string): Row =>
    each.included ? { ...each.row, $included: includedOf(each, `${path}.`, cut) } : each.row;
  const members = Object.entries(included!).map(([name, each]) => {
    if (each === null || 'row' in each) return [name, each && bare(each, prefix + name)];
    if (each.count > each.rows.length) cut.push(prefix + name);
    return [name, each.rows.map((row, i) => bare(row, `${prefix}${name}.${i}`))];
  });
  return Object.fromEntries(members);
}

export async function answersOf(postgres: Postgres, questions: readonly Question[]): Promise<Answer[]> {
  // As jsonb, an answer is one line.
  const lines = await postgres.sql(questions.map(({ meaning }) => `SELECT ${list(meaning, 0)}::jsonb;`).join('\n'));
  return lines.map((line) =>
    (JSON.parse(line) as List).rows.map((each) => {
      const cut: string[] = [];
      return { value: each.row, included: includedOf(each, '', cut), cut: cut.sort() };
    }),
  );
}
