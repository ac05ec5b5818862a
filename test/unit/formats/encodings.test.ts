import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { formatNamed } from '../../../src/embed/embed.ts';
import { type EncodingName, encodingNames, tableFormat } from '../../../src/formats/formats.ts';
import { textOfJson } from '../../../src/formats/text-of-json.ts';
import { withoutTimeMarks } from '../../../src/formats/times/time.ts';
import { BitacoraError } from '../../../src/runtime/errors.ts';
import { fc } from '../../support/generators/fast-check.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { damagedSamples, sample, samplesOf } from '../../support/samples/encoded-samples.ts';

const formatOf = (name: EncodingName) => tableFormat({ topic: 't', key: name, value: name, registry: undefined });
const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const shown = (name: EncodingName, bytes: Buffer, part: 'key' | 'value' = 'value') =>
  JSON.parse(`{${formatOf(name)[part].members(bytes.toString('latin1'))}}`);

const order = { id: 7, state: 'paid', city: 'Málaga 🌊', total: 19.99, items: [1, null, true] };
const time = { at: '2026-03-01T10:15:30.123456Z' };
const start = '2026-03-01T10:00:00.000Z';
const common = {
  order,
  time,
  integers: [2 ** 53 - 1, '9007199254740993', '18446744073709551615', '-9223372036854775808', 2 ** 32, -33],
  floats: ['Infinity', 'NaN', 1e300],
  bytes: { data: 'AP8=' },
  numbered: { 1: 'a', '-2': 'b' },
  key: { shop: 'north', item: '9007199254740993' },
  'reordered key': { shop: 'north', item: '9007199254740993' },
  text: 'ana',
};
const numbers = Object.fromEntries(
  [19.99, -3, 0, -0, 1e30, 'NaN', '-Infinity'].map((each) => [`number ${Object.is(each, -0) ? '-0' : each}`, each]),
);
const twenty = Array.from({ length: 20 }, (_, i) => i);
const expected: Record<EncodingName, Record<string, unknown>> = {
  float: numbers,
  double: numbers,
  uuid: { id: 'f00dcafe-0000-4000-8000-ffeeddccbbaa' },
  msgpack: {
    ...common,
    extension: { extension: 5, data: 'YWI=' },
    nanoseconds: '1969-12-31T23:59:59.000000005Z',
    wide: [
      'a'.repeat(40),
      'b'.repeat(300),
      'Y2Nj'.repeat(100),
      twenty,
      Object.fromEntries(twenty.map((i) => [`k${i}`, i])),
    ],
  },
  cbor: {
    ...common,
    epoch: time,
    indefinite: order,
    tags: [
      `${2n ** 70n}`,
      `-${2n ** 70n}`,
      '-12.50',
      '00000000-0000-0000-0000-000000000001',
      [3],
      { tag: 999, value: 'x' },
    ],
  },
  protobuf: {
    key: { 1: 42 },
    order: {
      1: '9007199254740993',
      2: 1,
      3: 'Málaga 🌊',
      4: { 1: 'EUR', 2: -1999 },
      5: { 1: 1772360130, 2: 123000000 },
      6: [
        { 1: 'a', 2: 4 },
        { 1: 'b', 2: 1 },
      ],
      7: { 1: 'gift', 2: 'yes' },
      8: 1.5,
      9: { base64: 'AP8=' },
    },
  },
  gzip: { order, text: 'ana', java: { id: 7 } },
  'padded-json': { order, nul: order, 'utf-16': order },
  'time-window': { ana: { key: 'ana', start }, long: { key: 'AAAAAAAAACo=', keyEncoding: 'base64', start } },
  'time-window-changelog': { ana: { key: 'ana', start, sequence: 3 } },
  'session-window': { ana: { key: 'ana', start, end: '2026-03-01T10:01:30.500Z' } },
};

