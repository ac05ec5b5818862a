import { invalid, Path, shown } from '../formats/documents/path.ts';
import { Projection } from '../formats/documents/projection.ts';
import { documentOf, isValid } from '../formats/json/bytes.ts';
import { membersOf } from '../formats/json/text.ts';
import { Filter } from './filter.ts';
import { Order } from './order.ts';

/** Limits for the joins (*includes*) of one request. docs/INCLUDES.md explains them. */
export const includeLimits = {
  textBytes: 65_536,
  count: 16,
  depth: 2,
  fields: 8,
  limit: 1_000,
  nameLength: 100,
} as const;

/**
 * A join condition. It says which rows of another table, the children, belong to a row of the queried table, the
 * parent.
 */
export interface Link {
  readonly table: string;
  /**
   * How a join finds rows in the joined table. With `key`, it builds a key from fields of the queried row, and looks up
   * one row. With `on`, it finds all rows whose join fields equal those of the queried row.
   */
  readonly by: 'key' | 'on';
  readonly parentFields: readonly Path[];
  /**
   * The joined table's side of the join condition: the names of its fields, or of the parts of its key. In
   * `on: { order_id: 'id' }`, that is `order_id`. The list is empty for `key: 'customer_id'`, where one field of the
   * queried row supplies the whole key.
   */
  readonly names: readonly string[];
  /**
   * The fields of the joined table that a one-to-many join compares, such as `order_id` in `on: { order_id: 'id' }`.
   * The list is empty for a join by key.
   */
  readonly childFields: readonly Path[];
}

/**
 * Describes a join with another table. It is one member of a request's `include`, or of a table's setting `relations`.
 */
export interface Include {
  readonly name: string;
  /**
   * The table to join, and the join condition. If it is undefined, both come from the entry in the table's setting
   * `relations` that has this include's name.
   */
  readonly link?: Link | undefined;
  readonly where?: Filter | undefined;
  readonly fields?: Projection | undefined;
  readonly order?: Order | undefined;
  readonly limit?: number | undefined;
  readonly include?: readonly Include[] | undefined;
}

const members = ['table', 'key', 'on', 'where', 'fields', 'sort', 'limit', 'include'];
const example = '{"customer":{"table":"customers","key":"customer_id"}}';
export const tooDeep = `Includes may be nested ${includeLimits.depth} levels deep, with those that relations have.`;
export const tooMany = `A request may have up to ${includeLimits.count} includes, with the nested ones.`;

/**
 * Parses a request's parameter `include`, which lists the joins with other tables. Throws `parameter_invalid`. The text
 * has one of three forms:
 * - names of configured joins, separated by commas, such as `customer,lines`;
 * - a JSON array of such names;
 * - a JSON object that maps each name to the options of its join.
 */
