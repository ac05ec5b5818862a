import type { Hop } from '../paths/path.ts';
import type { SqlFault } from '../sql-error.ts';
import type { Settings } from '../statement.ts';

export interface Digits {
  readonly precision: number;
  readonly scale: number;
}

/**
 * An expression in DuckDB's SQL that stands for an expression of PostgreSQL. An array is a list, a row is a struct, and
 * a value of a type that DuckDB lacks is held as PostgreSQL's text for it.
 */
export interface Value {
  /** The type's name in `pg_type`. The name of an array type is `_` and the name of its element's type. */
  readonly type: string;
  /** The expression's SQL, which needs no parentheses around it. */
  readonly sql: string;
  /**
   * The precision and scale, if this value has PostgreSQL's type numeric and DuckDB holds it as a DECIMAL. If this is
   * unset, DuckDB holds a numeric as text. Numerics inside arrays and rows are always held as text.
   */
  readonly digits?: Digits | undefined;
  /**
   * SQL that prints this DECIMAL as PostgreSQL would. A DECIMAL has a fixed scale, whereas each numeric in PostgreSQL
   * has its own, as in 1.5 and 1.50. So this is set if printing the DECIMAL itself could give the wrong number of
   * trailing zeros.
   */
  readonly spelling?: string | undefined;
  /** The dividend and the divisor, if the value is the quotient of two DECIMALs. */
  readonly quotient?: readonly [Value, Value] | undefined;
  /** The json value from which this jsonb is cast. DuckDB's operators read it instead of the jsonb. */
  readonly json?: Value | undefined;
  /** If the value is a table's `json` column, this maps each `pathKey` to the column that has that path's cells. */
  readonly paths?: ReadonlyMap<string, string> | undefined;
  /** If the value is a part of another json value, a further operator can follow all hops from there at once. */
  readonly origin?: { readonly whole: Value; readonly hops: readonly Hop[] } | undefined;
  /** The fields of a row, or of the rows in an array. */
  readonly fields?: readonly Field[] | undefined;
  /** The text of the value, if it is the same in all rows. */
  readonly constant?: string | null | undefined;
  /**
   * Set if DuckDB has to call PostgreSQL to compute this value. It holds the expression in PostgreSQL's SQL.
   * An enclosing expression that also needs PostgreSQL can embed it, so that one call computes both.
   */
  readonly remote?: readonly Part[] | undefined;
}

export interface Field extends Value {
  readonly name: string;
}

/** A fragment of an expression in PostgreSQL's SQL: either literal SQL, or a value to insert there. */
export type Part = string | Value;

export interface Session {
  readonly settings: Settings;
  /** The session's time zone as DuckDB names it. It is undefined if DuckDB does not know the zone. */
  readonly zone: string | undefined;
  /** Maps the names of time zones in lower case to DuckDB's names. */
  readonly zones: ReadonlyMap<string, string>;
}

const duckTypes: Readonly<Record<string, string>> = {
  bool: 'boolean',
  int2: 'smallint',
  int4: 'integer',
  int8: 'bigint',
  float4: 'float',
  float8: 'double',
  uuid: 'uuid',
  bytea: 'blob',
  date: 'date',
  time: 'time',
  timestamp: 'timestamp',
  timestamptz: 'timestamptz',
  interval: 'interval',
};

export const integerTypes: readonly string[] = ['int2', 'int4', 'int8'];
export const textTypes: readonly string[] = ['text', 'varchar', 'name'];

/**
 * Returns the type of an array's elements, or undefined for other types. `box[]` is treated as plain text, because its
 * elements are not separated by commas.
 */
export function elementType(type: string): string | undefined {
  return type.startsWith('_') && type !== '_box' ? type.slice(1) : undefined;
}

export function duckType(type: string): string {
  const element = elementType(type);
  return element ? `${duckType(element)}[]` : (duckTypes[type] ?? 'varchar');
}

/** Quotes a text for both DuckDB and PostgreSQL. */
export function quoted(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Returns the type's name in PostgreSQL's SQL. */
export function typeName(type: string): string {
  return `pg_catalog.${identifier(type)}`;
}

/** Returns a value that is computed by `sql`, and has the type, digits and fields of `like`. */
export function at(like: Omit<Value, 'sql'>, sql: string): Value {
  const fields = like.fields?.map((field, index) => ({ ...at(field, `(${sql}).f${index}`), name: field.name }));
  return { type: like.type, sql, digits: like.digits, fields };
}

export function elementAt(array: Value, sql: string): Value {
  return at({ type: elementType(array.type)!, fields: array.fields }, sql);
}

export function struct(sqls: readonly string[], prefix = 'f'): string {
  return `struct_pack(${sqls.map((sql, index) => `${prefix}${index} := ${sql}`).join(', ') || 'empty := 0'})`;
}

let nameCount = 0;

/** Returns a name that no other part of a statement has. */
export function freshName(prefix: string): string {
  nameCount += 1;
  return `${prefix}${nameCount.toString(36)}_`;
}

export function hasVolatile({ sql }: Pick<Value, 'sql'>): boolean {
  return /random\(|volatile\(/.test(sql);
}

export function isSimple(value: Value): boolean {
  return value.constant !== undefined || /^[\w.]+$/.test(value.sql);
}

/**
 * Returns SQL that evaluates each value once and binds it to a variable, so that `body` can use it several times. The
 * body must not contain a subquery.
 */
export function bind(values: readonly Value[], body: (...values: Value[]) => string): string {
  if (values.every(isSimple)) return `(${body(...values)})`;
  const bound = values.map((value) => (value.constant === undefined ? at(value, freshName('v')) : value));
  const varying = (list: readonly Value[]) => list.flatMap(({ constant, sql }) => (constant === undefined ? sql : []));
  return `invoke(lambda ${varying(bound).join(', ')}: ${body(...bound)}, ${varying(values).join(', ')})`;
}

/**
 * Returns SQL in which `body` can use the expression `sql` several times, while DuckDB computes it once. The body must
 * hold no subquery.
 */
export function bindSql(sql: string, body: (sql: string) => string): string {
  return bind([{ type: '', sql }], (value) => body(value.sql));
}

export function mapList(list: string, body: (element: string) => string): string {
  const name = freshName('v');
  return `list_transform(${list}, lambda ${name}: ${body(name)})`;
}

/**
 * Returns SQL that reduces a list of booleans to the result of ANY or ALL. The result is NULL if no item decides it and
 * an item is NULL.
 */
export function quantified(list: string, isAny: boolean): string {
  return bindSql(
    list,
    (tests) =>
      `case when list_contains(${tests}, ${isAny}) then ${isAny} when list_count(${tests}) = len(${tests}) then ${!isAny} end`,
  );
}

/** Encodes a fault as a DuckDB error message, from which `sqlErrorOf` decodes it again. */
export function faultMessage(fault: SqlFault): string {
  return `fault ${JSON.stringify(fault)}`;
}

export function separated(items: readonly (readonly Part[] | Part)[]): Part[] {
  return items.flatMap((item, index) => (index === 0 ? item : [', ', item].flat()));
}
