import { expect } from 'chai';
import { awaitSchema } from '../../../src/formats/documents/documents.ts';
import { Sought } from '../../../src/formats/documents/sought.ts';
import { type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import { codecOf } from '../../../src/formats/registry/bundle.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { framingOf } from '../../../src/formats/schema-id.ts';
import { UsedSchemas } from '../../../src/formats/used-schemas.ts';
import { schemasMax } from '../../../src/formats/versions/seen-schemas.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { comparing } from '../../support/rigs/vectors.ts';

const J = JSON.stringify;
const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields });
const id = { name: 'id', type: 'int' };
const cancelled = { name: 'cancelled', type: 'boolean', default: false };

describe('the newest schema in a registry', () => {
  let server: ScriptedRegistry;
  const registries: SchemaRegistry[] = [];
  before(async () => {
    server = await scriptedRegistry();
  });
  beforeEach(() => {
    for (const path of Object.keys(server.answers)) delete server.answers[path];
    server.isDown = false;
  });
  after(() => {
    for (const registry of registries) registry.stop();
    return server.stop();
  });

  interface Options {
    readonly type?: string;
    readonly subject?: string;
    readonly name?: string;
    readonly format?: FormatName;
  }

  /** Writes the value with the older schema, and returns how a table with the setting reads it. */
  async function read(older: unknown, newest: unknown, value: object, options: Options = {}) {
    const { type: schemaType = 'AVRO', subject = 't-value', name, format: valueFormat = 'registry' } = options;
    server.answers['schemas/ids/1'] = registered(older, { schemaType });
    server.answers[`subjects/${subject}/versions/latest`] = registered(newest, { schemaType, id: 2 });
    const schema = typeof older === 'string' ? older : J(older);
    const codec = await codecOf({ type: schemaType, schema, references: [] });
    const bytes = Buffer.concat([framingOf({ id: 1 }), codec.write(J(value), { name })]);
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    registries.push(registry);
    const table = tableFormat({ topic: 't', key: 'string', value: valueFormat, registry, newestSchema: true });
    const format = table.value;
    const latin1 = bytes.toString('latin1');
    await format.prepare!(latin1);
    return {
      format,
      latin1,
      kind: table.deletions?.kindOf(bytes, undefined),
      shown: format.documents!.shown(latin1, undefined),
      queried: format.documents!.comparable(latin1, undefined),
      declared: Object.fromEntries(format.fieldsOf!(bytes, undefined) ?? []),
      readsFast: (path: string) => comparing(format, [path])(bytes),
    };
  }

  it("gives Avro's defaults and alias names, in the forms and with the types of their schema", async () => {
    const newest = record(
      'v2.Order',
      { name: 'customer', type: 'string', aliases: ['client'], default: 'nobody' },
      { name: 'fee', type: { type: 'bytes', logicalType: 'decimal', precision: 4, scale: 2 }, default: '\x04\xe2' },
      { name: 'since', type: { type: 'int', logicalType: 'date' }, default: 1 },
      { name: 'memo', type: ['null', 'string'], default: null },
      { name: 'required', type: 'int' },
      { name: 'invalid', type: 'int', default: 'many' },
    );
    const row = await read(record('v1.Order', id, { name: 'client', type: 'string' }), newest, { id: 1, client: 'a' });
    expect(row.shown).to.equal('{"id":1,"client":"a","customer":"a","fee":"12.50","since":"1970-01-02","memo":null}');
    expect(row.queried).to.include('"fee":12.50,"since":"\x011970-01-02"');
    const fee = { precision: 4, scale: 2 };
    expect(row.declared).to.deep.equal({
      id: 'int',
      client: 'text',
      customer: 'text',
      fee,
      since: 'date',
      memo: 'text',
    });
    expect(['id', 'customer', 'fee'].map(row.readsFast)).to.deep.equal([true, true, true]);
  });

  it('gives each branch of a union its own defaults, whichever a reader meets first', async () => {
    const city = { name: 'city', type: 'string', default: 'Graz' };
    const older = [record('A', id), record('B', id), record('C', id)];
    const newest = [record('A', id), record('B', id, city), record('C', id, { ...city, default: 'Lyon' })];
    const { format } = await read(older, newest, { id: 1 });
    const rows = [0, 2, 4].map((branch) => Buffer.concat([framingOf({ id: 1 }), Buffer.from([branch, 2])]));
    for (const order of [rows.toReversed(), rows]) {
      const takes = comparing(format, ['id', 'city']);
      expect(order.map((row) => takes(row))).to.deep.equal([true, true, true]);
    }
    const isVerbatim = format.documents!.verbatimTest!(new Sought('graz'))!;
    expect(rows.map((row) => isVerbatim(row, 0, row.length, undefined))).to.deep.equal([true, false, true]);
  });

  it('fills nested records without the plain decoder, unless a row might grow too much', async () => {
    const inner = (...fields: object[]) => record('Row', { name: 'a', type: ['null', record('A', ...fields)] });
    const renamed = inner({ name: 'n', type: 'int', aliases: ['id'] }, cancelled);
    for (const newest of [renamed, inner(id, cancelled)]) {
      for (const a of [null, { id: 7 }]) {
        const row = await read(inner(id), newest, { a });
        const paths = ['a', 'a.id', 'a.n', 'a.cancelled'];
        expect(paths.filter(row.readsFast)).to.deep.equal(paths);
      }
    }
    const list = (...fields: object[]) => ({ name: 'a', type: { type: 'array', items: record('A', ...fields) } });
    const long = { name: 'text', type: 'string', default: 'x'.repeat(1_000) };
    const row = await read(record('Row', list()), record('Row', list(long, { ...long, name: 'more' }), cancelled), {
      a: Array(50).fill({}),
    });
    expect([row.queried!.includes('cancelled'), row.readsFast('cancelled')]).to.deep.equal([false, false]);
  });

  it('fills records in arrays, maps, unions and themselves, where the JSON tells their type', async () => {
    const schemaOf = (...more: object[]) =>
      record(
        'Node',
        { name: 'next', type: ['null', 'Node'], default: null },
        { name: 'list', type: { type: 'array', items: record('A', id, ...more) }, default: [] },
        { name: 'map', type: { type: 'map', values: 'A' }, default: {} },
        { name: 'clear', type: ['null', record('B', { name: 'b', type: 'int' }), 'A'], default: null },
        { name: 'unclear', type: ['null', record('C', id), 'A'], default: null },
      );
    const a = { id: 1 };
    const value = { next: { list: [a], clear: { b: 1 } }, map: { k: a }, clear: a, unclear: a };
    const row = await read(schemaOf(), schemaOf(cancelled), value);
    const filled = { id: 1, cancelled: false };
    const next = { next: null, list: [filled], map: {}, clear: { b: 1 }, unclear: null };
    expect(JSON.parse(row.shown!)).to.deep.equal({ next, list: [], map: { k: filled }, clear: filled, unclear: a });
    const paths = ['next.list', 'list.0.cancelled', 'map.k.cancelled', 'clear.cancelled'];
    expect(paths.filter(row.readsFast)).to.deep.equal(paths.slice(0, 3));
  });

  it('leaves a row as it is if defaults would multiply its size', async () => {
    const list = (...more: object[]) =>
      record('L', { name: 'l', type: { type: 'array', items: record('A', id, ...more) } });
    const value = { l: Array.from({ length: 100 }, () => ({ id: 1 })) };
    const row = await read(list(), list({ name: 'text', type: 'string', default: 'x'.repeat(10_000) }), value);
    expect(row.shown).to.equal(J(value));
  });

  it("gives Protobuf's zero values to queries, and new names by the numbers of fields", async () => {
    const proto = (order: string, item: string) =>
      `syntax = "proto3"; message Other { int32 x = 1; } message Order { ${order} repeated Item items = 9; } message Item { ${item} } enum State { OPEN = 0; }`;
    const older = proto('string client = 1; int32 gone = 2; int32 zero = 6;', 'int32 n = 1;');
    const newest = proto(
      'string customer = 1; string reused = 2; bool cancelled = 3; optional int32 rank = 4; State state = 5; int64 nil = 6;',
      'int32 count = 1; double price = 2;',
    );
    const row = await read(
      older,
      newest,
      { client: 'a', gone: 5, items: [{ n: 2 }] },
      { type: 'PROTOBUF', name: 'Order' },
    );
    expect(row.shown).to.equal('{"client":"a","gone":5,"items":[{"n":2,"count":2}],"customer":"a"}');
    expect(JSON.parse(row.queried!)).to.deep.equal({
      client: 'a',
      gone: 5,
      zero: 0,
      items: [{ n: 2, count: 2, price: 0 }],
      customer: 'a',
      reused: '',
      cancelled: false,
      state: 'OPEN',
      nil: 0,
    });
  });

  it("gives a JSON Schema's defaults, and keeps a member that the value has anyway", async () => {
    const schemaOf = (more: object) => ({
      properties: { home: { oneOf: [{ type: 'null' }, { $ref: '#/definitions/Home' }] }, ...more },
      definitions: { Home: { properties: { city: {}, ...more } } },
    });
    const at = { type: 'string', format: 'date', default: '2026-03-01' };
    const newest = J(schemaOf({ at, big: { default: 7 }, bare: {} })).replaceAll(':7}', ':9007199254740993}');
    const row = await read(schemaOf({}), newest, { home: { big: 1 } }, { type: 'JSON' });
    expect(row.shown).to.equal('{"home":{"big":1,"at":"2026-03-01"},"at":"2026-03-01","big":9007199254740993}');
    expect(row.queried).to.include('"at":"\x012026-03-01"');
  });

  it("fills the row of Debezium's change event", async () => {
    const eventOf = (...more: object[]) =>
      record(
        'Envelope',
        { name: 'before', type: ['null', record('Value', id, ...more)] },
        { name: 'after', type: ['null', 'Value'] },
        { name: 'source', type: record('Source', { name: 'connector', type: 'string' }) },
        { name: 'op', type: 'string' },
      );
    const event = { before: null, after: { id: 1 }, source: { connector: 'x' }, op: 'c' };
    const row = await read(eventOf(), eventOf(cancelled), event, { format: 'debezium' });
    expect([row.shown, row.declared]).to.deep.equal([
      '{"id":1,"cancelled":false}',
      { id: 'int', cancelled: 'boolean' },
    ]);
    expect(['id', 'cancelled'].map(row.readsFast)).to.deep.equal([true, true]);
  });

  it('takes an event without op for one, whatever the newest schema adds to the event', async () => {
    const after = { name: 'after', type: ['null', record('Value', id)] };
    for (const added of [
      { name: 'updated', type: ['null', 'string'], default: null },
      { name: 'region', type: 'string', default: 'eu' },
    ]) {
      const row = await read(
        record('E', after),
        record('E', after, added),
        { after: { id: 1 } },
        { format: 'debezium' },
      );
      expect(row.shown).to.equal('{"id":1}');
    }
  });

  it("tells Protobuf's events without op by their schema, because they leave out a null", async () => {
    const event =
      'syntax = "proto3"; message E { Row before = 1; Row after = 2; int64 ts_ms = 3; } message Row { int32 id = 1; }';
    const plain = event.replace('int64 ts_ms', 'int32 id');
    const declared = { id: 'int' };
    for (const [schema, value, expected] of [
      [event, { before: { id: 1 } }, { kind: 'deletion', shown: 'null', queried: 'null' }],
      [event, {}, { kind: 'deletion', shown: 'null', queried: 'null' }],
      [event, { after: { id: 1 }, ts_ms: 5 }, { kind: 'row', shown: '{"id":1}', queried: '{"id":1}', declared }],
      [plain, { after: { id: 1 } }, { kind: 'row', shown: '{"after":{"id":1}}' }],
    ] as const) {
      const row = await read(schema, schema, value, { type: 'PROTOBUF', format: 'debezium' });
      expect(row).to.deep.include(expected);
      if (schema === event) expect(row.readsFast('ts_ms')).to.equal(false);
    }
  });

  it("prefers the type's own subject to a type of another namespace in the topic's subject", async () => {
    const other = record('shipping.Event', { name: 'carrier', type: 'string', default: 'DHL' });
    server.answers['subjects/t-value/versions/latest'] = registered(other, { id: 9 });
    const older = record('billing.Event', id);
    const newest = record('billing.Event', id, cancelled);
    const row = await read(older, newest, { id: 1 }, { subject: 'billing.Event' });
    expect(row.shown).to.equal('{"id":1,"cancelled":false}');
  });

  it('counts as a missing schema if its subject fails, and the error names the setting', async () => {
    server.answers['subjects/t-value/versions/latest'] = (response) => void response.writeHead(500).end('{}');
    const row = await read(record('Order', id), record('Order', id, cancelled), { id: 1 }, { subject: 'Other' });
    expect(row.queried).to.equal(undefined);
    const error = await awaitSchema(row.format, { latin1: row.latin1, contentType: undefined }).catch(String);
    expect(error).to.match(/newestSchema.*status 500.*--newest-schema false/);
  });

  it('is rarely sought again under the missing subjects of types', async () => {
    const clock = new FakeClock();
    const asked: string[] = [];
    const known = () => ({ problem: '', isFinal: true, isAbsent: true });
    const refresh = async (path: string) => void asked.push(path);
    const registry = { clock, known, refresh, stateOf: () => 'fresh', markUsed() {}, listen() {} };
    const used = new UsedSchemas(registry as unknown as SchemaRegistry);
    const paths = ['t-value', 't-a.Order', 'a.Order'].map((subject) => `subjects/${subject}/versions/latest`);
    for (const path of paths) used.optional(path);
    const stopping = new AbortController();
    void used.follow(stopping.signal);
    await clock.pass(700_000);
    asked.length = 0;
    await clock.pass(600_000);
    stopping.abort();
    expect(paths.map((path) => asked.filter((each) => each === path).length)).to.deep.equal([20, 1, 1]);
  });

  for (const subject of ['t-a.Order', 'a.Order']) {
    it(`is found under the subject ${subject}, if the topic's subject has another type or is forbidden`, async () => {
      for (const answer of [registered(record('Other', cancelled), { id: 9 }), 403]) {
        server.answers['subjects/t-value/versions/latest'] =
          typeof answer === 'object' ? answer : (response) => void response.writeHead(answer).end('{}');
        const row = await read(record('a.Order', id), record('a.Order', id, cancelled), { id: 1 }, { subject });
        expect(row.shown).to.equal('{"id":1,"cancelled":false}');
      }
    });
  }

  it('leaves a value as it is if no subject has its type', async () => {
    const row = await read(record('Order', id), record('Other', id, cancelled), { id: 1 });
    expect([row.shown, row.format.lacksSchema!(row.latin1)]).to.deep.equal(['{"id":1}', false]);
  });

  it('counts as a missing schema while the registry is down', async () => {
    server.answers['subjects/t-value/versions/latest'] = (response) => void response.destroy();
    const row = await read(record('Order', id), record('Order', id, cancelled), { id: 1 }, { subject: 'Order' });
    expect([row.queried, row.format.lacksSchema!(row.latin1)]).to.deep.equal([undefined, true]);
    expect(row.format.members(row.latin1)).to.match(/decodeError.*newestSchema.*registry failed/);
  });
});

