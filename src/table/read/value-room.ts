import { BitacoraError } from '../../runtime/errors.ts';
import type { Reading } from '../peers.ts';

/**
 * Limits the bytes of values in one response. The first value always fits. Once a value is refused, all later ones are
 * too, and the client requests them again.
 */
export class ValueRoom {
  readonly #bytesMax: number;
  #bytes = 0;
  #refusal: BitacoraError | undefined;

  /** A `bytesMax` of 0 means that values are not sent, so all of them fit. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax === 0 ? Number.POSITIVE_INFINITY : bytesMax;
  }

  /** Returns `answer_too_large` if a value of this size does not fit. */
  take(bytes: number): BitacoraError | undefined {
    if (bytes === 0) return undefined;
    if (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax) {
      const detail = `One response holds up to ${this.#bytesMax} bytes of values, or a single value; request the remaining keys again.`;
      this.#refusal ??= new BitacoraError('answer_too_large', detail);
    }
    this.#bytes += bytes;
    return this.#refusal;
  }

  admit(reading: Reading | BitacoraError): Reading | BitacoraError {
    return reading instanceof BitacoraError ? reading : (this.take(reading.found?.latin1.length ?? 0) ?? reading);
  }
}
