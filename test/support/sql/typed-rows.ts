// Makes rows with declared types, dirty values and changing schemas in each format, and filters on them.
import { encode as msgpack } from '@msgpack/msgpack';
import avro from 'avsc';
import { encode as cbor } from 'cborg';
import protobuf from 'protobufjs';
import { registered } from '../fakes/scripted-registry.ts';
import { fc } from '../generators/fast-check.ts';

type Kind = 'time' | 'number' | 'duration' | 'text' | 'boolean' | 'uuid';

export interface TypedTopic {
  readonly settings: { valueFormat: string; rows?: string; types?: Record<string, string> };
  readonly fields: Readonly<Record<string, Kind>>;
  readonly value: fc.Arbitrary<string | Buffer>;
}

const of = fc.constantFrom;
const firstSecond = Date.UTC(2026, 2, 29) / 1_000;
/** Some times lie a microsecond apart. Only those of the last hour have parts of a microsecond. */
const moments = [0, 1, 2].flatMap((hours) =>
  [0, 1_000, 500_000_000].map((nanos) => ({ seconds: firstSecond + 3_600 * hours, nanos })),
);
const moment = of(...moments, ...moments.slice(-3).map(({ seconds, nanos }) => ({ seconds, nanos: nanos + 789 })));
type Moment = (typeof moments)[number];
const fraction = ({ nanos }: Moment): string => String(nanos).padStart(9, '0');
const iso = (time: Moment, hours = 0): string =>
  `${new Date(1_000 * time.seconds + 3_600_000 * hours).toISOString().slice(0, 19)}.${fraction(time)}${hours ? `+0${hours}:00` : 'Z'}`;
const micros = ({ seconds, nanos }: Moment): number => seconds * 1e6 + Math.floor(nanos / 1_000);

const timeText = fc.oneof(
  moment.chain((time) => of(iso(time), iso(time, 2), iso(time).replace('T', ' ').slice(0, -1), `${iso(time)}[UTC]`)),
  of('2026-03-29', '29/Mar/2026:03:00:00 +0200', 'Sun, 29 Mar 2026 01:00:00 GMT'),
);
const numbers = [-3, 0, 9, 10, 997, 4983];
const integer = of(...numbers);
const number = fc.oneof(integer, of(2.5, '9', '10', '2.50', '+997', '1e1'));
const durationText = of('9s', '10s', '1.500s', '2m', 'PT10S', '-0.250s', '00:02:00');
const dirt = of<unknown>('NA', '', 'soon', true, null, { a: 1 });

function schemaless(): fc.Arbitrary<object> {
  const dirty = <T>(clean: fc.Arbitrary<T>) => fc.oneof({ arbitrary: clean, weight: 3 }, dirt);
  const fields = {
    at: dirty(timeText),
    s: dirty(moment.map((time) => `${time.seconds}.${fraction(time)}`)),
    n: dirty(number),
    price: dirty(fc.oneof({ arbitrary: number, weight: 5 }, of<unknown>(1e40, '-1e40'))),
    took: dirty(durationText),
    in: fc.record({ at: dirty(timeText), n: dirty(number), took: dirty(durationText) }),
    items: fc.array(fc.record({ at: dirty(timeText), n: dirty(number) }), { maxLength: 2 }),
  };
  return fc.record(fields, { requiredKeys: [] });
}

const flat = { at: 'time', s: 'time', n: 'number', price: 'number', took: 'duration' } as const;
const inner = {
  'in.at': 'time',
  'in.n': 'number',
  'in.took': 'duration',
  'items.at': 'time',
  'items.n': 'number',
} as const;
const types = { ...flat, ...inner, s: 'epoch_s', price: 'decimal' };

function withTypes(valueFormat: string, encode: (row: object) => string | Uint8Array, rows = 'keys'): TypedTopic {
  return {
    settings: { valueFormat, types, rows },
    fields: { ...flat, ...inner },
    value: schemaless().map((row) => Buffer.from(encode(row))),
  };
}

const framed = (id: number, ...parts: Uint8Array[]): Buffer => Buffer.concat([Buffer.of(0, 0, 0, 0, id), ...parts]);
const atMicros = { type: 'long', logicalType: 'timestamp-micros' };
const avroSchemas = ['int', 'double'].map((n, version) => ({
  type: 'record',
  name: 'Row',
  fields: [
    { name: 'at', type: ['null', atMicros] },
    { name: 'n', type: n },
    { name: 'price', type: 'string' },
    { name: 'in', type: { type: 'record', name: 'In', fields: [{ name: 'at', type: atMicros }] } },
    ...(version === 0 ? [] : [{ name: 'tag', type: 'string', default: 'NA' }]),
  ],
}));
const protos = ['int32 n = 2;', 'int64 n = 2; string tag = 5;'].map(
  (more) => `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
    message Row { google.protobuf.Timestamp at = 1; ${more} google.protobuf.Duration took = 3; repeated Item items = 4; }
    message Item { google.protobuf.Timestamp at = 1; }`,
);
const jsonSchema = {
  type: 'object',
  properties: { at: { type: 'string', format: 'date-time' }, n: { type: 'integer' } },
};

