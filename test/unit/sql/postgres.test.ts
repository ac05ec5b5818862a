import { expect } from 'chai';
import { Canceled, runningJob } from '../../../src/sql/cancellation.ts';
import { Catalogue } from '../../../src/sql/catalogue/catalogue.ts';
import { Postgres } from '../../../src/sql/catalogue/postgres.ts';

describe("PGlite's thread", function () {
  // In a fresh clone, PGlite first has to make its database, beside the other suites.
  this.timeout(120_000);
  let postgres: Postgres;

  before(async () => {
    postgres = await Postgres.start();
  });

  after(() => postgres?.stop());

  /** Cancels the statement once it has used half a second of processor time, so that it has got past its start. */
  async function cancel(text: string) {
    const before = process.cpuUsage();
    const job = {
      id: 1,
      get isCanceled() {
        return process.cpuUsage(before).user > 500_000;
      },
    };
    expect(await runningJob.run(job, () => postgres.answer({ text })).catch((error) => error)).to.be.instanceOf(
      Canceled,
    );
  }

  it('stays if PostgreSQL notices a cancellation', async () => {
    const { instance } = postgres;
    await cancel('select count(*) from (select generate_series(1, 1e15::bigint)) n');
    expect(postgres.rows({ text: 'select 1' })).to.deep.equal([['1']]);
    expect(postgres.instance).to.equal(instance);
  });

  it('is replaced if a function never checks, and the next one has the same role, settings, tables and OIDs', async () => {
    const catalogue = new Catalogue(postgres);
    const shapes = ['a', 'b', 'c'].map((name) => ({ name, columns: [{ name: '_key', type: 'text' as const }] }));
    const text = `select relname, oid, reltype, relnatts, current_user, current_setting('timezone') from pg_class
      where relnamespace = 'public'::regnamespace order by 1`;
    const statement = { text, settings: { timezone: 'Asia/Tokyo' } };
    for (const shape of shapes) catalogue.define(shape);
    catalogue.define({ name: 'a', columns: [...shapes[0]!.columns, { name: 'more', type: 'text' }] });
    const before = postgres.rows(statement);
    const { instance } = postgres;
    await cancel("select translate(repeat('a', 300000), repeat('b', 300000), '')");
    expect(postgres.instance).to.equal(instance + 1);
    expect(postgres.rows(statement)).to.have.length(6).and.deep.equal(before);
  });
});
