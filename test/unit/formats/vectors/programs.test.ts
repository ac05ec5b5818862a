import { expect } from 'chai';
import { avroCodec } from '../../../../src/formats/avro/codec.ts';
import { placeholderText } from '../../../../src/formats/documents/placeholders.ts';
import type { Format } from '../../../../src/formats/format.ts';
import { type FormatName, tableFormat } from '../../../../src/formats/formats.ts';
import { protobufCodec } from '../../../../src/formats/protobuf/codec.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf } from '../../../../src/formats/schema-id.ts';
import { VectorDecoder } from '../../../../src/formats/vectors/decoder.ts';
import type { Vectors } from '../../../../src/formats/vectors/vectors.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { mutated, Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { comparing, jsonIn, spansOf } from '../../../support/rigs/vectors.ts';

/** A type, and the values that its fields get. The first is its default in Avro, if it fits. */
type Sample = readonly [type: unknown, values: readonly unknown[]];

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});
const texts = ['', 'a', 'Málaga 🌊 "b" \\ \b\t\n\v\f\r\x1f\x7f', `${'x'.repeat(15)}é${'y'.repeat(130)}`];
const ints = [0, -1, 300, 2 ** 31 - 1, -(2 ** 31)];
const longs = [...ints, 1e15 - 1, 1e15, '9007199254740993', '-9223372036854775808'];
const floats = [0, 0.1, -2.5, 1e-7, 1e21];
const doubles = [...floats, 0.000001, 0.1 + 0.2, 123456789012.345, 5e-324];
const times = ['1969-12-31T23:59:59.999Z', '2026-03-01T10:15:30Z'];
const decimal = { logicalType: 'decimal', precision: 20, scale: 2 };
const decimals = ['0.00', '-0.05', '12.50', '12345678901234567.89'];
const objects = [
  { a: 1.5, b: 'é' },
  { a: 0, b: '' },
];

const ofAvro: readonly Sample[] = [
  ['string', texts],
  ['int', ints],
  ['long', longs],
  ['float', floats],
  ['double', doubles],
  ['boolean', [false, true]],
  ['bytes', ['', 'AP8=']],
  [
    ['null', 'string', 'double'],
    [null, 'a', ...doubles],
  ],
  [{ type: 'enum', name: 'E', symbols: ['X', 'Y'] }, ['X', 'Y']],
  [{ type: 'bytes', ...decimal }, decimals],
  [{ type: 'fixed', name: 'F', size: 12, ...decimal }, decimals],
  [{ type: 'int', logicalType: 'date' }, ['0001-01-01', '2026-03-01']],
  ...['millis', 'micros', 'nanos'].map((unit): Sample => [{ type: 'long', logicalType: `timestamp-${unit}` }, times]),
  [{ type: 'long', logicalType: 'local-timestamp-micros' }, ['9999-12-31T23:59:59.999999']],
  [{ type: 'string', 'connect.name': 'io.debezium.time.ZonedTimestamp' }, times],
  [
    ['null', record('Inner', { a: 'double', b: 'string' })],
    [null, ...objects],
  ],
  [{ type: 'array', items: record('Item', { a: 'double', b: 'string' }) }, [[], objects]],
  [{ type: 'map', values: ['double', 'string'] }, [{}, ...objects]],
];

const ofProtobuf: readonly Sample[] = [
  ...['string', 'optional string', 'google.protobuf.StringValue'].map((type): Sample => [type, [undefined, ...texts]]),
  ...['int32', 'sint32', 'sfixed32'].map((type): Sample => [type, ints]),
  ...['int64', 'sint64', 'sfixed64', 'google.protobuf.Int64Value'].map((type): Sample => [type, longs]),
  ...['uint32', 'fixed32'].map((type): Sample => [type, [0, 4e9]]),
  ...['uint64', 'fixed64'].map((type): Sample => [type, [0, '18446744073709551615']]),
  ['float', [...floats, '-0']],
  ['double', [...doubles, '-0']],
  ['bool', [false, true]],
  ['bytes', ['', 'AP8=']],
  ['E', ['X', 'Y', 'Z']],
  ['google.protobuf.Timestamp', [undefined, ...times]],
  ['repeated google.protobuf.Timestamp', [[], times]],
  ['repeated string', [[], texts]],
  ['repeated sint64', [[], longs]],
  ['repeated E', [['Z', 'X']]],
];
/** A program reads these only if nobody wants them whole. */
const nestedOfProtobuf: readonly Sample[] = [
  ['Inner', [undefined, ...objects]],
  ['repeated Inner', [[], objects]],
  ['map<string, Inner>', [{}, { k: objects[0] }]],
];

