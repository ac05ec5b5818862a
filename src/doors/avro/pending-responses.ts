/** The estimated memory of an object or a number in a result. */
const valueBytes = 32;
/** The keys and values of a result lie no deeper than this. */
const depthMax = 6;

interface PendingResponse {
  readonly respond: () => void;
  readonly result: unknown;
  bytes: number | undefined;
}

/** Queues the results of a connection's finished calls until its socket has room for them. */
export class PendingResponses {
  readonly #queue: PendingResponse[] = [];
  #bytes = 0;

  push(respond: () => void, result: unknown): void {
    this.#queue.push({ respond, result, bytes: undefined });
  }

  /** Removes the oldest result, and returns the function that sends it. */
  shift(): (() => void) | undefined {
    const first = this.#queue.shift();
    this.#bytes -= first?.bytes ?? 0;
    return first?.respond;
  }

  clear(): void {
    this.#queue.length = 0;
    this.#bytes = 0;
  }

  /** Returns the memory of the results. It measures them only now, because most are sent before anybody asks. */
  measure(): number {
    for (let i = this.#queue.length - 1; i >= 0 && this.#queue[i]!.bytes === undefined; i -= 1) {
      const pending = this.#queue[i]!;
      pending.bytes = bytesIn(pending.result, depthMax);
      this.#bytes += pending.bytes;
    }
    return this.#bytes;
  }
}

function bytesIn(value: unknown, depth: number): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null || depth === 0) return valueBytes;
  return Object.values(value).reduce((bytes: number, each) => bytes + bytesIn(each, depth - 1), valueBytes);
}
