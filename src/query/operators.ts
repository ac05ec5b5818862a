import { type Constant, shortNumberAt } from '../formats/documents/constant.ts';
import { hasPart } from '../formats/documents/fold.ts';
import { invalid, type Path, type Visitor } from '../formats/documents/path.ts';
import { foldedAt, stringAt } from '../formats/documents/string-at.ts';
import type { FieldType } from '../formats/documents/types/field-type.ts';
import { type Kind, kindAt, kinds, successor, textAt, timeMarkAt } from '../formats/documents/value-text.ts';
import { type Document, documentInText, documentOf, skipValue } from '../formats/json/bytes.ts';
import { timeStartsFor } from '../formats/times/starts.ts';
import { readableText, timeForms } from '../formats/times/time.ts';
import { type Condition, type Test, type TextRange, timesBeyond } from './expr.ts';

/**
 * Matches a lower-case search text that could be part of a written time. The letters are those of `T`, `Z`, `UTC`,
 * `GMT`, `BC` and `infinity`, the `e` of an exponent, and the `s` of a duration.
 */
const timeCharacters = /^[-+:., \dbcefgimnstuyz]*$/;

export function equalTo(path: Path, constant: Constant): Test {
  const { meanings, kind, isPlain } = constant;
  const points = isPlain ? [constant.text] : [...new Set(meanings.map(({ text }) => text))];
  const visit: Visitor = (document, at) => constant.compare(document, at) === 0;
  const condition = kind === kinds.array ? undefined : conditionOf(path, points);
  return { op: 'test', path, visit, numbers: numbersIn(meanings), condition, isExact: isPlain };
}

function conditionOf(path: Path, points: readonly string[]): Condition {
  return { path, points, ranges: points.map((text) => [text, successor(text)]) };
}

function numbersIn(meanings: Constant['meanings']): number[] {
  const numbers: number[] = [];
  for (const { nearest } of meanings) if (Number.isFinite(nearest)) numbers.push(nearest);
  return numbers;
}

export function oneOf(path: Path, constants: readonly Constant[]): Test {
  if (constants.length === 1) return equalTo(path, constants[0]!);
  const meanings = constants.flatMap((constant) => constant.meanings);
  const points = [...new Set(meanings.map(({ text }) => text))];
  const hasArray = constants.some(({ kind }) => kind === kinds.array);
  const condition = hasArray ? undefined : conditionOf(path, points);
  const numbers = numbersIn(meanings);
  const texts = new Set(constants.map(({ text }) => text));
  const typedTexts = new Set([...texts, ...constants.flatMap(({ typed }) => typed?.text ?? [])]);
  const timeTexts: Set<string>[] = [];
  for (const { times } of constants) {
    for (const [mark, time] of times.entries()) {
      if (time !== undefined) timeTexts[mark] = (timeTexts[mark] ?? new Set()).add(time.text);
    }
  }
  const present = new Set(meanings.map(({ kind }) => kind));
  // The numbers of the `$in` list as doubles. A stored number that is not in this set is rejected without the slower
  // exact comparison. A number with an exponent or more than 15 digits is read as NaN, so the set includes NaN to let
  // it through.
  const listedNumbers = new Set([Number.NaN, ...numbers]);
  const lengthMax = Math.max(0, ...points.map(({ length }) => length)) + 1;
  const isListed: Visitor = (document, at) => {
    const kind = kindAt(document, at);
    if (!present.has(kind) || (kind === kinds.number && !listedNumbers.has(shortNumberAt(document, at)))) return false;
    const mark = timeMarkAt(document, at);
    const listed = mark > 0 ? timeTexts[mark] : document.isTyped ? typedTexts : texts;
    return listed?.has(textAt(document, at, lengthMax)) ?? false;
  };
  const isExact = constants.every(({ isPlain }) => isPlain);
  return { op: 'test', path, visit: isListed, numbers, condition, isExact };
}

export function compared(path: Path, constant: Constant, isAbove: boolean, includes: boolean): Test {
  // A constant may have several interpretations, such as a text, a number, or a time in various forms. Each gives its
  // own bound for an index scan. Where several bounds apply to the same kind of value, keep the one that gives the
  // widest scan.
  const bounds = new Map<Kind, string>();
  for (const { text, kind } of constant.meanings) {
    const bound = isAbove === includes ? text : successor(text);
    const known = bounds.get(kind) ?? bound;
    bounds.set(kind, bound < known === isAbove ? bound : known);
  }
  const ranges = [...bounds].map(([kind, bound]): TextRange => (isAbove ? [bound, kind.to] : [kind.from, bound]));
  const holds: Visitor = (document, at) => {
    const order = constant.compare(document, at);
    return order === 0 ? includes : isAbove ? order > 0 : order < 0;
  };
  const condition = constant.kind === kinds.array ? undefined : { path, ranges };
  // An index scan gives exact results only for numbers. An index stores times among the strings, so a scan of strings
  // may also find times that fail this test. Each row from such a scan must be tested again.
  const isExact = constant.kind === kinds.number;
  const times = Number.isInteger(constant.moment) ? timesBeyond(constant.moment, isAbove, includes) : undefined;
  return { op: 'test', path, visit: holds, numbers: numbersIn(constant.meanings), times, condition, isExact };
}

/**
 * Returns the test of a range operator on a field whose type is a time. A text that does not fit the type, such as
 * "n/a", is neither before nor after a time.
 */
export function comparedAsTime(path: Path, constant: Constant, isAbove: boolean, includes: boolean): Test {
  const test = compared(path, constant, isAbove, includes);
  if (constant.times.length === 0) return test;
  return { ...test, visit: (document, at) => timeMarkAt(document, at) > 0 && test.visit(document, at, false) };
}