function avroSchemaOf(samples: readonly Sample[], isEvent: boolean): object {
  const fields = samples.map(([type, [first]], i) => ({ name: `f${i}`, type, default: first }));
  const row = { type: 'record', name: 'Row', fields: [{ name: 'id', type: 'int' }, ...fields] };
  return isEvent ? record('Event', { after: ['null', row], source: record('Source', {}), op: 'string' }) : row;
}

function protoOf(samples: readonly Sample[], isEvent: boolean): string {
  return `syntax = "proto3"; ${isEvent ? 'message Event { Row after = 1; Inner source = 2; string op = 3; }' : ''}
    message Row { int32 id = 1; ${samples.map(([type], i) => `${type} f${i} = ${2 + i * i};`).join(' ')} }
    message Inner { double a = 1; string b = 2; } enum E { X = 0; Y = 7; Z = -1; }`;
}

/** Returns a decoder without a format, as a thread has, with the program for an example. */
function threadDecoder(format: Format, names: readonly string[], summarizes: boolean, example: Buffer): VectorDecoder {
  const decoder = new VectorDecoder({ paths: names.map((name) => name.split('.')), summarizes }, format);
  decoder.decode(spansOf([example]));
  return new VectorDecoder(decoder.plan, undefined, structuredClone(decoder.shared));
}

function cellsOf({ sourceNumbers, vectors }: Vectors, row: number): unknown[] {
  return [sourceNumbers[row], ...vectors.map((each) => [each.kinds[row], each.numbers[row], jsonIn(each, row)])];
}

/** Mostly changes one byte behind the framing, because coarser damage fails at the first check. */
function damaged(row: Buffer, random: Random): Buffer {
  if (random.below(4) === 0) return mutated(row, random);
  const at = 5 + random.below(row.length - 5);
  return Buffer.from(row).fill(
    random.pick([0, 0xff, random.below(256), row[at]! ^ (1 << random.below(8))]),
    at,
    at + 1,
  );
}

/** A program must take the rows. Damaged copies must agree with the plain decoder, and not affect their neighbors. */
function expectTaken(format: Format, names: readonly string[], rows: readonly Buffer[], random: Random): void {
  const takes = comparing(format, names);
  const all = rows.flatMap((row) => [row, ...Array.from({ length: 9 }, () => damaged(row, random))]);
  for (const row of all) takes(row);
  for (const summarizes of [false, true]) {
    const decoder = threadDecoder(format, names, summarizes, rows[0]!);
    const batch = decoder.decode(spansOf(all));
    const declined = rows.filter((_, i) => batch.sourceNumbers[10 * i] !== 2);
    expect(
      declined.map((row) => format.documents!.comparable(row.toString('latin1'), undefined)),
      `${names}`,
    ).to.deep.equal([]);
    expect(all.map((_, i) => cellsOf(batch, i))).to.deep.equal(
      all.map((row) => cellsOf(decoder.decode(spansOf([row])), 0)),
    );
  }
}

