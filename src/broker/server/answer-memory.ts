/** Memory reserved for the records of one answer. */
export interface AnswerRoom {
  /** The answer may contain this many bytes of records. */
  readonly bytes: number;
  /** Whether `bytes` is less than the caller asked for. */
  readonly isShort: boolean;
  /**
   * Shrinks this reservation to `bytes`, the size that the response's records really have, and frees the remaining
   * memory.
   */
  keep(bytes: number): void;
  /** Frees the reservation. A second call does nothing. */
  free(): void;
}

/**
 * Limits the total memory of all responses. Otherwise clients could exhaust the machine's memory by requesting large
 * responses on many connections and never reading them. When the limit is reached, a request still gets `leastBytes`,
 * so that slow clients do not block the others.
 */
export class AnswerMemory {
  readonly #bytesMax: number;
  readonly #leastBytes: number;
  #usedBytes = 0;

  constructor({ bytesMax, leastBytes }: { readonly bytesMax: number; readonly leastBytes: number }) {
    this.#bytesMax = bytesMax;
    this.#leastBytes = leastBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Reserves up to `wantedBytes`. The caller must free the reservation. */
  reserve(wantedBytes: number): AnswerRoom {
    const bytes = Math.min(wantedBytes, Math.max(this.#bytesMax - this.#usedBytes, this.#leastBytes));
    let heldBytes = 0;
    const hold = (wanted: number): void => {
      this.#usedBytes += wanted - heldBytes;
      heldBytes = wanted;
    };
    hold(bytes);
    return { bytes, isShort: bytes < wantedBytes, keep: hold, free: () => hold(0) };
  }
}
