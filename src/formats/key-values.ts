import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../runtime/errors.ts';
import { attempt, isJson } from './codec.ts';
import { doubleIdOf, idTextsOf } from './connect/mongodb.ts';
import { ExampleCache } from './example-cache.ts';
import { compact, membersOf, nestsTooDeep, replaceTokens } from './json/text.ts';
import { jsonSpelling } from './json-spelling.ts';
import { FieldOrders, isStringText, keySortText, type SortedValue, sortedValue } from './sort-text.ts';
import type { Spelling, Spellings } from './spelling.ts';

/** The part of a `Format` that shows keys. */
interface KeyDisplay {
  members(latin1: string): string;
}

/** What is known of the keys with one spelling. */
interface Seen {
  readonly example: Buffer;
  hasRecords: boolean;
  hasOthers: boolean;
  /** For records with one field: its name, and which kinds of value it has had. */
  readonly onlyFields: Map<string, FieldKinds>;
}

type FieldKinds = 'strings' | 'others' | 'both';

/** The values that a text may stand for, as sort texts, the closest first. The order does not depend on when a node met which schema. */
export interface Meanings {
  /** The text as it is, then with the fields that a schema fills in. */
  readonly exact: readonly string[];
  /** Records whose one field is the text. */
  readonly short: readonly string[];
}

/** A JSON that a text may stand for, and what the schemas of the keys make of it. */
interface Reading {
  readonly json: string;
  readonly isShort: boolean;
  readonly values: SortedValue[];
}

/** These complete the beginning of a key in JSON, wherever it was cut. */
const jsonEndings = ['', '}', '"}', '0}', '":0}', ':0}', '"":0}'].flatMap((ending) => [ending, `${ending}}`]);