/** Returns a test for a value, or an item of an array, that is not null and compares with none of the constants. */
export function ofOtherKind(path: Path, constants: readonly Constant[], type: FieldType | undefined): Test {
  const visit: Visitor = (document, at, isSpread) => {
    const kind = kindAt(document, at);
    const differs = (constant: Constant): boolean =>
      type?.isTime && constant.times.length > 0
        ? !isTime(document, at)
        : kind !== constant.kind && Number.isNaN(constant.compare(document, at));
    return !isSpread && kind !== kinds.null && constants.every(differs);
  };
  return { op: 'test', path, visit, numbers: [] };
}

/** Returns a test for a field that is not null, and has no items for `$elemMatch`. */
export function noArray(path: Path): Test {
  const visit: Visitor = (document, at, _isSpread, isItem) => {
    if (isItem || kindAt(document, at) === kinds.null) return false;
    const inText = documentInText(document, at);
    return kindAt(inText ?? document, inText?.start ?? at) !== kinds.array;
  };
  return { op: 'test', path, visit, numbers: [] };
}

export function prefixed(path: Path, { kind, text }: Constant, type?: FieldType): Test {
  if (kind !== kinds.string) throw invalid('$prefix takes text.');
  // Drop the two-character terminator of the encoded string, so that the rest is a prefix of longer encoded strings.
  const start = text.slice(0, -2);
  const begins: Visitor = (document, at) => isText(document, at) && textAt(document, at).startsWith(start);
  // An index cannot find a time by the start of another spelling than ISO 8601, such as `01/Mar` or `Sun`.
  if (isNumeric(type) || (type !== undefined && /^.(\d\d?([-/ ]|$)|[a-z]|\d{4}[/\d])/is.test(start))) {
    const visit: Visitor = (document, at) =>
      digitsAt(document, at)?.startsWith(start.slice(1)) ?? begins(document, at, false);
    return { op: 'test', path, visit, numbers: [], isOfShownRow: true };
  }
  const ofTimes = timeStartsFor(start.slice(1)).map((each) => start[0] + each);
  const starts = [start, ...ofTimes.filter((each) => !each.startsWith(start))];
  const ranges = starts.map((each): TextRange => [each, successor(each)]);
  const condition: Condition = { path, ranges, rangesWithoutTimes: [[start, successor(start)]] };
  const test: Test = { op: 'test', path, visit: begins, numbers: [], condition, isExact: true };
  // The comparable text of a very early or late time begins with `-` or `:`, and that of a duration with `;`. So such a
  // range may have other rows too.
  if (ofTimes.length === 0 && !/^.[-:;]/.test(start)) return test;
  // A time outside of the index ranges cannot be shown with the prefix, so its row need not be decoded again.
  const compared: Visitor = (document, at) => {
    const time = isTime(document, at) && textAt(document, at);
    return time !== false && starts.some((each) => time.startsWith(each));
  };
  return { ...test, isExact: false, onTimes: onTimes(path, compared, begins) };
}

export function containing(path: Path, sought: string, type?: FieldType): Test {
  const visit: Visitor = (document, at) => isText(document, at) && hasPart(foldedAt(document, at), sought);
  const shown: Visitor = (document, at) => digitsAt(document, at)?.includes(sought) ?? visit(document, at, false);
  if (isNumeric(type)) return { op: 'test', path, visit: shown, numbers: [], isOfShownRow: true };
  const test: Test = { op: 'test', path, visit, numbers: [], sought };
  return type !== undefined || timeCharacters.test(sought) ? { ...test, onTimes: onTimes(path, isTime, shown) } : test;
}

/**
 * Returns a test that lets `$prefix` or `$contains` match a time by the text that responses show. The test runs two
 * predicates. `compared` gets the field in the normalized form that queries use, and must reject everything but times.
 * It runs first, so that other rows need not be decoded again. `shown` then gets the field as responses show it, and
 * looks for the operand.
 */
function onTimes(path: Path, compared: Visitor, shown: Visitor): NonNullable<Test['onTimes']> {
  // Responses show a MongoDB date as an object such as {"$date":0}, which has no text for `$prefix` or `$contains` to
  // match. Detect such objects, so that the date's ISO 8601 text in UTC can be matched.
  const isObject: Visitor = (document, at) => kindAt(document, at) === kinds.object;
  const inUtc: Visitor = (document, at) => {
    if (!compared(document, at, false)) return false;
    const text = readableText(stringAt(document, at).slice(1), timeForms[timeMarkAt(document, at) - 1]!);
    return shown(documentOf(`"${text}"`), 0, false);
  };
  return (scope) =>
    scope.compared(path, compared) &&
    (scope.shown(path, shown) || (scope.shown(path, isObject) && scope.compared(path, inUtc)));
}

/** Whether reads show the values of the type as numbers or durations, and not as the text of a time. */
function isNumeric(type: FieldType | undefined): boolean {
  return type !== undefined && !type.readsTimeTexts;
}

/** Returns a number as it is written, or undefined for any other value. */
function digitsAt(document: Document, at: number): string | undefined {
  const { bytes, end } = document;
  return kindAt(document, at) === kinds.number ? bytes.toString('latin1', at, skipValue(bytes, at, end)) : undefined;
}

function isTime(document: Document, at: number): boolean {
  return timeMarkAt(document, at) > 0;
}

/**
 * Whether the value is an ordinary string, and not a time. Queries hold times as strings in an internal format, which
 * `$prefix` and `$contains` must not match because users never see it.
 */
function isText(document: Document, at: number): boolean {
  return kindAt(document, at) === kinds.string && !isTime(document, at);
}