describe("the newest of Connect's embedded schemas", () => {
  const column = (field: string, more: object = {}) => ({ field, type: 'int32', optional: false, ...more });
  const enveloped = (fields: object[], more: object = {}) => {
    const payload = Object.fromEntries(fields.map((each) => [(each as { field: string }).field, 1]));
    return Buffer.from(J({ schema: { type: 'struct', name: 'Row', fields, ...more }, payload }));
  };
  const first = enveloped([column('id'), column('dropped', { default: 5 })]);
  const date = { name: 'org.apache.kafka.connect.data.Date', default: 1 };
  const second = enveloped([column('id'), column('since', date), column('memo', { optional: true })]);

  /** Shows the records to a new format, and returns a function that reads a value. */
  function having(records: readonly (readonly [value: Buffer, timestampMs: number])[], saved?: string) {
    const { value, versions } = tableFormat({
      topic: 't',
      key: 'string',
      value: 'connect',
      registry: undefined,
      newestSchema: true,
    });
    const { seen } = versions!;
    seen.restart(saved);
    for (const [bytes, timestampMs] of records) {
      seen.note(bytes, 0, bytes.length, undefined, { timestampMs, partition: 0, offset: timestampMs });
    }
    return { seen, value, read: (bytes: Buffer) => value.documents!.shown(bytes.toString('latin1'), undefined) };
  }
  const filled = '{"id":1,"dropped":1,"since":"1970-01-02","memo":null}';

  it('is the last to appear, in whichever order the records are read, and also after a restart', () => {
    const records = [first, second, first].map((value, timestampMs) => [value, timestampMs] as const);
    for (const order of ['012', '021', '102', '120', '201', '210']) {
      const { seen, read } = having([...order].map((i) => records[Number(i)]!));
      for (const each of [read, having([], seen.toText()).read]) {
        expect([each(first), each(second)], order).to.deep.equal([filled, '{"id":1,"since":"1970-01-02","memo":1}']);
      }
    }
  });

  it('fills older rows without the plain decoder, also if it changes during a read', () => {
    const { seen, value } = having([first, second].map((each, i) => [each, i]));
    const takes = comparing(value, ['id', 'since', 'memo']);
    expect(takes(first)).to.equal(true);
    const third = enveloped([column('id'), column('memo', { default: 7 }), column('more', { default: 8 })]);
    seen.note(third, 0, third.length, undefined, { timestampMs: 2, partition: 0, offset: 2 });
    expect([takes(first), takes(second)]).to.deep.equal([true, true]);
  });

  it('is the one with the highest version, among those of one name', () => {
    const later = enveloped([column('id'), column('n', { default: 2 })], { version: 2 });
    const other = enveloped([column('x', { default: 3 })], { name: 'Other', version: 3 });
    const { read } = having([later, first, other].map((value, i) => [value, i]));
    expect(read(first)).to.equal('{"id":1,"dropped":1,"n":2}');
  });

  it('is none if there are too many', () => {
    const many = Array.from({ length: schemasMax }, (_, i) => enveloped([column(`c${i}`, { default: 0 })]));
    const { seen, read } = having([first, ...many].map((value, i) => [value, i]));
    expect([read(first), having([[second, 999]], seen.toText()).read(first)]).to.deep.equal(
      Array(2).fill('{"id":1,"dropped":1}'),
    );
  });
});
