import { itemAt, type Path, rootOf } from '../formats/documents/path.ts';
import { nullText, textAt } from '../formats/documents/value-text.ts';
import {
  type Document,
  documentInText,
  findMember,
  firstItem,
  missing,
  nextItem,
  openBrace,
  openBracket,
} from '../formats/json/bytes.ts';
import { getOrAdd } from '../runtime/maps.ts';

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

/**
 * One field of a query's `sort`, during a walk down a JSON document. The walk has already passed the first `depth`
 * parts of the field's path.
 */
interface Step {
  readonly field: Sorted;
  /** The field's index in the sort. */
  readonly at: number;
  readonly depth: number;
}

/**
 * A set of sort fields whose paths are followed through a document together, because they have led to the same JSON
 * value so far. For example, `items.price` and `items.name` stay together as far as `items`. The sets derived from this
 * one are cached, because each item of an array needs them again, and an array may have half a million items.
 */
class Steps {
  readonly all: readonly Step[];
  readonly ended: readonly Step[];
  /**
   * The sort fields that have two or more parts of their path left at this level of the JSON document, such as `a.b`.
   * They need an extra check, because the object may have a single member named "a.b".
   */
  readonly nested: readonly Step[];
  #branches: readonly Branch[] | undefined;
  readonly #subsets = new Map<number, Steps>();

  constructor(all: readonly Step[]) {
    this.all = all;
    this.ended = all.filter((step) => partOf(step) === undefined);
    this.nested = all.filter(({ field, depth }) => depth + 1 < field.path.parts.length);
  }

  /** The sort fields, grouped by the next part of their paths, so that each member is looked up only once. */
  get branches(): readonly Branch[] {
    this.#branches ??= [...new Set(this.all.flatMap((step) => partOf(step) ?? []))].map((part) => {
      const steps = this.all.filter((step) => partOf(step) === part);
      const { field, depth } = steps[0]!;
      const onward = new Steps(steps.map((step) => ({ ...step, depth: step.depth + 1 })));
      const bits = bitsOf(steps);
      return { name: field.path.names[depth]!, index: field.path.indexes[depth]!, onward, bits };
    });
    return this.#branches;
  }

  without(bits: number): Steps {
    if (bits === 0) return this;
    return getOrAdd(this.#subsets, bits, () => new Steps(this.all.filter(({ at }) => !(bits & (1 << at)))));
  }
}

interface Branch {
  readonly name: Buffer;
  readonly index: number;
  readonly onward: Steps;
  /**
   * A bit mask of the sort fields whose paths continue into this branch of the JSON document. Bit `n` stands for the
   * field at index `n` of the query's `sort`.
   */
  readonly bits: number;
}

/**
 * A row's value for each field of the query's `sort`. Each value is encoded as a string that sorts as the value does.
 */
type Texts = string[];

/**
 * Rows are sorted by their values encoded as strings, and each such string is cut after this many bytes. That limits
 * the memory for a page of results, and the length of the paging cursor `after`, which contains these strings.
 */
export const textBytesMax = 1_024;
/** An empty array sorts before null. */
const emptyArrayText = '\x00';

/** Encodes the value at `at` as a string that sorts as the value does. The string is cut after `textBytesMax` bytes. */
export function sortTextAt(document: Document, at: number): string {
  const text = textAt(document, at, textBytesMax);
  return text.length > textBytesMax ? text.slice(0, textBytesMax) : text;
}

/**
 * Returns a function that reads a document's value for each sort field. Each value is encoded as a string that sorts as
 * the value does.
 */
export function sortTextsOf(fields: readonly Sorted[]): (document: Document) => string[] {
  const steps = new Steps(fields.map((field, at) => ({ field, at, depth: 0 })));
  const outerSteps = steps.all.filter(({ field }) => field.path.readsKeyOrValue);
  return (document) => {
    const texts: Texts = [];
    const root = rootOf(document);
    inValue(root, root.start, steps, texts);
    for (const { field, at } of outerSteps) {
      const outer = field.path.outerRoot(document);
      if (outer === undefined) continue;
      const outerTexts: Texts = [];
      inValue(outer, outer.start, steps, outerTexts);
      texts[at] = outerTexts[at]!;
    }
    return texts;
  };
}

