import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { bytesOf } from '../../../src/client/arguments.ts';
import { JsonNumber } from '../../../src/embed/json-numbers.ts';
import {
  asBuffer,
  avro,
  bytes,
  type Format,
  formatNamed,
  json,
  queriedAs,
  searchedAs,
  string,
} from '../../../src/embed/value-formats.ts';
import { plain } from '../../../src/formats/format.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { Filter } from '../../../src/query/filter.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';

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

  it('write every number back as a number', () => {
    const format = json();
    const text = '{"a":[9007199254740993,-9007199254740992,1e400,0.1234567890123456789,0.1,7],"b":"9007199254740993"}';
    const value = format.decode(Buffer.from(text));
    const long = [new JsonNumber('1e400'), new JsonNumber('0.1234567890123456789')];
    expect(value).to.deep.equal({ a: [9007199254740993n, -9007199254740992n, ...long, 0.1, 7], b: '9007199254740993' });
    expect(String(format.encode(value))).to.equal(text);
    expect(String(format.encode(format.decode(Buffer.from('1e400'))))).to.equal('1e400');
    const gzip = formatNamed('gzip')({ topic: 't', part: 'value', logger: keepingLogger([]) });
    expect(String(gunzipSync(gzip.encode(gzip.decode(Buffer.from(text))) as Buffer))).to.equal(text);
  });

  it('write in Avro the exact numbers that a stream has read from JSON', () => {
    const long = avro({ type: 'long' });
    const value = json().decode(Buffer.from('9007199254740993'));
    expect(long.decode(long.encode(value) as Buffer)).to.equal('9007199254740993');
  });

  it('refuse what is no JSON', () => {
    const format = json();
    expect(() => format.decode(Buffer.from('{9007199254740993:1}'))).to.throw(SyntaxError);
    expect(() => format.encode({ price: Number.NaN })).to.throw(TypeError, 'there is no JSON for NaN in "price"');
    expect(() => format.encode(undefined)).to.throw(TypeError, 'there is no JSON for undefined');
    expect(() => new JsonNumber('1,"admin":true')).to.throw(TypeError, 'the text of a JSON number');
    expect(() => json({ exactNumbers: false as never })).to.throw(TypeError, 'exactNumbers is false');
  });

  it('read every number that they wrote as that number', () => {
    const value = [2n ** 60n, 1e21, 1e300, 5e-324, 0.1 + 0.2, null];
    expect(json().decode(json().encode(value) as Buffer)).to.deep.equal(value);
  });
});

describe("the client's keys and values", () => {
  it('are refused if UTF-8 cannot hold them', () => {
    expect(() => bytesOf('value', 'a\ud800')).to.throw(TypeError, 'half of a surrogate pair');
    expect(bytesOf('value', '😀')).to.deep.equal(Buffer.from('f09f9880', 'hex'));
  });
});
