import { getOrAdd } from '../../runtime/maps.ts';
import { shown } from '../documents/path.ts';
import {
  addToSample,
  countOf,
  emptySample,
  type FieldSample,
  isCertain,
  isEpochLook,
  sampledValue,
  sizeOf,
} from '../documents/types/field-sample.ts';
import type { TypeName } from '../documents/types/field-type.ts';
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

interface Seen extends FieldSample {
  /** The texts that are numbers in plain digits, such as "12.50". */
  readonly quotedNumbers: string[];
  /** Counts the numbers in plain digits, with or without quotes. */
  plainNumbers: number;
}

const fieldsMax = 1_000;
const guessedMax = 32;
/**
 * A field that occurs in less than this share of the rows gets no type, because its name is probably a key of a map.
 */
const presentShare = 0.02;
const wholesMin = 5;
const valueBytesMax = 80;
/** The types cannot read all escapes, so a value counts only in plain ASCII, apart from a zone's name at its end. */
const plainJson = /^(?:[ -[\]-~]|\\\/)*(?:\((?:[^\\]|\\u00(?!22|5c)[2-7a-f][\da-f])*\)")?$/i;

// These patterns match the words of a field's name.
const timeWords =
  /\b(ts|\w*timestamp|(date|event|start|end|[acm])?time|date|epoch|created|updated|modified|deleted|expires|expiry|since|until|exp|iat|nbf)\b| (at|on)$/;
const durationWords = /\b(duration|elapsed|latency|response|cpu|total|spent|taken|bytes|size)\b/;
const amountWords =
  /\b(price|amount|(sub)?total|cost|balance|fee|tax|discount|salary|revenue|quantity|qty|weight|temperature|lat|latitude|lon|lng|longitude)$/;
const labelWords = /\b(\w*id|ids|key|code|zip|postal|phone|number|no|by|version|release|sku|ref|account|section)$/;

/** Guesses the setting `types` from valid documents. A field that a schema already marks as a time needs no type. */
export class TypeGuess {
  readonly #fields = new Map<string, Seen>();
  readonly #marked = new Set<string>();
  #rows = 0;

  add(row: Document): void {
    this.#rows += 1;
    visitLeaves(row, (field, document, at) => {
      if (this.#fields.size === fieldsMax && !this.#fields.has(field)) return;
      const seen = getOrAdd(this.#fields, field, () => ({ ...emptySample(), quotedNumbers: [], plainNumbers: 0 }));
      if (timeMarkAt(document, at) > 0) this.#marked.add(field);
      const value = sampledValue(document, at);
      const end = skipValue(document.bytes, at, Math.min(document.end, at + valueBytesMax + 1));
      const isPlain = end - at <= valueBytesMax && plainJson.test(document.bytes.toString('latin1', at, end));
      addToSample(seen, isPlain ? value : { ...value, look: undefined });
      if (!isPlain || !/^-?(0|[1-9]\d*)(\.\d+)?$/.test(value.text)) return;
      seen.plainNumbers += 1;
      if (value.isQuoted) seen.quotedNumbers.push(value.text);
    });
  }

  get result(): GuessedTypes {
    const verdicts = [...this.#fields]
      .filter(([field, seen]) => sizeOf(seen) >= this.#rows * presentShare && !this.#marked.has(field))
      .filter(([field]) => typesProblem({ [field]: 'time' }) === undefined)
      .flatMap(([field, seen]) => {
        const verdict = asTime(field, seen) ?? asEpoch(field, seen) ?? asNumber(field, seen);
        return verdict === undefined ? [] : { field, ...verdict };
      })
      .slice(0, guessedMax);
    return {
      types: Object.fromEntries(verdicts.flatMap(({ field, type }) => (type === undefined ? [] : [[field, type]]))),
      notes: verdicts.flatMap(({ note }) => note ?? []),
    };
  }
}

function asTime(field: string, sample: FieldSample): Verdict | undefined {
  const times = sample.counts.get('time') ?? 0;
  if (isCertain(times, sizeOf(sample))) return typed(field, 'time', sizeOf(sample) - times);
  if (times === 0 || countOf(sample, isEpochLook) === 0) return undefined;
  return { note: `${shown(field)} has times both as text and as numbers, so it gets no type.` };
}

function asEpoch(field: string, sample: FieldSample): Verdict | undefined {
  const words = wordsOf(field);
  if (!timeWords.test(words) || durationWords.test(words) || labelWords.test(words)) return undefined;
  const plausible = countOf(sample, isEpochLook);
  const values = sizeOf(sample) - sample.unset;
  if (!isCertain(plausible, values)) return undefined;
  const found = [...sample.counts.keys()].filter(isEpochLook).sort();
  if (found.length === 1) return typed(field, found[0]!, values - plausible);
  return { note: `${shown(field)} has times in several units (${found.join(', ')}), so it gets no type.` };
}

/**
 * Guesses whether a field with quoted digits, such as "12.50", should get the type `number`. Codes such as ZIP codes
 * must stay text, so the field needs a name like `price` or a fixed number of decimals.
 */
function asNumber(field: string, seen: Seen): Verdict | undefined {
  const words = wordsOf(field);
  const quoted = seen.quotedNumbers;
  if (seen.plainNumbers < sizeOf(seen) || quoted.length === 0) return undefined;
  const decimals = new Set(quoted.map((text) => /\.(\d{2,})$/.exec(text)?.[1]?.length));
  // Quoted numbers that all have the same count of decimals are probably amounts. But versions such as "3.10" and
  // "3.11" look the same, so also require several different integer parts.
  const wholes = new Set(quoted.map((text) => text.split('.')[0]));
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
