import { expect } from 'chai';
import { follower, retentionRig } from '../../../support/rigs/retention-rig.ts';
import { until } from '../../../support/until.ts';

const record = '{"id":42}';

describe('a watch of the text 42, if the topic has both 42 and {"id":42}', () => {
  let rig: Awaited<ReturnType<typeof retentionRig>>;
  afterEach(() => rig.stop());

  /** Returns a watcher that is up to date. */
  async function watcherOf(exact: string | null, limit = 10, where?: string) {
    await rig.write([
      [0, record, '{"n":1}'],
      [1, '42', exact, 5],
    ]);
    const follow = follower(rig.nodes[0]!, { text: '42' }, limit, where);
    expect(new Map(await follow()).has(record)).to.equal(false);
    await follow();
    return follow;
  }

  for (const table of [{ nodeCount: 1 }, { nodeCount: 2 }, { nodeCount: 3, replicas: 2 }]) {
    for (const exact of ['{"n":2}', null]) {
      it(`gets the other row once retention has removed the ${exact} of 42, on ${table.nodeCount} node(s)`, async () => {
        rig = await retentionRig(table);
        const followers = [await watcherOf(exact, 1), follower(rig.nodes[0]!, { text: '42' }, 10, '{"n":1}')];
        await followers[1]!();
        await rig.dropBefore([0, 1]);
        for (const follow of followers) {
          expect((await follow()).slice(-2)).to.deep.equal([
            ['42', undefined],
            [record, '{"n":1}'],
          ]);
          expect(await follow()).to.deep.equal([]);
        }
      });
    }

    it(`gets the other row if it resumes right after the deletion, on ${table.nodeCount} node(s)`, async () => {
      rig = await retentionRig(table);
      await watcherOf('{"n":2}');
      const next = await rig.watches.rows({ text: Buffer.from('42') });
      const how = { hasAllParts: true, limit: 10, waitMs: 0 };
      const { position } = await next({ ...how, after: 'now' });
      await rig.dropBefore([0, 1]);
      const [deletion] = (await next({ ...how, after: position })).changes;
      const { changes } = await next({ ...how, after: deletion!.position });
      expect(`${changes.at(-1)?.key}`).to.equal(record);
    });

    for (const keepsAgedKeys of [false, true]) {
      const what = keepsAgedKeys ? 'only the deletion if 42 ages and is kept' : 'the other row as soon as 42 ages';
      it(`gets ${what}, on ${table.nodeCount} node(s)`, async () => {
        const maxAgeMs = 3_600_000;
        rig = await retentionRig({ ...table, partitioner: 'auto', settings: { maxAgeMs, keepsAgedKeys } });
        await rig.write([
          [0, record, '1', 10 * maxAgeMs],
          [1, '42', '2'],
        ]);
        const follow = follower(rig.nodes[0]!, { text: '42' });
        const changes = await follow();
        expect(changes.at(-1)).to.deep.equal(['42', '2']);
        const nowMs = rig.clock.nowMs.bind(rig.clock);
        rig.clock.nowMs = () => nowMs() + maxAgeMs;
        await until(async () => {
          changes.push(...(await follow()));
          return changes.some(([, value]) => value === undefined);
        });
        expect(changes.at(-1)).to.deep.equal(keepsAgedKeys ? ['42', undefined] : [record, '1']);
      });
    }

    it(`gets only the deletion while the tombstone of 42 counts, on ${table.nodeCount} node(s)`, async () => {
      rig = await retentionRig(table);
      const follow = await watcherOf('{"n":2}');
      await rig.write([[1, '42', null, 6]]);
      expect(await follow()).to.deep.equal([['42', undefined]]);
    });
  }

  it('gets only the deletion if a young 42 ends by its own expiry, in a table with maxAge', async () => {
    rig = await retentionRig({ nodeCount: 1, settings: { maxAgeMs: 3_600_000 } });
    const follow = await watcherOf('{"n":2}');
    const nowMs = Math.floor(rig.clock.nowMs());
    const headers = new Map([['bitacora-expires-at', Buffer.from(`${nowMs - 1}`)]]);
    rig.nodes[0]!.log.inner.appendForeign(1, Buffer.from('42'), Buffer.from('3'), nowMs, headers);
    await rig.write([]);
    expect(new Map(await follow())).to.deep.equal(new Map([['42', undefined]]));
  });

  it("gets the other row's writes while a slower replica still has 42", async () => {
    rig = await retentionRig({ nodeCount: 3, replicas: 2, partitioner: 'auto' });
    const late = rig.nodes[1]!;
    late.isBuilding = true;
    const follow = await watcherOf('{"n":2}');
    await rig.dropBefore([0, 1], late);
    expect((await follow()).at(-1)).to.deep.equal([record, '{"n":1}']);
    await rig.write([[0, record, '{"n":3}', 9]]);
    expect(await follow()).to.deep.equal([[record, '{"n":3}']]);
  });
});
