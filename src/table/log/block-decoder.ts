import { fieldReading } from '../../formats/fields/row-fields.ts';
import type { Format } from '../../formats/format.ts';
import { valueByteOf } from '../../formats/records/record-marks.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { VectorPlan, Vectors } from '../../formats/vectors/vectors.ts';
import { contentTypeAt, type MarkedSlices } from './blocks/marked-slices.ts';

/** Decodes chosen records of one topic into vectors, by the plan and the schemas that hold at that moment. */
export class BlockDecoder {
  readonly #format: Format;
  #decoder: VectorDecoder | undefined;
  #schemaChanges: number | undefined;
  /** Whether the last chosen records were all stored as JSON. */
  #seesJson = true;

  /** The format is that of a table of records. */
  constructor(format: Format) {
    this.#format = format;
  }

  canDecode(plan: VectorPlan): boolean {
    return this.#format.recordValues !== undefined || !needsValues(plan);
  }

  /** Whether it is likely to pay if a thread decodes the next blocks. */
  paysAhead(plan: VectorPlan): boolean {
    return fieldReading.isOn && this.#seesJson && needsValues(plan) && this.canDecode(plan);
  }

  /** Returns the vectors that a thread has made, if calls of `decode` for the chosen records could give the same. */
  partsAhead(slices: MarkedSlices, chosen: Uint16Array): readonly Vectors[] {
    const { decoded, marks, valueLengths } = slices;
    if (marks === undefined || (decoded === undefined && this.#seesJson)) return [];
    const documents = this.#format.recordValues?.documents;
    let isSame = decoded?.chosen.length === chosen.length;
    this.#seesJson = false;
    for (let done = 0; done < chosen.length; done += 1) {
      const i = chosen[done]!;
      const firstByte = valueByteOf(marks[i]!);
      if (valueLengths[i]! >= 0 && documents?.isAsStored(firstByte, contentTypeAt(slices, i)) === false) return [];
      isSame &&= decoded!.chosen[done] === i;
    }
    this.#seesJson = true;
    return isSame ? decoded!.parts : [];
  }

  /** Decodes some of the records with the ascending indexes `chosen`. The vectors begin with the first of them. */
  decode(plan: VectorPlan, slices: MarkedSlices, chosen: Uint16Array, bytesMax: number): Vectors {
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
    for (let done = 0; done < chosen.length; done += 1) {
      const i = chosen[done]!;
      valueLengths[i - first] = slices.valueLengths[i]!;
      if (contentTypes !== undefined) contentTypes[i - first] = contentTypeAt(slices, i);
    }
    const valueStarts = slices.valueStarts.subarray(first);
    return this.#decoder.decode({ count, buffer: slices.buffer, valueStarts, valueLengths, contentTypes }, 0, bytesMax);
  }
}

function needsValues({ paths, summarizes = false }: VectorPlan): boolean {
  return summarizes || paths.length > 0;
}
