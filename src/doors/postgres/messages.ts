// Reads and writes the messages of PostgreSQL's protocol 3.0.
import { isUtf8 } from 'node:buffer';
import { SqlError, type SqlFault } from '../../sql/sql-error.ts';
import type { ResultColumn } from '../../sql/statement.ts';

export function failure(state: string, message: string, hint?: string): SqlError {
  return new SqlError({ state, message, hint });
}

export function violation(message: string): SqlError {
  return failure('08P01', message);
}

/**
 * Reads the fields of a message in their order. Each method throws a `SqlError` if the message does not have that
 * field.
 */
export class MessageFields {
  readonly #body: Buffer;
  #at = 0;

  constructor(body: Buffer) {
    this.#body = body;
  }

  get size(): number {
    return this.#body.length;
  }

  bytes(count: number): Buffer {
    return this.#body.subarray(this.#skip(count), this.#at);
  }

  letter(): string {
    return String.fromCharCode(this.#body[this.#skip(1)]!);
  }

  int16(): number {
    return this.#body.readUInt16BE(this.#skip(2));
  }

  int32(): number {
    return this.#body.readInt32BE(this.#skip(4));
  }

  text(): string {
    const text = this.#body[this.#at] === 0 ? '' : this.sizedText(this.#body.indexOf(0, this.#at) - this.#at);
    this.#at += 1;
    return text;
  }

  sizedText(size: number): string {
    const start = this.#skip(size);
    const text = this.#body.toString('utf8', start, this.#at);
    // Bytes that are not UTF-8 become the replacement character.
    const isBroken = text.includes('\ufffd') && !isUtf8(this.#body.subarray(start, this.#at));
    if (isBroken || text.includes('\0')) throw failure('22021', 'invalid byte sequence for encoding "UTF8"');
    return text;
  }

  list<T>(read: (index: number) => T): T[] {
    const items: T[] = [];
    for (const count = this.int16(); items.length < count; ) items.push(read(items.length));
    return items;
  }

  /** Reads a list of format codes, and returns which of them mean the binary form. */
  formats(): boolean[] {
    return this.list(() => {
      const code = this.int16();
      if (code > 1) throw failure('22023', `unsupported format code: ${code}`);
      return code === 1;
    });
  }

  /** Moves past `count` bytes, and returns where they begin. */
  #skip(count: number): number {
    if (count < 0 || this.#at + count > this.size) throw violation('The message ends too early.');
    this.#at += count;
    return this.#at - count;
  }
}

/**
 * Returns whether the value at `index` is binary. A single format applies to all values, and an empty list means that
 * all are text.
 */
export function isBinaryAt(formats: readonly boolean[], index: number): boolean {
  return formats[index] ?? formats[0] ?? false;
}

export function int16(value: number): Buffer {
  return Buffer.of(value >> 8, value);
}

/** Encodes a message. A string field ends with a zero byte, and a number takes four bytes. */
export function message(kind: string, ...fields: readonly (string | number | Buffer)[]): Buffer {
  const parts = fields.map((field) => (typeof field === 'string' ? `${field.replaceAll('\0', '\ufffd')}\0` : field));
  let size = 5;
  for (const part of parts) size += typeof part === 'number' ? 4 : Buffer.byteLength(part);
  const bytes = Buffer.allocUnsafe(size);
  bytes[0] = kind.charCodeAt(0);
  let at = bytes.writeInt32BE(size - 1, 1);
  for (const part of parts) {
    if (typeof part === 'number') at = bytes.writeInt32BE(part | 0, at);
    else at += typeof part === 'string' ? bytes.write(part, at) : part.copy(bytes, at);
  }
  return bytes;
}

/**
 * PostgreSQL's message for a statement whose columns have changed. Some drivers prepare the statement again
 * automatically if the error has this message and names the routine `RevalidateCachedQuery`.
 */
export const changedResult = 'cached plan must not change result type';

export function report(severity: 'FATAL' | 'ERROR' | 'WARNING' | 'NOTICE', fault: SqlFault): Buffer {
  const { state: C, message: M, detail: D, hint: H, position: P } = fault;
  const R = M === changedResult ? 'RevalidateCachedQuery' : undefined;
  const given = Object.entries({ S: severity, V: severity, C, M, D, H, P, R }).filter(([, text]) => text !== undefined);
  const kind = severity === 'FATAL' || severity === 'ERROR' ? 'E' : 'N';
  return message(kind, ...given.map(([code, text]) => code + text), '');
}

export function parameterDescription(types: readonly number[]): Buffer {
  return message('t', int16(types.length), Buffer.from(Uint32Array.from(types).buffer).swap32());
}

/** Caches the last RowDescription of each list of columns, because a kept plan has the same list in every run. */
const descriptions = new WeakMap<readonly ResultColumn[], { readonly formats: string; readonly bytes: Buffer }>();

/** Encodes the message RowDescription, or NoData if the statement has no result. */
export function rowDescription(columns: readonly ResultColumn[] | undefined, formats: readonly boolean[]): Buffer {
  if (columns === undefined) return message('n');
  const known = descriptions.get(columns);
  if (known?.formats === formats.join()) return known.bytes;
  const fields = columns.flatMap(({ name, typeOid, typeSize, typeModifier }, index) => {
    return [name, 0, int16(0), typeOid, int16(typeSize), typeModifier, int16(Number(isBinaryAt(formats, index)))];
  });
  const bytes = message('T', int16(columns.length), ...fields);
  descriptions.set(columns, { formats: formats.join(), bytes });
  return bytes;
}
