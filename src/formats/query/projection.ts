import { itemsOf, membersOf } from '../json-text.ts';
import { invalid, Path } from './path.ts';

const fieldsMax = 200;

/** The members to keep, each whole (true) or in parts. */
type Kept = Map<string, Kept | true>;

/** Cuts JSON down to some fields. */
export class Projection {
  readonly names: readonly string[];
  readonly #kept: Kept = new Map();

  /** Throws `parameter_invalid`. */
  constructor(names: readonly string[]) {
    if (names.length > fieldsMax) throw invalid(`"fields" may have up to ${fieldsMax} fields.`);
    this.names = names;
    for (const name of names) keep(this.#kept, new Path(name).parts);
  }

  /** `json` must be valid. The result is an object with the members in their order. */
  of(json: string): string {
    const value = json.trim();
    return value.startsWith('{') ? cut(value, this.#kept)! : '{}';
  }
}

function keep(kept: Kept, [name, ...rest]: readonly string[]): void {
  const inner = rest.length === 0 ? true : (kept.get(name!) ?? new Map());
  kept.set(name!, inner);
  if (inner !== true) keep(inner, rest);
}

/** undefined: the value has no fields. */
function cut(json: string, kept: Kept): string | undefined {
  if (json.startsWith('[')) return `[${itemsOf(json).flatMap((item) => cut(item, kept) ?? [])}]`;
  if (!json.startsWith('{')) return undefined;
  const members = membersOf(json).flatMap(([name, value]) => {
    const inner = kept.get(name);
    const left = inner === true ? value : inner && cut(value, inner);
    return left === undefined ? [] : `${JSON.stringify(name)}:${left}`;
  });
  return `{${members}}`;
}
