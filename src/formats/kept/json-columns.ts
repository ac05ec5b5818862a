import { isObject } from '../avro/type.ts';
import { attempt } from '../codec.ts';
import { areEventFields } from '../connect/change-events.ts';
import { documentOf, isValid } from '../json/bytes.ts';
import { itemsOf, membersOf, withoutSpace } from '../json/text.ts';

// Finds JSON columns. Debezium writes them as text, and names their type in the schema, which may be Connect's own,
// Avro or a JSON Schema.

type Schema = Readonly<Record<string, unknown>>;

const jsonName = 'io.debezium.data.Json';
/**
 * A JSON column's content may lie two levels deep: in the row's object, and in an array for a column such as
 * PostgreSQL's `json[]`. These levels count toward the limit on how deeply a row's JSON may be nested.
 */
const levelsAbove = 2;

/**
 * Returns the names of the columns that hold JSON, or an array of JSON. `others` are the schemas that `schema` refers
 * to. If `hasEvents` is set and `schema` describes a change event, the columns are those of the event's row.
 */
export function jsonColumnsOf(schema: unknown, others: readonly unknown[], hasEvents: boolean): ReadonlySet<string> {
  const columns = [...columnSchemas(schema, others, hasEvents)];
  return new Set(columns.filter(([, type]) => holdsJson(type)).map(([name]) => name));
}

/**
 * Returns the schema of each column. `others` are the schemas that `schema` refers to. If `hasEvents` is set and
 * `schema` describes a change event, the columns are those of the event's row.
 */
export function columnSchemas(schema: unknown, others: readonly unknown[], hasEvents: boolean): Map<string, unknown> {
  const fields = fieldsOf(schema);
  const hasSource = fieldsOf(defined(fields.get('source'), others)).size > 0;
  const isEvent =
    hasEvents && ((fields.has('op') && fields.has('after') && hasSource) || areEventFields([...fields.keys()]));
  // Avro defines the row's type only once, in `before` or `after`. The other field refers to it by name.
  const row = isEvent ? [fields.get('after'), fields.get('before')].map((each) => defined(each, others)) : [schema];
  return row.map(fieldsOf).find(({ size }) => size > 0) ?? (hasSource ? new Map() : fields);
}

/** Unwraps an optional type, which is a union with null. Returns undefined for a union of several other types. */
function present(type: unknown): unknown {
  const union = isObject(type) ? type.oneOf : type;
  if (!Array.isArray(union)) return type;
  const others = union.filter((each) => each !== 'null' && each?.type !== 'null');
  return others.length === 1 ? others[0] : undefined;
}

/**
 * Resolves a type to its definition: unwraps a union with null, and looks up a type's name in `others`. Returns
 * undefined if the name is not there.
 */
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

/**
 * Unwraps a JSON column: returns the JSON that its string holds. A string that is not JSON, or is nested too deeply,
 * stays a string.
 */
export function openedColumn(json: string): string {
  if (json.startsWith('[')) return `[${itemsOf(json).map(openedText)}]`;
  return openedText(json);
}

function openedText(json: string): string {
  const text = json.startsWith('"') ? attempt(() => JSON.parse(json) as string) : undefined;
  // A column with a lone surrogate stays a quoted string. Unwrapping it would remove that character's escape, and UTF-8
  // cannot encode the character itself.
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
