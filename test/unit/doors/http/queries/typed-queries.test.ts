import avsc from 'avsc';
import { expect } from 'chai';
import protobuf from 'protobufjs';
import type { FormatName } from '../../../../../src/formats/formats.ts';
import { framingOf } from '../../../../../src/formats/schema-id.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, type Recorded, recorded } from '../../../../support/nodes/schema-node.ts';
import { until } from '../../../../support/until.ts';

/** The JSON of a filter, or a field to sort by, and the keys to expect. */
type Case = readonly [query: string, keys: string];

const framed = (id: number, ...data: Uint8Array[]) => Buffer.concat([framingOf({ id }), ...data]);
const big = 2n ** 53n;
/** As texts, the prices, the longs and the times would each have another order. */
const rows = [
  { key: 'a', cents: 10000, id: big + 1n, at: '2024-03-01T10:00:00Z', stock: 0 },
  { key: 'b', cents: 1999, id: big, at: '2024-03-01T10:00:00.500Z', stock: 3 },
  { key: 'c', cents: 550, id: 10n ** 17n, at: '2024-03-01T11:00:00.25+02:00', stock: 0 },
];
type Row = (typeof rows)[number];
const unscaled = ({ cents }: Row) => Buffer.of(cents >> 8, cents & 255);

const decimals: Case[] = [
  ['{"price":{"$lt":20}}', 'b c'],
  ['{"price":"19.99"}', 'b'],
  ['{"price":5.5}', 'c'],
  ['{"price":{"$gte":"20"}}', 'a'],
  ['price', 'c b a'],
];
const longs: Case[] = [
  ['{"id":9007199254740993}', 'a'],
  ['{"id":{"$gt":"9007199254740992"}}', 'a c'],
  ['id', 'b a c'],
];
const times = (field: string): Case[] => [
  [`{"${field}":"2024-03-01T10:00:00.5Z"}`, 'b'],
  [`{"${field}":{"$in":["2024-03-01T12:00:00+02:00"]}}`, 'a'],
  [`{"${field}":{"$gt":"2024-03-01T10:00:00Z"}}`, 'b'],
  [`{"${field}":{"$lte":"2024-03-01T10:00:00.000000Z"}}`, 'a c'],
  [`{"${field}":{"$gte":"2024-03-01"}}`, 'a b c'],
  [field, 'c a b'],
  [`-${field}`, 'b a c'],
];

