import { documentInText, documentOf, openBrace } from '../json/bytes.ts';
import { JsonReader, valueEnd } from '../json/text.ts';
import { invalid, Path } from './path.ts';
import { unshared } from './unshared.ts';

const fieldsMax = 200;
/**
 * A result is copied if its input is longer than this and more than twice as long as the result. A slice would keep the
 * whole input in memory.
 */
const sharedLengthMax = 4_096;
const noNames: readonly string[] = [];

/** Reduces a JSON object to a list of fields. */
export class Projection {
  readonly names: readonly string[];
  /**
   * Maps each wanted path, such as `a.b`, to true, and each of its prefixes (`a`) to false. It is a flat map instead of
   * a tree, because a member's name may itself contain dots.
   */
  readonly #kept = new Map<string, boolean>();
  readonly #isQueried: boolean;
  readonly #within: Projection | undefined;
  /**
   * The wanted field names, indexed by their length, for the fast path `#cutWithoutEscapes`. It is undefined if a name
   * has a dot.
   */
  readonly #byLength: string[][] | undefined;

  /**
   * `names` lists the fields to keep. Set `isQueried` if the result will be queried: filters and sorts on the kept
   * fields then give the same answers as on the whole JSON. `within` is another projection that is applied first.
   * Throws `parameter_invalid`.
   */
  constructor(
    names: readonly string[],
    { isQueried = false, within }: { isQueried?: boolean; within?: Projection } = {},
  ) {
    if (names.length > fieldsMax) throw invalid(`"fields" may have up to ${fieldsMax} fields.`);
    this.names = names;
    this.#isQueried = isQueried;
    this.#within = names.every((name) => !name.includes('.') && within?.names.includes(name)) ? undefined : within;
    for (const { parts } of names.map((name) => Path.of(name))) {
      for (let end = 1; end < parts.length; end += 1) this.#kept.set(parts.slice(0, end).join('.'), false);
    }
    for (const name of names) this.#kept.set(name, true);
    if (names.some((name) => name.includes('.'))) return;
    this.#byLength = [];
    for (const name of names) this.#byLength[name.length] = [...(this.#byLength[name.length] ?? []), name];
  }

  /**
   * Returns the JSON object `whole` with only the wanted fields, in their original order. `whole` must be valid JSON.
   * Set `isTyped` if it was decoded with a schema. A field's path may then continue inside a string that holds JSON,
   * such as a database's JSON column.
   */
  of(whole: string, isTyped = false): string {
    const result = this.#project(this.#within?.of(whole, isTyped) ?? whole, isTyped);
    // In V8, a slice keeps its whole text in memory, so a page of small results would hold all of its large rows.
    return whole.length > Math.max(sharedLengthMax, 2 * result.length) ? unshared(result) : result;
  }

  #project(json: string, isTyped: boolean): string {
    if (this.#byLength !== undefined && json.charCodeAt(0) === openBrace && !json.includes('\\')) {
      return this.#cutWithoutEscapes(json);
    }
    const inner = isTyped ? jsonInText(json) : undefined;
    const reader = new JsonReader(inner ?? json);
    const opensTexts = isTyped && inner === undefined;
    if (reader.first === '{') return this.#cut(reader, '', opensTexts)!;
    // A value that is not an object has the path `$record.value`. `$record` alone does not include it.
    const isWhole = this.#kept.get('$record.value');
    if (isWhole === undefined) return '{}';
    return isWhole ? json : (this.#cut(reader, '$record.value.', opensTexts) ?? '{}');
  }

  /**
   * Removes the unwanted members from an object without backslashes, as most rows are. It is several times faster than
   * `#cut`, and copies adjacent wanted members in one piece.
   */
  #cutWithoutEscapes(json: string): string {
    let result = '';
    let from = 0;
    let to = 0;
    for (let at = json.indexOf('"'); at >= 0; ) {
      const nameEnd = json.indexOf('"', at + 1);
      let start = nameEnd + 2;
      while (json.charCodeAt(start) <= 0x20 || json.charCodeAt(start) === 0x3a) start += 1;
      const end = json.charCodeAt(start) === 0x22 ? json.indexOf('"', start + 1) + 1 : valueEnd(json, start);
      if (end <= at) break;
      let isKept = false;
      for (const name of this.#byLength![nameEnd - at - 1] ?? noNames) isKept ||= json.startsWith(name, at + 1);
      if (isKept && (at !== to + 1 || to === 0 || start !== nameEnd + 2)) {
        result += `${json.slice(from, to)}${to === 0 ? '' : ','}`;
        if (start !== nameEnd + 2) result += `${json.slice(at, nameEnd + 1)}:`;
        from = start === nameEnd + 2 ? at : start;
      }
      if (isKept) to = end;
      at = json.charCodeAt(end + 1) === 0x22 ? end + 1 : json.indexOf('"', end);
    }
    return `{${result}${json.slice(from, to)}}`;
  }

  /**
   * Reads the next value, and returns the JSON of its wanted part. `kept` is true to keep the whole value, or undefined
   * to drop it. If only some of its fields are wanted, `kept` is the value's path, such as `address.`.
   */
  #cut(reader: JsonReader, kept: string | true | undefined, opensTexts: boolean): string | undefined {
    const { first } = reader;
    if (typeof kept !== 'string' || (first !== '[' && first !== '{')) {
      const value = reader.value();
      const inner = opensTexts && typeof kept === 'string' ? jsonInText(value) : undefined;
      return inner !== undefined ? this.#cut(new JsonReader(inner), kept, false) : kept === true ? value : undefined;
    }
    if (first === '[') {
      const items = reader.map(() => this.#cut(reader, kept, opensTexts && reader.first !== '"'));
      const left = items.filter((item) => item !== undefined);
      // For a path such as `items.price`, array items that cannot have fields, such as numbers, are dropped. But a sort
      // treats the missing `price` of such an item as null. So if the result will be queried, keep a null in the item's
      // place. That is unnecessary if no item is left, because the `price` of an empty array sorts as null too.
      return `[${this.#isQueried && left.length > 0 ? items.map((item) => item ?? 'null') : left}]`;
    }
    let dropped: Set<string> | undefined;
    const members = reader.map(() => {
      const name = reader.name();
      const isWhole = dropped?.has(name) ? undefined : this.#kept.get(kept + name);
      const wanted = isWhole === false ? `${kept}${name}.` : isWhole;
      const left = this.#cut(reader, wanted, opensTexts);
      // An object may repeat a name, and queries see only its first occurrence. If that one is dropped, drop the later
      // ones too, or queries would see them.
      if (this.#isQueried && wanted !== undefined && left === undefined) dropped = (dropped ?? new Set()).add(name);
      return left && `${JSON.stringify(name)}:${left}`;
    });
    return `{${members.filter((member) => member !== undefined)}}`;
  }
}

function jsonInText(json: string): string | undefined {
  return json.startsWith('"') ? documentInText(documentOf(json, true), 0)?.bytes.toString() : undefined;
}
