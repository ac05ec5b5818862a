import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import type { Codec, JsonForm } from '../../../src/formats/codec.ts';
import { connectType } from '../../../src/formats/connect/types.ts';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { jsonSchemaCodec } from '../../../src/formats/json-schema.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';
import { Filter } from '../../../src/query/filter.ts';
import { Order } from '../../../src/query/order.ts';

/** A value as the JSON converter stores it, as a read shows it, and further constants that equal it. */
type Value = readonly [stored: string, shown: unknown, ...equal: unknown[]];

interface Row {
  readonly name?: string;
  readonly type: 'int32' | 'int64' | 'double' | 'string' | 'bytes';
  /** Which columns get this type, and with which settings. */
  readonly of: string;
  readonly comparesAs: 'time' | 'number' | 'text';
  /** Ascending. */
  readonly values: readonly Value[];
}

const time = 'io.debezium.time.';
const data = 'io.debezium.data.';
const connect = 'org.apache.kafka.connect.data.';
const tenOClock = [
  '2026-03-01 10:00:00+00',
  '2026-03-01T11:00:00+0100',
  '2026-03-01 04:30 -05:30',
  '2026-03-01T10:00:00.000Z',
  '2026-03-01 10:00:00',
];
const texts = (...all: string[]): Value[] => all.map((text) => [JSON.stringify(text), text]);
const endless = (text: string, meaning: string): Value => [JSON.stringify(text), text, meaning];
const days: Value[] = [
  ['-719529', '-000001-12-31', '0002-12-31 BC'],
  ['-1', '1969-12-31'],
  ['20513', '2026-03-01', '2026-03-01T00:00:00.000Z', '2026-03-01 01:00+01', '2026-03', '2026-3-1'],
  ['2932897', '+010000-01-01', '10000-01-01'],
];

/**
 * Debezium's logical types for PostgreSQL, MySQL, MariaDB, SQL Server and Oracle. MongoDB's documents are in
 * change-events.test.ts.
 */
