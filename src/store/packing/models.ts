import { copyBytes } from '../../runtime/copy-bytes.ts';
import { startKernel } from '../../runtime/kernels.ts';
import { Chunk } from '../chunk-arena.ts';
import { longFromOf, type Model, packableBytesMax, runCodes, unpackPlainly } from './model.ts';
import { writeTrie } from './trie.ts';

type Place = 'plain' | 'packed' | 'input' | 'stencil' | 'slots' | 'slotBytes' | 'codesAt' | 'textsAt' | 'trieAt';

/** The functions and memory addresses that the WebAssembly kernel exports. kernels/packing describes them. */
type Exports = Readonly<Record<Place, { readonly value: number }>> & {
  takeDigits(length: number): number;
  pack(slot: number, length: number): number;
  unpack(slot: number, size: number, target: number, length: number): void;
};

const kernelPages = 400;
const placeBytes = 80 * 1024;
/**
 * A value is packed only if its key and content type together have at most this many bytes. The whole unpacked entry
 * then fits in one of `places`.
 */
export const labelBytesMax = 8 * 1024;
/** No further value is unpacked into `places.batch` once it has this many bytes. */
export const batchBytesMax = 1024 * 1024;

/** The addresses in `Models.memory` to which values are unpacked. Each value overwrites the last at its address. */
export const places = {
  /** Holds a value that the caller copies elsewhere at once. */
  passing: placeBytes,
  /** Holds the entry that the cursor of a `KeyRun` has opened. */
  run: 2 * placeBytes,
  /** Holds the entry that the cursor of `Rows` has opened. */
  row: 3 * placeBytes,
  batch: 4 * placeBytes,
} as const;

const noMemory = new Chunk(new ArrayBuffer(0));

/** The models of one store in one thread, and the kernel that packs and unpacks with them. */
export class Models {
  readonly all: (Model | undefined)[] = [];
  /** The kernel's memory. It is empty until the kernel is first needed, so a store without models pays nothing. */
  memory = noMemory;
  /** The place in `memory` at which `pack` leaves its result. */
  packedAt = 0;
  #kernel: Exports | undefined;
  #plainAt = 0;
  #inputAt = 0;
  /** The address of each model's slot in `memory`. */
  readonly #slots: number[] = [];
  /** For each model's slot, the ranges that have been written. `set` zeroes them. */
  readonly #used: (readonly [start: number, end: number])[][] = [];

  get isEmpty(): boolean {
    return this.all.every((model) => model === undefined);
  }

  /** Starts the kernel if needed, and returns whether it runs. Without it, values can only be unpacked. */
  start(): boolean {
    if (this.memory === noMemory) {
      const kernel = startKernel<Exports>('packing', {}, kernelPages);
      this.memory = new Chunk(kernel?.memory.buffer ?? new ArrayBuffer(places.batch + batchBytesMax + placeBytes));
      this.#kernel = kernel;
      this.#plainAt = kernel?.plain.value ?? 0;
      this.#inputAt = kernel?.input.value ?? 0;
      this.packedAt = kernel?.packed.value ?? 0;
    }
    return this.#kernel !== undefined;
  }

  /** Stores a model under `number`, or frees the number if `model` is undefined. The previous model is erased. */
  set(number: number, model: Model | undefined): void {
    this.all[number] = model;
    for (const [start, end] of this.#used[number] ?? []) this.memory.bytes.fill(0, start, end);
    this.#used[number] = [];
    if (model === undefined || !this.start()) return;
    const { slots, slotBytes, codesAt, textsAt } = this.#kernel!;
    const { bytes, view } = this.memory;
    const slot = slots.value + (number - 1) * slotBytes.value;
    view.setUint32(slot, longFromOf(model), true);
    let at = slot + codesAt.value;
    for (let length = 1; length <= runCodes; length += 1, at += 4) view.setUint32(at, length, true);
    let textBytes = 0;
    for (const { length } of model.tokens) {
      view.setUint32(at, 256 * textBytes + length, true);
      at += 4;
      textBytes += length;
    }
    bytes.write(model.tokens.join(''), slot + textsAt.value, 'latin1');
    this.#slots[number] = slot;
    this.#used[number] = [[slot, slot + textsAt.value + textBytes]];
  }

  /** Prepares a model for `pack`, in steps. Returns false if it does not fit. The kernel must be running. */
  *prepare(number: number): Generator<number, boolean> {
    const { slotBytes, textsAt, trieAt } = this.#kernel!;
    const slot = this.#slots[number]!;
    const used: [number, number] = [slot + trieAt.value, slot + trieAt.value];
    this.#used[number]!.push(used);
    const place = { view: this.memory.view, texts: slot + textsAt.value, used, end: slot + slotBytes.value };
    return yield* writeTrie(this.all[number]!, place);
  }

  /** Returns a copy of the value's stencil. The kernel must be running. */
  stencilOf(value: Buffer): Buffer {
    const { bytes } = this.memory;
    const at = this.#kernel!.stencil.value;
    this.#kernel!.takeDigits(value.copy(bytes, this.#plainAt));
    return Buffer.from(bytes.subarray(at, at + value.length));
  }

  /** Packs a value of up to `packableBytesMax` with a prepared model, and returns the size of the result. */
  pack(number: number, from: DataView, start: number, length: number): number {
    copyBytes(this.memory, this.#plainAt, from, start, length);
    return this.#kernel!.pack(this.#slots[number]!, length);
  }

  /** Works like `pack`, for a value that lies in `memory`. */
  packWithin(number: number, start: number, length: number): number {
    this.memory.bytes.copyWithin(this.#plainAt, start, start + length);
    return this.#kernel!.pack(this.#slots[number]!, length);
  }

  /** Unpacks the `size` bytes at `start` to the place `to` of `memory`. */
  unpack(number: number, from: Chunk, start: number, size: number, to: number, length: number): void {
    const model = this.all[number];
    if (model === undefined || length > packableBytesMax || size > 2 * packableBytesMax) throw damaged();
    if (this.#kernel !== undefined) {
      copyBytes(this.memory, this.#inputAt, from.view, start, size);
      this.#kernel.unpack(this.#slots[number]!, size, to, length);
      return;
    }
    const value = unpackPlainly(model, from.bytes.subarray(start, start + size), length);
    if (value === undefined) throw damaged();
    value.copy(this.memory.bytes, to);
  }
}

function damaged(): Error {
  return new Error('a packed value is damaged, or its model is missing');
}
