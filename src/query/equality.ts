import { Constant } from '../formats/documents/constant.ts';
import { Recent } from '../runtime/recent.ts';
import { isLimit, parseQuery, type Query, type QueryTexts } from './query.ts';

/** A query for the rows in which one field equals a number or a text, such as `{"email":"a@example.com"}`. */
export interface Equality {
  /** A query for the same field with the constant 0. It is parsed only once, and is used to check rights and hints. */
  readonly like: Query;
  /** The sort text of the constant, by which an index finds it. */
  readonly point: string;
}

/** Matches a filter with one field, and a short integer or a text without escapes. */
const oneEquality = /^\{"(\w+(?:\.\w+)*)":(0|-?[1-9]\d{0,14}|"[ !#-[\]-\ud7ff]*")\}$/;
const filterLengthMax = 500;
const fieldsMax = 100;
const parsed = new Recent<Query>(fieldsMax);

/** Returns the query as an equality, or undefined if it has any other form. Only `parseQuery` reports faults. */
export function equalityOf(texts: QueryTexts): Equality | undefined {
  const { where, limit = 1, group, sort, fields, after, prefix, count, include } = texts;
  if (count || (group ?? sort ?? fields ?? after ?? prefix ?? include) !== undefined) return undefined;
  if (where === undefined || where.length > filterLengthMax || !isLimit(limit)) return undefined;
  const match = oneEquality.exec(where);
  const constant = match && new Constant(match[2]!);
  if (!constant?.isPlain) return undefined;
  const name = match![1]!;
  let like = parsed.get(name);
  if (like === undefined) {
    like = parseQuery({ where: `{"${name}":0}` });
    // The cache key is the parsed field's name. `name` is a slice of the client's text, and would keep it all in
    // memory.
    parsed.set(like.filter.fields[0]!.path.name, like, 1);
  }
  return { like, point: constant.text };
}
