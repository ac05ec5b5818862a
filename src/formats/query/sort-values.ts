import { type Document, findMember, firstItem, missing, nextItem, openBrace, openBracket } from '../json/bytes.ts';
import type { Path } from './path.ts';
import { nullText, textAt } from './value-text.ts';

/*
 * Chooses the values by which a document with arrays sorts. MongoDB's rules for this differ from those for filters:
 * - An item without the field counts as null, even if it is no object.
 * - A number in a path means only the item at that place, if the array has one.
 * - Fields inside one array take their values from the same item.
 */

export interface Sorted {
  readonly path: Path;
  readonly isDescending: boolean;
}

/** A field of a sort, whose first `depth` parts have been followed. */
interface Step {
  readonly field: Sorted;
  readonly depth: number;
}

type Texts = Map<Sorted, string>;

/** Limits the memory of a page, and the length of `after`. */
const textBytesMax = 1_024;
/** An empty array sorts before null. */
const emptyArrayText = '\x00';

/** The sort text of one value. */
export function sortTextAt(document: Document, at: number): string {
  const text = textAt(document, at, textBytesMax);
  return text.length > textBytesMax ? text.slice(0, textBytesMax) : text;
}

/** The sort text for each field. */
export function sortTexts(document: Document, fields: readonly Sorted[]): string[] {
  const texts: Texts = new Map();
  const steps = fields.map((field) => ({ field, depth: 0 }));
  inValue(document, document.start, steps, texts);
  return fields.map((field) => texts.get(field)!);
}

function follow(document: Document, at: number, steps: readonly Step[], texts: Texts): void {
  if (document.bytes[at] === openBracket) inArray(document, at, steps, texts);
  else inValue(document, at, steps, texts);
}

/** Takes an array as a whole. */
function inValue(document: Document, at: number, steps: readonly Step[], texts: Texts): void {
  const { bytes, end } = document;
  for (const step of steps) {
    if (hasEnded(step)) texts.set(step.field, sortTextAt(document, at));
    else if (bytes[at] !== openBrace) texts.set(step.field, nullText);
    else if (isFirstWithPart(step, steps)) {
      follow(document, findMember(bytes, at, end, step.field.path.names[step.depth]!), onward(step, steps), texts);
    }
  }
}

function inArray(document: Document, at: number, steps: readonly Step[], texts: Texts): void {
  const { bytes, end } = document;
  const spread: Step[] = [];
  for (const step of steps) {
    const item = itemAt(document, at, step.field.path.indexes[step.depth] ?? -1);
    if (item === missing) spread.push(step);
    else if (isFirstWithPart(step, steps)) inNumberedItem(document, item, onward(step, steps), texts);
  }
  if (spread.length === 0) return;
  for (const step of spread) texts.set(step.field, hasEnded(step) ? emptyArrayText : nullText);
  const candidate: Texts = new Map();
  const first = firstItem(bytes, at, end);
  for (let item = first; item !== missing; item = nextItem(bytes, item, end)) {
    inValue(document, item, spread, candidate);
    if (item !== first && !comesBefore(candidate, texts, spread)) continue;
    for (const [field, text] of candidate) texts.set(field, text);
  }
}

/** An array that a path ends at by its number counts as a whole, unless it is empty. */
function inNumberedItem(document: Document, item: number, steps: readonly Step[], texts: Texts): void {
  const { bytes, end } = document;
  follow(document, item, steps, texts);
  if (bytes[item] !== openBracket || firstItem(bytes, item, end) === missing) return;
  for (const step of steps) if (hasEnded(step)) texts.set(step.field, sortTextAt(document, item));
}

function comesBefore(these: Texts, those: Texts, steps: readonly Step[]): boolean {
  const field = steps.find((step) => these.get(step.field) !== those.get(step.field))?.field;
  return field !== undefined && these.get(field)! < those.get(field)! !== field.isDescending;
}

function itemAt({ bytes, end }: Document, at: number, index: number): number {
  let item = index < 0 ? missing : firstItem(bytes, at, end);
  for (let i = 0; i < index && item !== missing; i += 1) item = nextItem(bytes, item, end);
  return item;
}

function partOf({ field, depth }: Step): string | undefined {
  return field.path.parts[depth];
}

function hasEnded(step: Step): boolean {
  return partOf(step) === undefined;
}

function isFirstWithPart(step: Step, steps: readonly Step[]): boolean {
  return steps.find((each) => partOf(each) === partOf(step)) === step;
}

/** The steps that have the same next part as this one, after that part. */
function onward(step: Step, steps: readonly Step[]): Step[] {
  return steps.filter((each) => partOf(each) === partOf(step)).map(({ field, depth }) => ({ field, depth: depth + 1 }));
}