const table: readonly Row[] = [
  { name: `${time}Date`, type: 'int32', of: 'DATE', comparesAs: 'time', values: days },
  { name: `${connect}Date`, type: 'int32', of: 'DATE, time.precision.mode=connect', comparesAs: 'time', values: days },
  {
    name: `${time}Time`,
    type: 'int32',
    of: 'TIME(0-3), adaptive',
    comparesAs: 'time',
    values: [
      ['0', '00:00:00.000', '0:00'],
      ['36000500', '10:00:00.500', '11:00:00.5+01'],
      ['86400000', '24:00:00.000', '24:00'],
    ],
  },
  {
    name: `${time}MicroTime`,
    type: 'int64',
    of: "TIME(4-6), and MySQL's TIME",
    comparesAs: 'time',
    values: [
      ['-3020399000000', '-838:59:59.000000', '-838:59:59'],
      ['-1', '-00:00:00.000001'],
      ['32400000000', '09:00:00.000000', '9:00'],
      ['108000000000', '30:00:00.000000', '30:00'],
      ['3020399000000', '838:59:59.000000'],
    ],
  },
  {
    name: `${time}NanoTime`,
    type: 'int64',
    of: "SQL Server's TIME(7); mode nanoseconds",
    comparesAs: 'time',
    values: [
      ['100', '00:00:00.000000100'],
      ['36000000000000', '10:00:00.000000000', '10:00'],
    ],
  },
  {
    name: `${connect}Time`,
    type: 'int32',
    of: 'TIME, mode connect',
    comparesAs: 'time',
    values: [
      ['5', '00:00:00.005'],
      ['86400000', 86_400_000, '24:00:00'],
    ],
  },
  {
    name: `${time}Timestamp`,
    type: 'int64',
    of: "DATETIME, TIMESTAMP(0-3), Oracle's DATE",
    comparesAs: 'time',
    values: [
      ['-9223372036832400000', '-infinity'],
      ['-1', '1969-12-31T23:59:59.999'],
      ['1772323200000', '2026-03-01T00:00:00.000', '2026-03-01'],
      ['1772359200000', '2026-03-01T10:00:00.000', ...tenOClock],
      ['9223372036825200000', 'infinity'],
    ],
  },
  {
    name: `${time}MicroTimestamp`,
    type: 'int64',
    of: 'TIMESTAMP(4-6); mode microseconds',
    comparesAs: 'time',
    values: [
      ['-9223372036832400000', '-infinity'],
      ['1772359200000000', '2026-03-01T10:00:00.000000', ...tenOClock],
      ['253402300800000000', '+010000-01-01T00:00:00.000000', '10000-01-01 00:00:00'],
      ['9000000000000000000', '9000000000000000000', '287168-08-24 16:00:00'],
      ['9223372036825200000', 'infinity'],
    ],
  },
  {
    name: `${time}NanoTimestamp`,
    type: 'int64',
    of: 'DATETIME2(7), TIMESTAMP(7-9); mode nanoseconds',
    comparesAs: 'time',
    values: [
      ['1772359200000000000', '2026-03-01T10:00:00.000000000', ...tenOClock],
      ['1772359200000000001', '2026-03-01T10:00:00.000000001'],
    ],
  },
  {
    name: `${connect}Timestamp`,
    type: 'int64',
    of: 'all of these, mode connect',
    comparesAs: 'time',
    values: [
      ['1772359200000', '2026-03-01T10:00:00.000Z', ...tenOClock],
      ['9223372036825200000', 'infinity'],
    ],
  },
  {
    name: `${time}ZonedTimestamp`,
    type: 'string',
    of: "TIMESTAMPTZ, DATETIMEOFFSET, MySQL's TIMESTAMP",
    comparesAs: 'time',
    values: [
      ...texts('-infinity', '-0043-03-15T00:00:00.000000Z', '2026-03-01T11:59:59.9999999+02:00'),
      ['"2026-03-01T10:00:00Z"', '2026-03-01T10:00:00Z', ...tenOClock],
      ...texts('2026-03-01T10:00:00.500000Z', '+10000-01-01T00:00:00.000000Z', 'infinity'),
    ],
  },
  {
    name: `${time}ZonedTime`,
    type: 'string',
    of: 'TIMETZ',
    comparesAs: 'time',
    values: [
      ['"09:00:00Z"', '09:00:00Z', '10:00+01', '09:00'],
      ['"23:30:00.5Z"', '23:30:00.5Z', '00:30:00.5+01'],
    ],
  },
  {
    name: `${time}IsoDate`,
    type: 'string',
    of: 'DATE, mode isostring',
    comparesAs: 'time',
    values: [
      endless('+292269055-12-02Z', '-infinity'),
      ['"2026-03-01Z"', '2026-03-01Z', '2026-03-01'],
      ...texts('2026-03-02Z'),
      endless('-5877611-06-21Z', 'infinity'),
    ],
  },
  {
    name: `${time}IsoTime`,
    type: 'string',
    of: 'TIME, mode isostring',
    comparesAs: 'time',
    values: [['"10:00:00Z"', '10:00:00Z', '10:00'], ...texts('10:00:00.1Z')],
  },
  {
    name: `${time}IsoTimestamp`,
    type: 'string',
    of: 'TIMESTAMP, mode isostring',
    comparesAs: 'time',
    values: [['"2026-03-01T10:00:00Z"', '2026-03-01T10:00:00Z', ...tenOClock], ...texts('2026-03-01T10:00:00.1Z')],
  },
  {
    name: `${time}Year`,
    type: 'int32',
    of: 'YEAR',
    comparesAs: 'number',
    values: [
      ['1901', 1901],
      ['2026', 2026, '2026'],
    ],
  },
  {
    name: `${time}MicroDuration`,
    type: 'int64',
    of: 'INTERVAL',
    comparesAs: 'number',
    values: [
      ['-5', -5],
      ['3600000000', 3_600_000_000],
    ],
  },
  {
    name: `${time}Interval`,
    type: 'string',
    of: 'INTERVAL, interval.handling.mode=string',
    comparesAs: 'text',
    values: texts('P0Y0M10DT0H0M0S', 'P0Y0M9DT0H0M0S'),
  },
  {
    name: `${connect}Decimal`,
    type: 'bytes',
    of: 'DECIMAL, NUMBER, MONEY',
    comparesAs: 'number',
    values: [
      ['"/w=="', '-0.01', -0.01],
      ['"A+c="', '9.99', 9.99],
      ['"A+g="', '10.00', 10, '10'],
    ],
  },
  {
    type: 'double',
    of: 'DECIMAL, decimal.handling.mode=double',
    comparesAs: 'number',
    values: [
      ['9.99', 9.99],
      ['10', 10],
    ],
  },
  { type: 'string', of: 'DECIMAL, decimal.handling.mode=string', comparesAs: 'text', values: texts('10.00', '9.99') },
  {
    type: 'int64',
    of: 'BIGINT',
    comparesAs: 'number',
    values: [
      ['9', 9],
      ['9007199254740993', '9007199254740993'],
    ],
  },
  {
    type: 'string',
    of: 'TEXT',
    comparesAs: 'text',
    values: texts('2026-03-01 11:00', '2026-03-01T10:00:00.000000000Z'),
  },
  { name: `${data}Bits`, type: 'bytes', of: 'BIT(n), in base64', comparesAs: 'text', values: texts('/w==', 'AQ==') },
  { name: `${data}Enum`, type: 'string', of: 'ENUM', comparesAs: 'text', values: texts('large', 'small') },
  { name: `${data}EnumSet`, type: 'string', of: 'SET', comparesAs: 'text', values: texts('a,b', 'b') },
  {
    name: `${data}Json`,
    type: 'string',
    of: 'JSON, JSONB, HSTORE',
    comparesAs: 'text',
    values: texts('{"a": 10}', '{"a": 9}'),
  },
  { name: `${data}Ltree`, type: 'string', of: 'LTREE', comparesAs: 'text', values: texts('a.b', 'b') },
  {
    name: `${data}Uuid`,
    type: 'string',
    of: 'UUID',
    comparesAs: 'text',
    values: texts('0b7c1f0e-1111-4222-8333-444455556666', 'ab7c1f0e-1111-4222-8333-444455556666'),
  },
  { name: `${data}Xml`, type: 'string', of: 'XML, XMLTYPE', comparesAs: 'text', values: texts('<a/>', '<b/>') },
];

