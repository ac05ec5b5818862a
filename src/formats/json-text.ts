/*
 * Parts of JSON as the text that they are. Unlike `JSON.parse`, these functions keep all digits of a number. The text must be valid JSON:
 * the search for the end of a string that has none would take forever.
 */

const strings = /"(?:[^"\\]+|\\.)*"/.source;
const stringsAndSpace = new RegExp(`${strings}|\\s+`, 'g');
const stringsAndNumbers = new RegExp(`${strings}|-?\\d[\\d.eE+-]*`, 'g');

/** An object whose only field is a positive integer, as most keys are. It is valid JSON. */
export const oneInteger = /^\{"(\w+)":([1-9]\d*)\}$/;

/** The items of an array, or the members of an object. */
export function itemsOf(json: string): string[] {
  const items: string[] = [];
  let depth = 0;
  let start = json.search(/\S/) + 1;
  for (let at = 0; at < json.length; at += 1) {
    const character = json.charCodeAt(at);
    if (character === 0x22) at = closingQuote(json, at);
    else if (character === 0x5b || character === 0x7b) depth += 1;
    else if (character === 0x2c ? depth === 1 : (character === 0x5d || character === 0x7d) && --depth === 0) {
      const item = json.slice(start, at).trim();
      if (item !== '') items.push(item);
      start = at + 1;
    }
  }
  return items;
}

/** The members of an object, in their order. A name may come twice. */
export function membersOf(json: string): [name: string, json: string][] {
  return itemsOf(json).map((member) => {
    const end = closingQuote(member, 0);
    const name = member.slice(1, end);
    const value = member.slice(member.indexOf(':', end) + 1).trimStart();
    return [name.includes('\\') ? (JSON.parse(`"${name}"`) as string) : name, value];
  });
}

/** The length of the text if there is none. */
export function closingQuote(json: string, opening: number): number {
  for (let at = json.indexOf('"', opening + 1); at >= 0; at = json.indexOf('"', at + 1)) {
    let before = at - 1;
    while (before > opening && json.charCodeAt(before) === 0x5c) before -= 1;
    if ((at - before) % 2 === 1) return at;
  }
  return json.length;
}

/** Without space, and with strings as `JSON.stringify` writes them. */
export function compact(json: string): string {
  return json.replace(stringsAndSpace, (token) => {
    if (!token.startsWith('"')) return '';
    return token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token;
  });
}

/** Like `JSON.parse`, but the numbers for which `isText` returns true become strings. */
export function parseNumbersAsText(json: string, isText: (number: string) => boolean): unknown {
  const value: unknown = JSON.parse(json);
  // A double holds every number of up to 15 digits without an exponent.
  if (!/\d[\d.]{15}|\d[eE][-+\d]/.test(json)) return value;
  const quoted = json.replace(stringsAndNumbers, (token) =>
    !token.startsWith('"') && isText(token) ? `"${token}"` : token,
  );
  return quoted.length === json.length ? value : JSON.parse(quoted);
}
