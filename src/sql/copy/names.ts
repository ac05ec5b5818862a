/** The longest name that PostgreSQL keeps whole. It cuts longer names, also in statements. */
const nameBytesMax = 63;
const systemColumns: readonly string[] = ['tableoid', 'cmax', 'xmax', 'cmin', 'xmin', 'ctid'];

/**
 * Maps each field to its column name. Invalid characters are replaced, and long names are cut. If the name is then
 * empty or taken, it gets a numeric suffix, as in `xmin_1`.
 */
export function columnNames(fields: readonly string[], ownNames: readonly string[]): Map<string, string> {
  const taken = new Set(['', ...systemColumns, ...ownNames]);
  const names = new Map<string, string>();
  const isValid = (field: string): boolean => cut(field, nameBytesMax) === field && !taken.has(field);
  for (const field of fields.filter(isValid)) names.set(field, field);
  for (const name of names.keys()) taken.add(name);
  // The fields are sorted, so that a column's name does not depend on which row came first.
  for (const field of fields.filter((each) => !names.has(each)).sort()) {
    let name = cut(field, nameBytesMax);
    for (let i = 1; taken.has(name); i += 1) name = `${cut(field, nameBytesMax - `_${i}`.length)}_${i}`;
    names.set(field, name);
    taken.add(name);
  }
  return names;
}

function cut(field: string, bytesMax: number): string {
  const text = field.slice(0, nameBytesMax + 1).replace(/[\0\p{Surrogate}]/gu, '\ufffd');
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytesMax)).read);
}
