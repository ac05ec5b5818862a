import { expect } from 'chai';
import { linearizable } from '../../../../src/table/consistency.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { runCount } from '../../../support/generators/counts.ts';
import { seedOr } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { follower, type RetentionSetup, retentionRig, type Written } from '../../../support/rigs/retention-rig.ts';
import type { ShardNode } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const spellingsOf = (row: number) => [`{"a":${row},"b":0}`, `{"b":0,"a":${row}}`];
const rowOf = (key: string): number => JSON.parse(key).a;
const stepOf = (value: string): number => JSON.parse(value).step;

/**
 * Writes and drops the records of two rows at random, while watchers read a few pages now and then. A watcher must
 * never get a value older than one that it has got and Kafka still has. It must end with Kafka's last records.
 */
async function checkOrder(setup: RetentionSetup, seed: number): Promise<void> {
  const random = new Random(seed);
  const rig = await retentionRig(setup);
  const kinds = [{ watched: { prefix: '' } }, { watched: { text: spellingsOf(0)[0]! } }];
  const watchers = [...kinds, { ...kinds[0]!, where: '{"isEven":true}' }].flatMap((kind: Kind) =>
    [1, 3, 10].map((limit) => {
      const begin = () => follower(random.pick(rig.nodes), kind.watched, limit, kind.where);
      const name = JSON.stringify({ ...kind, limit });
      return { ...kind, name, begin, follow: begin(), rows: new Map<string, string>(), got: [] as string[] };
    }),
  );
  /** A watcher that is still listing keys must start again if Kafka removes a record that it has missed. */
  const changesOf = (watcher: (typeof watchers)[number], pagesMax?: number) =>
    watcher.follow(pagesMax).catch((error) => {
      if (error.code !== 'position_gone' || starts.every((start) => start === 0)) throw error;
      Object.assign(watcher, { follow: watcher.begin(), rows: new Map(), got: [] });
      return watcher.follow(pagesMax);
    });
  const starts = [0, 0];
  const steps: string[] = [];
  let kept: Written[] = [];
  const followAll = async (pagesMax?: number): Promise<void> => {
    steps.push(` follow ${pagesMax ?? 'all'}`);
    for (const watcher of watchers) {
      const changes = await changesOf(watcher, pagesMax);
      const { name, rows, got } = watcher;
      for (const [key, value] of changes) {
        rows.delete(key);
        if (value === undefined) continue;
        rows.set(key, value);
        const isNewer = ([, each, text, step]: Written) =>
          rowOf(each) === rowOf(key) && got.includes(text!) && step! > stepOf(value);
        expect(kept.filter(isNewer), `seed ${seed}, ${name} got ${value} after ${steps}`).to.deep.equal([]);
        got.push(value);
      }
    }
  };
  try {
    if (seed % 2 === 0) await followAll();
    for (let step = 0; step < 24; step += 1) {
      const [kind, partition] = [random.below(8), random.below(2)];
      const own = kept.filter(([each]) => each === partition);
      if (kind === 0) await followAll(1 + random.below(3));
      else if (kind === 1 && own.length > 0) {
        const dropped = own.slice(0, random.pick([own.length, 1 + random.below(own.length)]));
        kept = kept.filter((each) => !dropped.includes(each));
        starts[partition]! += dropped.length;
        steps.push(` drop before ${starts}`);
        await rig.dropBefore(starts);
      } else {
        const key = spellingsOf(random.below(2))[setup.key === 'json' ? random.below(2) : 0]!;
        const value = random.below(5) === 0 ? null : JSON.stringify({ step, isEven: step % 2 === 0 });
        kept.push([partition, key, value, step]);
        steps.push(` write ${kept.at(-1)}`);
        await rig.write(kept.slice(-1));
      }
    }
    await followAll();
    const lasts = [0, 1].flatMap((row) => kept.filter(([, key]) => rowOf(key) === row).slice(-1));
    for (const { name, watched, where, rows } of watchers) {
      const isShown = ([, key, value]: Written) =>
        value !== null && ('prefix' in watched || rowOf(key) === 0) && (where === undefined || value.includes('true'));
      const expected = lasts.filter(isShown).map(([, key, value]) => [key, value]);
      expect([...rows], `seed ${seed}, ${name}: ${steps}`).to.have.deep.members(expected);
    }
  } finally {
    await rig.stop();
  }
}

type Kind = { watched: Parameters<typeof follower>[1]; where?: string };

