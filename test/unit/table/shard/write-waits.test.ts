import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { wholeTable } from '../../../../src/table/placement.ts';
import { Arrivals } from '../../../../src/table/read/arrivals.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';

describe('writes that go through an owner at another node', () => {
  let nodes: ShardNode[];
  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  const write = ({ table }: ShardNode, key: Buffer, value: string, more = {}) =>
    table.writes.write({ key, value: Buffer.from(value), ...more }, 'applied');

  it('share the question whether a holder has applied them', async () => {
    ({ nodes } = await shardNodes(3, { partitions: 6 }));
    const [node] = nodes as [ShardNode];
    const all = Array.from({ length: 60 }, (_, i) => Buffer.from(`key-${i}`));
    const keys = all.filter((key) => !node.shard.holds(partitioners.murmur2(key, 6)));
    const written = await Promise.all(keys.map((key) => write(node, key, '1')));
    expect(written.every(({ applied }) => applied)).to.equal(true);
    expect(nodes[1]!.questions + nodes[2]!.questions).to.be.within(1, keys.length / 2);
    for (const key of keys) expect((await node.table.read(key)).found?.latin1).to.equal('1');
  });

  it('do not overtake an earlier write that is on its way straight to Kafka', async () => {
    const [topic, clock, key] = [new MemoryLog('topic'), new SkippingClock(20), Buffer.from('key')];
    await topic.create({ partitions: 1, maxMessageBytes });
    nodes = [];
    for (const _ of [0, 1]) nodes.push(new ShardNode(wholeTable, topic, nodes, 'murmur2', clock));
    await Promise.all(nodes.map(({ table }) => table.run().then(() => table.replica.caughtUp)));
    const node = nodes[1]!;
    const beginAppend = node.log.beginAppend.bind(node.log);
    node.log.beginAppend = (...append) => void clock.after(2_000, () => beginAppend(...append));
    await Promise.all([write(node, key, 'first'), write(node, key, 'second', { keepsHeaders: true })]);
    expect((await node.table.read(key)).found?.latin1).to.equal('second');
  });
});

describe('the wait until a holder has applied a write', () => {
  it('is not held up by a partition that is stuck', async () => {
    const asked: string[] = [];
    const stuck = new Promise<boolean>(() => {});
    const arrivals = new Arrivals(async (positions) => {
      asked.push(`${[...positions.keys()]}`);
      return positions.has(0) ? stuck : true;
    }, systemClock);
    for (const position of [1, 2]) {
      void arrivals.reaches(0, position, 10_000);
      expect(await arrivals.reaches(1, position, 10_000)).to.equal(true);
    }
    expect(asked).to.deep.equal(['0,1', '0', '1', '0', '1']);
  });
});
