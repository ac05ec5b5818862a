import { jsonText } from './codec.ts';
import { ExampleCache } from './example-cache.ts';
import { itemsOf, membersOf, oneInteger, replaceTokens } from './json/text.ts';
import { plainNumber } from './numbers.ts';
import type { Spelling } from './spelling.ts';

/** The spacing that a producer uses in its JSON. */
interface Style {
  readonly colon: string;
  readonly comma: string;
}

/**
 * A JSON value inside a stored key that serves as a template. A new key is written with its fields in the same order as
 * the template. The value's members and items are parsed on first use.
 */
class Example {
  readonly json: string;
  /** The value's position among the members of its object. */
  readonly place: number;
  #members: ReadonlyMap<string, Example> | undefined;
  #items: readonly Example[] | undefined;

  constructor(json: string, place = 0) {
    this.json = json;
    this.place = place;
  }

  get members(): ReadonlyMap<string, Example> {
    this.#members ??= new Map(
      [...new Map(this.json.startsWith('{') ? membersOf(this.json) : [])].map(([name, json], place) => [
        name,
        new Example(json, place),
      ]),
    );
    return this.#members;
  }

  get items(): readonly Example[] {
    this.#items ??= this.json.startsWith('[') ? itemsOf(this.json).map((json) => new Example(json)) : [];
    return this.#items;
  }
}

const noExample = new Example('');
const examples = new ExampleCache<readonly [Example, Style]>();

/** The spelling of keys that are JSON without a schema. */
export const jsonSpelling: Spelling = {
  takesAnything: true,
  // Returns whether encoding this JSON as a key and decoding it again is certain to give the same JSON. A look-up can
  // then skip both steps. They fail only for JSON that is nested too deeply, which takes more than 200 characters.
  keeps: (json) => json.length <= 200,
  read: (key) => {
    const text = key.toString('latin1');
    return oneInteger.test(text) ? text : jsonText(key);
  },
  write: (json, like, isStrict) => {
    const text = isStrict === undefined ? json : respelled(json, like, isStrict);
    return Buffer.from(text);
  },
};

/**
 * Rewrites valid JSON with the field order and the spacing of `like`. Unless `isStrict` is set, numbers and escapes
 * stay unchanged, and so does an object whose fields differ from those in `like`.
 */
function respelled(json: string, like: Buffer, isStrict: boolean): string {
  const [example, style] = examples.get(like, () => {
    const text = like.toString('utf8');
    return [new Example(text.trim()), styleOf(text)];
  });
  return inStyle(json.trim(), example, style, isStrict);
}

function styleOf(like: string): Style {
  const bare = replaceTokens(like, (token) => (token.startsWith('"') ? '""' : token));
  const colon = / ?: ?/.exec(bare)?.[0] ?? ':';
  return { colon, comma: /, ?/.exec(bare)?.[0] ?? (colon === ': ' ? ', ' : ',') };
}

function inStyle(json: string, like: Example, style: Style, isStrict: boolean): string {
  if (json.startsWith('{')) {
    const members = membersOf(json);
    const others = like.members;
    if (!isStrict && (members.length !== others.size || !members.every(([name]) => others.has(name)))) return json;
    const place = (name: string): number => others.get(name)?.place ?? others.size;
    members.sort(([a], [b]) => place(a) - place(b) || (a < b ? -1 : 1));
    const texts = members.map(
      ([name, value]) =>
        JSON.stringify(name) + style.colon + inStyle(value, others.get(name) ?? noExample, style, isStrict),
    );
    return `{${texts.join(style.comma)}}`;
  }
  if (json.startsWith('[')) {
    if (!isStrict && !like.json.startsWith('[')) return json;
    const others = like.items;
    const items = itemsOf(json).map((item, i) => inStyle(item, others[i] ?? others[0] ?? noExample, style, isStrict));
    return `[${items.join(style.comma)}]`;
  }
  if (!isStrict || /^[tfn]/.test(json)) return json;
  return json.startsWith('"') ? JSON.stringify(JSON.parse(json)) : plainNumber(json);
}
