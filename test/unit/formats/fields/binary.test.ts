import { expect } from 'chai';
import { avroCodec } from '../../../../src/formats/avro/codec.ts';
import { isText } from '../../../../src/formats/fields/binary.ts';
import { fieldReading, RowFields } from '../../../../src/formats/fields/row-fields.ts';
import type { Format } from '../../../../src/formats/format.ts';
import { type FormatName, SchemaFiles, tableFormat } from '../../../../src/formats/formats.ts';
import { shortFloat } from '../../../../src/formats/numbers.ts';
import { protobufCodec } from '../../../../src/formats/protobuf/codec.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf, schemaHeader, withSchemaId } from '../../../../src/formats/schema-id.ts';
import { VectorDecoder } from '../../../../src/formats/vectors/decoder.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { mutated, Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { comparing, spansOf } from '../../../support/rigs/vectors.ts';
import { sample, sampleSchemas } from '../../../support/samples/encoded-samples.ts';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const record = (name: string, fields: Record<string, unknown>, more: object = {}) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
  ...more,
});
const proto = (body: string, syntax = 'proto3'): string =>
  `syntax = "${syntax}"; import "google/type/date.proto"; import "confluent/type/decimal.proto"; ${body}`;

describe('the field readers of Avro and Protobuf', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry;
  let lastId = 0;
  before(async () => {
    server = await scriptedRegistry();
    const connection = { url: `${server.url}/apis/ccompat/v7` };
    registry = new SchemaRegistry(connection, { clock: new FakeClock(), logger: silentLogger });
  });
  after(async () => {
    registry.stop();
    await server.stop();
  });
  const formatOf = (value: FormatName, topic = 't'): Format =>
    tableFormat({ topic, key: 'string', value, registry }).value;
  const answerOf = (schema: unknown): object =>
    registered(schema, { id: lastId, ...(typeof schema === 'string' && { schemaType: 'PROTOBUF' }) });

  /** Registers an Avro schema, or the text of a .proto file. */
  async function register(schema: unknown, value: FormatName = 'auto') {
    lastId += 1;
    server.answers[`apis/ccompat/v7/schemas/ids/${lastId}`] = answerOf(schema);
    const format = formatOf(value);
    const framing = framingOf({ id: lastId });
    await format.prepare!(framing.toString('latin1'));
    const isProto = typeof schema === 'string';
    const codec = (isProto ? protobufCodec : avroCodec)(
      isProto ? schema : JSON.stringify(schema),
      [],
      value !== 'auto',
    );
    return {
      format,
      framing,
      codec,
      rowOf: (row: unknown, name?: string) => Buffer.concat([framing, codec.write(JSON.stringify(row), { name })]),
      raw: (data: string) => Buffer.concat([framing, hex(isProto ? `00${data}` : data)]),
    };
  }

  /** Each row must be taken, with all paths, with each alone and with none. Damaged copies may be declined. */
  function expectTaken(format: Format, rows: readonly Buffer[], names: string): void {
    const paths = names.split(' ');
    const random = new Random(testSeed);
    for (const wanted of [paths, [], ...paths.map((path) => [path])]) {
      const takes = comparing(format, wanted);
      for (const row of rows) expect(takes(row), `${wanted} of ${row.toString('hex')}`).to.equal(true);
      for (let i = 0; i < testCount(wanted.length === 1 ? 20 : 1_000); i += 1) {
        takes(mutated(rows[i % rows.length]!, random));
      }
    }
  }

  it('take all types of Avro', async () => {
    const logical = (type: string, logicalType: string, more: object = {}) => ({ type, logicalType, ...more });
    const { format, rowOf } = await register(
      record('Row', {
        text: 'string',
        long: 'long',
        int: ['null', 'int'],
        float: 'float',
        double: 'double',
        is: 'boolean',
        state: { type: 'enum', name: 'State', symbols: ['NEW', 'PAID'] },
        bytes: 'bytes',
        price: logical('bytes', 'decimal', { precision: 30, scale: 2 }),
        rate: logical('fixed', 'decimal', { name: 'Rate', size: 4, precision: 9, scale: 4 }),
        day: logical('int', 'date'),
        at: logical('long', 'timestamp-micros'),
        clock: logical('int', 'time-millis'),
        items: { type: 'array', items: record('Item', { n: 'double', rate: 'Rate', at: logical('int', 'date') }) },
        labels: { type: 'map', values: ['string', 'long'] },
        dotted: record('Dotted', { 'a.b': 'int' }),
        next: ['null', 'string', 'Row'],
      }),
    );
    const usual = {
      text: 'a "b"\n\x01 Málaga 🌊 and more than eight bytes',
      long: 2 ** 40,
      int: -70,
      float: 0.1,
      double: 1e21,
      is: true,
      state: 'PAID',
      bytes: 'AP8=',
      price: '-12.50',
      rate: '0.0100',
      day: '1969-12-31',
      at: '1969-12-31T23:59:59.999999Z',
      clock: '10:15:30.000',
      labels: { a: 'x', b: 7 },
      dotted: { 'a.b': 1 },
      items: [1.5, -2].map((n) => ({ n, rate: '1.5000', at: '2026-03-01' })),
      next: '{"text":"in a text"}',
    };
    const extreme = {
      ...usual,
      text: 'x'.repeat(200),
      long: '-9223372036854775808',
      int: null,
      float: 'NaN',
      double: 'Infinity',
      price: '1234567890123456789.01',
      day: 2 ** 31 - 1,
      at: '9223372036854775807',
      items: [],
      labels: {},
    };
    const names =
      'text long int float double is state bytes price rate day at clock items.n labels.a dotted.a.b next.text next.next.at absent';
    expectTaken(
      format,
      [usual, { ...extreme, next: null }, { ...extreme, next: usual }].map((row) => rowOf(row)),
      names,
    );
    expectTaken(format, [rowOf({ ...usual, next: extreme })], 'next items labels');
  });

  it('take all usual types of Protobuf, with their defaults', async () => {
    const numbers = 'int32 sint32 uint32 fixed32 sfixed32 int64 sint64 uint64 fixed64 sfixed64 float double'.split(' ');
    const { format, rowOf } = await register(
      proto(`message Row { ${numbers.map((type, i) => `${type} ${type} = ${i + 20};`).join('')}
        string ship_to = 1; bool is = 2; State state = 3; bytes bytes = 4; optional int32 count = 5; Row next = 6;
        repeated sint64 packed = 7; repeated string tags = 8; repeated Row items = 9; map<string, State> labels = 10;
        oneof choice { string a = 11; int32 b = 12; } google.protobuf.Timestamp at = 13; google.protobuf.Duration wait = 14;
        google.protobuf.StringValue note = 15; google.protobuf.Struct more = 16; repeated google.protobuf.Timestamp times = 17;
        repeated google.protobuf.Int32Value counts = 18; enum State { NEW = 0; PAID = 1; GONE = -5; } }`),
    );
    const ofNumbers = (number: (type: string) => unknown) =>
      Object.fromEntries(numbers.map((type) => [type, number(type)]));
    const isUnsigned = (type: string): boolean => /^(u|fixed)/.test(type);
    const usual = {
      ...ofNumbers((type) => (type === 'float' ? 0.1 : isUnsigned(type) ? 4e9 : -300)),
      shipTo: 'Málaga "🌊"',
      is: true,
      state: 'GONE',
      bytes: 'AP8=',
      count: 0,
      packed: [1, -70],
      tags: ['a', ''],
      items: [{ count: 1 }, {}],
      labels: { b: 'PAID', 1: 'NEW' },
      a: '',
      at: '1969-12-31T23:59:59.500Z',
      wait: '1.5s',
      note: '',
      more: { a: [1, null] },
      times: ['2026-03-01T00:00:00Z'],
      counts: [0, 2],
    };
    const large = ofNumbers((type) =>
      !type.endsWith('64') ? 1 : isUnsigned(type) ? '18446744073709551615' : '-9007199254740993',
    );
    const names = `${numbers.join(' ')} shipTo is state bytes count next.shipTo next.next.b packed tags items.count labels.b a b at wait note more.a times counts`;
    expectTaken(
      format,
      [usual, {}, { ...large, b: 0, note: 'n', next: usual }].map((row) => rowOf(row)),
      names,
    );
    expectTaken(format, [rowOf({ next: usual })], 'next at.x');
  });

  it("take Debezium's events and rows, with the types of Connect", async () => {
    const named = (type: string, name: string, more: object = {}) => ({ type, 'connect.name': name, ...more });
    const value = record('Value', {
      unit_price: named('bytes', 'org.apache.kafka.connect.data.Decimal', { 'connect.parameters': { scale: '2' } }),
      ratio: record(
        'Ratio',
        { scale: 'int', value: 'bytes' },
        { 'connect.name': 'io.debezium.data.VariableScaleDecimal' },
      ),
      day: named('int', 'io.debezium.time.Date'),
      at: ['null', named('string', 'io.debezium.time.ZonedTimestamp')],
      note: 'string',
    });
    const source = record('Source', { connector: 'string', ts_ns: 'long' });
    const envelope = record('Envelope', { before: ['null', value], after: ['null', 'Value'], source, op: 'string' });
    const messages = `message Value { confluent.type.Decimal unit_price = 1; VariableScaleDecimal ratio = 2; google.type.Date day = 3;
      string at = 4; string note = 5; message VariableScaleDecimal { int32 scale = 1; bytes value = 2; } }
      message Source { string connector = 1; int64 ts_ns = 2; }`;
    const protoEnvelope = 'message Envelope { Value before = 1; Value after = 2; Source source = 3; string op = 4; }';
    const row = { unit_price: '19.90', ratio: '-0.125', day: '2026-03-01', at: '2026-03-01T10:15:30+01:00', note: 'n' };
    const rows = [row, { ...row, ratio: '1'.repeat(30), at: 'infinity', note: '__debezium_unavailable_value' }];
    const eventOf = (after: object) => ({
      before: row,
      after,
      op: 'u',
      source: { connector: 'postgresql', ts_ns: '1798236411376977001' },
    });
    for (const [schema, values] of [
      [envelope, rows.map(eventOf)],
      [value, rows],
      [proto(protoEnvelope + messages), rows.map(eventOf)],
      [proto(messages), rows],
    ] as const) {
      const { format, rowOf } = await register(schema, 'debezium');
      expectTaken(
        format,
        values.map((each) => rowOf(each)),
        'unit_price ratio day at note',
      );
    }
  });

  it('take the types of schema files', () => {
    const schemaFiles = new SchemaFiles(sampleSchemas);
    for (const [value, name, names] of [
      ['protobuf/shop.Order', 'order', 'id state total.cents placed lines.sku tags.gift weight'],
      ['avro/people.User', 'ana', 'id home.city joined score'],
    ] as const) {
      const format = tableFormat({ topic: 't', key: 'string', value, registry: undefined, schemaFiles }).value;
      expectTaken(format, [sample(value, name)], names);
    }
  });

  it('tell apart the schemas and messages of one topic, also by headers', async () => {
    const avro = await register(record('A', { n: 'int' }));
    const two = await register(proto('message A { int32 n = 1; } message B { string n = 1; }'));
    const takes = comparing(avro.format, ['n']);
    const inHeader = (head: Buffer) => withSchemaId(undefined, new Map([[schemaHeader, head]]));
    for (let round = 0; round < 2; round += 1) {
      for (const row of [avro.rowOf({ n: 1 }), two.rowOf({ n: 2 }), two.rowOf({ n: 'x' }, 'B')]) {
        expect(takes(row)).to.equal(true);
      }
      expect(takes(hex('00'), inHeader(avro.framing))).to.equal(true);
      expect(takes(hex('0a0178'), inHeader(Buffer.concat([two.framing, hex('0202')])))).to.equal(true);
    }
  });

  it('take a row once its schema has come', async () => {
    const takes = comparing(formatOf('auto'), ['n']);
    const row = Buffer.concat([framingOf({ id: lastId + 1 }), hex('02')]);
    expect(takes(row)).to.equal(false);
    await register(record('A', { n: 'int' }));
    expect(takes(row)).to.equal(true);
  });

  it("take Apicurio's framing and headers", async () => {
    server.answers['apis/registry/v2/ids/globalIds/9000'] = (response) =>
      response.end(proto('message A { int32 n = 1; } message B { string n = 1; }'));
    server.answers['apis/registry/v2/ids/globalIds/9000/references'] = [];
    const format = formatOf('auto');
    const row = hex('00 0000000000002328 030a0142 0a0178');
    await format.prepare!(row.toString('latin1'));
    const takes = comparing(format, ['n']);
    expect(takes(row)).to.equal(true);
    expect(takes(hex('0807'), 'a/b;apicurio-value="globalId=9000,protobuf.type=A"')).to.equal(true);
  });

  it('read values without a framing by the latest schema, unless they show no field', async () => {
    const { rowOf } = await register(proto('message A { string text = 1; }'));
    server.answers['apis/ccompat/v7/subjects/bare-value/versions/latest'] = answerOf(
      proto('message A { int32 n = 1; }'),
    );
    const format = formatOf('registry', 'bare');
    await format.prepare!('\x08');
    const takes = comparing(format, ['n']);
    const rows = [
      hex('0807'),
      hex('1001 0807'),
      hex('1001'),
      hex('0807 0800'),
      hex('088080808010'),
      rowOf({ text: 'a' }),
    ];
    expect(rows.map((row) => takes(row))).to.deep.equal([true, true, false, false, false, false]);
  });

  it('leave Avro to the plain decoder where that has a limit', async () => {
    const name = 'n'.repeat(255);
    for (const [type, taken, declined] of [
      [{ type: 'array', items: 'null' }, '14 00', 'fe01 00'],
      [{ type: 'array', items: 'int' }, '01 02 02 00', '01 04 02 00'],
      [{ type: 'array', items: record('B', { [name]: 'int' }) }, '02 00 00', `d00f${'00'.repeat(1_001)}`],
      [['null', 'A'], `${'02'.repeat(20)}00`, `${'02'.repeat(40)}00`],
      ['int', 'ffffffff0f', 'ffffffff1f'],
      ['string', '04 c3a9', '06 eda080'],
    ] as const) {
      const { format, raw } = await register(record('A', { a: type }));
      for (const takes of [comparing(format, []), comparing(format, ['a'])]) {
        expect([takes(raw(taken)), takes(raw(declined))], JSON.stringify(type)).to.deep.equal([true, false]);
      }
    }
  });

  it('decline Protobuf whose JSON is too long for the plain decoder', async () => {
    const { format, raw } = await register(proto(`message A { repeated E a = 1; enum E { ${'X'.repeat(255)} = 0; } }`));
    const takes = comparing(format, []);
    expect([takes(raw('0a02 0000 1001 0a01 00')), takes(raw(`0ae807 ${'00'.repeat(1_000)}`))]).to.deep.equal([
      true,
      false,
    ]);
  });

  it('count the symbol of a map entry that leaves out its value', async () => {
    const { format, raw } = await register(
      proto(`message A { repeated A a = 1; map<bool, E> b = 2; enum E { ${'X'.repeat(255)} = 0; } }`),
    );
    const takes = comparing(format, []);
    expect([1, 10_000].map((count) => takes(raw('0a02 1200'.repeat(count))))).to.deep.equal([true, false]);
  });

  it('charge a turn in full for the parts that the plain decoder reads', async () => {
    const others = Array.from({ length: 200 }, (_, i) => `int32 other${i} = ${i + 2};`).join('');
    for (const [body, row] of [
      ['repeated A items = 1; int32 count = 2;', { items: Array(100).fill({ count: 1 }) }],
      // The plain decoder reads a map as a part of its message, with the defaults of all other fields.
      [`map<string, int32> items = 1; ${others}`, { items: { count: 1 } }],
    ] as const) {
      const { format, rowOf, codec } = await register(proto(`message A { ${body} }`));
      const bytes = rowOf(row);
      const decoder = new VectorDecoder({ paths: [['items', 'count']] }, format);
      const { sourceNumbers } = decoder.decode(
        spansOf([bytes, bytes]),
        0,
        16 * codec.queried!(bytes.subarray(5)).length,
      );
      expect([...sourceNumbers]).to.deep.equal([2]);
    }
  });

  it('count the first of two Avro fields with one name', async () => {
    const fields = ['int', 'string'].map((type) => ({ name: 'a', type }));
    const { format, raw } = await register({ type: 'record', name: 'A', fields });
    expect(comparing(format, ['a'])(raw('02 0278'))).to.equal(true);
  });

  it('leave Protobuf to the plain decoder where fields merge, displace each other or are invalid', async () => {
    for (const [body, taken, declined, syntax] of [
      ['A a = 1; int32 b = 2;', '1001 1002 0a00', '0a02 1001 0a00'],
      ['oneof c { int32 a = 1; int32 b = 2; }', '0801', '0801 1002'],
      ['repeated int32 a = 1; int32 b = 2;', '1001 0801 0802', '0801 1001 0802'],
      ['required int32 a = 1; optional int32 b = 2 [default = 5];', '0801', '1001', 'proto2'],
      ['google.protobuf.Timestamp b = 2;', '1206 10ff93ebdc03', '1206 108094ebdc03'],
      ['google.protobuf.Value b = 2;', '1209 11000000000000f03f', '1209 11000000000000f87f'],
      ['E a = 1; enum E { X = 0; Y = 1; }', '0801', '0802'],
      ['string c = 1; sint64 d = 2;', '0a05 61616161 61', '0a05 61616161 ff'],
      ['google.protobuf.Any b = 2; int32 a = 1;', '0801', '1203 0a0178'],
    ]) {
      const { format, raw } = await register(proto(`message A { ${body} }`, syntax));
      const takes = comparing(format, ['a.b']);
      expect([takes(raw(taken!)), takes(raw(declined!))], body).to.deep.equal([true, false]);
    }
  });
});

