import { queriedDocument } from '../connect/mongodb.ts';
import { itemsOf, membersOf, valueEnd } from '../json/text.ts';
import { queriedFloat } from '../numbers.ts';
import { type TimeForm, timeForms, timeTextJson } from '../times/time.ts';

/*
 * A table that keeps rows stores a note in place of each value's content type. docs/contributors/SNAPSHOT.md has the
 * format.
 *
 *   none                  JSON without a schema
 *   NUL steps             a decoded row. The steps turn its JSON into that of `Codec.queried`
 *   NUL ! reason NUL type the bytes of a record that cannot be decoded, with its content type if it has one
 *   NUL ? reason          such a record, of which nothing is kept
 *
 * A step is the number of characters to skip, followed by a rule for the value at that position.
 */

export const noteMark = '\0';

type Note = `${typeof noteMark}${string}`;

/**
 * The one-letter codes of the conversions that prepare a stored time for queries. There is one for each form of time,
 * in the order of `timeForms`: date, local, zoned, clock and zonedClock.
 */
const timeRules = 'dlzcy';
const pointAndNanos = '.000000000';
const usualZonedTime =
  /^"\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,9})?Z"$/;

/**
 * The functions that convert a value from its JSON in responses to the JSON that queries compare, each under a
 * one-letter code. A table with `keep: rows` stores these codes with each row, to say which values need which
 * conversion.
 */
const rules = {
  /** Removes the quotes from a decimal or a long. */
  n: (json) => json.slice(1, -1),
  f: queriedFloat,
  d: (json) => markedTime(json, 'date'),
  l: (json) => markedTime(json, 'local'),
  z: (json) => markedTime(json, 'zoned'),
  c: (json) => markedTime(json, 'clock'),
  y: (json) => markedTime(json, 'zonedClock'),
  /** Converts a time that the producer wrote as text, in any supported notation, to the form that queries compare. */
  t: (json) => (usualZonedTime.test(json) ? markedTime(json, 'zoned') : timeTextJson(json, 'queried')),
  /** Converts MongoDB's extended JSON, such as `{"$date":0}`, to the form that queries compare. */
  m: queriedDocument,
} as const satisfies Record<string, (json: string) => string>;

export type Rule = keyof typeof rules;

const textRules = Object.keys(rules).filter((rule) => rule !== 'm') as Rule[];

/**
 * Returns the one-letter code (`Rule`) of the conversion that prepares this kind of time, such as a date, for queries.
 * The table stores that code with the row. The conversion works only for ISO 8601 times in UTC, with a year of four
 * digits.
 */
export function ruleOfTime(form: TimeForm): Rule {
  return timeRules[timeForms.indexOf(form)] as Rule;
}

/**
 * Converts a time's JSON to the JSON that queries compare. It inserts a leading control byte for the kind of time
 * (`form`), such as date or local time, and pads the fraction to nine digits. The time is not parsed, so it must be in
 * ISO 8601 and UTC, with a year of four digits.
 */
function markedTime(json: string, form: TimeForm): string {
  const mark = String.fromCharCode(timeForms.indexOf(form) + 1);
  if (form === 'date') return `"${mark}${json.slice(1)}`;
  const end = json.length - (form === 'zoned' || form === 'zonedClock' ? 2 : 1);
  const point = json.indexOf('.');
  return `"${mark}${json.slice(1, end)}${pointAndNanos.slice(point < 0 ? 0 : end - point)}${json.slice(end)}`;
}

/**
 * Builds a row's *note*: the list of edits that turn the row's JSON in responses into the JSON that queries compare. A
 * table with `keep: rows` stores the note beside the row. Positions refer to the JSON in responses, and must be given
 * in ascending order.
 */
export class NoteWriter {
  #steps = '';
  #passed = 0;
  #hasTexts = false;

  /**
   * The recorded edits, as one string with a character for each byte of UTF-8. They turn the row's JSON in responses
   * into the JSON that queries compare. A decoded row needs no content type, so the table stores this string in that
   * slot.
   */
  get note(): string {
    return noteMark + (this.#hasTexts ? Buffer.from(this.#steps).toString('latin1') : this.#steps);
  }

  /**
   * Records that queries must convert one value of the row with `rule`, for example by removing a decimal's quotes. The
   * value begins at index `at` of the row's JSON, and has `length` characters.
   */
  rule(at: number, length: number, rule: Rule): void {
    this.#steps += at - this.#passed + rule;
    this.#passed = at + length;
  }

  /**
   * Records the edits that turn one value's JSON in responses (`shown`) into the JSON that queries compare (`queried`).
   * The value begins at index `at` of the row's JSON. Neither text may have white space between its tokens.
   */
  compare(at: number, shown: string, queried: string): void {
    if (shown === queried) return;
    const first = shown[0];
    const candidates = first === '"' ? textRules : shown.includes('{"$') ? (['m'] as const) : [];
    const rule = candidates.find((each) => rules[each](shown) === queried);
    if (rule !== undefined) this.rule(at, shown.length, rule);
    else if (!this.#compareParts(at, shown, queried)) this.#text(at, shown.length, queried);
  }

  /**
   * Records the edits for an array or object, item by item or member by member. They turn its JSON in responses
   * (`shown`) into the JSON that queries compare (`queried`). The value begins at index `at` of the row's JSON. Returns
   * false, and records nothing, if the two texts differ in structure.
   */
  #compareParts(at: number, shown: string, queried: string): boolean {
    if (shown[0] !== queried[0]) return false;
    if (shown[0] === '[') return this.#compareItems(at, shown, queried);
    return shown[0] === '{' && this.#compareMembers(at, shown, queried);
  }

  #compareItems(start: number, shown: string, queried: string): boolean {
    const items = itemsOf(shown);
    const others = itemsOf(queried);
    if (items.length !== others.length) return false;
    let at = start + 1;
    for (const [i, item] of items.entries()) {
      this.compare(at, item, others[i]!);
      at += item.length + 1;
    }
    return true;
  }

