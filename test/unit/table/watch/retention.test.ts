import type { ServerResponse } from 'node:http';
import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { linearizable } from '../../../../src/table/consistency.ts';
import { scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { runCount } from '../../../support/generators/counts.ts';
import { seedOr } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { follower, type RetentionSetup, retentionRig, type Written } from '../../../support/rigs/retention-rig.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

type Rig = Awaited<ReturnType<typeof retentionRig>>;

const spellings = ['{"a":1,"b":2}', '{"b":2,"a":1}', '{"a":1, "b":2}'];
const prefix = '{"a"';

/**
 * Writes and drops records of one row at random. Each watcher must end with the last record that Kafka still has. With
 * an odd seed the timestamps are random too, and a new watcher tells which record counts.
 */
async function checkHistory(setup: RetentionSetup, seed: number): Promise<void> {
  const random = new Random(seed);
  const rig = await retentionRig(setup);
  // A watch asks no node for changes that is building an index. Such a node still answers look-ups, and drops last.
  const late = setup.replicas === 2 && seed % 4 < 2 ? rig.nodes[1] : undefined;
  if (late !== undefined) late.isBuilding = true;
  const limit = random.pick([1, 10]);
  const watchers = [
    { name: 'key', follow: follower(rig.nodes[0]!, { text: spellings[0]! }, limit) },
    { name: 'table', follow: follower(rig.nodes[0]!, { prefix: '' }, limit) },
    { name: 'prefix', follow: follower(rig.nodes[0]!, { prefix }, limit) },
    { name: 'where', follow: follower(rig.nodes[0]!, { prefix: '' }, limit, '{"isEven":true}') },
  ].map((each) => ({ ...each, rows: new Map<string, string>() }));
  const isSkewed = seed % 2 === 1;
  const starts = [0, 0];
  const steps: string[] = [];
  let kept: Written[] = [];
  const followAll = async (): Promise<void> => {
    for (const { follow, rows } of watchers) {
      for (const [each, now] of await follow()) {
        if (now === undefined) rows.delete(each);
        else rows.set(each, now);
      }
    }
  };
  const check = async (): Promise<void> => {
    const listed = async () => (await follower(rig.nodes[0]!, { prefix: '' })()).find(([, each]) => each);
    const [key, value] = (isSkewed ? await listed() : (kept.at(-1)?.slice(1, 3) as string[] | undefined)) ?? [];
    steps.push(' check');
    await followAll();
    for (const { name, rows } of watchers) {
      const isLeftOut = name === 'prefix' ? !key?.startsWith(prefix) : name === 'where' && !value?.includes('true');
      expect([...rows], `seed ${seed}, ${name}: ${steps}`).to.deep.equal(value && !isLeftOut ? [[key, value]] : []);
    }
  };
  try {
    for (let step = 0; step < 12; step += 1) {
      const [kind, partition] = [random.pick(['write', 'write', 'drop']), random.below(2)];
      const own = kept.filter(([each]) => each === partition);
      if (kind === 'write') {
        const key = setup.key === 'json' ? random.pick(spellings) : spellings[0]!;
        const value = random.below(2) === 0 ? null : JSON.stringify({ step, isEven: step % 2 === 0 });
        kept.push([partition, key, value, isSkewed ? random.below(8) : step]);
        steps.push(` write ${kept.at(-1)}`);
        await rig.write(kept.slice(-1));
      } else if (kind === 'drop' && own.length > 0) {
        const dropped = own.slice(0, random.pick([own.length, 1 + random.below(own.length)]));
        kept = kept.filter((each) => !dropped.includes(each));
        starts[partition]! += dropped.length;
        steps.push(` drop before ${starts}`);
        if (late !== undefined) await rig.dropBefore(starts, late).then(followAll);
        await rig.dropBefore(starts);
      }
      if (random.below(2) === 0) await check();
    }
    await check();
  } finally {
    await rig.stop();
  }
}

describe("a watch of a topic whose old records Kafka's retention deletes", () => {
  const tables = [{ nodeCount: 1 }, { nodeCount: 2 }, { nodeCount: 3, replicas: 2 }];
  for (const table of tables) {
    for (const key of ['json', 'string'] as const) {
      it(`ends with the topic's last record, with ${key} keys on ${table.nodeCount} node(s)`, async () => {
        const setup = { ...table, key, partitioner: 'auto' } as const;
        for (let run = 0; run < runCount(1); run += 1) {
          await Promise.all(Array.from({ length: 20 }, (_, i) => checkHistory(setup, seedOr(0) + 20 * run + i)));
        }
      }).timeout(0);
    }
  }

  it('sends no key outside its prefix, if the keys turn out to be plain while it waits for a schema', async () => {
    const unanswered: ServerResponse[] = [];
    let isSlow = true;
    const refuse = (response: ServerResponse) => response.writeHead(404).end('{"error_code":40403}');
    const server = await scriptedRegistry({
      'schemas/ids/7': (response) => (isSlow ? unanswered.push(response) : refuse(response)),
    });
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: keepingLogger([]) });
    const format = () => tableFormat({ topic: 'topic', key: 'auto', value: 'json', registry });
    const settings = { retention: { isAllowed: true } };
    const { nodes, topic } = await shardNodes(1, { partitions: 1, isWhole: true, format, settings });
    const { table, log } = nodes[0]!;
    const put = (...keys: string[]) => {
      for (const key of keys) topic.appendForeign(0, Buffer.from(key), Buffer.from('1'), 0);
      return table.reach(linearizable);
    };
    try {
      await put('secret:gone', 'secret:again', 'public:a');
      const follow = follower(nodes[0]!, { prefix: 'public:' });
      await follow();
      log.starts = [2];
      await until(() => table.replica.lineage!.logStarts[0] === 2);
      await put('secret:again', '\0\0\0\0\x07');
      await until(() => unanswered.length > 0);
      // The registry answers once the watch has given up its first wait, and has made its page.
      const finder = table.keys.finder!;
      const ready = finder.ready.bind(finder);
      finder.ready = async (...given) => {
        const isWhole = await ready(...given);
        isSlow = false;
        if (!isWhole) setImmediate(() => unanswered.splice(0).forEach(refuse));
        return isWhole;
      };
      expect(await follow()).to.deep.equal([]);
    } finally {
      await table.stop();
      registry.stop();
      await server.stop();
    }
  });

  describe('in single cases', () => {
    let rig: Rig;
    afterEach(() => rig.stop());

    for (const nodeCount of [1, 2]) {
      for (const [partition, value] of [
        [1, null],
        [0, '1'],
        [1, '1'],
      ] as const) {
        it(`gets nothing for a tombstone that goes beside a later ${value} in partition ${partition}, on ${nodeCount} node(s)`, async () => {
          rig = await retentionRig({ nodeCount });
          await rig.write([
            [0, spellings[1]!, null],
            [partition, spellings[0]!, value, 5],
          ]);
          const followers = [{ text: spellings[0]! }, { prefix: '{' }, { prefix: '' }].map((each) =>
            follower(rig.nodes[0]!, each),
          );
          for (const follow of [...followers, ...followers]) await follow();
          await rig.dropBefore([1, 0]);
          for (const follow of followers) expect(await follow()).to.deep.equal([]);
        });
      }

      it(`gets a value that comes back, although the removed tombstone has not won, on ${nodeCount} node(s)`, async () => {
        const [a, b, c] = spellings as [string, string, string];
        rig = await retentionRig({ nodeCount });
        await rig.write([
          [0, a, null, 6],
          [0, b, '5', 2],
          [1, c, null, 6],
          [1, a, '6', 1],
        ]);
        const follow = follower(rig.nodes[0]!, { prefix: '' });
        await follow();
        await rig.dropBefore([1, 0]);
        expect(await follow()).to.deep.include([b, '5']);
      });

      it(`gets a row back into its prefix, once a backdated record outside it is gone, on ${nodeCount} node(s)`, async () => {
        const [inside, outside] = spellings as [string, string];
        rig = await retentionRig({ nodeCount });
        await rig.write([
          [1, inside, '1', 5],
          [0, outside, '2', 10],
        ]);
        const follow = follower(rig.nodes[0]!, { prefix });
        await follow();
        await follow();
        await rig.write([[0, outside, '3', 1]]);
        await rig.dropBefore([2, 0]);
        expect((await follow()).at(-1)).to.deep.equal([inside, '1']);
      });

      for (const other of [
        [1, '{"sku":42}', null],
        [1, '{"id":"42"}', '2', 5],
      ] as const) {
        it(`loses the row of a short text that may also mean ${other[1]}, on ${nodeCount} node(s)`, async () => {
          rig = await retentionRig({ nodeCount });
          await rig.write([[0, '{"id":42}', '1']]);
          const follow = follower(rig.nodes[0]!, { text: '42' });
          expect(await follow()).to.deep.equal([['{"id":42}', '1']]);
          await rig.write([other, [1, '{"sku":7}', '1', 9]]);
          await rig.dropBefore([1, 0]);
          expect(await follow()).to.deep.include(['{"id":42}', undefined]);
        });
      }

      it(`gets nothing for another meaning of its text, if the exact one is stored, on ${nodeCount} node(s)`, async () => {
        rig = await retentionRig({ nodeCount });
        await rig.write([
          [0, '{"id":42}', '1'],
          [1, '42', '2'],
        ]);
        const follow = follower(rig.nodes[0]!, { text: '42' });
        expect([...(await follow()), ...(await follow())].at(-1)).to.deep.equal(['42', '2']);
        await rig.dropBefore([1, 0]);
        expect(await follow()).to.deep.equal([]);
      });
    }

    for (const table of tables.slice(1)) {
      for (const value of [null, '2']) {
        it(`gets the value that a stray ${value} has hidden, after its key is forgotten, on ${table.nodeCount} nodes`, async () => {
          rig = await retentionRig({ ...table, key: 'string' });
          const { nodes } = rig;
          const home = nodes[0]!.table.homeOf(Buffer.from('k'));
          await rig.write([
            [home, 'k', '1'],
            [1 - home, 'k', value, 5],
          ]);
          const followers = nodes.flatMap((node) =>
            [{ text: 'k' }, { prefix: '' }].map((each) => follower(node, each)),
          );
          for (const follow of [...followers, ...followers]) await follow();
          await rig.dropBefore([home, 1 - home]);
          await until(() => nodes.every((each) => each.table.strayKeys.length === 0));
          for (const each of nodes) await each.table.reach(linearizable);
          for (const follow of followers) expect((await follow()).at(-1)).to.deep.equal(['k', '1']);
        });
      }
    }

    // Each record is its partition, key, value and time. In pages of 1, a holder's removals are cut short. In pages of
    // 10, one holder's older change follows the latest state from another.
    const histories = [
      { limit: 1, records: '1,a,1,1 0,a,2,7 0,c,,6 1,a,,6 1,a,5,5 0,c,6,2', starts: [3, 0] },
      { limit: 10, records: '1,a,1,1 0,a,2,7 1,a,3,2 1,a,4,2 1,a,5,3', starts: [1, 0] },
    ];
    for (const { limit, records, starts } of histories) {
      it(`ends with a value that was hidden when it was written, in pages of ${limit} from two replicas`, async () => {
        rig = await retentionRig({ nodeCount: 3, replicas: 2, key: 'string', partitioner: 'auto' });
        const follow = follower(rig.nodes[0]!, { prefix: '' }, limit);
        await follow();
        await follow();
        for (const [partition, key, value, laterMs] of records.split(' ').map((each) => each.split(','))) {
          await rig.write([[Number(partition), key!, value || null, Number(laterMs)]]);
        }
        await rig.dropBefore(starts);
        expect(new Map(await follow()).get('a')).to.equal('5');
      });
    }

    for (const key of ['string', 'json'] as const) {
      it(`loses a removed row with a ${key} key, although a replica that answers look-ups still has it`, async () => {
        rig = await retentionRig({ nodeCount: 3, replicas: 2, key, partitioner: 'auto' });
        const [first, late] = rig.nodes as [ShardNode, ShardNode];
        const name = spellings[0]!;
        await rig.write([
          [0, name, '1', 1],
          [1, name, '2', 2],
        ]);
        late.isBuilding = true;
        const follow = follower(first, { prefix: '' });
        expect([...(await follow()), ...(await follow())].at(-1)).to.deep.equal([name, '2']);
        await rig.dropBefore([1, 1], late);
        expect((await follow()).at(-1)).to.deep.equal([name, undefined]);
      });
    }

    it("has a client's cache forget that a row is missing, once its tombstone of another spelling is gone", async () => {
      rig = await retentionRig({ nodeCount: 1 });
      await rig.write([
        [0, spellings[0]!, '1'],
        [1, spellings[1]!, null, 5],
      ]);
      const told: string[] = [];
      rig.watches.listen(Buffer.alloc(0), { changed: (key) => told.push(key), cleared: () => told.push('all') });
      await rig.dropBefore([0, 1]);
      expect(told).to.deep.equal([spellings[1]]);
    });
  });
});