export function parseIncludes(text: string): readonly Include[] {
  if (Buffer.byteLength(text) > includeLimits.textBytes) {
    throw invalid(`"include" may have up to ${includeLimits.textBytes} bytes.`);
  }
  if (!/^\s*[[{]/.test(text)) return named(text.split(','));
  if (!isValid(documentOf(text))) throw invalid(`"include" is not JSON. Write one like ${example}.`);
  return includesIn(text.trim(), 1);
}

function includesIn(json: string, depth: number): readonly Include[] {
  if (depth > includeLimits.depth) throw invalid(tooDeep);
  if (json.startsWith('[')) return named(namesIn(json, '"include"'));
  if (!json.startsWith('{')) throw invalid(`"include" must be an array of names, or an object such as ${example}.`);
  const all = uniqueMembers(json, '"include"');
  if (all.size > includeLimits.count) throw invalid(tooMany);
  return [...all].map(([name, member]) => includeOf(checkedName(name), member, depth));
}

/**
 * Turns the names of configured joins into `Include` objects. The name `lines.product` means the join `product` nested
 * in the join `lines`.
 */
function named(names: readonly string[]): readonly Include[] {
  if (names.length > includeLimits.count) throw invalid(tooMany);
  const inner = new Map<string, string[]>();
  for (const each of names) {
    const [first, second, ...deeper] = each.trim().split('.').map(checkedName);
    if (deeper.length > 0) throw invalid(tooDeep);
    const known = inner.get(first!) ?? [];
    inner.set(first!, second === undefined || known.includes(second) ? known : [...known, second]);
  }
  return [...inner].map(([name, list]) => ({ name, include: list.map((each) => ({ name: each })) }));
}

function includeOf(name: string, json: string, depth: number): Include {
  const place = `The include ${shown(name)}`;
  if (!json.startsWith('{')) throw invalid(`${place} must be an object. Write {} for the relation of this name.`);
  const texts = uniqueMembers(json, place, members);
  const read = <T>(member: string, parse: (text: string) => T): T | undefined =>
    texts.has(member) ? parse(texts.get(member)!) : undefined;
  return {
    name,
    link: linkOf(texts, place),
    where: read('where', (text) => Filter.parse(text).fixedFor(place)),
    fields: read('fields', (text) => new Projection(namesIn(text, `${place}: "fields"`))),
    order: read('sort', (text) => new Order(namesIn(text, `${place}: "sort"`))),
    limit: read('limit', (text) => {
      const limit: unknown = JSON.parse(text);
      if (typeof limit === 'number' && Number.isInteger(limit) && limit >= 1 && limit <= includeLimits.limit) {
        return limit;
      }
      throw invalid(`${place}: "limit" must be a whole number from 1 to ${includeLimits.limit}.`);
    }),
    include: read('include', (text) => includesIn(text, depth + 1)),
  };
}

function linkOf(texts: ReadonlyMap<string, string>, place: string): Link | undefined {
  const tableJson = texts.get('table');
  const key = texts.get('key');
  const on = texts.get('on');
  if (tableJson === undefined && key === undefined && on === undefined) return undefined;
  if (!tableJson?.startsWith('"')) throw invalid(`${place} needs "table", the name of the table to include.`);
  if ((key === undefined) === (on === undefined)) {
    throw invalid(`${place} needs either "key", for one row, or "on", for a list of rows.`);
  }
  const [table, by, json] = [JSON.parse(tableJson) as string, key === undefined ? 'on' : 'key', (key ?? on)!] as const;
  if (by === 'key' && json.startsWith('"')) {
    return { table, by, parentFields: [Path.of(JSON.parse(json) as string)], names: [], childFields: [] };
  }
  const pairs = json.startsWith('{') ? uniqueMembers(json, `${place}: "${by}"`) : new Map<string, string>();
  const fields = [...pairs.values()];
  if (pairs.size === 0 || pairs.size > includeLimits.fields || !fields.every((field) => field.startsWith('"'))) {
    const form =
      by === 'key' ? 'a field, or an object such as {"PART_OF_KEY":"FIELD"}' : 'an object such as {"order_id":"id"}';
    throw invalid(`${place}: "${by}" must be ${form}, with 1 to ${includeLimits.fields} members.`);
  }
  const names = [...pairs.keys()];
  const parentFields = fields.map((field) => Path.of(JSON.parse(field) as string));
  return { table, by, parentFields, names, childFields: by === 'on' ? names.map((name) => Path.of(name)) : [] };
}

function namesIn(json: string, place: string): readonly string[] {
  const names: unknown = JSON.parse(json);
  if (Array.isArray(names) && names.every((name) => typeof name === 'string')) return names;
  throw invalid(`${place} must be an array of names.`);
}

/**
 * Maps the name of each member of an object to its JSON. Throws `parameter_invalid` if a name occurs twice, or if
 * `known` is given and lacks the name.
 */
export function uniqueMembers(json: string, place: string, known?: readonly string[]): ReadonlyMap<string, string> {
  const texts = new Map<string, string>();
  for (const [name, member] of membersOf(json)) {
    if (known?.includes(name) === false) {
      throw invalid(`${place} has no member ${shown(name)}. Known members: ${known.join(', ')}.`);
    }
    if (texts.has(name)) throw invalid(`${place} has ${shown(name)} twice.`);
    texts.set(name, member);
  }
  return texts;
}

/** Returns the name, or throws `parameter_invalid`. A valid name needs no escapes in JSON. */
function checkedName(name: string): string {
  if (name.length <= includeLimits.nameLength && /^[\p{L}\p{M}\p{N}_-]+$/u.test(name)) return name;
  throw invalid(
    `${shown(name)} cannot name an include. Use up to ${includeLimits.nameLength} letters, digits, _ and -.`,
  );
}
