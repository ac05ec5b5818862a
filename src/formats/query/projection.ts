import { getOrAdd } from '../../runtime/maps.ts';
import { documentInText, documentOf } from '../json/bytes.ts';
import { JsonReader } from '../json/text.ts';
import { invalid, Path } from './path.ts';

const fieldsMax = 200;

/** The members of an object to keep, each whole (true) or in parts. A member may have several parts of a path in its name. */
class Kept {
  readonly #paths: readonly (readonly string[])[];
  /** It is filled only for objects that a value has, because a path of 16 parts can be split in 32,768 ways. */
  #members: Map<string, Kept | true> | undefined;

  constructor(paths: readonly (readonly string[])[]) {
    this.#paths = paths;
  }

  get(name: string): Kept | true | undefined {
    this.#members ??= this.#split();
    return this.#members.get(name);
  }

  #split(): Map<string, Kept | true> {
    const rests = new Map<string, (readonly string[])[]>();
    for (const parts of this.#paths)
      for (let end = 1; end <= parts.length; end += 1)
        getOrAdd(rests, parts.slice(0, end).join('.'), () => []).push(parts.slice(end));
    return new Map([...rests].map(([name, all]) => [name, all.some(({ length }) => length === 0) || new Kept(all)]));
  }
}

/** Cuts JSON down to some fields. */
export class Projection {
  readonly names: readonly string[];
  readonly #kept: Kept;
  readonly #isQueried: boolean;

  /** With `isQueried`, queries on the fields find in the result what they find in the whole JSON. Throws `parameter_invalid`. */
  constructor(names: readonly string[], { isQueried = false } = {}) {
    if (names.length > fieldsMax) throw invalid(`"fields" may have up to ${fieldsMax} fields.`);
    this.names = names;
    this.#isQueried = isQueried;
    this.#kept = new Kept(names.map((name) => Path.of(name).parts));
  }

  /** `json` must be valid. The result is an object with the members in their order. `isTyped`: as in `Document`. */
  of(json: string, isTyped = false): string {
    const inner = isTyped ? jsonInText(json) : undefined;
    const reader = new JsonReader(inner ?? json);
    return reader.first === '{' ? this.#cut(reader, this.#kept, isTyped && inner === undefined)! : '{}';
  }

  /** Reads the next value. undefined: nothing of it is left. */
  #cut(reader: JsonReader, kept: Kept | true | undefined, opensTexts: boolean): string | undefined {
    const { first } = reader;
    if (typeof kept !== 'object' || (first !== '[' && first !== '{')) {
      const value = reader.value();
      const inner = opensTexts && typeof kept === 'object' ? jsonInText(value) : undefined;
      return inner !== undefined ? this.#cut(new JsonReader(inner), kept, false) : kept === true ? value : undefined;
    }
    if (first === '[') {
      const items = reader.map(() => this.#cut(reader, kept, opensTexts && reader.first !== '"'));
      const left = items.filter((item) => item !== undefined);
      // An item without the field sorts as null, and so does an array without items.
      return `[${this.#isQueried && left.length > 0 ? items.map((item) => item ?? 'null') : left}]`;
    }
    let dropped: Set<string> | undefined;
    const members = reader.map(() => {
      const name = reader.name();
      const wanted = dropped?.has(name) ? undefined : kept.get(name);
      const left = this.#cut(reader, wanted, opensTexts);
      // Queries see only the first member of a name, so a second one must not take its place.
      if (this.#isQueried && wanted !== undefined && left === undefined) dropped = (dropped ?? new Set()).add(name);
      return left && `${JSON.stringify(name)}:${left}`;
    });
    return `{${members.filter((member) => member !== undefined)}}`;
  }
}

function jsonInText(json: string): string | undefined {
  return json.startsWith('"') ? documentInText(documentOf(json, true), 0)?.bytes.toString() : undefined;
}
