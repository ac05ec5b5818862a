import { expect } from 'chai';
import { attempt } from '../../../src/formats/codec.ts';
import { checkReadable } from '../../../src/formats/connect/readable.ts';
import { kafkaOracle } from '../../support/protocol/oracle.ts';

const logical = (name: string, type: string) => ({ type, name: `org.apache.kafka.connect.data.${name}`, version: 1 });
const text = { type: 'string' };
const types = [
  ...['boolean', 'int8', 'int32', 'int64', 'double', 'string', 'bytes'].map((type) => ({ type })),
  { ...logical('Decimal', 'bytes'), parameters: { scale: '2' } },
  logical('Date', 'int32'),
  logical('Time', 'int32'),
  logical('Timestamp', 'int64'),
  { type: 'array', items: text },
  { type: 'map', keys: text, values: text },
  { type: 'map', keys: { type: 'int32' }, values: text },
  { type: 'struct', fields: [{ field: 'a', ...text }] },
];
const scalars = [undefined, null, true, 5, -1, 1.5, 86_400_000, 86_400_001, 2 ** 40, 'AQ==', 'no base64!'];
const values = [...scalars, [], ['a'], [null], [[1, 'a']], [[1]], [[null, 'a']], {}, { a: 'b' }, { a: null }];

describe("the check of values for Connect's converter [Java]", () => {
  it('ends on a megabyte of spaces', () => {
    expect(() => checkReadable({ type: 'bytes' }, `${' '.repeat(1_000_000)}!!!!`)).to.throw('base64');
  });

  it("reads a struct's fields once, however many objects leave them out", () => {
    let reads = 0;
    const field = Object.defineProperty({ ...text, optional: true }, 'field', { get: () => `a${++reads}` });
    checkReadable({ type: 'array', items: { type: 'struct', fields: [field] } }, [{}, {}, {}]);
    expect(reads).to.equal(1);
  });

  it('has the verdicts of that converter', async function () {
    const oracle = await kafkaOracle(this);
    const records = types.flatMap((type) =>
      [true, false].flatMap((optional) =>
        values.map((v) => ({
          schema: { type: 'struct', fields: [{ field: 'v', optional, ...type }] },
          payload: { v },
        })),
      ),
    );
    const answers = await oracle(
      'connectReads',
      records.map((record) => ({ json: JSON.stringify(record) })),
    );
    const wrong = records.flatMap(({ schema, payload }, i) => {
      const passes = attempt(() => checkReadable(schema, payload) ?? true) ?? false;
      return passes === answers[i]!.reads ? [] : `${passes} for ${JSON.stringify([schema.fields[0], payload])}`;
    });
    expect(wrong).to.deep.equal([]);
  });
});
