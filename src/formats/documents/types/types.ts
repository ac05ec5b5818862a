import { BitacoraError, orError } from '../../../runtime/errors.ts';
import type { Format } from '../../format.ts';
import { Path, shown } from '../path.ts';
import { FieldType, isTypeName, type TypeName, typeChoices } from './field-type.ts';

/** The setting `types` of a table. */
export type TypeList = Readonly<Record<string, TypeName>>;

/** The types of a table's fields, by their paths. */
export type FieldTypes = ReadonlyMap<string, FieldType>;

export const typesMax = 200;

/** Returns why a table cannot have these types, or undefined if it can. */
export function typesProblem(list: Readonly<Record<string, unknown>>): string | undefined {
  const entries = Object.entries(list);
  if (entries.length > typesMax) return `a table may have up to ${typesMax} types`;
  for (const [field, type] of entries) {
    const path = orError(() => Path.of(field));
    if (path instanceof BitacoraError) return path.detail.replace(/^The (.*)\.$/s, 'the $1');
    if (/\p{Cc}/u.test(field)) return `the field ${shown(field)} has a control character`;
    if (isTypeName(type)) continue;
    return String(type).startsWith('decimal(')
      ? `the type of ${shown(field)} must be like "decimal(12,2)", with 1 to 38 digits in all and no more after the point. In YAML, put it in quotes`
      : `the type of ${shown(field)} must be one of ${typeChoices}`;
  }
  return undefined;
}

/**
 * Returns a format whose documents have these types. It does not modify `format`, because several tables may share that
 * object.
 */
export function withTypes(format: Format, list: TypeList = {}): Format {
  const types: FieldTypes = new Map(Object.entries(list).map(([field, name]) => [field, new FieldType(name)]));
  if (types.size === 0) return format;
  // A spread does not copy the methods of a class, so they are bound and copied here.
  const prototype = Object.getPrototypeOf(format) as object;
  const methods = (prototype === Object.prototype ? [] : Object.getOwnPropertyNames(prototype)).map((name) => {
    const member: unknown = Reflect.get(format, name);
    return [name, typeof member === 'function' ? member.bind(format) : member];
  });
  return { ...Object.fromEntries(methods), ...format, types };
}

export function typeListOf(types: FieldTypes | undefined): TypeList | undefined {
  return types && Object.fromEntries([...types].map(([field, { name }]) => [field, name]));
}

/**
 * Returns a text that lists the types of these paths, or undefined if none has a type. Snapshots and peers compare this
 * text to detect different types.
 */
export function typesText(types: FieldTypes | undefined, paths: readonly Path[]): string | undefined {
  const typed = paths.flatMap((path) => {
    const type = path.typeIn(types);
    return type === undefined ? [] : `${JSON.stringify(path.name)}: ${type.name}`;
  });
  return typed.length === 0 ? undefined : [...new Set(typed)].join(', ');
}
