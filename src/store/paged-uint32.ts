const pageBits = 14;
const pageLength = 1 << pageBits;
const pageMask = pageLength - 1;

/** A growing array of 32-bit numbers, in pages, so that it never copies its content. */
export class PagedUint32 {
  #pages: Uint32Array[] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  get bytes(): number {
    return this.#pages.length * pageLength * Uint32Array.BYTES_PER_ELEMENT;
  }

  get(index: number): number {
    return this.#pages[index >>> pageBits]![index & pageMask]!;
  }

  set(index: number, value: number): void {
    this.#pages[index >>> pageBits]![index & pageMask] = value;
  }

  push(value: number): void {
    const page = this.#length >>> pageBits;
    if (page === this.#pages.length) this.#pages.push(new Uint32Array(pageLength));
    this.#pages[page]![this.#length & pageMask] = value;
    this.#length += 1;
  }

  /** Extends the array with zeros up to `length`. Do not call it after `pop`, because popped values would reappear. */
  extend(length: number): void {
    while (this.#pages.length * pageLength < length) this.#pages.push(new Uint32Array(pageLength));
    this.#length = length;
  }

  pop(): number {
    this.#length -= 1;
    const value = this.get(this.#length);
    // Keep one spare page, so that alternating pushes and pops at a page boundary do not allocate each time.
    const needed = (this.#length >>> pageBits) + 2;
    if (this.#pages.length > needed) this.#pages.length = needed;
    return value;
  }

  clear(): void {
    this.#pages = [];
    this.#length = 0;
  }
}