function follow(document: Document, at: number, steps: Steps, texts: Texts): void {
  if (at === missing) for (const step of steps.all) texts[step.at] = nullText;
  else if (document.bytes[at] === openBracket) inArray(document, at, steps, texts);
  else inValue(document, at, steps, texts);
}

/**
 * Reads sort values from the JSON value at byte offset `at`, and stores them in `texts` as sortable strings. `steps`
 * lists the sort fields, each with the rest of its path. A field whose path ends here gets the value itself, even if
 * that is an array. The other fields descend into the value's members.
 */
function inValue(document: Document, at: number, steps: Steps, texts: Texts): void {
  const { bytes, end } = document;
  for (const step of steps.ended) {
    const converted = step.field.path.converted(document, at);
    texts[step.at] = converted === undefined ? sortTextAt(document, at) : sortTextAt(converted, 0);
  }
  for (const { name, onward } of steps.branches) {
    const inner = bytes[at] === openBrace ? findMember(bytes, at, end, name) : missing;
    inMember(document, inner, onward, texts);
  }
  if (bytes[at] === openBrace && steps.nested.length > 0) inDottedMembers(document, at, steps, texts);
}

/**
 * Reads the sort values that lie in members with dots in their names, and stores them in `texts`. For example, the
 * paths `a.b.x` and `a.b.y` may both lead through a member named "a.b". Fields that share a member are read in one
 * call, because if the member is an array, they must take their values from the same item.
 */
function inDottedMembers(document: Document, at: number, { nested }: Steps, texts: Texts): void {
  const byMember = new Map<number, Step[]>();
  for (const step of nested) {
    const member = step.field.path.dottedMember(document, at, step.depth);
    if (member !== undefined) getOrAdd(byMember, member.at, () => []).push({ ...step, depth: member.depth });
  }
  for (const [member, steps] of byMember) inMember(document, member, new Steps(steps), texts);
}

/**
 * Reads sort values from one member of an object, and stores them in `texts`. `at` is the byte offset of the member's
 * value. If that value is a string with JSON inside, such as a database's JSON column, longer paths descend into that
 * JSON.
 */
function inMember(document: Document, at: number, steps: Steps, texts: Texts): void {
  follow(document, at, steps, texts);
  const inner = at !== missing && steps.ended.length < steps.all.length ? documentInText(document, at) : undefined;
  if (inner !== undefined) follow(inner, inner.start, steps.without(bitsOf(steps.ended)), texts);
}

function bitsOf(steps: readonly Step[]): number {
  return steps.reduce((sum, { at }) => sum | (1 << at), 0);
}

function inArray(document: Document, at: number, steps: Steps, texts: Texts): void {
  const { bytes, end } = document;
  let numbered = 0;
  for (const { index, onward, bits } of steps.branches) {
    const item = itemAt(document, at, index);
    if (item === missing) continue;
    inNumberedItem(document, item, onward, texts);
    numbered |= bits;
  }
  const spread = steps.without(numbered);
  if (spread.all.length === 0) return;
  for (const step of spread.all) texts[step.at] = nullText;
  for (const step of spread.ended) texts[step.at] = emptyArrayText;
  const candidate: Texts = [];
  const first = firstItem(bytes, at, end);
  for (let item = first; item !== missing; item = nextItem(bytes, item, end)) {
    inValue(document, item, spread, candidate);
    if (item !== first && !comesBefore(candidate, texts, spread)) continue;
    for (const step of spread.all) texts[step.at] = candidate[step.at]!;
  }
}

/**
 * Reads sort values from an array item that a path names by its index, as in `items.0`, and stores them in `texts`. If
 * the path ends there and the item is itself a non-empty array, that whole array is the sort value.
 */
function inNumberedItem(document: Document, item: number, steps: Steps, texts: Texts): void {
  const { bytes, end } = document;
  follow(document, item, steps, texts);
  if (bytes[item] !== openBracket || firstItem(bytes, item, end) === missing) return;
  for (const step of steps.ended) texts[step.at] = sortTextAt(document, item);
}

function comesBefore(these: Texts, those: Texts, steps: Steps): boolean {
  for (const { at, field } of steps.all) {
    if (these[at] !== those[at]) return these[at]! < those[at]! !== field.isDescending;
  }
  return false;
}

function partOf({ field, depth }: Step): string | undefined {
  return field.path.parts[depth];
}
