import { type Path, shown } from '../../formats/documents/path.ts';
import { stringAt } from '../../formats/documents/string-at.ts';
import { momentAt } from '../../formats/documents/time-value.ts';
import { isNumberLook, isTimeText, sampledValue } from '../../formats/documents/types/field-sample.ts';
import { epochDigits, type FieldType, plausibleSeconds } from '../../formats/documents/types/field-type.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, missing, quote, skipValue } from '../../formats/json/bytes.ts';
import { countryAdvice } from '../../formats/times/spellings.ts';
import { type FieldFilter, operatorsIn } from '../filter.ts';
import type { Hint } from './field-check.ts';

/**
 * Checks one value of a field. Returns a hint if the value has a problem, true if later values need no check, and false
 * to go on.
 */
export type TypeCheck = (document: Document, at: number) => Hint | boolean;

/** Matches a date with a time of day, and captures the separator between them and the zone. */
const dateAndClock = /^\d{4}-\d\d-\d\d([T ])\d\d[\d:.,]* ?(Z|UTC|GMT|[+-][\d:]+)?(?:[[ ].*)?$/i;

/**
 * Returns a check that warns of a value that does not fit the field's configured type, because range filters and sums
 * leave such values out. Missing fields, null and empty strings cause no warning, because they hold no data that could
 * be left out.
 */
export function unfitCheck({ name: field }: Path, type: FieldType): TypeCheck {
  const hint = (problem: string): Hint => ({
    code: 'type_unfit',
    field,
    message: `Some values of ${shown(field)} ${problem}. Correct them, or the table's setting "types".`,
  });
  return (document, at) => {
    const kind = kindAt(document, at);
    if (at === missing || kind === kinds.null || (kind === kinds.string && document.bytes[at + 1] === quote)) {
      return false;
    }
    if (type.isTime ? timeMarkAt(document, at) === 0 : type.isNumber && kind !== kinds.number) {
      return hint(`do not fit its type ${type.name}, so ranges and sums leave them out, and they sort and group apart`);
    }
    if (type.fixed !== undefined && !type.holds(document.bytes, at, skipValue(document.bytes, at, document.end))) {
      return hint(`do not fit its type ${type.name}`);
    }
    const meant = largerUnitOf(type, momentAt(document, at));
    return meant !== undefined && hint(`look like ${meant}, but its type ${type.name} makes them times early in 1970`);
  };
}

/**
 * Guesses whether a field's type has the wrong unit, such as `epoch_ms` for numbers that count seconds since 1970.
 * `moment` is a stored number read as a time in the configured unit. Returns a type with a coarser unit in which the
 * same number is a time of this century, or undefined if there is none.
 */
function largerUnitOf({ name }: FieldType, moment: number): string | undefined {
  const own = epochDigits.get(name) ?? 0;
  // A number that is read in the wrong unit rarely falls on a whole minute. So assume that a time on a whole minute is
  // correct, such as a birthday in 1970.
  if (moment % 60_000 === 0) return undefined;
  for (const [other, digits] of epochDigits) {
    const seconds = moment * 10 ** (own - digits - 3);
    if (digits < own && seconds >= plausibleSeconds.from && seconds < plausibleSeconds.to) return other;
  }
  return undefined;
}

/**
 * Returns a check for a field without a type that a query sorts, or compares with a bound. It warns of durations, and
 * of times in another spelling than ISO 8601, because their order as text is not their order in time. Most sorted
 * queries run it, so the first value that tells anything decides.
 */
export function spellingCheck({ name: field }: Path): TypeCheck {
  return (document, at) => {
    if (at === missing || kindAt(document, at) === kinds.null) return false;
    if (kindAt(document, at) !== kinds.string || timeMarkAt(document, at) > 0) return true;
    const { text, look, isPlaceholder } = sampledValue(document, at);
    if (/^\d{4}-\d\d-\d\d/.test(text)) return true;
    // A short text may be a placeholder that only this table uses.
    if (look === undefined || isNumberLook(look)) return text.length > 4 && !isPlaceholder;
    const remedy =
      look === 'localSpelling'
        ? `${countryAdvice} in SQL.`
        : `Give the field the type ${look} in the table's setting "types".`;
    const message = `${shown(field)} holds text such as ${shown(text)}, which compares and sorts as text. ${remedy}`;
    return { code: 'time_as_text', field, message };
  };
}

/**
 * Returns a check that warns if a filter compares times as plain text although they are written differently. The stored
 * time and the filter's bound must have the same zone, and the same character (`T` or a space) after the date.
 * Otherwise their text order is not their time order. Returns undefined if no bound of the filter has a time of day.
 */
export function textTimeCheck({ path: { name: field }, json }: FieldFilter): TypeCheck | undefined {
  // Every query runs this code, and few have a time as a bound, so a cheap pattern is tried first.
  const bounds = /\d[T ]\d/i.test(json) ? boundsIn(json).filter((bound) => dateAndClock.test(bound)) : [];
  if (bounds.length === 0) return undefined;
  return (document, at) => {
    if (timeMarkAt(document, at) > 0) return true;
    const value = at !== missing && kindAt(document, at) === kinds.string ? stringAt(document, at) : '';
    const bound =
      dateAndClock.test(value) && isTimeText(value)
        ? bounds.find((each) => separatorAndZoneOf(each) !== separatorAndZoneOf(value))
        : undefined;
    if (bound === undefined) return false;
    const message = `${shown(field)} holds text such as ${shown(value)}, so it was compared with ${shown(bound)} as text, not as a time. Write the bound with the same separator and zone, or give the field the type time in the table's setting "types".`;
    return { code: 'time_as_text', field, message };
  };
}

/**
 * Returns the string operands of `$gt`, `$gte`, `$lt` and `$lte` in the JSON of a field's operators, including those
 * inside `$not`.
 */
function boundsIn(json: string): string[] {
  return (operatorsIn(json) ?? []).flatMap(([name, value]) => {
    if (name === '$not') return boundsIn(value);
    return /^\$[gl]t/.test(name) && value.startsWith('"') ? (JSON.parse(value) as string) : [];
  });
}

/**
 * Returns the character after a time's date (`T` or a space), followed by the time's offset from UTC. Two times compare
 * correctly as texts only if they agree in both.
 */
function separatorAndZoneOf(time: string): string {
  const [, separator, zone = ''] = dateAndClock.exec(time)!;
  return separator + (/[1-9]/.test(zone) ? zone.replaceAll(':', '').padEnd(7, '0') : '');
}
