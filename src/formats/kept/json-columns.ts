import { isObject } from '../avro/type.ts';
import { attempt } from '../codec.ts';
import { documentOf, isValid } from '../json/bytes.ts';
import { itemsOf, membersOf, withoutSpace } from '../json/text.ts';

// Debezium writes a JSON column as text, and names its type in the schema: that of Connect's JSON, of Avro, or a JSON Schema.

type Schema = Readonly<Record<string, unknown>>;

const jsonName = 'io.debezium.data.Json';
/** The row, and an array of such columns. */
const levelsAbove = 2;

/** Returns the names of the columns that hold JSON, or an array of JSON. See `columnSchemas`. */
export function jsonColumnsOf(schema: unknown, others: readonly unknown[], hasEvents: boolean): ReadonlySet<string> {
  const columns = [...columnSchemas(schema, others, hasEvents)];
  return new Set(columns.filter(([, type]) => holdsJson(type)).map(([name]) => name));
}

/**
 * Returns the schema of each column. `others` are the schemas that `schema` refers to. With `hasEvents`, it may be that of a change
 * event, and then the columns are those of its row.
 */
export function columnSchemas(schema: unknown, others: readonly unknown[], hasEvents: boolean): Map<string, unknown> {
  const fields = fieldsOf(schema);
  const isEvent =
    hasEvents && fields.has('op') && fields.has('after') && fieldsOf(defined(fields.get('source'), others)).size > 0;
  // Avro defines the row once, and names it after that.
  const row = isEvent ? [fields.get('after'), fields.get('before')].map((each) => defined(each, others)) : [schema];
  return row.map(fieldsOf).find(({ size }) => size > 0) ?? new Map();
}

/** An optional type is a union with null. */
function present(type: unknown): unknown {
  const union = isObject(type) ? type.oneOf : type;
  if (!Array.isArray(union)) return type;
  const others = union.filter((each) => each !== 'null' && each?.type !== 'null');
  return others.length === 1 ? others[0] : undefined;
}

/** Returns the definition of a type that may be optional, or only named. */
export function defined(given: unknown, others: readonly unknown[]): unknown {
  const type = present(given);
  if (typeof type !== 'string') return type;
  return others.find((each) => isObject(each) && (each.name === type || `${each.namespace}.${each.name}` === type));
}

function fieldsOf(given: unknown): Map<string, unknown> {
  const type = present(given);
  if (!isObject(type)) return new Map();
  if (isObject(type.properties)) return new Map(Object.entries(type.properties));
  const fields: Schema[] = Array.isArray(type.fields) ? type.fields.filter(isObject) : [];
  return new Map(
    fields.map((each) => (type.type === 'struct' ? [String(each.field), each] : [String(each.name), each.type])),
  );
}

export function holdsJson(given: unknown, mayBeArray = true): boolean {
  const type = present(given);
  if (!isObject(type)) return false;
  if (type.type === 'array') return mayBeArray && holdsJson(type.items, false);
  return [type.name, type['connect.name'], type.title].includes(jsonName);
}

/** The JSON that the value of such a column holds. Text that is no JSON, or is nested too deeply, stays text. */
export function openedColumn(json: string): string {
  if (json.startsWith('[')) return `[${itemsOf(json).map(openedText)}]`;
  return openedText(json);
}

function openedText(json: string): string {
  const text = json.startsWith('"') ? attempt(() => JSON.parse(json) as string) : undefined;
  // UTF-8 has no bytes for half of a surrogate pair.
  if (text === undefined || (json.includes('\\u') && /\p{Surrogate}/u.test(text))) return json;
  return isValid(documentOf(text), levelsAbove) ? withoutSpace(text) : json;
}

export function withOpenedColumns(row: string, columns: ReadonlySet<string>): string {
  if (columns.size === 0 || !row.startsWith('{')) return row;
  const members = membersOf(row).map(
    ([name, json]) => `${JSON.stringify(name)}:${columns.has(name) ? openedColumn(json) : json}`,
  );
  return `{${members.join()}}`;
}
