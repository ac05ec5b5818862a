// Tells what a field seems to hold. The guess of `types`, SQL's notices and the hints of queries all ask here.
import { addToCount } from '../../../runtime/maps.ts';
import { type Document, quote, skipValue } from '../../json/bytes.ts';
import { parseDuration } from '../../times/duration.ts';
import { dependsOnCountry, isoSpelling } from '../../times/spellings.ts';
import { isClock, parseTime, timeForms } from '../../times/time.ts';
import { stringAt } from '../string-at.ts';
import { timeMarkAt } from '../value-text.ts';
import { epochDigits, plausibleSeconds, type TypeName } from './field-type.ts';

/** The type that a value seems to have. `localSpelling` stands for dates such as `03/01/2026`, which no type reads. */
export type Look = TypeName | 'localSpelling';

export interface SampledValue {
  /** The value without its quotes and escapes. */
  readonly text: string;
  readonly isQuoted: boolean;
  /** Whether the value is null, or a text that programs write for a missing value, such as `NA`. */
  readonly isPlaceholder: boolean;
  readonly look: Look | undefined;
}

/** The tally of some values of one field. It is plain data, so that it can be sent to another thread. */
export interface FieldSample {
  /** Counts the values by their look, apart from placeholders. */
  readonly counts: Map<Look | undefined, number>;
  /** Counts the placeholders other than null and the empty text. */
  placeholders: number;
  /** Counts 0 and -1, which programs write for a time that is not set. */
  unset: number;
  /** The last of the values that `counts` has. */
  example?: string;
  /** The last of the values that `placeholders` counts. */
  placeholder?: string;
}

/** A hint names a look if at least this share of the values has it. Placeholders do not count. */
const likelyShare = 0.8;
/** A guessed type changes results, so it needs this larger share, and placeholders count against it. */
const certainShare = 0.9;
const valueBytesMax = 100;
const numberText = /^[-+]?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const placeholderText = /^(|n\/?a|#n\/a|null|nil|none|nan|unknown|-+|\.|\?|\\N)$/i;

export function emptySample(): FieldSample {
  return { counts: new Map(), placeholders: 0, unset: 0 };
}

/** Returns what the scalar value at `at` seems to be. */
export function sampledValue(document: Document, at: number): SampledValue {
  const isQuoted = document.bytes[at] === quote;
  const end = skipValue(document.bytes, at, Math.min(document.end, at + valueBytesMax + 1));
  if (end - at > valueBytesMax) return { text: 'a long text', isQuoted, isPlaceholder: false, look: undefined };
  const text = isQuoted ? stringAt(document, at) : document.bytes.toString('latin1', at, end);
  if (placeholderText.test(text)) return { text, isQuoted, isPlaceholder: true, look: undefined };
  const form = timeForms[timeMarkAt(document, at) - 1];
  const look = form === undefined ? lookOf(text) : form === 'duration' ? form : isClock(form) ? undefined : 'time';
  return { text, isQuoted, isPlaceholder: false, look };
}

export function addToSample(sample: FieldSample, { text, isQuoted, isPlaceholder, look }: SampledValue): void {
  if (!isPlaceholder) {
    addToCount(sample.counts, look, 1);
    if (text === '0' || text === '-1') sample.unset += 1;
    sample.example = text;
  } else if (isQuoted && text !== '') {
    sample.placeholders += 1;
    sample.placeholder = text;
  }
}

/** Returns the number of values whose look passes the test. */
export function countOf({ counts }: FieldSample, fits: (look: Look | undefined) => boolean): number {
  return [...counts].reduce((sum, [look, count]) => sum + (fits(look) ? count : 0), 0);
}

/** Returns the number of values other than null and the empty text. */
export function sizeOf(sample: FieldSample): number {
  return countOf(sample, () => true) + sample.placeholders;
}

/** Returns the look that a hint may name for the field. */
export function likelyLook(sample: FieldSample): Look | undefined {
  const needed = Math.max(1, countOf(sample, () => true) * likelyShare);
  const [only] = [...sample.counts].find(([, count]) => count >= needed) ?? [];
  return only ?? (countOf(sample, isNumberLook) >= needed ? 'number' : undefined);
}

/** Whether so many of the values fit a type that the field may get it unasked. */
export function isCertain(fitting: number, values: number): boolean {
  return fitting > 0 && fitting >= values * certainShare;
}

export function isEpochLook(look: Look | undefined): look is TypeName {
  return epochDigits.has(look as TypeName);
}

export function isNumberLook(look: Look | undefined): boolean {
  return look === 'number' || isEpochLook(look);
}

/** Whether the text is a time with a date, in a spelling that the type `time` reads. */
export function isTimeText(text: string): boolean {
  const iso = isoSpelling(text) ?? text;
  return /^\d{4}-\d\d-\d\d/.test(iso) && parseTime(iso) !== undefined;
}

/** Returns the type in whose unit the JSON is a time of this century, if there is one. */
export function epochUnitOf(json: string): TypeName | undefined {
  const number = /^("?)[1-9][\d.]*(e\+?\d+)?\1$/i.test(json) ? Number(json.replaceAll('"', '')) : 0;
  const { from, to } = plausibleSeconds;
  return [...epochDigits].find(([, digits]) => number >= from * 10 ** digits && number < to * 10 ** digits)?.[0];
}

function lookOf(text: string): Look | undefined {
  if (numberText.test(text)) return epochUnitOf(text) ?? 'number';
  if (isTimeText(text)) return 'time';
  if (dependsOnCountry(text)) return 'localSpelling';
  return text.includes(':') || parseDuration(text) === undefined ? undefined : 'duration';
}