/** The JSON of a row whose field `v` has the stored value. */
type Read = (stored: string, view: JsonForm) => string;

function readerOf(codec: Codec, bytesOf: (stored: string) => Buffer): Read {
  const own = codec.forConnect!();
  return (stored, view) => (view === 'shown' ? own.read : own.queried!)(bytesOf(stored));
}

const converters: Record<string, (row: Row) => Read> = {
  JSON: ({ name, type }) => {
    const struct = connectType({ type: 'struct', fields: [{ field: 'v', name, type, parameters: { scale: '2' } }] });
    return (stored, view) => struct.show(`{"v":${stored}}`, view);
  },
  Avro: ({ name, type: base }) => {
    const type = { int32: 'int', int64: 'long' }[base as string] ?? base;
    const schemaOf = (v: unknown) =>
      JSON.stringify({ type: 'record', name: 'Value', fields: [{ name: 'v', type: ['null', v] }] });
    const logical = name === `${connect}Decimal` && { logicalType: 'decimal', scale: 2, precision: 64 };
    const bare = avroCodec(schemaOf(type), []);
    return readerOf(avroCodec(schemaOf({ type, 'connect.name': name, ...logical }), []), (stored) =>
      bare.write(`{"v":${stored}}`),
    );
  },
  'JSON Schema': ({ name, type }) => {
    const v = { title: name, 'connect.type': type, 'connect.parameters': { scale: '2' } };
    const schema = JSON.stringify({ type: 'object', properties: { v: { oneOf: [{ type: 'null' }, v] } } });
    return readerOf(jsonSchemaCodec(schema, []), (stored) => Buffer.from(`{"v":${stored}}`));
  },
};

