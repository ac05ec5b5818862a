import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { linearizable } from '../../../../src/table/consistency.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import type { WatchPosition } from '../../../../src/table/table.ts';
import { View } from '../../../../src/table/view.ts';
import { follower, retentionRig, type Written } from '../../../support/rigs/retention-rig.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

/** No node would choose the stored spelling for a new key. */
const [asked, stored, other] = ['{"a":1,"b":2}', '{"b":2.0,"a":1}', '{"b":3,"a":1}'].map((text) => Buffer.from(text));
const maxAgeMs = 3_600_000;

for (const isWhole of [true, false]) {
  describe(`a watch of one row of a ${isWhole ? 'whole' : 'divided'} table, whose spelling leaves memory`, () => {
    let nodes: ShardNode[];
    afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

    // A divided table answers this watcher with `position_gone` once a tombstone has ended.
    for (const cause of ['retention', 'maxAge', ...(isWhole ? ['the end of its tombstone'] : [])]) {
      it(`reports the row as gone after ${cause}, although the watcher was away`, async () => {
        const format = () => tableFormat({ topic: 'topic', key: 'json', value: 'json', registry: undefined });
        const settings = { retention: { isAllowed: true }, ...(cause === 'maxAge' && { maxAgeMs }) };
        const options = { partitions: 1, replicas: 1, format, settings, isWhole, topicId: 'Yw4k5mUqTLi5jCrGBpLzIw' };
        const rig = await shardNodes(isWhole ? 1 : 2, options);
        const { topic, clock } = rig;
        ({ nodes } = rig);
        const holder = nodes.find(({ shard }) => shard.holds(0))!;
        const { table } = nodes.at(-1)!;
        const nowMs = clock.nowMs.bind(clock);
        const write = (key: Buffer, value: Buffer | null) => topic.appendForeign(0, key, value, Math.floor(nowMs()));
        for (const key of [stored!, other!]) write(key, Buffer.from('1'));
        await holder.table.reach(linearizable);
        const { watches } = new TableApi(table);
        const pageOf = async (watched: 'rows' | 'bytes', after: 'start' | WatchPosition) => {
          const next = watched === 'rows' ? await watches.rows({ text: asked! }) : watches.bytes({ key: asked! });
          return next({ after, hasAllParts: !isWhole, limit: 10, waitMs: 0 });
        };
        const [ofRow, ofBytes] = [await pageOf('rows', 'start'), await pageOf('bytes', 'start')];
        expect(ofRow.changes.map(({ key, gone }) => [key, gone])).to.deep.equal([[stored, undefined]]);

        if (cause === 'retention') for (const { log } of nodes) log.earliest = 2;
        else if (cause === 'maxAge') clock.nowMs = () => nowMs() + maxAgeMs;
        else {
          for (const key of [stored!, other!]) write(key, null);
          await holder.table.reach(linearizable);
        }
        const { store, replica } = holder.table;
        await until(() => {
          if (cause === 'the end of its tombstone') store.sweep(nowMs() + 2 * 86_400_000, 1_000);
          return store.copies(stored!, 0).length === 0 && replica.lineage!.logStarts[0] === holder.log.earliest;
        });

        const { changes } = await pageOf('rows', ofRow.position);
        expect(changes.map(({ key, gone }) => [key, gone !== undefined])).to.deep.equal([[stored, true]]);
        expect((await pageOf('bytes', ofBytes.position)).changes).to.deep.equal([]);
      });
    }

    /** Watches `text`, and returns the changes after further writes and a removal of the records below `starts`. */
    async function changesAfter(text: string, first: readonly Written[], then: readonly Written[], starts: number[]) {
      const rig = await retentionRig({ nodeCount: isWhole ? 1 : 2 });
      const { watches, write } = rig;
      ({ nodes } = rig);
      const pageOf = async (after: 'start' | WatchPosition) =>
        (await watches.rows({ text: Buffer.from(text) }))({ after, hasAllParts: !isWhole, limit: 10, waitMs: 0 });
      await write(first);
      const { position } = await pageOf((await pageOf('start')).position);
      await write(then);
      await rig.dropBefore(starts);
      return (await pageOf(position)).changes.map(({ key, gone }) => `${gone ? 'delete' : 'put'} ${key}`);
    }

    it('finds the row of a short text, although a new key would have other fields', async () => {
      const changes = await changesAfter('42', [[0, '{"id":42}', '1']], [[0, '{"sku":7}', '1']], [1, 0]);
      expect(changes).to.deep.equal(['delete {"id":42}']);
    });

    it('keeps a row whose tombstone in another spelling has lost, and was then removed', async () => {
      const changes = await changesAfter(`${asked}`, [[0, `${asked}`, '1']], [[1, `${stored}`, null, -5]], [0, 1]);
      expect(changes.at(-1) ?? 'put').to.match(/^put/);
    });

    it('deletes the former text of a row that was written again in another spelling', async () => {
      const changes = await changesAfter(`${asked}`, [[0, `${stored}`, '1']], [[1, `${asked}`, '2', 5]], [1, 0]);
      expect(changes).to.include(`delete ${stored}`);
      expect(changes.at(-1)).to.equal(`put ${asked}`);
    });
  });
}

describe('a watch of a whole table whose keys have several spellings', () => {
  let rig: Awaited<ReturnType<typeof retentionRig>>;
  afterEach(() => rig.stop());

  it('counts the removed keys that it has decoded as working memory, until the table stops', async () => {
    const memory = new MemoryBudget(2 ** 30);
    const cached = () => memory.working.account.bytesOf('caches');
    rig = await retentionRig({ nodeCount: 1, settings: { memory } });
    await rig.write(Array.from({ length: 100 }, (_, i) => [0, `{"a":${i},"b":"${'x'.repeat(100)}"}`, '1']));
    const follow = follower(rig.nodes[0]!, { text: `${asked}` });
    await follow();
    await rig.dropBefore([100, 0]);
    const before = cached();
    await follow();
    expect(cached() - before).to.be.above(100 * 100);
    await rig.stop();
    expect(cached()).to.equal(0);
  });

  it('does not show where or when a spelling was written that the client may not read', async () => {
    rig = await retentionRig({ nodeCount: 1 });
    await rig.write([[0, `${asked}`, '1']]);
    const prefix = Buffer.from('{"a"');
    const rows = { text: undefined, showsBytes: false, view: View.ofKeys([prefix]) };
    const pageOf = (after: 'start' | WatchPosition) =>
      rig.nodes[0]!.table.watch({ keys: { prefix }, after, limit: 10, waitMs: 0 }, rows);
    const first = await pageOf('start');
    await rig.write([[1, `${stored}`, '2', 5]]);
    const { changes } = await pageOf(first.position);
    const { timestampMs } = first.changes[0]!.record;
    const shown = changes.map(({ key, gone, record }) => [key, gone, record.partition, record.timestampMs]);
    expect(shown).to.deep.equal([[asked, 'deleted', 0, timestampMs]]);
  });
});
