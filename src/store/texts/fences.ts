/**
 * The size of a slot in `Fences`, which holds the first bytes of a leaf's lower bound. A search seldom needs more of
 * the bound than fits there.
 */
const slotBytes = 24;

/**
 * Holds the lower bound, or *fence*, of each leaf (a block of sorted texts). No text of a leaf sorts before its fence,
 * and all texts of the previous leaf do. The first fence is not used.
 */
export class Fences {
  readonly texts: string[] = [];
  /**
   * Speeds up the search for a leaf (a block of sorted texts). The buffer has one slot of `slotBytes` bytes per leaf. A
   * slot holds a length byte, capped at `slotBytes`, and then as much of the leaf's lower bound as fits. Searching this
   * buffer causes fewer cache misses than reading the full bounds in `texts`.
   */
  #slots = Buffer.alloc(0);

  insert(number: number, fence: string): void {
    const at = number * slotBytes;
    const end = this.texts.length * slotBytes;
    if (end === this.#slots.length) {
      this.#slots = Buffer.concat([this.#slots], end + slotBytes * ((this.texts.length >> 2) + 1));
    }
    this.#slots.copyWithin(at + slotBytes, at, end);
    this.#slots[at] = Math.min(fence.length, slotBytes);
    this.#slots.write(fence, at + 1, slotBytes - 1, 'latin1');
    this.texts.splice(number, 0, fence);
  }

  remove(number: number): void {
    this.#slots.copyWithin(number * slotBytes, (number + 1) * slotBytes, this.texts.length * slotBytes);
    this.texts.splice(number, 1);
  }

  /**
   * Returns the index of the leaf (block of sorted texts) in which a text belongs, by binary search over the leaves'
   * lower bounds. Each comparison skips the prefix that the text shares with both ends of the remaining range, because
   * everything between them has that prefix too.
   */
  leafOf(text: Buffer, start: number, length: number): number {
    const slots = this.#slots;
    let low = 0;
    for (let high = this.texts.length, lowShared = 0, highShared = 0; high - low > 1; ) {
      const middle = (low + high) >>> 1;
      const at = middle * slotBytes + 1;
      let same = Math.min(lowShared, highShared);
      let fenceLength = slots[at - 1]!;
      let order = 0;
      for (const end = Math.min(fenceLength, slotBytes - 1, length); same < end; same += 1) {
        order = slots[at + same]! - text[start + same]!;
        if (order !== 0) break;
      }
      if (order === 0 && fenceLength === slotBytes) {
        const fence = this.texts[middle]!;
        fenceLength = fence.length;
        for (const end = Math.min(fenceLength, length); same < end; same += 1) {
          order = fence.charCodeAt(same) - text[start + same]!;
          if (order !== 0) break;
        }
      }
      if (order === 0 ? same === fenceLength : order < 0) {
        low = middle;
        lowShared = same;
      } else {
        high = middle;
        highShared = same;
      }
    }
    return low;
  }
}
