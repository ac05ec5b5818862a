import { StoreError } from './key-store.ts';

const constructed = 0x20;
const indefinite = 0x80;
const depthMax = 32;

/**
 * One ASN.1 value, encoded in DER or in BER, which some programs use for key stores. Methods throw a `StoreError` if
 * the bytes are malformed.
 */
export class Der {
  readonly tag: number;
  /** The whole value, with its tag and length. */
  readonly encoded: Buffer;
  readonly #content: Buffer;
  readonly #depth: number;

  /** Reads the value with which `bytes` begin. */
  constructor(bytes: Buffer, depth = 0) {
    const [tag, length] = bytes;
    if (tag === undefined || length === undefined || depth > depthMax) throw new StoreError('damaged');
    const lengthBytes = length > indefinite ? length - indefinite : 0;
    const start = 2 + lengthBytes;
    if (lengthBytes > 4 || start > bytes.length) throw new StoreError('damaged');
    let end = start;
    if (length !== indefinite) end += lengthBytes > 0 ? bytes.readUIntBE(2, lengthBytes) : length;
    // Two zero bytes end a value of indefinite length.
    else while (bytes[end] !== 0) end += new Der(bytes.subarray(end), depth + 1).encoded.length;
    const next = length === indefinite ? end + 2 : end;
    if (next > bytes.length) throw new StoreError('damaged');
    this.tag = tag;
    this.encoded = bytes.subarray(0, next);
    this.#content = bytes.subarray(start, end);
    this.#depth = depth;
  }

  get children(): Der[] {
    const children: Der[] = [];
    for (let at = 0; at < this.#content.length; at += children.at(-1)!.encoded.length) {
      children.push(new Der(this.#content.subarray(at), this.#depth + 1));
    }
    return children;
  }

  /**
   * Returns the descendant at a path of child indexes. For example, `at(1, 0)` is the first child of the second child.
   */
  at(...path: readonly number[]): Der {
    return path.reduce((parent: Der, index) => {
      const child = parent.children[index];
      if (child === undefined) throw new StoreError('damaged');
      return child;
    }, this);
  }

  /** The bytes of an octet string, which BER may split into parts. */
  get bytes(): Buffer {
    return this.tag & constructed ? Buffer.concat(this.children.map((part) => part.bytes)) : this.#content;
  }

  get integer(): number {
    return this.#content.reduce((sum, byte) => sum * 256 + byte, 0);
  }

  /** An object identifier, such as `1.2.840.113549`. */
  get oid(): string {
    const numbers: number[] = [];
    let number = 0;
    for (const byte of this.#content) {
      number = number * 128 + (byte & 0x7f);
      if (byte & 0x80) continue;
      numbers.push(number);
      number = 0;
    }
    const [first = 0, ...rest] = numbers;
    return [Math.floor(first / 40), first % 40, ...rest].join('.');
  }
}