describe('the programs of the vector decoder', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry;
  let lastId = 0;
  before(async () => {
    server = await scriptedRegistry();
    registry = new SchemaRegistry({ url: server.url }, { clock: new FakeClock(), logger: silentLogger });
  });
  after(() => Promise.all([registry.stop(), server.stop()]));

  async function register(schema: object | string, value: FormatName = 'auto', newest = schema) {
    lastId += 2;
    const isProto = typeof schema === 'string';
    const schemaType = isProto ? 'PROTOBUF' : 'AVRO';
    server.answers[`schemas/ids/${lastId}`] = registered(schema, { schemaType });
    server.answers[`subjects/t${lastId}-value/versions/latest`] = registered(newest, { schemaType, id: lastId + 1 });
    const format = tableFormat({
      topic: `t${lastId}`,
      key: 'string',
      value,
      registry,
      newestSchema: newest !== schema,
    }).value;
    const framing = framingOf({ id: lastId });
    await format.prepare!(`${framing.toString('latin1')}\0`);
    const codec = (isProto ? protobufCodec : avroCodec)(
      isProto ? schema : JSON.stringify(schema),
      [],
      value !== 'auto',
    );
    return { format, rowOf: (row: unknown) => Buffer.concat([framing, codec.write(JSON.stringify(row))]) };
  }

  for (const [name, usual, nested, schemaOf] of [
    ['Avro', ofAvro, [], avroSchemaOf],
    ['Protobuf', ofProtobuf, nestedOfProtobuf, protoOf],
  ] as const) {
    it(`read random schemas of ${name}, also in change events and with a newer schema`, async function () {
      this.timeout(600_000);
      const random = new Random(testSeed);
      for (let run = 0; run < testCount(100); run += 1) {
        const value = random.pick(['auto', 'auto', 'connect', 'debezium'] as const);
        const isEvent = value === 'debezium' && random.below(3) > 0;
        const samples = [...usual, ...(value === 'debezium' ? [] : nested)].filter(
          (_, i) => i === 0 || random.below(3) === 0,
        );
        const older = samples.slice(0, random.pick([undefined, undefined, -2]));
        const newest = older.length < samples.length ? schemaOf(samples, isEvent) : undefined;
        const { format, rowOf } = await register(schemaOf(older, isEvent), value, newest);
        const names = samples.flatMap((sample, i) => {
          if ((nested as readonly Sample[]).includes(sample)) return sample[0] === 'Inner' ? `f${i}.a` : [];
          return random.pick([[], [`f${i}`], [`f${i}`], [`f${i}.a`]]);
        });
        const rows = Array.from({ length: 8 }, (_, i) => {
          const after = {
            id: i + 1,
            ...Object.fromEntries(older.map(([, all], place) => [`f${place}`, random.pick(all)])),
          };
          return rowOf(isEvent ? { after, source: {}, op: random.pick(['c', 'u', 'r']) } : after);
        });
        expectTaken(format, names, rows, random);
      }
    });
  }

  it('read change events in JSON, and decline those that mean something else', () => {
    const format = tableFormat({ topic: 't', key: 'string', value: 'debezium', registry: undefined }).value;
    const eventOf = (rest: string, a = '1.50'): Buffer =>
      Buffer.from(`{"before":null, "after" : {"a":${a}, "b":{"c":"é"}} ,${rest}}`);
    const usual = '"source":{"lsn":1},"op":"c"';
    const random = new Random(testSeed);
    const rows = [eventOf(usual), eventOf('"op":"u","ts_ms":1,"source":{}', '[ 1 ]')];
    for (let run = 0; run < testCount(100); run += 1) expectTaken(format, ['a', 'b.c'], rows, random);
    const others = [
      ...['"source":{},"op":"d"', '"source":1,"op":"c"', '"source":{}'].map((rest) => eventOf(rest)),
      ...['"after":{"a":2}', '"\\u006fp":"d"', '"schema":{},"payload":{}'].map((rest) => eventOf(`${usual},${rest}`)),
      eventOf(usual, `"${placeholderText}"`),
    ];
    const { sourceNumbers } = threadDecoder(format, ['a'], false, rows[0]!).decode(spansOf(others));
    expect([...sourceNumbers]).to.deep.equal(others.map(() => 0));
  });

  it('tell the branches of a union apart', async () => {
    const { format, rowOf } = await register([record('A', { a: 'int' }), record('B', { b: 'int' })]);
    const spans = spansOf([{ a: 1 }, { b: 2 }, { a: 3 }].map(rowOf));
    const { sourceNumbers, sources } = new VectorDecoder({ paths: [], summarizes: true }, format).decode(spans);
    expect([...sourceNumbers]).to.deep.equal([2, 3, 2]);
    const outlines = sources
      .slice(1)
      .map(({ schema, summary, needsFormat }) => [...schema!.keys(), summary!.fields[0]!.name, needsFormat]);
    expect(outlines).to.deep.equal([
      ['a', 'a', false],
      ['b', 'b', false],
    ]);
  });

  it('leave a batch to the field reader if they decline much of it, and come back later', async () => {
    const { format, rowOf } = await register(record('A', { a: 'double' }));
    const decoder = new VectorDecoder({ paths: [['a']] }, format);
    const outcomes = [Array(3).fill('NaN'), Array(100).fill(1), [1]].map((values) => {
      const { sourceNumbers, sources } = decoder.decode(spansOf(values.map((a) => rowOf({ a }))));
      return sourceNumbers.includes(0) ? 'declined' : sources[1]!.needsFormat;
    });
    expect(outcomes).to.deep.equal([true, true, false]);
  });

  it('end a batch early if they print nested values, which takes long', async () => {
    const { format, rowOf } = await register(record('A', { a: { type: 'array', items: 'double' }, b: 'int' }));
    const row = rowOf({ a: Array(100).fill(1 / 3), b: 1 });
    const [printed, skipped] = ['a', 'b'].map(
      (name) => threadDecoder(format, [name], false, row).decode(spansOf(Array(1_000).fill(row))).count,
    );
    expect(printed).to.be.below(skipped! / 4);
  });

  it('decline the rows whose values do not fit the memory', async () => {
    const symbol = 'X'.repeat(200);
    const items = { type: 'enum', name: 'E', symbols: [symbol] };
    const { format, rowOf } = await register(record('A', { a: { type: 'array', items } }));
    const a = Array(200).fill(symbol);
    const batch = threadDecoder(format, ['a'], true, rowOf({ a })).decode(spansOf(Array(1_000).fill(rowOf({ a }))));
    const taken = batch.sourceNumbers.indexOf(0);
    expect(taken).to.be.within(1, 210);
    expect([0, taken - 1].map((row) => JSON.parse(jsonIn(batch.vectors[0]!, row)))).to.deep.equal([a, a]);
  });
});
