// Instruments a WebAssembly module so that long-running code can be interrupted. The constants come from WebAssembly's
// binary format.

const headerBytes = 8;
const sections = { globals: 6, code: 10 } as const;
const op = {
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  branchTable: 0x0e,
  call: 0x10,
  getGlobal: 0x23,
  setGlobal: 0x24,
  int32: 0x41,
  float32: 0x43,
  float64: 0x44,
  isZero: 0x45,
  subtract: 0x6b,
} as const;
const noResult = 0x40;
/** The definition of the step counter: a mutable global 32-bit integer that begins as 1. */
const counter = Buffer.of(0x7f, 1, op.int32, 1, op.end);

/**
 * The supported ranges of opcodes, each with the number of integer operands that follow. An unknown opcode makes
 * `metered` refuse the module. Bulk memory instructions are omitted on purpose, because their running time cannot be
 * limited.
 */
const operands: readonly (readonly [first: number, last: number, count: number])[] = [
  [0x00, 0x01, 0],
  [0x02, 0x04, 1],
  [0x05, 0x05, 0],
  [0x0b, 0x0b, 0],
  [0x0c, 0x0d, 1],
  [0x0f, 0x0f, 0],
  [0x10, 0x10, 1],
  [0x11, 0x11, 2],
  [0x1a, 0x1b, 0],
  [0x20, 0x24, 1],
  [0x28, 0x3e, 2],
  [0x3f, 0x42, 1],
  [0x45, 0xc4, 0],
];

/**
 * Returns a copy of the module with a step counter, which is decremented at each call and loop iteration. The module
 * must import no globals. When the counter reaches zero, the code calls the imported function with the index `refill`.
 * That function returns a new count, or throws.
 */
export function metered(module: Buffer, refill: number): Buffer {
  const reader = new Reader(module, headerBytes);
  const parts = [module.subarray(0, headerBytes)];
  let step: Buffer | undefined;
  while (!reader.isDone) {
    const id = reader.byte();
    let content = reader.sized();
    const items = new Reader(content);
    if (id === sections.globals) {
      const count = items.integer();
      step = stepOf(integer(count), integer(refill));
      content = Buffer.concat([Buffer.from(integer(count + 1)), content.subarray(items.at), counter]);
    } else if (id === sections.code) {
      const bodies = Array.from({ length: items.integer() }, () => sized(withSteps(items.sized(), step!)));
      content = Buffer.concat([Buffer.from(integer(bodies.length)), ...bodies]);
    }
    parts.push(Buffer.of(id), sized(content));
  }
  return Buffer.concat(parts);
}

function stepOf(global: readonly number[], refill: readonly number[]): Buffer {
  const get = [op.getGlobal, ...global];
  const set = [op.setGlobal, ...global];
  const countDown = [...get, op.int32, 1, op.subtract, ...set];
  return Buffer.from([...countDown, ...get, op.isZero, op.if, noResult, op.call, ...refill, ...set, op.end]);
}

function withSteps(body: Buffer, step: Buffer): Buffer {
  const reader = new Reader(body);
  // Skip the declarations of local variables, each of which has a count and a type.
  reader.skip(2 * reader.integer());
  const places = [reader.at];
  while (!reader.isDone) {
    const code = reader.byte();
    if (code === op.float32 || code === op.float64) reader.at += code === op.float32 ? 4 : 8;
    else reader.skip(code === op.branchTable ? reader.integer() + 1 : operandsOf(code));
    if (code === op.loop) places.push(reader.at);
  }
  const parts = places.flatMap((place, i) => [step, body.subarray(place, places[i + 1])]);
  return Buffer.concat([body.subarray(0, places[0]), ...parts]);
}

function operandsOf(code: number): number {
  const found = operands.find((range) => code >= range[0] && code <= range[1]);
  if (found === undefined) throw new Error(`the time of WebAssembly's instruction ${code} cannot be limited`);
  return found[2];
}

/** Encodes an integer in LEB128. */
function integer(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...integer(value >>> 7)];
}

function sized(content: Buffer): Buffer {
  return Buffer.concat([Buffer.from(integer(content.length)), content]);
}

class Reader {
  readonly #bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  get isDone(): boolean {
    return this.at >= this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.at++]!;
  }

  integer(): number {
    const byte = this.byte();
    return byte >= 0x80 ? byte - 0x80 + 0x80 * this.integer() : byte;
  }

  skip(integers: number): void {
    for (let i = 0; i < integers; i += 1) this.integer();
  }

  sized(): Buffer {
    const length = this.integer();
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }
}
