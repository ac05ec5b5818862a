import { type Document, documentOf } from '../json/bytes.ts';
import { scratch } from './scratch.ts';

/**
 * Gives the wanted fields their values from the stored value in `bytes[start, end)`. They are those of `Documents.comparable`. Returns false
 * to decline the row, which the plain decoder then reads. A reader must decline each row that the plain decoder refuses.
 */
export type FieldReader = (bytes: Buffer, start: number, end: number, contentType: string | undefined) => boolean;

/** What a field has in the row that was read last. A reader may note `members` for an object whose members it has read one by one. */
export const holds = { nothing: 0, number: 1, json: 2, members: 3 } as const;

/**
 * The bytes of a JSON object from the end of one value to the start of the next, which rows mostly share. They are compared as doubles of
 * eight bytes, or as two integers if there are fewer. Only 0 has two spellings as a double, and JSON has no zero bytes.
 */
export interface Label {
  length: number;
  /** The index of the member among the field's children, or a negative number. */
  index: number;
  first: number;
  /** It may overlap the words before it. */
  last: number;
  readonly middle: number[];
}

const noBytes = Buffer.alloc(0);

/**
 * A node in the tree of the wanted paths, with its value in one row. Where a row has an object and the field has `children`, a reader goes on
 * with those. In every other case it gives the field the whole value. It may also do so with any object, and must if a name in it has a dot.
 */
export class Field {
  readonly name: string;
  /** The UTF-8 of the name. */
  readonly nameBytes: Buffer;
  /** The wanted members. It is undefined if the whole value is wanted. */
  readonly children: readonly Field[] | undefined;
  holds: number = holds.nothing;
  /** The value as a double, or NaN. The JSON reader gives a short number in both forms. */
  number = Number.NaN;
  /** The value's JSON, which ends where the document does. */
  readonly json: Document = documentOf(noBytes);
  /** The JSON reader notes here how the last object has spelled its names. */
  readonly labels: Label[] = [];
  readonly #aliases: Field[] = [];

  /** Two fields may share their children, as a row and the member `after` of a change event do. */
  constructor(name: string, children?: readonly Field[]) {
    this.name = name;
    this.nameBytes = Buffer.from(name);
    this.children = children;
  }

  child(name: string): Field | undefined {
    return this.children?.find((child) => child.name === name);
  }

  /** Returns the root of a wrapper's own tree, which `release` of this field also reaches. */
  alias(children: readonly Field[] | undefined): Field {
    this.#aliases.push(new Field(this.name, children));
    return this.#aliases.at(-1)!;
  }

  /** The number must be finite, and its shortest text must be the same number as the one in the row's JSON. */
  setNumber(number: number): void {
    this.holds = holds.number;
    this.number = number;
  }

  /** The JSON must be valid, and have no space around it. It is not copied. */
  setJson(bytes: Buffer, start: number, end: number): void {
    const { json } = this;
    this.holds = holds.json;
    this.number = Number.NaN;
    if (json.bytes !== bytes) json.bytes = bytes;
    json.start = start;
    json.end = end;
  }

  /** Takes the JSON that was added to `scratch` from `start` on. */
  setWritten(start: number): void {
    this.setJson(scratch.bytes, start, scratch.end);
  }

  /** Returns false if the text is not UTF-8. */
  setText(bytes: Buffer, start: number, end: number): boolean {
    const first = scratch.end;
    const isText = scratch.addText(bytes, start, end);
    this.setWritten(first);
    return isText;
  }

  /** Forgets the values of this field and of all below it. */
  clear(): void {
    const { children } = this;
    this.holds = holds.nothing;
    if (children === undefined) return;
    for (let i = 0; i < children.length; i += 1) {
      const child = children[i]!;
      if (child.children === undefined) child.holds = holds.nothing;
      else child.clear();
    }
  }

  /** Lets go of the last row's bytes, which may be a large part of a store. */
  release(): void {
    this.json.bytes = noBytes;
    for (const child of this.children ?? []) child.release();
    for (const alias of this.#aliases) alias.release();
  }
}

/** Returns the tree for paths, each of which is given by its parts. */
export function fieldTree(paths: readonly (readonly string[])[], name = ''): Field {
  if (paths.some((parts) => parts.length === 0)) return new Field(name);
  const restsAfter = (first: string): string[][] => paths.flatMap(([own, ...rest]) => (own === first ? [rest] : []));
  const names = [...new Set(paths.map(([first]) => first!))];
  return new Field(
    name,
    names.map((first) => fieldTree(restsAfter(first), first)),
  );
}
