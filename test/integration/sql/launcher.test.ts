import { expect } from 'chai';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { type SqlClient, SqlService } from '../../../src/sql/service.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { launchersOf, procFile, sqlProcessesOf } from '../../support/nodes/sql-processes.ts';
import { type CopiedTopic, CopyRig } from '../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

describe('the launcher of SQL processes', function () {
  this.timeout(120_000);
  const clock = new FakeClock();
  let rig: CopyRig;
  let topic: CopiedTopic;
  let sql: SqlService;

  const clientWith = (rights: string): SqlClient => ({
    rights: () => rights,
    view: () => undefined,
    tables: async () => [{ name: 't', isOpen: true }],
    table: async () => new TableApi(topic.table),
  });
  const run = (text: string, rights = 'all', signal = new AbortController().signal) =>
    sql.run(clientWith(rights), { text }, { signal, consistency: () => linearizable });
  const sum = async (rights?: string) => (await run('select sum(n), sum(length(text)) from t', rights)).next();
  const sums = [['499500', '5000000']];
  const parentOf = (id: number): number => Number(procFile(id, 'stat').split(') ')[1]!.split(' ')[1]);

  async function start(launcherFromBytes: number): Promise<void> {
    const limits = { processesMax: 3, bytesMax: undefined, tablesBytesMax: 0, timeoutMs: 60_000, idleMs: 60_000 };
    const metrics = new Metrics({ process: false });
    sql = new SqlService({ ...limits, launcherFromBytes, clock, logger: silentLogger, metrics });
    await clock.pass(1_000);
  }

  before(async () => {
    rig = await CopyRig.start();
    topic = await rig.add();
    for (let n = 0; n < 1_000; n += 1) topic.write(`k${n}`, JSON.stringify({ n, text: 'x'.repeat(5_000) }));
  });

  afterEach(async () => {
    await sql.stop();
    expect(sqlProcessesOf(process.pid)).to.deep.equal([]);
    await until(() => launchersOf(process.pid).length === 0);
  });

  after(() => rig?.stop());

  it('does not run beside a small node', async () => {
    await start(2 ** 40);
    expect(await sum()).to.deep.equal(sums);
    expect(sqlProcessesOf(process.pid).map(parentOf)).to.deep.equal([process.pid]);
    expect(launchersOf(process.pid)).to.deep.equal([]);
  });

  it('starts the processes of a large node, also several at once', async () => {
    await start(0);
    expect(await Promise.all(['a', 'b', 'c'].map(sum))).to.deep.equal([sums, sums, sums]);
    const [launcher] = launchersOf(process.pid);
    expect(sqlProcessesOf(process.pid).map(parentOf)).to.deep.equal([launcher, launcher, launcher]);
  });

  it('passes on a cancellation while PGlite blocks the process', async () => {
    await start(0);
    await sum();
    const [child] = sqlProcessesOf(process.pid);
    const ticks = (): number => Number(procFile(child!, 'stat').split(') ')[1]!.split(' ')[11]);
    const before = ticks();
    const leaving = new AbortController();
    const endless = run('select count(*) from (select generate_series(1, 1e15::bigint)) n', 'all', leaving.signal);
    await until(() => ticks() > before + 50);
    leaving.abort();
    expect(await endless.catch(String)).to.include('canceling statement');
    expect(await sum()).to.deep.equal(sums);
    expect(sqlProcessesOf(process.pid)).to.deep.equal([child]);
  });

  for (const [what, find] of Object.entries({ 'a SQL process': sqlProcessesOf, 'the launcher': launchersOf })) {
    it(`fails open results if ${what} is killed, and serves the next statement`, async () => {
      await start(0);
      const result = await run('select a.n from t a, t b');
      await result.next();
      const [child] = sqlProcessesOf(process.pid);
      process.kill(find(process.pid)[0]!, 'SIGKILL');
      await until(() => !sqlProcessesOf(process.pid).includes(child!));
      expect(await result.next().catch(String)).to.match(/ended unexpectedly \(.*SIGKILL\)/);
      expect(await sum()).to.deep.equal(sums);
      expect(sqlProcessesOf(process.pid).map(parentOf)).to.deep.equal(launchersOf(process.pid));
    });
  }
});
