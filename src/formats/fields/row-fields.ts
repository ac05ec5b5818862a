import type { Path, Reached } from '../documents/path.ts';
import type { Format } from '../format.ts';
import { type Document, missing, passingDocumentOf } from '../json/bytes.ts';
import { numberJson } from './binary.ts';
import { type Field, type FieldReader, fieldTree, holds } from './field.ts';
import { jsonReader, releaseView } from './json-fields.ts';
import { scratch } from './scratch.ts';

/**
 * A switch and counters for tests. Tests turn the field readers off to compare them with the plain decoders, and count
 * the accepted and declined rows.
 */
export const fieldReading = { isOn: true, taken: 0, declined: 0 };

/**
 * Extracts the values of some paths from stored rows, in one pass over each row. An instance must be replaced when a
 * schema of the format changes.
 */
export class RowFields {
  /** Whether the last row was decoded by its format, instead of being read as stored JSON. */
  isTyped = false;
  readonly paths: readonly Path[];
  readonly #documents: Format['documents'];
  readonly #types: Format['types'];
  readonly #root: Field;
  /** For each path, the fields along it in the tree: from the root down to the field that receives its value. */
  readonly #chains: readonly (readonly Field[])[];
  /**
   * Has one item for each of `paths`: the `Field` in which the field reader stores that path's value. An item is
   * undefined if the reader stores only an enclosing value, or if the setting `types` has to convert the value.
   */
  readonly #leaves: readonly (Field | undefined)[];
  readonly #asStored: FieldReader;
  readonly #decoding: FieldReader | undefined;
  readonly #reached: Reached;
  /**
   * Lets `decoded` give up on a format whose reader cannot produce whole rows. Each success adds 1 and each failure
   * subtracts 1. Below 0, `decoded` stops trying.
   */
  #credit = 2;

  /** To read whole rows with `decoded`, pass a `root` without children. */
  constructor(format: Format, paths: readonly Path[], root = fieldTree(paths.map(({ parts }) => parts))) {
    this.paths = paths;
    this.#documents = format.documents;
    this.#types = format.types;
    this.#root = root;
    this.#chains = paths.map(({ parts }) => chainOf(root, parts));
    this.#leaves = paths.map((path, i) =>
      path.typeIn(format.types) ? undefined : this.#chains[i]![path.parts.length],
    );
    this.#asStored = jsonReader(root);
    this.#decoding = format.documents?.fieldReader?.(root);
    this.#reached = { document: root.json, at: missing, depth: 0 };
  }

  /**
   * Reads the paths' values from a row. Returns false if only `DocumentReader` can read it. The values are valid until
   * any `RowFields` reads again.
   */
  read(bytes: Buffer, start: number, end: number, contentType: string | undefined): boolean {
    const documents = this.#documents;
    this.isTyped = documents !== undefined && !documents.isAsStored(start < end ? bytes[start]! : -1, contentType);
    const reader = this.isTyped ? this.#decoding : this.#asStored;
    if (reader === undefined || !fieldReading.isOn) return false;
    this.#root.clear();
    scratch.end = scratch.plainBytes = 0;
    const isTaken = reader(bytes, start, end, contentType) && !scratch.hasOverflowed;
    if (isTaken) fieldReading.taken += 1;
    else fieldReading.declined += 1;
    return isTaken;
  }

  /**
   * Decodes a whole row that is not stored as JSON. Returns undefined if the caller must use `DocumentReader`. The
   * result is valid until any `RowFields` reads again.
   */
  decoded(bytes: Buffer, start: number, end: number, contentType: string | undefined): Document | undefined {
    const { json } = this.#root;
    const isStored = this.#documents?.isAsStored(start < end ? bytes[start]! : -1, contentType) ?? true;
    if (isStored || this.#credit < 0) return undefined;
    const isRead = this.read(bytes, start, end, contentType);
    const isWritten = isRead && this.#root.holds === holds.json && json.bytes === scratch.bytes;
    this.#credit += isWritten ? 1 : -1;
    json.isTyped = true;
    json.types = this.#types;
    return isWritten ? json : undefined;
  }

  /**
   * Returns the value of `paths[index]` in the row that was read last, as a double. Returns NaN if the value is not a
   * number, or is not available as a double. Call `reach` then, which works for every value.
   */
  numberOf(index: number): number {
    const leaf = this.#leaves[index];
    return leaf === undefined || leaf.holds === holds.nothing ? Number.NaN : leaf.number;
  }

  /** Locates the value of `paths[index]` in the row that was read last. The result is valid until the next call. */
  reach(index: number): Reached {
    const leaf = this.#leaves[index];
    if (leaf === undefined || leaf.holds !== holds.json) return this.#reachFromField(index);
    const reached = this.#reached;
    reached.document = this.#typed(leaf.json);
    reached.at = leaf.json.start;
    reached.depth = this.paths[index]!.parts.length;
    return reached;
  }

  /**
   * Drops the references to the last row's buffer, which may be a large part of a store, so that it can be garbage
   * collected.
   */
  release(): void {
    this.#root.release();
    releaseView();
  }

  /**
   * Locates the value of `paths[index]` by searching JSON. The search starts at the longest prefix of the path for
   * which the field reader has extracted a value, such as `a` for `a.b.c`.
   */
  #reachFromField(index: number): Reached {
    const chain = this.#chains[index]!;
    const path = this.paths[index]!;
    let depth = chain.length - 1;
    while (depth > 0 && chain[depth]!.holds === holds.nothing) depth -= 1;
    const field = chain[depth]!;
    this.#reached.at = missing;
    if (field.holds !== holds.json && field.holds !== holds.number) return this.#reached;
    const document = this.#typed(field.holds === holds.json ? field.json : passingDocumentOf(numberJson(field.number)));
    scratch.plainBytes += document.end - document.start;
    return depth === 0 ? path.reach(document) : path.reachFrom(document, document.start, depth);
  }

  #typed(document: Document): Document {
    document.isTyped = this.isTyped;
    document.types = this.#types;
    return document;
  }
}

function chainOf(field: Field, parts: readonly string[]): Field[] {
  return field.children === undefined ? [field] : [field, ...chainOf(field.child(parts[0]!)!, parts.slice(1))];
}
