/**
 * The base class of objects that open asynchronously. `close` or `await using` closes the object, and further calls do
 * nothing more.
 */
export abstract class Openable {
  /** Resolves when the object is ready for use. */
  abstract readonly opened: Promise<void>;
  #closed: Promise<void> | undefined;

  protected abstract end(): Promise<void>;

  protected get isClosed(): boolean {
    return this.#closed !== undefined;
  }

  /** Finishes the writes in progress, and closes the object. */
  close(): Promise<void> {
    this.#closed ??= this.end();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** Returns the object once it is open. If opening fails, it closes the object and rejects. */
export async function whenOpen<T extends Openable>(it: T): Promise<T> {
  try {
    await it.opened;
    return it;
  } catch (error) {
    await it.close();
    throw error;
  }
}
