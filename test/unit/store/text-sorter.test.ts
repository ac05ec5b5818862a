import { expect } from 'chai';
import { IdSet, SortedTexts, TextSorter } from '../../../src/store/sorted-texts.ts';
import { testCount } from '../../support/generators/counts.ts';
import { Random } from '../../support/protocol/mutations.ts';

function sorted(all: readonly string[], runBytes: number, leafBytes: number): SortedTexts {
  const sorter = new TextSorter(runBytes);
  for (const text of all) {
    sorter.list.pushString(text);
    if (sorter.isFull) sorter.endRun();
  }
  sorter.beginMerge();
  const texts = new SortedTexts(leafBytes);
  const next = () => sorter.nextLeaf(texts.usualLeafBytes);
  for (let leaf = next(); leaf !== undefined; leaf = next()) texts.appendLeaf(leaf, new IdSet(Buffer.alloc(0)));
  expect(sorter.bytes, 'the memory of the runs').to.equal(0);
  return texts;
}

describe('the sorter of texts', () => {
  it('keeps a repeated text once in a run', () => {
    const sorter = new TextSorter();
    for (let i = 0; i < 256; i += 1) sorter.list.pushString('same');
    sorter.endRun();
    expect(sorter.bytes).to.equal(6);
  });

  it('puts long texts that begin alike into one leaf', () => {
    const all = Array.from({ length: 1_000 }, (_, i) => `${'x'.repeat(800)}${i}`);
    expect(sorted(all, 100_000, 1_024).bytes / all.length).to.be.below(100);
  });

  for (const runBytes of [1, 300, 5_000, 100_000]) {
    it(`makes leaves that have each text once, in order, from runs of ${runBytes} bytes`, () => {
      const random = new Random(runBytes);
      const letters = () =>
        Array.from({ length: random.below(7) }, () => random.pick(['\0', 'a', 'b', '\xff'])).join('');
      const anyText = () => letters() + (random.below(8) === 0 ? 'x'.repeat(248 + random.below(10)) + letters() : '');
      for (const count of [0, 1, 2, 13, 100, testCount(10_000)]) {
        const all = Array.from({ length: count }, anyText);
        const texts = sorted(all, runBytes, random.pick([16, 1_024]));
        const expected = [...new Set(all)].sort();
        expect([...texts.from('')]).to.deep.equal(expected);
        // A search relies on each entry sharing all that it can with the one before.
        expect(expected.filter((text) => texts.add(text))).to.deep.equal([]);
        expect(expected.filter((text) => !texts.delete(text))).to.deep.equal([]);
      }
    });
  }
});