  /**
   * Compares two JSON texts of one object member by member: `shown` for responses, and `queried` for queries. Records
   * the edits that turn `shown` into `queried`. Returns false unless `queried` has all members of `shown`, in the same
   * order. `queried` may have extra members, because queries see the default of an unset Protobuf field, while
   * responses omit that field.
   */
  #compareMembers(start: number, shown: string, queried: string): boolean {
    const members = labelled(shown);
    const others = labelled(queried);
    let found = 0;
    for (const [label] of others) if (label === members[found]?.[0]) found += 1;
    if (found < members.length) return false;
    let at = start + 1;
    let next = 0;
    for (const [i, [label, other]] of others.entries()) {
      const member = members[next];
      if (member === undefined) this.#text(start + shown.length - 1, 0, `${i === 0 ? '' : ','}${label}${other}`);
      else if (member[0] !== label) this.#text(at, 0, `${label}${other},`);
      else {
        this.compare(at + label.length, member[1], other);
        at += label.length + member[1].length + 1;
        next += 1;
      }
    }
    return true;
  }

  /**
   * Records an edit that replaces the `length` characters at index `at` of the row's JSON with `text`. It is the
   * fallback if none of the conversions in `rules` fits. The edit is marked with `=`, or with `+` if `length` is 0 and
   * it only inserts.
   */
  #text(at: number, length: number, text: string): void {
    this.#steps += `${at - this.#passed}${length === 0 ? '+' : '='}${text.length}:${text}`;
    this.#passed = at + length;
    this.#hasTexts = true;
  }
}

/**
 * Splits an object into its members. The JSON must have no white space. Each label is the member's name and colon,
 * exactly as written.
 */
function labelled(json: string): [label: string, json: string][] {
  const values = membersOf(json);
  return itemsOf(json).map((member, i) => [member.slice(0, -values[i]![1].length), values[i]![1]]);
}

/**
 * Converts a row's JSON from the form in responses to the form that queries compare. `note` is the list of edits that
 * is stored with the row.
 */
export function queriedRow(json: string, note: string): string {
  const steps = note.includes(':') ? Buffer.from(note, 'latin1').toString() : note;
  let result = '';
  let passed = 0;
  for (let i = noteMark.length; i < steps.length; ) {
    let gap = 0;
    for (let code = steps.charCodeAt(i); code >= 0x30 && code <= 0x39; code = steps.charCodeAt(++i)) {
      gap = gap * 10 + code - 0x30;
    }
    const at = passed + gap;
    const rule = steps[i++]!;
    result += json.slice(passed, at);
    passed = rule === '+' ? at : valueEnd(json, at);
    if (rule === '+' || rule === '=') {
      const colon = steps.indexOf(':', i);
      const end = colon + 1 + Number(steps.slice(i, colon));
      result += steps.slice(colon + 1, end);
      i = end;
    } else result += rules[rule as Rule](json.slice(at, passed));
  }
  return result + json.slice(passed);
}

/**
 * Returns the string that a table with `keep: rows` stores in place of the content type if a record cannot be decoded.
 * The string has the reason. Pass `kept` if the table stores the record's bytes; the string then also has their content
 * type.
 */
export function failureNote(reason: string, kept: { readonly contentType: string | undefined } | undefined): string {
  const text = Buffer.from(reason.replaceAll(noteMark, '')).toString('latin1');
  if (kept === undefined) return `${noteMark}?${text}`;
  return `${noteMark}!${text}${kept.contentType === undefined ? '' : noteMark + kept.contentType}`;
}

export function isFailure(note: string | undefined): note is Note {
  return note !== undefined && (note[1] === '!' || note[1] === '?');
}

/**
 * Parses the string that `failureNote` has made for an undecodable record. Returns why decoding failed, and whether the
 * table has stored the record's bytes.
 */
export function failureIn(note: string): { readonly reason: string; readonly hasBytes: boolean } {
  const reason = Buffer.from(note.slice(2).split(noteMark, 1)[0]!, 'latin1').toString();
  return { reason, hasBytes: note[1] === '!' };
}

export function isNote(contentType: string | undefined): contentType is Note {
  return contentType !== undefined && contentType.charCodeAt(0) === 0;
}

/**
 * Returns the content type that clients see for a row. `stored` is what the table has in the row's slot for the content
 * type. A table with `keep: rows` may use that slot for internal data (a *note*), which clients must not see:
 * - If the row is the raw bytes of an undecodable record, its note ends with that record's content type, if any. The
 *   function returns that type.
 * - For any other note, the function returns undefined.
 */
export function shownType(stored: string | undefined): string | undefined {
  if (!isNote(stored)) return stored;
  const end = stored[1] === '!' ? stored.indexOf(noteMark, 1) : -1;
  return end < 0 ? undefined : stored.slice(end + 1);
}
