import { isPlainObject, refuseOption, type Where, whereJson } from '../query/javascript.ts';

const example = "such as ['customer', 'lines'] or { lines: { limit: 5 } }";
/** Limits the nesting of includes, only to stop endless recursion on a circular object. A node allows fewer levels. */
const levelsMax = 8;

/**
 * Encodes the parameter `include` of `queryIncluding`. Throws a `TypeError` for anything that JSON would drop or
 * change. The node checks the rest.
 */
export function includeText(include: unknown): string {
  // The node would misread a name with a comma or a brace as a list or as JSON.
  const odd = isNames(include) ? include.find((name) => /^\s*$|[,{]/.test(name)) : undefined;
  if (odd !== undefined) {
    throw new TypeError(`include has ${JSON.stringify(odd)}. Give one name in each item, ${example}`);
  }
  return isNames(include) ? include.join(',') || '{}' : includeJson(include, 'include', 1);
}

/** Throws a `TypeError` if the caller has passed the option `include`. */
export function refuseInclude(method: string, options: unknown): void {
  refuseOption(method, options, 'include', 'it returns bytes. Use query, or get of the web client');
}

function includeJson(include: unknown, path: string, level: number): string {
  if (level > levelsMax) throw new TypeError('include is nested too deep, or contains itself');
  if (isNames(include)) return JSON.stringify(include);
  return objectJson(include, path, (name, join) =>
    objectJson(join, `${path}.${name}`, (member, value) => {
      const place = `${path}.${name}.${member}`;
      if (member === 'include') return includeJson(value, place, level + 1);
      // `whereJson` refuses undefined members. Dropping one from `where`, `on` or `key` would match other rows than the
      // caller meant.
      if (member === 'where' || isPlainObject(value)) return whereJson(value as Where, place);
      if (typeof value === 'string' || Number.isFinite(value) || isNames(value)) return JSON.stringify(value);
      throw new TypeError(`${place} must be a name, an array of names, a number or an object`);
    }),
  );
}

/** Encodes a plain object as JSON, with `jsonOf` for each member. Members that are undefined are left out. */
function objectJson(object: unknown, path: string, jsonOf: (name: string, member: unknown) => string): string {
  if (!isPlainObject(object)) throw new TypeError(`${path} has the wrong form. Write include ${example}`);
  const members = Object.entries(object).filter(([, member]) => member !== undefined);
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${jsonOf(name, member)}`)}}`;
}

function isNames(value: unknown): value is readonly string[] {
  return Array.isArray(value) && Array.from(value).every((name) => typeof name === 'string');
}
