import { newVector, type Vector } from '../../formats/vectors/vectors.ts';

/** Joins values into one vector. Rows must come in ascending order, and a skipped row is `missing`. */
export class VectorBuilder {
  #vector = newVector(0, 0);
  #count = 0;
  #size = 0;

  /** Copies the rows `[from, to)` of a vector to `row`, and returns the size of their texts. */
  addRows(row: number, source: Vector, from: number, to: number): number {
    const start = source.offsets[from]!;
    const size = source.offsets[to]! - start;
    const shift = this.#size - start;
    const { kinds, depths, numbers, offsets, texts } = this.#reserve(row, to - from, size);
    for (let i = from, at = row; i < to; i += 1, at += 1) {
      kinds[at] = source.kinds[i]!;
      depths[at] = source.depths[i]!;
      numbers[at] = source.numbers[i]!;
      offsets[at + 1] = source.offsets[i + 1]! + shift;
    }
    texts.set(source.texts.subarray(start, start + size), start + shift);
    return size;
  }

  /** Adds one value, and returns its size. */
  add(row: number, kind: number, bytes: Uint8Array, start: number, end: number): number {
    const shift = this.#size - start;
    const { kinds, numbers, offsets, texts } = this.#reserve(row, 1, end - start);
    for (let at = start; at < end; at += 1) texts[at + shift] = bytes[at]!;
    kinds[row] = kind;
    numbers[row] = Number.NaN;
    offsets[row + 1] = this.#size;
    return end - start;
  }

  finish(count: number): Vector {
    const { kinds, depths, numbers, offsets, texts } = this.#reserve(count, 0, 0);
    return {
      kinds: kinds.subarray(0, count),
      depths: depths.subarray(0, count),
      numbers: numbers.subarray(0, count),
      offsets: offsets.subarray(0, count + 1),
      texts: texts.subarray(0, this.#size),
    };
  }

  #reserve(row: number, count: number, size: number): Vector {
    const old = this.#vector;
    if (row + count > old.kinds.length || this.#size + size > old.texts.length) {
      this.#vector = newVector(4 * (row + count), 4 * this.#size + size);
      for (const part of ['kinds', 'depths', 'numbers', 'offsets'] as const) {
        this.#vector[part].set(old[part].subarray(0, this.#count + 1));
      }
      this.#vector.texts.set(old.texts.subarray(0, this.#size));
    }
    if (row > this.#count) this.#vector.offsets.fill(this.#size, this.#count + 1, row + 1);
    this.#count = row + count;
    this.#size += size;
    return this.#vector;
  }
}
