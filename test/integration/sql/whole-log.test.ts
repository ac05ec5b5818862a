import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { deferred } from '../../../src/runtime/promises.ts';
import { int32, lengthPrefixed, long } from '../../support/avro/avro-bytes.ts';
import { McpClient } from '../../support/clients/mcp.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { type OwnKafka, ownKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, keepsOldRecords, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile, linesOf, tokenOf } from '../../support/nodes/access-file.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { exploreInProcess, type RunningExplorer } from '../../support/nodes/explored.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { until } from '../../support/until.ts';

interface PgClient {
  readonly processID: number;
  readonly secretKey: number;
  connect(): Promise<void>;
  end(): Promise<void>;
  on(event: 'notice', listener: (notice: { message: string }) => void): void;
  query(query: object): Promise<{ rows: (string | null)[][] }>;
}

interface PgConnection {
  parse(statement: { text: string }): void;
  describe(target: { type: 'S' }): void;
  bind(portal: object): void;
  execute(portal: object): void;
  sync(): void;
}

const pg: { Client: new (options: object) => PgClient } = createRequire(import.meta.url)('pg');
const rights = {
  ana: ['read', 'sql', 'history'],
  leaver: ['read', 'sql', 'history'],
  reader: ['read', 'sql'],
  narrow: ['read', 'sql', 'history:events/eu:'],
  eu: ['read:events/eu:', 'sql', 'history'],
};
const count = 3_000;
const minuteMs = 60_000;
const firstMs = Math.floor(Date.now() / minuteMs - 3 * count - 60) * minuteMs;
const at = (i: number): string => new Date(firstMs + i * minuteMs).toISOString();

/** Each record is a minute later than the one before, but every 50th is a day late. Only old records are odd. */
function recordOf(i: number) {
  const value = {
    id: i,
    n: i === 700 ? 2.5 : i === 900 ? 5_000_000_000 : i % 11 === 0 ? null : i % 17,
    level: ['info', 'warn', 'error'][i % 3],
    customer: `c${i % 7}`,
    ok: i % 5 === 0 ? undefined : i % 2 === 0,
    code: i === 1_200 ? 'none' : i % 13,
    old: i >= 1_000 && i < 1_010 ? i : undefined,
    sent: i % 10 === 0 ? '' : at(i),
    pad: 'x'.repeat(1_000),
  };
  const minute = i % 50 === 49 && i > 1_440 ? i - 1_440 : i;
  const timestamp = String(firstMs + minute * minuteMs);
  return { key: `${i % 4 === 0 ? 'eu' : 'us'}:${i}`, value: JSON.stringify(value), partition: i % 3, timestamp };
}

/** Runs a statement as pgx and asyncpg do, which ask for its columns before they bind it. */
function describedRows(client: PgClient, text: string): Promise<string[][]> {
  const rows: string[][] = [];
  return new Promise((resolve, reject) => {
    void client.query({
      submit(connection: PgConnection) {
        connection.parse({ text });
        connection.describe({ type: 'S' });
        connection.bind({});
        connection.execute({});
        connection.sync();
      },
      handleRowDescription() {},
      handleDataRow: ({ fields }: { fields: string[] }) => rows.push(fields),
      handleCommandComplete() {},
      handleReadyForQuery: () => resolve(rows),
      handleError: reject,
    });
  });
}

function shownError(error: { code: string; message: string; hint: string }): string {
  return `${error.code} ${error.message} ${error.hint}`;
}

