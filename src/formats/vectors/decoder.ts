import { fieldReading } from '../fields/row-fields.ts';
import type { Format } from '../format.ts';
import { type Program, programFor } from '../programs/program.ts';
import { JsonKernel } from './json-kernel.ts';
import { PathTree } from './path-tree.ts';
import type { Spans } from './spans.ts';
import { type Shape, TypedRows } from './typed-rows.ts';
import { copyOfVector, type LentVectors, newVector, type Vector, type VectorPlan, type Vectors } from './vectors.ts';

const usualBytesMax = 1024 * 1024;
/** Limits the texts of a result. If many paths stop at the same value, each vector has a copy of it. */
const textBytesMax = 16 * 1024 * 1024;
/** A batch ends once its rows have this many schemas. */
const shapesMax = 200;
/** If programs decline a larger share of a batch, the field readers read it, which know more of the rare values. */
const missedShareMax = 1 / 8;
/** The programs then rest for this many rows for each declined one but the first. */
const restingRowsPerMiss = 16;

/** Lets a decoder in another thread read the schemas that one with the same plan has met. It is plain data. */
export interface SharedPrograms {
  /** Tells the decoders of one thread apart. A decoder's list of programs only grows. */
  readonly decoderId: number;
  readonly programs: readonly Program[];
  /** The programs refer to the fields of a summary by their places in this list. */
  readonly fieldNames: readonly string[];
}

/**
 * Decodes many rows into vectors, in one pass over each. It knows no store, clock or client, and one call does not
 * depend on another. It may decline any row, and declines each that the plain decoder refuses, or whose schema is
 * missing. It must be replaced when a schema of the format changes. See docs/adr/0064-vectors.md.
 */
export class VectorDecoder {
  readonly plan: VectorPlan;
  readonly #format: Format | undefined;
  readonly #tree: PathTree;
  readonly #programs: Program[];
  #typed: TypedRows | undefined;
  #restingRows = 0;

  /**
   * For records, the format is `Format.recordValues`. Without a format, a row is read as JSON unless one of the shared
   * programs applies to it.
   */
  constructor(plan: VectorPlan, format?: Format, shared?: SharedPrograms) {
    this.plan = plan;
    this.#format = format;
    this.#tree = new PathTree(plan);
    this.#programs = [...(shared?.programs ?? [])];
    for (const name of shared?.fieldNames ?? []) this.#tree.roleOf(0, name);
  }

  get id(): number {
    return this.#tree.id;
  }

