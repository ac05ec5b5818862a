import { expect } from 'chai';
import { natives } from '../../../src/sql/dialect/natives.ts';
import type { SqlError } from '../../../src/sql/sql-error.ts';
import type { Statement } from '../../../src/sql/statement.ts';
import { runCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { until } from '../../support/until.ts';
import { drawJson, drawText, jsonbCalls, regexpCalls } from './dialect-draws.ts';
import { Judge } from './dialect-judge.ts';
import { nativeDifferences } from './dialect-natives.ts';
import { nativeStatements, refusals, statements } from './dialect-statements.ts';

describe('the dialect of SQL', function () {
  // In a fresh clone, PGlite first has to make its database, beside the other suites.
  this.timeout(300_000);
  const judge = new Judge();
  before(() => judge.start());
  after(() => judge.close());

  async function expectEqual(list: readonly Statement[]): Promise<void> {
    const differences: (string | undefined)[] = [];
    for (const statement of list) differences.push(await judge.difference(statement));
    expect(differences.filter(Boolean).join('\n')).to.equal('');
  }

  const faultOf = async (statement: Statement) => ((await judge.actual(statement)) as SqlError).fault;

  for (const [subject, texts] of Object.entries(statements)) {
    it(`gives PostgreSQL's results for ${subject}`, () => expectEqual(texts.map((text) => ({ text }))));
  }

  it("computes and prints times in the session's zone, whether or not DuckDB knows it", async () => {
    const text = `select at, at::date, date_trunc('day', at), date_trunc('hour', at), at + interval '1 day', at > day,
      extract(hour from at), to_char(at, 'YYYY-MM-DD HH24:MI'), at at time zone 'Asia/Tokyo' from orders`;
    await expectEqual(
      ['europe/madrid', 'America/St_Johns', '<+03>-3'].map((timezone) => ({ text, settings: { timezone } })),
    );
  });

  it('computes the usual patterns, operators of jsonb and percentiles without PostgreSQL', async () => {
    await expectEqual(nativeStatements.map((text) => ({ text })));
    for (const text of nativeStatements) expect(await judge.fallsBack({ text }), text).to.equal(false);
    expect(await judge.fallsBack({ text: `select v ~ '\\w' from texts` })).to.equal(true);
  });

  for (const [type, drawValue, drawCalls, count] of [
    ['text', drawText, regexpCalls, 25],
    ['json', drawJson, jsonbCalls, 6],
  ] as const) {
    it(`gives PostgreSQL's results for generated calls on ${type}`, async () => {
      const random = new Random(testSeed);
      const values = Array.from({ length: 80 }, () => drawValue(random));
      await judge.add(`drawn_${type}`, { v: [type, ...values] }, values.length + 1);
      const draw = () => ({ text: `select v, ${drawCalls(random).join(', ')} from drawn_${type}` });
      await expectEqual(Array.from({ length: runCount(count) }, draw));
    });
  }

  it('looks for a number among very many equal ones without reading the document for each', async () => {
    await judge.add('samples', { v: ['json', `{"s":[${Array(100_000).fill(0)}]}`] }, 1);
    await expectEqual([{ text: `select v::jsonb @> '{"s":[0]}' from samples` }]);
  }).timeout(20_000);

  describe('with a long list', () => {
    const listOf = (item: (n: number) => string, between: string, length = 150): string =>
      Array.from({ length }, (_, n) => item(n)).join(` ${between} `);
    const sqlOf = (text: string): string => judge.dialect.translate({ text }, judge.tables).sql;

    it("gives PostgreSQL's results, also for NULL and behind a guard", async () => {
      const conditions = [
        listOf((n) => (n % 2 ? `customer = ${n + 2}` : `${n}.68 = price`), 'or'),
        listOf((n) => `customer <> ${n + 3} and weight <> ${n + 1} and note <> '${n}'`, 'and'),
        listOf((n) => `id = ${2 ** 32 + n} or day = '2024-02-${(n % 28) + 1}' or count = null`, 'or'),
        listOf((n) => `(customer = ${n % 4} and count > ${n - 50})`, 'or'),
        listOf((n) => `note not like '${n}%'`, 'and'),
        `(customer, count) in (${listOf((n) => `(${n % 10}, ${n % 7})`, ',')})`,
      ];
      await expectEqual(
        [
          ...conditions.flatMap((each) => [`select id, ${each} from orders`, `select id from orders where ${each}`]),
          `select id from orders where not (${conditions[3]})`,
          `select id from orders where ${listOf((n) => `(count <> 0 and 6 / count = ${n})`, 'or')}`,
          `select case ${listOf((n) => `when id = ${n % 9} then ${n}000::int2 when id = 9 then 99999::int2`, '')} end from orders where id > 0`,
          ...['union', 'union all'].map((union) =>
            listOf((n) => `select price from orders where id = ${n}`, union, 20),
          ),
          'select 1 union select 1 union all select id from orders union all select count from orders except all select 2',
        ].map((text) => ({ text })),
      );
    });

    it('hands DuckDB one IN, or short parts beside the condition of a join', () => {
      expect(sqlOf(`select id from orders where ${listOf((n) => `id = ${n}`, 'or')}`)).not.to.include(' or ');
      const branches = listOf((n) => `(o.customer = c.id and o.id > ${n})`, 'or');
      const sql = sqlOf(`select o.id from orders o, customers c where ${branches}`);
      expect(sql.match(/then true else false end/g)).to.have.length(3);
      expect(sql).to.match(/end\)\) and \([\w.]+ = [\w.]+\)/);
    });

    it('runs hundreds of unions, and refuses too many correlated subqueries', async () => {
      await expectEqual([{ text: listOf((n) => `select id from bools where id = ${n}`, 'union', 400) }]);
      const tested = (length: number): string =>
        `select id from orders o where ${listOf((n) => `exists (select from bools b where b.id = o.id + ${n})`, 'or', length)}`;
      const joins = listOf(
        (n) => `left join lateral (select max(id) from bools where id < o.id) b${n} on true`,
        '',
        41,
      );
      await expectEqual([{ text: listOf(() => tested(4), 'union all', 16) }]);
      for (const text of [tested(41), `select o.id from orders o ${joins}`, listOf(() => tested(5), 'union all', 13)]) {
        expect(() => sqlOf(text)).to.throw('subqueries that use a column of an outer query');
      }
    });
  });

  it('says that a sum of intervals is out of range', async () => {
    const fault = await faultOf({ text: `select sum(id * interval '100000000 hours') from orders` });
    expect(fault).to.deep.equal({ state: '22008', message: 'interval out of range' });
  });

  it('hands a frame that many rows share to PostgreSQL once, and refuses too many long frames', async () => {
    const over = (call: string, window: string) => ({
      text: `select max(x) from (select ${call} over (${window}) x from bools, generate_series(1, 10000) i where id = 0) s`,
    });
    await expectEqual([over('bit_xor(i)', ''), over('bit_xor(i)', 'order by i / 5000')]);
    for (const statement of [
      over('bit_xor(i)', 'order by i'),
      over(`sum((i || '000000000000')::numeric)`, 'order by i rows 9000 preceding'),
    ]) {
      const fault = await faultOf(statement);
      expect(fault.state).to.equal('54000');
      expect(fault.hint).to.include('ROWS 99 PRECEDING');
    }
  });

  it('returns short, long and equal rows of several chunks', () =>
    expectEqual([
      {
        text: `select left('é👍],[abcdefghijklmnopqrstuvwxyz', i % 30) from bools, generate_series(1, 5000) i where id = 0 order by i`,
      },
      { text: `select 'the same long text in each row' from orders` },
    ]));

  it('keeps ß in upper case, as PostgreSQL does on Linux', async () => {
    const text = `select upper(name || 'ß'), upper('ß') from customers where id = 1`;
    expect(await judge.actual({ text })).to.deep.equal([['ANAß', 'ß']]);
  });

  it('takes parameters as texts and as bytes, and remembers none of them', async () => {
    const text = 'select id, $2::text, $3::int + 1 from orders where customer = any ($1) order by id limit $3';
    await expectEqual([
      { text, parameters: ['{1,2}', "'); drop table copy_orders; --", '2'] },
      { text, parameters: ['{3}', null, Uint8Array.of(0, 0, 0, 5)] },
      { text, parameters: ['{3}', null, 'x'] },
      { text, parameters: [] },
    ]);
  });

  it('takes more parameters than PostgreSQL allows columns', () => {
    const parameters = Array.from({ length: 1700 }, (_, index) => `${1700 - index}`);
    const text = `select id from orders where id in (${parameters.map((_, index) => `$${index + 1}`)})`;
    return expectEqual([{ text, parameters }]);
  });

  it('takes a null count in FETCH WITH TIES for no limit', () =>
    expectEqual([{ text: 'select id from orders order by id fetch first $1 rows with ties', parameters: [null] }]));

  it('analyses a repeated statement once, and reads the clock each time', async () => {
    const { postgres } = judge;
    const analyse = postgres.analyse.bind(postgres);
    let count = 0;
    postgres.analyse = (statement) => {
      count += 1;
      return analyse(statement);
    };
    const timeOf = async (clock: string) => `${await judge.actual({ text: `select ${clock} from orders limit 1` })}`;
    const first = await timeOf('now()');
    await until(async () => (await timeOf('now()')) > first);
    expect(count).to.equal(1);
    const literal = await timeOf(`timestamptz 'now'`);
    await until(async () => (await timeOf(`timestamptz 'now'`)) > literal);
  });

  it('refuses what it cannot translate, and says what to do', async () => {
    for (const [text, words] of refusals) {
      const fault = await faultOf({ text });
      expect(fault?.message, text).to.include(words);
      expect(fault.state, text).to.equal('0A000');
      expect(fault.hint, text).to.be.a('string');
    }
    const settings = { datestyle: 'German' };
    expect(await faultOf({ text: 'select day from orders', settings })).to.include({ hint: 'Run RESET datestyle.' });
  });

  it('counts the position of a refusal in characters', async () => {
    expect(await faultOf({ text: `select 'é👍', ctid from orders` })).to.include({ position: 14 });
  });

  it("keeps PostgreSQL's message for an error of the fallback", async () => {
    const fault = await faultOf({ text: 'select note::uuid from orders where id = 1' });
    expect(fault).to.deep.equal({ state: '22P02', message: 'invalid input syntax for type uuid: "a b"' });
  });

  it('[release] fails, and does not end early, if a row fails after many have been read', async () => {
    const text = `select 1 / (i - 900000), md5(i::text) from generate_series(1, 1000000) i`;
    expect(await faultOf({ text })).to.include({ state: '22012' });
  });

  it('[release] knows the same offsets as PostgreSQL in each time zone', async function () {
    this.timeout(600_000);
    const zones = judge.postgres.rows({ text: `select name from pg_timezone_names where name ~ '/'` }).flat();
    const text = 'select to_timestamp(315600000 + i * 2000003.0) from bools, generate_series(0, 900) i where id = 0';
    await expectEqual(zones.map((zone) => ({ text, settings: { timezone: zone as string } })));
  });

  describe('[release] each native', () => {
    for (const signature of natives.keys()) {
      it(`gives PostgreSQL's results for ${signature}`, async () => {
        expect((await nativeDifferences(judge, signature)).join('\n')).to.equal('');
      });
    }
  });
});
