import { cachedDataVersionTag } from 'node:v8';
import { expect } from 'chai';
import { fitHeapTo } from '../../../src/runtime/garbage.ts';

describe('a tight heap', () => {
  const { execArgv } = process;
  afterEach(() => {
    process.execArgv = execArgv;
    fitHeapTo('light');
  });

  for (const [flag, isSet] of [
    ['--heap-growing-percent=50', false],
    ['--heap_growing_percent=50', false],
    ['--enable-source-maps', true],
  ] as const) {
    it(`is ${isSet ? 'set' : 'left to the operator'} with ${flag}`, () => {
      process.execArgv = [flag];
      // The tag depends on V8's flags.
      const tag = cachedDataVersionTag();
      fitHeapTo('busy');
      expect(cachedDataVersionTag() !== tag).to.equal(isSet);
    });
  }
});
