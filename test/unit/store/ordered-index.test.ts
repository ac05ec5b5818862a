import { expect } from 'chai';
import type { KeysById } from '../../../src/store/entries.ts';
import { OrderedIndex } from '../../../src/store/ordered-index.ts';
import { Random } from '../../support/protocol/mutations.ts';

/** An index beside the set of its keys. It counts how many keys its searches read. */
class Rig {
  readonly room = { freeShare: 1 };
  readonly texts: string[] = [];
  readonly present = new Set<string>();
  readonly index: OrderedIndex;
  reads = 0;

  constructor(leafIds: number) {
    const textOf = (id: number): string => this.texts[id]!;
    const compareKey: KeysById['compareKey'] = (id, bytes, start, end) => {
      this.reads += 1;
      return Buffer.from(textOf(id), 'latin1').compare(bytes, start, end);
    };
    this.index = new OrderedIndex({ textOf, compareKey } as KeysById, leafIds, this.room);
  }

  /** Adds the key, or removes it if the index has it. */
  toggle(text: string): void {
    const bytes = Buffer.from(` ${text} `, 'latin1');
    if (this.present.delete(text)) this.index.remove(bytes, 1, bytes.length - 1);
    else {
      this.present.add(text);
      this.index.add(this.texts.push(text) - 1, bytes, 1, bytes.length - 1);
    }
  }

  expectSorted(): void {
    const listed = [...this.index.from(Buffer.alloc(0), 0, 0)].map((id) => this.texts[id]);
    expect(listed).to.deep.equal([...this.present].sort());
  }
}

const numbered = (i: number): string => `sku-${String(i).padStart(7, '0')}`;

describe('the ordered index', () => {
  for (const leafIds of [4, 16, 128]) {
    it(`keeps keys in order while they come in runs or at random and go, with leaves of ${leafIds}`, () => {
      const random = new Random(leafIds);
      const rig = new Rig(leafIds);
      const pieces = ['\0', '\0\0\0\0', '\xff', '\xff\xff\xff\xff', '\x7f', '\x80', 'a', 'user:', 'p'.repeat(300)];
      const anyKey = () => Array.from({ length: random.below(6) }, () => pieces[random.below(pieces.length)]).join('');
      for (let round = 0; round < 60; round += 1) {
        const first = random.below(3_000);
        for (let i = 0; i < 150; i += 1) rig.toggle(anyKey());
        for (let i = 0; i < 150; i += 1) rig.toggle(numbered(first + i * (1 + (round % 3))));
        if (round % 20 === 19) for (const text of [...rig.present]) if (random.below(10) > 0) rig.toggle(text);
        rig.expectSorted();
      }
    });
  }

  it('reads few keys for a new one, and has no further memory for that while it is short or once few keys come', () => {
    const rig = new Rig(1_024);
    const random = new Random(1);
    const readsForEach = (count: number): number => {
      rig.reads = 0;
      for (let i = 0; i < count; i += 1) rig.toggle(numbered(random.below(1_000_000)));
      return rig.reads / count;
    };
    readsForEach(40_000);
    expect(readsForEach(5_000)).to.be.below(2);
    const hintedBytes = rig.index.bytes;
    rig.index.tend(0);
    for (const text of ['sk', 'sku-1', 'skv']) rig.toggle(text);
    rig.index.tend(9_000);
    expect(rig.index.bytes).to.equal(hintedBytes);
    rig.index.tend(10_000);
    expect(rig.index.bytes).to.equal(hintedBytes / 2);
    readsForEach(5_000);
    rig.room.freeShare = 0.1;
    expect(readsForEach(5_000)).to.be.above(8);
    expect(rig.index.bytes).to.be.below(0.7 * hintedBytes);
    rig.expectSorted();
  });
});
