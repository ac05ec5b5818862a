import { expect } from 'chai';
import { SortedTexts } from '../../../src/store/sorted-texts.ts';
import { testCount } from '../../support/generators/counts.ts';
import { Random } from '../../support/protocol/mutations.ts';

describe('sorted texts', () => {
  for (const leafBytes of [16, 200, 2_048]) {
    it(`are what a sorted array has, with leaves of ${leafBytes} bytes`, () => {
      const random = new Random(leafBytes);
      const texts = new SortedTexts(leafBytes);
      const model = new Set<string>();
      const letters = () =>
        Array.from({ length: random.below(6) }, () => random.pick(['\0', 'a', 'b', '\xff'])).join('');
      const anyText = () => letters() + (random.below(20) === 0 ? 'x'.repeat(250 + random.below(10)) + letters() : '');
      const steps = testCount(30_000);
      for (let step = 0; step < steps; step += 1) {
        const text = anyText();
        // It grows, then shrinks.
        if (random.below(steps) > step) {
          expect(texts.add(text)).to.equal(!model.has(text));
          model.add(text);
        } else expect(texts.delete(text)).to.equal(model.delete(text));
        if (step % 100 > 0) continue;
        const first = anyText();
        expect([...texts.from(first)]).to.deep.equal([...model].filter((each) => each >= first).sort());
        const [up, down]: [string[], string[]] = [[], []];
        texts.walkUp(first, ({ text, length }) => up.push(text.toString('latin1', 0, length)) > 0);
        texts.walkDown(first, ({ text, length }) => down.push(text.toString('latin1', 0, length)) > 0);
        expect(up).to.deep.equal([...texts.from(first)]);
        expect(down.reverse()).to.deep.equal([...model].filter((each) => each < first).sort());
      }
      for (const text of model) texts.delete(text);
      expect([[...texts.from('')], texts.bytes]).to.deep.equal([[], 0]);
    });
  }

  it('fill their leaves if they come in order, also before a later text', () => {
    const texts = new SortedTexts();
    const all = Array.from({ length: 20_000 }, (_, i) => `${String(i).padStart(5, '0')} and a tail`);
    for (const text of ['z', ...all]) texts.add(text);
    expect([...texts.from('')]).to.deep.equal([...all, 'z']);
    expect(texts.bytes / all.length).to.be.below(20);
  });

  for (const length of [520, 1_100]) {
    it(`keep many texts in a leaf if they begin with the same ${length} bytes`, () => {
      const texts = new SortedTexts();
      for (let i = 0; i < 5_000; i += 1) texts.add(`${i % 2}${'x'.repeat(length)}${10_000 + i}`);
      expect(texts.bytes / 5_000).to.be.below(length / 10);
    });
  }

  it('take few bytes for texts that begin alike', () => {
    const texts = new SortedTexts();
    for (let i = 0; i < 20_000; i += 1) texts.add(`a long beginning that all have ${(i * 7_919) % 20_000}`);
    expect(texts.bytes / 20_000).to.be.below(8);
  });
});
