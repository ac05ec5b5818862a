import type { RecordSieve } from '../../../formats/format.ts';
import { lacksShift, type Patterns, sievesMax } from '../../../formats/records/record-marks.ts';
import { contentTypeAt, type MarkedSlices } from './marked-slices.ts';

/** Rules out the records of one topic by the marks that the kernel has given them, as far as their formats allow. */
export class MarkSieve {
  readonly patterns: readonly Patterns[];
  readonly #sieves: readonly RecordSieve[];
  /** A hash table of marks that rule out any record with the content type `#type`. Most records end here. */
  readonly #decisive = new Int32Array(256);
  #type: string | undefined;

  constructor(sieves: readonly RecordSieve[]) {
    this.#sieves = sieves.slice(0, sievesMax);
    this.patterns = this.#sieves.map(({ patterns }) => patterns);
  }

  /** Returns the indexes among `rows` of the records that may match. It overwrites `rows`. */
  passing(slices: MarkedSlices, rows: Uint16Array): Uint16Array {
    const { marks, headers } = slices;
    if (marks === undefined || this.#sieves.length === 0) return rows;
    const decisive = this.#decisive;
    let count = 0;
    for (let done = 0; done < rows.length; done += 1) {
      const i = rows[done]!;
      const own = marks[i]!;
      const type = headers === undefined ? undefined : contentTypeAt(slices, i);
      if (own !== 0 && decisive[slotOf(own)] === own && type === this.#type) continue;
      if (!this.#rulesOut(own, type, slices, i)) rows[count++] = i;
    }
    return rows.subarray(0, count);
  }

  #rulesOut(marks: number, type: string | undefined, slices: MarkedSlices, i: number): boolean {
    for (let lacks = marks >> lacksShift, number = 0; lacks !== 0; lacks >>= 1, number += 1) {
      const sieve = this.#sieves[number]!;
      if ((lacks & 1) === 0 || !sieve.rulesOutMarked(marks, type, slices, i)) continue;
      if (sieve.rulesOutMarked(marks, type, undefined, i)) this.#noteDecisive(marks, type);
      return true;
    }
    return false;
  }

  #noteDecisive(marks: number, type: string | undefined): void {
    if (type !== this.#type) this.#decisive.fill(0);
    this.#type = type;
    this.#decisive[slotOf(marks)] = marks;
  }
}

const slotOf = (marks: number): number => (marks ^ (marks >> 8) ^ (marks >> 16)) & 0xff;