/** The answers of a registry that has the schemas of `typedTopics`. */
export const typedSchemas: Record<string, object> = {
  'schemas/ids/1': registered(avroSchemas[0]),
  'schemas/ids/2': registered(avroSchemas[1]),
  'schemas/ids/3': registered(protos[0], { schemaType: 'PROTOBUF' }),
  'schemas/ids/4': registered(protos[1], { schemaType: 'PROTOBUF' }),
  'schemas/ids/5': registered(jsonSchema, { schemaType: 'JSON' }),
};

const version = of(0, 1);
const tag = of('NA', 'a', '10');

function avroValue(): fc.Arbitrary<Buffer> {
  const codecs = avroSchemas.map((schema) => avro.Type.forSchema(schema as avro.Schema));
  const at = moment.map(micros);
  const row = fc.record({
    at: fc.option(at),
    n: integer,
    price: of('9', '10.5', 'NA', ''),
    in: fc.record({ at }),
    tag,
  });
  return fc.tuple(version, row).map(([i, value]) => framed(1 + i, codecs[i]!.toBuffer(value)));
}

function protobufValue(): fc.Arbitrary<Buffer> {
  const codecs = protos.map((text) => {
    const { root } = protobuf.parse(text);
    for (const name of ['timestamp', 'duration']) {
      root.addJSON(protobuf.common.get(`google/protobuf/${name}.proto`)!.nested!);
    }
    return root.lookupType('Row');
  });
  const took = of({ seconds: 9 }, { seconds: 10 }, { seconds: 120 }, { seconds: 1, nanos: 5e8 }, { nanos: -25e7 });
  const items = fc.array(fc.record({ at: moment }), { maxLength: 2 });
  const row = fc.record({ at: moment, n: integer, took, items, tag }, { requiredKeys: [] });
  return fc.tuple(version, row).map(([i, value]) => framed(3 + i, Buffer.of(0), codecs[i]!.encode(value).finish()));
}

function connectValue(isEvent: boolean): fc.Arbitrary<string> {
  const column = (field: string, type: string, name?: string) => ({ field, type, name, optional: true });
  const row = fc.record({ at: fc.option(moment.map((time) => iso(time, 2))), s: moment.map(micros), n: integer });
  return fc.tuple(version, row).map(([i, after]) => {
    const fields = [
      column('at', 'string', 'io.debezium.time.ZonedTimestamp'),
      column('s', 'int64', 'io.debezium.time.MicroTimestamp'),
      column('n', i === 0 ? 'int32' : 'double'),
    ];
    if (!isEvent) return JSON.stringify({ schema: { type: 'struct', fields }, payload: after });
    const source = { field: 'source', type: 'struct', fields: [column('connector', 'string')] };
    const schema = {
      type: 'struct',
      fields: [{ field: 'after', type: 'struct', fields }, source, column('op', 'string')],
    };
    return JSON.stringify({ schema, payload: { after, source: { connector: 'postgresql' }, op: 'c' } });
  });
}

const jsonSchemaValue = fc
  .record({
    at: fc.oneof(
      moment.map((time) => iso(time, 2)),
      of('', 'soon'),
    ),
    n: fc.oneof(integer, of('NA', true)),
  })
  .map((row) => framed(5, Buffer.from(JSON.stringify(row))));

const uuid = of(...[...'aAbBc'].map((digit) => `${digit}0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11`));

function withFixedTypes(): TypedTopic {
  const alsoInside = <T>(outer: Record<string, T>): Record<string, T> =>
    Object.fromEntries(Object.entries(outer).flatMap((pair) => [pair, [`in.${pair[0]}`, pair[1]]]));
  const dirty = (arbitrary: fc.Arbitrary<unknown>) => fc.oneof({ arbitrary, weight: 2 }, dirt);
  const row = {
    id: dirty(uuid),
    n: dirty(fc.oneof(integer, of(2.5, '9', '2.50', '+02.5'))),
    price: dirty(number),
    tag: dirty(tag),
    ok: dirty(fc.boolean()),
  };
  const types = alsoInside({ id: 'uuid', n: 'integer', price: 'decimal(8,2)', tag: 'text', ok: 'boolean' });
  return {
    settings: { valueFormat: 'json', types },
    fields: alsoInside<Kind>({ id: 'uuid', n: 'number', price: 'number', tag: 'text', ok: 'boolean' }),
    value: fc.record({ ...row, in: fc.record(row) }).map((value) => JSON.stringify(value)),
  };
}

