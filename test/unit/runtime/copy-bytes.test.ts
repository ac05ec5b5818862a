import { expect } from 'chai';
import { copyBytes, memoryOf } from '../../../src/runtime/copy-bytes.ts';

describe('copying bytes', () => {
  it('keeps every bit, also of words that are a NaN, and touches nothing beside them', () => {
    const signalling = Buffer.from('010000000000f07f', 'hex');
    const from = memoryOf(Buffer.concat([Buffer.from('some text'), Buffer.alloc(200, signalling)]));
    for (let start = 0; start < 18; start += 1) {
      for (let length = 0; length < 160; length += 1) {
        const to = memoryOf(Buffer.alloc(length + 4, '.'));
        copyBytes(to, 3, from.view, start, length);
        expect(to.bytes.toString('latin1')).to.equal(`...${from.bytes.toString('latin1', start, start + length)}.`);
      }
    }
  });
});
