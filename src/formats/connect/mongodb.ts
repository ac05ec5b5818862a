import { attempt, jsonText } from '../codec.ts';
import { JsonReader, membersOf, replaceTokens } from '../json/text.ts';
import { fitsFloat, partsOf, queriedFloat } from '../numbers.ts';
import { comparableTimeJson, parseTime, type Time } from '../times/time.ts';

// This file handles MongoDB's extended JSON, in which Debezium writes documents and their ids.

const objectId = /^[\da-f]{24}$/i;
const numberNames: readonly string[] = ['$numberInt', '$numberLong', '$numberDouble', '$numberDecimal'];
/** MongoDB's Java driver escapes these characters: marks, modifier letters, and all beyond U+FFFF, among others. */
const escapedByDriver = /[\p{Lm}\p{M}\p{C}\p{Zl}\p{Zp}\u{10000}-\u{10ffff}]/gu;

/** Returns the JSON of the document that an event holds as a quoted string. Throws a `MalformedError`. */
export function documentIn(quoted: string): string {
  const text = JSON.parse(quoted) as string;
  // MongoDB's driver writes NaN and Infinity as bare words, which JSON does not allow.
  const withoutWords = (): string =>
    replaceTokens(text, (token) => (/^(NaN|-?Infinity)$/.test(token) ? `{"$numberDouble":"${token}"}` : token));
  return (attempt(() => jsonText(Buffer.from(text))) ?? jsonText(Buffer.from(withoutWords()))).trim();
}

/**
 * Converts a valid document to the JSON that queries see. An ObjectId becomes its hex text, and wrapped dates and
 * numbers become plain ones.
 */
export function queriedDocument(json: string): string {
  if (!json.includes('"$')) return json;
  const reader = new JsonReader(json);
  const value = (): string => {
    if (reader.first === '[') return `[${reader.map(value)}]`;
    if (reader.first !== '{') return reader.value();
    const members = reader.map(() => [reader.name(), value()] as const);
    const meaning = members.length === 1 ? meaningOf(...members[0]!) : undefined;
    if (meaning !== undefined) return typeof meaning === 'string' ? meaning : comparableTimeJson(meaning, 'queried');
    return `{${members.map(([name, inner]) => `${JSON.stringify(name)}:${inner}`)}}`;
  };
  return value();
}

/**
 * Converts a valid extended JSON value, such as `{"$oid":"…"}` or `{"$date":…}`, to plain JSON or to a `Time`. Returns
 * undefined for any other value.
 */
export function extendedValue(json: string): string | Time | undefined {
  const members = /^\{\s*"\$/.test(json) && json.length < 1_000 ? membersOf(json) : [];
  return members.length === 1 ? meaningOf(members[0]![0], queriedDocument(members[0]![1])) : undefined;
}

function meaningOf(name: string, json: string): string | Time | undefined {
  const text = json.startsWith('"') ? json.slice(1, -1) : '';
  if (name === '$oid') return objectId.test(text) ? json.toLowerCase() : undefined;
  if (name === '$date') {
    const nanos = /^-?\d{1,19}$/.test(json) ? BigInt(json) * 1_000_000n : parseTime(text)?.nanos;
    return nanos === undefined ? undefined : { form: 'zoned', nanos };
  }
  if (!numberNames.includes(name)) return undefined;
  if (/^-?Infinity$/.test(text)) return queriedFloat(json);
  return /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d{1,4})?$/i.test(text) ? text : undefined;
}

/**
 * Returns the candidates for looking up a MongoDB document by an id that a user has typed. Debezium writes the
 * document's key as `{"id":TEXT}`, where the string TEXT holds the JSON of `_id`. Each candidate is one possible TEXT.
 * For example, `42` may mean a string, a number or a `$numberLong`.
 */
export function idTextsOf(text: string): string[] {
  const meaning = attempt(() => extendedValue(text));
  const bare = typeof meaning === 'string' ? meaning.replaceAll('"', '') : text;
  const wrapped = (name: string, value: string): string[] => [`{"${name}": "${value}"}`, `{"${name}" : "${value}"}`];
  return [
    ...(meaning === undefined ? new Set([JSON.stringify(text), driverString(text)]) : []),
    ...(objectId.test(bare) ? wrapped('$oid', bare.toLowerCase()) : []),
    ...(/^-?\d{1,19}$/.test(bare) ? [bare, ...wrapped('$numberLong', bare)] : []),
  ];
}

function driverString(text: string): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(text).replace(escapedByDriver, (character) => character.split('').map(escaped).join(''));
}

/**
 * Writes a number as Java writes a double, such as `42.0` or `1.0E7`. Returns undefined if the text is no number that a
 * double can hold.
 */
export function doubleIdOf(text: string): string | undefined {
  if (!/^-?(0|[1-9]\d*)(\.\d*[1-9])?$/.test(text) || !fitsFloat(text, 64)) return undefined;
  const { isNegative, digits, exponent } = partsOf(text);
  if (exponent > -3 && exponent <= 7) return text.includes('.') ? text : `${text}.0`;
  return `${isNegative ? '-' : ''}${digits[0]}.${digits.slice(1) || '0'}E${exponent - 1}`;
}
