import { isUtf8 } from 'node:buffer';
import type { Type } from 'avsc';

/** Thrown for bytes that do not match their schema. */
export class MalformedError extends Error {
  override readonly name = 'MalformedError';
}

/** Thrown for a schema that is invalid, or with which a few bytes could cause a lot of work or take a lot of memory. */
export class SchemaRefusedError extends Error {
  override readonly name = 'SchemaRefusedError';
}

/**
 * Limits the nested values of one message. Each value is work for the decoder, even if it takes no bytes. For example,
 * thirty nested records that each hold the next one twice, with an empty innermost record, are a billion values in zero
 * bytes.
 */
export const valuesMax = 100_000;
/**
 * A message may have this many values for each of its bytes. Without this limit, each tiny message could cause as much
 * work as a large one.
 */
const valuesPerByte = 8;
const valuesOfSmallest = 64;
export const depthMax = 64;

export function valuesMaxOf(bytes: number): number {
  return Math.min(valuesMax, valuesOfSmallest + valuesPerByte * bytes);
}

/**
 * A cursor over Avro bytes that checks bounds and limits, so that a value can be validated before avsc decodes it. avsc
 * alone reads past the end of its buffer and trusts item counts, so four bytes could block the process forever.
 */
export class Walk {
  readonly bytes: Buffer;
  /** Where the next value begins. */
  at: number;
  readonly #valuesMax: number;
  #values = 0;
  #depth = 0;

  constructor(bytes: Buffer, at: number) {
    this.bytes = bytes;
    this.at = at;
    this.#valuesMax = valuesMaxOf(bytes.length);
  }

  /** The number of nested values that have been visited so far. */
  get values(): number {
    return this.#values;
  }

  /** Skips this number of bytes. Throws a `MalformedError` if fewer are left. */
  pass(bytes: number): void {
    if (bytes > this.bytes.length - this.at) throw new MalformedError('a value reaches beyond the end of its message');
    this.at += bytes;
  }

  byte(): number {
    const { bytes, at } = this;
    this.pass(1);
    return bytes[at]!;
  }

  /** Reads a zigzag varint of at most ten bytes. The result is exact up to 2^52, and rounded beyond that. */
  long(): number {
    const first = this.byte();
    if (first < 0x80) return (first >>> 1) ^ -(first & 1);
    let value = first & 0x7f;
    let factor = 128;
    for (let read = 1; ; read += 1) {
      const byte = this.byte();
      if (read === 9 && byte > 1) throw new MalformedError('a number has more than 64 bits');
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
      factor *= 128;
    }
  }

  int(): number {
    const value = this.long();
    if (value > 2_147_483_647 || value < -2_147_483_648) throw new MalformedError('an int has more than 32 bits');
    return value;
  }

  /**
   * Skips a value of Avro's type `bytes` or `string`. Returns the position of its content, which follows its length.
   */
  lengthPrefixed(): number {
    const length = this.long();
    if (length < 0) throw new MalformedError('a length is negative');
    const start = this.at;
    this.pass(length);
    return start;
  }

  /** Skips a `string`. Returns where the text begins. */
  text(): number {
    const start = this.lengthPrefixed();
    // Refuse invalid UTF-8. Decoding would replace the invalid bytes, and two different strings could then become
    // equal.
    if (!isUtf8(this.bytes.subarray(start, this.at))) throw new MalformedError('a string is not UTF-8');
    return start;
  }

  /**
   * Walks the blocks of an array or map, and calls `element` for each item (Avro specification, "Binary encoding",
   * Arrays).
   */
  blocks(element: Walker): void {
    for (;;) {
      const count = this.long();
      if (count === 0) return;
      const size = count < 0 ? this.long() : undefined;
      const start = this.at;
      for (let left = Math.abs(count); left > 0; left -= 1) element(this);
      // avsc uses the block's size to skip unwanted data. With a wrong size, it would continue at a position that was
      // never checked.
      if (size !== undefined && this.at - start !== size) throw new MalformedError('the size of a block is wrong');
    }
  }