describe('a format without a schema', () => {
  for (const name of encodingNames) {
    it(`${name} reads what its makers' library wrote`, () => {
      const values = [...samplesOf(name)].map(([title, bytes]) => [title, shown(name, bytes).value]);
      expect(Object.fromEntries(values)).to.deep.equal(expected[name]);
    });

    it(`${name} shows damaged input as JSON or as bytes, and finds each key by the text that it shows`, () => {
      const format = formatOf(name);
      const property = fc.property(damagedSamples(name), (bytes) => {
        const { decodeError } = shown(name, bytes);
        const queried = format.value.documents!.comparable(bytes.toString('latin1'), undefined);
        if (decodeError === undefined) JSON.parse(withoutTimeMarks(queried!));
        else expect(decodeError).not.to.match(/undefined|call stack|out of range/);
        const { key, keyEncoding } = shown(name, bytes, 'key');
        if (keyEncoding !== undefined) return void expect(Buffer.from(key, 'base64')).to.deep.equal(bytes);
        const { keyValues } = formatOf(name);
        if (keyValues!.areUnique) return void expect(format.key.bytesOf(Buffer.from(key), 'text')).to.deep.equal(bytes);
        const value = keyValues!.valueOf(bytes);
        if (value !== undefined) expect(keyValues!.meanings(Buffer.from(key)).exact).to.include(value);
      });
      fc.assert(property, { numRuns: 500 });
    });

    it(`${name} decodes nothing beyond 1 MiB`, () => {
      const property = fc.property(fc.constantFrom(...samplesOf(name).values()), (bytes) => {
        const large = Buffer.concat([bytes, Buffer.alloc(2 ** 20, ' ')]);
        expect(shown(name, large).decodeError).to.equal('it is larger than 1 MiB');
      });
      fc.assert(property, { numRuns: 2 });
    });
  }

  for (const [name, bytes, reason] of [
    ['msgpack', hex(`${'91'.repeat(65)}01`), 'nested deeper than 64 levels'],
    ['msgpack', hex('dcffff'.repeat(300_000)), 'nested deeper than 64 levels'],
    ['msgpack', hex('ddffffffff'), 'ends too early'],
    ['msgpack', hex(`dd00020000${'01'.repeat(0x20000)}`), 'more than 100,000 values'],
    ['msgpack', hex(`dc2711${'d6ff65000000'.repeat(10_001)}`), 'more than 10,000 times'],
    ['msgpack', hex('a1ff'), 'not UTF-8'],
    ['msgpack', hex('81910101'), 'not a simple value'],
    ['msgpack', hex('0101'), 'more bytes follow'],
    ['cbor', hex(`${'81'.repeat(65)}01`), 'nested deeper than 64 levels'],
    ['cbor', hex('d863'.repeat(100_000)), 'nested deeper than 64 levels'],
    ['cbor', hex('9affffffff'), 'not enough data'],
    ['cbor', hex(`7f${'60'.repeat(200_000)}ff`), 'more than 100,000 values'],
    ['cbor', hex(`992711${'c101'.repeat(10_001)}`), 'more than 10,000 times'],
    ['cbor', hex('61ff'), 'invalid UTF-8'],
    ['cbor', hex('a1810101'), 'not a simple value'],
    ['cbor', hex('0101'), 'more bytes follow'],
    ['protobuf', hex('0801'.repeat(100_001)), 'more than 100,000 values'],
    ['protobuf', hex('0affffffff0f'), 'not Protobuf'],
    ['gzip', gzipSync(Buffer.alloc(2 ** 20 + 1, 'a')), 'inflates to more than 1 MiB'],
    ['gzip', gzipSync('ana').subarray(0, -9), 'its gzip is damaged'],
    ['padded-json', Buffer.from('{}\0{}'), 'not JSON'],
    ['time-window', Buffer.from('a key of text'), 'its start is not a time'],
  ] as const) {
    it(`${name} refuses ${bytes.toString('hex', 0, 6)}: ${reason}`, () => {
      expect(shown(name, bytes).decodeError).to.include(reason);
    });
  }

  it('does not take a packed array of Protobuf for a message', () => {
    expect(shown('protobuf', hex('2204c81ad90f')).value).to.deep.equal({ 4: { base64: 'yBrZDw==' } });
  });

  it('reads the chunked strings of RFC 8949', () => {
    expect(shown('cbor', hex('7f657374726561646d696e67ff')).value).to.equal('streaming');
    expect(shown('cbor', hex('5f42010243030405ff')).value).to.equal('AQIDBAU=');
  });

  it("writes the bytes that the makers' library writes", () => {
    for (const name of ['float', 'double', 'time-window', 'time-window-changelog', 'session-window'] as const) {
      const { value } = formatOf(name);
      for (const bytes of samplesOf(name).values()) {
        const json = value.documents!.shown(bytes.toString('latin1'), undefined)!;
        expect(value.bytesOf(Buffer.from(json), 'json'), json).to.deep.equal(bytes);
      }
    }
    for (const name of ['msgpack', 'cbor'] as const) {
      for (const title of ['order', 'integers', 'key', 'reordered key', 'text']) {
        const { key } = shown(name, sample(name, title), 'key');
        expect(formatOf(name).key.bytesOf(Buffer.from(key), 'text'), key).to.deep.equal(sample(name, title));
      }
    }
  });

  it('keeps a key as bytes if its JSON could be that of another key', () => {
    for (const [name, title] of [
      ['msgpack', 'bytes'],
      ['msgpack', 'time'],
      ['cbor', 'numbered'],
      ['double', 'number -0'],
    ] as const) {
      expect(shown(name, sample(name, title), 'key').keyEncoding).to.equal('base64');
    }
  });

  it('loads into gzip the value that a dump shows', () => {
    for (const value of ['ana', '"ana"', '42', order]) {
      const text = Buffer.from(textOfJson(JSON.stringify(value), 'gzip'));
      expect(shown('gzip', formatOf('gzip').value.bytesOf(text, 'text') as Buffer).value).to.deep.equal(value);
    }
  });

  it('reads the fields of gzipped JSON that has a byte order mark', () => {
    expect(shown('gzip', gzipSync('\ufeff{"id":7}')).value).to.deep.equal({ id: 7 });
    expect(shown('gzip', gzipSync('\ufeff{ana')).value).to.equal('\ufeff{ana');
  });

  it('keeps a key as bytes if it has an integer that cannot be written', () => {
    expect(shown('cbor', hex('3b7fffffffffffffff'), 'key')).to.deep.equal({ key: '-9223372036854775808' });
    expect(shown('cbor', hex('3b8000000000000000'), 'key').keyEncoding).to.equal('base64');
    expect(shown('cbor', hex('3b8000000000000000')).value).to.equal('-9223372036854775809');
  });

  it('hides a value from queries if its time cannot be shown', () => {
    for (const [name, bytes] of [
      ['msgpack', hex('c70cff000000007fffffffffffffff')],
      ['cbor', hex('c1fb7fe0000000000000')],
    ] as const) {
      expect(shown(name, bytes).decodeError).to.include('ISO 8601');
      expect(formatOf(name).value.documents!.comparable(bytes.toString('latin1'), undefined)).to.equal(undefined);
    }
  });

  it('refuses a write that it would round, or could not read', () => {
    for (const [name, json, reason] of [
      ['float', '16777217', 'would be rounded to 16777216'],
      ['double', '"a"', 'must be a number'],
      ['gzip', '5', 'must be an object, an array or text'],
      ['gzip', `"${'a'.repeat(2 ** 20 + 1)}"`, 'more than 1 MiB'],
      ['time-window', '{"key":"a"}', 'with the fields "key", "start"'],
      ['time-window', '{"key":"a","start":"soon"}', '"start" must be a time'],
    ] as const) {
      expect(() => formatOf(name).value.bytesOf(Buffer.from(json), 'json')).to.throw(BitacoraError, reason);
    }
  });

  it('is a format of the library by its name', () => {
    const place = { topic: 't', logger: silentLogger };
    const values = formatNamed('cbor')({ ...place, part: 'value' });
    expect(values.decode(sample('cbor', 'order'))).to.deep.equal(order);
    expect(() => values.decode(hex('ff'))).to.throw('it is not CBOR');
    expect(() => values.encode(order)).to.throw('only reads values');
    const keys = formatNamed('time-window')({ ...place, part: 'key' });
    expect(keys.encode({ key: 'ana', start: new Date(start) })).to.deep.equal(sample('time-window', 'ana'));
    expect(() => keys.decode(hex('ff'))).to.throw('not a key of the format time-window');
    expect(() => formatNamed('xml' as EncodingName)).to.throw(TypeError, 'msgpack');
  });
});
