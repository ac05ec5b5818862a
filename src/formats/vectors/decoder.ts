import { fieldReading } from '../fields/row-fields.ts';
import type { Format } from '../format.ts';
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

/**
 * Decodes many rows into vectors, in one pass over each. It knows no store, clock or client, and one call does not
 * depend on another. It may decline any row, and declines each that the plain decoder refuses, or whose schema is
 * missing. It must be replaced when a schema of the format changes. See docs/adr/0064-vectors.md.
 */
export class VectorDecoder {
  readonly plan: VectorPlan;
  readonly #format: Format | undefined;
  readonly #tree: PathTree;
  #typed: TypedRows | undefined;

  /** Without a format, all rows are read as JSON. For records, the format is `Format.recordValues`. */
  constructor(plan: VectorPlan, format?: Format) {
    this.plan = plan;
    this.#format = format;
    this.#tree = new PathTree(plan);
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
    const { buffer, buffers, valueStarts, valueLengths, contentTypes } = spans;
    const { kernel } = JsonKernel.shared();
    const documents = this.#format?.documents;
    const rowsMax = fieldReading.isOn ? kernel?.begin(this.#tree) : 0;
    if (kernel === undefined || !rowsMax) return this.#declined(Math.min(spans.count - from, 256));
    const shapes: Shape[] = [];
    let count = 0;
    let offered = 0;
    let work = 0;
    for (let i = from; i < spans.count && count < rowsMax && kernel.size + work < bytesMax; i += 1, count += 1) {
      if (valueLengths[i]! < 0) continue;
      offered += 1;
      const bytes = buffers === undefined ? buffer : buffers[i]!;
      const start = valueStarts[i]! | 0;
      const end = start + valueLengths[i]!;
      const contentType = contentTypes?.[i];
      if (documents?.isAsStored(start < end ? bytes[start]! : -1, contentType) ?? true) {
        kernel.add(count, bytes, start, end);
        continue;
      }
      if (documents!.fieldReader === undefined) continue;
      this.#typed ??= new TypedRows(this.plan, this.#tree, this.#format!);
      const shape = this.#typed.write(kernel.beginTape(), bytes, start, end, contentType);
      if (shape !== undefined) kernel.addTape(count, 1 + (shapes.indexOf(shape) + 1 || shapes.push(shape)));
      work = shapes.length < shapesMax ? this.#typed.work : bytesMax;
    }
    this.#typed?.end();
    const { summarizes, hasRecords = false } = this.plan;
    let taken = 0;
    const sources = [undefined, ...shapes].map((shape, i) => {
      taken += kernel.read(count, i + 1);
      return {
        isTyped: hasRecords || i > 0,
        schema: shape?.schema,
        summary: summarizes ? kernel.summary() : undefined,
      };
    });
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
