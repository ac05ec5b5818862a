import { getOrAdd } from '../../runtime/maps.ts';
import { shown } from '../documents/path.ts';
import { epochUnitOf, isTimeText, type TypeName } from '../documents/types/field-type.ts';
import { visitLeaves } from '../documents/types/leaves.ts';
import { type TypeList, typesProblem } from '../documents/types/types.ts';
import { timeMarkAt } from '../documents/value-text.ts';
import { type Document, skipValue } from '../json/bytes.ts';

export interface GuessedTypes {
  readonly types: TypeList;
  readonly notes: readonly string[];
}

/** The guess for one field: a type, a remark for the user, or both. */
interface Verdict {
  readonly type?: TypeName;
  readonly note?: string;
}

const fieldsMax = 1_000;
const guessedMax = 32;
const valueBytesMax = 80;
/**
 * A field gets a type only if at least this share of its values fits the type. A guess changes results, so it demands
 * more than a hint does, and placeholders such as `NA` count against it.
 */
const fittingShare = 0.9;
/**
 * A field that occurs in less than this share of the rows gets no type, because its name is probably a key of a map.
 */
const presentShare = 0.02;
const wholesMin = 5;

// These patterns match the words of a field's name.
const timeWords =
  /\b(ts|\w*timestamp|(date|event|start|end|[acm])?time|date|epoch|created|updated|modified|deleted|expires|expiry|since|until|exp|iat|nbf)\b| (at|on)$/;
const durationWords = /\b(duration|elapsed|latency|response|cpu|total|spent|taken|bytes|size)\b/;
const amountWords =
  /\b(price|amount|(sub)?total|cost|balance|fee|tax|discount|salary|revenue|quantity|qty|weight|temperature|lat|latitude|lon|lng|longitude)$/;
const labelWords = /\b(\w*id|ids|key|code|zip|postal|phone|number|no|by|version|release|sku|ref|account|section)$/;

/** Guesses the setting `types` from valid documents. A field that a schema already marks as a time needs no type. */
export class TypeGuess {
  /** The JSON of each field's values, except for null and empty texts. */
  readonly #values = new Map<string, string[]>();
  readonly #marked = new Set<string>();
  #rows = 0;

  add(row: Document): void {
    this.#rows += 1;
    visitLeaves(row, (field, document, at) => {
      if (this.#values.size === fieldsMax && !this.#values.has(field)) return;
      const end = skipValue(document.bytes, at, Math.min(document.end, at + valueBytesMax));
      const json = document.bytes.toString('latin1', at, end);
      const values = getOrAdd(this.#values, field, () => []);
      if (timeMarkAt(document, at) > 0) this.#marked.add(field);
      else if (json !== 'null' && json !== '""') values.push(json);
    });
  }

  get result(): GuessedTypes {
    const verdicts = [...this.#values]
      .filter(([field, { length }]) => length >= this.#rows * presentShare && !this.#marked.has(field))
      .filter(([field]) => typesProblem({ [field]: 'time' }) === undefined)
      .flatMap(([field, values]) => {
        const verdict = asTime(field, values) ?? asEpoch(field, values) ?? asNumber(field, values);
        return verdict === undefined ? [] : { field, ...verdict };
      })
      .slice(0, guessedMax);
    return {
      types: Object.fromEntries(verdicts.flatMap(({ field, type }) => (type === undefined ? [] : [[field, type]]))),
      notes: verdicts.flatMap(({ note }) => note ?? []),
    };
  }
}

function asTime(field: string, values: readonly string[]): Verdict | undefined {
  const times = values.filter((json) => json.startsWith('"') && isTimeText(json.slice(1, -1).replaceAll('\\/', '/')));
  if (times.length === 0) return undefined;
  if (times.length >= values.length * fittingShare) return typed(field, 'time', values.length - times.length);
  if (!values.some((json) => epochUnitOf(json) !== undefined)) return undefined;
  return { note: `${shown(field)} has times both as text and as numbers, so it gets no type.` };
}

function asEpoch(field: string, values: readonly string[]): Verdict | undefined {
  const words = wordsOf(field);
  if (!timeWords.test(words) || durationWords.test(words) || labelWords.test(words)) return undefined;
  // Programs write 0 or -1 for a time that is not set.
  const units = values.filter((json) => !/^"?(0|-1)"?$/.test(json)).map(epochUnitOf);
  const plausible = units.filter((unit) => unit !== undefined);
  if (plausible.length === 0 || plausible.length < units.length * fittingShare) return undefined;
  const found = [...new Set(plausible)].sort();
  if (found.length === 1) return typed(field, found[0]!, units.length - plausible.length);
  return { note: `${shown(field)} has times in several units (${found.join(', ')}), so it gets no type.` };
}

/**
 * Guesses whether a field with quoted digits, such as "12.50", should get the type `number`. Codes such as ZIP codes
 * must stay text, so the field needs a name like `price` or a fixed number of decimals.
 */
function asNumber(field: string, values: readonly string[]): Verdict | undefined {
  const words = wordsOf(field);
  const areNumbers = values.every((json) => /^("?)-?(0|[1-9]\d*)(\.\d+)?\1$/.test(json));
  const quoted = values.filter((json) => json.startsWith('"'));
  if (!areNumbers || quoted.length === 0) return undefined;
  const decimals = new Set(quoted.map((json) => /\.(\d{2,})"/.exec(json)?.[1]?.length));
  // Quoted numbers that all have the same count of decimals are probably amounts. But versions such as "3.10" and
  // "3.11" look the same, so also require several different integer parts.
  const wholes = new Set(quoted.map((json) => json.split('.')[0]));
  const isFixed =
    decimals.size === 1 && !decimals.has(undefined) && wholes.size >= wholesMin && !labelWords.test(words);
  return isFixed || amountWords.test(words) ? { type: 'number' } : undefined;
}

function typed(field: string, type: TypeName, others: number): Verdict {
  if (others === 0) return { type };
  return { type, note: `${shown(field)} gets the type ${type}, but ${others} of its sampled values look different.` };
}

/**
 * Splits the last part of a field's path into lower-case words. For example, `order.createdAt` becomes `created at`.
 */
function wordsOf(field: string): string {
  const name = field.slice(field.lastIndexOf('.') + 1).replace(/([a-z\d])([A-Z])/g, '$1 $2');
  return name
    .replace(/[^a-z\d]+/gi, ' ')
    .trim()
    .toLowerCase();
}
