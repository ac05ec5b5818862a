import { expect } from 'chai';
import type { Field } from '../../../src/formats/fields/field.ts';
import { scratch } from '../../../src/formats/fields/scratch.ts';
import type { Format } from '../../../src/formats/format.ts';
import { type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import { membersOf } from '../../../src/formats/json/text.ts';
import { jsonSchemaCodec } from '../../../src/formats/json-schema.ts';
import { connectTimes } from '../../../src/formats/times/numbered.ts';
import { VectorDecoder } from '../../../src/formats/vectors/decoder.ts';
import { databases, readRecording } from '../../support/debezium/connectors/recording.ts';
import { testCount } from '../../support/generators/counts.ts';
import { recorded } from '../../support/nodes/schema-node.ts';
import { comparing, spansOf } from '../../support/rigs/vectors.ts';
import { wrapped } from '../../support/samples/connect-records.ts';

/** The short form tries every tenth record, and every tenth byte. */
const stride = Math.ceil(100 / testCount(100));
const placeholder = '"__debezium_unavailable_value"';

const formatOf = (value: FormatName): Format =>
  tableFormat({ topic: 'test', key: 'string', value, registry: undefined }).value;
const valuesOf = (records: readonly (readonly [unknown, string | Buffer | null])[]): string[] =>
  records.flatMap(([, value]) => value?.toString() ?? []);
const event = (row: string, end = '"op":"c"'): string => `{"before":null,"after":${row},"source":{"lsn":17},${end}}`;

/** Compares the reader with the plain decoder, and returns the values that it declines. */
function declined(format: Format, names: readonly string[], values: readonly (string | Buffer)[]): string[] {
  const takes = comparing(format, names);
  return values.flatMap((value) => (takes(value) ? [] : String(value)));
}

describe("the field reader for Connect's JSON", () => {
  const columns = ['id', 'name', 'price', 'ratio', 'made', 'seen', 'day', 'attrs.color', 'big', 'notes', 'absent.part'];

  for (const topic of ['dflt.public.items', 'plain.public.items', 'flat.public.items']) {
    it(`takes each row of ${topic}`, () => {
      const values = valuesOf(recorded(topic));
      const isRow = (value: string) => formatOf('debezium').documents!.comparable(value, undefined) !== 'null';
      expect(declined(formatOf('debezium'), columns, values).filter(isRow)).to.be.empty;
      const names = [...columns, ...columns.map((name) => `after.${name}`), 'before.price', 'op', 'source.ts_us'];
      expect(declined(formatOf('connect'), names, values).filter((value) => value !== 'null')).to.be.empty;
    });
  }

  for (const database of databases.filter(({ name }) => name !== 'MongoDB')) {
    it(`takes all columns of the rows in each mode of ${database.name}`, function () {
      this.timeout(120_000);
      for (const { records } of readRecording(database).topics) {
        const format = formatOf('debezium');
        const rowOf = (value: string): string =>
          format.documents!.shown(Buffer.from(value).toString('latin1'), undefined) ?? '';
        const rows = valuesOf(records).filter((value, i) => i % stride === 0 && rowOf(value).startsWith('{'));
        const names = rows.slice(-1).flatMap((value) => membersOf(rowOf(value)).map(([name]) => name));
        expect(declined(format, names, rows)).to.be.empty;
      }
    });
  }

  it('agrees with the plain decoder whichever byte of an event is damaged', function () {
    this.timeout(120_000);
    for (const [topic, name] of [
      ['dflt', 'debezium'],
      ['plain', 'debezium'],
      ['plain', 'connect'],
    ] as const) {
      const whole = Buffer.from(valuesOf(recorded(`${topic}.public.items`))[0]!);
      const values = [];
      // The stride comes to the letter of `op`.
      for (let at = (whole.indexOf('"op":"') + '"op":"'.length) % stride; at < whole.length; at += stride) {
        if (at < whole.indexOf('{"before"') - 20) continue;
        for (const text of ['', '"', ',', '}', '0', '7', '-', 'd', 'u', '\\', ' ', '\xff']) {
          values.push(Buffer.concat([whole.subarray(0, at), Buffer.from(text, 'latin1'), whole.subarray(at + 1)]));
        }
      }
      const names = [...columns, 'op', 'source.lsn', 'source.db', 'after.id'];
      const { length } = declined(formatOf(name), names, [whole, ...values]);
      expect(length).to.be.within(values.length / 4, values.length - 100);
    }
  });

  it('converts times at the ends of each type', () => {
    const fields = Object.keys(connectTimes).map((name) => ({ type: 'int64', name, field: name.replaceAll('.', '_') }));
    const numbers = [0n, 59n, 719_162n, 2_932_897n, 951_782_400n, 62_135_596_800n, 253_402_300_800n, 2n ** 63n]
      .flatMap((end) => [0n, 3n, 6n, 9n].map((power) => end * 10n ** power))
      .flatMap((number) => [number - 1n, number, number + 1n, -number - 1n, -number]);
    const values = [...numbers, 9_223_372_036_825_200_000n, '-0', '1000.0', '1e3', '"5"', '[5]', 'true'].map((number) =>
      wrapped(fields, `{${fields.map(({ field }) => `"${field}":${number}`)}}`),
    );
    expect(
      declined(
        formatOf('connect'),
        fields.map(({ field }) => field),
        values,
      ),
    ).to.be.empty;
  });

  it('converts decimals of each size and scale', () => {
    const name = 'org.apache.kafka.connect.data.Decimal';
    const texts = [
      '',
      '=',
      'AA==',
      '/w==',
      'BOI=',
      'BOI',
      'f///////',
      'gAAAAAAA',
      'AQAAAAAAAA==',
      'B\\/I=',
      'B I=',
      'é',
    ];
    const values = [-2, 0, 2, 22, 23, 'x'].flatMap((scale) => {
      const fields = [
        { type: 'bytes', name, parameters: { scale: String(scale) }, field: 'fixed' },
        { type: 'struct', name: 'io.debezium.data.VariableScaleDecimal', field: 'variable' },
      ];
      return [...texts.map((text) => `"${text}"`), '12.50', '1.25E+3', 'false'].map((json) =>
        wrapped(fields, `{"fixed":${json},"variable":{"scale":${JSON.stringify(scale)},"value":${json}}}`),
      );
    });
    expect(declined(formatOf('connect'), ['fixed', 'variable'], values)).to.be.empty;
    declined(formatOf('connect'), ['variable.scale'], values);
  });

  it('declines a row with a wanted decimal that the plain decoder refuses', () => {
    const fields = [{ type: 'struct', name: 'io.debezium.data.VariableScaleDecimal', field: 'ratio' }];
    const values = ['{"toString":1}', '[{"toString":1}]'].map((scale) =>
      wrapped(fields, `{"ratio":{"scale":${scale},"value":"AQ=="}}`),
    );
    expect(declined(formatOf('connect'), ['ratio'], values)).to.deep.equal(values);
  });

  it('counts the bytes that the plain decoder converts, for which a turn is charged in full', () => {
    const fields = [{ type: 'array', items: { type: 'int32', name: 'io.debezium.time.Time' }, field: 'days' }];
    expect(declined(formatOf('connect'), ['days'], [wrapped(fields, `{"days":[${Array(100).fill(1)}]}`)])).to.be.empty;
    expect(scratch.plainBytes).to.be.above(100 * '"00:00:00.001"'.length);
  });

  it('converts nested values with spaces and escapes without the plain decoder', () => {
    const price = { type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } };
    const inner = [
      { field: 'text', type: 'string' },
      { field: 'days', type: 'array', items: { type: 'int32', name: 'io.debezium.time.Date' } },
      { field: 'prices', type: 'map', keys: { type: 'string' }, values: price },
      { field: 'rates', type: 'array', items: { type: 'array', items: { type: 'double' } } },
    ];
    const rowOf = (json: string): string => wrapped([{ field: 'a', type: 'struct', fields: inner }], `{"a":${json}}`);
    const usual = String.raw`{ "text" : "\u00e9 \"x\"", "days": [ 1, null ], "prices": {"é": "BOI=" }, "rates": [[ ], [1.50]] }`;
    for (const name of ['connect', 'debezium'] as const) {
      const takes = comparing(formatOf(name), ['a']);
      expect([takes(rowOf(usual)), scratch.plainBytes]).to.deep.equal([true, 0]);
      expect(
        takes(rowOf(String.raw`{"x": [ 1 ], "d\u0061ys": { }, "prices": {"\u00e9": 1e3}, "text": [ 1 ]}`)),
      ).to.equal(true);
      expect(takes(rowOf(`{ "text": "${'x'.repeat(70_000)}" }`))).to.equal(true);
      for (let at = 0; at < usual.length; at += 1) {
        for (const text of ['', ' ', '1', '\\']) takes(rowOf(usual.slice(0, at) + text + usual.slice(at + 1)));
      }
    }
  });

  it('takes rows whose schemas alternate, each with its own types', () => {
    const values = Array.from({ length: 12 }, (_, scale) =>
      wrapped(
        [{ type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale }, field: 'a' }],
        '{"a":"BOI="}',
      ),
    );
    const format = formatOf('debezium');
    expect(declined(format, ['a'], values)).to.be.empty;
    const numbers = [...new VectorDecoder({ paths: [['a']] }, format).decode(spansOf(values)).vectors[0]!.numbers];
    expect(numbers).to.deep.equal(values.map((_, scale) => Number(`1250e-${scale}`)));
  });

  it('converts the times and logical types of a JSON Schema', () => {
    const optional = (type: object): object => ({ oneOf: [{ type: 'null' }, type] });
    const day = { type: 'integer', title: 'io.debezium.time.Date' };
    const properties = {
      at: optional({ $ref: '#/definitions/time' }),
      price: optional({ title: 'org.apache.kafka.connect.data.Decimal', 'connect.parameters': { scale: '2' } }),
      days: { type: 'array', items: day },
      inner: { properties: { day }, additionalProperties: { format: 'date' } },
    };
    const codec = jsonSchemaCodec(JSON.stringify({ properties, definitions: { time: { format: 'date-time' } } }), []);
    const values = [
      '{"at":"2026-03-01T10:15:30+01:00","price":"BOI=","days":[1,2],"inner":{"day":-3,"other":"2026-03-01"},"text":"2026-03-01"}',
      ' { "at" : null, "price" : 12.5, "inner" : { "other" : "soon" } } ',
      '{"at":"2026-03-01 10:15","days":{"0":1},"inner":[{"day":1}]}',
    ];
    for (const each of [codec, codec.forConnect!()]) {
      const comparable = (latin1: string): string => each.queried!(Buffer.from(latin1, 'latin1'));
      const fieldReader = (root: Field) => each.fieldReader!(root, Buffer.alloc(0));
      const format = {
        ...formatOf('json'),
        documents: { isAsStored: () => false, shown: comparable, comparable, fieldReader },
      };
      for (const names of [
        ['at', 'price', 'days', 'inner', 'text'],
        ['days.0', 'inner.day', 'inner.other'],
      ]) {
        expect(declined(format, names, values)).to.be.empty;
      }
    }
  });

  it('has null for a placeholder', () => {
    const codes = [...Buffer.from(JSON.parse(placeholder))];
    const hstore = `{${placeholder}:${placeholder}}`;
    const columns = [
      placeholder,
      `[ ${placeholder} ]`,
      `[${codes}]`,
      JSON.stringify(codes, undefined, 2),
      hstore,
      JSON.stringify(hstore),
      `[${placeholder},1]`,
    ];
    const values = columns.flatMap((json) => [event(`{"a":${json}}`), `{"a":${json}}`]);
    for (const name of ['a', 'a.0']) expect(declined(formatOf('debezium'), [name], values)).to.be.empty;
    declined(formatOf('debezium'), [`a.${JSON.parse(placeholder)}`], values);
  });

  it('takes a row whose columns only have the names of an envelope', () => {
    const rows = [
      '"__deleted":"false"',
      '"__deleted":false',
      '"ts_ms":5',
      '"data":"x"',
      '"schema":"public","payload":{}',
      '"source":{}',
    ];
    expect(
      declined(
        formatOf('debezium'),
        ['a'],
        rows.map((members) => `{"a":1,${members}}`),
      ),
    ).to.be.empty;
  });

  it('declines values that are not the row that they seem to be', () => {
    const values = [
      event('{"a":1}', '"op":"c","op":"d"'),
      event('{"a":1}', '"op":"c","after":{"a":2}'),
      event('{"a":1}', '"op":"c","\\u0061fter":{"a":2}'),
      event('{"a":1}', '"op":"C"'),
      event('null'),
      '{"a":1,"__deleted":"true"}',
      '{"a":1,"__deleted":false,"__deleted":true}',
      '{"ts_ms":5}',
      '{"a":1,"ddl":"","source":{"connector":"mysql"}}',
      '{"a":1,"database":"d","table":"t","ts":1,"type":"insert","data":{"a":2}}',
      '{"payload":{"a":2},"schema":null}',
    ];
    expect(declined(formatOf('debezium'), ['a', 'ts_ms'], values)).to.deep.equal(values);
  });
});