describe('queries where a schema gives the types', () => {
  let node: TestNode;
  let server: ScriptedRegistry;
  beforeEach(async () => {
    server = await scriptedRegistry();
  });
  afterEach(async () => {
    await node.stop();
    await server.stop();
  });

  const send = (body: string) =>
    ask(node, 'POST', '/rpc/query', { body, headers: { 'content-type': 'application/json' } });
  async function query(body: string) {
    const answer = await send(body);
    expect(answer.status, answer.text).to.equal(200);
    return answer.json() as { entries: { key: string; value: unknown }[]; index: string | null; notJson?: number };
  }

  async function index(fields: readonly string[]): Promise<void> {
    node.table.indexes!.set(fields.map((field) => [field]));
    await until(async () => !(await ask(node, 'GET', '/tables')).text.includes('"building"'));
  }

  /** Runs the cases without indexes, and with one on each of their fields. */
  async function check(cases: readonly Case[]): Promise<void> {
    const fieldOf = (text: string) => /[\w.]+/.exec(text)![0];
    for (const hasIndexes of [false, true]) {
      if (hasIndexes) await index([...new Set(cases.map(([text]) => fieldOf(text)))]);
      for (const [text, keys] of cases) {
        const isFilter = text.startsWith('{');
        const result = await query(isFilter ? `{"where":${text}}` : `{"sort":["${text}"]}`);
        const found = result.entries.map(({ key }) => key.replace(/^\{"id":(\d+)\}$/, '$1'));
        expect(found.join(' '), `${text}, index ${result.index}`).to.equal(keys);
        if (isFilter && !text.includes('$exists')) {
          expect(result.index, text).to.equal(hasIndexes ? fieldOf(text) : null);
        }
      }
    }
    for (const { key, value } of (await query('{}')).entries) {
      const read = (await ask(node, 'GET', `/rpc?key=${encodeURIComponent(key)}`)).json();
      if (read.schema !== undefined || node.table.format.names.value !== 'auto') {
        expect(value).to.deep.equal(read.value);
      }
    }
  }

  const start = async (format: FormatName, bytesOf: (row: Row) => Buffer | string, more: Recorded[] = []) => {
    node = await nodeOver([...rows.map((row): Recorded => [row.key, bytesOf(row)]), ...more], format, { server });
  };

  function avro(): (row: Row) => Buffer {
    const fields = [
      { name: 'price', type: ['null', { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }] },
      { name: 'id', type: 'long' },
      { name: 'at', type: { type: 'long', logicalType: 'timestamp-millis' } },
      { name: 'seen', type: { type: 'string', 'connect.name': 'io.debezium.time.ZonedTimestamp' } },
      { name: 'code', type: ['long', 'string'] },
    ];
    const schema = { type: 'record', name: 'Item', fields };
    server.answers['schemas/ids/1'] = registered(schema);
    const long = avsc.types.LongType.__with({
      fromBuffer: (bytes: Buffer) => bytes.readBigInt64LE(),
      toBuffer: (value: bigint) => Buffer.from(BigInt64Array.of(value).buffer),
      fromJSON: BigInt,
      toJSON: Number,
      compare: () => 0,
      isValid: (value: unknown) => typeof value === 'bigint',
    });
    const type = avsc.Type.forSchema(schema as avsc.Schema, { registry: { long }, wrapUnions: true });
    return (row) => {
      const price = { bytes: unscaled(row) };
      const at = Date.parse(row.at);
      const code = { string: String(row.id) };
      return framed(1, type.toBuffer({ price, id: row.id, at, seen: row.at, code }));
    };
  }

  for (const format of ['registry', 'auto', 'connect', 'debezium'] as const) {
    it(`compare Avro's decimals, longs and times, with the format ${format}`, async () => {
      await start(format, avro());
      const isConnect = format === 'connect' || format === 'debezium';
      // A string stays text, although its union could take it for a long.
      const texts: Case[] = [
        ['code', 'c b a'],
        ['{"code":9007199254740993}', ''],
      ];
      await check([...decimals, ...longs, ...times('at'), ...(isConnect ? times('seen') : []), ...texts]);
    });
  }

  it('find text that looks like a time, where no schema says that it is one', async () => {
    await start('registry', avro());
    await check(rows.map(({ at, key }) => [`{"seen":"${at}"}`, key]));
  });

  it('see plain JSON beside Avro with the format auto, and count what is neither', async () => {
    await start('auto', avro(), Object.entries({ d: '{"price":7}', e: 'text', f: framed(1, Buffer.of(9)) }));
    expect((await query('{}')).notJson).to.equal(2);
    await check([
      ['{"price":{"$lt":20}}', 'b c d'],
      ['price', 'c d b a'],
    ]);
  });

  it("compare Protobuf's longs, timestamps and the defaults that it leaves out", async () => {
    const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
      message Item { int64 id = 1; google.protobuf.Timestamp made_at = 2; Size size = 3; optional int32 rank = 4; State state = 5;
        string note = 6; bool sold = 7; repeated string tags = 8; int32 stock = 9; }
      message Size { int32 width = 1; } enum State { NEW = 0; USED = 1; }`;
    server.answers['schemas/ids/2'] = registered(proto, { schemaType: 'PROTOBUF' });
    const root = protobuf.Root.fromJSON(protobuf.common.get('google/protobuf/timestamp.proto')!);
    const type = protobuf.parse(proto, root).root.lookupType('Item');
    await start('registry', ({ id, at, stock }) => {
      const madeAt = { seconds: Math.floor(Date.parse(at) / 1_000), nanos: (Date.parse(at) % 1_000) * 1e6 };
      const more = stock === 0 ? {} : { stock, size: {}, rank: 0, state: 'USED', note: 'n', sold: true, tags: ['t'] };
      return framed(2, Buffer.of(0), type.encode(type.fromObject({ id: String(id), madeAt, ...more })).finish());
    });
    const defaults = ['{"stock":0}', '{"stock":{"$lt":1}}', '{"state":"NEW"}', '{"note":""}', '{"sold":false}'];
    await check([...longs, ...times('madeAt'), ...defaults.map((text): Case => [text, 'a c'])]);
    await index([]);
    await check([
      ['{"size.width":0}', 'b'],
      ['{"rank":0}', 'b'],
      ['{"rank":{"$exists":false}}', 'a c'],
      ['{"tags":{"$exists":true}}', 'a b c'],
    ]);
  });

  it("compare JSON Schema's date-time, also behind a reference", async () => {
    const time = { anyOf: [{ type: 'null' }, { type: 'string', format: 'date-time' }] };
    const properties = { at: time, log: { type: 'array', items: { $ref: '#/definitions/entry' } } };
    const schema = { properties, definitions: { entry: { properties: { at: time } } } };
    server.answers['schemas/ids/3'] = registered(schema, { schemaType: 'JSON' });
    await start('auto', ({ id, at }) => framed(3, Buffer.from(`{"id":${id},"at":"${at}","log":[{"at":"${at}"}]}`)));
    await check([...longs, ...times('at'), ...times('log.at')]);
  });

  it("compare the types in the envelopes of Connect's JSON", async () => {
    const fields = [
      { field: 'price', type: 'bytes', name: 'org.apache.kafka.connect.data.Decimal', parameters: { scale: '2' } },
      { field: 'id', type: 'int64' },
      { field: 'at', type: 'int64', name: 'org.apache.kafka.connect.data.Timestamp' },
      { field: 'seen', type: 'string', name: 'io.debezium.time.ZonedTimestamp' },
    ];
    await start('connect', (row) => {
      const payload = `{"price":"${unscaled(row).toString('base64')}","id":${row.id},"at":${Date.parse(row.at)},"seen":"${row.at}"}`;
      return `{"schema":${JSON.stringify({ type: 'struct', fields })},"payload":${payload}}`;
    });
    await check([...decimals, ...longs, ...times('at'), ...times('seen')]);
  });

  const filled = '100 11 1 2 42';
  const ofAllTopics = (keys: string): Case[] => [
    ['{"big":9007199254740993}', keys],
    ['{"big":9007199254740992}', ''],
    ['{"seen":"2024-03-01T08:15:30.000000Z"}', keys],
    ['{"name":"after bigint"}', '42'],
  ];

  it("compare the rows of Debezium's events", async () => {
    node = await nodeOver(recorded('dflt.public.items'), 'debezium', { key: 'connect' });
    await check([
      ...ofAllTopics(filled),
      ['{"price":{"$lt":19}}', '100 11 1 2'],
      ['{"price":{"$lt":20}}', filled],
      ['{"price":"19.99"}', '42'],
      ['{"ratio":0.125}', filled],
      ['{"seen":"2024-03-01T10:15:30+02:00"}', filled],
      ['{"made":{"$gt":"2024-03-01T10:15:30.123"}}', filled],
      ['{"made":"2024-03-01T10:15:30.123456"}', filled],
      ['{"day":"2024-03-01"}', filled],
      ['-price', '42 100 11 1 2 50'],
    ]);
  });

  for (const [topic, keys] of Object.entries({ plain: filled, flat: '1 100 11 2 42' })) {
    it(`see Debezium's rows without schemas, in ${topic}`, async () => {
      node = await nodeOver(recorded(`${topic}.public.items`), 'debezium', { key: 'connect' });
      await check(ofAllTopics(keys));
    });
  }

  for (const [format, size] of [
    ['int', 4],
    ['long', 8],
  ] as const) {
    it(`show a value of the format ${format} as reads do`, async () => {
      node = await nodeOver(Object.entries({ a: Buffer.alloc(size, 0x7f), b: '123' }), format);
      const { entries, notJson } = await query('{}');
      expect([entries.map(({ value }) => value), notJson]).to.deep.equal([
        [format === 'int' ? 0x7f7f7f7f : String(0x7f7f7f7f7f7f7f7fn)],
        1,
      ]);
    });
  }

  it('examine values whose schema does not exist also with an index, since somebody may register it', async () => {
    const bytesOf = avro();
    Reflect.deleteProperty(server.answers, 'schemas/ids/1');
    await start('registry', bytesOf);
    for (const fields of [[], ['price']]) {
      await index(fields);
      expect(await query('{"where":{"price":5.5}}')).to.include({ notJson: 3, index: fields[0] ?? null });
    }
  });

  it('return 503 while a schema is unavailable, with and without an index, and then everything', async function () {
    this.timeout(60_000);
    server.isDown = true;
    await start('auto', avro(), [['d', '{"price":7}']]);
    const where = '"where":{"price":{"$lt":20}}';
    for (const fields of [[], ['price']]) {
      await index(fields);
      for (const body of [`{${where}}`, `{${where},"count":true}`, '{"sort":["price"]}']) {
        expect((await send(body)).json()).to.include({ status: 503, code: 'schema_unavailable' });
      }
    }
    server.isDown = false;
    await until(async () => (await send(`{${where}}`)).status !== 503);
    const { entries, index: used } = await query(`{${where}}`);
    expect([entries.map(({ key }) => key), used]).to.deep.equal([['b', 'c', 'd'], 'price']);
  });
});
