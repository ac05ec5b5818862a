import { firstItem, missing, quote } from '../../json/bytes.ts';
import type { Aggregate } from '../groups/grouping.ts';
import { type Reached, shown } from '../path.ts';
import { kindAt, kinds, timeMarkAt } from '../value-text.ts';
import type { Hint } from './field-check.ts';

/** The kinds of values that a sum passes over, with advice. Nodes send each other these names. */
const adviceByKind = {
  text: ' A number in quotes is text: store it as a number.',
  arrays: ' The items of an array are not added up, but a path such as "items.0.price" names one.',
  objects: ' Name a field inside, after a dot.',
  times: '',
  booleans: '',
} as const;

/** Names the kind of a value that is no number. Returns undefined if a sum loses nothing: the value is missing, null, "" or []. */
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

/** Returns no hint if the member of `values` has passed over nothing. */
export function passedOverHints({ operator, path }: Aggregate, passed: ReadonlySet<string>): Hint[] {
  const met = Object.entries(adviceByKind).filter(([kind]) => passed.has(kind));
  if (path === undefined || met.length === 0) return [];
  const [names, advice] = [met.map(([kind]) => kind).join(' and '), met.map(([, each]) => each).join('')];
  const message = `${operator} takes only numbers, so it has left out the rows in which ${shown(path.name)} leads to ${names}.${advice}`;
  return [{ code: 'not_a_number', field: path.name, message }];
}
