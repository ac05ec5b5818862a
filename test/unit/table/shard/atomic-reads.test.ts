import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { NamedView } from '../../../../src/query/named-view.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { linearizable, local } from '../../../../src/table/consistency.ts';
import type { ShardedTable } from '../../../../src/table/shard/sharded-table.ts';
import type { Readings } from '../../../../src/table/table.ts';
import type { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { RedisRig } from '../../../support/redis/redis-rig.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';

const partitions = 3;
const shown = (readings: Readings) =>
  readings.map((each) => (each instanceof BitacoraError ? each.code : each.found?.latin1.trim()));

describe('a read of several keys of a divided table, beside atomic batches', () => {
  let topic: MemoryLog;
  let nodes: ShardNode[];
  /** The node that does not keep partition 0, which has all keys of these tests, and the two that do. */
  let outsider: ShardNode;
  let holders: ShardNode[];

  async function start(): Promise<void> {
    ({ topic, nodes } = await shardNodes(3, { partitions }));
    outsider = nodes.find(({ shard }) => !shard.holds(0))!;
    holders = nodes.filter((node) => node !== outsider);
  }

  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  function keysOf(count: number, length = 0): Buffer[] {
    const keys: Buffer[] = [];
    for (let i = 0; keys.length < count; i += 1) {
      const key = Buffer.from(`key-${i}`.padEnd(length));
      if (partitioners.murmur2(key, partitions) === 0) keys.push(key);
    }
    return keys;
  }

  async function commit(keys: readonly Buffer[], value: string, to = holders): Promise<void> {
    topic.batchRecords = Math.min(keys.length, 4_096);
    for (const key of keys) topic.appendForeign(0, key, Buffer.from(value), 1);
    await Promise.all(to.map(({ table }) => table.reads.reach(linearizable)));
  }

  /** Calls `change` after each answer that a holder gives for keys. */
  function afterAnswers(change: () => Promise<void>): void {
    for (const { table } of holders) {
      const hold = table.hold.bind(table);
      table.hold = async (question) => {
        const answer = await hold(question);
        if (question.keys.length > 0) await change();
        return answer;
      };
    }
  }

  for (const [what, count, padding] of [
    ['10,000 keys', 10_000, 0],
    ['10 MB of values', 20, 500_000],
  ] as const) {
    it(`takes ${what} from one moment of their holder`, async () => {
      await start();
      const keys = keysOf(count);
      let round = 0;
      const write = () => commit(keys, String(++round).padEnd(padding));
      await write();
      afterAnswers(write);
      const values = shown(await outsider.table.readMany(keys, local, 16 * 2 ** 20));
      expect([...new Set(values)]).to.deep.equal([String(round - 1)]);
    });
  }

  it('refuses keys that need several requests while their partition changes', async () => {
    await start();
    const keys = keysOf(20, 60_000);
    await commit(keys, '1');
    const read = async () => [...new Set(shown(await outsider.table.readMany(keys, local, 1_000)))];
    expect(await read()).to.deep.equal(['1']);
    let round = 1;
    afterAnswers(() => commit(keys, String(++round)));
    expect(await read()).to.deep.equal(['not_caught_up']);
  });

  it('reads a view at one moment, although its rows are fetched in portions', async () => {
    await start();
    const keys = keysOf(12);
    const row = (n: number) => JSON.stringify({ n, hidden: 'x'.repeat(900_000) });
    await commit(keys, row(0));
    let n = 0;
    afterAnswers(() => commit([keys[0]!, keys[11]!], row(++n)));
    const view = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });
    const { reads } = new TableApi(outsider.table, undefined, undefined, undefined, view);
    const values = shown((await reads.getMany(keys, local, 1_000)).map(({ reading }) => reading));
    expect(values.slice(1, -1)).to.deep.equal(Array(10).fill('{"n":0}'));
    expect([values[0], values[11]]).to.deep.equal(Array(2).fill(`{"n":${n - 2}}`));
  });

  it('checks the portions of a view at no holder that is behind the one that sent them', async () => {
    await start();
    const keys = keysOf(7);
    const [lagging, current] = holders as [ShardNode, ShardNode];
    await commit(keys, JSON.stringify({ n: 0, hidden: 'x'.repeat(900_000) }));
    await lagging.log.holdReader();
    await commit([keys[0]!, keys[6]!], '{"n":1}', [current]);
    const hold = lagging.table.hold.bind(lagging.table);
    lagging.table.hold = (question) => {
      const isLaterPortion = question.withValues && !question.keys[0]!.equals(keys[0]!);
      return isLaterPortion ? new Promise(() => {}) : hold(question);
    };
    const view = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });
    const { reads } = new TableApi(outsider.table, undefined, undefined, undefined, view);
    const values = shown((await reads.getMany(keys, local, 1_000)).map(({ reading }) => reading));
    expect([values[0], values[6]]).to.deep.equal(['{"n":1}', '{"n":1}']);
  });

  it('takes a later portion of a view from a holder that is behind, if no other answers any more', async () => {
    await start();
    const keys = keysOf(14);
    const [leaving, lagging] = holders as [ShardNode, ShardNode];
    await commit(keys, JSON.stringify({ n: 0, hidden: 'x'.repeat(900_000) }));
    await lagging.log.holdReader();
    await commit([keys.pop()!], '{"n":1}', [leaving]);
    const hold = leaving.table.hold.bind(leaving.table);
    leaving.table.hold = async (question) => {
      if (question.withValues && question.keys[0]!.equals(keys[0]!)) return hold(question);
      throw new BitacoraError('not_caught_up', 'The node is reading the topic again.');
    };
    const levels: string[] = [];
    const table = outsider.table as ShardedTable;
    const readPortion = table.readPortion.bind(table);
    table.readPortion = (...asked) => {
      levels.push(asked[1].level);
      return readPortion(...asked);
    };
    const view = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });
    const { reads } = new TableApi(outsider.table, undefined, undefined, undefined, view);
    const values = shown((await reads.getMany(keys, local, 1_000)).map(({ reading }) => reading));
    expect(values).to.deep.equal(Array(13).fill('{"n":0}'));
    expect(
      levels.filter((level) => level === 'session'),
      'the waits',
    ).to.have.length(1);
  });

  it('keeps the rows of an earlier portion, hidden or not, if their holders fail before the check', async () => {
    await start();
    const [shownKey, hiddenKey, missingKey] = keysOf(3) as [Buffer, Buffer, Buffer];
    await commit([shownKey], '{"n":0}');
    await commit([hiddenKey], '{"n":1}');
    const others = Array.from({ length: 100 }, (_, i) => Buffer.from(`other-${i}`));
    const large = others.filter((key) => partitioners.murmur2(key, partitions) === 1).slice(0, 6);
    for (const key of large) topic.appendForeign(1, key, Buffer.from(`{"n":0,"x":"${'x'.repeat(900_000)}"}`), 1);
    await outsider.table.reads.reach(linearizable);
    afterAnswers(async () => {
      for (const holder of holders) holder.reach = 'away';
    });
    const view = new NamedView({ name: 'some', where: '{"n":0}', fields: ['n'], relations: [] });
    const { reads } = new TableApi(outsider.table, undefined, undefined, undefined, view);
    const all = await reads.getMany([shownKey, hiddenKey, missingKey, ...large], local, 1_000);
    expect(shown(all.map(({ reading }) => reading)).slice(0, 3)).to.deep.equal(['{"n":0}', undefined, undefined]);
  });

  it('ends the read of a view whose deleted rows fill a portion with their outdated copies', async () => {
    ({ topic, nodes } = await shardNodes(2, { partitions, replicas: 1 }));
    const keys = keysOf(7);
    for (const key of keys.slice(0, 6)) {
      topic.appendForeign(1, key, Buffer.from(JSON.stringify({ n: 0, hidden: 'x'.repeat(900_000) })), 1);
      topic.appendForeign(0, key, null, 2);
    }
    await commit(keys.slice(6), '{"n":1}', nodes);
    const view = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });
    const { reads } = new TableApi(nodes[0]!.table, undefined, undefined, undefined, view);
    const values = shown((await reads.getMany(keys, local, 1_000)).map(({ reading }) => reading));
    expect(values).to.deep.equal([...Array(6).fill(undefined), '{"n":1}']);
  });

  describe('after compaction has removed a part of a batch that a holder had not read', () => {
    const [a, b] = keysOf(2) as [Buffer, Buffer];

    /** Leaves these holders with the first value of `a` and the second of `b`. */
    async function tear(torn: readonly ShardNode[], padding = 0): Promise<void> {
      await commit([a, b], '1'.padEnd(padding));
      const from = await topic.highWatermark(0);
      await Promise.all(torn.map(({ log }) => log.holdReader()));
      const others = holders.filter((node) => !torn.includes(node));
      await commit([a, b], '2', others);
      await commit([a], '3'.padEnd(padding), others);
      topic.compact([from + 3, 0, 0], 0);
      for (const { log } of torn) {
        log.handler.onHoles!(0, from + 3);
        const [batch] = (await topic.fetchStretch({ partition: 0, from, to: from + 3, bytesMax: 1_000 })).batches;
        for (const slices of await batch!.open()) await log.handler.onBatch(slices);
      }
    }

    async function readAt({ table }: ShardNode): Promise<unknown[]> {
      const rig = await RedisRig.start({ served: table });
      try {
        const reply = await (await rig.client()).ask('MGET', a, b);
        return [shown(await table.readMany([a, b], local, 1_000)), reply.replace(/\*2\r\n|\$1\r\n| .*/g, '')];
      } finally {
        await rig.stop();
      }
    }

    for (const which of [0, 1]) {
      it(`asks the other holder, if it is holder ${which}`, async () => {
        await start();
        await tear([holders[which]!]);
        for (const node of nodes) expect(await readAt(node)).to.deep.equal([['3', '2'], '3\r\n2']);
      });
    }

    /** Reads through a view, so that the last key is alone in the second portion. */
    async function readInTwoPortions(torn: readonly ShardNode[]): Promise<unknown[]> {
      const large = keysOf(5).slice(2);
      await commit(large, JSON.stringify({ hidden: 'x'.repeat(1_350_000) }));
      await tear(torn, 900_000);
      const view = new NamedView({ name: 'all', where: '{}', fields: ['n'], relations: [] });
      const { reads } = new TableApi(outsider.table, undefined, undefined, undefined, view);
      const all = await reads.getMany([b, ...large, a], local, 1_000);
      return [all[0]!, all[4]!].map(({ reading }) =>
        reading instanceof BitacoraError ? reading.code : reading.found?.offset,
      );
    }

    it('asks the other holder for each portion of a view', async () => {
      await start();
      expect(await readInTwoPortions([holders[0]!])).to.deep.equal([6, 7]);
    });

    it('answers the portions of a view if all holders are in that state', async () => {
      await start();
      expect(await readInTwoPortions(holders)).to.deep.equal([6, 3]);
    });

    it('refuses a batch if all holders are in that state, but not a single key', async () => {
      await start();
      await tear(holders);
      for (const node of nodes) {
        expect(await readAt(node)).to.deep.equal([['not_caught_up', 'not_caught_up'], '-LOADING']);
        expect(shown(await node.table.readMany([a], local, 1_000))).to.deep.equal(['1']);
      }
    });
  });
});
