import { type Path, type Reached, shown } from '../../formats/documents/path.ts';
import { kindAt, kinds, timeMarkAt } from '../../formats/documents/value-text.ts';
import { type Document, firstItem, missing, quote } from '../../formats/json/bytes.ts';
import { isClock, pluralOf, timeForms } from '../../formats/times/time.ts';
import type { Grouping } from '../groups/grouping.ts';
import type { Hint } from './field-check.ts';

/**
 * Advice for the user when a sum has skipped values that are not numbers. The keys name the kinds of skipped values.
 * Nodes send these names to each other.
 */
const adviceByKind = {
  text: ' A number in quotes is text, unless the field has the type number in the table\'s setting "types".',
  arrays:
    ' Only SQL adds up an array of bare numbers, or items that also make the groups. A path such as "prices.0" names one item.',
  objects: ' Name a field inside, after a dot.',
  times: '',
  booleans: '',
} as const;

/**
 * Advice for the user when a query groups by time, as with `"every":"1h"`, and finds values that are not points in
 * time. The keys name the kinds of values found.
 */
const timeAdviceByKind = {
  numbers:
    ' If they count from 1970, all must have the unit that the setting "types" names for the field, such as epoch_s or epoch_ms.',
  text: ' Text must be a time like "2026-03-01T10:00:00Z", and fit the type of its field. Digits in quotes need the setting "types".',
  'times of day': ' A time of day has no date.',
  durations: '',
  arrays: '',
  objects: adviceByKind.objects,
  booleans: '',
} as const;

/**
 * Advice for the user when a query groups by ranges of numbers, as with `"every":10`, and finds values that are not
 * numbers. The keys name the kinds of values found.
 */
const widthAdviceByKind = {
  text: ' A number in quotes is text, unless the setting "types" calls the field a number.',
  times: ' For times, write a length such as "1h".',
  'times of day': '',
  durations: '',
  arrays: '',
  objects: adviceByKind.objects,
  booleans: '',
} as const;

/**
 * Names the kind of a value that is in no range of an `every`. Returns undefined if the value is missing, null, "" or
 * [].
 */
export function unrangedKindOf(document: Document, at: number): string | undefined {
  if (kindAt(document, at) === kinds.number) return 'numbers';
  const form = timeForms[timeMarkAt(document, at) - 1];
  return form !== undefined && isClock(form) ? pluralOf(form) : passedKindOf({ document, at, depth: 0 });
}

/**
 * Names the kind of a value that a sum skips, such as "text". Returns undefined if the value needs no hint: it is a
 * number, missing, null, "" or [].
 */
export function passedKindOf({ document, at }: Reached): keyof typeof adviceByKind | undefined {
  if (at === missing) return undefined;
  const { bytes, end } = document;
  switch (kindAt(document, at)) {
    case kinds.string:
      return timeMarkAt(document, at) > 0 ? 'times' : bytes[at + 1] === quote ? undefined : 'text';
    case kinds.array:
      return firstItem(bytes, at, end) === missing ? undefined : 'arrays';
    case kinds.object:
      return 'objects';
    case kinds.boolean:
      return 'booleans';
    default:
      return undefined;
  }
}

/**
 * Returns hints about values that a grouping query could not use, such as text in a `$sum`. `passed` names the kinds of
 * those values. It has one set for each aggregate in `values`, followed by one set for each field in `by`.
 */
export function passedOverHints({ by, ranges, values }: Grouping, passed: readonly ReadonlySet<string>[]): Hint[] {
  if (passed.every(({ size }) => size === 0)) return [];
  const ofValues = values.flatMap(({ operator, path }, member) =>
    hintsOn(
      'not_a_number',
      `${operator} takes only numbers, so it has left out the rows${path?.name.includes('.') ? ' or items' : ''}`,
      path,
      adviceByKind,
      passed[member]!,
    ),
  );
  const ofRanges = by.flatMap((path, field) => {
    const [code, taken, advice] = ranges[field]?.areTimes
      ? (['not_a_time', 'a length of time takes only times', timeAdviceByKind] as const)
      : (['not_a_number', 'a width takes only numbers', widthAdviceByKind] as const);
    return hintsOn(
      code,
      `"every" with ${taken}, so the group null has the rows`,
      path,
      advice,
      passed[values.length + field]!,
    );
  });
  return [...ofRanges, ...ofValues];
}

function hintsOn(
  code: Hint['code'],
  effect: string,
  path: Path | undefined,
  advices: Readonly<Record<string, string>>,
  passed: ReadonlySet<string>,
): Hint[] {
  const met = Object.entries(advices).filter(([kind]) => passed.has(kind));
  if (path === undefined || met.length === 0) return [];
  const names = met.map(([kind]) => kind).join(' and ');
  const advice = met.map(([, each]) => each).join('');
  const message = `${effect} in which ${shown(path.name)} leads to ${names}.${advice}`;
  return [{ code, field: path.name, message }];
}
