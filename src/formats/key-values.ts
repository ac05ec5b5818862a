import { isUtf8 } from 'node:buffer';
import { BitacoraError } from '../runtime/errors.ts';
import { attempt, isJson } from './codec.ts';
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
  /** Of records with one field, its name, and whether it is a string. */
  readonly onlyFields: Map<string, boolean>;
}

/** The values that a text may stand for, as sort texts. */
export interface Meanings {
  readonly exact: readonly string[];
  /** Records whose one field is the text. They count only if no key is exactly the text. */
  readonly short: readonly string[];
}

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
  readonly #seen = new Map<Spelling, Seen>();
  #hasStrings = false;
  #hasOthers = false;

  constructor(format: KeyDisplay, spellings: Spellings) {
    this.#format = format;
    this.#spellings = spellings;
    spellings.onChange = () => this.onChange?.();
  }

  /** Whether each value has one spelling, so that bytes find it. */
  get areUnique(): boolean {
    return this.#spellings.areUnique ?? false;
  }

  /** Whether any key has had a value. */
  get hasAny(): boolean {
    return this.#seen.size > 0;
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
    if (spelling === undefined || spelling === 'unknown') return spelling && null;
    try {
      const value = sortedValue(spelling.read(key), this.orders, learns);
      if (learns) this.#learn(spelling, key, value);
      return keySortText(value);
    } catch {
      return undefined;
    }
  }

  /** As `Format.members`. Where `42` is a number, the string has its quotes. */
  members(latin1: string): string {
    // A schema may have turned up, of which `of` tells.
    const key = latin1.charCodeAt(0) < 2 || this.#isMixed ? Buffer.from(latin1, 'latin1') : undefined;
    const spelling = key && this.#spellings.of(key);
    if (key === undefined || !this.#isMixed) return this.#format.members(latin1);
    const json = typeof spelling === 'object' ? attempt(() => spelling.read(key)) : undefined;
    const isAmbiguous = json?.startsWith('"') && isJson(JSON.parse(json) as string);
    return isAmbiguous ? `"key":${JSON.stringify(json)}` : this.#format.members(latin1);
  }

  /** The key as responses show it. */
  textOf(key: Buffer): string {
    return (JSON.parse(`{${this.members(key.toString('latin1'))}}`) as { key: string }).key;
  }

  meanings(text: Buffer): Meanings {
    const [exact, short]: [string[], string[]] = [[], []];
    for (const [value, isShort] of this.#values(text)) (isShort ? short : exact).push(keySortText(value));
    return { exact, short };
  }

  /**
   * A bound of a range, as a sort text. It may leave out the last fields of a record. undefined: no key has a value. Throws
   * `parameter_invalid`.
   */
  bound(text: Buffer): string | undefined {
    if (!this.hasAny) return undefined;
    const [fitting] = this.#values(text);
    if (fitting !== undefined) return fitting[0].parts.join('');
    const [json] = this.#readings(text, 'field');
    const value = json === undefined ? undefined : attempt(() => sortedValue(json, this.orders, false));
    const names = value?.shape?.names;
    if (value !== undefined && names === undefined) return value.parts[0];
    for (const shape of names === undefined ? [] : this.orders.shapes) {
      const first = shape.names.slice(0, names!.length).map((name) => value!.parts[names!.indexOf(name)]);
      if (first.length === names!.length && !first.includes(undefined)) return first.join('');
    }
    throw this.refusal('A bound of a range must be a key, or the first fields of one.');
  }

  /**
   * The bytes that a producer of the key `like` would write for the text; undefined: it does not fit. `isStrict`: all texts of one value
   * get the same bytes.
   */
  spell(text: Buffer, like: Buffer, isStrict: boolean): Buffer | undefined {
    const spelling = this.#spellings.of(like);
    if (typeof spelling !== 'object') return undefined;
    const { parts = [], shape } = attempt(() => sortedValue(spelling.read(like), this.orders, false)) ?? {};
    const isShort = shape?.names.length === 1 && !startsRecord(text.toString('latin1', 0, 64));
    const jsons = isShort
      ? this.#readings(text, 'field', isStringText(parts[0]!)).map((json) => recordOf(shape.names[0]!, json))
      : this.#readings(text, 'key');
    for (const json of jsons) {
      const key = attempt(() => spelling.write(json, like, isStrict));
      if (key !== undefined) return key;
    }
    return undefined;
  }

  /** `parameter_invalid`, with a key that fits. */
  refusal(detail: string): BitacoraError {
    const example = [...this.#seen.values()].at(-1)?.example;
    const shown = example === undefined ? '' : ` Keys of this table look like ${blurred(this.textOf(example))}.`;
    return new BitacoraError('parameter_invalid', detail + shown);
  }

  clear(): void {
    this.#seen.clear();
    this.orders.clear();
    [this.#hasStrings, this.#hasOthers] = [false, false];
  }

  get #isMixed(): boolean {
    return this.#hasStrings && this.#hasOthers && !this.#spellings.quotesStrings;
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
    const fields = onlyFields.size;
    if (shape === undefined) seen.hasOthers = true;
    else seen.hasRecords = true;
    if (shape?.names.length === 1 && fields < onlyFieldsMax) onlyFields.set(shape.names[0]!, isStringText(parts[0]!));
    if (hasRecords !== seen.hasRecords || hasOthers !== seen.hasOthers || fields < onlyFields.size) this.lessons += 1;
  }

  /** What the text means in each spelling that it fits, exact meanings first. */
  #values(bytes: Buffer): (readonly [SortedValue, isShort: boolean])[] {
    const values: (readonly [SortedValue, boolean])[] = [];
    const add = (spelling: Spelling, example: Buffer, json: string, isShort: boolean): void => {
      const value = attempt(() =>
        sortedValue(spelling.keeps?.(json) ? json : spelling.read(spelling.write(json, example)), this.orders, false),
      );
      if (value !== undefined) values.push([value, isShort]);
    };
    if (!isUtf8(bytes)) return values;
    const text = bytes.toString('utf8');
    for (const json of this.#readings(text, 'key')) {
      const kind = startsRecord(json) ? 'hasRecords' : 'hasOthers';
      for (const [spelling, seen] of this.#seen) if (seen[kind]) add(spelling, seen.example, json, false);
    }
    // An error takes longer than a look-up, so a record is not tried as a field of itself.
    if (values.length > 0 && startsRecord(text)) return values;
    for (const [spelling, { example, onlyFields }] of this.#seen) {
      for (const [name, isString] of onlyFields) {
        for (const json of this.#readings(text, 'field', isString)) {
          const before = values.length;
          add(spelling, example, recordOf(name, json), true);
          if (values.length > before && !spelling.takesAnything) break;
        }
      }
    }
    return values;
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

function recordOf(name: string, json: string): string {
  return `{${JSON.stringify(name)}:${json}}`;
}

function startsRecord(json: string): boolean {
  return /^\s*\{/.test(json);
}

/** Keeps the form of a key, but not its content, which the client may have no right to. */
function blurred(text: string): string {
  const blur = (part: string): string => part.replace(/\d/g, '1').replace(/\p{L}/gu, 'a');
  if (!startsRecord(text)) return blur(text).slice(0, 200);
  const parts = /("(?:[^"\\]|\\.)*")(\s*:)?|-?\d[\d.]*/g;
  return text.replace(parts, (part, _, colon) => (colon === undefined ? blur(part) : part)).slice(0, 200);
}
