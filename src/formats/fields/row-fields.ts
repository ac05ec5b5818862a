import type { Format } from '../format.ts';
import { missing, passingDocumentOf } from '../json/bytes.ts';
import type { Path, Reached } from '../query/path.ts';
import { type Field, type FieldReader, fieldTree, holds } from './field.ts';
import { jsonReader, releaseView } from './json-fields.ts';
import { scratch } from './scratch.ts';

/** Tests turn the readers off to compare them with the plain decoders, and count the rows that readers have taken and declined. */
export const fieldReading = { isOn: true, taken: 0, declined: 0 };

/** Gets the values of some paths from stored rows, in one pass over each. It is out of date once a schema of the format changes. */
export class RowFields {
  /** See `Document`. It tells of the row that was read last. */
  isTyped = false;
  readonly paths: readonly Path[];
  readonly #format: Format;
  readonly #root: Field;
  /** For each path, the fields from the root to the one that has its value. */
  readonly #chains: readonly (readonly Field[])[];
  readonly #asStored: FieldReader;
  readonly #decoding: FieldReader | undefined;
  readonly #reached: Reached;

  constructor(format: Format, paths: readonly Path[]) {
    const root = fieldTree(paths.map(({ parts }) => parts));
    this.paths = paths;
    this.#format = format;
    this.#root = root;
    this.#chains = paths.map(({ parts }) => chainOf(root, parts));
    this.#asStored = jsonReader(root);
    this.#decoding = format.documents?.fieldReader?.(root);
    this.#reached = { document: root.json, at: missing, depth: 0 };
  }

  /** Returns false if only `DocumentReader` can read the row. The values are valid until any `RowFields` reads another. */
  read(bytes: Buffer, start: number, end: number, contentType: string | undefined): boolean {
    const { documents } = this.#format;
    this.isTyped = documents !== undefined && !documents.isAsStored(start < end ? bytes[start]! : -1, contentType);
    const reader = this.isTyped ? this.#decoding : this.#asStored;
    if (reader === undefined || !fieldReading.isOn) return false;
    this.#root.clear();
    scratch.end = 0;
    const isTaken = reader(bytes, start, end, contentType) && !scratch.hasOverflowed;
    if (isTaken) fieldReading.taken += 1;
    else fieldReading.declined += 1;
    return isTaken;
  }

  /** Returns the value of the path at this index if the reader has it as a double, and otherwise NaN. `reach` works for every value. */
  numberOf(index: number): number {
    const chain = this.#chains[index]!;
    const field = chain[chain.length - 1]!;
    const path = this.paths[index]!;
    const isOwn = field.holds === holds.number && chain.length > path.parts.length;
    return isOwn && path.typeIn(this.#format.types) === undefined ? field.number : Number.NaN;
  }

  /** Returns what `Path.reach` does for the path at this index. The result is valid until the next call. */
  reach(index: number): Reached {
    const chain = this.#chains[index]!;
    const path = this.paths[index]!;
    const reached = this.#reached;
    let depth = chain.length - 1;
    while (depth > 0 && chain[depth]!.holds === holds.nothing) depth -= 1;
    const field = chain[depth]!;
    reached.at = missing;
    if (field.holds !== holds.json && field.holds !== holds.number) return reached;
    const document = field.holds === holds.json ? field.json : passingDocumentOf(String(field.number));
    document.isTyped = this.isTyped;
    document.types = this.#format.types;
    if (depth === 0) return path.reach(document);
    if (depth < path.parts.length || document.types !== undefined)
      return path.reachFrom(document, document.start, depth);
    reached.document = document;
    reached.at = document.start;
    reached.depth = depth;
    return reached;
  }

  /** Lets go of the last row's bytes, which may be a large part of a store. */
  release(): void {
    this.#root.release();
    releaseView();
  }
}

function chainOf(field: Field, parts: readonly string[]): Field[] {
  return field.children === undefined ? [field] : [field, ...chainOf(field.child(parts[0]!)!, parts.slice(1))];
}
