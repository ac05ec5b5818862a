import type { Path, Reached } from '../../../formats/documents/path.ts';
import { momentAt } from '../../../formats/documents/time-value.ts';
import { readDayTime } from '../../../formats/documents/types/day-time.ts';
import { kindAt, kinds, timeMarkAt } from '../../../formats/documents/value-text.ts';
import { numberJson } from '../../../formats/fields/binary.ts';
import type { Format } from '../../../formats/format.ts';
import { documentOf, missing, passingDocumentOf, skipValue } from '../../../formats/json/bytes.ts';
import { type VectorPlan, valueKinds } from '../../../formats/vectors/vectors.ts';
import type { Test } from '../../../query/expr.ts';
import { BlockDecoder } from '../block-decoder.ts';
import type { BlockWishes } from '../blocks/block.ts';
import type { LogBlock } from '../vector-sink.ts';

const textBytesMax = 64;
const plainText = /^[ -[\]-~]*$/;

/** The least and the greatest time that a field has in some records. */
export class FieldTimes {
  #low = Number.POSITIVE_INFINITY;
  #high = Number.NEGATIVE_INFINITY;
  /** The least and the greatest text that no type makes a time. A fixed bound compares those as texts. */
  #texts: [low: string, high: string] | undefined;

  readonly #nowMs: number;

  /** Times from `nowMs` on count as unusual, so that a wrong clock does not widen the bounds. */
  constructor(nowMs: number) {
    this.#nowMs = nowMs;
  }

  /** Returns false for an unusual time. */
  addMoment(moment: number): boolean {
    if (!(moment < this.#nowMs)) return false;
    if (moment < this.#low) this.#low = moment;
    if (moment > this.#high) this.#high = moment;
    return true;
  }

  /** Returns false for a value that the bounds cannot stand for, such as an array. */
  add({ document, at }: Reached): boolean {
    if (at === missing || kindAt(document, at) === kinds.null) return true;
    if (kindAt(document, at) !== kinds.string) return false;
    if (!this.addMoment(momentAt(document, at))) return false;
    if (timeMarkAt(document, at) > 0) return true;
    const text = document.bytes.toString('latin1', at + 1, skipValue(document.bytes, at, document.end) - 1);
    if (text.length > textBytesMax || !plainText.test(text)) return false;
    this.#texts ??= [text, text];
    if (text < this.#texts[0]) this.#texts[0] = text;
    if (text > this.#texts[1]) this.#texts[1] = text;
    return true;
  }

  /** Whether none of the times passes a bound. */
  ruleOut(test: Test): boolean {
    const { low, high } = test.times!;
    const isApart = this.#low > high || this.#high < low || this.#low > this.#high;
    return isApart && !this.#verdictsOnTexts(test).includes(true);
  }

  allPass(test: Test): boolean {
    const { low, high } = test.times!;
    return this.#low >= low && this.#high <= high && !this.#verdictsOnTexts(test).includes(false);
  }

  #verdictsOnTexts({ times, visit }: Test): boolean[] {
    return times!.readsText ? [] : (this.#texts ?? []).map((text) => visit(documentOf(`"${text}"`), 0, false));
  }
}

/** Reads one time field in the blocks of a topic. */
export class TimeReader {
  readonly plan: VectorPlan;
  readonly decoder: BlockDecoder;
  readonly #path: Path;
  readonly #types: Format['types'];

  constructor(path: Path, format: Format, plan: VectorPlan) {
    this.plan = plan;
    this.decoder = new BlockDecoder(format);
    this.#path = path;
    this.#types = format.types;
  }

  get wishes(): Pick<BlockWishes, 'plan' | 'programs' | 'idleMarks'> {
    return { ...this.decoder.wishesFor(this.plan), idleMarks: ~0 };
  }

  /** Adds the block's values to `times`, and returns the rows for which those cannot stand. */
  read({ slices, first, decoded, rows }: LogBlock, times: FieldTimes): number[] {
    const { sourceNumbers, sources } = decoded;
    const { kinds: rowKinds, depths, offsets, numbers, texts } = decoded.vectors[0]!;
    const path = this.#path;
    const type = path.typeIn(this.#types);
    const inTexts = documentOf(Buffer.from(texts.buffer, texts.byteOffset, texts.length));
    const add = (row: number): boolean => {
      if (sourceNumbers[row] === 0) return slices.valueLengths[first + row]! < 0;
      if (rowKinds[row] === valueKinds.missing) return true;
      if (depths[row] !== path.parts.length) return false;
      inTexts.start = offsets[row]! | 0;
      inTexts.end = offsets[row + 1]! | 0;
      const value = inTexts.start === inTexts.end ? passingDocumentOf(numberJson(numbers[row]!)) : inTexts;
      value.isTyped = sources[sourceNumbers[row]! - 1]!.isTyped;
      value.types = this.#types;
      const time = readDayTime(value, type);
      if (time === undefined) return times.add(path.reachFrom(value, value.start, depths[row]!));
      const ms = time.nanos / 1e6;
      return times.addMoment(1_000 * time.seconds + (Math.floor(ms) + Math.ceil(ms)) / 2);
    };
    const unusual: number[] = [];
    for (let i = 0; i < rows.length; i += 1) if (!add(rows[i]!)) unusual.push(rows[i]!);
    return unusual;
  }
}
