import { isSameJson } from '../../formats/json/same-json.ts';
import { compact, membersOf } from '../../formats/json/text.ts';

/** The two texts are JSON. One is undefined if the field is missing on that side. */
export interface FieldChange {
  readonly name: string;
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** Objects are compared member by member down to this depth, and as a whole below it. */
const depthMax = 4;
/**
 * The name of each nested field repeats its object's path. An object counts as one field if those names would be more
 * than this many times as long as its own name and values.
 */
const growthMax = 32;

/** Returns the fields in which two JSON objects differ. */
export function differences(before: string, after: string, path = '', depth = 1): FieldChange[] {
  const old = new Map(membersOf(before));
  const own = new Map(membersOf(after));
  return [...new Set([...own.keys(), ...old.keys()])].flatMap((member) => {
    const was = old.get(member);
    const is = own.get(member);
    if (was === is) return [];
    const name = path + member;
    if (depth < depthMax && was?.startsWith('{') && is?.startsWith('{')) {
      // V8 copies the parts of a joined text only when its characters are read, so these names cost little so far.
      const inner = differences(was, is, `${name}.`, depth + 1);
      const namesLength = inner.reduce((sum, field) => sum + field.name.length, 0);
      if (namesLength <= growthMax * (name.length + was.length + is.length)) return inner;
    }
    return isSameJson(was, is) ? [] : { name, before: was && compact(was), after: is && compact(is) };
  });
}
