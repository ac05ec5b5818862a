import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { BitacoraError } from '../../../src/runtime/errors.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { deferred } from '../../../src/runtime/promises.ts';
import { UserLimits } from '../../../src/runtime/user-limits.ts';
import { processBytesMin } from '../../../src/sql/limits.ts';
import { messagesOf } from '../../../src/sql/notice.ts';
import { graceMs, remindEveryMs, sharedGraceMs, straysMax } from '../../../src/sql/parent/process.ts';
import { Pins, type SqlClient, type SqlResult, SqlService, type SqlServiceOptions } from '../../../src/sql/service.ts';
import { SqlError } from '../../../src/sql/sql-error.ts';
import type { Statement } from '../../../src/sql/statement.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { RowFeed } from '../../../src/table/feed/row-feed.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { freeze, procFile, sqlProcessesOf } from '../../support/nodes/sql-processes.ts';
import { type CopiedTopic, CopyRig } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { patiently, until } from '../../support/until.ts';

describe('the guards of SQL', function () {
  this.timeout(120_000);
  const timeoutMs = 1_000;
  const idleMs = 600_000;
  const clock = new FakeClock();
  const { signal } = new AbortController();
  const endless = 'select sum(a.n + b.n + c.n + d.n + e.n) from t a, t b, t c, t d, t e';
  const manyRows = 'select a.n from t a, t b';
  const endlessInPostgres = 'select count(*) from (select generate_series(1, 1e15::bigint)) n';
  let rig: CopyRig;
  let topic: CopiedTopic;
  let sql: SqlService;

  const serviceWith = (options: Partial<SqlServiceOptions> = {}): SqlService =>
    new SqlService({
      processesMax: 1,
      bytesMax: undefined,
      tablesBytesMax: 0,
      timeoutMs,
      idleMs,
      clock,
      logger: silentLogger,
      metrics: new Metrics({ process: false }),
      ...options,
    });
  const clientWith = (rights: () => string): SqlClient => ({
    rights,
    view: () => undefined,
    tables: async () => ['t', 'starting'].map((name) => ({ name, isOpen: true })),
    async table(name) {
      if (name === 't') return new TableApi(topic.table);
      throw new BitacoraError('not_caught_up', 'It is still being read.');
    },
  });
  const client = clientWith(() => 'all');
  const run = (text: string, more: Partial<Statement> = {}, by = client): Promise<SqlResult> =>
    sql.run(by, { text, ...more }, { signal, consistency: () => linearizable });
  const rows = async (...asked: Parameters<typeof run>) => (await run(...asked)).next();
  const countIn = async (pins: Pins) =>
    (await sql.run(client, { text: 'select count(*) from t' }, { signal, pins })).next();
  const failure = (work: Promise<unknown>): Promise<string> =>
    work.then(
      () => 'no failure',
      (error: Error) => `${error instanceof SqlError ? error.fault.state : ''} ${error.message}`,
    );
  async function untilBusy(): Promise<void> {
    const [child] = sqlProcessesOf(process.pid);
    const ticks = (): number => Number(procFile(child!, 'stat').split(') ')[1]!.split(' ')[11]);
    const before = ticks();
    await until(() => ticks() > before + 20);
  }
  /**
   * Waits until the process works on the statement. Then it lets time pass until the statement fails, which leaves its
   * grace period to come.
   */
  async function outlast(work: Promise<unknown>): Promise<string> {
    void failure(work);
    await untilBusy();
    return passUntilFailed(work);
  }
  /** A statement's limit grows by the time for which it has waited for others, and that is reported with a delay. */
  function passUntilFailed(work: Promise<unknown>): Promise<string> {
    let failed: string | undefined;
    void failure(work).then((text) => (failed = text));
    return until(async () => failed ?? void (await clock.pass(timeoutMs)));
  }

  before(async () => {
    rig = await CopyRig.start();
    topic = await rig.add();
    for (let n = 0; n < 1_000; n += 1) topic.write(`k${n}`, `{"n":${n}}`);
    sql = serviceWith();
    expect(await rows('select count(*) from t')).to.deep.equal([['1000']]);
  });

  after(async () => {
    await sql?.stop();
    await rig?.stop();
  });

  it('check the views of a statement again only after one may have changed', async () => {
    let version = {};
    let view: TableApi | undefined;
    let checks = 0;
    const counting: SqlClient = {
      ...client,
      viewsVersion: () => version,
      view() {
        checks += 1;
        return view;
      },
    };
    const open = await run(manyRows, {}, counting);
    checks = 0;
    for (let batch = 0; batch < 3; batch += 1) await open.next();
    expect(checks).to.equal(0);
    const named = new NamedView({ name: 't', where: '{}', fields: ['n'], relations: [] });
    view = new TableApi(topic.table, undefined, undefined, undefined, named);
    version = {};
    expect(await failure(open.next())).to.match(/view.*changed/);
  });

  it('count a statement among the running queries of its user until it ends, fails or is closed', async () => {
    const limits = new UserLimits({ clock, logger: silentLogger });
    const entry = { name: 'ana', key: '', grants: [], limits: { queries: 1 } };
    const ana = { ...client, hold: () => limits.hold(entry, 'queries') };
    const open = await run(manyRows, {}, ana);
    expect(await failure(run('select 1', {}, ana))).to.include('limit:queries=1');
    open.close();
    expect(await failure(run('select nothing from t', {}, ana))).to.include('42703');
    expect(await failure(run(' '.repeat(2 ** 21), {}, ana))).to.include('54000');
    for (let i = 0; i < 2; i += 1) expect(await rows('select count(*) from t', {}, ana)).to.deep.equal([['1000']]);
    limits.stop();
  });

  it('interrupt statements that take too long, and keep their process', async () => {
    const before = sqlProcessesOf(process.pid);
    // Only three run at a time, so the last ones get their turn only if others have stopped.
    for (let i = 0; i < 4; i += 1) {
      expect(await outlast(run(endless))).to.equal(
        '57014 The statement was canceled after 1,000 ms (BITACORA_SQL_TIMEOUT_MS).',
      );
      await Promise.all(
        ['1', '2', '3'].map(async (n) => expect(await rows(`select n from t where n = ${n}`)).to.deep.equal([[n]])),
      );
    }
    expect(sqlProcessesOf(process.pid)).to.deep.equal(before);
  });

  it('count no time while a statement waits for the copy that another one makes', async () => {
    const { pull } = RowFeed.prototype;
    const copying = deferred();
    // A table without changes needs no pass.
    topic.write('k0', '{"n":0}');
    RowFeed.prototype.pull = function (...asked) {
      return copying.promise.then(() => pull.apply(this, asked));
    };
    try {
      const both = [1, 2].map(() => failure(rows('select count(*) from t')));
      // Calls are taken in order, so both statements have begun after these.
      for (const _ of both) await rows('select 0 + 1');
      await clock.pass(2 * timeoutMs);
      copying.resolve();
      expect(await Promise.all(both)).to.deep.equal(['no failure', 'no failure']);
    } finally {
      RowFeed.prototype.pull = pull;
    }
  });

  it('let the statements of a dashboard wait for their turn', async () => {
    const panels = Array.from({ length: 20 }, (_, n) => n);
    const counts = panels.map(async (n) => {
      const statement = { text: 'select count(*) from t where n < $1', parameters: [`${n}`] };
      return Number(await (await sql.run(client, statement, { signal: new AbortController().signal })).next());
    });
    expect(await Promise.all(counts)).to.deep.equal(panels);
  });

  it('give a process that has started ahead to the first rights, and copy the columns that a text does not name', async () => {
    const own = serviceWith();
    const before = sqlProcessesOf(process.pid).length;
    try {
      expect(own.warmUp()).to.equal(undefined);
      await until(() => sqlProcessesOf(process.pid).length > before);
      const started = sqlProcessesOf(process.pid);
      const result = await own.run(client, { text: "select max(t.to_json ->> 'n') from t" }, { signal });
      expect(await result.next()).to.deep.equal([['999']]);
      expect(sqlProcessesOf(process.pid)).to.deep.equal(started);
    } finally {
      await own.stop();
    }
    expect(serviceWith({ processesMax: 0 }).warmUp()).to.include('SQL is turned off');
  });

  it('check settings, and convert cells to their binary form', async () => {
    expect(await sql.setting(client, 'timezone', 'europe/madrid', signal)).to.equal('Europe/Madrid');
    expect(await failure(sql.setting(client, 'timezone', 'Mars', signal))).to.match(/^22023/);
    expect(await failure(sql.setting(client, 'datestyle', 'German', signal))).to.match(/^0A000/);
    expect(await failure(run('select 1', { settings: { role: 'none' } }))).to.match(/^55P02/);
    const [row] = (await rows('select n::smallint, n, nullif(n, 7)::smallint, _key from t where n = 7', {
      binary: [true, false, true, true],
    }))!;
    expect(row).to.deep.equal([Buffer.from([0, 7]), '7', null, 'k7']);
  });

  it('keep the catalogue of other tables if one is not ready', async () => {
    const result = await run("select table_name from information_schema.columns where column_name = '_key'");
    expect(await result.next()).to.deep.equal([['t']]);
    expect(messagesOf(result.notices)).to.deep.equal([
      'The columns of table "starting" may be missing or old. It is still being read.',
    ]);
  });

  it('end a result as soon as the rights of its client change', async () => {
    let rights = 'all';
    const result = await run(
      manyRows,
      {},
      clientWith(() => rights),
    );
    expect((await result.next())!.length).to.be.within(1, 20_000);
    rights = 'fewer';
    expect(await failure(result.next())).to.include('access_denied');
  });

  it('refuse other rights while the only process is in use, and too many or too large statements', async () => {
    const result = await run(manyRows);
    expect(
      await failure(
        run(
          'select 1',
          {},
          clientWith(() => 'other'),
        ),
      ),
    ).to.match(/^53300 .* may have 1,/);
    const failures = await Promise.all(
      Array.from({ length: 100 }, () => failure(sql.split(client, 'select 1', new AbortController().signal))),
    );
    expect(failures.filter((text) => text.startsWith('53300'))).to.have.length(1);
    result.close();
    expect(await failure(run('select $1', { parameters: ['x'.repeat(2 ** 20)] }))).to.match(/^54000/);
  });

  it('give the only process to other rights once nobody reads its results', async () => {
    const other = clientWith(() => 'other');
    const result = await run(manyRows);
    await clock.pass(9_000);
    // A door makes this check when its client reads a buffered row.
    result.checkRights();
    await clock.pass(9_000);
    expect(await failure(run('select 1', {}, other))).to.match(/^53300/);
    await result.next();
    await clock.pass(10_000);
    expect(await rows('select 0 + 1', {}, other)).to.deep.equal([['1']]);
    expect(await failure(result.next())).to.match(/^40001 .*other rights/);
  });

  const uncheckedForRow =
    "select btrim(repeat('a', 400000)::bytea, (repeat('b', 400000) || _key || 'a')::bytea) from t where n + 1 = 1";
  const factorials = (of: (n: number) => string): string =>
    Array.from({ length: 1_000 }, (_, n) => `length(factorial(${of(n)})::text)`).join(' + ');
  for (const [where, text] of [
    ['without tables', endlessInPostgres],
    ['while its constants are computed', `select count(*) from t where n < ${factorials((n) => `${10_000 + n}`)}`],
    ['while it is planned as a look-up', `select n from t where _key = (${factorials((n) => `${10_000 + n}`)})::text`],
    ['while DuckDB has it compute rows', 'select sum(length(factorial(10000 + n::int)::text)) from t'],
    ['inside a function that never checks', "select translate(repeat('a', 300000), repeat('b', 300000), '')"],
    [
      'inside such a function for DuckDB',
      "select max(length(translate(repeat('a', 900000), repeat('b', 900000) || _key, to_char(n, '9')))) from t",
    ],
    ['inside such a function for a single row', uncheckedForRow],
  ] as const) {
    it(`stop a canceled statement in PGlite ${where}, and spare the others`, async () => {
      const bystander = await run(manyRows);
      await bystander.next();
      const identities = "select oid, reltype from pg_class where relname in ('t', 'starting') order by relname";
      const oids = await rows(identities);
      const processes = sqlProcessesOf(process.pid);
      const leaving = new AbortController();
      const canceled = failure(sql.run(client, { text }, { signal: leaving.signal }));
      await untilBusy();
      leaving.abort();
      expect(await canceled).to.match(/^57014/);
      expect(await rows('select sum(n) + length(factorial(5)::text) from t')).to.deep.equal([['499503']]);
      expect(await failure(bystander.next())).to.equal('no failure');
      bystander.close();
      expect(await rows(identities))
        .to.have.length(2)
        .and.deep.equal(oids);
      expect(sqlProcessesOf(process.pid)).to.deep.equal(processes);
    });
  }

  for (const [what, text] of [
    ['checks for a cancellation', endlessInPostgres],
    ['never checks', "select translate(repeat('a', 900000), repeat('b', 900000), '')"],
  ] as const) {
    it(`answer others while a statement without tables runs in PGlite and ${what}`, async () => {
      const bystander = await run(manyRows);
      await bystander.next();
      const leaving = new AbortController();
      const long = failure(sql.run(client, { text }, { signal: leaving.signal }));
      await untilBusy();
      expect(await rows('select sum(n) + length(factorial(6)::text) from t')).to.deep.equal([['499503']]);
      expect(await rows("select count(*) from pg_class where relname = 't'")).to.deep.equal([['1']]);
      expect(await failure(bystander.next())).to.equal('no failure');
      bystander.close();
      leaving.abort();
      expect(await long).to.match(/^57014 .*user request/);
    });
  }

  it('give a long statement without tables its result after others have got another PGlite', async () => {
    const long = rows('select count(*) from (select generate_series(1, 20000000)) n');
    await untilBusy();
    expect(await rows('select sum(n) + length(factorial(7)::text) from t')).to.deep.equal([['499504']]);
    expect(await long).to.deep.equal([['20000000']]);
  });

  it('give both copies of an expression the same form at the limit of patient calls', async () => {
    const shown = (i: number) => `to_char(n, '0"-${i}"')`;
    const others = Array.from({ length: 63 }, (_, i) => `max(${shown(i)})`);
    const [row] = (await rows(
      `select ${others}, string_agg(distinct ${shown(99)}, '' order by ${shown(99)}) from t where n < 2`,
    ))!;
    expect(row!.at(-1)).to.equal(' 0-99 1-99');
  });

  const unchecked = (more: string) => `translate(repeat('a', 900000), repeat('b', 900000), ${more})`;
  for (const [what, text] of [
    ['a constant', `select count(*) from t where _key = ${unchecked("''")}`],
    ['a constant with the time', `select count(*) from t where _key = ${unchecked("now()::text || 'now'::timestamp")}`],
    ['many constants', `select count(*) from t where n < ${factorials((n) => `${12_000 + n}`)}`],
    ['a row', uncheckedForRow],
    ['many rows', `select max(length(${unchecked('_key')})) from t`],
    [
      'rows beside much arithmetic',
      `select ${Array.from({ length: 70 }, (_, i) => `n::numeric / ${7 * i + 3}`)}, ${unchecked('_key')} from t`,
    ],
    [
      'rows for two threads',
      `select count(x) from (${uncheckedForRow} union all ${uncheckedForRow.replace('1 = 1', '1 = 2')}) u(x)`,
    ],
  ] as const) {
    it(`answer others while PGlite computes ${what} for a statement on tables`, async () => {
      const bystander = await run(manyRows);
      await bystander.next();
      const leaving = new AbortController();
      const long = failure(sql.run(client, { text }, { signal: leaving.signal }));
      for (let i = 0; i < 3; i += 1) await untilBusy();
      expect(await rows("select sum(n + 2), max(to_char(n, '0000')) from t")).to.deep.equal([['501500', ' 0999']]);
      expect(await failure(bystander.next())).to.equal('no failure');
      bystander.close();
      leaving.abort();
      expect(await long).to.match(/^57014 .*user request/);
    });

    it(`limit the time for which PGlite computes ${what} for a statement on tables`, async () => {
      expect(await outlast(run(text))).to.match(/^57014 .*BITACORA_SQL_TIMEOUT_MS/);
      expect(await rows('select sum(n) + length(factorial(5)::text) from t')).to.deep.equal([['499503']]);
    });
  }

  it('give the results and errors of constants and rows that take PGlite long, also beside each other', async () => {
    const slow = (length: number | string, more: string) =>
      `length(translate(repeat('a', ${length}), repeat('b', ${length}), ${more}))`;
    const outcomes = await Promise.all([
      rows(`select count(*) from t where n < ${slow(20_000, 'now()::text')} / 100 - ${slow(15_000, "''")} / 1000`),
      rows(`select n, nullif(${slow('600 + n', '_key')}, 601) from t where n < 100 order by n limit 3`),
      rows(`select count(distinct ${slow('600 + n', 'random()::text')}) from t where n < 100`),
      failure(rows(`select n from t where n < 1 / (${slow(20_001, "''")} - 20001)`)),
      failure(rows(`select sum(factorial(${slow('600 + n', '_key')} % 699 - 1)) from t where n < 100`)),
    ]);
    expect(outcomes).to.deep.equal([
      [['185']],
      [
        ['0', '600'],
        ['1', null],
        ['2', '602'],
      ],
      [['100']],
      '22012 division by zero',
      '22003 factorial of a negative number is undefined',
    ]);
  });

  it('close results at any moment while DuckDB has PGlite compute their rows', async () => {
    const text = 'select length(factorial((a.n + b.n)::int % 50)::text) from t a, t b';
    const cancelOften = async (): Promise<void> => {
      for (let i = 0; i < 60; i += 1) {
        await sql
          .run(client, { text }, { signal: AbortSignal.timeout(1 + i) })
          .then((result) => result.close(), String);
      }
    };
    await Promise.all([cancelOften(), cancelOften(), cancelOften()]);
    expect(await rows('select sum(n) from t')).to.deep.equal([['499500']]);
  });

  it('keep nothing of a canceled translation for the next run of the statement', async () => {
    const text = 'select count(*) from t where n < (select 1) + length(factorial(25000)::text) / 1000';
    const leaving = new AbortController();
    const canceled = failure(sql.run(client, { text }, { signal: leaving.signal }));
    await untilBusy();
    leaving.abort();
    expect(await canceled).to.match(/^57014/);
    expect(await rows(text)).to.deep.equal([['100']]);
  });

  it('kill a process that is stuck, and start another for the next statement', async () => {
    const bystander = await run(manyRows);
    await bystander.next();
    const used = new Pins();
    const unused = new Pins();
    await countIn(used);
    await sql.run(client, { text: 'select 1' }, { signal, pins: unused });
    const busy = run(endlessInPostgres);
    await untilBusy();
    await freeze(sqlProcessesOf(process.pid)[0]!);
    expect(await passUntilFailed(busy)).to.match(/^57014/);
    await clock.pass(sharedGraceMs);
    expect(await failure(bystander.next())).to.match(/^57P02 .*BITACORA_SQL_TIMEOUT_MS/);
    await until(() => sqlProcessesOf(process.pid).length === 0);
    expect(await rows('select count(*) from t')).to.deep.equal([['1000']]);
    expect(await failure(countIn(used))).to.match(/^40001 The transaction has lost .* process was ended/);
    expect(await countIn(unused)).to.deep.equal([['1000']]);
    unused.close();
    used.close();
  });

  it('serve others beside canceled statements that DuckDB cannot stop, and kill the process after them', async () => {
    const bystander = await run(manyRows);
    await bystander.next();
    const processes = sqlProcessesOf(process.pid);
    const leaving = new AbortController();
    const text = "select sum(strpos(repeat('a', 400000), repeat('a', 10000) || _key)) from t";
    const canceled = [1, 2, 3].map(() => failure(sql.run(client, { text }, { signal: leaving.signal })));
    await untilBusy();
    await sql.describe(client, { text: 'select n + 1 from t' }, { signal });
    leaving.abort();
    for (const each of canceled) expect(await each).to.match(/^57014/);
    for (let passedMs = 0; passedMs < 2 * sharedGraceMs; passedMs += remindEveryMs) {
      await clock.pass(remindEveryMs);
      expect(await rows('select sum(n) from t')).to.deep.equal([['499500']]);
    }
    expect(await failure(bystander.next())).to.equal('no failure');
    expect(sqlProcessesOf(process.pid)).to.deep.equal(processes);
    bystander.close();
    await clock.pass(remindEveryMs);
    await until(() => sqlProcessesOf(process.pid).length === 0);
  });

  it('refuse new statements beside too many that DuckDB cannot stop, and keep open results', async () => {
    const bystander = await run(manyRows);
    await bystander.next();
    const text = "select sum(strpos(repeat('a', 400000), repeat('a', 10000) || _key)) from t";
    const isRefused = async () => (await failure(run('select sum(n) from t'))).startsWith('53300');
    for (let canceledCount = 0; !(await isRefused()); canceledCount += 1) {
      expect(canceledCount).to.be.below(2 * straysMax);
      const leaving = new AbortController();
      const canceled = failure(sql.run(client, { text }, { signal: leaving.signal }));
      await untilBusy();
      await rows('select sum(n + 1) from t');
      leaving.abort();
      await canceled;
      await clock.pass(remindEveryMs);
    }
    for (let passedMs = 0; passedMs < 2 * sharedGraceMs; passedMs += graceMs) {
      await clock.pass(graceMs);
      expect(await failure(bystander.next())).to.equal('no failure');
      await sql.describe(client, { text: 'select n + 1 from t' }, { signal });
    }
    bystander.close();
    await clock.pass(remindEveryMs);
    expect(await rows('select sum(n) from t')).to.deep.equal([['499500']]);
  });

  for (const [what, text, error] of [
    ['is nested too deeply', "select repeat('[', 100000)::json", /^54001/],
    ['has too large a result', "select repeat('x', 1000000) from generate_series(1, 3000)", /^54000/],
    ['needs too much memory for a constant', "select length(repeat('x', 900000000)) from t", /^53200/],
    ['needs too much memory', "select length(repeat('x', 900000000))", /^53200 .* 768 MiB \(BITACORA_SQL_MEMORY_MAX\)/],
  ] as const) {
    it(`fail only the statement that ${what} for PGlite`, async () => {
      await sql.stop();
      sql = serviceWith({ bytesMax: processBytesMin });
      const bystander = await run(manyRows);
      await bystander.next();
      const pins = new Pins();
      await countIn(pins);
      expect(await failure(run(text))).to.match(error);
      expect(await failure(bystander.next())).to.equal('no failure');
      expect(await countIn(pins)).to.deep.equal([['1000']]);
      expect(await rows("select to_char(max(n), '0000') from t")).to.deep.equal([[' 0999']]);
      await sql.stop();
      sql = serviceWith();
    });
  }

  it('refuse more conditions than fit into memory, unless they are one list of values', async () => {
    await sql.stop();
    sql = serviceWith({ bytesMax: processBytesMin });
    const textWith = (operator: string): string =>
      `select count(*) from t where ${Array.from({ length: 5_121 }, (_, n) => `n ${operator} ${n}`).join(' or ')}`;
    expect(await failure(run(textWith('>')))).to.match(/^54001 A statement may have 5,120 conditions/);
    expect(await rows(textWith('='))).to.deep.equal([['1000']]);
    await sql.stop();
    sql = serviceWith();
  });

  it('run a statement with thousands of calls of PGlite in the least memory', async () => {
    await sql.stop();
    sql = serviceWith({ bytesMax: processBytesMin });
    const conditions = Array.from({ length: 2_000 }, (_, n) => `to_char(n + ${n}, '0000') = ' 0001'`);
    expect(await rows(`select count(*) from t where n < 5 and (${conditions.join(' or ')})`)).to.deep.equal([['2']]);
    await sql.stop();
    sql = serviceWith();
  });

  it('keep the tables of a transaction while one of its results is read, and then until the idle limit', async () => {
    const pins = new Pins();
    const result = await sql.run(client, { text: manyRows }, { signal, pins });
    for (let i = 0; i < 3; i += 1) {
      await clock.pass(idleMs - 1);
      await result.next();
    }
    result.close();
    await clock.pass(idleMs - 1);
    expect(await countIn(pins)).to.deep.equal([['1000']]);
    await clock.pass(idleMs);
    for (let i = 0; i < 2; i += 1) {
      expect(await failure(countIn(pins))).to.match(/^40001 .* Its copy was closed, .*BITACORA_SQL_IDLE_MS/);
    }
  });

  it('count no time while a result waits, but close a forgotten one, and then the idle process', async () => {
    const result = await run(manyRows);
    await result.next();
    await clock.pass(idleMs - 1);
    expect(await result.next()).not.to.equal(undefined);
    await clock.pass(idleMs);
    expect(await failure(result.next())).to.include('BITACORA_SQL_IDLE_MS');
    expect(sqlProcessesOf(process.pid)).to.have.length(1);
    await clock.pass(idleMs);
    await until(() => sqlProcessesOf(process.pid).length === 0);
  });

  it('end an idle process to make room [release]', async () => {
    await rows('select 0 + 1');
    const [first] = sqlProcessesOf(process.pid);
    const other = clientWith(() => 'other');
    expect(await rows('select 0 + 2', {}, other)).to.deep.equal([['2']]);
    expect(sqlProcessesOf(process.pid)).to.have.length(1).and.not.include(first);
  });

  it('spare a statement that keeps PGlite busy when another one is canceled', async () => {
    await sql.stop();
    sql = serviceWith({ timeoutMs: 10 * sharedGraceMs });
    await rows('select 0 + 1');
    const ending = new AbortController();
    const busy = failure(sql.run(client, { text: endlessInPostgres }, { signal: ending.signal }));
    await untilBusy();
    const leaving = new AbortController();
    const canceled = failure(sql.run(client, { text: 'select 1 + 1' }, { signal: leaving.signal }));
    await clock.pass(1);
    leaving.abort();
    expect(await canceled).to.match(/^57014/);
    for (let passedMs = 0; passedMs < 2 * sharedGraceMs; passedMs += graceMs) {
      await untilBusy();
      await clock.pass(graceMs);
    }
    ending.abort();
    expect(await busy).to.match(/^57014/);
    expect(await rows('select 0 + 2')).to.deep.equal([['2']]);
  });

  it('close idle results whose sorted rows leave no memory for another statement [release]', async () => {
    await sql.stop();
    sql = serviceWith({ bytesMax: processBytesMin });
    const text = 'select a._key || b._key from t a, t b order by 1';
    const open = (): Promise<SqlResult> => sql.run(client, { text }, { signal: new AbortController().signal });
    const first = await open();
    // The SQL process has its own clock. Until the open results count as idle there, a statement may lack memory.
    for (let opened = 0; opened < 12; opened += 1) {
      await until(async () => (await failure(open())) === 'no failure', patiently);
    }
    const readAll = async (): Promise<void> => {
      while ((await first.next()) !== undefined);
    };
    expect(await failure(readAll())).to.match(/^40001 .* another statement needed its memory/);
  });

  it('name the setting if DuckDB takes too much memory [release]', async () => {
    await sql.stop();
    sql = serviceWith({ bytesMax: processBytesMin });
    expect(await rows('select count(*) from t')).to.deep.equal([['1000']]);
    const tooMuch = /^53200 .* 768 MiB \(BITACORA_SQL_MEMORY_MAX\)/;
    expect(await failure(run('select count(distinct a._key || b._key || c._key) from t a, t b, t c'))).to.match(
      tooMuch,
    );
    expect(await rows('select count(*) from t')).to.deep.equal([['1000']]);
  });
});
