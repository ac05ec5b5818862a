import { shown } from '../../formats/documents/path.ts';
import type { TypeName } from '../../formats/documents/types/field-type.ts';
import { flagsOf } from '../../query/hints/type-remedy.ts';
import type { Contents, TableShape } from '../copy/shape.ts';
import type { Advice } from '../notice.ts';
import { quoted } from '../routing/names.ts';

/** A field that needs a type. */
export interface Need {
  readonly contents: Contents;
  readonly field: string;
  readonly type: TypeName;
}

/**
 * Returns the `causes`, followed by sentences that say how to give the fields their types. `shapes` are all tables of
 * the statement. The flags come last and have no full stop, so that they can be copied. The advice has a remedy only
 * if it has flags, which reveal the same.
 */
export function typeAdvice(causes: readonly string[], needs: readonly Need[], shapes: readonly TableShape[]): Advice {
  const untyped = needs.filter(({ contents, field, type }) => typeOf(contents, field) !== type);
  const added = [
    ...new Set(untyped.map(({ field, type }) => `${/^[\w.]+$/.test(field) ? field : shown(field)}: ${type}`)),
  ];
  const step = `In the settings of the table, add { ${added.join(', ')} } to "types".`;
  const reason = [...causes, step, 'A value that does not fit its type is then NULL.'].join(' ');
  if (needs.some(({ contents }) => contents.table === undefined)) return { message: reason };
  const types = shapes.flatMap(({ contents }) => {
    if (contents?.table === undefined) return [];
    const own = needs.filter((need) => need.contents === contents).map(({ field, type }) => [field, type] as const);
    const all = new Map([...Object.entries(contents.types), ...own]);
    return [...all].map(([field, type]) => ({ table: contents.table!, field, type }));
  });
  const remedy = { types, reason };
  const flags = flagsOf(remedy);
  return flags === undefined ? { message: reason } : { message: `${reason} With a broker, use: ${flags}`, remedy };
}

export function typeOf({ types }: Contents, field: string): TypeName | undefined {
  return Object.hasOwn(types, field) ? types[field] : undefined;
}

/** Says in words what the values of a field with this type are, such as `numbers`. */
export function valuesOf(type: TypeName): string {
  if (/^(decimal|integer)/.test(type)) return 'numbers';
  return /^(date|time|epoch)/.test(type) ? 'times' : `${type}s`;
}

/** Returns the SQL that reads a member of a JSON column as text, such as `"address"->>'city'`. */
export function memberSql(column: string, steps: readonly string[]): string {
  const texts = steps.map((step, i) => `${i === steps.length - 1 ? '->>' : '->'}'${step.replaceAll("'", "''")}'`);
  return quoted(column) + (texts.join('') || ` #>> '{}'`);
}

/**
 * Returns the type that the field needs, or undefined if its values suggest none, or it has a type already.
 * `unsampled` is the type for a field so rare that the sample has none of its values.
 */
export function neededType(
  contents: Contents,
  path: string,
  wantsTime: boolean,
  unsampled?: TypeName,
): TypeName | undefined {
  if (typeOf(contents, path) !== undefined) return undefined;
  if (contents.looks.textsOf(path)?.example === undefined) return unsampled;
  const look = contents.looks.of(path);
  return look === 'localSpelling' ? undefined : look?.startsWith('epoch') && !wantsTime ? 'number' : look;
}
