import avsc, { type Schema } from 'avsc';
import { expect } from 'chai';
import { MalformedError, SchemaRefusedError } from '../../../../src/formats/avro/bounds.ts';
import { avroCodec } from '../../../../src/formats/avro/codec.ts';
import { MismatchError } from '../../../../src/formats/codec.ts';
import { schemas } from '../../../support/avro/schemas.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const codecOf = (schema: unknown, ...references: unknown[]) =>
  avroCodec(
    JSON.stringify(schema),
    references.map((reference) => JSON.stringify(reference)),
  );
const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields });
const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more });

/** With bytes as text, and numbers that have 32 bits whether they were float or double. */
function comparable(value: unknown): unknown {
  if (typeof value === 'number') return Math.fround(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Buffer.isBuffer(value)) return value.toString('base64');
  if (Array.isArray(value)) return value.map(comparable);
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, comparable(each)]));
}

describe('Avro data as JSON', () => {
  it('has the values that avsc reads, and becomes the same data again', () => {
    fc.assert(
      fc.property(schemas, (schema) => {
        const type = avsc.Type.forSchema(schema as Schema);
        // Confluent’s serializer leaves the length out there; another test has it.
        fc.pre(type.typeName !== 'bytes');
        const value = type.random();
        const codec = codecOf(schema);
        const json = codec.read(type.toBuffer(value));
        expect(comparable(JSON.parse(json))).to.deep.equal(comparable(value));
        // A union takes the first branch that fits, so bytes may differ where two do. What they say does not.
        expect(JSON.parse(codec.read(codec.write(json)))).to.deep.equal(JSON.parse(json));
      }),
      { numRuns: testCount(300) },
    );
  });

  const exact: readonly (readonly [schema: unknown, hex: string, json: string])[] = [
    ['long', 'feffffffffffffffff01', '"9223372036854775807"'],
    ['long', 'ffffffffffffffffff01', '"-9223372036854775808"'],
    ['long', 'feffffffffffff1f', '9007199254740991'],
    ['long', '8080808080808020', '"9007199254740992"'],
    ['float', 'cdcccc3d', '0.1'],
    ['double', '000000000000f07f', '"Infinity"'],
    ['string', '06e282ac', '"€"'],
    [{ type: 'fixed', name: 'F', size: 2 }, 'ff00', '"/wA="'],
    [{ type: 'array', items: 'bytes' }, '0204ff0000', '["/wA="]'],
    [logical('bytes', 'decimal', { precision: 9, scale: 2 }), '04fb1e', '"-12.50"'],
    [logical('bytes', 'decimal', { precision: 9, scale: 2 }), '0205', '"0.05"'],
    [
      logical('bytes', 'decimal', { precision: 40 }),
      '1e010000000000000000000000000000',
      '"5192296858534827628530496329220096"',
    ],
    [{ ...logical('fixed', 'decimal', { precision: 4, scale: 1 }), name: 'D', size: 3 }, '00000f', '"1.5"'],
    [logical('int', 'date'), '88c502', '"2026-12-17"'],
    [logical('int', 'time-millis'), '96899c23', '"10:15:30.123"'],
    [logical('long', 'time-micros'), '02', '"00:00:00.000001"'],
    [logical('long', 'timestamp-millis'), '01', '"1969-12-31T23:59:59.999Z"'],
    [logical('long', 'timestamp-micros'), '02', '"1970-01-01T00:00:00.000001Z"'],
    [logical('long', 'timestamp-nanos'), '02', '"1970-01-01T00:00:00.000000001Z"'],
    [logical('long', 'local-timestamp-millis'), '02', '"1970-01-01T00:00:00.001"'],
    // The year 292,277,026: ISO 8601 has no text for it.
    [logical('long', 'timestamp-millis'), 'feffffffffffffffff01', '"9223372036854775807"'],
    [logical('string', 'uuid'), '0261', '"a"'],
    [['null', 'string'], '020261', '"a"'],
  ];
  for (const [schema, hex, json] of exact) {
    it(`keeps ${json} exact as ${JSON.stringify(schema)}, both ways`, () => {
      const codec = codecOf(schema);
      expect(codec.read(Buffer.from(hex, 'hex'))).to.equal(json);
      expect(codec.write(json).toString('hex')).to.equal(hex);
    });
  }

  it('takes long integers as numbers too, without rounding them', () => {
    expect(codecOf('long').write('9223372036854775807').toString('hex')).to.equal('feffffffffffffffff01');
    const codec = codecOf(record('R', { name: 's', type: 'string' }, { name: 'l', type: 'long' }));
    expect(codec.read(codec.write('{"s":"a 9007199254740993","l": 9007199254740993}'))).to.equal(
      '{"s":"a 9007199254740993","l":"9007199254740993"}',
    );
  });

  it('is the bytes themselves where the whole value is bytes, as Confluent’s serializer writes them', () => {
    expect(codecOf('bytes').read(Buffer.from('abc'))).to.equal('"YWJj"');
    expect(codecOf({ type: 'bytes' }).write('"YWJj"').toString()).to.equal('abc');
  });

  it('finds types by their names, in other schemas as well', () => {
    const address = { ...record('Address', { name: 'zip', type: 'string' }), namespace: 'acme.base' };
    const user = {
      ...record(
        'acme.User',
        { name: 'home', type: 'acme.base.Address' },
        { name: 'friend', type: ['null', 'User'], default: null },
      ),
    };
    const codec = codecOf(user, address);
    const json = '{"home":{"zip":"1"},"friend":{"home":{"zip":"2"},"friend":null}}';
    expect(codec.read(codec.write(json))).to.equal(json);
    expect(() => codecOf(user)).to.throw(SchemaRefusedError, 'the type "acme.base.Address" is not defined');
  });

  it('gets defaults from the schema, where bytes are text and unions have their first type', () => {
    const schema = record(
      'R',
      { name: 'b', type: 'bytes', default: '\u00ff' },
      { name: 'u', type: ['string', 'null'], default: 'x' },
      { name: 'i', type: record('I', { name: 'n', type: 'int', default: 3 }), default: {} },
    );
    expect(codecOf(schema).read(codecOf(schema).write('{}'))).to.equal('{"b":"/w==","u":"x","i":{"n":3}}');
  });

  const user = record(
    'User',
    { name: 'age', type: 'int' },
    { name: 'card', type: ['null', record('Card', { name: 'due', type: logical('int', 'date') })], default: null },
    { name: 'tags', type: { type: 'array', items: { type: 'enum', name: 'T', symbols: ['A', 'B'] } }, default: [] },
  );
  for (const [json, complaint] of [
    ['{"age":"7"}', '"age" must be a whole number of 32 bits, not "7"'],
    ['{"age":3000000000}', '"age" must be a whole number of 32 bits, not 3000000000'],
    ['{"age":1.5}', '"age" must be a whole number of 32 bits, not 1.5'],
    ['{}', 'the field "age" is missing'],
    ['{"age":7,"nmae":"x"}', 'the schema has no field "nmae"'],
    ['{"age":7,"card":{"due":"2026-02-30"}}', '"card.due" must be a date or time in ISO 8601'],
    ['{"age":7,"card":"x"}', '"card" must be null or an object, not "x"'],
    ['{"age":7,"tags":["A","C"]}', '"tags[1]" must be one of A, B, not "C"'],
    ['[]', 'the value must be an object, not []'],
    ['{', 'it is not JSON'],
  ] as const) {
    it(`refuses ${json}, and says why`, () => {
      expect(() => codecOf(user).write(json)).to.throw(MismatchError, complaint);
    });
  }

  it('refuses data that is cut off, has bytes left over, or is not what the schema says', () => {
    const codec = codecOf(user);
    const bytes = codec.write('{"age":7,"tags":["A"]}');
    for (let length = 0; length < bytes.length; length += 1) {
      expect(() => codec.read(bytes.subarray(0, length)), String(length)).to.throw(MalformedError);
    }
    expect(() => codec.read(Buffer.concat([bytes, Buffer.alloc(1)]))).to.throw(MalformedError, 'bytes are left over');
    expect(() => codec.read(Buffer.from('0e04', 'hex'))).to.throw(MalformedError, 'no such branch');
  });

  it('ends with schemas and data that want endless work', () => {
    const endless = record('R', { name: 'r', type: 'R', default: {} });
    expect(() => codecOf(endless).read(Buffer.alloc(9))).to.throw(MalformedError, 'nested deeper');
    expect(() => codecOf(endless).write('{}')).to.throw(MismatchError, 'nested deeper');
    // Thirty records, each with two of the next: a billion values of no bytes, and as many defaults.
    const doubling = Array.from({ length: 30 }, (_, i) =>
      record(
        `R${i}`,
        ...['a', 'b'].map((name) => ({ name, type: i === 0 ? 'null' : `R${i - 1}`, default: i === 0 ? null : {} })),
      ),
    );
    const codec = codecOf('R29', ...doubling);
    expect(() => codec.read(Buffer.alloc(0))).to.throw(MalformedError, 'too many values');
    expect(() => codec.write('{}')).to.throw(MismatchError, 'more than 100000 values');
    const nulls = codecOf({ type: 'array', items: 'null' });
    expect(() => nulls.read(Buffer.from('8094ebdc0300', 'hex'))).to.throw(MalformedError, 'too many values');
  });

  for (const [schema, complaint] of [
    [{ type: 'fixed', name: 'F', size: -1 }, 'no valid size'],
    [{ type: 'array' }, 'nothing is not a type'],
    [record('R', { name: 'x'.repeat(256), type: 'int' }), 'more than 255 characters'],
    [{ type: 'record', name: 'R' }, 'no fields'],
    ['constructor', 'not defined'],
  ] as const) {
    it(`refuses the schema ${JSON.stringify(schema).slice(0, 60)}`, () => {
      expect(() => codecOf(schema)).to.throw(SchemaRefusedError, complaint);
    });
  }
});
