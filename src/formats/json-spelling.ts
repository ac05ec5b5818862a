import { jsonText } from './codec.ts';
import { itemsOf, membersOf, oneInteger, replaceTokens } from './json/text.ts';
import { plainNumber } from './numbers.ts';
import type { Spelling } from './spelling.ts';

/** What a producer's JSON looks like. */
interface Style {
  readonly colon: string;
  readonly comma: string;
}

/** JSON without a schema. */
export const jsonSpelling: Spelling = {
  takesAnything: true,
  // A short text cannot be nested too deep.
  keeps: (json) => json.length <= 200,
  read: (key) => {
    const text = key.toString('latin1');
    return oneInteger.test(text) ? text : jsonText(key);
  },
  write: (json, like, isStrict) => {
    const text = isStrict === undefined ? json : respelled(json, like.toString('utf8'), isStrict);
    return Buffer.from(text);
  },
};

/**
 * Valid JSON with the order of fields and the space that `like` has. Unless `isStrict`, it stays as it is where `like` has other fields,
 * and keeps its numbers and escapes.
 */
function respelled(json: string, like: string, isStrict: boolean): string {
  const bare = replaceTokens(like, (token) => (token.startsWith('"') ? '""' : token));
  const colon = / ?: ?/.exec(bare)?.[0] ?? ':';
  const style = { colon, comma: /, ?/.exec(bare)?.[0] ?? (colon === ': ' ? ', ' : ',') };
  return inStyle(json.trim(), like.trim(), style, isStrict);
}

function inStyle(json: string, like: string, style: Style, isStrict: boolean): string {
  if (json.startsWith('{')) {
    const [members, others] = [membersOf(json), new Map(like.startsWith('{') ? membersOf(like) : [])];
    if (!isStrict && (members.length !== others.size || !members.every(([name]) => others.has(name)))) return json;
    const places = new Map([...others.keys()].map((name, i) => [name, i]));
    const place = (name: string): number => places.get(name) ?? places.size;
    members.sort(([a], [b]) => place(a) - place(b) || (a < b ? -1 : 1));
    const texts = members.map(
      ([name, value]) => JSON.stringify(name) + style.colon + inStyle(value, others.get(name) ?? '', style, isStrict),
    );
    return `{${texts.join(style.comma)}}`;
  }
  if (json.startsWith('[')) {
    if (!isStrict && !like.startsWith('[')) return json;
    const others = like.startsWith('[') ? itemsOf(like) : [];
    const items = itemsOf(json).map((item, i) => inStyle(item, others[i] ?? others[0] ?? '', style, isStrict));
    return `[${items.join(style.comma)}]`;
  }
  if (!isStrict || /^[tfn]/.test(json)) return json;
  return json.startsWith('"') ? JSON.stringify(JSON.parse(json)) : plainNumber(json);
}
