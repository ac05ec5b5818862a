import { JsonReader } from './json/text.ts';

/**
 * Either an object, as a map of its members, or the JSON text of any value. If a name occurs twice, the last one
 * counts, as in `JSON.parse`.
 */
type Tree = Map<string, Tree> | string;

/**
 * Applies a JSON merge patch (RFC 7396). Both texts must be valid JSON of a limited depth. The members that the patch
 * does not name keep their text and their order, and new ones come last.
 */
export function mergePatch(target: string, patch: string): string {
  const changes = treeOf(new JsonReader(patch), true);
  return merged(treeOf(new JsonReader(target), changes), changes, 'null');
}

/** A new value for a field, which may be `null`. Without `json`, the field is removed. */
export interface FieldSetting {
  readonly path: readonly string[];
  readonly json?: string | undefined;
}

/** Sets or removes members. All else stays as in a merge patch. */
export function withMembers(target: string, settings: readonly FieldSetting[]): string {
  const add = (tree: Tree | undefined, { path: [name, ...path], json = '' }: FieldSetting): Tree => {
    if (name === undefined) return json;
    const members = typeof tree === 'object' ? tree : new Map<string, Tree>();
    return members.set(name, add(members.get(name), { path, json }));
  };
  const changes = settings.reduce<Tree>(add, new Map());
  return merged(treeOf(new JsonReader(target), changes), changes, '');
}

/**
 * Parses the reader's next JSON value into a `Tree`. An object becomes a map of its members only if `guide` has an
 * object at the same path. Every other value stays JSON text. If `guide` is true, all objects become maps.
 */
function treeOf(reader: JsonReader, guide: Tree | true | undefined): Tree {
  if (reader.first !== '{' || guide === undefined || typeof guide === 'string') return reader.value();
  return new Map(
    reader.map(() => {
      const name = reader.name();
      return [name, treeOf(reader, guide === true || guide.get(name))];
    }),
  );
}

/** `removal` is the text by which the patch removes a member. */
function merged(target: Tree | undefined, patch: Tree, removal: string): string {
  if (typeof patch === 'string') return patch;
  const members = typeof target === 'object' ? target : new Map<string, Tree>();
  for (const [name, change] of patch) {
    if (change === removal) members.delete(name);
    else members.set(name, merged(members.get(name), change, removal));
  }
  return `{${[...members].map(([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`;
}
