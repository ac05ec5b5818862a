import { expect } from 'chai';
import { Postgres } from '../../../src/sql/catalogue/postgres.ts';
import { Definitions } from '../../../src/sql/dialect/definitions.ts';
import { parseTree } from '../../../src/sql/dialect/tree.ts';
import { type Condition, needsOf } from '../../../src/sql/needs/needs.ts';

describe('what a statement needs of a table', function () {
  this.timeout(60_000);
  const names = ['a', 'b', 'ok'];
  let postgres: Postgres;
  before(async () => {
    postgres = await Postgres.start();
    postgres.define('create table t (a int, b text, ok bool); grant select on t to reader');
  });
  after(() => postgres.stop());

  const shown = (condition: Condition): string =>
    'parts' in condition
      ? `(${condition.parts.map(shown).join(` ${condition.kind} `)})`
      : `${names[condition.column]} ${condition.kind}`;

  /** Each need is written as its columns, its condition without operands, and its order if it has a page. */
  function needs(text: string): string[] {
    return needsOf(parseTree(postgres.analyse({ text }).tree), new Definitions(postgres)).map(
      ({ columns, condition, page }) => {
        const order = page?.order.map(({ column, isDescending }) => `${isDescending ? '-' : ''}${names[column]}`);
        return `${columns.map((i) => names[i])} ${shown(condition)}${page ? ` page ${order}` : ''}`.trim();
      },
    );
  }

  for (const [text, ...expected] of [
    ['select count(*) from t', '()'],
    ['select t from t', 'a,b,ok () page'],
    [
      "select b from t where 1.5 < a and (b in ('x', 'y') or not ok) order by a desc limit $1",
      'a,b,ok (a > and (b any or ok false)) page -a',
    ],
    ["select a from t where a = 1 and b like 'x%' limit 1", 'a,b (a =)'],
    ['select a from t where a = 1 or a = random()::int', 'a ()'],
    ['select a from t where a not in (1, 2)', 'a (a none) page'],
    ['select a from t where a <> any(array[1, 2])', 'a ()'],
    ['select a from t where 1 = 1 and not (1 < a and b is null or 1 = 0)', 'a,b ((a <= or b notNull)) page'],
    ['select a from t where a = 1 and not true', 'a (a =)'],
    ['select 1 from t x left join t y on true where not y.b is not null', '()', 'b ()'],
    ['select distinct a from t limit 1', 'a ()'],
    ['select rank() over (), a from t limit 1', 'a ()'],
    ['select a from t order by a fetch first 1 row with ties', 'a ()'],
    ['select x.a from t x join t y on x.a = 1 and y.ok where x.b is null', 'a,b (a = and b null)', 'ok (ok true)'],
    ['select 1 from t x left join t y on x.a = 1 and y.ok where y.b is null', 'a ()', 'b,ok (ok true)'],
    ['select 1 from t x full join t y on y.ok where x.a = 1 or y.a = 1', 'a ()', 'a,ok ()'],
    ['with w as (select a n from t) select 1 from w where n > 1', 'a (a >)'],
    ['with w as (select a from t) select 1 from w, w v where w.a > 1', 'a () page'],
    ['select 1 from (select a from t limit 5) s where a > 1', 'a () page'],
    ['select 1 from t x where exists (select from t where x.a = 1)', 'a ()', '()'],
  ] as const) {
    it(`is right for: ${text}`, () => expect(needs(text)).to.deep.equal(expected));
  }
});
