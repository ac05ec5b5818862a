import { membersOf } from './json/text.ts';

/**
 * Applies a JSON merge patch (RFC 7396). Both texts must be valid JSON of a limited depth. The members that the patch does not name keep
 * their text and their order, and new ones come last.
 */
export function mergePatch(target: string, patch: string): string {
  return merged(target.trim(), patch.trim());
}

function merged(target: string, patch: string): string {
  if (!patch.startsWith('{')) return patch;
  const members = new Map(target.startsWith('{') ? membersOf(target) : []);
  // If a name comes twice, the last one counts, as in `JSON.parse`.
  for (const [name, change] of new Map(membersOf(patch))) {
    if (change === 'null') members.delete(name);
    else members.set(name, merged(members.get(name) ?? '', change));
  }
  return `{${[...members].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`;
}
