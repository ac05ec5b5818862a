import { type Constant, shortNumberAt } from './constant.ts';
import type { Condition, Test, TextRange } from './expr.ts';
import { foldedAt } from './fold.ts';
import { invalid, type Path, type Visitor } from './path.ts';
import { type Kind, kindAt, kinds, successor, textAt, timeMarkAt } from './value-text.ts';

/** With a longer text, V8's search may take as many steps as the product of both lengths. */
const soughtLengthMax = 250;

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
  return meanings.map(({ nearest }) => nearest).filter(Number.isFinite);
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
    for (const [mark, time] of times.entries())
      if (time !== undefined) timeTexts[mark] = (timeTexts[mark] ?? new Set()).add(time.text);
  }
  const present = new Set(meanings.map(({ kind }) => kind));
  // NaN stands for the long numbers, which only their sort text tells apart.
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
  // For each kind, the bound that lets most values in.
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
  // A range of texts also has the entries of times, which compare only with times.
  const isExact = constant.kind === kinds.number;
  return { op: 'test', path, visit: holds, numbers: numbersIn(constant.meanings), condition, isExact };
}

export function prefixed(path: Path, { kind, text }: Constant): Test {
  if (kind !== kinds.string) throw invalid('$prefix takes text.');
  // Without the two characters that end a string.
  const start = text.slice(0, -2);
  const begins: Visitor = (document, at) => kindAt(document, at) === kind && textAt(document, at).startsWith(start);
  const condition: Condition = { path, ranges: [[start, successor(start)]] };
  return { op: 'test', path, visit: begins, numbers: [], condition, isExact: true };
}

export function containing(path: Path, sought: string): Test {
  if (sought.length > soughtLengthMax) throw invalid(`$contains takes up to ${soughtLengthMax} characters.`);
  const visit: Visitor = (document, at) =>
    kindAt(document, at) === kinds.string && foldedAt(document, at).includes(sought);
  return { op: 'test', path, visit, numbers: [], sought };
}