function check(read: Read, { values, comparesAs }: Pick<Row, 'values' | 'comparesAs'>): void {
  const documents = values.map(([stored]) => documentOf(read(stored, 'queried'), true));
  const matching = (condition: object) => {
    const filter = Filter.parse(JSON.stringify({ v: condition }));
    return documents.flatMap((document, i) => (filter.matches(document) ? i : []));
  };
  const all = documents.map((_, i) => i);
  for (const [i, [stored, shown, ...equal]] of values.entries()) {
    expect(JSON.parse(read(stored, 'shown')).v, stored).to.deep.equal(shown);
    // A time that is shown as its number is still no number.
    const isNumberOfTime = comparesAs === 'time' && /^\d+$/.test(String(shown));
    for (const constant of isNumberOfTime || equal.some((each) => /infinity/.test(String(each)))
      ? equal
      : [shown, ...equal]) {
      const conditions = [{ $eq: constant }, { $in: [constant, false] }, { $lt: constant }, { $gte: constant }];
      expect(conditions.map(matching), String(constant)).to.deep.equal([[i], [i], all.slice(0, i), all.slice(i)]);
    }
  }
  const places = documents.map((document) => new Order(['v']).placeOf(document, '').text);
  expect(places.toSorted()).to.deep.equal(places);
  expect(matching({ $lt: '~' })).to.deep.equal(comparesAs === 'text' ? all : []);
}

describe("Debezium's logical types are shown, compared and sorted", () => {
  for (const [converter, readerFor] of Object.entries(converters)) {
    for (const row of table) {
      // Nothing in a JSON Schema makes a text of a long.
      if (converter === 'JSON Schema' && row.of === 'BIGINT') continue;
      it(`${converter}: ${row.name ?? row.type} (${row.of}) as ${row.comparesAs}`, () => check(readerFor(row), row));
    }
  }

  it("JSON, Avro and Protobuf: a double's infinity as number", () => {
    const values: Value[] = [...texts('-Infinity'), ['1e308', 1e308], ...texts('Infinity')];
    const row: Row = { type: 'double', of: 'DOUBLE', comparesAs: 'number', values };
    const proto = protobufCodec('syntax = "proto3"; message Value { double v = 1; }', []);
    for (const read of [converters.JSON!(row), converters.Avro!(row)]) check(read, row);
    check(
      readerOf(proto, (stored) => proto.write(`{"v":${stored}}`)),
      row,
    );
  });

  it('JSON: VariableScaleDecimal (NUMERIC or NUMBER without a scale) as number', () => {
    const type = connectType({ type: 'struct', name: `${data}VariableScaleDecimal` });
    const values: Value[] = [
      ['{"scale":2,"value":"A+c="}', '9.99'],
      ['{"scale":0,"value":"Cg=="}', '10', 10],
    ];
    check((stored, view) => `{"v":${type.show(stored, view)}}`, { comparesAs: 'number', values });
  });

  it('JSON: infinity is written back as Debezium has it in the unit of the type', () => {
    const ends = {
      Date: ['-2147472692', '-2147472691'],
      Timestamp: ['9223372036825200', '-9223372036832400'],
      MicroTimestamp: ['9223372036825200000', '-9223372036832400000'],
      NanoTimestamp: ['9223372036854775807', '-9223372036854775808'],
    };
    for (const [name, stored] of Object.entries(ends)) {
      const type = connectType({ type: name === 'Date' ? 'int32' : 'int64', name: time + name });
      const shown = stored.map((json) => type.show(json, 'shown'));
      expect([shown, shown.map((json) => type.store(json, ''))], name).to.deep.equal([
        ['"infinity"', '"-infinity"'],
        stored,
      ]);
    }
  });

  // This converter drops the names of Debezium's own types, so only those of time.precision.mode=connect are times.
  const messages: Record<string, Pick<Row, 'values' | 'comparesAs'>> = {
    'google.protobuf.Timestamp': {
      comparesAs: 'time',
      values: [['"2026-03-01T10:00:00Z"', '2026-03-01T10:00:00Z', ...tenOClock], ...texts('2026-03-01T10:00:00.500Z')],
    },
    'google.type.Date': {
      comparesAs: 'time',
      values: [['"2026-03-01"', '2026-03-01', '2026-03-01 00:00+00'], ...texts('2026-03-02')],
    },
    'google.type.TimeOfDay': {
      comparesAs: 'time',
      values: [['"09:00:00"', '09:00:00.000', '9:00'], ...texts('10:00:00.500')],
    },
    'confluent.type.Decimal': { comparesAs: 'number', values: texts('9.99', '10.00') },
  };
  for (const [message, row] of Object.entries(messages)) {
    it(`Protobuf: ${message} as ${row.comparesAs}`, () => {
      const file = `${message.replaceAll('.', '/').toLowerCase()}.proto`;
      const codec = protobufCodec(`syntax = "proto3"; import "${file}"; message Value { ${message} v = 1; }`, []);
      check(
        readerOf(codec, (stored) => codec.forConnect!().write(`{"v":${stored}}`)),
        row,
      );
    });
  }
});

