import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { LiveResults, TableApi } from '../../../../src/table/api/table-api.ts';
import type { LiveOutcome } from '../../../../src/table/live/shared-query.ts';
import type { Table } from '../../../../src/table/table.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const lastHour = '{"ts":{"$gte":{"$now":"-1h"},"$lte":{"$now":"0s"}}}';
const byHour = '{"by":[{"field":"ts","every":"1h"}],"values":{"n":{"$count":{}}}}';
const pageOptions = { lengthMax: 1e6, showsKeys: false };

describe('relative constants at a node', () => {
  let node: TestNode;

  /** Writes rows whose times are so many minutes from the node's. */
  async function start(...minutes: number[]): Promise<void> {
    node = await startReadyNode({ indexes: [['ts']] });
    for (const each of minutes) {
      const value = { ts: new Date(node.clock.wallMs + each * 60_000), ms: 5 };
      await ask(node, 'PUT', `/rpc?key=${each}&value=${encodeURIComponent(JSON.stringify(value))}`);
    }
  }
  afterEach(() => node.stop());

  const query = async (body: string) => (await ask(node, 'POST', '/rpc/query', { body })).json();

  it('count from the time of each request', async () => {
    await start(-90, -30, 10, 20);
    const counts = async (): Promise<unknown[]> => [
      (await query(`{"where":${lastHour},"count":true}`)).count,
      (await ask(node, 'GET', `/rpc/query?count=true&where=${encodeURIComponent(lastHour)}`)).json().count,
      ((await ask(node, 'GET', `/rpc/scan?where=${encodeURIComponent(lastHour)}`)).json().entries as unknown[]).length,
    ];
    expect(await counts()).to.deep.equal([1, 1, 1]);
    node.clock.wallMs += 25 * 60_000;
    expect(await counts()).to.deep.equal([3, 3, 3]);
  });

  it('move a live result without any write, also for a client that joins it', async () => {
    await start(-30, 10, 20);
    const clock = new FakeClock();
    node.clock.after = (delayMs, callback) => clock.after(delayMs, callback);
    const results = new LiveResults({ clock: node.clock, logger: silentLogger });
    const request = { query: parseQuery({ where: lastHour, count: true }), options: pageOptions, onNews: () => {} };
    const join = () => new TableApi(node.table).queries.live(results, { ...request, consistency: { level: 'local' } });
    const next = async (subscription: Awaited<ReturnType<typeof join>>, passingMs = 0) =>
      (await until(async () => clock.pass(passingMs).then(() => subscription.take() as LiveOutcome))).page!.count;
    const first = await join();
    expect(await next(first)).to.equal(1);
    node.clock.wallMs += 25 * 60_000;
    expect(await next(first, 1_000)).to.equal(3);
    node.clock.wallMs += 10 * 60_000;
    const second = await join();
    expect(await next(second)).to.equal(2);
    for (const each of [first, second]) each.close();
  });

  it('are refused by watches and includes', async () => {
    await start();
    const watch = await ask(node, 'GET', `/rpc/watch?where=${encodeURIComponent(lastHour)}`);
    const include = await query(`{"include":{"a":{"table":"test","key":"k","where":${lastHour}}}}`);
    for (const { detail } of [watch.json(), include]) expect(detail).to.include('cannot follow the clock');
  });

  it('get a hint if the field holds no times, and none if the times are just others', async () => {
    await start(-90);
    expect(await query(`{"where":${lastHour}}`)).not.to.have.property('hints');
    const { hints } = await query(`{"where":${lastHour.replace('ts', 'ms')}}`);
    expect(JSON.stringify(hints)).to.match(/kind_differs.*holds numbers.*epoch_ms/);
  });
});

describe('groups by time and relative constants with SHARD', () => {
  let nodes: ShardNode[];
  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  /** The clock of the second node is wrong by a day. Eight rows are of the last hour, and one has a number. */
  async function start(partitioner: 'murmur2' | 'auto'): Promise<Table> {
    const clock = new FakeClock(Date.parse('2026-03-01T10:20:00Z'));
    const rig = await shardNodes(2, { partitions: 2, replicas: 1, partitioner, clock });
    ({ nodes } = rig);
    Object.assign(nodes[1]!.table, {
      clock: Object.assign(new FakeClock(0), { nowMs: () => clock.nowMs() + 86_400_000 }),
    });
    for (let id = 0; id < 12; id += 1) {
      const key = Buffer.from(`k${id}`);
      const ts = id === 11 ? 5 : new Date(clock.nowMs() - id * 8 * 60_000);
      rig.topic.appendForeign(partitioners.murmur2(key, 2), key, Buffer.from(JSON.stringify({ ts })), 1);
    }
    return nodes[0]!.table;
  }

  const page = (table: Table, texts: QueryTexts) =>
    new TableApi(table).queries.page(parseQuery(texts), { level: 'linearizable' }, pageOptions);

  for (const partitioner of ['murmur2', 'auto'] as const) {
    it(`go by the clock of the node that is asked, with the partitioner ${partitioner}`, async () => {
      const table = await start(partitioner);
      expect((await page(table, { where: lastHour, group: byHour })).groups).to.deep.equal([
        '{"ts":"2026-03-01T09:00:00.000Z","n":5}',
        '{"ts":"2026-03-01T10:00:00.000Z","n":3}',
      ]);
      expect((await page(table, { group: byHour })).hints.map(({ code }) => code)).to.deep.equal(['not_a_time']);
    });
  }
});
