import { expect } from 'chai';
import { bytesOf } from '../../../src/client/arguments.ts';
import {
  asBuffer,
  avro,
  bytes,
  type Format,
  json,
  queriedAs,
  searchedAs,
  string,
} from '../../../src/embed/value-formats.ts';
import { plain } from '../../../src/formats/format.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Filter } from '../../../src/formats/query/filter.ts';

describe("the library's formats", () => {
  const cases: readonly (readonly [Format<unknown>, unknown, string])[] = [
    [bytes, 'text', 'the format `bytes` takes a Buffer or Uint8Array, not a string'],
    [bytes, { a: 1 }, 'the format `bytes` takes a Buffer or Uint8Array, not an object'],
    [string, 42, 'the format `string` takes a string, not a number'],
    [string, [300], 'the format `string` takes a string, not an array'],
    [string, 'a\ud800', 'half of a surrogate pair'],
    [json(), { price: Number.NaN }, 'there is no JSON for NaN in "price"'],
    [avro(['null', 'double']), Number.POSITIVE_INFINITY, 'there is no JSON for Infinity'],
  ];
  for (const [format, value, message] of cases) {
    it(`refuse a value: ${message}`, () => {
      expect(() => format.encode(value)).to.throw(TypeError, message);
    });
  }

  it('let $search find keys and times as they are decoded', () => {
    const key = avro<number>('"long"');
    const value: Format<object> = { encode: () => Buffer.of(), decode: () => ({ at: new Date(1_500) }) };
    const format = { ...plain, key: searchedAs(key), value: queriedAs(value, false) };
    const finds = ($search: string): boolean => {
      const filter = Filter.parse(JSON.stringify({ $search }));
      const row = filter.rowOf(format, key.encode(10_643) as Buffer, { latin1: '', contentType: undefined });
      return filter.matches(documentOf('{}'), row);
    };
    expect(['10643', '01.500Z', '5000'].map(finds)).to.deep.equal([true, true, false]);
  });

  it('say what a format of the caller must return', () => {
    expect(() => asBuffer('text' as never)).to.throw(TypeError, 'must return a Buffer or Uint8Array, not a string');
  });

  it('read a number that JavaScript would round as a string', () => {
    const text = '[9007199254740993,1152921504606846976,1e400,0.1234567890123456789,0.10000000000000001,"1e400"]';
    expect(json().decode(Buffer.from(text))).to.deep.equal([
      ...['9007199254740993', '1152921504606846976', '1e400', '0.1234567890123456789'],
      ...[0.1, '1e400'],
    ]);
  });

  it('read every number that they wrote as that number', () => {
    const value = [2 ** 60, 1e20, 1e300, 5e-324, 0.1 + 0.2, null];
    expect(json().decode(json().encode(value) as Buffer)).to.deep.equal(value);
  });
});

describe("the client's keys and values", () => {
  it('are refused if UTF-8 cannot hold them', () => {
    expect(() => bytesOf('value', 'a\ud800')).to.throw(TypeError, 'half of a surrogate pair');
    expect(bytesOf('value', '😀')).to.deep.equal(Buffer.from('f09f9880', 'hex'));
  });
});
