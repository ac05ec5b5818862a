import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { protobufCodec } from '../../../src/formats/protobuf/codec.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { CopyRig, type Seen, type TopicOptions } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

const own = { _key: 'text', _version: 'text', _timestamp: 'timestamptz', _unfit: 'json' };

function fieldsOf({ rows }: Seen): Record<string, string>[] {
  return rows.map(({ _key, _version, _timestamp, ...fields }) => fields);
}

describe('the columns of a table in SQL', () => {
  let rig: CopyRig;
  before(async () => {
    rig = await CopyRig.start();
  });
  after(() => rig.stop());

  type Case = readonly [values: string[], type: string, cells?: (string | undefined)[] | undefined, why?: string];

  /** Each case is a field of one table. Its values come one statement after the other, and then all at once. */
  async function check(cases: readonly Case[], setting?: NonNullable<TopicOptions['types']>[string]): Promise<void> {
    const rows = [0, 1, 2].map((i) => `{${cases.map(([values], n) => `"f${n}": ${values[i] ?? 'null'}`)}}`);
    const types = setting && Object.fromEntries(cases.map((_, n) => [`f${n}`, setting]));
    const topic = await rig.add([], { types });
    const seen: Seen[] = [];
    for (const [i, row] of rows.entries()) {
      topic.write(`k${i}`, row);
      seen[0] = await rig.see();
    }
    const found = [await rig.see('k0'), await rig.see('k1'), await rig.see('k2')];
    expect(found.flatMap(({ rows }) => rows)).to.deep.equal(seen[0]!.rows);
    await rig.add(rows, { types });
    seen.push(await rig.see());
    for (const { types, rows, notices } of seen) {
      for (const [n, [values, type, cells = values, why]] of cases.entries()) {
        const found = [types[`f${n}`], values.map((_, i) => rows[i]![`f${n}`])];
        expect(found, String(values)).to.deep.equal([type, cells]);
        const notice = notices.find((each) => each.includes(`"f${n}"`));
        if (why === undefined) expect(notice).to.equal(undefined);
        else expect(notice, String(values)).to.include(why);
      }
    }
  }

  it('lack a value that is no JSON, and a notice says where it is and why', async () => {
    for (const value of ['auto', 'json'] as const) {
      for (const table of [{}, { records: { sinceMs: undefined, bytesMax: undefined } }]) {
        await rig.add(['{"a":1}', '{"a":NaN}'], { value, table });
        const [notice] = (await rig.see()).notices;
        expect(notice)
          .to.match(/One has the _key "(k1|0:1)".*NaN/)
          .and.not.include('valueFormat');
      }
    }
  });

  it('widen so that no number is rounded', () =>
    check([
      [['1', '-2147483648', '2147483647'], 'integer'],
      [['1', '2147483648', '-9223372036854775808'], 'bigint'],
      [['1', '9223372036854775808'], 'numeric(19,0)'],
      [['20', '19.99', '-0.5'], 'numeric(4,2)', ['20.00', '19.99', '-0.50']],
      [['1e3', '1.5E-2'], 'numeric(7,3)', ['1000.000', '0.015']],
      [['12345678901234.56'], 'numeric(16,2)'],
      [['0.5', '0.1234567890123456', '3'], 'double precision', ['0.5', '0.1234567890123456', '3.0']],
      [['1', '1e150'], 'numeric', ['1', `${10n ** 150n}`]],
      [['0.25', '3.2e-45'], 'numeric', ['0.25', `0.${'0'.repeat(44)}32`]],
      [['0.30000000000000004', '19.4'], 'double precision'],
      [['0', '2e42', '1e300'], 'double precision', ['0.0', '2e+42', '1e+300']],
      [['0.05', '1e-40', '3.2e-12'], 'double precision'],
      [
        ['0.1234567890123456', '0.12345678901234567891'],
        'numeric(20,20)',
        ['.12345678901234560000', '.12345678901234567891'],
      ],
      [['1.50', '1e400'], 'json', undefined, 'no type of number'],
      [['1e30', '0.12345678901234567891'], 'json', undefined, 'no type of number'],
    ]));

  it('stay exact while only their numbers grow', () =>
    check([
      [['1', '3000000000', '0.25'], 'numeric(12,2)', ['1.00', '3000000000.00', '0.25']],
      [['0.1', '123456.789012345', '1e-20'], 'double precision', ['0.1', '123456.789012345', '1e-20']],
      [['null', 'null', 'true'], 'boolean', [undefined, undefined, 'true']],
    ]));

  it('keep texts as they are, and make json of nested and mixed values', () =>
    check([
      [['""', '"\\u0001"', '"\\u0001a\\n\\u001fé😀"'], 'text', ['', '\x01', '\x01a\n\x1fé😀']],
      [['"2026-03-01"', '"12"'], 'text', ['2026-03-01', '12']],
      [[`"'); --"`, `"$1\\\\'\u00a0"`], 'text', ["'); --", "$1\\'\u00a0"]],
      [['null'], 'text', [undefined]],
      [['1.50', '"n/a"', 'true'], 'json'],
      [['{ "a" : [1.10, 1e3], "b": "x y" }', '[]'], 'json', ['{"a":[1.10,1e3],"b":"x y"}', '[]']],
      [['"a"', '"a\\u0000"'], 'json', ['"a"', '{"base64":"YQA="}'], 'NUL'],
      [['"\\ud800"'], 'json', ['{"base64":"77+9"}'], 'surrogate'],
    ]));

  it('follow the setting types', async () => {
    await check(
      [
        [['"2026-03-01"', '"0001-01-01"'], 'date', ['2026-03-01', '0001-01-01']],
        [
          ['"2026-03-01"', '"2026-03-01 10:00:00.123456"'],
          'timestamp',
          ['2026-03-01 00:00:00', '2026-03-01 10:00:00.123456'],
        ],
        [
          ['"2026-03-01T10:00:00+02:00"', '"infinity"', '"2026-03-01"'],
          'timestamptz',
          ['2026-03-01 08:00:00', 'infinity', '2026-03-01 00:00:00'],
        ],
        [['"10:15"', '"24:00:00"'], 'time', ['10:15:00', '24:00:00']],
        [['"10:15"', '"-838:59:59"', '"100:00:00"'], 'interval', ['10:15:00', '-838:59:59', '100:00:00']],
        [['"2026-03-01"', '"+12026-03-01"'], 'date', ['2026-03-01', undefined]],
        [['"2026-03-01T10:00:00.123456999Z"', '""'], 'timestamptz', ['2026-03-01 10:00:00.123456', undefined]],
        [['"1969-12-31 23:59:59.9999999"'], 'timestamp', ['1969-12-31 23:59:59.999999']],
        [['"2026-03-01T10:00+02:00"', '"soon"', '5'], 'timestamptz', ['2026-03-01 08:00:00', undefined, undefined]],
        [['null'], 'timestamptz', [undefined]],
      ],
      'time',
    );
    await check(
      [[['1772359200123', '"0"'], 'timestamptz', ['2026-03-01 10:00:00.123', '1970-01-01 00:00:00']]],
      'epoch_ms',
    );
    await check([[['"12.50"', '3'], 'numeric(4,2)', ['12.50', '3.00']]], 'number');
  });

  it('hold decimals as numeric, and durations as intervals', async () => {
    await check(
      [
        [['15', '"4"'], 'numeric(2,0)', ['15', '4']],
        [['1', '0.30000000000000004'], 'numeric(18,17)', ['1.00000000000000000', '0.30000000000000004']],
        [['1e36', '0.25', '-0.0'], 'numeric(2,2)', [undefined, '.25', '.00']],
        [['1e36', '2'], 'numeric(37,0)', [`1${'0'.repeat(36)}`, '2']],
      ],
      'decimal',
    );
    await check(
      [[['"10s"', '"PT1H0.5S"', '"-1500ns"'], 'interval', ['00:00:10', '01:00:00.5', '-00:00:00.000002']]],
      'duration',
    );
  });

  it('are NULL for a value that does not fit', async () => {
    const none = undefined;
    await check(
      [
        [['"NA"', '"10"', '7'], 'integer', [none, '10', '7']],
        [['[1]', '2.5', '{"a":1}'], 'numeric(2,1)', [none, '2.5', none]],
        [['["1","x"]', 'true', '[]'], 'json', ['[1,null]', none, '[]']],
        [['1e30', '0.123456789012345678', '1e400'], 'numeric(18,18)', [none, '.123456789012345678', none]],
      ],
      'number',
    );
    await check(
      [
        [['"10:15"', '"01/Mar/2026:10:00:00 +0100"', '5'], 'timestamptz', [none, '2026-03-01 09:00:00', none]],
        [['"soon"', '"+12026-03-01"'], 'timestamptz', [none, none]],
      ],
      'time',
    );
  });

  it('have a fixed type whatever their values are', async () => {
    const none = undefined;
    const id = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11';
    const longMax = '9223372036854775807';
    await check(
      [
        [['"7"', '1.0', '1e3'], 'bigint', ['7', '1', '1000']],
        [[longMax, '9223372036854775808', '0.5'], 'bigint', [longMax, none, none]],
      ],
      'integer',
    );
    await check([[['"1.500"', '0.125', '100'], 'numeric(4,2)', ['1.50', none, none]]], 'decimal(4,2)');
    await check([[['"a\\ud83d"', '5', '["a"]'], 'text', ['a\ufffd', none, none]]], 'text');
    await check([[['false', '"true"', '1'], 'boolean', ['false', none, none]]], 'boolean');
    await check([[[`"${id.toUpperCase()}"`, '"x"'], 'uuid', [id, none]]], 'uuid');
    await check([[[], 'bigint']], 'integer');
  });

  it('round no number to make room for another, and recover when that is gone', async () => {
    const topic = await rig.add(['{"price":0.49}'], { types: { price: 'decimal' } });
    const before = await rig.see();
    topic.write('odd', '{"price":1e37}');
    const during = await rig.see();
    expect(during.types.price).to.equal(before.types.price);
    expect(fieldsOf(during)[1]).to.deep.equal({ _unfit: '{"price":1e37}' });
    topic.write('odd', null);
    expect(await rig.see()).to.deep.include({ types: before.types, rows: before.rows });
  });

  it('stay exact beside a few huge or tiny numbers, and narrow when stray numbers are gone', async () => {
    const rows = Array.from({ length: 3_000 }, (_, i) => (i === 2_500 ? 1e50 : 0.49));
    const rowOf = (n: number): string => JSON.stringify({ n, u: n });
    const topic = await rig.add(rows.map(rowOf));
    const expectType = async (type: string) => expect((await rig.see()).types).to.include({ n: type, u: type });
    await expectType('numeric');
    for (const [i, n] of [1e37, 1e-40, 1e300].entries()) topic.write(`k${i}`, rowOf(n));
    await expectType('numeric');
    for (const key of ['k0', 'k1', 'k2']) topic.write(key, null);
    await expectType('numeric');
    topic.write('k2500', null);
    await expectType('numeric(2,2)');
    topic.write('noisy', rowOf(0.1 + 0.2));
    await expectType('double precision');
    topic.write('noisy', null);
    await expectType('numeric(2,2)');
  });

  it('take many huge numbers for floats, unless they are declared', async () => {
    const rows = Array.from({ length: 600 }, (_, i) => (i % 2 === 0 ? '0.49' : `${i}e40`));
    await rig.add(
      rows.map((n) => `{"n":${n},"u":${n}}`),
      { types: { n: 'number' } },
    );
    expect((await rig.see()).types).to.include({ n: 'numeric', u: 'double precision' });
  });

  it('do not count a huge number twice when its row is looked up', async () => {
    await rig.add([...Array(100).fill('{"n":1e40}'), '{"n":0.49}']);
    const found = await rig.see('k0');
    expect([found.types.n, found.rows[0]!.n]).to.deep.equal(['numeric', `${10n ** 40n}`]);
  });

  it('hold the noise of a float in a sized decimal if they are declared', async () => {
    const options = { types: { n: 'number' } } as const;
    const topic = await rig.add(['{"n":19.4}', '{"n":0.30000000000000004}'], options);
    expect((await rig.see()).types.n).to.equal('numeric(19,17)');
    topic.write('k1', null);
    expect(fieldsOf(await rig.see())).to.deep.equal([{ n: '19.4' }]);
  });

  it('give up only the most extreme numbers, in any order of the rows', async () => {
    const fine = '1.0012345678901234567';
    const large = `1${'0'.repeat(24)}`;
    for (const [kept, extreme, type] of [
      [fine, '1e37', 'numeric(20,19)'],
      [large, '1e-37', 'numeric(25,0)'],
    ] as const) {
      await check([[[kept, extreme], type, [kept, undefined]]], 'decimal');
      await check([[[extreme, kept], type, [undefined, kept]]], 'decimal');
    }
  });

  it('keep all digits of the noise of a float in a decimal', async () => {
    const cells = ['10', '0.00000000000000005551115123125783'];
    await check([[['10', '5.551115123125783e-17'], 'numeric', cells]], 'decimal');
  });

  it('lack an absent field whose type is meant for all tables', async () => {
    await rig.add(['{"n":1}'], { types: { at: 'time' }, table: { optionalFields: ['at'] } });
    expect((await rig.see()).types).not.to.have.property('at');
  });

  it('include declared fields that no row has, after the others', async () => {
    const types = { gone: 'time', late: 'number', n: 'number' } as const;
    const topic = await rig.add(['{"s":"a","n":1}'], { types });
    expect(Object.keys((await rig.see()).types).slice(0, 4)).to.deep.equal(['s', 'n', 'gone', 'late']);
    topic.write('later', '{"late":2}');
    const seen = await rig.see();
    expect(Object.keys(seen.types).slice(0, 4)).to.deep.equal(['s', 'n', 'late', 'gone']);
    expect(fieldsOf(seen)).to.deep.equal([{ s: 'a', n: '1' }, { late: '2' }]);
  });

  it('keep the originals in _unfit, also those from inside of JSON', async () => {
    const types = { n: 'number', 'items.at': 'epoch_ms' } as const;
    const items = '[{"at":1000,"x":"\\u0000"},{"at":"no"},{"at":false}]';
    await rig.add([`{"n":"NA","items":${items}}`, '{"n":1,"_unfit":2}'], { types });
    expect(fieldsOf(await rig.see())).to.deep.equal([
      {
        items: '[{"at":"1970-01-01T00:00:01.000Z","x":{"base64":"AA=="}},{"at":null},{"at":null}]',
        _unfit: '{"n":"NA","items.at":["no",false]}',
      },
      { n: '1', _unfit_1: '2' },
    ]);
    const topic = await rig.add(['{"at":"2026-03-01"}'], { types: { at: 'time' } });
    expect((await rig.see()).types).to.deep.equal({ at: 'date', ...own });
    topic.write('k1', '{"at":""}');
    expect(fieldsOf(await rig.see())).to.deep.equal([{ at: '2026-03-01' }, { _unfit: '{"at":""}' }]);
  });

  it('narrow again when the row that did not fit is mended', async () => {
    const topic = await rig.add(['{"n":1}', '{"n":"n/a"}']);
    expect((await rig.see()).types.n).to.equal('json');
    topic.write('k1', '{"n":2}');
    expect((await rig.see('k0')).types.n).to.equal('integer');
    expect(fieldsOf(await rig.see())).to.deep.equal([{ n: '1' }, { n: '2' }]);
  });

  it('have names that PostgreSQL allows, one for each field', async () => {
    const long = 'é'.repeat(40);
    const names = ['id', 'ID', '', '_key', 'xmin', 'xmin_1', `${long}a`, `${long}b`, 'a\0', '__proto__', 'id'];
    await rig.add([`{${names.map((name, i) => `${JSON.stringify(name)}:${i}`)},"\\u0049D":99}`]);
    const seen = await rig.see();
    expect(Object.entries(fieldsOf(seen)[0]!)).to.deep.equal(
      [
        'id',
        'ID',
        '_1',
        '_key_1',
        'xmin_2',
        'xmin_1',
        'é'.repeat(31),
        `${'é'.repeat(30)}_1`,
        'a\ufffd',
        '__proto__',
      ].map((name, i) => [name, `${i}`]),
    );
    expect(seen.notices).to.include('The field "xmin" of "t" is the column "xmin_2".');
  });

  it('leave rare fields to _rest if there are too many', async () => {
    await rig.add(Array.from({ length: 1_700 }, (_, i) => `{"n":${i},"user${i}": [ ${i} ]}`));
    const seen = await rig.see();
    expect(seen.types).to.deep.equal({ n: 'integer', _rest: 'json', ...own });
    expect(seen.rows.filter(({ n, _rest }) => _rest === `{"user${n}":[${n}]}`)).to.have.length(1_700);
    expect(seen.notices).to.deep.equal(['"t" has too many fields, so the rare ones are in the column "_rest".']);
  });

  it('are only our own in an empty table', async () => {
    await rig.add();
    expect(await rig.see()).to.deep.include({ types: own, rows: [], notices: [] });
    expect((await rig.see('k')).rows).to.deep.equal([]);
  });

  it('have plain text in _value with the format auto, but neither damaged JSON nor binary values', async () => {
    const texts = ['Sevilla', ' C\u00e1diz\n', '', '[12:00] started', '\u001b[1mbold'];
    const others = ['{"a":', ' {"a":}', Buffer.of(0xff), '\0\0\0\0\u0001\u0002', '\n\u0003Ana'];
    await rig.add([...texts, ...others]);
    const seen = await rig.see();
    expect(fieldsOf(seen)).to.deep.equal(texts.map((_value) => ({ _value })));
    expect(seen.notices.join()).to.include('5 rows of "t" cannot be decoded');
    expect(fieldsOf(await rig.see('k0'))).to.deep.equal([{ _value: 'Sevilla' }]);
    await rig.add(['Sevilla'], { value: 'json' });
    expect((await rig.see()).notices.join()).to.include('1 row of "t" cannot be decoded');
  });

  it('have values that are no objects in _value', async () => {
    await rig.add(['5', ' 6 ', 'null', '{"a":1}']);
    expect(fieldsOf(await rig.see())).to.deep.equal([{ _value: '5' }, { _value: '6' }, {}, { a: '1' }]);
    await rig.add([' hello', '12', ''], { value: 'string' });
    expect(fieldsOf(await rig.see())).to.deep.equal([{ _value: ' hello' }, { _value: '12' }, { _value: '' }]);
    await rig.add([Buffer.of(0, 255)], { value: 'bytes' });
    expect(await rig.see()).to.deep.nested.include({ 'types._value': 'bytea', 'rows[0]._value': '\\x00\\xFF' });
  });

  it('show binary keys in base64, and find them so', async () => {
    const topic = await rig.add();
    for (const key of [Buffer.of(255), '/w==', Buffer.of(0, 0, 0, 1), 'é"']) topic.write(key, '{}');
    const { rows } = await rig.see();
    expect(rows.map(({ _key }) => _key)).to.deep.equal(['/w==', '/w==', 'AAAAAQ==', 'é"']);
    expect(rows[2]).to.deep.equal({ _key: 'AAAAAQ==', _version: '0-2', _timestamp: '2026-01-01 00:00:00' });
    for (const { _key } of rows) {
      expect((await rig.see(_key)).rows).to.have.deep.members(rows.filter((row) => row._key === _key));
    }
  });

  it('have keys with a format as reads show them, and find only that text', async () => {
    const schema = { type: 'struct', fields: [{ field: 'id', type: 'int32' }] };
    for (const [key, bytes, text, other] of [
      ['int', Buffer.of(0, 0, 0, 7), '7', '7.0'],
      ['connect', JSON.stringify({ schema, payload: { id: 7 } }), '{"id":7}', '7'],
    ] as const) {
      (await rig.add([], { key })).write(bytes, '{}');
      expect((await rig.see(text)).rows.map(({ _key }) => _key)).to.deep.equal([text]);
      expect((await rig.see(other)).rows).to.deep.equal([]);
    }
  });

  it('tell first of what a result lacks, and say that notices are left out', async () => {
    const odd = Array.from({ length: 25 }, (_, n) => `"f${n}":"\\u0000"`);
    await rig.add([`{${odd}}`, '{"a":']);
    const { notices } = await rig.see();
    expect(notices).to.have.length(20);
    expect(notices[0]).to.include('1 row of "t" cannot be decoded');
    expect(notices[19]).to.equal('Further notices are left out.');
  });

  it('have the parts of each record in a table of records', async () => {
    const topic = await rig.add(['{"a":1,"_offset":7}', '{"a":'], {
      table: { records: { sinceMs: undefined, bytesMax: undefined } },
    });
    topic.log.inner.appendForeign(1, null, null, -1, new Map([['h', Buffer.from('v')]]));
    const seen = await rig.see();
    const place = (partition: number, offset: number) => ({ _partition: `${partition}`, _offset: `${offset}` });
    expect(fieldsOf(seen)).to.deep.equal([
      { a: '1', _offset_1: '7', ...place(0, 0), _record_key: 'k0', _headers: '{}' },
      { _value: '{"a":', ...place(0, 1), _record_key: 'k1', _headers: '{}' },
      { ...place(1, 0), _headers: '{"h":"v"}' },
    ]);
    expect(seen.notices[0]).to.include('1 record of "t" cannot be decoded');
    expect((await rig.see('1:0')).rows).to.deep.equal([seen.rows[2]]);
  });

  it('take their types from the schema in a change event of Debezium', async () => {
    const field = (field: string, type: string, name?: string, parameters?: object) => ({
      field,
      type,
      name,
      parameters,
      optional: true,
    });
    const fields = [
      field('id', 'int64'),
      field('price', 'bytes', 'org.apache.kafka.connect.data.Decimal', {
        scale: '2',
        'connect.decimal.precision': '10',
      }),
      field('at', 'int64', 'io.debezium.time.MicroTimestamp'),
      field('doc', 'string', 'io.debezium.data.Json'),
      field('day', 'int32', 'io.debezium.time.Date'),
      field('ratio', 'double'),
    ];
    const source = { field: 'source', type: 'struct', fields: [field('connector', 'string')] };
    const schema = {
      type: 'struct',
      fields: [{ field: 'after', type: 'struct', fields }, source, field('op', 'string')],
    };
    const after = { id: 1, price: 'B88=', at: 1, doc: '{"a": 1.10}', day: null, ratio: 0.5 };
    const event = JSON.stringify({ schema, payload: { after, source: { connector: 'postgresql' }, op: 'c' } });
    const cells = { id: '1', price: '19.99', at: '1970-01-01 00:00:00.000001', doc: '{"a":1.10}', ratio: '0.5' };
    await rig.add([event], { value: 'debezium' });
    const seen = await rig.see();
    const types = {
      id: 'bigint',
      price: 'numeric(10,2)',
      at: 'timestamp',
      doc: 'json',
      day: 'date',
      ratio: 'double precision',
    };
    expect([seen.types, fieldsOf(seen)]).to.deep.equal([{ ...types, ...own }, [cells]]);
    await rig.add([event], { value: 'debezium', keep: {} });
    expect(fieldsOf(await rig.see())).to.deep.equal([{ ...cells, ratio: '.5' }]);
  });

  describe('with a registry', () => {
    let server: ScriptedRegistry;
    let registry: SchemaRegistry;
    beforeEach(async () => {
      server = await scriptedRegistry();
      registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    });
    afterEach(async () => {
      await registry.stop();
      await server.stop();
    });

    const framed = (id: number, data: Buffer): Buffer => Buffer.concat([Buffer.of(0, 0, 0, 0, id), data]);

    function avro(id: number, types: Record<string, unknown>): (row: object) => Buffer {
      const fields = Object.entries(types).map(([name, type]) => ({ name, type: ['null', type], default: null }));
      const schema = JSON.stringify({ type: 'record', name: 'R', fields });
      server.answers[`schemas/ids/${id}`] = registered(schema);
      return (row) => framed(id, avroCodec(schema, []).write(JSON.stringify(row)));
    }

    it("take Avro's types, also where all rows are null, and follow a new version", async () => {
      const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more });
      const at = logical('long', 'timestamp-millis');
      const columns: Record<string, readonly [avro: unknown, type: string, value: unknown, cell: string]> = {
        i: ['int', 'integer', 1, '1'],
        l: ['long', 'bigint', 1, '1'],
        d: ['double', 'double precision', '-Infinity', '-inf'],
        f: ['float', 'double precision', 'NaN', 'nan'],
        b: ['bytes', 'bytea', 'AP8=', '\\x00\\xFF'],
        u: [
          logical('string', 'uuid'),
          'uuid',
          'b68a35a7-17ad-35b3-af2a-ae46edb45450',
          'b68a35a7-17ad-35b3-af2a-ae46edb45450',
        ],
        n: [
          logical('bytes', 'decimal', { precision: 20, scale: 10 }),
          'numeric(20,10)',
          '1.0000000001',
          '1.0000000001',
        ],
        day: [logical('int', 'date'), 'date', '2026-03-01', '2026-03-01'],
        t: [logical('long', 'time-micros'), 'time', '10:00:00.000001', '10:00:00.000001'],
        at: [at, 'timestamptz', '2026-03-01T10:00:00.123Z', '2026-03-01 10:00:00.123'],
        all: [
          { type: 'array', items: [at, 'double'] },
          'json',
          ['2026-03-01T10:00:00.123Z', 'Infinity'],
          '["2026-03-01T10:00:00.123Z","Infinity"]',
        ],
      };
      const part = (i: number) => Object.fromEntries(Object.entries(columns).map(([name, each]) => [name, each[i]]));
      const first = avro(1, part(0));
      const topic = await rig.add([first({})], { registry });
      expect((await rig.see()).types).to.deep.equal({ ...part(1), ...own });
      topic.write('k1', first(part(2)));
      topic.write('k2', avro(2, { i: 'long', more: 'boolean' })({ i: 2 }));
      const seen = await rig.see();
      expect(seen.types).to.deep.equal({ ...part(1), i: 'bigint', more: 'boolean', ...own });
      expect(fieldsOf(seen)).to.deep.equal([{}, part(3), { i: '2' }]);
      for (const row of seen.rows) expect((await rig.see(row._key)).rows).to.deep.equal([row]);
    });

    it('round no long number because another row has a float', async () => {
      const topic = await rig.add(['{"a":9007199254740993}'], { registry, types: { a: 'number' } });
      await rig.see();
      topic.write('k1', avro(1, { a: 'double' })({ a: 1e-7 }));
      topic.write('k2', avro(1, { a: 'double' })({ a: 'NaN' }));
      expect(fieldsOf(await rig.see())).to.deep.equal([{ a: '9007199254740993' }, { a: '0.0000001' }, { a: 'NaN' }]);
    });

    it("are those of the subject's latest schema in an empty table", async () => {
      avro(1, { a: 'long' });
      server.answers['subjects/t-value/versions/latest'] = { ...server.answers['schemas/ids/1'], id: 1, version: 1 };
      await rig.add([], { registry });
      expect((await rig.see()).types).to.deep.equal({ a: 'bigint', ...own });
    });

    it("take Protobuf's types", async () => {
      const schema = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message M { int64 order_id = 1; uint64 big = 2; double d = 3; bytes b = 4; google.protobuf.Timestamp at = 5; repeated int32 r = 6; }`;
      server.answers['schemas/ids/1'] = registered(schema, { schemaType: 'PROTOBUF' });
      await rig.add([framed(1, protobufCodec(schema, []).write('{"big":"18446744073709551615"}'))], { registry });
      const seen = await rig.see();
      const types = {
        orderId: 'bigint',
        big: 'numeric(20,0)',
        d: 'double precision',
        b: 'bytea',
        at: 'timestamptz',
        r: 'json',
      };
      expect(seen.types).to.deep.equal({ ...types, ...own });
      expect(fieldsOf(seen)).to.deep.equal([{ orderId: '0', big: '18446744073709551615', d: '0.0', b: '', r: '[]' }]);
    });

    it("take a JSON Schema's types, whose number is no integer although all rows are whole", async () => {
      const properties = { i: { type: 'integer' }, n: { type: 'number' }, day: { type: 'string', format: 'date' } };
      server.answers['schemas/ids/1'] = registered({ type: 'object', properties }, { schemaType: 'JSON' });
      await rig.add([framed(1, Buffer.from('{"i":1,"n":15,"more":1}'))], { registry });
      const types = { i: 'bigint', n: 'numeric(2,0)', day: 'date', more: 'integer' };
      expect((await rig.see()).types).to.deep.equal({ ...types, ...own });
    });

    it('come with a schema that is registered late, and change with it', async () => {
      const value = avro(1, { a: 'int' })({ a: 1 });
      delete server.answers['schemas/ids/1'];
      const { table } = await rig.add([value], { registry });
      expect((await rig.see()).notices).to.deep.equal([
        `1 row of "t" cannot be decoded, and is left out. One has the _key "k0". Check the table's valueFormat.`,
      ]);
      const [path] = Object.keys(JSON.parse(table.format.value.schemas!.toText()).fingerprints);
      for (const name of ['a', 'b']) {
        avro(1, { [name]: 'int' });
        await registry.refresh(path!);
        const seen = await rig.see();
        expect([fieldsOf(seen), seen.notices]).to.deep.equal([[{ [name]: '1' }], []]);
      }
    });

    it('have plain text beside values with a schema', async () => {
      await rig.add(['Sevilla', avro(1, { a: 'int' })({ a: 1 })], { registry });
      expect(fieldsOf(await rig.see())).to.deep.equal([{ _value: 'Sevilla' }, { a: '1' }]);
    });

    it('are refused while the registry does not return a schema', async () => {
      server.isDown = true;
      await rig.add(['{"a":2}', avro(1, { a: 'int' })({ a: 1 })], { registry });
      expect(await rig.see().catch((error: unknown) => error)).to.include({ code: 'schema_unavailable' });
      rig.topics.get('t')!.write('k1', null);
      expect(fieldsOf(await rig.see())).to.deep.equal([{ a: '2' }]);
    });
  });
});