function withFixedTimes(): TypedTopic {
  const time = fc.oneof({ arbitrary: timeText, weight: 3 }, dirt);
  const types = { at: 'timestamptz', local: 'timestamp', day: 'date', 'in.at': 'timestamptz', 'in.day': 'date' };
  const row = fc.record({ at: time, local: time, day: time, in: fc.record({ at: time, day: time }) });
  return {
    settings: { valueFormat: 'json', types },
    fields: Object.fromEntries(Object.keys(types).map((field) => [field, 'time'])),
    value: row.map((value) => JSON.stringify(value)),
  };
}

export const typedTopics: Readonly<Record<string, TypedTopic>> = {
  json: withTypes('json', JSON.stringify),
  fixed: withFixedTypes(),
  fixed_times: withFixedTimes(),
  avro_dates: {
    settings: { valueFormat: 'auto', types: { at: 'date', 'in.at': 'date' } },
    fields: { at: 'time', 'in.at': 'time' },
    value: avroValue(),
  },
  records: withTypes('json', JSON.stringify, 'records'),
  msgpack: withTypes('msgpack', msgpack),
  cbor: withTypes('cbor', cbor),
  avro: {
    settings: { valueFormat: 'registry', types: { price: 'decimal' } },
    fields: { at: 'time', n: 'number', price: 'number', 'in.at': 'time', tag: 'text' },
    value: avroValue(),
  },
  protobuf: {
    settings: { valueFormat: 'registry', types: {} },
    fields: { at: 'time', n: 'number', took: 'duration', 'items.at': 'time', tag: 'text' },
    value: protobufValue(),
  },
  json_schema: {
    settings: { valueFormat: 'registry', types: { at: 'time' } },
    fields: { at: 'time', n: 'number' },
    value: jsonSchemaValue,
  },
  ...Object.fromEntries(
    ['connect', 'debezium'].map((valueFormat) => [
      valueFormat,
      {
        settings: { valueFormat, types: {} },
        fields: { at: 'time', s: 'time', n: 'number' },
        value: connectValue(valueFormat === 'debezium'),
      },
    ]),
  ),
};

const exactTime = of(...moments.slice(0, -3).flatMap((time) => [iso(time), iso(time, 1)]), '2026-03-29', '2026-03');
const constants: Readonly<Record<Kind, fc.Arbitrary<unknown>>> = {
  time: exactTime,
  number: fc.oneof(integer, of(2.5)),
  duration: of('9s', '10s', '1500ms', '1m60s', '0s'),
  text: tag,
  boolean: fc.boolean(),
  uuid,
};

function conditionOn(field: string, kind: Kind): fc.Arbitrary<object> {
  const fitting = constants[kind];
  // In SQL, a field inside an array is null only if no item has a value, which a note says.
  const any = fc.oneof(
    { arbitrary: fitting, weight: 3 },
    of<unknown>('NA', '', true, ...(field.startsWith('items') ? [] : [null])),
  );
  // A bound within the same microsecond as a value gives the same rows only with these two operators.
  const fine = kind === 'time' ? of(...moments.map((time) => iso(time)), '2026', { $now: '-1h' }, 'infinity') : fitting;
  const tests = fc.oneof(
    fc.tuple(of('$eq', '$ne'), any),
    fc.tuple(of('$in', '$nin'), fc.array(any, { minLength: 1, maxLength: 3 })),
    ...(kind === 'boolean' ? [] : [fc.tuple(of('$gt', '$lte'), fitting), fc.tuple(of('$gte', '$lt'), fine)]),
  );
  const test = tests.map(([operator, constant]) => ({ [operator]: constant }));
  return fc
    .oneof(
      { arbitrary: test, weight: 4 },
      test.map(($not) => ({ $not })),
    )
    .map((each) => ({ [field]: each }));
}

export function filterOn({ fields }: TypedTopic): fc.Arbitrary<object> {
  const condition = fc.oneof(...Object.entries(fields).map(([field, kind]) => conditionOn(field, kind)));
  const pair = fc.tuple(of('$and', '$or'), condition, condition).map(([word, ...both]) => ({ [word]: both }));
  return fc.oneof({ arbitrary: condition, weight: 3 }, pair);
}
