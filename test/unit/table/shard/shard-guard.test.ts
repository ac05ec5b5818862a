import { expect } from 'chai';
import { plain, type TableFormat } from '../../../../src/formats/format.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { Shard } from '../../../../src/table/placement.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { ShardNode } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const jsonKeys = (): TableFormat => tableFormat({ topic: 'topic', key: 'json', value: 'string', registry: undefined });

describe('a record without a value at a node that keeps a part of the table', () => {
  let clock: FakeClock;
  let topic: MemoryLog;
  let nodes: ShardNode[];

  beforeEach(async () => {
    clock = new FakeClock();
    topic = new MemoryLog('topic');
    nodes = [];
    await topic.create({ partitions: 2, maxMessageBytes: 1_000_000 });
  });

  afterEach(() => Promise.all([...nodes.map(({ table }) => table.stop()), clock.pass(30_000)]));

  async function start(format = (): TableFormat => plain): Promise<void> {
    for (const index of [0, 1]) {
      nodes.push(new ShardNode(new Shard(index, 2, 1), topic, nodes, 'auto', clock, format()));
    }
    await Promise.all(nodes.map(({ table }) => table.run()));
    await passUntil(() => nodes.every(({ table }) => table.status().ready && table.store.isOrdered));
  }

  function produce(partition: number, key: string, kind: 'value' | 'tombstone' | 'expired value', agoMs: number) {
    const expiry = ['bitacora-expires-at', Buffer.from(String(clock.nowMs() - 100_000))] as const;
    const value = kind === 'tombstone' ? null : Buffer.from(kind);
    const headers = kind === 'expired value' ? [expiry] : undefined;
    return topic.append({ partition, key: Buffer.from(key), value, timestampMs: clock.nowMs() - agoMs, headers });
  }

  const passUntil = (isDone: () => boolean) => until(isDone, { pause: () => clock.pass(50) });
  const has = (key: string): boolean => nodes[1]!.table.store.copies(Buffer.from(key), 0).length > 0;

  /** Sweeps as a node that writes no tombstones would when every record is old enough to go. */
  async function sweepUntilGone(key: string): Promise<void> {
    await passUntil(() => nodes[1]!.table.store.sweep(2 ** 42, 100) && !has(key));
  }

  for (const kind of ['tombstone', 'expired value'] as const) {
    for (const [where, older, latest, format] of [
      ['in another partition', 'k', 'k', undefined],
      ['under another spelling', '{"a":1,"b":2}', '{"b":2,"a":1}', jsonKeys],
    ] as const) {
      it(`stays while the ${kind} hides a value ${where}, and goes after that`, async () => {
        await produce(0, older, 'value', 600_000);
        await produce(1, latest, kind, 300_000);
        await produce(1, '{"alone":1}', kind, 300_000);
        await start(format);
        await sweepUntilGone('{"alone":1}');
        expect(has(latest)).to.equal(true);
        expect(
          (await new TableApi(nodes[0]!.table).reads.get(Buffer.from(older), { level: 'local' })).reading.found,
        ).to.equal(undefined);

        await produce(0, older, 'tombstone', 600_000);
        await clock.leap(60_000);
        await sweepUntilGone(latest);
      });
    }
  }

  it('stays while keys at the other node wait for their schema', async () => {
    const older = '{"a":1,"b":2}';
    const latest = '{"b":2,"a":1}';
    await produce(0, older, 'value', 600_000);
    await produce(1, latest, 'tombstone', 300_000);
    await start(jsonKeys);
    const { index } = nodes[0]!.table.keys.finder!;
    await passUntil(() => index.isBuilt);
    Object.defineProperties(index, { working: { value: new Promise(() => {}) }, spellings: { value: () => [] } });
    for (let second = 0; second < 12; second += 1) {
      nodes[1]!.table.store.sweep(2 ** 42, 100);
      await clock.pass(1_000);
    }
    expect(has(latest)).to.equal(true);
  });

  it('stays while the node with the other partition is away', async () => {
    await produce(1, 'k', 'tombstone', 300_000);
    await start();
    nodes[0]!.reach = 'away';
    for (let pass = 0; pass < 3; pass += 1) {
      nodes[1]!.table.store.sweep(2 ** 42, 100);
      await clock.pass(100);
    }
    expect(has('k')).to.equal(true);
    nodes[0]!.reach = 'well';
    await sweepUntilGone('k');
  });
});
