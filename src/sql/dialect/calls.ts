import { unsupported } from '../sql-error.ts';
import { type Call, remote, remoteSet } from './fallback.ts';
import { comparable } from './keys.ts';
import { natives } from './natives.ts';
import { printed } from './printing.ts';
import type { Translation } from './translation.ts';
import type { Node } from './tree.ts';
import {
  type Field,
  freshName,
  identifier,
  type Part,
  type Session,
  separated,
  textTypes,
  typeName,
  type Value,
} from './value.ts';

/**
 * The OIDs of the collations C and POSIX. They sort like the default collation, but treat only ASCII characters as
 * letters.
 */
export const asciiCollations: readonly number[] = [950, 951];

function nativeOrRemote(signature: string, call: Call): Value {
  // Let PostgreSQL compute a call with a constant NULL argument. DuckDB may lose the type of an expression that it
  // folds to NULL.
  if (call.args.some((arg) => arg.constant === null)) return call.slow(call.args);
  const result = natives.get(signature)?.(call, ...call.args.map((arg) => arg.sql)) ?? call.slow(call.args);
  return typeof result === 'string' ? { type: call.type, sql: `(${result})` } : result;
}

/** Casts a value to `type`. With `isByText`, the value is printed as text, and that text is parsed as the new type. */
export function cast(session: Session, value: Value, type: string, isByText = false): Value {
  if (value.type === type || (textTypes.includes(value.type) && (type === 'text' || type === 'varchar'))) {
    return relabelled(value, type);
  }
  if (isByText && (type === 'text' || type === 'varchar') && !value.remote) {
    return { type, sql: printed(session, value) };
  }
  const slow = ([arg]: readonly Value[]) => remote(session, type, [arg!, `::${typeName(type)}`]);
  return nativeOrRemote(`${isByText ? '::' : ''}${type}(${value.type})`, { session, type, args: [value], slow });
}

/**
 * Prepares values for a comparison in DuckDB. Returns an SQL expression for each value, such that applying the operator
 * to the first expression and any other gives PostgreSQL's result. Returns undefined if the operator is not a
 * comparison, or DuckDB cannot compare these values.
 */
export function comparisonKeys(
  translation: Translation,
  operator: number,
  values: readonly Value[],
): string[] | undefined {
  const { name } = translation.definitions.operator(operator);
  if (!/^(=|<>|<=?|>=?)$/.test(name)) return undefined;
  const hasInstant = values.some((value) => value.type === 'timestamptz');
  return comparable(hasInstant ? values.map((value) => cast(translation.session, value, 'timestamptz')) : values, name);
}

/** Translates an operator applied to `args`. `node`, if given, supplies the result's type and the collation. */
export function operate(translation: Translation, operator: number, args: readonly Value[], node?: Node): Value {
  const { name, functionOid } = translation.definitions.operator(operator);
  const keys = comparisonKeys(translation, operator, args);
  if (keys) return { type: 'bool', sql: `(${keys.join(` ${name} `)})` };
  const type = node?.kind === 'OPEXPR' ? translation.typeOf(node) : 'bool';
  const { session } = translation;
  if (name === '||' && type === 'text' && args.some((arg) => arg.type !== 'text')) {
    const texts = args.map(
      (arg) => cast(session, arg, 'text', /^(int\d|numeric|float8|uuid|date)$/.test(arg.type)).sql,
    );
    return { type, sql: `(${texts.join(' || ')})` };
  }
  return callFunction(translation, functionOid, { type, args, node, operator: name });
}

interface Invocation {
  readonly type: string;
  readonly args: readonly Value[];
  readonly node: Node | undefined;
  /** The operator that the function implements. */
  readonly operator?: string;
  /**
   * Set if the caller wants all rows of the function as an array. `declared` has the columns that the statement
   * declares for the rows.
   */
  readonly set?: { readonly declared: readonly Field[] };
}

export function callFunction(
  translation: Translation,
  oid: number,
  { type, args, node, operator, set }: Invocation,
): Value {
  const { session } = translation;
  const { name, schema, argumentTypes, volatility, outputs } = translation.callable(oid);
  if (name === 'pg_typeof' && args[0]!.type.endsWith('record')) {
    throw unsupported('pg_typeof of a row', 'Ask for the type of a column.');
  }
  const nodes = node?.kind === 'FUNCEXPR' ? node.list('args') : [];
  const isAscii = asciiCollations.includes(node?.number('inputcollid') ?? 0);
  const argument = (value: Value, index: number): Part[] => [
    node?.has('funcvariadic') && index === args.length - 1 ? 'variadic ' : '',
    nodes[index]?.kind === 'NAMEDARGEXPR' ? `${identifier(nodes[index].name('name'))} => ` : '',
    value,
    isAscii && textTypes.includes(value.type) ? ' collate "C"' : '',
  ];
  const slow = (values: readonly Value[]): Value => {
    const items = values.map(argument);
    const parts = operator
      ? [...items.slice(0, -1).flat(), ` operator(pg_catalog.${operator}) `, ...items.at(-1)!]
      : [`${identifier(schema)}.${identifier(name)}(`, ...separated(items), ')'];
    if (!set) return remote(session, type, parts, volatility === 'v');
    if (set.declared.length > 0) {
      const columns = set.declared.map((field) => `${identifier(field.name)} ${field.sql}`);
      return remoteSet(session, type, [...parts, ` as (${columns.join(', ')})`], set.declared);
    }
    const fields = outputs.map(([output, outputType]) => ({ name: output, type: outputType, sql: '' }));
    return remoteSet(session, type, parts, type === 'record' ? fields : undefined);
  };
  const mayBeNative =
    !isAscii && args.length === argumentTypes.length && nodes.every((arg) => arg.kind !== 'NAMEDARGEXPR');
  const signature = mayBeNative && schema === 'pg_catalog' ? `${operator ?? name}(${argumentTypes.join()})` : '';
  const result = nativeOrRemote(signature, { session, type: set ? `_${type}` : type, args, slow });
  // DuckDB may compute identical expressions only once. A unique SQL comment keeps each call of a volatile function
  // distinct.
  return volatility === 'v' ? { ...result, sql: `(${result.sql} /* ${freshName('c')} */)` } : result;
}

/** Gives a value another type with the same representation, as from varchar to text. */
export function relabelled(value: Value, type: string): Value {
  if (value.type === type) return value;
  return { ...value, type, remote: value.remote && ['(', ...value.remote, `)::${typeName(type)}`] };
}
