import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { collectSeldom, fitHeapTo } from '../../../src/runtime/garbage.ts';
import { startInstance, workBytesOf } from '../../../src/sql/child/duck.ts';
import { idleAfterMs, OpenResults } from '../../../src/sql/child/open-results.ts';
import { PinnedTables } from '../../../src/sql/child/pinned-tables.ts';
import type { Rows } from '../../../src/sql/dialect/dialect.ts';
import { cellsOf, dataRows } from '../../../src/sql/encoded-rows.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { type CopiedTopic, CopyRig } from '../../support/rigs/copy-rig.ts';

const MiB = 2 ** 20;

describe('the memory of DuckDB', function () {
  this.timeout(120_000);

  it('limits its threads, and so do the processors', async () => {
    // DuckDB takes this variable for the number of processors.
    const threadsOf = async (processors: number, bytesMax: number): Promise<unknown> => {
      process.env.SLURM_CPUS_ON_NODE = `${processors}`;
      const instance = await startInstance(bytesMax).finally(() => delete process.env.SLURM_CPUS_ON_NODE);
      const connection = await instance.connect();
      const setting = await connection.runAndReadAll(`select current_setting('threads')::integer`);
      connection.closeSync();
      instance.closeSync();
      return setting.getRows()[0]![0];
    };
    expect([await threadsOf(64, 288 * MiB), await threadsOf(3, 4096 * MiB)]).to.deep.equal([4, 3]);
  });

  describe('with idle results', () => {
    const clock = new FakeClock();
    const text = randomBytes(10_000).toString('hex');
    const endings: AbortController[] = [];
    const cheapSql = 'select 1 from people a, people b';
    let rig: CopyRig;
    let results: OpenResults;
    let docs: CopiedTopic;

    type Result = Omit<Rows, 'close'> & { close(): void };

    /** Starts a statement of DuckDB on one table, up to its first rows, as a tool does for its first page. */
    function open(statement: string): Promise<Result> {
      const ending = new AbortController();
      endings.push(ending);
      const name = statement.includes('docs') ? 'docs' : 'people';
      return results.withRoom(async () => {
        const tables = await rig.copies.open([name], rig.ask);
        const { relation, storedNames } = tables.tables[0]!;
        const sql = statement.replaceAll(name, relation).replace('round', storedNames[0]!);
        const running = tables.connection.stream(sql).then((result): Rows => {
          const next = async () => {
            const chunk = await result.fetchChunk();
            return chunk?.rowCount
              ? dataRows(
                  chunk.getRows().map((row) => row.map(String)),
                  [],
                  [],
                )
              : undefined;
          };
          return { columns: [], next, close: () => result.closeSync() };
        });
        return { ...(await results.add(tables, running, ending.signal)), close: () => ending.abort() };
      });
    }

    async function rowsOf({ next }: Result): Promise<unknown[][]> {
      const rows: unknown[][] = [];
      for (let chunk = await next(); chunk !== undefined; chunk = await next()) {
        rows.push(...cellsOf({ length: 0, bytes: chunk }));
      }
      return rows;
    }

    /** Overwrites all 5 MB of `docs`, and checks that a statement sees the new rows. */
    async function overwrite(round: number): Promise<void> {
      for (let i = 0; i < 250; i += 1) docs.write(`k${i}`, `{"round":${round},"text":"${round}-${i}${text}"}`);
      const poll = await open('select count(*), min(round) from docs');
      expect(await rowsOf(poll)).to.deep.equal([['250', `${round}`]]);
      poll.close();
    }

    // The buffers of each round would otherwise make V8 collect the heap of the whole suite.
    before(collectSeldom);
    after(() => fitHeapTo('light'));

    beforeEach(async () => {
      rig = await CopyRig.start({ memory_limit: '64MiB', temp_directory: '' });
      results = new OpenResults(() => workBytesOf(rig.instance), 64 * MiB, clock);
      docs = await rig.add([], {}, 'docs');
      await rig.add(Array(100).fill('{"n":1}'), {}, 'people');
      await overwrite(0);
    });

    afterEach(async () => {
      for (const ending of endings.splice(0)) ending.abort();
      await rig.stop();
    });

    it('is not filled by changes of their own table or of another, and they keep their rows', async () => {
      const onOther = await open(cheapSql);
      const onSame = await open('select round from docs, range(1000)');
      for (let round = 1; round <= 15; round += 1) await overwrite(round);
      expect(await rowsOf(onOther)).to.have.length(10_000);
      const rounds = (await rowsOf(onSame)).flat();
      expect([rounds.length, new Set(rounds)]).to.deep.equal([250_000, new Set(['0'])]);
    });

    it('keeps a copy that is rebuilt before its statement begins', async () => {
      const tables = await rig.copies.open(['docs'], rig.ask);
      const { relation, storedNames } = tables.tables[0]!;
      for (let round = 1; round <= 4; round += 1) await overwrite(round);
      expect(tables.outdatedBytes()).to.be.above(0);
      const result = await tables.connection.runAndReadAll(`select count(*), max(${storedNames[0]}) from ${relation}`);
      expect(result.getRows()[0]!.map(String)).to.deep.equal(['250', '0']);
      await tables.close();
    });

    it('is taken from those that hold outdated copies when it runs out', async () => {
      const cheap = await open(cheapSql);
      const costly: Result[] = [];
      for (let round = 1; round <= 15; round += 1) {
        costly.push(await open('select round from docs, range(20)'));
        await clock.pass(idleAfterMs);
        await overwrite(round);
      }
      expect(await rowsOf(costly[0]!).catch(String)).to.include('another statement needed its memory');
      expect(await rowsOf(cheap)).to.have.length(10_000);
    });

    it('is taken from idle transactions that pin outdated copies, and is freed at their end', async () => {
      const pinnedRound = async (pinned: PinnedTables, name = 'docs'): Promise<string> => {
        const tables = await results.withRoom(() => pinned.during(() => pinned.open(rig.copies, [name], rig.ask)));
        const { relation, storedNames } = tables.tables[0]!;
        const result = await tables.connection.runAndReadAll(`select max(${storedNames[0]}) from ${relation}`);
        await tables.close();
        return `${result.getRows()}`;
      };
      const begin = (): PinnedTables => {
        const pinned = new PinnedTables(clock);
        endings.push(new AbortController());
        results.addTransaction(pinned, endings.at(-1)!.signal);
        return pinned;
      };
      const cheap = begin();
      await pinnedRound(cheap, 'people');
      const costly: PinnedTables[] = [];
      for (let round = 0; round < 15; round += 1) {
        costly.push(begin());
        await pinnedRound(costly[round]!);
        await clock.pass(idleAfterMs);
        await overwrite(round + 1);
        if (round === 1) expect(await Promise.all(costly.map((each) => pinnedRound(each)))).to.deep.equal(['0', '1']);
      }
      expect(await pinnedRound(costly[0]!).catch(String)).to.match(/lost the rows .* needed its memory/);
      expect(await pinnedRound(cheap, 'people')).to.equal('1');
      await Promise.all([cheap, ...costly].map((each) => each.close(undefined)));
      const connection = await rig.instance.connect();
      const copies = await connection.runAndReadAll(`from duckdb_databases() where database_name like 'copy%'`);
      connection.closeSync();
      expect(copies.getRows().length).to.be.within(1, 2);
    });

    it('is taken from those that hold sorted rows, but only after they have been idle for a while', async () => {
      const sorting = 'select md5(range::text) from people, range(2500) order by 1';
      const first = await open(sorting);
      let outcome: unknown;
      for (let i = 0; i < 10 && typeof outcome !== 'string'; i += 1) outcome = await open(sorting).catch(String);
      expect(outcome).to.include('Out of Memory');
      await clock.pass(idleAfterMs);
      expect(await (await open(sorting)).next()).not.to.equal(undefined);
      expect(await rowsOf(first).catch(String)).to.include('another statement needed its memory');
    });

    it('is not taken from a cheap one for a statement that is too large anyway', async () => {
      const cheap = await open(cheapSql);
      await clock.pass(idleAfterMs);
      const tooLarge = 'select md5(range::text) from people, range(100000) order by 1';
      expect(await open(tooLarge).catch(String)).to.include('Out of Memory');
      expect(await rowsOf(cheap)).to.have.length(10_000);
    });
  });
});
