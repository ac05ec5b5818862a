import { expect } from 'chai';
import { simpleKeys, simpleWrites } from '../../../../../src/doors/http/handlers/simple-batch.ts';
import { KeyRun } from '../../../../../src/store/key-run.ts';
import { testCount } from '../../../../support/generators/counts.ts';
import { Random } from '../../../../support/protocol/mutations.ts';

const pieces = ['a', 'ž', '😀', '\\"', '\\\\', '\\n', '\\/', '\\u0041', '\\ud83d\\ude00', '}', ',', ' '];
const faults = ['"', '\\', '\n', '\\ud800', '\\x', ',', '}', ']', ',"key":"k"', ',"ttlMs":1', '1', ''];

function read(json: string, writesMax = 10) {
  const textOf = (part: unknown) => String((part as { text: Buffer }).text);
  const writes = simpleWrites(Buffer.from(json), writesMax);
  return writes && { writes: writes.map(({ key, value }) => ({ key: textOf(key), value: textOf(value) })) };
}

describe('the reader of batches that only set texts', () => {
  const random = new Random(1);
  const some = (count: number, make: () => string) => Array.from({ length: count }, make);
  const text = () => `"${some(random.below(5), () => random.pick(pieces)).join('')}"`;
  const body = (count = 1 + random.below(3)) =>
    `_{_"writes"_:_[${some(count, () => `_{_"key"_:_${text()}_,_"value"_:_${text()}_}_`)}]_}_`.replace(/_/g, () =>
      random.pick(['', '', ' ', '\r\n\t']),
    );

  it('reads what JSON.parse reads', () => {
    for (const json of some(testCount(3_000), () => body())) expect(read(json), json).to.deep.equal(JSON.parse(json));
  });

  it('leaves a changed body alone unless it still means that', () => {
    let refused = 0;
    for (let i = 0; i < testCount(30_000); i += 1) {
      const characters = [...body()];
      characters.splice(random.below(characters.length + 1), random.pick([0, 1, 1_000]), random.pick(faults));
      const json = characters.join('');
      if (read(json) === undefined) refused += 1;
      else expect(read(json), json).to.deep.equal(JSON.parse(json));
    }
    expect(refused).to.be.above(0);
  });

  it('takes no more writes than the limit', () => {
    expect([read(body(3), 3)?.writes.length, read(body(4), 3)]).to.deep.equal([3, undefined]);
  });
});

describe('the reader of batches that only read', () => {
  const random = new Random(1);
  const run = new KeyRun();
  const read = (json: string, keysMax = 10) =>
    simpleKeys(Buffer.from(json), keysMax, run)
      ? { keys: Array.from({ length: run.count }, (_, i) => String(run.keyAt(i))) }
      : undefined;
  const body = (count = 1 + random.below(3)) =>
    `_{_"keys"_:_[${Array.from({ length: count }, () => `_"${random.pick(['', 'a', 'ž😀', '] }', ', '])}"_`)}]_}_`.replace(
      /_/g,
      () => random.pick(['', '', ' ', '\r\n\t']),
    );

  it('reads what JSON.parse reads, and leaves a changed body alone unless it still means that', () => {
    for (let i = 0; i < testCount(10_000); i += 1) {
      const characters = [...body()];
      expect(read(characters.join(''))).to.deep.equal(JSON.parse(characters.join('')));
      characters.splice(random.below(characters.length + 1), random.pick([0, 1, 1_000]), random.pick(faults));
      const json = characters.join('');
      if (read(json) !== undefined) expect(read(json), json).to.deep.equal(JSON.parse(json));
    }
  });

  it('takes no more keys than the limit, and only UTF-8', () => {
    expect([read(body(3), 3)?.keys.length, read(body(4), 3)]).to.deep.equal([3, undefined]);
    expect(simpleKeys(Buffer.from('{"keys":["\xff"]}', 'latin1'), 3, run)).to.equal(false);
  });
});