describe('the whole rows of a reader', () => {
  it('are not read twice for long if only the plain decoder writes them', () => {
    const { value } = tableFormat({ topic: 't', key: 'string', value: 'connect', registry: undefined });
    const fields = new RowFields(value);
    const row = Buffer.from('{"a":1}');
    const before = fieldReading.taken;
    for (let i = 0; i < 100; i += 1) expect(fields.decoded(row, 0, row.length, undefined)).to.equal(undefined);
    expect(fieldReading.taken - before).to.be.within(1, 5);
  });
});

describe('shortFloat', () => {
  it('returns the number with the fewest digits, from six on, that has the same 32 bits', () => {
    const random = new Random(testSeed);
    for (let i = 0; i < testCount(20_000); i += 1) {
      const float = Math.fround((random.below(2 ** (1 + (i % 26))) - 1) / [10, 2][i % 2]! ** random.below(12));
      const candidates = [6, 7, 8].map((digits) => Number(float.toPrecision(digits)));
      const expected = candidates.find((short) => Math.fround(short) === float) ?? float;
      if (shortFloat(float) !== expected) expect.fail(`${float} has become ${shortFloat(float)}`);
    }
  });
});

describe('isText', () => {
  it('finds a byte that is not UTF-8 at each place of a text, and none beside the text', () => {
    for (let length = 0; length < 30; length += 1) {
      for (let at = 0; at < length + 2; at += 1) {
        const bytes = Buffer.alloc(length + 2, 'a').fill(0xff, at, at + 1);
        expect(isText(bytes, new DataView(bytes.buffer), 1, length + 1)).to.equal(at === 0 || at > length);
      }
    }
  });
});