  get shared(): SharedPrograms | undefined {
    if (this.#programs.length === 0) return undefined;
    return { decoderId: this.id, programs: [...this.#programs], fieldNames: [...this.#tree.fieldNames] };
  }

  /**
   * Decodes the rows from the index `from` on: at least one, at most 4,096, and with about as much work as `bytesMax`
   * bytes of JSON take. The result's first row is the row `from`.
   */
  decode(spans: Spans, from = 0, bytesMax = usualBytesMax): Vectors {
    const lent = this.lend(spans, from, bytesMax);
    return this.#copyOf(lent) ?? this.#copyOf(this.#declined(lent.count))!;
  }

  /** Returns undefined if the copy would be too large. */
  #copyOf({ count, sourceNumbers, sources, vectorOf }: LentVectors): Vectors | undefined {
    const vectors: Vector[] = [];
    for (let bytes = 0; vectors.length < this.plan.paths.length; ) {
      const vector = vectorOf(vectors.length);
      bytes += vector.offsets[count]!;
      if (bytes > textBytesMax) return undefined;
      vectors.push(copyOfVector(vector, count));
    }
    return { count, sourceNumbers: sourceNumbers.slice(0, count), sources, vectors };
  }

  /** Decodes as `decode` does, but allocates no vectors, which takes longer than decoding a few rows. */
  lend(spans: Spans, from: number, bytesMax: number): LentVectors {
    return this.#read(spans, from, bytesMax, fieldReading.hasPrograms && this.#restingRows === 0);
  }

  #read(spans: Spans, from: number, bytesMax: number, usesPrograms: boolean): LentVectors {
    const { buffer, buffers, valueStarts, valueLengths, contentTypes } = spans;
    const { kernel } = JsonKernel.shared();
    const documents = this.#format?.documents;
    const rowsMax = fieldReading.isOn ? kernel?.begin(this.#tree) : 0;
    if (kernel === undefined || !rowsMax) return this.#declined(Math.min(spans.count - from, 256));
    const programs = usesPrograms ? this.#programs : [];
    const shapes: Shape[] = [];
    let last: Shape | undefined;
    let source = 0;
    const isAllJson = documents === undefined && programs.length === 0 && buffers === undefined;
    let count = isAllJson ? kernel.addRun(spans, from, Math.min(rowsMax, spans.count - from), bytesMax) : 0;
    let offered = count;
    let missed = 0;
    let work = 0;
    for (
      let i = from + count;
      i < spans.count && count < rowsMax && kernel.size + work < bytesMax;
      i += 1, count += 1
    ) {
      if (valueLengths[i]! < 0) continue;
      offered += 1;
      const bytes = buffers === undefined ? buffer : buffers[i]!;
      const start = valueStarts[i]! | 0;
      const end = start + valueLengths[i]!;
      const contentType = contentTypes?.[i];
      const isStored = documents?.isAsStored(start < end ? bytes[start]! : -1, contentType);
      let program = isStored ? undefined : programFor(programs, bytes, start, end, contentType);
      let shape: Shape | undefined = program;
      if (isStored ?? program === undefined) kernel.add(count, 1, bytes, start, end);
      else if (program === undefined && documents!.fieldReader !== undefined) {
        this.#typed ??= new TypedRows(this.plan, this.#tree, this.#format!);
        shape = this.#typed.write(kernel.beginTape(), bytes, start, end, contentType);
        if (shape && usesPrograms) program = this.#typed.compile(shape, bytes, start, end, contentType);
        if (program !== undefined) programs.push(program);
        shape = program ?? shape;
        work += this.#typed.takeWork();
      }
      if (shape === undefined) continue;
      if (shape !== last) source = 1 + (shapes.indexOf(shape) + 1 || shapes.push(shape));
      last = shape;
      if (shapes.length === shapesMax) work = bytesMax;
      if (program === undefined) kernel.addTape(count, source);
      else {
        kernel.add(count, source, bytes, start + program.skippedBytes, end);
        work += program.rowWork + program.byteWork * (end - start);
        missed += 1;
      }
    }
    this.#typed?.end();
    const { summarizes, hasRecords = false } = this.plan;
    let taken = 0;
    const sources = [undefined, ...shapes].map((shape, i) => {
      const program = programs.find((each) => each === shape);
      const rows = kernel.read(count, i + 1, program);
      taken += rows;
      if (program !== undefined) missed -= rows;
      return {
        isTyped: hasRecords || i > 0,
        needsFormat: i > 0 && program === undefined,
        schema: shape?.schema,
        summary: summarizes ? kernel.summary() : undefined,
      };
    });
    if (missed > missedShareMax * offered && documents !== undefined) {
      this.#restingRows = restingRowsPerMiss * (missed - 1);
      return this.#read(spans, from, bytesMax, false);
    }
    this.#restingRows = Math.max(0, this.#restingRows - offered);
    fieldReading.taken += taken;
    fieldReading.declined += offered - taken;
    return { count, sourceNumbers: kernel.sources, sources, vectorOf: kernel.vectorOf };
  }

  #declined(count: number): LentVectors {
    const vector = newVector(count, 0);
    vector.numbers.fill(Number.NaN);
    return { count, sourceNumbers: new Uint8Array(count), sources: [], vectorOf: () => vector };
  }
}
