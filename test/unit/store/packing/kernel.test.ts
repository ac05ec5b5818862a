import { expect } from 'chai';
import { memoryOf } from '../../../../src/runtime/copy-bytes.ts';
import { Chunk } from '../../../../src/store/chunk-arena.ts';
import { learn } from '../../../../src/store/packing/learning.ts';
import {
  decodeTokens,
  encodeTokens,
  type Model,
  packableBytesMax,
  tokenBytesMax,
  tokensMax,
  unpackPlainly,
} from '../../../../src/store/packing/model.ts';
import { Models, places } from '../../../../src/store/packing/models.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const runs = { numRuns: runCount(testCount(2_000)) };
/** The kernel may write this far beyond a value. */
const slackBytes = 160;

function resultOf<T>(steps: Generator<number, T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

describe('the kernel that packs values', () => {
  const models = new Models();
  const tokenAt = (i: number): string =>
    `${i.toString(26).replace(/./g, (c) => String.fromCharCode(103 + Number.parseInt(c, 26)))}0`.repeat(
      1 + (i % 32 === 0 ? 30 : i % 3),
    );
  /** The sizes lie on both sides of the first code of two bytes, and at the limits. */
  const all: Model[] = [0, 240, 241, 495, 496, tokensMax].map((count) => ({
    tokens: Array.from({ length: count }, (_, i) => tokenAt(i).slice(0, tokenBytesMax)),
    trainedAtMs: 0,
  }));
  const numbers = fc.integer({ min: 1, max: all.length });
  const piece = fc.oneof(
    fc.nat(tokensMax - 1).map((i) => tokenAt(i).replaceAll('0', () => `${i % 10}`)),
    fc.nat(500).map(tokenAt),
    fc.string({ unit: fc.constantFrom(...'0123456789abcdefABCDEFg/:`') }),
    fc.uint8Array().map((bytes) => Buffer.from(bytes).toString('latin1')),
  );
  const values = fc
    .array(piece, { minLength: 1, maxLength: 40 })
    .map((pieces) => Buffer.from(pieces.join(''), 'latin1'));

  const pack = (number: number, value: Buffer): Buffer => {
    const size = models.pack(number, memoryOf(value).view, 0, value.length);
    return Buffer.from(models.memory.bytes.subarray(models.packedAt, models.packedAt + size));
  };
  const unpack = (number: number, packed: Uint8Array, length: number): Buffer => {
    const { bytes } = models.memory;
    const [before, after] = [places.row - 64, places.row + length + slackBytes];
    bytes.fill(0xee, before, after + 64);
    models.unpack(number, new Chunk(new Uint8Array(packed).buffer), 0, packed.length, places.row, length);
    for (const at of [before, after]) expect(bytes.subarray(at, at + 64).every((byte) => byte === 0xee)).to.equal(true);
    return Buffer.from(bytes.subarray(places.row, places.row + length));
  };

  before(() => {
    expect(models.start()).to.equal(true);
    for (const [i, model] of all.entries()) {
      models.set(i + 1, model);
      expect(resultOf(models.prepare(i + 1))).to.equal(true);
    }
  });

  it('and the plain decoder give back each value that it has packed', () => {
    const holds = (number: number, value: Buffer): void => {
      const packed = pack(number, value);
      expect(unpack(number, packed, value.length).equals(value)).to.equal(true);
      expect(unpackPlainly(all[number - 1]!, packed, value.length)?.equals(value)).to.equal(true);
    };
    fc.assert(fc.property(numbers, values, holds), runs);
    for (const filling of ['7', 'z', '\xff', 'a1', '1,', tokenAt(32)]) {
      for (const number of [1, all.length]) holds(number, Buffer.alloc(packableBytesMax, filling, 'latin1'));
    }
  });

  it('uses every token', () => {
    for (const token of all.at(-1)!.tokens) {
      const digitCount = token.split('0').length - 1;
      expect(pack(all.length, Buffer.from(token, 'latin1')).length).to.be.at.most(2 + Math.ceil(digitCount / 2));
    }
  });

  it('stays inside its buffers on any bytes, and agrees with the plain decoder wherever that takes them', () => {
    let taken = 0;
    const damages = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 });
    fc.assert(
      fc.property(numbers, values, damages, fc.nat(packableBytesMax), (number, value, changes, anyLength) => {
        const packed = pack(number, value);
        for (const [at, byte] of changes) packed[at % packed.length] = byte;
        unpack(number, packed, anyLength);
        unpack(number, value, anyLength);
        const unpacked = unpack(number, packed, value.length);
        const judged = unpackPlainly(all[number - 1]!, packed, value.length);
        if (judged === undefined) return;
        taken += Number(!judged.equals(value));
        expect(unpacked.equals(judged)).to.equal(true);
      }),
      runs,
    );
    expect(taken).to.be.above(0);
  });

  it('refuses a value whose model is missing, or that is too long', () => {
    expect(() => unpack(7, Buffer.of(0, 1), 1)).to.throw('damaged');
    expect(() => unpack(1, Buffer.of(0, 1), packableBytesMax + 1)).to.throw('damaged');
  });

  it('erases the texts of a model that goes', () => {
    const own = new Models();
    own.set(3, { tokens: ['a secret text', 'another'], trainedAtMs: 0 });
    resultOf(own.prepare(3));
    expect(own.memory.bytes.includes('secret')).to.equal(true);
    own.set(3, undefined);
    expect(own.memory.bytes.includes('secret')).to.equal(false);
  });

  it('has tokens that a snapshot can keep', () => {
    for (const { tokens } of all) expect(decodeTokens(encodeTokens(tokens))).to.deep.equal(tokens);
    for (const bad of [[''], ['x'.repeat(tokenBytesMax + 1)], [...all.at(-1)!.tokens, 'x']]) {
      expect(decodeTokens(encodeTokens(bad))).to.equal(undefined);
    }
    expect(decodeTokens(Buffer.from('\x03ab').toString('base64'))).to.equal(undefined);
  });

  it('gets models that have only texts of many rows, however often one row repeats another', () => {
    const rowsMin = 8;
    const rows = Array.from({ length: 2_000 }, (_, i) =>
      Buffer.from(
        `{"name":"${i % 300 === 0 ? 'Quixote Zyx '.repeat(100) : `user ${tokenAt(i % 70)}`}","paid":true}`,
        'latin1',
      ),
    );
    const tokens = resultOf(learn(rows, rowsMin));
    expect(tokens.some((token) => token.includes('","paid":true}'))).to.equal(true);
    for (const token of tokens.filter(({ length }) => length > 1)) {
      expect(rows.filter((row) => row.includes(token, 0, 'latin1')).length, token).to.be.at.least(rowsMin);
    }
  });
});