  nested<T>(visit: (walk: Walk) => T): T {
    if (this.#values === this.#valuesMax) throw new MalformedError('too many values for a message of this size');
    this.#values += 1;
    this.#depth += 1;
    if (this.#depth > depthMax) throw new MalformedError(`values are nested deeper than ${depthMax}`);
    const result = visit(this);
    this.#depth -= 1;
    return result;
  }
}

/**
 * Validates one value of a certain type, and moves the cursor past it. Throws a `MalformedError` if the value is
 * invalid.
 */
export type Walker = (walk: Walk) => void;

interface Introspected extends Type {
  readonly fields?: readonly { readonly type: Introspected }[];
  readonly itemsType?: Introspected;
  readonly valuesType?: Introspected;
  readonly types?: readonly Introspected[];
  readonly symbols?: readonly string[];
  readonly size?: number;
}

/**
 * Returns the walker for values that were written with `type`. Throws a `SchemaRefusedError` if an array's items may
 * take no bytes, since a tiny message could then hold any number of items.
 */
export function walkerOf(type: Type, made = new Map<Type, Walker>()): Walker {
  const known = made.get(type);
  if (known !== undefined) return known;
  // A recursive type refers to itself before its walker exists, so it gets a placeholder that forwards to the walker.
  let walker: Walker;
  made.set(type, (walk) => walker(walk));
  walker = makeWalker(type, (inner) => walkerOf(inner, made));
  made.set(type, walker);
  return walker;
}

function makeWalker(type: Introspected, inner: (type: Type) => Walker): Walker {
  switch (type.typeName) {
    case 'null':
      return () => {};
    case 'boolean':
      return (walk) => {
        if (walk.byte() > 1) throw new MalformedError('a boolean is neither 0 nor 1');
      };
    case 'int':
      return (walk) => void walk.int();
    case 'long':
      return (walk) => void walk.long();
    case 'float':
      return (walk) => walk.pass(4);
    case 'double':
      return (walk) => walk.pass(8);
    case 'bytes':
      return (walk) => void walk.lengthPrefixed();
    case 'string':
      return (walk) => void walk.text();
    case 'fixed':
      return (walk) => walk.pass(type.size!);
    case 'enum':
      return (walk) => {
        if (type.symbols![walk.long()] === undefined) throw new MalformedError('an enum has no such symbol');
      };
    case 'array': {
      if (minimalBytes(type.itemsType!, new Map()) === 0) {
        throw new SchemaRefusedError('an array’s items may not be of a type that takes no bytes');
      }
      const item = inner(type.itemsType!);
      return (walk) => walk.blocks((each) => each.nested(item));
    }
    case 'map': {
      const value = inner(type.valuesType!);
      return (walk) =>
        walk.blocks((each) => {
          each.text();
          each.nested(value);
        });
    }
    case 'record':
    case 'error': {
      const fields = type.fields!.map((field) => inner(field.type));
      return (walk) => {
        for (const field of fields) walk.nested(field);
      };
    }
    case 'union:wrapped':
    case 'union:unwrapped': {
      const branches = type.types!.map(inner);
      return (walk) => {
        const branch = branches[walk.long()];
        if (branch === undefined) throw new MalformedError('a union has no such branch');
        walk.nested(branch);
      };
    }
    default:
      throw new SchemaRefusedError(`types named ${JSON.stringify(type.typeName)} are not supported`);
  }
}

/** Returns 0 if a value of the type may take no bytes, and otherwise 1. A recursive reference to a type counts as 0. */
function minimalBytes(type: Introspected, known: Map<Type, 0 | 1>): 0 | 1 {
  switch (type.typeName) {
    case 'null':
      return 0;
    case 'fixed':
      return type.size === 0 ? 0 : 1;
    case 'record':
    case 'error': {
      const before = known.get(type);
      if (before !== undefined) return before;
      known.set(type, 0);
      const bytes = type.fields!.some((field) => minimalBytes(field.type, known) === 1) ? 1 : 0;
      known.set(type, bytes);
      return bytes;
    }
    default:
      return 1;
  }
}
