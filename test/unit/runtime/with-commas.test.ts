import { expect } from 'chai';
import { withCommas } from '../../../src/runtime/with-commas.ts';

describe('withCommas', () => {
  it('writes whole numbers of every length as the English locale does', () => {
    const powers = Array.from({ length: 16 }, (_, digits) => 10 ** digits);
    for (const count of [...powers.flatMap((power) => [power - 1, power, -power]), Number.MAX_SAFE_INTEGER]) {
      expect(withCommas(count)).to.equal(count.toLocaleString('en-US'));
    }
  });
});