describe('SQL over the whole log', function () {
  this.timeout(60_000);
  const folder = mkdtempSync(join(tmpdir(), 'bitacora-whole-log-'));
  const clients: PgClient[] = [];
  let kafka: OwnKafka;
  let access: AccessFile;
  let node: InProcessNode;
  let port: number;

  async function session(user: string, mode?: string, login = { port, password: tokenOf(user) }) {
    const options = mode && `-c bitacora.records=${mode}`;
    const client = new pg.Client({ host: '127.0.0.1', user, ...login, options });
    const notices: string[] = [];
    client.on('notice', ({ message }) => notices.push(message));
    await client.connect();
    clients.push(client);
    const types = { getTypeParser: () => (text: string) => text };
    const rows = async (text: string, values?: unknown[]) =>
      (await client.query({ text, values, rowMode: 'array', types })).rows;
    const failure = (text: string) => rows(text).then(String, shownError);
    return { client, rows, failure, notices };
  }

  /**
   * Keeps the node from fetching the log until `release`. `isReading` resolves when a read waits for that, so the
   * statement must name a column that no kept read has.
   */
  function holdLog() {
    const limits = node.openTables.logLimits!;
    const { isLagging } = limits.options;
    const reading = deferred();
    limits.restUntilMs = Number.POSITIVE_INFINITY;
    Object.assign(limits.options, { isLagging: () => void reading.resolve() });
    const release = (): void => {
      limits.restUntilMs = 0;
      Object.assign(limits.options, { isLagging });
    };
    return { isReading: reading.promise, release };
  }

  async function fill(topic: string, total: number): Promise<void> {
    await createTopic(kafka, topic, { partitions: 3, config: keepsOldRecords });
    for (let first = 0; first < total; first += 1_500) {
      const records = Array.from({ length: 1_500 }, (_, i) => recordOf(first + i));
      await produceRaw(kafka, topic, records);
    }
  }

  before(async function () {
    kafka = await ownKafka(this);
    await Promise.all([
      fill('whole', count),
      fill('events', count),
      fill('moving', count / 2),
      fill('huge', 3 * count),
    ]);
    await createTopic(kafka, 'customers', { config: { 'cleanup.policy': 'compact' } });
    const customers = [0, 1, 2, 3].map((i) => ({
      key: `c${i}`,
      value: `{"name":"N${i}"}`,
      timestamp: String(firstMs),
    }));
    await produceRaw(kafka, 'customers', customers);
    access = new AccessFile(rights);
    const small = { rows: 'records', memoryMax: '1MiB', types: { sent: 'time' } };
    const tables = {
      whole: { ...small, memoryMax: '32MiB' },
      events: small,
      moving: small,
      huge: small,
      customers: {},
    };
    const views = {
      errors: { table: 'events', where: { level: 'error' }, fields: ['id'] },
      ids: { table: 'events', fields: ['id'], log: true },
    };
    writeFileSync(join(folder, 'tables.yaml'), JSON.stringify({ tables, views }));
    port = await freePort();
    node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: join(folder, 'tables.yaml'),
      ACCESS_FILE: access.path,
      BITACORA_SQL_PORT: String(port),
      BITACORA_LOG_BYTES_MAX: '6MiB',
    });
    node.token = tokenOf('ana');
    await node.ready();
  });

  after(async () => {
    await Promise.all(clients.map((client) => client.end()));
    await node?.end();
    await kafka?.stop();
    access?.remove();
    rmSync(folder, { recursive: true });
  });

  /** Runs each statement with `T` as a table that memory holds whole, and as one that needs the log. */
  async function compare(statements: readonly string[]): Promise<void> {
    const { rows, notices } = await session('ana', 'complete');
    for (const text of statements) {
      const expected = await rows(text.replace(/\bT\b/g, 'whole'));
      expect(await rows(text.replace(/\bT\b/g, 'events')), text).to.deep.equal(expected);
    }
    expect(notices.join()).to.not.include('lacks records');
  }

  it('gives the results of a table that holds everything', () =>
    compare([
      `select count(*) from T where _timestamp >= '${at(100)}' and _timestamp < '${at(160)}'`,
      `select sum(old) from T where _timestamp between '${at(990)}' and '${at(1_005)}'`,
      'select sum(n / 2), pg_typeof(min(n)), count(distinct code::text) from T',
      'select id, _key, _record_key from T order by _timestamp desc nulls last, id limit 3',
      'select id from T where id < 20 order by _timestamp desc nulls last limit 3',
      `select count(*), count(name), sum(b.id) from T a left join T b on b.id = a.id + 1 and not b.ok
        left join customers c on c._key = a.customer where a.level in ('error', 'warn')`,
    ]));

  it('reads only the partitions and offsets that can match', async () => {
    await compare([
      'select sum(id) from T where _partition in (0, 2) and 10 < _offset and _offset <= 20',
      'select sum(id) from T where _offset = 5 or id = 700',
      'select sum(id) from T where _partition <> 1 and not _offset >= 9 and _offset not in (2, 3)',
      'select sum(a.id + b.id) from T a join T b on b.id = a.id + 1 where a._partition = 0 and b._offset < 5',
    ]);
    // All of this table exceeds the limit on bytes.
    const { rows } = await session('ana', 'complete');
    expect(await rows('select count(*) from huge where _partition = 1')).to.deep.equal([[`${count}`]]);
    expect(await rows('select count(*) from huge where _offset < $1', [10])).to.deep.equal([['30']]);
  });

  it('gives those results for further and for generated statements [release]', async () => {
    const random = new Random(testSeed);
    const test = (t: string): string =>
      random.pick([
        `${t}.n ${random.pick(['=', '<>', '<', '>='])} ${random.pick(['3', '2.5', '16'])}`,
        `${t}.level in ('error', 'warn')`,
        `${t}.n not in (1, 2)`,
        `${t}.n = any('{1,2,null}')`,
        `${t}.n is null`,
        `not ${t}.ok`,
        `${t}._timestamp >= '${at(random.below(count))}'`,
        `${t}._timestamp < '${at(random.below(count))}'`,
      ]);
    const where = (t: string): string => `(${test(t)} ${random.pick(['and', 'or'])} ${test(t)})`;
    const forms = [
      () => `select level, count(*), sum(n)::float8 from T a where ${where('a')} group by 1 order by 1`,
      () => `select id from T a where ${where('a')} order by n ${random.pick(['asc', 'desc'])}, id limit 7 offset 2`,
      () =>
        `select count(*), sum(b.id) from T a left join T b on b.id = a.id + 1 and ${where('b')} where ${where('a')}`,
      () =>
        `select name, count(*) from T a join customers c on c._key = customer where ${where('a')} group by 1 order by 1`,
    ];
    await compare([
      'select count(*) from T',
      `select count(*) from T where _timestamp < '${at(1_500)}'::date`,
      'select code::text, count(*) from T group by 1 order by 1',
      'select distinct customer from T order by 1 limit 5',
      'select count(*) from (select id from T where n = 3 limit 100) s',
      `select to_jsonb(a) - 'pad' from T a where id = 1001`,
      'select count(*), count(a.id), count(b.id) from (select id from T where n = 3) a full join T b on b.id = a.id + 1 and b.ok',
      'select count(*) from customers c left join (select customer, ok from T where id < 3) a on customer = c._key where ok is null',
      `select level, count(*) from T where _timestamp > '0001-01-01' group by rollup (1) having level is null`,
      'select name, id from customers c, lateral (select id from T where customer = c._key order by id limit 1) a order by 1',
      ...Array.from({ length: 8 }, (_, i) => forms[i % forms.length]!()),
    ]);
  });

  it('has one now() in the read and in the statement', async () => {
    const { rows } = await session('ana', 'complete');
    const oldest = `'${at(0)}'::timestamptz + (now() - statement_timestamp())`;
    const isEven = `(extract(milliseconds from now())::int % 2)`;
    expect(await rows(`select count(*) from events where _timestamp >= ${oldest}`)).to.deep.equal([[`${count}`]]);
    for (let i = 0; i < testCount(10); i += 1) {
      expect(await rows(`select id - ${isEven} from events where id = ${isEven}`)).to.deep.equal([['0']]);
    }
  });

  it('reads only memory if the session asks, and shows no other session what it has read', async () => {
    expect(await (await session('ana')).rows('show bitacora.records')).to.deep.equal([['complete']]);
    const { rows, failure, notices } = await session('ana', 'memory');
    expect(await rows('show bitacora.records')).to.deep.equal([['memory']]);
    expect(Number(await rows('select count(*) from events'))).to.be.within(1, count / 2);
    expect(notices.join()).to.include('"events" lacks records');
    await rows(`set bitacora.records = 'log'`);
    expect(await rows('select count(old) from events')).to.deep.equal([['10']]);
    expect(await failure('select olde from events')).to.match(/^42703 .*"events.old"/);
    await rows('reset bitacora.records');
    expect(await failure('select (null::events).old')).to.match(/^42703/);
    expect(await failure('select old from events')).to.match(/^42703/);
    expect(await failure(`set bitacora.records = 'all'`)).to.match(/^0A000 .*'complete'/);
  });

  it('reads the log by default at every door, and asks for the rights', async () => {
    const login = { port: await freePort(), password: tokenOf('ana') };
    const own = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      CONFIG_FILE: join(folder, 'tables.yaml'),
      ACCESS_FILE: access.path,
      BITACORA_SQL_PORT: String(login.port),
    });
    const sql = 'select count(*) from events';
    const overHttp = async (user: string): Promise<string> => {
      own.token = tokenOf(user);
      return (await own.fetch('/rpc/sql', { method: 'POST', body: sql })).text();
    };
    try {
      own.token = login.password;
      await own.ready();
      expect(await overHttp('ana')).to.include(`[${count}]`);
      expect(await overHttp('reader'))
        .to.include('access_denied')
        .and.include('BITACORA_SQL_RECORDS');
      expect((await new McpClient(own, login.password).call('sql', { sql })).data.rows).to.deep.equal([[count]]);
      const { client, rows } = await session('ana', undefined, login);
      await rows(`set bitacora.records = 'memory'`);
      expect(Number(await rows(sql))).to.be.within(1, count / 2);
      await rows('discard all');
      expect(Number(await rows(sql))).to.equal(count);
      await client.end();
    } finally {
      await own.end();
    }
  });

  it('warns or fails beyond the limit on bytes, which a LIMIT and a late bound stay within', async () => {
    const { rows, failure, notices } = await session('ana', 'log');
    expect(Number(await rows('select count(*) from huge'))).to.be.within(1, count);
    expect(notices[0]).to.match(/only the records in memory.* _timestamp.* BITACORA_LOG_BYTES_MAX/);
    await rows(`set bitacora.records = 'complete'`);
    expect(await failure('select count(*) from huge')).to.match(/^54000 .* BITACORA_LOG_BYTES_MAX/);
    expect(await rows(`select id from huge where level = 'warn' limit 5`)).to.have.length(5);
    const late = `select count(*) from huge where _timestamp >= '${at(7_000)}' and id % 50 <> 49`;
    expect(await rows(late)).to.deep.equal([['1960']]);
  });

  it('ends all reads of a REPEATABLE READ transaction at the same offsets', async () => {
    const { rows } = await session('ana', 'complete');
    await rows(`set bitacora.consistency = 'linearizable'`);
    await rows('begin isolation level repeatable read');
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count / 2}`]]);
    await produceRaw(kafka, 'moving', [recordOf(count)]);
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count / 2}`]]);
    await rows('commit');
    expect(await rows('select count(*) from moving')).to.deep.equal([[`${count / 2 + 1}`]]);
  });

  it('needs the right to the history of all that the token may read, and refuses a view', async () => {
    for (const user of ['reader', 'narrow']) {
      const { rows, failure } = await session(user, 'log');
      expect(await failure('select count(*) from events')).to.match(/^42501 .* history/);
      expect(await failure('select old from events')).to.match(/^42703/);
      expect(await rows(`select count(*) from events where _timestamp >= '${at(count - 10)}'`)).to.deep.equal([['9']]);
    }
    expect(await (await session('ana', 'log')).failure('select count(*) from errors')).to.include('not of a view');
    expect(await (await session('ana', 'log')).failure('select count(*) from ids')).to.include('not of a view');
    const { rows } = await session('eu', 'complete');
    expect(await rows('select count(*), max(left(_record_key, 2)) from events')).to.deep.equal([['750', 'eu']]);
  });

  it('answers from memory, with a warning, if an old record of another type fails the statement', async () => {
    const { rows, failure, notices } = await session('ana', 'log');
    expect(await rows('select max(code + 1) from events')).to.deep.equal([['13']]);
    expect(notices[0]).to.match(/only the records in memory. Older records have other types.* json \+ integer/);
    expect(await failure(`select max((case when id = 5 then level else '1' end)::int) from events`)).to.match(/^22P02/);
    await rows(`set bitacora.records = 'complete'`);
    expect(await failure('select max(code + 1) from events')).to.match(/^42883/);
  });

  it('takes an empty time in the log for NULL, also if the statement is prepared', async () => {
    const { client, failure } = await session('ana', 'complete');
    expect(await describedRows(client, 'select count(sent) from events')).to.deep.equal([['2700']]);
    expect(await failure("select count(*) from events where sent <> ''")).to.match(/^22007.*IS NULL/s);
  });

  it('explains a column that only the log has, and foresees a refusal', async () => {
    const { rows, failure } = await session('ana', 'log');
    expect((await rows('explain select old from events')).join()).to.match(/on the log.*"old" does not exist. Older/);
    expect(await failure('explain select old from whole w where w.olde')).to.match(/^42703/);
    const reader = await session('reader', 'log');
    expect(await reader.failure('explain select id from events')).to.match(/^42501/);
    expect(await reader.failure('explain select old from events')).to.match(/^42703/);
  });

  it('lets other statements run while three read the log', async () => {
    const sessions = await Promise.all([1, 2, 3].map(() => session('ana', 'complete')));
    const { isReading, release } = holdLog();
    const counts = sessions.map(({ rows }) => rows('select count(_version) from events'));
    try {
      await isReading;
      await until(async () => (await node.metric('bitacora_sql_open_statements')) === 3);
      expect(await (await session('ana')).rows('select count(*) from customers')).to.deep.equal([['4']]);
    } finally {
      release();
    }
    expect((await Promise.all(counts)).flat(2)).to.deep.equal(sessions.map(() => `${count}`));
  });

  it('frees the place of a read that is canceled', async () => {
    const { client, rows, failure } = await session('ana', 'complete');
    // The node has places for four reads of the log.
    for (let i = 0; i < 4; i += 1) {
      const { isReading, release } = holdLog();
      const outcome = failure('select count(_version) from moving');
      await isReading;
      connect(port, '127.0.0.1').end(Buffer.concat([16, 80_877_102, client.processID, client.secretKey].map(int32)));
      expect(await outcome.finally(release)).to.match(/^57014/);
    }
    expect(await rows('select count(*) from events')).to.deep.equal([[`${count}`]]);
  });

  it('ends a read if the token loses the right to the history meanwhile', async () => {
    const { isReading, release } = holdLog();
    const outcome = (await session('leaver', 'log')).failure('select count(_version) from moving');
    await isReading;
    access.write(linesOf({ ...rights, leaver: rights.reader }));
    node.token = tokenOf('leaver');
    const request = { method: 'POST', body: '{"tables":["events"],"since":"1s"}' };
    await until(async () => (await node.fetch('/rpc/log', request)).status === 403).finally(release);
    expect(await outcome).to.match(/^42501/);
  });

  describe('under explore', () => {
    const id = { name: 'id', type: 'int' };
    const pad = { name: 'pad', type: 'string' };
    const schemaOf = (...fields: object[]) => registered({ type: 'record', name: 'Event', fields });
    const login = { port: 0, password: '' };
    let registry: ScriptedRegistry;
    let explored: RunningExplorer;

    before(async () => {
      registry = await scriptedRegistry({
        'schemas/ids/1': schemaOf(id, pad, { name: 'old', type: 'long' }),
        'schemas/ids/2': schemaOf(id, pad),
      });
      const avro = Array.from({ length: 270 }, (_, i) => {
        const fields = [long(i), lengthPrefixed('x'.repeat(10_000)), ...(i < 10 ? [long(5)] : [])];
        const value = Buffer.concat([Buffer.of(0), int32(i < 10 ? 1 : 2), ...fields]);
        return { value: i === 20 ? value.subarray(0, 9) : value, partition: i % 3, timestamp: recordOf(i).timestamp };
      });
      await createTopic(kafka, 'avro', { partitions: 3, config: keepsOldRecords });
      await produceRaw(kafka, 'avro', avro);
      await createTopic(kafka, 'sliding', { config: keepsOldRecords });
      login.port = await freePort();
      const flags = ['--port', '0', '--sql-port', `${login.port}`, '--schema-registry-url', registry.url];
      const range = ['--since', `whole:${at(100)},moving:1m,sliding:1h`, '--until', `whole:${at(200)}`];
      explored = await exploreInProcess([kafka.brokerList, ...flags, ...range, '--memory-max', '4MiB']);
      login.password = explored.token;
    });

    after(async () => {
      await Promise.all(clients.splice(0).map((client) => client.end()));
      await explored?.stop();
      await registry?.stop();
    });

    it('reads the log by default, within --since and --until', async () => {
      const { rows } = await session('explore', undefined, login);
      await rows('discard all');
      expect(await rows('select count(*) from events where id >= $1', [10])).to.deep.equal([[`${count - 10}`]]);
      expect(await rows('select id from whole limit 101')).to.have.length(101);
      expect(await rows('select count(*) from whole')).to.deep.equal([['102']]);
    });

    it('reuses a read while --since moves on, without the records that it has left behind', async () => {
      const { rows } = await session('explore', undefined, login);
      const value = JSON.stringify({ pad: 'x'.repeat(10_000) });
      // Ten records leave the range in each second.
      const oldestMs = Date.now() - 3_600_000;
      const times = Array.from({ length: 600 }, (_, i) => oldestMs + 100 * i);
      for (let i = 0; i < times.length; i += 50) {
        await produceRaw(
          kafka,
          'sliding',
          times.slice(i, i + 50).map((ms) => ({ value, timestamp: `${ms}` })),
        );
      }
      const left = (): number => times.filter((ms) => ms >= Date.now() - 3_600_000).length;
      const first = Number(await rows('select count(*) from sliding'));
      await until(() => left() < first);
      const most = left();
      expect(Number(await rows('select count(*) from sliding'))).to.be.within(left(), most);
    });

    it('sends the progress of a read before a result in JSON, if the client asks', async () => {
      const ask = (more: string, sql: string) => explored.ask('POST', `/rpc/sql${more}`, { sql });
      const { text } = await ask('?progress=true', 'select max(customer) from events');
      expect(text).to.match(/^(\{"progress":\{"table":"events",.*\n)+\{"columns".*\n\["c6"\]\n\]\}\n$/);
      expect((await ask('', 'select max(level) from events')).json().rows).to.deep.equal([['warn']]);
      expect((await ask('?progress=true&format=csv', 'select 1')).status).to.equal(400);
    });

    it('finds the columns of a table that --since has left empty', async () => {
      const { rows, failure } = await session('explore', 'complete', login);
      expect(await rows('select count(*), max(level) from moving')).to.deep.equal([['0', null]]);
      expect(await failure('select levl from moving')).to.match(/^42703/);
    });

    it('decodes records of an older schema, and counts those that it cannot decode', async () => {
      const { rows, notices } = await session('explore', 'complete', login);
      expect(await rows('select count(*), count(id), sum(old) from avro')).to.deep.equal([['270', '269', '50']]);
      expect(notices.join()).to.include('1 record of "avro" cannot be decoded');
    });

    it('keeps the columns that a client has been told, with a warning or an error if the log has others', async () => {
      const { client, rows, notices } = await session('explore', undefined, login);
      const widened = 'select max(n) from events';
      expect((await client.query({ name: 'named', text: widened })).rows).to.deep.equal([{ max: '5000000000.0' }]);
      expect(await describedRows(client, 'select max(n)::int8 from events')).to.deep.equal([['5000000000']]);
      expect(await describedRows(client, widened).catch(shownError)).to.match(/^0A000 Older records .* cast/);
      await rows(`set bitacora.records = 'log'`);
      expect(await describedRows(client, widened)).to.deep.equal([['16']]);
      expect(notices.join()).to.match(/only the records in memory.* Older records of "events" .* cast/);
    });
  });

  it('answers over three large topics in a command [release]', async () => {
    await Promise.all(['huge2', 'huge3'].map((topic) => fill(topic, 3 * count)));
    const total = (topic: string): string => `(select count(*) from ${topic}) as ${topic}`;
    const script = `select ${['huge', 'huge2', 'huge3', 'events', 'whole', 'customers'].map(total)}`;
    const flags = ['--since', `events:${at(100)},whole:${at(2_900)}`, '--until', `${at(9_000)},events:${at(200)}`];
    const { stdout, stderr } = await runCli(kafka, [
      'sql',
      '--memory-max',
      '16MiB',
      '--complete',
      '--json',
      ...flags,
      script,
    ]);
    const counts = { huge: 9_000, huge2: 9_000, huge3: 9_000, events: 102, whole: 98, customers: 4 };
    expect(stdout.toString(), stderr).to.equal(`${JSON.stringify(counts)}\n`);
    const empty = await runCli(kafka, ['sql', '--since', '1d', '--until', '2d', 'select 1']);
    expect([empty.code, empty.stderr.includes('must be earlier')]).to.deep.equal([2, true]);
  });
});
