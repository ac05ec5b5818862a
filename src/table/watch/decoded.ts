import type { Format } from '../../formats/format.ts';
import { type DocumentReader, type NoDocument, shownJson } from '../../formats/query/documents.ts';
import type { Document } from '../../formats/query/scanner.ts';
import type { StoredValue } from '../../store/store.ts';

/** A value that is decoded once, however many live queries look at it. */
export class Decoded {
  readonly stored: StoredValue;
  #document: Document | NoDocument = 'lacking';
  #json: string | undefined;

  constructor(stored: StoredValue) {
    this.stored = stored;
  }

  document(reader: DocumentReader): Document | NoDocument {
    if (this.#document === 'lacking') this.#document = reader.of(this.stored);
    return this.#document;
  }

  /** The JSON that clients get. The value must have matched. */
  json(format: Format): string {
    this.#json ??= shownJson(format, this.stored, undefined);
    return this.#json;
  }
}

/** The values of a key around a change. undefined: it has none. */
export interface Transition {
  /** Also one that has expired, because a watcher keeps it until it gets an event. */
  readonly former: Decoded | undefined;
  readonly value: Decoded | undefined;
}
