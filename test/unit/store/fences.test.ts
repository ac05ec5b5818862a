import { expect } from 'chai';
import { Fences } from '../../../src/store/texts/fences.ts';
import { Random } from '../../support/protocol/mutations.ts';

describe('the fences of leaves', () => {
  it('lead to the last one that does not sort after a text, also if they differ only beyond their slots', () => {
    const random = new Random(1);
    const anyText = (): string =>
      'a'.repeat(random.pick([0, 20, 22, 23, 24, 40])) +
      Array.from({ length: random.below(5) }, () => random.pick(['\0', 'a', '\xff'])).join('');
    const fences = new Fences();
    const model = [''];
    fences.insert(0, '');
    for (let step = 0; step < 3_000; step += 1) {
      const text = anyText();
      const leaf = model.findLastIndex((fence) => fence <= text);
      const bytes = Buffer.from(`ab${text}\xff`, 'latin1');
      expect(fences.leafOf(bytes, 2, text.length), JSON.stringify(text)).to.equal(leaf);
      if (model[leaf] !== text) {
        model.splice(leaf + 1, 0, text);
        fences.insert(leaf + 1, text);
      } else if (leaf > 0) {
        model.splice(leaf, 1);
        fences.remove(leaf);
      }
    }
    expect(fences.texts).to.deep.equal(model);
  });
});
