import type { Type } from 'avsc';
import { MalformedError, type Walk, type Walker, walkerOf } from './bounds.ts';

/**
 * Checks values that were written with one Avro type, and then reads them as another type, by Avro's rules of schema
 * resolution.
 */
export class CheckedType<T> {
  readonly #reader: Type;
  readonly #resolver: ReturnType<Type['createResolver']> | undefined;
  readonly #walker: Walker;

  /** Throws a `SchemaRefusedError`, or avsc's error if values of `writer` cannot be read as `reader`. */
  constructor(reader: Type, writer: Type = reader) {
    this.#reader = reader;
    // The specification compares names without their namespaces ("Schema Resolution").
    this.#resolver = writer === reader ? undefined : reader.createResolver(writer, { ignoreNamespaces: true });
    this.#walker = walkerOf(writer);
  }

  /** Reads the value at `walk.at`, and moves past it. Throws a `MalformedError`. */
  read(walk: Walk): T {
    const start = walk.at;
    this.#walker(walk);
    let decoded: { value: unknown; offset: number };
    try {
      decoded = this.#reader.decode(walk.bytes, start, this.#resolver);
    } catch (error) {
      // avsc throws, for example, for a long that JavaScript cannot represent.
      throw new MalformedError((error as Error).message);
    }
    if (decoded.offset !== walk.at) throw new MalformedError('a value does not match its schema');
    return decoded.value as T;
  }

  pass(walk: Walk): void {
    this.#walker(walk);
  }

  bytesOf(value: T): Buffer {
    return this.#reader.toBuffer(value);
  }
}
