import { expect } from 'chai';
import { isSameNumber } from '../../../src/formats/numbers.ts';
import { ExactNumber, parse, stringify } from '../../../src/web/json.ts';
import { fc } from '../../support/generators/fast-check.ts';

describe('JSON in the web client', () => {
  it('has plain numbers where a double is written again as the same number', () => {
    const json = '[0,-0,1.50,0.30000000000000004,9007199254740991,6.02E23,1e-7,5e-324,1.000000000000000000]';
    expect(parse(json)).to.deep.equal(JSON.parse(json));
  });

  for (const text of ['9007199254740993', '-9007199254740992', '0.10000000000000001', '1e400', '1e-400', '1E20']) {
    it(`keeps the digits of ${text}, and refuses arithmetic with it`, () => {
      const value = parse(`{"a":[${text}]}`) as { a: [number] };
      expect(value.a[0]).to.be.instanceOf(ExactNumber);
      expect(`${value.a[0]}`).to.equal(text);
      expect(() => value.a[0] + 1).to.throw(RangeError, 'would round');
      expect(stringify(value, 'value')).to.equal(`{"a":[${text}]}`);
    });
  }

  it('writes every number back as the one that it has read', () => {
    const numbers = fc.stringMatching(/^-?(0|[1-9]\d{0,24})(\.\d{1,20})?([eE][-+]?\d{1,3})?$/);
    fc.assert(
      fc.property(numbers, (text) => isSameNumber(stringify(parse(text), 'value'), text)),
      { numRuns: 2_000 },
    );
  });

  it('leaves text alone, also beside a long number', () => {
    const text = `\\" 12345678901234567890 ${'"\\'.repeat(250_000)}`;
    const json = `{"__proto__":${JSON.stringify(text)},"12345678901234567890":12345678901234567890}`;
    expect(Object.entries(parse(json) as object)).to.deep.equal([
      ['__proto__', text],
      ['12345678901234567890', new ExactNumber('12345678901234567890')],
    ]);
  });

  it('writes a bigint and a date, and leaves out what is undefined', () => {
    const value = { id: 2n ** 64n, at: new Date(0), note: undefined };
    expect(stringify(value, 'value')).to.equal('{"id":18446744073709551616,"at":"1970-01-01T00:00:00.000Z"}');
  });

  it('refuses what JSON.stringify would change, and names its place', () => {
    const changed = [2 ** 53, Number.NaN, Infinity, undefined, new Date(Number.NaN), /a/, new Map(), () => 1, Symbol()];
    for (const item of changed) expect(() => stringify({ a: [item] }, 'value')).to.throw(TypeError, 'value.a[0] is');
    expect(() => stringify({ where: { a: undefined } }, 'query')).to.throw(TypeError, 'query.where.a is undefined');
    expect(() => new ExactNumber('1,"admin":true')).to.throw(TypeError);
  });
});
