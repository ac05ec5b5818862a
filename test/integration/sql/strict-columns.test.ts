import { expect } from 'chai';
import { plainNumber } from '../../../src/formats/numbers.ts';
import { WriteRule } from '../../../src/query/write-rule.ts';
import { orError } from '../../../src/runtime/errors.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { typeEntries, typesFor } from '../../../src/server/config/type-settings.ts';
import { messagesOf } from '../../../src/sql/notice.ts';
import { type SqlClient, SqlService } from '../../../src/sql/service.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { fc } from '../../support/generators/fast-check.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { CopiedTopic, type TopicOptions } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

const entries = 'id=uuid,n=integer,price=decimal(8,2),s=text,ok=boolean,unused=text,d=date,ts=timestamp,tz=timestamptz';
const types = typesFor(typeEntries.parse(entries)!, 't');
const fields = Object.keys(types);
const idOf = (n: number): string => `A0EEBC99-9c0b-4ef8-bb6d-${String(n).padStart(12, '0')}`;
const edges = [
  '1e37',
  '1e-37',
  '1e-36',
  '1e35',
  '-1e300',
  '1e400',
  '1e-40',
  '0.30000000000000004',
  '-0',
  '0.125',
  '999999.99',
  '1000000',
  '9223372036854775808',
  '"007"',
  '1.0',
  '""',
  '"a\\ud83d"',
  '"\\u0000"',
  '"2026-03-01"',
  '"2026-02-30"',
  '"2026-03-01 10:00"',
  '"2026-03-01T10:00:00.123456789+02:00"',
  '"0001-01-01T00:00:00+02:00"',
  '"9999-12-31T23:59:59.9999999Z"',
  '"-infinity"',
  '"10:00:00"',
  '[7]',
  '{}',
  'true',
  `"${idOf(7)}"`,
];
const anyJson = fc.oneof(
  fc.json({ maxDepth: 1 }),
  fc.integer().map((cents) => `${cents}e-2`),
  fc.tuple(fc.bigInt(-(10n ** 20n), 10n ** 20n), fc.integer({ min: -40, max: 20 })).map((parts) => parts.join('e')),
);
const oddValues = [...edges, ...fc.sample(anyJson, { seed: testSeed, numRuns: runCount(testCount(50)) })];

