import { type DocumentReader, isDecoded, type NoDocument, shownJson } from '../../formats/documents/documents.ts';
import type { Projection } from '../../formats/documents/projection.ts';
import type { Format } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import type { StoredValue } from '../../store/store.ts';

const scratch = Buffer.allocUnsafeSlow(16 * 1024);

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

  /**
   * Decodes the value into a document, without copying it or checking that it is valid JSON. That saves work for values
   * that no query matches. The result is valid only until the next call of `peek` on any value.
   */
  peek(reader: DocumentReader): Document | NoDocument {
    const { latin1, contentType } = this.stored;
    if (latin1.length > scratch.length) return this.document(reader);
    const document = reader.read(scratch, 0, scratch.write(latin1, 'latin1'), contentType);
    if (typeof document === 'string' || (document.isTyped && document.bytes !== scratch)) this.#document = document;
    return document;
  }

  /** Returns the JSON that clients get. Call it only for a value that has matched a filter. */
  json(format: Format, fields?: Projection): string {
    this.#json ??= shownJson(format, this.stored, undefined);
    return fields?.of(this.#json, isDecoded(format, this.stored)) ?? this.#json;
  }
}

/** The values of a key before and after a change. */
export interface Transition {
  /**
   * The value before the change, or undefined if the key had none. An expired value counts, because a watcher keeps it
   * until it gets an event.
   */
  readonly former: Decoded | undefined;
  /** The value after the change. It is undefined if the key has no value, or if the value has not been decoded. */
  readonly value: Decoded | undefined;
}

/**
 * The values before and after a change, for a row that a new watcher gets in its first listing of the table. `former`
 * is undefined because the watcher had no value before, and `value` because the row has not been decoded yet.
 */
export const firstSight: Transition = { former: undefined, value: undefined };
