import type { Format } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { type DocumentReader, isDecoded, type NoDocument, shownJson } from '../../formats/query/documents.ts';
import type { Projection } from '../../formats/query/projection.ts';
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

  /** Like `document`, but it may not be JSON, and is valid only until the next call. This spares values that concern nobody a copy and a check. */
  peek(reader: DocumentReader): Document | NoDocument {
    const { latin1, contentType } = this.stored;
    if (latin1.length > scratch.length) return this.document(reader);
    const document = reader.read(scratch, 0, scratch.write(latin1, 'latin1'), contentType);
    if (typeof document === 'string' || (document.isTyped && document.bytes !== scratch)) this.#document = document;
    return document;
  }

  /** The JSON that clients get. The value must have matched. */
  json(format: Format, fields?: Projection): string {
    this.#json ??= shownJson(format, this.stored, undefined);
    return fields?.of(this.#json, isDecoded(format, this.stored)) ?? this.#json;
  }
}

/** The values of a key before and after a change. */
export interface Transition {
  /** undefined: the key had none. One that has expired counts, because a watcher keeps it until it gets an event. */
  readonly former: Decoded | undefined;
  /** undefined: the key has none, or nobody has decoded it. */
  readonly value: Decoded | undefined;
}

/** For the entries that exist when a watch begins. */
export const firstSight: Transition = { former: undefined, value: undefined };
