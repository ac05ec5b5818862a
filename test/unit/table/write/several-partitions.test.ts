import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { Table } from '../../../../src/table/table.ts';
import { CollectingReader } from '../../../support/clients/read-log.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { maxMessageBytes, ReplicaRig } from '../../../support/rigs/replica-rig.ts';
import { deleteIn, putIn } from '../../../support/rigs/table-writes.ts';

/** One takes as long as 500 frames of other tests. */
const seeds = Math.ceil(runCount(testCount(20_000)) / 500);
const steps = 60;
const keys = ['a', 'b', 'c', 'd'];

/** A node of several that read one topic, each as fast as it can. */
class Reading {
  readonly rig = new ReplicaRig({ partitioner: 'auto' });
  readonly table: Table;
  isHeld = false;

  constructor() {
    this.table = this.rig.table({ valueBytesMax: 1_000, readTimeoutMs: 1_000, writeTimeoutMs: 1_000 });
  }

  async start(topic: MemoryLog, nowMs: number): Promise<this> {
    await this.rig.log.remake(topic);
    await this.rig.clock.leap(nowMs - this.rig.clock.nowMs());
    await this.rig.run();
    return this;
  }

  async setHeld(isHeld: boolean): Promise<void> {
    this.isHeld = isHeld;
    if (isHeld) await this.rig.log.holdReader();
    else this.rig.log.releaseReader();
    await settled();
  }

  state(): Record<string, string | undefined> {
    return Object.fromEntries(keys.map((key) => [key, this.rig.value(key)]));
  }
}

/** One seed decides what three nodes and other producers do, one after the other, by clocks that agree. */
async function run(seed: number): Promise<void> {
  let random = seed;
  const below = (end: number): number => {
    random = (Math.imul(random, 1_103_515_245) + 12_345) >>> 0;
    return Math.floor((random / 2 ** 32) * end);
  };
  const topic = new MemoryLog('topic');
  await topic.create({ partitions: 3, maxMessageBytes });
  let partitions = 3;
  const nodes = [new Reading(), new Reading(), new Reading()];
  let nowMs = nodes[0]!.rig.clock.nowMs();
  const expected: Record<string, string | undefined> = {};
  /** Keys whose last delete may have left older records elsewhere. */
  const mayReturn = new Set<string>();
  for (const node of nodes) await node.start(topic, nowMs);
  try {
    for (let step = 0; step < steps; step += 1) {
      nowMs += 1;
      for (const { rig } of nodes) await rig.clock.leap(1);
      const node = nodes[below(3)]!;
      const key = keys[below(keys.length)]!;
      const what = below(100);
      const value = below(3) === 0 ? null : `${step}`;
      const bytes = value === null ? null : Buffer.from(value);
      let isLeftElsewhere = false;
      if (what < 30) {
        topic.appendForeign(below(partitions), Buffer.from(key), bytes, nowMs);
        isLeftElsewhere = true;
      } else if (what < 75) {
        // One that lags has not seen all records of the key, and deletes only what it knows.
        const options = { wait: 'logged' } as const;
        if (bytes !== null) await putIn(node.table, Buffer.from(key), bytes, options);
        else if (!node.rig.replica.hasCaughtUp) continue;
        else await deleteIn(node.table, Buffer.from(key), options);
        isLeftElsewhere = node.isHeld;
      } else if (what < 95) {
        await node.setHeld(!node.isHeld);
        continue;
      } else {
        partitions += 1;
        topic.addPartitions(1);
        for (const { rig } of nodes) rig.replica.follower.look();
        await settled();
        continue;
      }
      expected[key] = value ?? undefined;
      if (value === null && isLeftElsewhere) mayReturn.add(key);
      else mayReturn.delete(key);
      await settled();
    }
    for (const node of nodes) await node.setHeld(false);
    const all = { ...Object.fromEntries(keys.map((key) => [key, undefined])), ...expected };
    for (const [i, node] of nodes.entries()) expect(node.state(), `node ${i}`).to.deep.equal(all);

    // What is left of the topic when it has been compacted, and its tombstones are gone.
    const reader = new CollectingReader(topic, new Array<number>(partitions).fill(0));
    await settled();
    await reader.stop();
    const last = new Map(reader.records.map((record) => [`${record.partition} ${record.key}`, record]));
    const compacted = new MemoryLog('topic');
    await compacted.create({ partitions, maxMessageBytes });
    for (const { partition, key, value, headers, timestampMs } of last.values()) {
      if (value === null) continue;
      const headersToo = new Map(Object.entries(headers).map(([name, text]) => [name, Buffer.from(text)]));
      await compacted.append({ partition, key: key!, value, timestampMs, headers: headersToo });
    }
    const later = await new Reading().start(compacted, nowMs);
    nodes.push(later);
    for (const key of keys) if (!mayReturn.has(key)) expect(later.state()[key], `${key} later`).to.equal(all[key]);
  } finally {
    for (const { rig } of nodes) await rig.replica.stop();
  }
}

describe('several nodes and producers, each with partitions of its own choice', () => {
  it('agree on a key that was dated days ahead, deleted, and written again when its tombstones were old', async () => {
    const dayMs = 86_400_000;
    const key = Buffer.from('a');
    const topic = new MemoryLog('topic');
    await topic.create({ partitions: 3, maxMessageBytes });
    const early = new Reading();
    const { clock } = early.rig;
    for (const partition of [0, 1, 2]) {
      topic.appendForeign(partition, key, Buffer.from('from the future'), clock.nowMs() + 5 * dayMs);
    }
    const nodes = [await early.start(topic, clock.nowMs())];
    try {
      await deleteIn(early.table, key, { wait: 'applied' });
      // Two days of sweeps. Kafka still has the tombstones, because it has not compacted the topic.
      for (let hour = 0; hour < 48; hour += 6) {
        await clock.leap(dayMs / 4);
        await clock.pass(4_000);
      }
      await putIn(early.table, key, Buffer.from('new'), { wait: 'applied' });
      nodes.push(await new Reading().start(topic, clock.nowMs()));
      expect(nodes.map((node) => node.state().a)).to.deep.equal(['new', 'new']);
    } finally {
      for (const { rig } of nodes) await rig.replica.stop();
    }
  });

  it('come to the same: the last write of each key, and deleted keys do not come back', async function () {
    this.timeout(120_000 + seeds * 500);
    for (let seed = testSeed; seed < testSeed + seeds; seed += 1) {
      await run(seed).catch((error: Error) => {
        if (error instanceof BitacoraError) throw new Error(`seed ${seed}: ${error.detail}`, { cause: error });
        throw new Error(`seed ${seed}: ${error.message}`, { cause: error });
      });
    }
  });
});
