import { type KernelMemory, startKernel } from '../../runtime/kernels.ts';
import { onDemand } from '../../runtime/on-demand.ts';
import { isSameNumber } from '../numbers.ts';
import { programHost } from '../programs/host.ts';
import type { Program } from '../programs/program.ts';
import type { PathTree } from './path-tree.ts';
import type { Spans } from './spans.ts';
import { type Digits, type FieldSummary, longKind, mergeDigits, type Summary } from './summary.ts';
import { type PrintDouble, Tape } from './tape.ts';
import { type Vector, valueKinds } from './vectors.ts';

// kernels/json/layout.ts describes these limits and addresses.
type Limit = 'rowsMax' | 'cellsMax' | 'inputBytesMax' | 'fieldBytes';
type Region =
  | 'spans'
  | 'sources'
  | 'chain'
  | 'cells'
  | 'program'
  | 'input'
  | 'fields'
  | 'fieldOrder'
  | 'firstRows'
  | keyof Vector;

interface Exports extends KernelMemory, Record<Limit | Region | 'fieldCount' | 'firstRowCount', { value: number }> {
  read(
    plan: number,
    nodeCount: number,
    rowCount: number,
    source: number,
    hasEvents: boolean,
    hasPlaceholders: boolean,
  ): number;
  run(isAvro: boolean, hasSigns: boolean, rowCount: number, source: number, size: number): number;
  readonly printDouble: PrintDouble;
  gather(pathLength: number, nodeCount: number, rowCount: number): number;
}

/** Values are copied together with the bytes between them, if those are at most this many. */
const gapBytesMax = 512;
/** A batch asks for the roles of this many names, because objects whose names are ids would otherwise take long. */
const newNamesMax = 8_192;
const kindCount = Object.keys(valueKinds).length;
const noBytes = Buffer.alloc(0);

/**
 * The host of kernels/json.ts. A thread has one, and uses it for one batch at a time, within one turn: `begin`, `add`
 * or `addTape` for each row, `read` and `summary` for each source, and then `vectorOf` for each path.
 */
