import { expect } from 'chai';
import { numberText, plainNumberText } from '../../../src/formats/sort-text.ts';
import { fc } from '../../support/generators/fast-check.ts';

describe('the sort text of a number in bytes', () => {
  const textOf = (number: string) => plainNumberText(Buffer.from(`7${number}7`), 1, number.length + 1);

  it('equals that of the number as text', () => {
    const numbers = fc.stringMatching(/^-?(0|[19][0019]{0,20})(\.[0059]{1,20})?$/);
    const isEqual = (number: string) => void expect(textOf(number)).to.equal(numberText(number));
    fc.assert(fc.property(numbers, isEqual), { numRuns: 3_000 });
  });

  it('leaves exponents and long numbers to the general way', () => {
    expect(['1e5', '1.5E-3', '1'.repeat(65)].map(textOf)).to.deep.equal([undefined, undefined, undefined]);
  });
});
