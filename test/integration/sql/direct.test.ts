import { expect } from 'chai';
import { avroCodec } from '../../../src/formats/avro/codec.ts';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { NamedView } from '../../../src/query/named-view.ts';
import { parseQuery } from '../../../src/query/query.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { binaryForms } from '../../../src/sql/binary-forms.ts';
import { dataRows } from '../../../src/sql/encoded-rows.ts';
import { messagesOf } from '../../../src/sql/notice.ts';
import { Pins, type RunOptions, type SqlClient, SqlService } from '../../../src/sql/service.ts';
import { SqlError } from '../../../src/sql/sql-error.ts';
import type { Statement } from '../../../src/sql/statement.ts';
import { LiveResults, TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { BatchWriter } from '../../../src/table/feed/row-batch.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { registered, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { runCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { TurnCounter } from '../../support/judges/turn-counter.ts';
import { sqlProcessesOf } from '../../support/nodes/sql-processes.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { CopiedTopic, readerOf, type TopicOptions } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { wrapped } from '../../support/samples/connect-records.ts';
import { drawLookUp, drawRow, indexes, zones } from '../../support/sql/look-ups.ts';
import { until } from '../../support/until.ts';

describe('statements that the node answers itself', function () {
  this.timeout(120_000);
  const idleMs = 600_000;
  const clock = new FakeClock();
  const { signal } = new AbortController();
  const topics = new Map<string, CopiedTopic>();
  const started: CopiedTopic[] = [];
  let sql: SqlService;
  let prefix = '';

  const apiOf = (name: string): TableApi => {
    const { table } = topics.get(name)!;
    return new TableApi(table, prefix ? readerOf(prefix) : undefined, undefined, undefined, table.views.get(name));
  };
  /** Without `openTable`, every statement on a table takes DuckDB's way. */
  const viaDuck: SqlClient = {
    rights: () => `prefix ${prefix}`,
    view: (name) => (topics.get(name)?.table.views.has(name) ? apiOf(name) : undefined),
    tables: async () => [...topics.keys()].map((name) => ({ name, isOpen: true })),
    table: async (name) => apiOf(name),
  };
  const viaNode: SqlClient = { ...viaDuck, openTable: apiOf };

  async function open(name: string, indexes: string[][], options: TopicOptions = {}): Promise<CopiedTopic> {
    const topic = new CopiedTopic(name, { ...options, table: { ...options.table, indexes } });
    started.push(topic);
    topics.set(name, topic);
    await topic.table.run();
    await until(() => topic.table.isReadyHere && topic.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    return topic;
  }

  async function outcomeOf(client: SqlClient, statement: Statement, more: Partial<RunOptions> = {}) {
    try {
      const result = await sql.run(client, statement, { signal, consistency: () => linearizable, ...more });
      const rows = [];
      for (let batch = await result.next(); batch; batch = await result.next()) rows.push(...batch);
      const { columns, notices, tables, isWhole = false } = result;
      return { isDirect: isWhole, seen: { columns, notices, tables, rows } };
    } catch (error) {
      if (!(error instanceof SqlError)) throw error;
      return { isDirect: false, seen: { fault: error.fault } };
    }
  }

  /** Asserts that both ways give the same, and returns whether the node has answered. */
  async function compare(text: string, more: Partial<Statement> = {}): Promise<boolean> {
    const statement = { text, ...more };
    const ours = await outcomeOf(viaNode, statement);
    const theirs = await outcomeOf(viaDuck, statement);
    const atOnce = sql.runAtOnce(viaNode, statement, { signal });
    if (atOnce !== undefined) expect(atOnce, text).to.deep.include(ours.seen);
    if (!text.includes('order by')) for (const { seen } of [ours, theirs]) seen.rows?.sort();
    expect(ours.seen, JSON.stringify(statement)).to.deep.equal(theirs.seen);
    return ours.isDirect;
  }
  const rowsOf = async (text: string, ...parameters: string[]) =>
    (await outcomeOf(viaNode, { text, parameters })).seen.rows;

  before(async () => {
    const limits = { processesMax: 2, bytesMax: undefined, tablesBytesMax: 0, timeoutMs: 60_000, idleMs };
    sql = new SqlService({ ...limits, clock, logger: silentLogger, metrics: new Metrics({ process: false }) });
    const topic = await open('t', [['n'], ['s'], ['at']], { types: { at: 'time' } });
    for (let n = 0; n < 1_200; n += 1) topic.write(`k${n}`, `{"n":${n},"s":"a","at":"2026-01-01T00:00:00Z"}`);
    topic.write('none', '{"s":"b"}');
  });

  after(async () => {
    await sql?.stop();
    for (const { table } of started) await table.stop();
  });

  it(`equal those of DuckDB under writes, new columns, views and changes of rights, with TEST_SEED=${testSeed}`, async () => {
    const random = new Random(testSeed);
    const surprises = ['"n":5000000000', '"price":0.125', '"fresh":1', '"n":0.5', '"ok":"yes"', '"n":[1]', '"at":""'];
    const topic = await open('g', indexes, { types: { at: 'time' } });
    topics.set('v', topic);
    const define = (where: string): void => {
      const view = new NamedView({ name: 'v', where, fields: ['n', 'price', 's', 'at', 'ok'], relations: [] });
      topic.table.views = new Map([['v', view]]);
    };
    const write = (key: string): void => {
      topic.write(key, random.below(10) === 0 ? null : drawRow(random));
    };
    const key = (): string => `${random.pick(['a', 'b'])}${random.below(40)}`;
    define('{"ok":{"$ne":false}}');
    for (let i = 0; i < 120; i += 1) write(key());
    const count = runCount(120);
    const drawn: Statement[] = [];
    let direct = 0;
    try {
      for (let i = 0; i < count; i += 1) {
        if (random.below(3) === 0) write(key());
        if (i % 15 === 10) topic.write('a-odd', `{${surprises[Math.floor(i / 15) % surprises.length]}}`);
        if (i % 15 === 13) topic.write('a-odd', null);
        if (i % 50 === 49) define(random.pick(['{}', '{"s":{"$gte":"a"}}']));
        prefix = i % 40 < 28 ? '' : 'a';
        // Half of the statements have run before, so that their plans meet the changes.
        if (i < 5 || random.below(2) === 0) {
          const tables = ['g', 'g', 'v'];
          const lists = ['*', '*', '_key, s as text, price', 'at, _timestamp, n, n'];
          const lookUp = drawLookUp(random, { tables, lists, keys: ['a1', 'a2', 'b3', 'a4', 'none'] });
          drawn.push({ ...lookUp, settings: { timezone: random.pick(zones) } });
        }
        const { text, ...more } = random.pick(drawn.slice(-6));
        if (await compare(text, more)) direct += 1;
      }
    } finally {
      prefix = '';
    }
    expect(direct / count).to.be.above(0.6);
  });

  it('put NULL where PostgreSQL does, which no comparison matches', async () => {
    expect(await rowsOf('select n from t order by n desc nulls last limit 2')).to.deep.equal([['1199'], ['1198']]);
    expect(await compare('select n from t order by n desc nulls last limit 2')).to.equal(true);
    expect(await compare('select n from t order by n nulls first limit 2')).to.equal(true);
    expect(await compare('select n from t order by n desc limit 2')).to.equal(false);
    expect(await compare('select n from t order by n limit 2')).to.equal(false);
    expect(await compare("select n from t where s = 'a' order by n desc limit 2")).to.equal(true);
    expect(await compare("select n from t where s = 'b' and n <> 1")).to.equal(true);
  });

  it('leave to DuckDB what one page cannot hold, what reshapes rows, and pinned tables', async () => {
    for (const text of [
      "select n from t where s = 'a'",
      "select n from t where s = 'a' order by s, _key desc limit 1",
      'select distinct s from t where n < 5 order by s limit 2',
      'select n from t where n < 50 and n % 7 = 6 order by n limit 2',
      "select count(*) from t where s = 'a'",
      'select count(distinct s) from t where n < 5',
      'select count(null) from t where n < 5',
      'select count(*) filter (where n > 2) from t where n < 5',
      'select count(*) over () from t where n < 5',
      'select count(*) from t where n < 5 limit 0',
      'select count(*) from (select n from t where n < 5 limit 9) few where n > 2',
      'select count(*) from (select n from t where n < 5) few, generate_series(1, 2)',
      "select count(n) from (select n from t where s = 'b') few",
      'select exists(select from t where n = 1) where false',
    ]) {
      expect(await compare(text), text).to.equal(false);
    }
    const pins = new Pins();
    const { isDirect } = await outcomeOf(viaNode, { text: "select n from t where _key = 'k1'" }, { pins });
    pins.close();
    expect(isDirect).to.equal(false);
  });

  it('include the counts, tests and negations that ORMs write', async () => {
    for (const [text, ...parameters] of [
      ['select count(*) as "__count" from t where n < 5 and 1=1'],
      ["select count(n) from t where s = 'b'"],
      ['select count(*) from (select n from t where (n < $1 and 1=1) offset $2) sub', '5', '1'],
      ["select exists(select 1 from t where s = 'a')"],
      ["select exists(select * from t where _key = 'missing')"],
      ["select 1 as a, 'x', null from t where s = 'a' limit 1"],
      ["select 2 as a, 'y', null from t where s = 'a' limit 1"],
      ['select n from t where n < 5 and not (n = 2 and n is not null)'],
      ['select n from t where n < 5 and (n = 1 or 1 = 1)'],
      ['select n from t where n < 5 and (n = 1 or 1 = 0)'],
      ['select n from t where n < 5 and n not in (1, 3)'],
      ['select n from t where n < 5 and n not in (1, null)'],
      ["select n from t where s = 'b' and n <> all($1)", '{}'],
    ]) {
      expect(await compare(text!, { parameters }), text).to.equal(true);
    }
  });

  it('read and print times in any zone, also where its clocks change', async () => {
    const topic = await open('zoned', [['n']], { types: { at: 'time', day: 'time' } });
    const times = ['2026-03-29T00:59:59.999999', '2026-03-29T01:00:00', '2026-03-29T01:30:00', '1900-06-01T00:00:00'];
    for (const at of [...times, '2026-10-25T00:30:00', '2026-10-25T01:30:00']) {
      topic.write(at, JSON.stringify({ n: 1, at: `${at}Z`, day: at.slice(0, 10) }));
    }
    for (const timezone of [...zones, 'GMT+03:00']) {
      for (const where of [
        'true',
        "at in ('2026-03-29 02:30:00', '2026-10-25 02:30:00')",
        "at >= timestamp '2026-03-29 03:00:00+09'",
        "at = '2026-10-25 02:30:00.000 +02:00' and day = '2026-10-25 +02'",
        "day < timestamptz '1900-06-01 00:00:00Z' or at < date '2026-03-29'",
      ]) {
        const text = `select * from zoned where n = 1 and (${where})`;
        expect(await compare(text, { settings: { timezone } }), `${where} in ${timezone}`).to.equal(true);
      }
    }
  });

  it('wait for nothing if a key or an index alone gives the rows, in whatever way those are written', async () => {
    const topic = await open(
      'newest',
      [
        ['who', 'at'],
        ['n', 'who'],
      ],
      { types: { at: 'time' } },
    );
    const write = (key: string, members: string, seconds: string): void => {
      topic.write(key, `{${members},"at":"2026-01-01T00:00:${seconds}Z"}`);
    };
    const isAtOnce = async (rest: string): Promise<boolean> => {
      const text = `select * from newest where ${rest}`;
      expect(await compare(text), text).to.equal(true);
      return sql.runAtOnce(viaNode, { text }, { signal }) !== undefined;
    };
    const spellings = ['"n":1.50', '"n":2,"n":3', '"\\u006e":4', '"n" : 5e0', '"n":null', '"s":"a\\nb"', '"s":"😀"'];
    for (const [i, spelling] of spellings.entries()) write(`k${i}`, `"who":"é",${spelling}`, `1${i}`);
    write('other', '"who":"éa","n":1.5', '30');
    for (const i of spellings.keys()) expect(await isAtOnce(`_key = 'k${i}'`)).to.equal(true);
    for (const rest of ['desc limit 1', 'limit 2 offset 1', 'desc, n limit 3', 'desc limit 20']) {
      expect(await isAtOnce(`who = 'é' order by at ${rest}`), rest).to.equal(true);
    }
    expect(await isAtOnce('n = 1.500 order by who desc limit 5')).to.equal(true);
    expect(await isAtOnce("who = 'nobody' order by at desc limit 5")).to.equal(true);
    for (const seconds of ['16', '16.0000001']) {
      write('tie', '"who":"é"', seconds);
      expect(await isAtOnce("who = 'é' order by at desc, _key limit 1")).to.equal(false);
    }
    topic.write('tie', '{"who":"é"}');
    expect(await isAtOnce("who = 'é' order by at desc limit 1")).to.equal(false);
  });

  it('need a batch only from the first unusual row on, also in Avro, in a view and in binary form', async () => {
    const server = await scriptedRegistry();
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const fields = Object.entries({ g: 'int', n: 'int', s: 'string' }).map(([name, type]) => ({ name, type }));
    const schema = JSON.stringify({ type: 'record', name: 'R', fields });
    server.answers['schemas/ids/1'] = registered(schema);
    const avro = (json: string) => Buffer.concat([Buffer.of(0, 0, 0, 0, 1), avroCodec(schema, []).write(json)]);
    const batched = new TurnCounter(0);
    batched.count(BatchWriter.prototype, 'addDecoded');
    try {
      for (const [name, encode] of Object.entries({ avro, spaced: (json: string) => ` ${json}\n` })) {
        const topic = await open(name, [['g', 'n']], { registry });
        // Rows that come before their schema are indexed and typed once more, which takes a batch.
        await topic.table.format.value.prepare?.(avro('{"g":1,"n":1,"s":""}').toString('latin1'));
        const view = new NamedView({ name: `${name}_v`, where: '{"n":{"$gt":0}}', fields: ['n', 's'], relations: [] });
        topic.table.views = new Map([[`${name}_v`, view]]);
        topics.set(`${name}_v`, topic);
        for (const [n, s] of ['long', 'é😀', '', 'a\nb', 'z'].entries()) {
          topic.write(`é${n}`, encode(JSON.stringify({ g: 1, n, s })));
        }
        for (const [rest, expected] of [
          [`${name} where _key = 'é1'`, 0],
          [`${name} where g = 1 and n < 3 order by n`, 0],
          [`${name} where g = 1 order by n limit 3`, 0],
          [`${name} where g = 1 order by n limit 5`, 2],
          [`${name}_v where _key in ('é0', 'é1', 'é3') order by n`, 1],
        ] as const) {
          const text = `select * from ${rest}`;
          const wireOf = async (client: SqlClient): Promise<Buffer> => {
            const { seen } = await outcomeOf(client, { text, binary: [true] });
            return dataRows(seen.rows!, seen.columns!, [true]);
          };
          const theirs = await wireOf(viaDuck);
          expect(await compare(text), text).to.equal(true);
          batched.steps = 0;
          expect(await wireOf(viaNode), text).to.deep.equal(theirs);
          expect(batched.steps, text).to.equal(expected);
        }
      }
    } finally {
      batched.stop();
      await registry.stop();
      await server.stop();
    }
  });

  it('cut UUIDs, dates and doubles too, and use an index alone once a late schema has arrived', async () => {
    const id = { type: 'string', logicalType: 'uuid' };
    const types = { n: 'int', id, day: { type: 'int', logicalType: 'date' }, x: 'double' };
    const fields = Object.entries(types).map(([name, type]) => ({ name, type }));
    const schema = JSON.stringify({ type: 'record', name: 'R', fields });
    const server = await scriptedRegistry({ 'schemas/ids/1': registered(schema), 'schemas/ids/2': registered(schema) });
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const batched = new TurnCounter(0);
    batched.count(BatchWriter.prototype, 'addDecoded');
    try {
      const late = await open('late', [], { registry });
      const typed = await open('typed', [['n']], { types: { id: 'uuid', day: 'time' } });
      // The first schema is missing during the build of the index, and the second at a write.
      for (const n of [1, 2]) {
        const row = JSON.stringify({ n, id: `ABCDEF0${n}-0000-4000-8000-00000000000a`, day: '1969-12-31', x: -n / 2 });
        typed.write(`k${n}`, row);
        late.write(`k${n}`, Buffer.concat([Buffer.of(0, 0, 0, 0, n), avroCodec(schema, []).write(row)]));
        await until(() => late.table.store.rows!.idEnd === n);
        late.table.indexes!.set([['n']]);
        await until(() => late.table.indexes!.all[0]!.isBuilt);
        for (const name of ['typed', 'late']) {
          const text = `select * from ${name} order by n desc limit 5`;
          expect(await compare(text), text).to.equal(true);
          await until(async () => (await compare(text)) && sql.runAtOnce(viaNode, { text }, { signal }) !== undefined);
          batched.steps = 0;
          expect(await rowsOf(text)).to.have.length(n);
          expect(batched.steps, text).to.equal(0);
        }
      }
    } finally {
      batched.stop();
      await registry.stop();
      await server.stop();
    }
  });

  it('leave copies, live results and watches as they are while they index the rows of a late schema', async () => {
    const schema = { type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }] };
    const server = await scriptedRegistry({ 'schemas/ids/1': registered(schema) });
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    const pins = new Pins();
    try {
      const topic = await open('early', [['n']], { registry });
      const { store, indexes } = topic.table;
      for (let n = 0; n < 50; n += 1) topic.write(`k${n}`, Buffer.of(0, 0, 0, 0, 1, 2 * n));
      await until(() => store.rows!.idEnd === 50);
      const text = 'select count(*), sum(n) from early';
      const pinned = async () => (await outcomeOf(viaDuck, { text }, { pins })).seen.rows;
      expect(await pinned()).to.deep.equal([['50', '1225']]);
      const watched: string[] = [];
      store.listeners.add({ changed: (key) => void watched.push(`${key}`) });
      const live = await apiOf('early').queries.live(new LiveResults({ clock: systemClock, logger: silentLogger }), {
        query: parseQuery({ group: '{"by":[],"values":{"sum":{"$sum":"n"}}}' }),
        consistency: linearizable,
        options: { lengthMax: 1e6, showsKeys: true },
        onNews: () => {},
      });
      const nextSum = () =>
        until(() => {
          const outcome = live.take();
          return typeof outcome === 'object' && outcome.page?.groups?.[0];
        });
      expect(await nextSum()).to.equal('{"sum":1225}');
      // Only after a first change does the live result follow the events of rows.
      topic.write('first', Buffer.of(0, 0, 0, 0, 1, 2));
      expect(await nextSum()).to.equal('{"sum":1226}');
      const isClean = () => indexes!.all[0]!.isBuilt && [...indexes!.all[0]!.doubtfulIds()].length === 0;
      expect(isClean()).to.equal(false);
      expect(await compare('select n from early where n = 7')).to.equal(true);
      await until(isClean);
      topic.write('last', Buffer.of(0, 0, 0, 0, 1, 2));
      expect(await nextSum()).to.equal('{"sum":1227}');
      live.close();
      expect(await rowsOf(text)).to.deep.equal([['52', '1227']]);
      expect(await pinned()).to.deep.equal([['50', '1225']]);
      expect(watched).to.deep.equal(['first', 'last']);
    } finally {
      pins.close();
      await registry.stop();
      await server.stop();
    }
  });

  it('take a literal for a parameter only where it is one, and keep a plan for its zone and types', async () => {
    for (const [text, isDirect, more] of [
      ['select n, _key from t where n in (9, 10) order by 1', true],
      ['select n, _key from t where n in (9, 10) order by 2', true],
      ['select n, _key from t where n in (9, 10) order by 3', false],
      ['select n from t where n = 5', true],
      ['select n from t where n = 5000000000', true],
      ['select n from t where n = 5.0', true],
      ['select n from t where n = - 5', true],
      ["select n from t where n = '5'", true],
      ["select n from t where n = '5000000000'", false],
      ["select n from t where n = 'five'", false],
      ['select n from t where n!=5 and n < 3', true],
      ['select n from t where n!=-5 and n < 3', false],
      ["select /* é 1 */ n from t where _key = 'k'\n'1'", true],
      ["select /* é 1 */ n from t where _key = 'k2'", true],
      ["select /* é 1 */ n from t where _key = 'k3'", true],
      ["select n from t where _key = E'k\\x31'", true],
      ['select n from t where n < 5 order by n limit 2', true],
      ['select n from t where n < 5 order by n limit -2', false],
      ["select n from t where n = 1 and at < '2026-01-02'", true],
      ["select n from t where n = 1 and at < 'today'", false],
      ["select n from t where n = 1 and at < '2026-02-30'", false],
      ["select n from t where n = 1 and at = '2026-01-01'", true, { settings: { timezone: 'Asia/Tokyo' } }],
      ['select at from t where n = 1', true],
      ['select at from t where n = 1', true, { settings: { timezone: 'Asia/Tokyo' } }],
      ['select n from t where n = $1', true, { parameters: [Buffer.of(0, 7)], parameterTypes: [21] }],
      ['select n from t where n = $1', false, { parameters: [Buffer.of(0, 7)], parameterTypes: [23] }],
      ['select n from t where n = $1', false, { parameters: [] }],
      [
        'select n from t where n = any($1)',
        true,
        { parameters: [Buffer.from('00000001000000000000001700000001000000010000000400000007', 'hex')] },
      ],
      ['select n from t where _key = $1', true, { parameters: ['k7'], parameterTypes: [1043] }],
      [
        'select n from t where n = 1 and at = $1',
        true,
        { parameters: [binaryForms.get(1184)!('2026-01-01 00:00:00+00')] },
      ],
      ['select nothing from t where n = 1', false],
      ['select n from t where n in (-0.0, 1.0, 10.00, 100) order by n', true],
      ['select n from t where n = -2147483648 or n = -9223372036854775808', true],
      ["select n from t where n < 3 and s = $$a$$ -- it's 1", true],
      ['select s from t where n < 3 order by s fetch first 1 row with ties', false],
      ['/* /* old */ explain */ select n from t where n = 1', true],
      ['-- \u2028explain\nselect n from t where n = 1', true],
    ] as [string, boolean, Partial<Statement>?][]) {
      expect(await compare(text, more), text).to.equal(isDirect);
    }
  });

  it('print the types of a schema and of records, and give the same notices', async () => {
    const fields = [
      { field: 'n', type: 'int64' },
      { field: 'f', type: 'double' },
      { field: 'b', type: 'bytes' },
      { field: 'id', type: 'string', name: 'io.debezium.data.Uuid' },
      { field: 'day', type: 'int32', name: 'io.debezium.time.Date' },
      { field: 'made', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
      { field: 'opens', type: 'int64', name: 'io.debezium.time.MicroTime' },
      { field: 'zip', type: 'string' },
    ];
    const typed = await open('typed', [['n'], ['day']], { value: 'connect' });
    const id = 'AB0E8400-e29b-41d4-a716-446655440000';
    const row = { n: 1, f: 0.1, b: 'AAE=', id, day: 20_000, made: 1_700_000_000_000_100, opens: 36e9, zip: '12' };
    typed.write('{"id":1}', wrapped(fields, JSON.stringify(row)));
    const records = await open('records', [['n']], { table: { records: { sinceMs: undefined, bytesMax: undefined } } });
    records.write('k', '{"n":1}');
    for (const text of [
      'select * from typed where n = 1',
      `select n from typed where day = '2024-10-04' and id = '${id.toLowerCase()}' and zip > '1' order by made limit 1`,
      "select n from typed where _key = '1'",
      `select n from typed where _key = '{"id":1}'`,
      'select * from records where n = 1 order by _timestamp desc limit 1',
    ]) {
      expect(await compare(text), text).to.equal(true);
    }
    typed.write('bad', '{');
    expect(await compare('select * from typed where n = 1')).to.equal(false);
  });

  it('find and print numbers in all spellings, and no expired row', async () => {
    const topic = await open('spelled', [['n']], { types: { n: 'decimal', tiny: 'decimal' } });
    const spellings = ['0e5', '-0.0e-2', '-0.0', '0.5e1', '5.00', '"005"', '1E+2', '100', '1e30'];
    for (const [i, n] of spellings.entries()) topic.write(`k${i}`, `{"n":${n},"tiny":1e-30}`);
    topic.write('gone', '{"n":5}', 0, topic.nowMs - 3_600_000);
    for (const where of ['n in (0, 5, 100.0)', 'n > 5', 'n <> 0 and n < 6', "_key in ('gone', 'k1')"]) {
      expect(await compare(`select * from spelled where ${where} order by n, _key`), where).to.equal(true);
    }
  });

  it('leave to DuckDB what would take the node much memory or time', async () => {
    const topic = await open('large', []);
    topic.write('k', JSON.stringify({ s: 'x'.repeat(500_000) }));
    const isDirect = async (text: string, ...parameters: string[]) =>
      (await outcomeOf(viaNode, { text, parameters })).isDirect;
    expect(await isDirect("select s, s from large where _key = 'k'")).to.equal(true);
    expect(await isDirect(`select ${Array(10).fill('s')} from large where _key = 'k'`)).to.equal(false);
    const list = `{${[...Array(1_000).keys()]}}`;
    expect(await isDirect('select n from t where n = any($1) and n < 900', list)).to.equal(true);
    const repeated = Array(5).fill('_version = any($1)').join(' or ');
    expect(await isDirect(`select n from t where n < 9 and (${repeated})`, list)).to.equal(false);
  });

  it('give way to the log if memory drops records during the analysis, as EXPLAIN says', async () => {
    const topic = await open('cut', [['n']], { table: { records: { sinceMs: undefined, bytesMax: 2 ** 20 } } });
    const write = (n: number): void => {
      topic.nowMs += 1_000;
      topic.write('k', JSON.stringify({ n, pad: 'x'.repeat(10_000) }));
    };
    Object.assign(topic.table, { openLog: () => ({}) });
    write(0);
    let isFilled = false;
    const filling: SqlClient = {
      ...viaNode,
      async table(name) {
        for (let n = 1; !isFilled && n < 200; n += 1) write(n);
        isFilled = true;
        await until(() => topic.table.completeSince !== 'beginning');
        return apiOf(name);
      },
    };
    const { seen } = await outcomeOf(filling, { text: 'select n from cut where n = 0' });
    expect(messagesOf(seen.notices!).join()).to.include('lacks records from before');
    const wayOf = async (rest: string, mode = 'log') => {
      const statement = { text: `explain select n from cut ${rest}`, ownSettings: { 'bitacora.records': mode } };
      return (await outcomeOf(viaNode, statement)).seen.rows!.slice(0, 2).join('\n');
    };
    expect(await wayOf('')).to.match(/^Way: DuckDB, on the log of "cut"\nWhy: "cut": Memory has all records only from/);
    expect(await wayOf('where _timestamp > $1')).to.include('on the log');
    expect(await wayOf('order by _timestamp desc limit 1')).to.include('if it has enough of the newest matches');
    expect(await wayOf(`where _timestamp >= '${new Date(topic.nowMs).toISOString()}'`)).to.include('on a copy');
    expect(await wayOf('', 'memory')).to.include('on a copy');
  });

  it('notice a wide value that only DuckDB has seen before it was replaced', async () => {
    const topic = await open('w', []);
    topic.write('k', '{"n":1}');
    expect(await compare("select n from w where _key = 'k'")).to.equal(true);
    topic.write('k', '{"n":5000000000}');
    await rowsOf('select count(*) from w');
    topic.write('k', '{"n":1}');
    expect(await compare("select n from w where _key = 'k'")).to.equal(true);
  });

  it('withhold their rows once the rights have changed', async () => {
    const result = await sql.run(viaNode, { text: 'select n from t where n = 5' }, { signal });
    prefix = 'a';
    const outcome = await result.next().catch(String);
    prefix = '';
    expect(outcome).to.include('access_denied');
  });

  it('are explained, as other statements are', async () => {
    expect((await rowsOf('explain (costs off) select s from t where n = $1', '3'))!.flat()).to.deep.equal([
      'Way: the node, by the index on n',
      'Why: The statement selects columns of a few rows of one table.',
      'Table "t"',
      '  Columns: "n", "s"',
      '  Condition: "n" = $1',
    ]);
    expect(
      (await rowsOf('/* a */ EXPLAIN VERBOSE select sum(n) from t where n > 1 or s is null'))!.flat(),
    ).to.deep.equal([
      'Way: DuckDB, on a copy',
      'Why: The statement does more than select, compare and sort columns.',
      'Table "t"',
      '  Columns: "n", "s"',
      '  Condition: ("n" > 1 OR "s" IS NULL)',
    ]);
    expect((await rowsOf('explain select now()'))![0]).to.deep.equal(['Way: PostgreSQL, in the SQL process']);
    const faultOf = async (text: string) => (await outcomeOf(viaNode, { text })).seen.fault;
    expect(await faultOf('explain analyze select 1')).to.include({ state: '0A000' });
    expect(await faultOf('explain (format json) select 1')).to.include({ state: '0A000' });
    expect(await faultOf('explain delete from t')).to.include({ state: '25006' });
    expect(await faultOf('explain select nothing from t')).to.include({ state: '42703', position: 16 });
  });

  it('go on after the process has ended, until a write brings a wider value or a new field', async () => {
    const topic = await open('idle', []);
    const lookUp = async (key: string) => {
      const [parsed] = await sql.split(viaNode, ` select * from idle where _key = '${key}';`, signal);
      return (await rowsOf(parsed!.text))![0]!.slice(0, -4);
    };
    const pool = async () => [
      await sql.split(viaNode, 'DISCARD ALL', signal),
      await sql.setting(viaNode, 'timezone', 'utc', signal),
      await rowsOf('select 1'),
      await rowsOf('select 2'),
    ];
    topic.write('a', '{"n":1.5}');
    const answers = [await lookUp('a'), await pool()];
    await clock.pass(idleMs);
    await until(() => sqlProcessesOf(process.pid).length === 0);
    topic.write('other', '{"n":2}');
    expect([await lookUp('a'), await pool()]).to.deep.equal(answers);
    expect([await lookUp('other'), await rowsOf('select 2')]).to.deep.equal([['2.0'], [['2']]]);
    expect(sqlProcessesOf(process.pid)).to.deep.equal([]);
    topic.write('other', '{"n":2.25}');
    expect(await lookUp('a')).to.deep.equal(['1.50']);
    topic.write('other', '{"n":2,"fresh":true}');
    expect(await lookUp('a')).to.deep.equal(['1.50', null]);
  });
});
