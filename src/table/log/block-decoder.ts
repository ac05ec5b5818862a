import { isDeepStrictEqual } from 'node:util';
import { fieldReading } from '../../formats/fields/row-fields.ts';
import type { Format } from '../../formats/format.ts';
import { valueByteOf } from '../../formats/records/record-marks.ts';
import { VectorDecoder } from '../../formats/vectors/decoder.ts';
import type { VectorPlan, Vectors } from '../../formats/vectors/vectors.ts';
import type { BlockWishes } from './blocks/block.ts';
import { contentTypeAt, type MarkedSlices } from './blocks/marked-slices.ts';

/** A thread may leave this share of the records to the plain decoder, although a field reader might take them. */
const missedShareMax = 1 / 64;

/** Decodes chosen records of one topic into vectors, by the plan and the schemas that hold at that moment. */
export class BlockDecoder {
  readonly #format: Format;
  #decoder: VectorDecoder | undefined;
  #schemaChanges: number | undefined;
  /** Whether a thread could have decoded the last records. */
  #suitsThreads = true;
  /** All marks of those records. A sieve whose mark is among them has not ruled out a record that lacks its text. */
  #chosenMarks = 0;

  /** The format is that of a table of records. */
  constructor(format: Format) {
    this.#format = format;
  }

  canDecode(plan: VectorPlan): boolean {
    return this.#format.recordValues !== undefined || !needsValues(plan);
  }

  /** Says how a thread should decode the next blocks. It has no plan if that is unlikely to pay. */
  wishesFor(plan: VectorPlan | undefined): Pick<BlockWishes, 'plan' | 'programs' | 'idleMarks'> {
    const programs = this.#decoder?.shared;
    const pays = plan && fieldReading.isOn && this.#suitsThreads && needsValues(plan) && this.canDecode(plan);
    if (!pays || (programs && !this.#isCurrent(plan))) return { plan: undefined };
    return programs ? { plan, programs, idleMarks: this.#chosenMarks } : { plan };
  }

  /** Returns the vectors that a thread has made, if calls of `decode` for the chosen records could give the same. */
  partsAhead(slices: MarkedSlices, chosen: Uint16Array): readonly Vectors[] {
    const { decoded } = slices;
    if (decoded?.chosen.length !== chosen.length) return [];
    const { decoderId, plan, parts } = decoded;
    if (decoderId !== undefined && (decoderId !== this.#decoder?.id || !this.#isCurrent(plan))) return [];
    return isDeepStrictEqual(decoded.chosen, chosen) && this.#areOfThread(parts, slices, chosen) ? parts : [];
  }

  #isCurrent(plan: VectorPlan): boolean {
    return this.#decoder?.plan === plan && this.#schemaChanges === this.#format.schemas?.changes;
  }

  /** Whether the parts have read just the stored JSON as such, and nearly all other records by programs. */
  #areOfThread(parts: readonly Vectors[], slices: MarkedSlices, chosen: Uint16Array): boolean {
    const { marks, valueLengths } = slices;
    const documents = this.#format.recordValues?.documents;
    if (documents === undefined || marks === undefined) return true;
    let done = 0;
    let missed = 0;
    for (const { count, sourceNumbers, sources } of parts) {
      for (const first = chosen[done]!; done < chosen.length && chosen[done]! < first + count; done += 1) {
        const i = chosen[done]!;
        const source = sourceNumbers[i - first]!;
        if (valueLengths[i]! < 0) continue;
        const isStored = documents.isAsStored(valueByteOf(marks[i]!), contentTypeAt(slices, i));
        if (isStored ? source > 1 : source === 1) return false;
        if (!isStored && (source === 0 || sources[source - 1]!.needsFormat)) missed += 1;
      }
    }
    return missed <= missedShareMax * done;
  }

  /** Decodes some of the records with the ascending indexes `chosen`. The vectors begin with the first of them. */
  decode(plan: VectorPlan, slices: MarkedSlices, chosen: Uint16Array, bytesMax: number): Vectors {
    const first = chosen[0]!;
    const count = chosen.at(-1)! + 1 - first;
    if (!needsValues(plan)) return { count, sourceNumbers: new Uint8Array(count), sources: [], vectors: [] };
    const { schemas, recordValues } = this.#format;
    if (!this.#isCurrent(plan)) {
      this.#decoder = new VectorDecoder(plan, recordValues);
      this.#schemaChanges = schemas?.changes;
    }
    const valueLengths = new Int32Array(count).fill(-1);
    const contentTypes = slices.headers && new Array<string | undefined>(count);
    this.#chosenMarks = 0;
    for (let done = 0; done < chosen.length; done += 1) {
      const i = chosen[done]!;
      this.#chosenMarks |= slices.marks?.[i] ?? 0;
      valueLengths[i - first] = slices.valueLengths[i]!;
      if (contentTypes !== undefined) contentTypes[i - first] = contentTypeAt(slices, i);
    }
    const valueStarts = slices.valueStarts.subarray(first);
    const spans = { count, buffer: slices.buffer, valueStarts, valueLengths, contentTypes };
    const part = this.#decoder!.decode(spans, 0, bytesMax);
    const isAllJson = part.sources.length === 1 && !part.sourceNumbers.includes(0);
    this.#suitsThreads = isAllJson || this.#areOfThread([part], slices, chosen);
    return part;
  }
}

function needsValues({ paths, summarizes = false }: VectorPlan): boolean {
  return summarizes || paths.length > 0;
}
