import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { type SqlClient, SqlService } from '../../../src/sql/service.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { CopiedTopic, readerOf } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

const fixed = {
  customer: 'integer',
  n: 'integer',
  s: 'text',
  at: 'timestamptz',
  local: 'timestamp',
  d: 'date',
} as const;
const types = { ...fixed, day: 'time', late: 'time' } as const;
const times = ['2026-03-02', '2026-03-02 10:00', '10:00:00', '', 'soon', ['2026-03-02'], 7, '0000-01-01T00:00:00Z'];
const indexes = [['at'], ...['n', 's', 'd'].map((field) => ['customer', field])];
const unread = () => Promise.reject(new Error('The process has read the table.'));

describe('look-ups of strict times', function () {
  this.timeout(120_000);
  const { signal } = new AbortController();
  let topic: CopiedTopic;
  let sql: SqlService;
  const api = (): TableApi => new TableApi(topic.table, undefined);
  const viaDuck: SqlClient = {
    rights: () => 'all',
    view: () => undefined,
    tables: async () => [{ name: 't', isOpen: true }],
    table: async () => api(),
  };

  async function expectAsInDuck(text: string, table: SqlClient['table']): Promise<void> {
    const resultFor = async (client: SqlClient) => {
      const result = await sql.run(client, { text }, { signal, consistency: () => linearizable });
      return [result.columns, await result.next(), await result.next()];
    };
    expect(await resultFor({ ...viaDuck, openTable: api, table }), text).to.deep.equal(await resultFor(viaDuck));
  }

  before(async () => {
    const limits = { processesMax: 1, bytesMax: undefined, tablesBytesMax: 0, timeoutMs: 60_000, idleMs: 600_000 };
    const metrics = new Metrics({ process: false });
    sql = new SqlService({ ...limits, clock: new FakeClock(), logger: silentLogger, metrics });
    topic = new CopiedTopic('t', { types, table: { indexes } });
    await topic.table.run();
    await until(() => topic.table.isReadyHere && topic.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    const usual = JSON.stringify({ at: '2026-03-01T10:00:00+02:00', d: '2026-03-01', day: '2026-03-01' });
    for (let n = 0; n < 2_000; n += 1) topic.write(`usual${n}`, usual);
    for (const [n, at] of times.entries()) topic.write(`k${n}`, JSON.stringify({ n, at, local: at, late: '10:00:00' }));
  });
  after(async () => {
    await sql?.stop();
    await topic?.table.stop();
  });

  it('need no pass over the table if their types are fixed', async () => {
    const byIndex = ["at >= '2026-03-02' order by at", "at = '2026-03-02'", "at < '2026-03-01'"];
    for (const where of ["_key = 'usual7'", ...times.map((_, n) => `_key = 'k${n}'`), ...byIndex]) {
      await expectAsInDuck(`select n, at, local, d from t where ${where}`, unread);
    }
  });

  it('need no pass for an order with a limit, for NULL or for a range of texts, until a value does not fit', async () => {
    for (let n = 10; n < 30; n += 1) topic.write(`c${n}`, `{"customer":1,"n":${n},"s":"é${n}","d":"2026-02-${n - 9}"}`);
    for (const [odd, rest] of [
      ['"d":"2026-02-02T10:00:00Z"', 'order by d desc limit 3'],
      ['"d":[]', 'order by d desc, n limit 3'],
      ['"n":12.5', 'order by n desc limit 3'],
      ['"n":[1]', 'order by n limit 3'],
      ['"s":7', 'and s is null'],
      ['"s":"\\u0000"', "and s > 'é27' order by s"],
    ]) {
      // Each case has its own alias, so that it finds no plan of an earlier one.
      const text = `select _key as "${odd!.replaceAll('"', '')}" from t where customer = 1 ${rest}`;
      topic.write('odd', '{}');
      await expectAsInDuck(text, unread);
      topic.write('odd', `{"customer":1,${odd}}`);
      await expectAsInDuck("select n from t where _key = 'c10'", unread);
      await expectAsInDuck(text, viaDuck.table);
    }
  });

  it('wait for a pass only if the client sees an unfit value in the field that it sorts by', async () => {
    const view = new NamedView({ name: 't', where: '{"own":true}', fields: ['customer', 'n', 'd'], relations: [] });
    topic.table.views = new Map([['t', view]]);
    const text = 'select n from t where customer = 2 order by n desc limit 1';
    for (const [rights, own] of Object.entries({
      view: new TableApi(topic.table, undefined, undefined, undefined, view),
      prefix: new TableApi(topic.table, readerOf('own/')),
    })) {
      const resultWith = async (table: SqlClient['table']) => {
        const client = { ...viaDuck, rights: () => rights, view: () => own, openTable: () => own, table };
        const result = await sql.run(client, { text }, { signal, consistency: () => linearizable });
        return [await result.next(), await result.next()][0];
      };
      topic.write('foreign', '{"customer":2,"n":0.5}');
      topic.write('own/0', '{"own":true,"customer":"none","n":"1"}');
      for (const n of [1, 2, 3]) topic.write(`own/${n}`, `{"own":true,"customer":2,"n":${n},"d":"soon"}`);
      expect(await resultWith(unread), rights).to.deep.equal([['3']]);
      topic.write('own/1', '{"own":true,"customer":2,"n":0.5}');
      expect(await resultWith(async () => own), rights).to.deep.equal([[null]]);
    }
  });

  it('refuse the one time that a row and a constant round differently', async () => {
    const never = '9999-12-31T23:59:59.9999999';
    topic.write('never', JSON.stringify({ local: never, at: never, s: never }));
    for (const client of [viaDuck, { ...viaDuck, openTable: api }]) {
      const countOf = async (condition: string, ...parameters: string[]) => {
        const statement = { text: `select count(*) from t where _key = 'never' and ${condition}`, parameters };
        const result = await sql.run(client, statement, { signal, consistency: () => linearizable });
        return [await result.next(), await result.next()][0];
      };
      expect(await countOf('local = $1', never.slice(0, -1))).to.deep.equal([['1']]);
      expect(await countOf('s = $1', never)).to.deep.equal([['1']]);
      for (const condition of ['local = $1', 'at < $1', "at in ($1, '2026-03-01')", 'coalesce(local, $1) = $1']) {
        const inline = condition.replaceAll('$1', `'${never}'`);
        expect(await countOf(condition, never).catch(String), condition).to.include('year 10000');
        expect(await countOf(inline).catch(String), inline).to.include('year 10000');
      }
    }
  });

  it('find a row by a time with nanoseconds', async () => {
    for (const fraction of ['123456789', '0000005', '0000015', '0001255', '0001265', '9999999']) {
      const at = `1969-12-31T23:59:59.${fraction}Z`;
      topic.write('fine', JSON.stringify({ at, local: `${at}[UTC]` }));
      const text = `select _key from t where at = '${at}' and local = '${at}'`;
      const result = await sql.run(viaDuck, { text }, { signal, consistency: () => linearizable });
      expect([await result.next(), await result.next()], at).to.deep.equal([[['fine']], undefined]);
    }
  });

  it('name a cast if a statement takes them for text', async () => {
    const hintOf = (value: string) =>
      expectAsInDuck(`select ${value} from t`, viaDuck.table).catch((error) => String(error.fault.hint));
    for (const value of ['left(at, 10)', "at like '2026%'", 'substring(day, 1, 7)']) {
      expect(await hintOf(value), value).to.include('::text');
    }
    expect(await hintOf('sum(at)')).not.to.include('::text');
    await expectAsInDuck('select min(left(at::text, 10)) from t', viaDuck.table);
  });

  it('keep the types of dates and of times of day', async () => {
    for (const name of ['day', 'late']) {
      await expectAsInDuck(`select ${name} from t where _key = 'usual7'`, viaDuck.table);
    }
  });
});
