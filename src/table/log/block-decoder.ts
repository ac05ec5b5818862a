import type { Format } from '../../formats/format.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { VectorPlan, Vectors } from '../../formats/vectors/vectors.ts';
import type { RecordSlices } from '../../kafka/log.ts';
import { contentTypeOf } from '../protocol/records.ts';

/** Decodes chosen records of one topic into vectors, by the plan and the schemas that hold at that moment. */
export class BlockDecoder {
  readonly #format: Format;
  #decoder: VectorDecoder | undefined;
  #schemaChanges: number | undefined;

  /** The format is that of a table of records. */
  constructor(format: Format) {
    this.#format = format;
  }

  canDecode(plan: VectorPlan): boolean {
    return this.#format.recordValues !== undefined || !needsValues(plan);
  }

  /** Decodes some of the records with the ascending indexes `chosen`. The vectors begin with the first of them. */
  decode(plan: VectorPlan, slices: RecordSlices, chosen: Uint16Array, bytesMax: number): Vectors {
    const first = chosen[0]!;
    const count = chosen.at(-1)! + 1 - first;
    if (!needsValues(plan)) return { count, sourceNumbers: new Uint8Array(count), sources: [], vectors: [] };
    const { schemas, recordValues } = this.#format;
    if (this.#decoder?.plan !== plan || this.#schemaChanges !== schemas?.changes) {
      this.#decoder = new VectorDecoder(plan, recordValues);
      this.#schemaChanges = schemas?.changes;
    }
    const valueLengths = new Int32Array(count).fill(-1);
    const contentTypes = slices.headers && new Array<string | undefined>(count);
    for (const i of chosen) {
      valueLengths[i - first] = slices.valueLengths[i]!;
      const headers = slices.headers?.get(i);
      if (headers !== undefined) contentTypes![i - first] = contentTypeOf(headers);
    }
    const valueStarts = slices.valueStarts.subarray(first);
    return this.#decoder.decode({ count, buffer: slices.buffer, valueStarts, valueLengths, contentTypes }, 0, bytesMax);
  }
}

function needsValues({ paths, summarizes = false }: VectorPlan): boolean {
  return summarizes || paths.length > 0;
}
