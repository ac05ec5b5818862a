import type { Format } from '../format.ts';
import type { Document } from '../json/bytes.ts';
import { Field, type FieldReader, holds } from './field.ts';
import { releaseView } from './json-fields.ts';
import { scratch } from './scratch.ts';

/**
 * Switches and counters for tests. Tests turn the field readers or their programs off to compare them with the plain
 * decoders, and count the accepted and declined rows.
 */
export const fieldReading = { isOn: true, hasPrograms: true, taken: 0, declined: 0 };

/** Makes the JSON of whole rows with a field reader. It must be replaced when a schema of the format changes. */
export class RowFields {
  readonly #format: Format;
  readonly #root = new Field('');
  readonly #reader: FieldReader | undefined;
  /**
   * Lets `decoded` give up on a format whose reader cannot produce whole rows. Each success adds 1 and each failure
   * subtracts 1. Below 0, `decoded` stops trying.
   */
  #credit = 2;

  constructor(format: Format) {
    this.#format = format;
    this.#reader = format.documents?.fieldReader?.(this.#root);
  }

  /**
   * Decodes a whole row that is not stored as JSON. Returns undefined if the caller must use `DocumentReader`. The
   * result is valid until any field reader reads again.
   */
  decoded(bytes: Buffer, start: number, end: number, contentType: string | undefined): Document | undefined {
    const { json } = this.#root;
    const isStored = this.#format.documents?.isAsStored(start < end ? bytes[start]! : -1, contentType) ?? true;
    if (isStored || this.#credit < 0 || this.#reader === undefined || !fieldReading.isOn) return undefined;
    this.#root.clear();
    scratch.end = 0;
    const isRead = this.#reader(bytes, start, end, contentType) && !scratch.hasOverflowed;
    fieldReading[isRead ? 'taken' : 'declined'] += 1;
    const isWritten = isRead && this.#root.holds === holds.json && json.bytes === scratch.bytes;
    this.#credit += isWritten ? 1 : -1;
    json.isTyped = true;
    json.types = this.#format.types;
    return isWritten ? json : undefined;
  }

  /**
   * Drops the references to the last row's buffer, which may be a large part of a store, so that it can be garbage
   * collected.
   */
  release(): void {
    this.#root.release();
    releaseView();
  }
}