export class JsonKernel {
  /** Returns the thread's kernel, or undefined if it cannot run. */
  static readonly shared = onDemand((): { readonly kernel: JsonKernel | undefined } => {
    const exports = startKernel<Exports>('json', {
      ...programHost(() => kernel!.#bytes),
      roleOf: (node: number, start: number, end: number): number => kernel!.#roleOf(node, start, end),
      doubleOf: (start: number, end: number): number => doubleOf(kernel!.#bytes.toString('latin1', start, end)),
    });
    const kernel: JsonKernel | undefined = exports && new JsonKernel(exports);
    return { kernel };
  });

  /** The number of each row's source, or 0 if the row is declined. */
  readonly sources: Uint8Array;
  /** The bytes of the input that are in use. */
  size = 0;
  readonly #exports: Exports;
  readonly #at: Readonly<Record<Limit | Region, number>>;
  readonly #bytes: Buffer;
  readonly #words: Uint32Array;
  readonly #tape: Tape;
  readonly #vector: Vector;
  #tree!: PathTree;
  #count = 0;
  #newNames = 0;
  /** The last bytes of the input still lie in `#run[#runStart, #runEnd)`. */
  #run: Buffer = noBytes;
  #runStart = 0;
  #runEnd = 0;

  private constructor(exports: Exports) {
    const { buffer } = exports.memory;
    const values = Object.entries(exports).map(([name, { value }]) => [name, value]);
    this.#exports = exports;
    // The copy has fast properties, which the result of `fromEntries` lacks.
    this.#at = { ...Object.fromEntries(values) };
    this.#bytes = Buffer.from(buffer);
    this.#tape = new Tape(this.#bytes, this.#at.input + this.#at.inputBytesMax, exports.printDouble);
    this.#words = new Uint32Array(buffer);
    this.sources = new Uint8Array(buffer, this.#at.sources, this.#at.rowsMax);
    this.#vector = {
      numbers: new Float64Array(buffer, this.#at.numbers, this.#at.rowsMax),
      offsets: new Uint32Array(buffer, this.#at.offsets, this.#at.rowsMax + 1),
      kinds: new Uint8Array(buffer, this.#at.kinds, this.#at.rowsMax),
      depths: new Uint8Array(buffer, this.#at.depths, this.#at.rowsMax),
      twins: new Uint8Array(buffer, this.#at.twins, this.#at.rowsMax),
      texts: new Uint8Array(buffer, this.#at.texts, this.#at.inputBytesMax),
    };
  }

  /** Returns the most rows that the batch may have. That is 0 if the tree is too large. */
  begin(tree: PathTree): number {
    const { rowsMax, cellsMax } = this.#at;
    this.#tree = tree;
    this.#newNames = 0;
    this.#run = noBytes;
    this.size = this.#runStart = this.#runEnd = 0;
    this.sources.fill(0);
    return tree.nodes.length > 0xffff ? 0 : Math.min(rowsMax, Math.floor(cellsMax / tree.nodes.length));
  }

  /** Offers a row's bytes, which must stay in their place until `read`. A row that finds no room is declined. */
  add(row: number, source: number, bytes: Buffer, start: number, end: number): void {
    if (this.size + gapBytesMax + end - start > this.#at.inputBytesMax) return;
    if (bytes !== this.#run || start < this.#runEnd || start > this.#runEnd + gapBytesMax) {
      this.#copyRun();
      this.#run = bytes;
      this.#runStart = this.#runEnd = start;
    }
    this.size += end - this.#runEnd;
    this.#runEnd = end;
    this.#place(row, source, this.size - (end - start));
  }

  /**
   * Offers the first rows of a batch as stored JSON, as `add` does, for as long as they follow each other closely in
   * one buffer. Returns how many it has taken. Rows that lie in the kernels' memory are not copied.
   */
  addRun({ buffer, valueStarts, valueLengths }: Spans, from: number, countMax: number, bytesMax: number): number {
    const words = this.#words;
    const spansAt = this.#at.spans >> 2;
    const first = valueStarts[from]! | 0;
    const sizeMax = Math.min(bytesMax, this.#at.inputBytesMax - gapBytesMax) | 0;
    const isInPlace = buffer.buffer === words.buffer;
    const base = isInPlace ? buffer.byteOffset + first - this.#at.input : 0;
    let size = 0;
    let count = 0;
    for (; count < countMax; count += 1) {
      const start = (valueStarts[from + count]! | 0) - first;
      const end = start + valueLengths[from + count]!;
      if (start < size || start > size + gapBytesMax || end < start || end > sizeMax) break;
      words[spansAt + 2 * count] = base + start;
      words[spansAt + 2 * count + 1] = base + end;
      size = end;
    }
    if (count === 0) return 0;
    this.sources.fill(1, 0, count);
    this.size = size;
    if (isInPlace) return count;
    this.#run = buffer;
    this.#runStart = first;
    this.#runEnd = first + size;
    return count;
  }

  /** Returns the tape, ready for a row. */
  beginTape(): Tape {
    if (this.#run !== noBytes) this.#copyRun();
    this.#tape.at = this.#at.input + this.size;
    return this.#tape;
  }

  /** Offers the row that has been written since `beginTape`. */
  addTape(row: number, source: number): void {
    const start = this.size;
    this.size = this.#tape.at - this.#at.input;
    this.#place(row, source, start);
  }

  #place(row: number, source: number, start: number): void {
    const span = (this.#at.spans >> 2) + 2 * row;
    this.#words[span] = start;
    this.#words[span + 1] = this.size;
    this.sources[row] = source;
  }

  /** Returns how many rows of the source the kernel has taken. A program first turns them into tapes. */
  read(count: number, source: number, program?: Program): number {
    this.#copyRun();
    const hasEvents = program?.language === 'jsonEvent';
    if (program !== undefined && !hasEvents) {
      this.#bytes.set(program.code, this.#at.program);
      this.size = this.#exports.run(program.language === 'avro', program.hasSigns, count, source, this.size);
    }
    this.#count = count;
    return this.#exports.read(
      this.#tree.id,
      this.#tree.nodes.length,
      count,
      source,
      hasEvents,
      program?.hasPlaceholders ?? false,
    );
  }

  /** Returns the vector of one path, as views of the kernel's memory. */
  readonly vectorOf = (index: number): Vector => {
    const { chains, nodes } = this.#tree;
    const chain = chains[index]!;
    for (let i = 0; i < chain.length; i += 1) this.#words[(this.#at.chain >> 2) + i] = chain[i]!;
    this.#exports.gather(chain.length, nodes.length, this.#count);
    return this.#vector;
  };

  summary(): Summary {
    const { fieldCount, firstRowCount } = this.#exports;
    return {
      fields: Array.from(this.#wordsAt(this.#at.fieldOrder, fieldCount.value), (field) => this.#summaryOf(field)),
      firstRows: this.#wordsAt(this.#at.firstRows, firstRowCount.value).slice(),
    };
  }

  /** kernels/json/summary.ts describes the layout of a field. */
  #summaryOf(field: number): FieldSummary {
    const at = this.#at.fields + field * this.#at.fieldBytes;
    const counts: number[] = [];
    for (let kind = 0; kind < kindCount; kind += 1) counts.push(this.#words[(at >> 2) + 8 + kind]!);
    const longCount = this.#words[(at >> 2) + 8 + longKind]!;
    counts[valueKinds.number]! += longCount;
    const amountDigits = this.#digitsAt(at);
    const digits = longCount === 0 ? amountDigits : mergeDigits(amountDigits, this.#digitsAt(at + 96));
    return { name: this.#tree.fieldNames[field]!, counts, digits, amountDigits, longCount };
  }

  #digitsAt(at: number): Digits {
    const lane = (number: number): number => this.#bytes.readInt16LE(at + 2 * number);
    return {
      whole: lane(0),
      scale: lane(1),
      neededScale: lane(2),
      integerBits: lane(3),
      hasInexact: lane(4) > 0,
      hasZeros: lane(5) > 0,
    };
  }

  #wordsAt(address: number, count: number): Uint32Array {
    return this.#words.subarray(address >> 2, (address >> 2) + count);
  }

  #copyRun(): void {
    const length = this.#runEnd - this.#runStart;
    this.#run.copy(this.#bytes, this.#at.input + this.size - length, this.#runStart, this.#runEnd);
    this.#run = noBytes;
    this.#runStart = this.#runEnd = 0;
  }

  #roleOf(node: number, start: number, end: number): number {
    if (++this.#newNames > newNamesMax) return -1;
    return this.#tree.roleInJsonOf(node, JSON.parse(this.#bytes.toString('utf8', start, end)));
  }
}

function doubleOf(text: string): number {
  const number = Number(text);
  return Number.isFinite(number) && isSameNumber(text, String(number)) ? number : Number.NaN;
}
