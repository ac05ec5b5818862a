import { expect } from 'chai';
import { Copies } from '../../../src/sql/copy/copies.ts';
import { Feeds } from '../../../src/sql/copy/feeds.ts';
import type { Ask } from '../../../src/sql/copy/messages.ts';
import { absentName, type Part } from '../../../src/sql/copy/shape.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { untidyFields, untidyRows, untidyTypes } from '../../support/generators/untidy-rows.ts';
import { Random } from '../../support/protocol/mutations.ts';
import { CopyRig, readerOf } from '../../support/rigs/copy-rig.ts';

describe('columns that are added to a copy', () => {
  let rig: CopyRig;
  /** Counts the passes over all rows. */
  let copyCount = 0;
  /** Runs before each request for the values of further columns. */
  let beforeRepeat: (() => unknown) | undefined;

  beforeEach(async () => {
    rig = await CopyRig.start();
    beforeRepeat = undefined;
  });
  afterEach(() => rig.stop());

  const watchedAsk: Ask = async (request) => {
    if (request.kind === 'pull' && request.received === 0) copyCount += 1;
    if (request.kind === 'repeat') {
      await beforeRepeat?.();
      // This waits until the table has applied the writes.
      await rig.ask({ kind: 'open', table: 't' });
    }
    return rig.ask(request);
  };

  async function seen(part: Part, copies = rig.copies, ask = watchedAsk) {
    copyCount = 0;
    const { tables, connection, notices, positions, close } = await copies.open(['t'], ask, part);
    const { columns, storedNames, paths = [], relation } = tables[0]!;
    const names = [...storedNames.filter((name) => name !== absentName), ...paths.map(({ storedName }) => storedName)];
    const cells = names.map((name) => `coalesce(${name}::text, 'NULL')`);
    const sql = `select concat_ws(' ', ${cells}) from ${relation} order by id`;
    const result = await connection.runAndReadAll(sql).finally(close);
    return { columns, notices, positions, rows: result.getRows().flat() };
  }

  const naming = (...names: string[]): Part => ({ columns: new Set(names) });
  const listOf = (count: number, at: (i: number) => string): string[] => Array.from({ length: count }, (_, i) => at(i));
  const numbered = listOf(600, (i) => `{"a":${i},"b":${-i},"c":1}`);
  const both = listOf(600, (i) => `${i} ${-i}`);

  async function databaseCount(): Promise<number> {
    const connection = await rig.instance.connect();
    const { rowCount } = await connection.run(`from duckdb_databases() where database_name like 'copy%'`);
    connection.closeSync();
    return rowCount;
  }

  for (let seed = testSeed; seed < testSeed + runCount(testCount(12)); seed += 1) {
    it(`have the cells of a new copy from whole rows, while rows change and expire (seed ${seed})`, async () => {
      const random = new Random(seed);
      const rows = untidyRows(random, 2_000);
      const records = seed % 3 === 0 ? { records: { sinceMs: undefined, bytesMax: undefined } } : {};
      const table = { ...records };
      const topic = await rig.add(rows, { types: seed % 4 === 0 ? undefined : untidyTypes, table });
      if (seed % 5 === 2) rig.client = readerOf('k1');
      const feeds = new Feeds();
      const judge = new Copies(rig.instance, 0);
      const reach = { table: async () => new TableApi(topic.table, rig.client), consistency: () => rig.consistency };
      const askWhole: Ask = (request) => feeds.answer({ ...request, ...{ needs: undefined } }, reach);
      const change = (): void => {
        topic.nowMs += 1;
        for (let i = 0; i < 20; i += 1) {
          const value = i % 4 === 0 ? null : random.pick(rows);
          topic.write(`k${random.below(2_100)}`, value, random.below(2), i % 3 === 0 ? topic.nowMs + 2 : undefined);
        }
      };
      const names = [...untidyFields, '_key', '_version', '_timestamp', '_record_key', '_value', '_unfit'];
      let addedCount = 0;
      await seen(naming('int'));
      await seen(naming('int'), judge, askWhole);
      for (let round = 0; round < 5; round += 1) {
        const path = { column: 'inner', hops: [random.pick(['t', 'n', 0])], isText: random.below(2) === 0 };
        const part = { ...naming(random.pick(names), random.pick(names)), paths: round % 2 === 0 ? [path] : [] };
        beforeRepeat = () => {
          beforeRepeat = undefined;
          change();
        };
        const own = await seen(part);
        if (beforeRepeat === undefined && copyCount === 0) addedCount += 1;
        expect(own).to.deep.equal(await seen(part, judge, askWhole));
      }
      expect(addedCount).to.be.above(0);
    });
  }

  it('stay beside their rows across many batches and writes', async () => {
    const text = (i: number): string => `${i}`.padEnd(400, '.');
    const topic = await rig.add(listOf(26_000, (i) => `{"a":${i},"b":"${text(i)}"}`));
    await seen(naming('a'));
    for (let i = 0; i < 26_000; i += 100) topic.write(`k${i}`, `{"b":"${text(i)}","a":${i}}`);
    const { rows } = await seen(naming('b'));
    expect([rows.length, rows.findIndex((row, i) => row !== `${i} ${text(i)}`), copyCount]).to.deep.equal([
      26_000, -1, 0,
    ]);
  });

  it('have their values if they are more than a plan of vectors holds', async () => {
    const names = listOf(520, (i) => `c${i}`);
    await rig.add([...numbered, ...names.map((name) => `{"${name}":7}`)]);
    await seen(naming('a'));
    const { rows } = await seen(naming(...names));
    expect(rows.slice(numbered.length).filter((row) => `${row}`.includes('7'))).to.have.length(names.length);
  });

  it('take no type from a value that is gone before the next pass', async () => {
    const topic = await rig.add(numbered);
    await seen(naming('a'));
    beforeRepeat = () => topic.write('k500', '{"b":"x"}');
    rig.onReply = async ({ repeated }) => {
      if (repeated === undefined) return;
      topic.write('k500', numbered[500]!);
      await rig.ask({ kind: 'open', table: 't' });
    };
    expect([(await seen(naming('b'))).rows, copyCount]).to.deep.equal([both, 0]);
  });

  it('leave the copy as it was if the statement is canceled, and an open statement its rows', async () => {
    await rig.add(numbered);
    const open = await rig.copies.open(['t'], rig.ask, naming('a'));
    beforeRepeat = () => Promise.reject(new Error('canceled'));
    expect(await seen(naming('c')).catch(String)).to.equal('Error: canceled');
    beforeRepeat = undefined;
    expect([(await seen(naming('b'))).rows, copyCount, await databaseCount()]).to.deep.equal([both, 0, 1]);
    const { rowCount } = await open.connection.run(`from ${open.tables[0]!.relation}`).finally(open.close);
    expect(rowCount).to.equal(600);
  });

  it('give way to a new copy if the feed ends', async () => {
    await rig.add(numbered);
    await seen(naming('a'));
    beforeRepeat = () => rig.add(['{"a":1,"b":2}']);
    expect((await seen(naming('a', 'b'))).rows).to.deep.equal(['1 2']);
  });

  it('leave memory to other statements if DuckDB holds more than half of its limit', async () => {
    await rig.add(listOf(2_000, (i) => `{"a":"${'x'.repeat(3_000)}","b":${i}}`));
    const copies = new Copies(rig.instance, 10_000_000);
    await seen(naming('a'), copies);
    beforeRepeat = () => expect.fail('DuckDB would hold the rows twice.');
    expect([(await seen(naming('b'), copies)).rows.length, copyCount]).to.deep.equal([2_000, 1]);
  });

  it('give way to a new copy if memory holds the rows only once', async () => {
    await rig.stop();
    rig = await CopyRig.start({ memory_limit: '44MB', temp_directory: '' });
    await rig.add(listOf(8_000, (i) => `{"a":"${'x'.repeat(3_000)}","b":${i}}`));
    await (await rig.copies.open(['t'], rig.ask, naming('a'))).close();
    copyCount = 0;
    const { connection, tables, close } = await rig.copies.open(['t'], watchedAsk, naming('b'));
    const { relation, storedNames } = tables[0]!;
    const result = await connection.runAndReadAll(`select count(${storedNames[1]}) from ${relation}`).finally(close);
    expect([result.getRows(), copyCount, await databaseCount()]).to.deep.equal([[[8_000n]], 1, 1]);
  });
});
