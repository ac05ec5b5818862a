import { expect } from 'chai';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { Deadline } from '../../../../src/table/consistency.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { mebibyte, QueryBench } from '../../../support/rigs/query-bench.ts';

describe('the allowance of queries', () => {
  /** Starts a query that holds so many bytes until it is ended. */
  function start(allowance: Allowance, clock: FakeClock, bytes: number) {
    const query = { isRunning: false, end: () => {} };
    const outcome = allowance
      .run(new Deadline(clock, 1_000), async (fits) => {
        query.isRunning = fits(bytes);
        if (!query.isRunning) return undefined;
        return new Promise<string>((resolve) => {
          query.end = () => resolve('done');
        });
      })
      .catch(({ code, detail }) => `${code}: ${detail}`);
    return Object.assign(query, { outcome });
  }

  it('runs one heavy query at a time, in their order, and keeps no light one waiting', async () => {
    const allowance = new Allowance(64 * mebibyte);
    const clock = new FakeClock();
    const queries = [10, 10, 10, 4, 0.01].map((size) => start(allowance, clock, size * mebibyte));
    const running = () => nextTurn().then(() => queries.map(({ isRunning }) => isRunning));
    expect(await running()).to.deep.equal([true, false, false, true, true]);
    queries[0]!.end();
    expect(await running()).to.deep.equal([true, true, false, true, true]);
    await clock.pass(999);
    expect(await Promise.race([queries[2]!.outcome, nextTurn()])).to.equal(undefined);
    await clock.pass(1);
    expect(await queries[2]!.outcome).to.match(/^query_too_slow: .* waiting for 1000 ms/);
    queries[1]!.end();
    await queries[1]!.outcome;
    expect(start(allowance, clock, 10 * mebibyte).isRunning).to.equal(true);
  });

  it('lets another task wait for one slice, however many queries run', async () => {
    const bench = await new QueryBench().fill(500, (a) => ({ a, text: 'x'.repeat(500) }));
    let looks = 0;
    const workMs = (units: number): number => {
      looks += Math.sign(units);
      return looks * 3;
    };
    const clock = { ...bench.parts.clock, workMs };
    const asked = Array.from({ length: 20 }, () => bench.ask({ count: true }, { clock, columns: undefined }));
    await nextTurn();
    const before = looks;
    await nextTurn();
    expect(looks - before).to.equal(1);
    for (const { count } of await Promise.all(asked)) expect(count).to.equal(500);
  });

  it('makes large groups begin again in their turn, with the same result', async () => {
    const bench = await new QueryBench().fill(12_000, (a) => ({ a, b: a % 7 }));
    const texts = { group: '{"by":["a"],"values":{"sum":{"$sum":"b"}}}', sort: ['-sum'], limit: 3 };
    const { groups } = await bench.ask(texts);
    bench.msPerLook = 3;
    let attempts = 0;
    const positions = () => [attempts++];
    const allowance = new Allowance(0);
    const results = await Promise.all([1, 2, 3, 4, 5].map(() => bench.ask(texts, { allowance, positions })));
    for (const result of results) expect(result.groups).to.deep.equal(groups);
    expect(attempts).to.be.above(results.length);
  });
});
