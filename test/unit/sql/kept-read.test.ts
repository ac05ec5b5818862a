import { DuckDBInstance } from '@duckdb/node-api';
import { expect } from 'chai';
import { allTime } from '../../../src/sql/log/coverage.ts';
import { chosenFrom, type Scope } from '../../../src/sql/log/kept-read.ts';
import type { Wanted } from '../../../src/sql/log/wanted.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';

// A statement repeats its filter and its limit, so its result cannot show that too many rows were chosen.
describe('the choice from a kept read', () => {
  it(`has just the rows and columns that a fresh read would store (TEST_SEED=${testSeed})`, async () => {
    const random = new Random(testSeed);
    const rows = Array.from({ length: 30 }, (_, id) => ({ id, ms: id % 10 === 9 ? null : id % 10 }));
    const values = rows.map(({ id, ms }) => `(${id}, make_timestamptz(1000 * ${ms}::bigint))`);
    const instance = await DuckDBInstance.create();
    const connection = await instance.connect();
    try {
      await connection.run(`create table kept as from (values ${values}) given(id, _timestamp)`);
      for (let round = 0; round < 60; round += 1) {
        const sinceMs = random.pick([allTime.sinceMs, random.below(5)]);
        const untilMs = random.pick([allTime.untilMs, 4 + random.below(5)]);
        const end = random.below(30);
        const page = random.pick([undefined, { count: random.below(9), order: ' order by id desc' }]);
        const wanted = { filter: `id < ${end}`, page } as Wanted;
        const sql = chosenFrom('kept', { flagRange: { sinceMs, untilMs } } as Scope, wanted, ['_timestamp']);
        const matches = rows.filter(({ id, ms }) => id < end && (ms === null || (sinceMs <= ms && ms < untilMs)));
        const expected = page ? matches.reverse().slice(0, page.count) : matches;
        const found = (await connection.runAndReadAll(sql)).getRows();
        expect(found, sql).to.deep.equal(expected.map(({ id }) => [true, id]));
      }
    } finally {
      connection.closeSync();
      instance.closeSync();
    }
  });
});
