import { type Document, documentOf } from '../json/bytes.ts';
import { scratch } from './scratch.ts';

/**
 * Fills the wanted fields from the stored value in `bytes[start, end)`, with the same values as `Documents.comparable`
 * gives. Returns false to decline the row, which the plain decoder (the format's slower, general decoder) then reads. A
 * reader must decline each row that the plain decoder refuses.
 */
export type FieldReader = (bytes: Buffer, start: number, end: number, contentType: string | undefined) => boolean;

/**
 * The states of `Field.holds`, which says what a reader has stored in the field. `members` means that the value is an
 * object, and its wanted members are in the field's children.
 */
export const holds = { nothing: 0, number: 1, json: 2, members: 3, kind: 4 } as const;

/**
 * Lets the JSON reader recognize a member without parsing its name. A label is the bytes between two values, such as
 * `,"name":`, and most rows repeat the same labels. For speed, the bytes are compared eight at a time as doubles, or as
 * two integers if there are fewer than eight. Equal doubles mean equal bytes, because the only exception is 0 and -0,
 * and JSON has no zero bytes.
 */
export interface Label {
  length: number;
  /**
   * The index of the child field that receives the member's value. It is negative if the member is not wanted, or if
   * its name has an escape or a dot.
   */
  index: number;
  first: number;
  /**
   * The last eight bytes of a label such as `,"name":`, read as a double so that one comparison checks them all. A
   * shorter label has its last four bytes here, as an integer. These bytes may overlap those in `first` and `middle`.
   */
  last: number;
  readonly middle: number[];
}

const noBytes = Buffer.alloc(0);

/**
 * A node in the tree of the paths that a query wants. It holds that path's value in the current row. If the value is an
 * object and the field has `children`, a reader normally fills the children. Otherwise it stores the whole value in the
 * field. A reader may store any object whole, and must do so if a member's name has a dot.
 */
export class Field {
  readonly name: string;
  /** The UTF-8 of the name. */
  readonly nameBytes: Buffer;
  /**
   * The sub-fields of this field's object that the query reads. It is undefined if the query needs the field's whole
   * value.
   */
  children: readonly Field[] | undefined;
  /** Whether the field is one of all members of the rows. */
  isSummarized = false;
  /** Whether a reader may call `setKind` for a text, an object or an array. */
  needsOnlyKind = false;
  holds: number = holds.nothing;
  /** One of `valueKinds`, if the field holds only that. */
  kind = 0;
  /** The member's place in its object, if that is JSON. */
  place = 0;
  /** The digits after the point that a decimal shows, if the field holds a number. */
  scale = 0;
  /** The value, if the field holds a number. It is NaN if the field holds JSON. */
  number = Number.NaN;
  /** The value's JSON. The document ends exactly where the value ends. */
  readonly json: Document = documentOf(noBytes);
  /**
   * The member names that the JSON reader last saw in this field's object, as raw bytes. They let it match the next
   * row's names quickly.
   */
  readonly labels: Label[] = [];
  readonly #aliases: Field[] = [];

  /**
   * Creates a field. Two fields may share the same `children`. For example, the field for a change event's `after`
   * shares the root's children, because `after` holds the row.
   */
  constructor(name: string, children?: readonly Field[]) {
    this.name = name;
    this.nameBytes = Buffer.from(name);
    this.children = children;
  }

  /** Whether a summary would miss one of these members. A reader must then store the object whole, or decline. */
  lacksAny(names: readonly string[]): boolean {
    const summarized = new Set(this.children?.flatMap(({ name, isSummarized }) => (isSummarized ? name : [])));
    return summarized.size > 0 && names.some((name) => !summarized.has(name));
  }

  child(name: string): Field | undefined {
    return this.children?.find((child) => child.name === name);
  }

  /**
   * Returns a copy of this field with other `children`, for a field reader that needs other members than the query
   * does. For example, the reader of change events needs `after`, `op` and `source`. Calling `release` on this field
   * also releases the copy.
   */
  alias(children: readonly Field[] | undefined): Field {
    this.#aliases.push(new Field(this.name, children));
    return this.#aliases.at(-1)!;
  }

  /**
   * Sets the value to a number. The number must be finite, and its shortest text must equal the number in the row's
   * JSON.
   */
  setNumber(number: number, scale = 0): void {
    this.scale = scale;
    this.holds = holds.number;
    this.number = number;
  }

  /**
   * Sets the value to the JSON in `bytes[start, end)`, without copying it. The JSON must be valid, and have no space
   * around it.
   */
  setJson(bytes: Buffer, start: number, end: number): void {
    const { json } = this;
    this.holds = holds.json;
    this.number = Number.NaN;
    if (json.bytes !== bytes) json.bytes = bytes;
    json.start = start;
    json.end = end;
  }

  setKind(kind: number): void {
    this.holds = holds.kind;
    this.kind = kind;
  }

  /** Sets the value to the JSON that was added to `scratch` from `start` on. */
  setWritten(start: number): void {
    this.setJson(scratch.bytes, start, scratch.end);
  }

  /** Sets the value to the text in `bytes[start, end)`. Returns false if the text is not UTF-8. */
  setText(bytes: Buffer, start: number, end: number): boolean {
    const first = scratch.end;
    const isText = scratch.addText(bytes, start, end);
    this.setWritten(first);
    return isText;
  }

  /** Clears the values of this field and of all its descendants. */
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

  /**
   * Drops the references to the last row's buffer, which may be a large part of a store, so that it can be garbage
   * collected.
   */
  release(): void {
    this.json.bytes = noBytes;
    for (const child of this.children ?? []) child.release();
    for (const alias of this.#aliases) alias.release();
  }
}

/** Builds the tree of fields for these paths. Each path is an array of names. */
export function fieldTree(paths: readonly (readonly string[])[], name = ''): Field {
  if (paths.some((parts) => parts.length === 0)) return new Field(name);
  const restsAfter = (first: string): string[][] => paths.flatMap(([own, ...rest]) => (own === first ? [rest] : []));
  const names = [...new Set(paths.map(([first]) => first!))];
  return new Field(
    name,
    names.map((first) => fieldTree(restsAfter(first), first)),
  );
}
