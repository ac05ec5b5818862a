import { Path, shown } from '../../formats/documents/path.ts';
import { type Document, documentOf, missing } from '../../formats/json/bytes.ts';
import { addRepeatedPaths } from '../../formats/json/repeated-names.ts';
import { type Expr, neededBy, type Test } from '../expr.ts';
import type { Query } from '../query.ts';
import { isValueField } from '../undecoded.ts';
import type { Hint } from './field-check.ts';

const noFields = documentOf('{}');
/** The formats whose values are usually JSON that an application has written, in which a name may repeat. */
const jsonFormats: readonly string[] = ['auto', 'json', 'padded-json', 'gzip'];
/** The search for repeated names never pauses, and a small sample of compressed values may be huge when decoded. */
const repeatBytesMax = 256 * 1024;

const producerAdvice = 'Most JSON parsers read the last. Have the producer write each name once.';
export const repeatAdvice = `${producerAdvice} If all values are plain JSON, without compression, padding or a schema, you can instead set "valueFormat: json-last" for the table (--value-format json-last).`;

/** Lists the fields that the query filters, sorts or groups by. */
export function comparedPaths({ filter, grouping, order }: Query): Path[] {
  const paths: Path[] = [];
  for (const { path } of filter.fields) paths.push(path);
  if (grouping !== undefined) paths.push(...grouping.paths);
  else for (const { path } of order.fields) paths.push(path);
  return paths;
}

/** Whether a path leads to the field or into it. `field` has no numbers of items. */
export function leadsThrough({ name }: Path, field: string): boolean {
  return [name, name.replace(/\.\d+(?=\.|$)/g, '')].some((each) => `${each}.`.startsWith(`${field}.`));
}

/**
 * Lists the fields that a query uses, but that a match need not have: those of its sort, of its `fields`, of
 * an `$or`, and of conditions such as `$ne`. Groups report their own idle fields.
 */
export function optionalPaths({ filter, grouping, order, fields }: Query): Path[] {
  const { expr } = filter;
  // A shortcut for the most frequent query: one condition that requires its field, so that no field is optional.
  const hasOneField = filter.fields.length === 1 && order.fields.length === 0 && fields === undefined;
  if (hasOneField && isNeeded(expr) && expr.path === filter.fields[0]!.path) return [];
  const paths = new Map<string, Path>();
  for (const { path } of filter.fields) paths.set(path.name, path);
  if (grouping === undefined) for (const { path } of order.fields) paths.set(path.name, path);
  for (const name of fields?.names ?? []) paths.set(name, Path.of(name));
  for (const each of neededBy(expr)) if (isNeeded(each)) paths.delete(each.path.name);
  if (paths.size === 0) return [];
  return [...paths.values()].filter((path) => isValueField(path) || (path.readsKey && path.parts.length > 2));
}

/** Whether the expression is a test that fails for every row that lacks the tested field. */
function isNeeded(expr: Expr): expr is Test {
  return expr.op === 'test' && !expr.visit(noFields, missing, false);
}

/** Lists the fields of values that a query compares or returns. */
export function usedPaths(query: Query): Path[] {
  const paths = comparedPaths(query);
  for (const name of query.fields?.names ?? []) paths.push(Path.of(name));
  return paths.every(isValueField) ? paths : paths.filter(isValueField);
}

/** Returns a hint for each path of the key that the client has put in `fields`. Only records have their keys there. */
export function keyFieldHints({ texts, fields }: Query): Hint[] {
  if (texts.fields === undefined || fields === undefined) return [];
  return fields.names
    .filter((name) => Path.of(name).readsKey)
    .map((field) => ({
      code: 'field_unknown',
      field,
      message: `"fields" looks for ${shown(field)} only in values. Read the key from the member "key" of each entry.`,
      suggestions: [],
    }));
}

/** Returns a hint for each name that the query uses and that an object in the sample has twice. */
export function repeatHints(query: Query, valueFormat: string, sample: Iterable<Document>): Hint[] {
  const used = usedPaths(query);
  if (used.length === 0 || !jsonFormats.includes(valueFormat)) return [];
  const repeated = new Set<string>();
  let bytes = 0;
  for (const document of sample) {
    bytes += document.end - document.start;
    if (bytes > repeatBytesMax) break;
    addRepeatedPaths(document, repeated);
  }
  const advice = valueFormat === 'json' || valueFormat === 'auto' ? repeatAdvice : producerAdvice;
  return [...repeated]
    .filter((field) => used.some((path) => leadsThrough(path, field)))
    .map((field) => ({
      code: 'name_repeated',
      field,
      message: `Some values have ${shown(field)} twice, and queries read the first. ${advice}`,
    }));
}
