import { expect } from 'chai';
import { isShortForm, runCount, testCount } from '../support/generators/counts.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { Random } from '../support/protocol/mutations.ts';
import { Judge, type Verdict } from '../support/sql/judge.ts';
import { Shop, shopTables } from '../support/sql/shop.ts';
import { Statements } from '../support/sql/statements.ts';
import { Tpch } from '../support/sql/tpch.ts';

// QUERY_REPORT=1 prints each statement whose results are not equal. QUERY_ONLY=17,42 runs only the statements with
// these numbers.

const statementsPerChange = 20;

describe('SQL, compared with PostgreSQL', function () {
  this.timeout(1_200_000);
  const count = runCount(testCount(1_000));
  const scale = Number(process.env.TPCH_SCALE ?? (isShortForm ? 0.01 : 0.1));
  let judge: Judge | undefined;

  afterEach(() => judge?.stop());

  it(`gives its result or a refusal for ${count} generated statements while rows change, seed ${seed}`, async function () {
    judge = new Judge(shopTables);
    await orSkip(this, judge.start(await sharedKafka(this)));
    const shop = new Shop(judge, new Random(seed));
    const statements = new Statements(new Random(seed), Shop.terms);
    const verdicts: (Verdict & { readonly text: string })[] = [];
    for (let i = 0; i < count; i += 1) {
      if (i % statementsPerChange === 0) await shop.change();
      const question = statements.draw();
      if (process.env.QUERY_ONLY?.split(',').includes(`${i}`) === false) continue;
      const verdict = await judge.compare(question);
      const text = `${verdict.reason}\n  #${i} in ${question.zone} with ${JSON.stringify(question.parameters)}: ${question.sql}`;
      verdicts.push({ ...verdict, text });
    }
    const having = (...outcomes: Verdict['outcome'][]): string[] =>
      verdicts.flatMap(({ outcome, text }) => (outcomes.includes(outcome) ? `${outcome}: ${text}` : [])).sort();
    const atMost = (share: number, all: readonly string[]): void => {
      // A small sample may exceed the share by chance.
      expect(all.length, all.join('\n')).to.be.at.most(share * count + (count < 1_000 ? 5 : 0));
    };
    if (process.env.QUERY_REPORT) {
      const outcomes = [...new Set(verdicts.map(({ outcome }) => outcome))];
      console.log(having(...outcomes.filter((each) => each !== 'equal')).join('\n'));
      console.log(outcomes.map((each) => `${each}: ${having(each).length}`).join(', '));
    }
    expect(having('wrong').join('\n')).to.equal('');
    atMost(0.05, having('refused'));
    atMost(0.03, having('both fail', 'only PostgreSQL fails'));
    atMost(0.01, having('only PostgreSQL fails'));
  });

  it(`gives its results for the 22 queries of TPC-H at scale ${scale} [release]`, async function () {
    const tpch = new Tpch();
    judge = tpch.judge;
    await orSkip(this, tpch.produce(await sharedKafka(this), scale));
    await tpch.fillPostgres();
    const verdicts: string[] = [];
    for (const question of tpch.questions) verdicts.push(Object.values(await judge.compare(question)).join(': '));
    expect(verdicts.map((each, i) => `${i + 1} ${each}`)).to.deep.equal(
      Array.from({ length: 22 }, (_, i) => `${i + 1} equal`),
    );
  });
});