describe("Connect's decimals that Avro's own type does not allow", () => {
  const codecOf = (scale: number, more: object) => {
    const type = { type: 'bytes', 'connect.name': `${connect}Decimal`, 'connect.parameters': { scale: `${scale}` } };
    const fields = [{ name: 'v', type: ['null', { ...type, ...more }] }];
    return avroCodec(JSON.stringify({ type: 'record', name: 'Value', fields }), []).forConnect!();
  };

  for (const [precision, scale, text] of [
    [3, 5, '0.00123'],
    [400, 2, '1.23'],
    [22, -2, '12300'],
    [undefined, 1, '12.3'],
  ] as const) {
    it(`reads, compares and writes one with the precision ${precision} and the scale ${scale}`, () => {
      const codec = codecOf(scale, precision === undefined ? {} : { logicalType: 'decimal', precision, scale });
      const bytes = Buffer.of(2, 2, 123);
      expect(codec.read(bytes)).to.equal(`{"v":"${text}"}`);
      expect(codec.queried!(bytes)).to.equal(`{"v":${text}}`);
      expect(codec.write(`{"v":"${text}"}`)).to.deep.equal(bytes);
      expect(codec.write('{"v":"ew=="}')).to.deep.equal(bytes);
      expect(() => codec.write('{"v":"0.000001"}')).to.throw('"v" must be');
    });
  }

  it('does not take digits that the scale cannot hold for base64', () => {
    expect(() => codecOf(-2, {}).write('{"v":"1234"}')).to.throw('"v" must be');
  });

  it('keeps the row of a decimal that is too long to become text', () => {
    const digits = Buffer.alloc(129, 1);
    const json = codecOf(2, {}).queried!(Buffer.concat([Buffer.of(2, 130, 2), digits]));
    expect(JSON.parse(json)).to.deep.equal({ v: digits.toString('base64') });
  });
});

describe('times that are written', () => {
  it('must have an hour and a zone that exist', () => {
    const codec = avroCodec('{"type":"long","logicalType":"timestamp-millis"}', []);
    for (const text of ['24:30:00Z', '24:00:00.001Z', '10:00:00+25:00', '10:00:00+01:60']) {
      expect(() => codec.write(`"2026-03-01T${text}"`), text).to.throw('ISO 8601');
    }
    expect(codec.read(codec.write('"2026-03-01T24:00:00+01:00"'))).to.equal('"2026-03-01T23:00:00.000Z"');
  });

  it('stay dates in keys that may be dates', () => {
    const avro = avroCodec(JSON.stringify({ type: 'string', 'connect.name': `${time}IsoDate` }), []).forConnect!();
    const anyOf = ['date-time', 'date'].map((format) => ({ type: 'string', format }));
    const either = jsonSchemaCodec(JSON.stringify({ anyOf }), []);
    for (const key of ['loose', 'strict'] as const) {
      expect(avro.read(avro.write('"2026-03-01"', { key }))).to.equal('"2026-03-01Z"');
      expect(either.read(either.write('"2026-03-01"', { key }))).to.equal('"2026-03-01"');
    }
  });
});