/** Matches half of a surrogate pair, and an exponent of five digits. */
const signsOfNoValue = /\\ud|\d[eE][-+]?\d{5,}[",}\]]/;

/** Each look-up tries all of them. */
const [spellingsMax, onlyFieldsMax] = [256, 8];

/** The keys of a table as values. It learns from the stored keys how producers spell them. See docs/adr/0025-keys-by-value.md. */
export class KeyValues {
  readonly orders = new FieldOrders();
  /** Counts what was learned: a text may mean more than before. */
  lessons = 0;
  /** See `Spellings`. */
  onChange: (() => void) | undefined;
  readonly #format: KeyDisplay;
  readonly #spellings: Spellings;
  readonly #mayBeMongo: boolean;
  readonly #seen = new Map<Spelling, Seen>();
  /** `spell` looks only at records of one field, so a new order of fields does not make these stale. */
  readonly #examples = new ExampleCache<SortedValue | undefined>();
  #hasStrings = false;
  #hasOthers = false;

  /** `mayBeMongo`: the keys are Debezium's. */
  constructor(format: KeyDisplay, spellings: Spellings, mayBeMongo = false) {
    this.#mayBeMongo = mayBeMongo;
    this.#format = format;
    this.#spellings = spellings;
    spellings.onChange = () => {
      // A schema that was seen may be gone.
      this.clear();
      this.onChange?.();
    };
  }

  /** Whether each value has one spelling, so that bytes find it. */
  get areUnique(): boolean {
    return this.#spellings.areUnique ?? false;
  }

  /** See `Spellings`. */
  get shapes(): Spellings['shapes'] {
    return this.#spellings.shapes;
  }

  /** Whether any key has had a value. */
  get hasAny(): boolean {
    return this.#seen.size > 0;
  }

  /** Counts the changes that make earlier sort texts invalid. */
  get version(): number {
    return 2 * this.orders.version + Number(this.#hasOthers && this.takesText);
  }

  /** A key with the schema that was met last. */
  get example(): Buffer | undefined {
    return [...this.#seen.values()].at(-1)?.example;
  }

  /** See `Spellings`. */
  get takesText(): boolean {
    return this.#spellings.takesText ?? false;
  }

  /** Whether the key seems to name a schema or to have a value, without asking anybody. */
  mayHaveValue(key: Buffer): boolean {
    return this.#spellings.of(key) !== undefined;
  }

  /** Gets the schema of the key. Rejects with `schema_unavailable` while the registry is down. */
  prepare(key: Buffer): Promise<void> | undefined {
    return this.#spellings.of(key) === 'unknown' ? this.#spellings.prepare!(key) : undefined;
  }

  /** The sort text of a stored key. undefined: it is only bytes. `null`: `prepare` has to come first. */
  valueOf(key: Buffer, learns = true): string | undefined | null {
    const spelling = this.#spellings.of(key);
    if (spelling === undefined) return this.#plainValue(key, learns);
    if (spelling === 'unknown') return null;
    try {
      const { shapeCount } = this.orders;
      const value = sortedValue(spelling.read(key), this.orders, learns);
      // A text with these fields now gets them in the order of this key.
      if (this.orders.shapeCount > shapeCount) this.lessons += 1;
      if (learns) this.#learn(spelling, key, value);
      return keySortText(value);
    } catch {
      return undefined;
    }
  }

  /** As `Format.members`. Where `42` is a number, the string has its quotes. */
  members(latin1: string): string {
    // A schema may have turned up, of which `of` tells.
    const key = latin1.charCodeAt(0) < 2 || this.isMixed ? Buffer.from(latin1, 'latin1') : undefined;
    const spelling = key && this.#spellings.of(key);
    if (key === undefined || !this.isMixed) return this.#shown(latin1);
    const json = typeof spelling === 'object' ? attempt(() => spelling.read(key)) : undefined;
    const isAmbiguous = json?.startsWith('"') && isJson(JSON.parse(json) as string);
    return isAmbiguous ? `"key":${JSON.stringify(json)}` : this.#shown(latin1);
  }

  /** Whether the key is JSON that has no sort text, such as `1e99999`. Only its bytes find such a key. */
  isJsonWithoutValue(key: Buffer): boolean {
    if (!isUtf8(key) || !isJson(key.toString())) return false;
    return this.#spellings.of(key) === jsonSpelling && this.valueOf(key, false) === undefined;
  }

  /** The key as responses show it. */
  textOf(key: Buffer): string {
    return (JSON.parse(`{${this.members(key.toString('latin1'))}}`) as { key: string }).key;
  }

  meanings(text: Buffer): Meanings {
    const plain = this.#plainValue(text, false);
    const [exact, short]: [string[], string[]] = [plain === undefined ? [] : [plain], []];
    for (const { json, isShort, values } of this.#readingsOf(text)) {
      const texts = values.map(keySortText);
      if (texts.length > 1) {
        const literal = attempt(() => keySortText(sortedValue(json, this.orders, false)));
        texts.sort((a, b) => Number(b === literal) - Number(a === literal) || a.length - b.length || (a < b ? -1 : 1));
      }
      const list = isShort ? short : exact;
      for (const each of texts) if (!list.includes(each)) list.push(each);
    }
    return { exact, short };
  }

  /**
   * A bound of a range, as a sort text. It may leave out the last fields of a record. undefined: no key has a value. Throws
   * `parameter_invalid`.
   */
  bound(text: Buffer): string | undefined {
    if (!this.hasAny) return undefined;
    const [fitting] = this.#readingsOf(text).flatMap(({ values }) => values);
    if (fitting !== undefined) return fitting.parts.join('');
    const [json] = this.#readings(text, 'field').map((each) => this.#withComparableTimes(each) ?? each);
    const value = json === undefined ? undefined : attempt(() => sortedValue(json, this.orders, false));
    const names = value?.shape?.names;
    if (value !== undefined && names === undefined) return value.parts[0];
    for (const shape of names === undefined ? [] : this.orders.shapes) {
      const first = shape.names.slice(0, names!.length).map((name) => value!.parts[names!.indexOf(name)]);
      if (first.length === names!.length && !first.includes(undefined)) return first.join('');
    }
    throw new BitacoraError('parameter_invalid', 'A bound of a range must be a key, or the first fields of one.');
  }

  /**
   * The bytes that a producer of the key `like` would write for the text; undefined: it does not fit. `isStrict`: all texts of one value
   * get the same bytes.
   */
  spell(text: Buffer, like: Buffer, isStrict: boolean): Buffer | undefined {
    const spelling = this.#spellings.of(like);
    if (typeof spelling !== 'object') return undefined;
    const { parts = [], shape } =
      this.#examples.get(like, () => attempt(() => sortedValue(spelling.read(like), this.orders, false))) ?? {};
    const isShort = shape?.names.length === 1 && !startsRecord(text.toString('latin1', 0, 64));
    const jsons = isShort
      ? this.#readings(text, 'field', isStringText(parts[0]!)).map((json) => recordOf(shape.names[0]!, json))
      : this.#readings(text, 'key');
    // `{"$oid":…}` is a key also if no document has it.
    if (this.#mayBeMongo && !isShort && text.includes('"$'))
      jsons.push(...idTextsOf(text.toString()).map((id) => recordOf('id', JSON.stringify(id))));
    for (const json of jsons) {
      const key = attempt(() => spelling.write(json, like, isStrict));
      if (key !== undefined) return key;
    }
    return undefined;
  }

  /** Like `spell`, with the latest schema among those of the stored keys that the text fits. */
  spellLikeAny(text: Buffer): Buffer | undefined {
    for (const { example } of [...this.#seen.values()].reverse()) {
      const key = this.spell(text, example, false);
      if (key !== undefined) return key;
    }
    return undefined;
  }

  /** Bytes for the text that begin with the prefix, without regard to stored keys. `prepare` has to come first. undefined: there are none. */
  spellWith(text: Buffer, prefix: Buffer): Buffer | undefined {
    for (const ending of prefix[0] === 0x7b ? jsonEndings : ['']) {
      const like = Buffer.concat([prefix, Buffer.from(ending)]);
      const key = like[0]! < 2 || isJson(like.toString()) ? this.spell(text, like, true) : undefined;
      if (key?.subarray(0, prefix.length).equals(prefix)) return key;
    }
    return undefined;
  }

  /** `parameter_invalid`, with a key that fits. */
  refusal(detail: string): BitacoraError {
    const { example } = this;
    const shown = example === undefined ? '' : ` Keys of this table look like ${blurred(this.textOf(example))}.`;
    return new BitacoraError('parameter_invalid', detail + shown);
  }

  clear(): void {
    this.#seen.clear();
    this.#examples.clear();
    this.orders.clear();
    [this.#hasStrings, this.#hasOthers] = [false, false];
  }

  /** Says whether some keys are strings and others are not. `members` then shows some strings with their quotes. */
  get isMixed(): boolean {
    return this.#hasStrings && this.#hasOthers && !this.#spellings.quotesStrings;
  }

  /** Shows JSON without a value as it is stored, because no other spelling finds it. */
  #shown(latin1: string): string {
    const members = this.#format.members(latin1);
    const key = signsOfNoValue.test(members) ? Buffer.from(latin1, 'latin1') : undefined;
    return key && this.isJsonWithoutValue(key) ? `"key":${JSON.stringify(key.toString())}` : members;
  }

  #learn(spelling: Spelling, key: Buffer, { parts, shape }: SortedValue): void {
    let seen = this.#seen.get(spelling);
    if (seen === undefined) {
      if (this.#seen.size >= spellingsMax) return;
      seen = { example: Buffer.from(key), hasRecords: false, hasOthers: false, onlyFields: new Map() };
      this.#seen.set(spelling, seen);
    }
    if (shape === undefined && isStringText(parts[0]!)) this.#hasStrings = true;
    else this.#hasOthers = true;
    const { hasRecords, hasOthers, onlyFields } = seen;
    if (shape === undefined) seen.hasOthers = true;
    else seen.hasRecords = true;
    const isNewField = shape?.names.length === 1 && learnField(onlyFields, shape.names[0]!, isStringText(parts[0]!));
    if (hasRecords !== seen.hasRecords || hasOthers !== seen.hasOthers || isNewField) this.lessons += 1;
  }

  /** The value of a key in plain text, beside keys that have a schema. undefined: it is only bytes. */
  #plainValue(key: Buffer, learns: boolean): string | undefined {
    if (!this.takesText || !this.hasAny || key[0]! < 2 || !isUtf8(key)) return undefined;
    const text = key.toString();
    const asJson =
      this.#hasOthers && isShownJson(text) ? attempt(() => sortedValue(text, this.orders, learns)) : undefined;
    return keySortText(asJson ?? sortedValue(JSON.stringify(text), this.orders, false));
  }

  /** The first fields of a record, or the first one's value, as a key would have them. An example supplies the other fields. */
  #withComparableTimes(json: string): string | undefined {
    for (const [spelling, { example }] of /\d[-:]\d|infinity/i.test(json) ? this.#seen : []) {
      const comparable = attempt(() => {
        const whole = spelling.read(example);
        const [first] = sortedValue(whole, this.orders, false).shape!.names;
        const given = new Map(startsRecord(json) ? membersOf(json) : [[first!, json]]);
        const written = spelling.write(objectOf(new Map([...membersOf(whole), ...given])), example);
        const read = membersOf(spelling.read(written)).filter(([name]) => given.has(name));
        return read.length === given.size ? objectOf(read) : undefined;
      });
      if (comparable !== undefined) return comparable;
    }
    return undefined;
  }

  /** What the text may stand for, exact meanings first. */
  #readingsOf(bytes: Buffer): Reading[] {
    if (!isUtf8(bytes)) return [];
    const text = bytes.toString('utf8');
    const readings: Reading[] = [];
    const add = (spelling: Spelling, example: Buffer, json: string, isShort: boolean): boolean => {
      const value = attempt(() =>
        sortedValue(spelling.keeps?.(json) ? json : spelling.read(spelling.write(json, example)), this.orders, false),
      );
      if (value === undefined) return false;
      const known = readings.find((each) => each.json === json);
      if (known === undefined) readings.push({ json, isShort, values: [value] });
      else known.values.push(value);
      return true;
    };
    for (const json of this.#readings(text, 'key')) {
      const kind = startsRecord(json) ? 'hasRecords' : 'hasOthers';
      for (const [spelling, seen] of this.#seen) if (seen[kind]) add(spelling, seen.example, json, false);
    }
    // An error takes longer than a look-up, so a record is not tried as a field of itself.
    const isRecord = readings.length > 0 && startsRecord(text);
    if (isRecord && !(this.#mayBeMongo && text.includes('"$'))) return readings;
    const exact = readings.splice(0);
    for (const [spelling, { example, onlyFields }] of this.#seen) {
      for (const [name, kinds] of onlyFields) {
        const ids = this.#mayBeMongo && name === 'id' && kinds !== 'others' ? idTextsOf(text) : [];
        for (const id of ids) add(spelling, example, recordOf(name, JSON.stringify(id)), true);
        for (const json of this.#readings(text, 'field', kinds === 'strings')) {
          const fits = add(spelling, example, recordOf(name, json), true);
          if (fits && !spelling.takesAnything && kinds !== 'both') break;
        }
      }
    }
    // `{"id":42}` is shorter than `{"id":"42"}`, and so comes first.
    readings.sort((a, b) => a.json.length - b.json.length || (a.json < b.json ? -1 : 1));
    // A double comes last, so that it hides no id of another type.
    const double = this.#mayBeMongo ? doubleIdOf(text) : undefined;
    for (const [spelling, { example, onlyFields }] of double === undefined ? [] : this.#seen) {
      if ((onlyFields.get('id') ?? 'others') !== 'others') add(spelling, example, recordOf('id', `"${double}"`), true);
    }
    return exact.length === 0 ? readings : [...exact, ...readings];
  }

  /** The text as JSON and as a string, the likelier first. `isString`: the field is likely to be one. */
  #readings(given: Buffer | string, as: 'key' | 'field', isString = false): string[] {
    if (typeof given !== 'string' && !isUtf8(given)) return [];
    const text = given.toString();
    const json = /^[1-9]\d*$/.test(text) || isJson(text) ? [text] : [];
    if (as === 'key' && this.#spellings.quotesStrings) return json;
    const isStringFirst = as === 'key' ? !this.#hasOthers : isString;
    return isStringFirst ? [JSON.stringify(text), ...json] : [...json, JSON.stringify(text)];
  }
}

/** Returns whether texts may mean more than before. Of too many names it keeps the first in their order, as every node does. */
function learnField(fields: Seen['onlyFields'], name: string, isString: boolean): boolean {
  const [known, kind] = [fields.get(name), isString ? 'strings' : 'others'] as const;
  if (known === kind || known === 'both') return false;
  fields.set(name, known === undefined ? kind : 'both');
  if (fields.size > onlyFieldsMax) fields.delete([...fields.keys()].sort().at(-1)!);
  return fields.has(name);
}

/** Whether a node shows a key that is no string as exactly this text. `1.1` and `1.10` in plain text must stay two keys. */
function isShownJson(text: string): boolean {
  if (text.startsWith('"') || nestsTooDeep(text) || !isJson(text) || compact(text) !== text) return false;
  return attempt(() => jsonSpelling.write(text, Buffer.from(text), true).toString()) === text;
}

function recordOf(name: string, json: string): string {
  return `{${JSON.stringify(name)}:${json}}`;
}

function objectOf(members: Iterable<readonly [name: string, json: string]>): string {
  return `{${Array.from(members, ([name, json]) => `${JSON.stringify(name)}:${json}`)}}`;
}

function startsRecord(json: string): boolean {
  return /^\s*\{/.test(json);
}

/** Keeps the form of a key, but not its content, which the client may have no right to. */
function blurred(text: string): string {
  const blur = (part: string): string => part.replace(/\d/g, '1').replace(/\p{L}/gu, 'a');
  if (!startsRecord(text)) return blur(text).slice(0, 200);
  return replaceTokens(text, (token, end) => {
    if (!token.startsWith('"')) return token.replace(/\d/g, '1');
    return /^\s*:/.test(text.slice(end)) ? token : blur(token);
  }).slice(0, 200);
}
