import { expect } from 'chai';
import { changesEncoder } from '../../../../src/doors/avro/encoders.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import {
  formatPagePosition,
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
      { ...plain, ahead: { ends: [0, 40], records: [] } },
      { ...plain, aged: { timesMs: [5], offsets: [1] }, ahead: { ends: [7], records: [] } },
    ]) {
      expect(parseWatchPosition(formatWatchPosition(position))).to.deep.equal(position);
    }
  });

  it('names the keys of records ahead only for a page', () => {
    const position = {
      ...plain,
      ahead: { ends: [7, 0, 0], records: [{ partition: 2, offset: 9, keyHash: 2 ** 32 - 1 }] },
    };
    expect(parseWatchPosition(formatPagePosition(position))).to.deep.equal(position);
    expect(parseWatchPosition(formatWatchPosition(position)).ahead).to.deep.equal({ ends: [7, 0, 10], records: [] });
  });

  it('keeps those keys in a page of the Avro port', () => {
    const position = { ...plain, ahead: { ends: [0], records: [{ partition: 0, offset: 9, keyHash: 77 }] } };
    const buffer = Buffer.alloc(1_024);
    const end = changesEncoder.encode({ changes: [], position, isCurrent: true, topic: undefined }, buffer, 0);
    expect(buffer.toString('latin1', 0, end)).to.include('@0@0.9.25');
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
      'a~1~1@1@1.1',
      'a~1~1@1@1.1.1',
      `a~1~1@1.1@${'1.'.repeat(3 * 4_096)}1.1.1`,
    ];
    for (const text of [...texts, 'a~1~1~~1~', 'a~1~1~~1~1~1', `a~1~${'1.'.repeat(100_000)}1`]) {
      expect(() => parseWatchPosition(text), text.slice(0, 20)).to.throw(BitacoraError, 'parameter_invalid');
    }
  });
});