describe('columns with declared types', function () {
  this.timeout(120_000);
  const { signal } = new AbortController();
  let topic: CopiedTopic;
  const others: CopiedTopic[] = [];
  let sql: SqlService;
  const api = (): TableApi => new TableApi(topic.table, undefined);
  const viaDuck: SqlClient = {
    rights: () => 'all',
    view: () => undefined,
    tables: async () => [{ name: 't', isOpen: true }],
    table: async () => api(),
  };
  const viaNode: SqlClient = { ...viaDuck, openTable: api };

  async function resultOf(text: string, client = viaNode) {
    const result = await sql.run(client, { text }, { signal, consistency: () => linearizable });
    const rows = [];
    for (let batch = await result.next(); batch; batch = await result.next()) rows.push(...batch);
    return { columns: result.columns, rows };
  }

  /** Opens a table of 200 rows, whose fields `names` have the values 0.49 and 19.4 in turn. */
  async function openPrices(name: string, options: TopicOptions, names = Object.keys(options.types!)) {
    const prices = new CopiedTopic(name, options);
    others.push(prices);
    await prices.table.run();
    await until(() => prices.table.isReadyHere);
    const write = (key: string, json: string): void => {
      prices.write(key, `{${names.map((field) => `"${field}":${json}`)}}`);
    };
    for (let n = 0; n < 200; n += 1) write(`k${n}`, n % 2 === 0 ? '0.49' : '19.4');
    const openTable = (): TableApi => new TableApi(prices.table, undefined);
    const client: SqlClient = { ...viaDuck, table: async () => openTable(), openTable };
    const numbersOf = async (text: string): Promise<string> =>
      (await resultOf(text, client)).rows
        .flat()
        .map((cell) => plainNumber(String(cell)))
        .join();
    return { write, numbersOf };
  }

  before(async () => {
    const limits = { processesMax: 1, bytesMax: undefined, tablesBytesMax: 0, timeoutMs: 60_000, idleMs: 600_000 };
    const metrics = new Metrics({ process: false });
    sql = new SqlService({ ...limits, clock: new FakeClock(), logger: silentLogger, metrics });
    topic = new CopiedTopic('t', {
      types,
      table: { indexes: [['id'], ['n'], ['s'], ['id', 'n']] },
    });
    await topic.table.run();
    await until(() => topic.table.isReadyHere && topic.table.indexes!.all.every(({ isBuilt }) => isBuilt));
    for (let n = 0; n < 3_000; n += 1) {
      const price = n % 2 === 0 ? '0.490' : '"19.4"';
      const times = '"d":"2026-03-01","ts":"2026-03-01","tz":"2026-03-01 10:00:00"';
      topic.write(
        `k${n}`,
        `{"id":"${idOf(n)}","n":${n}.0,"price":${price},"s":"é\\n${n}","ok":${n < 2_000},${times},"other":1}`,
      );
    }
  });
  after(async () => {
    await sql?.stop();
    for (const each of [topic, ...others]) await each?.table.stop();
  });

  it('find the first rows of a UUID in an index', async () => {
    const { rows } = await resultOf(`select n from t where id = '${idOf(7)}' order by n desc limit 20`);
    expect(rows).to.deep.equal([['7']]);
  });

  it('serve look-ups without a pass over the table', async () => {
    const unread: SqlClient = { ...viaNode, table: () => Promise.reject(new Error('The process has read the table.')) };
    topic.write('odd', '{"n":[7],"id":7,"s":7}');
    for (const where of [`id = '${idOf(7)}'`, 'n = 7', "_key = 'k7'", 'n > 6 and n < 8 order by s']) {
      const { rows } = await resultOf(`select n, price, unused from t where ${where}`, unread);
      expect(rows, where).to.deep.equal([['7', '19.40', null]]);
    }
    topic.write('odd', '{"n":"x","s":"a\\ud83d"}');
    for (const rest of ['where n is null', "where s = 'a\ufffd'", 'order by n desc limit 1']) {
      expect((await resultOf(`select _key from t ${rest}`)).rows, rest).to.deep.equal([['odd']]);
    }
  });

  it('give a notice if a look-up without a pass finds an unfit value', async () => {
    topic.write('odd', '{"n":"x"}');
    const text = "select n from t where _key = 'odd'";
    const result = await sql.run(viaNode, { text }, { signal, consistency: () => linearizable });
    expect([await result.next(), await result.next()]).to.deep.equal([[[null]], undefined]);
    expect(messagesOf(result.notices).join()).to.include('do not fit their type');
  });

  it('have frames with an offset of RANGE on long exact numbers', async () => {
    const { write, numbersOf } = await openPrices('long', { types: { d: 'decimal' } });
    write('huge', '1e300');
    for (const step of [1n, 2n, 4n]) write(`${step}`, `${10n ** 30n + step}`);
    const text = 'select count(*) over (order by d range 1 preceding) from long where d between 20 and 1e31 order by d';
    expect(await numbersOf(text)).to.equal('1,2,1');
  });

  it('give exact results beside a huge number in a declared number', async () => {
    const { write, numbersOf } = await openPrices('huge', { types: { d: 'number' } });
    for (const power of [37n, 300n]) {
      write('odd', `1e${power}`);
      const huge = 10n ** power;
      for (const [text, expected] of Object.entries({
        'select max(d), min(d), sum(d), count(distinct d) from huge': [huge, 0.49, huge + 1989n, 3],
        'select avg(d), sum(d * 2), sum(round(d, 1)) from huge where d < 20': [9.945, 3978, 1990],
        'select d from huge group by d order by d desc': [huge, 19.4, 0.49],
        "select d from huge where _key in ('k0', 'odd') order by _key": [0.49, huge],
        "select d from huge where _key = 'k1' and d = 19.40": [19.4],
        'select d from huge where d >= 1e37': [huge],
      })) {
        expect(await numbersOf(text), text).to.equal(expected.map((each) => plainNumber(`${each}`)).join());
      }
    }
  });

  it('have frames with an offset of RANGE beside the noise of a float', async () => {
    const { write, numbersOf } = await openPrices('ranged', { types: { d: 'decimal' } });
    write('below', '-5.551115123125783e-17');
    write('above', '5.551115123125783e-17');
    const counts = 'select sum(count(*)) over (order by d range 0.49 preceding) from ranged group by d order by d';
    expect(await numbersOf(counts)).to.equal('1,2,101,100');
  });

  it('have exact frames with an offset of RANGE beside huge and tiny numbers', async () => {
    const { write, numbersOf } = await openPrices('far', {}, ['u']);
    const values = [-1e300, -1e37, -1.51, -1, -0.511, -0.51, -1e-40, 0, 1e-40, 1, 1e27, 1e37, 2e37, 1e300];
    for (const value of values) write(`${value}`, `${value}`);
    for (const frame of ['range 1 preceding', 'desc range 1.00 preceding']) {
      const test = frame.startsWith('desc') ? 'b.u between a.u and a.u + 1' : 'b.u between a.u - 1 and a.u';
      const distinct = 'with d as (select distinct u from far)';
      expect(await numbersOf(`${distinct} select count(*) over (order by u ${frame}) from d order by u`)).to.equal(
        await numbersOf(`${distinct} select count(*) from d a join d b on ${test} group by a.u order by a.u`),
      );
    }
  });

  it('have running sums over many numbers with the noise of a float', async () => {
    const { write, numbersOf } = await openPrices('noisy', { types: { d: 'decimal' } });
    for (let n = 0; n < 5_000; n += 1) write(`noise${n}`, '-5.551115123125783e-17');
    const last = 'select sum(d) over (order by _key) from noisy order by _key desc limit 1';
    expect(await numbersOf(last)).to.equal('1988.99999999999972244424384371085');
  });

  it(`keep the other numbers of a declared number or decimal, with TEST_SEED=${testSeed}`, async () => {
    const options = { types: { d: 'decimal', n: 'number' } } as const;
    const { write, numbersOf } = await openPrices('prices', options);
    // A `number` may become `double precision`, whose sums are not exact.
    const totals = 'sum(d), avg(d), sum(d * 1.19), max(d), sum(n::numeric), min(n), count(*) filter (where d < 1000)';
    for (const json of oddValues) {
      write('odd', json);
      const found = await numbersOf(`select ${totals} from prices where _key <> 'odd'`);
      expect(found, json).to.equal('1989,9.945,2366.91,19.4,1989,0.49,200');
      expect(await numbersOf("select d, n from prices where _key = 'k0'"), json).to.equal('0.49,0.49');
    }
  });

  it('keep the sum of a declared number beside the noise of a float', async () => {
    const { write, numbersOf } = await openPrices('noise', { types: { n: 'number' } });
    for (const odd of [0.1 + 0.2, 19.99 * 7, 100.1 - 100, 0.1 + 0.2 - 0.3]) {
      write('odd', `${odd}`);
      expect(await numbersOf("select sum(n) from noise where _key <> 'odd'"), `${odd}`).to.equal('1989');
    }
  });

  it(`keep the sums of a number or an undeclared field, with TEST_SEED=${testSeed}`, async () => {
    const options = { types: { n: 'number' } } as const;
    const { write, numbersOf } = await openPrices('strays', options, ['n', 'u']);
    const stray = fc.oneof(
      fc.double({ min: 1e37, max: 1e150, noNaN: true }),
      fc.double({ min: 1e-150, max: 1e-38, noNaN: true }),
    );
    const sampled = fc.sample(stray, { seed: testSeed, numRuns: runCount(testCount(4)) });
    for (const odd of [1e37, -1e300, 1e-40, ...sampled]) {
      write('odd', `${odd}`);
      const sums = await numbersOf(`select sum(n), sum(u), avg(u), sum(n * 1.19) from strays where _key <> 'odd'`);
      expect(sums, `${odd}`).to.equal('1989,1989,9.945,2366.91');
      const type = await numbersOf(`select (pg_typeof(u) = 'float8'::regtype)::int from strays limit 1`);
      expect(type, `${odd}`).to.equal('0');
      const found = await numbersOf(`select n, u from strays where _key in ('k0', 'odd') order by _key`);
      expect(found.split(',').map(Number)).to.deep.equal([0.49, 0.49, odd, odd]);
    }
  });

  it(`give the same results about other rows whatever one row has, with TEST_SEED=${testSeed}`, async () => {
    const statements = [
      "select sum(price), sum(n / 2), max(s), count(distinct id), count(*) filter (where ok) from t where _key <> 'odd'",
      "select * from t where _key = 'k7'",
      `select ${fields} from t where id = '${idOf(7)}' and _key <> 'odd'`,
      "select n, price from t where n < 9 and _key <> 'odd' order by n desc limit 3",
    ];
    const before = [];
    for (const text of statements) before.push(await resultOf(text, viaDuck));
    expect(before[0]!.rows).to.deep.equal([['29835.00', '2248500', 'é\n999', '3000', '2000']]);
    const rule = new WriteRule('v', 'insert', { fields, nested: fields });
    for (const json of oddValues) {
      topic.write('odd', `{${fields.map((field) => `"${field}":${json}`)}}`);
      for (const [i, text] of statements.entries()) expect(await resultOf(text), json).to.deep.equal(before[i]);
      const own = `select ${fields} from t where _key = 'odd'`;
      const { rows } = await resultOf(own);
      expect(rows, json).to.deep.equal((await resultOf(own, viaDuck)).rows);
      // A view takes exactly the values that SQL keeps.
      for (const [i, field] of fields.entries()) {
        const written = orError(() => rule.writtenBy(`{"${field}":${json}}`, topic.table.format.value.types));
        const cell = rows[0]![i];
        const isKept = cell === null ? json === 'null' : !String(cell).includes('\ufffd');
        expect(Array.isArray(written), `${field}: ${json}`).to.equal(isKept);
      }
    }
  });
});
