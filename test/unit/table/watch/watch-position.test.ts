import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import {
  formatWatchPosition,
  parseWatchPosition,
  type WatchPosition,
} from '../../../../src/table/watch/watch-position.ts';

const plain: WatchPosition = { topic: 'aZ_-09xy', timeMs: 1_700_000_000_000, seen: [0, 35, 2 ** 53 - 1] };

describe('the position of a watch as text', () => {
  it('is short and fits into a header', () => {
    expect(formatWatchPosition(plain)).to.equal('aZ_-09xy~loyw3v28~0.z.2gosa7pa2gv');
  });

  it('comes back as it was, also in the middle of a walk', () => {
    const after = Buffer.from([0, 0xff, 0x7e, 0x0a]);
    for (const position of [
      plain,
      { ...plain, walk: { after: undefined, since: undefined, reached: undefined } },
      { ...plain, walk: { after: Buffer.alloc(0), since: undefined, reached: undefined } },
      { ...plain, walk: { after, since: [1, 2], reached: undefined } },
      { ...plain, walk: { after, since: undefined, reached: [3] } },
      { ...plain, ahead: { ends: [0, 40], keys: undefined } },
      { ...plain, aged: { timesMs: [5], offsets: [1] }, ahead: { ends: [7], keys: [0, 2 ** 32 - 1] } },
    ]) {
      expect(parseWatchPosition(formatWatchPosition(position))).to.deep.equal(position);
    }
  });

  it('is refused if it is not one', () => {
    const texts = [
      '',
      '1',
      'a~1',
      'a~1~',
      'a~1~1.',
      'a~1~-1',
      'a~1~A',
      'a~~1',
      'a b~1~1',
      'a~1~zzzzzzzzzzz',
      'a~1~1~*~1',
      'a~1~1@',
      'a~1~1@1@',
      'a~1~1@1@1@1',
      `a~1~1@1@${'1.'.repeat(256)}1`,
    ];
    for (const text of [...texts, 'a~1~1~~1~', 'a~1~1~~1~1~1', `a~1~${'1.'.repeat(100_000)}1`]) {
      expect(() => parseWatchPosition(text), text.slice(0, 20)).to.throw(BitacoraError, 'parameter_invalid');
    }
  });
});