describe('the order of the values that a watcher gets, if a row has records in several partitions', () => {
  const tables = [{ nodeCount: 1 }, { nodeCount: 2 }, { nodeCount: 3, replicas: 2 }];
  const formats = [
    { key: 'json', partitioner: 'auto' },
    { key: 'string', partitioner: 'auto' },
    { key: 'string', partitioner: 'murmur2' },
  ] as const;
  for (const table of tables) {
    for (const format of formats) {
      it(`never goes back, with ${format.key} keys placed by ${format.partitioner} on ${table.nodeCount} node(s)`, async () => {
        for (let run = 0; run < runCount(1); run += 1) {
          const seeds = Array.from({ length: 10 }, (_, i) => seedOr(0) + 10 * run + i);
          await Promise.all(seeds.map((seed) => checkOrder({ ...table, ...format }, seed)));
        }
      }).timeout(0);
    }
  }
});

describe('a watch of a divided table, whose row has records in several partitions', () => {
  let rig: Awaited<ReturnType<typeof retentionRig>>;
  afterEach(() => rig.stop());
  const valuesOf = (changes: [string, string | undefined][]) => changes.map(([, value]) => value);

  /** Calls `write` each time the first node has got the holders' changes, before it looks up their rows. */
  function beforeEachLookUp(write: () => Promise<void>): void {
    const holders = rig.nodes[0]!.table.holders!;
    const copies = holders.copies.bind(holders);
    holders.copies = (...given) => write().then(() => copies(...given));
  }

  for (const partitions of [[1], [0, 1], [1, 0]]) {
    it(`gets a value on each page, although a newer one always lies ahead in partition ${partitions}`, async () => {
      rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
      let step = 0;
      const write = (all = partitions) => rig.write(all.map((each) => [each, 'k', `${++step}`, step]));
      await write([0, 1]);
      beforeEachLookUp(write);
      const follow = follower(rig.nodes[0]!, { prefix: '' });
      const pages = [await follow(), await follow(), await follow()].map((each) => valuesOf(each).map(Number));
      expect(pages.map(({ length }) => length)).not.to.include(0);
      expect(pages.flat()).to.deep.equal(pages.flat().toSorted((a, b) => a - b));
    });
  }

  for (const othersPerWrite of [0, 12]) {
    it(`gets a value on each page, although each look-up finds the row in yet another partition, beside ${othersPerWrite} other keys`, async () => {
      rig = await retentionRig({ nodeCount: 2, partitions: 12, key: 'string', partitioner: 'auto' });
      let step = 0;
      const others = () => Array.from({ length: othersPerWrite }, (_, i): Written => [0, `${step}-${i}`, '0']);
      // The other keys are a backlog at the holder of the even partitions.
      const write = () => rig.write([[(2 * step + 1) % 12, 'k', `${++step}`, step], ...others()]);
      const follow = follower(rig.nodes[0]!, { prefix: '' });
      await follow();
      await write();
      beforeEachLookUp(write);
      const pages = [await follow(1), await follow(1), await follow(1)];
      expect(pages.map((page) => valuesOf(page.filter(([key]) => key === 'k')))).to.deep.equal([['2'], ['3'], ['4']]);
    });
  }

  for (const stage of ['listing', 'changes']) {
    it(`is not up to date without the row after its ${stage}, although the replica that it asks for changes lacks the latest record`, async () => {
      rig = await retentionRig({ nodeCount: 3, replicas: 2, key: 'string', partitioner: 'auto' });
      const [fast, slow] = rig.nodes.filter(({ shard }) => shard.holds(1));
      const follow = follower(rig.nodes[0]!, { prefix: '' }, stage === 'listing' ? 10 : 1);
      if (stage === 'changes') await follow();
      await rig.write([[0, 'k', '1']]);
      // A node that builds an index answers look-ups, but is not asked for changes.
      fast!.isBuilding = true;
      await slow!.log.holdReader();
      slow!.log.inner.appendForeign(1, Buffer.from('k'), Buffer.from('2'), Date.now() + 1_000);
      await until(() => fast!.table.replica.position(1) === 1);
      const changes = await follow();
      slow!.log.releaseReader();
      expect(valuesOf(changes).at(-1)).to.equal('2');
    });
  }

  it('lists the row, although only the other holder has read its winning record', async () => {
    rig = await retentionRig({ nodeCount: 3, replicas: 2, partitions: 3, key: 'string', partitioner: 'auto' });
    const [first, slow] = rig.nodes as [ShardNode, ShardNode];
    const shared = [0, 1, 2].find((each) => first.shard.holds(each) && slow.shard.holds(each))!;
    await rig.write([[[0, 1, 2].find((each) => !slow.shard.holds(each))!, 'k', '1']]);
    await slow.log.holdReader();
    slow.log.inner.appendForeign(shared, Buffer.from('k'), Buffer.from('2'), Date.now() + 1_000);
    await until(() => first.table.replica.position(shared) === 1);
    expect(new Map(await follower(slow, { prefix: '' })()).has('k')).to.equal(true);
    slow.log.releaseReader();
  });

  it('is not up to date without the row, if that moves to the other partition during the look-up', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const follow = follower(rig.nodes[0]!, { prefix: '' });
    await follow();
    await rig.write([[0, 'k', '1']]);
    const late: Written[] = [[1, 'k', '2', 5]];
    beforeEachLookUp(() => rig.write(late.splice(0)));
    expect(valuesOf(await follow())).to.deep.equal(['2']);
  });

  it('gets no older spelling if retention removes the current record during the look-up', async () => {
    const [a, b] = spellingsOf(0) as [string, string];
    rig = await retentionRig({ nodeCount: 2, partitioner: 'auto' });
    const follow = follower(rig.nodes[0]!, { prefix: '' });
    await rig.write([
      [0, b, '1', 1],
      [0, a, '2', 2],
    ]);
    await follow();
    await rig.write([[1, b, '3', 3]]);
    let lookUps = 0;
    beforeEachLookUp(async () => (++lookUps === 2 ? rig.dropBefore([0, 1]) : undefined));
    expect(valuesOf(await follow()).filter(Boolean)).to.deep.equal(['2']);
  });

  it('must start again, and can, after a partition that its node does not keep has lost records', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string', partitioner: 'auto' });
    const [asking, holder] = rig.nodes;
    const follow = follower(asking!, { prefix: '' });
    for (const key of 'abc') holder!.log.inner.appendForeign(1, Buffer.from(key), Buffer.from('1'), Date.now());
    await holder!.table.reach(linearizable);
    await follow();
    asking!.table.holders!.noteApplied(1, 2);
    const shorter = new MemoryLog('topic');
    await shorter.create({ partitions: 2, maxMessageBytes });
    shorter.appendForeign(1, Buffer.from('a'), Buffer.from('1'), Date.now());
    const { replica } = holder!.table;
    const { lineage } = replica;
    for (const { log } of rig.nodes) await log.remake(shorter);
    holder!.log.loseLineage('truncated');
    await until(() => replica.lineage !== lineage && replica.hasCaughtUp);
    expect(await follow().catch(({ code }) => code)).to.equal('position_gone');
    asking!.table.holders!.noteApplied(1, 3);
    expect((await asking!.table.read(Buffer.from('a'))).found?.latin1).to.equal('1');
    expect(new Map(await follower(asking!, { prefix: '' })())).to.deep.equal(new Map([['a', '1']]));
  });

  /** Waits until the nodes know of no stray key, so that the holders filter the changes themselves. */
  async function dropStrays(starts: readonly number[]): Promise<void> {
    await rig.dropBefore(starts);
    await until(() => rig.nodes.every(({ table }) => table.strayKeys.length === 0));
    await rig.write([]);
    await until(() => rig.nodes[0]!.table.holders!.strayKeys?.size === 0);
  }

  it('loses a stray value that matched its filter, although the latest record lies ahead when the stray goes', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string' });
    const { table } = rig.nodes[0]!;
    const key = [...'abcdef'].find((each) => table.homeOf(Buffer.from(each)) === 1)!;
    const follow = follower(rig.nodes[0]!, { prefix: '' }, 1, '{"n":1}');
    await table.holders!.listedStrayKeys();
    await follow();
    await rig.write([[0, key, '{"n":1}', 9]]);
    expect(valuesOf(await follow()).at(-1)).to.equal('{"n":1}');
    await rig.write([[1, key, '{"n":2}', 1]]);
    await dropStrays([1, 0]);
    expect(new Map([[key, 'stale'], ...(await follow())]).get(key)).to.equal(undefined);
  });

  it('gets no older stray value after a newer one, although the stray key is forgotten by then', async () => {
    rig = await retentionRig({ nodeCount: 2, key: 'string' });
    const { table } = rig.nodes[0]!;
    const key = [...'abcdef'].find((each) => table.homeOf(Buffer.from(each)) === 0)!;
    const follow = follower(rig.nodes[0]!, { prefix: '' }, 1);
    await follow();
    await rig.write([
      [1, key, '1', 1],
      [0, key, '2', 2],
    ]);
    await dropStrays([0, 1]);
    expect(new Set(valuesOf(await follow()))).to.deep.equal(new Set(['2']));
  });
});
