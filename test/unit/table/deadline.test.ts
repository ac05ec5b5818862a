import { expect } from 'chai';
import { tableFormat } from '../../../src/formats/formats.ts';
import { parseQuery } from '../../../src/query/query.ts';
import { pause } from '../../../src/runtime/clock.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../src/table/consistency.ts';
import type { Table } from '../../../src/table/table.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { ReplicaRig, testStore } from '../../support/rigs/replica-rig.ts';
import { shardNodes } from '../../support/rigs/shard-rig.ts';

const limits = { valueBytesMax: 1_000, readTimeoutMs: 5_000, writeTimeoutMs: 5_000 };
const never = () => new Promise<never>(() => {});
const format = () => tableFormat({ topic: 'topic', key: 'json', value: 'json', registry: undefined });

/** Makes the index of keys wait for ever, as it does for a slow registry. */
function stallKeys({ keys }: Table, isBuilt: boolean): void {
  const stalled = { isBuilt: { value: isBuilt }, working: { value: never() }, build: { value() {} } };
  Object.defineProperties(keys.finder!.index, stalled);
}

describe('the deadline of a request', () => {
  let tables: Table[];
  afterEach(() => Promise.all(tables.map((table) => table.stop())));

  /** Lets the time pass in steps, and returns the code of the request's error with the second in which it came. */
  async function failure(clock: FakeClock, request: Promise<unknown>, each = (_second: number): void => {}) {
    let code: string | undefined;
    request.then(
      () => (code = 'none'),
      (error: BitacoraError) => (code = error.code),
    );
    let second = 0;
    for (; code === undefined && second < 12; second += 1) {
      each(second);
      await clock.pass(1_000);
    }
    return [code, second];
  }

  it('covers the wait for sorted keys and that for a consistency', async () => {
    const rig = new ReplicaRig({ store: testStore() });
    tables = [rig.table(limits)];
    await rig.createTopic();
    rig.write('a', '1');
    const buildIndex = rig.store.buildIndex.bind(rig.store);
    let maySort = false;
    rig.store.buildIndex = () => maySort && buildIndex();
    await rig.run();
    rig.log.latestEnds = never;
    const asked = new TableApi(tables[0]!).queries.result(parseQuery({}), linearizable);
    const ended = await failure(rig.clock, asked, (second) => (maySort = second >= 3));
    expect(ended).to.deep.equal(['log_unavailable', 5]);
  });

  for (const [name, isBuilt, code, ask] of [
    ['a query', false, 'not_caught_up', (api: TableApi) => api.queries.result(parseQuery({}), linearizable)],
    ['a query', true, 'query_too_slow', (api: TableApi) => api.queries.result(parseQuery({}), linearizable)],
    ['a look-up', true, 'not_caught_up', async (api: TableApi) => api.reads.get(Buffer.from('1'), linearizable)],
    ['a scan', true, 'not_caught_up', async (api: TableApi) => (await api.scans.rows({}, linearizable)).first()],
  ] as const) {
    it(`covers the wait of ${name} for ${isBuilt ? 'new keys' : 'the index of keys'}`, async () => {
      const rig = new ReplicaRig({ store: testStore() });
      const parts = { ...limits, format: format() };
      tables = [rig.table(parts)];
      await rig.run();
      stallKeys(tables[0]!, isBuilt);
      const latestEnds = rig.log.latestEnds.bind(rig.log);
      rig.log.latestEnds = (only) => pause(rig.clock, 3_000).then(() => latestEnds(only));
      expect(await failure(rig.clock, ask(new TableApi(tables[0]!)))).to.deep.equal([code, 5]);
    });
  }

  const key = Buffer.from('1');
  for (const [name, code, ask] of [
    ['a write', 'none', (api: TableApi) => api.writes.one({ key, value: key }, 'logged')],
    ['a local look-up', 'none', async (api: TableApi) => api.reads.get(key, local)],
    ['a linearizable look-up', 'partition_unavailable', async (api: TableApi) => api.reads.get(key, linearizable)],
  ] as const) {
    it(`${code === 'none' ? 'does not fail' : 'fails'} ${name} with SHARD while another node waits for new keys`, async () => {
      const clock = new FakeClock();
      const { nodes } = await shardNodes(2, { partitions: 2, replicas: 1, format, clock });
      tables = nodes.map(({ table }) => table);
      stallKeys(tables[1]!, true);
      expect(await failure(clock, ask(new TableApi(tables[0]!)))).to.deep.equal([code, 5]);
    });
  }

  it('covers all rounds of a look-up by value with SHARD', async () => {
    const clock = new FakeClock();
    const { nodes } = await shardNodes(2, { partitions: 2, replicas: 1, format, clock });
    tables = nodes.map(({ table }) => table);
    const { log } = nodes[1]!;
    const latestEnds = log.latestEnds.bind(log);
    log.latestEnds = (only) => {
      log.latestEnds = never;
      return pause(clock, 3_000).then(() => latestEnds(only));
    };
    const asked = new TableApi(tables[0]!).reads.get(Buffer.from('1'), linearizable);
    expect(await failure(clock, Promise.resolve(asked))).to.deep.equal(['partition_unavailable', 5]);
  });
});
