import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import type { KafkaClient } from '../../../../src/kafka/client.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import type { ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { CacheRig } from '../../../support/rigs/cache-rig.ts';

type Question = (client: KafkaClient) => Promise<unknown>;

function changesOf(rig: CacheRig, random: Random) {
  const { cluster } = rig;
  const grow = (partition: ScriptedPartition): void => {
    for (let left = 4 + random.below(12); left > 0; left -= 1) {
      rig.append(partition, 1 + random.below(30), { inTransaction: random.below(8) === 0 });
      if (random.below(3) === 0) rig.endTransaction(partition, random.below(2) === 0);
    }
  };
  const harm = (change: (path: string, at: number) => void) => () => {
    for (const path of rig.files.filter(() => random.below(2) === 0)) {
      change(path, random.below(Math.min(statSync(path).size || 1, random.pick([64, 2 ** 30]))));
    }
  };
  return {
    grow,
    elect: (partition) => rig.elect(partition),
    truncate(partition) {
      rig.truncate(partition, 1 + random.below(6));
      grow(partition);
    },
    retain(partition) {
      const { startOffset, endOffset, stableOffset = endOffset } = partition;
      partition.startOffset += random.below(stableOffset - startOffset + 1);
    },
    recreate() {
      const ends = cluster.partitions.map(({ endOffset }) => endOffset);
      rig.recreate();
      for (const [i, partition] of cluster.partitions.entries()) while (partition.endOffset < ends[i]!) grow(partition);
    },
    compact: () => Object.assign(cluster.configs, { 'cleanup.policy': 'compact,delete' }),
    hideSettings: () => Object.assign(cluster, { configs: {} }),
    deny: () => Object.assign(cluster, { isReadable: false }),
    delete: () => Object.assign(cluster, { exists: false }),
    fillDisk: () => Object.assign(rig, { isDiskFull: true }),
    flipBits: harm((path, at) =>
      writeFileSync(
        path,
        readFileSync(path).map((byte, i) => (i === at ? byte ^ 128 : byte)),
      ),
    ),
    cutFiles: harm(truncateSync),
    deleteFiles: harm((path) => rmSync(path)),
    deleteFolder: () => rmSync(rig.folder, { recursive: true, force: true }),
  } satisfies Record<string, (partition: ScriptedPartition) => unknown>;
}

function queryOf(rig: CacheRig, random: Random): Question {
  const from = random.below(200);
  const range = { '$record.offset': { $gte: from, $lt: from + 1 + random.below(200) } };
  const where = random.pick([{}, { kind: random.below(7) }, range]);
  const shape = random.pick([{ count: true }, { limit: 10_000 }, { limit: 10_000, oldestFirst: true }]);
  return (client) =>
    rig.ask(client, { where, ...shape }).then(
      ({ count, entries, gaps }) => {
        // A query learns of a missing right either at its start or at its first fetch.
        if (gaps.includes('unreadable') && !count && entries.length === 0) return 'log_rejected';
        return { count, gaps, ids: entries.map(({ key, value }) => `${key} ${value.id}`).sort() };
      },
      ({ code }: BitacoraError) => code,
    );
}

/** Reads one partition as a table does, from any offset. */
function followingOf({ cluster }: CacheRig, random: Random): Question {
  const followed = random.pick(cluster.partitions);
  const { startOffset, endOffset, stableOffset: end = endOffset } = followed;
  const offset = startOffset + random.below(end - startOffset || 1);
  const from = cluster.partitions.map((each) => (each === followed ? { offset, leaderEpoch: -1 } : undefined));
  return async (client) => {
    const seen: string[] = [];
    const { promise, resolve } = deferred();
    const reach = (position: number): void => void (position >= end && resolve());
    const fail = (reason: string): void => {
      seen.push(reason);
      resolve();
    };
    const reader = client.topic(cluster.topic).read(from, {
      async onBatch({ count, offsets, timestampsMs, nextOffset }) {
        for (let i = 0; i < count && offsets[i]! < end; i += 1) seen.push(`${offsets[i]} ${timestampsMs[i]}`);
        reach(nextOffset);
      },
      onGap: (_, nextOffset) => reach(nextOffset),
      onDisturbance: fail,
      onLineageLost: fail,
    });
    reach(offset);
    await promise;
    await reader.stop();
    return seen;
  };
}

describe('chains of questions by two clients with one cache, while the topic and the files change', function () {
  this.timeout(60_000);
  let rig: CacheRig;
  afterEach(() => rig.stop());

  for (let seed = testSeed; seed < testSeed + runCount(testCount(20)); seed += 1) {
    it(`get the results of fresh reads, and leave nothing erased on disk (seed ${seed})`, async () => {
      const random = new Random(seed);
      rig = await CacheRig.start(2);
      const { cluster } = rig;
      const bytesMax = seed % 2 === 0 ? 128 * 1024 : 2 ** 30;
      // The number of files depends on timing, so the changes must not share their draws with the chain.
      const changes = () => changesOf(rig, new Random(random.next()));
      const names = Object.keys(changes()) as (keyof ReturnType<typeof changesOf>)[];
      const fresh = rig.client();
      const session = rig.cached(bytesMax);
      cluster.partitions.forEach(changes().grow);
      for (let step = 0; step < 40; step += 1) {
        const name = random.pick([...names, 'grow', 'grow', 'grow', 'truncate'] as const);
        const when = `step ${step}, after ${name}`;
        changes()[name](random.pick(cluster.partitions));
        const isReadable = cluster.exists && cluster.isReadable;
        const command = rig.cached(bytesMax);
        const compare = async (client: KafkaClient, question: Question): Promise<void> => {
          expect(await question(client), when).to.deep.equal(await question(fresh));
        };
        const other = isReadable && random.below(3) === 0 ? followingOf(rig, random) : queryOf(rig, random);
        await Promise.all([compare(session, other), compare(command, queryOf(rig, random))]);
        await command.stop();

        const mayKeep = isReadable && cluster.configs['cleanup.policy'] === 'delete';
        expect(
          rig.idsOnDisk.filter((id) => !mayKeep || rig.isErased(id)),
          when,
        ).to.deep.equal([]);
        expect(
          rig.files.reduce((sum, path) => sum + statSync(path).size, 0),
          when,
        ).to.be.at.most(bytesMax);
        Object.assign(cluster, { exists: true, isReadable: true, configs: { 'cleanup.policy': 'delete' } });
        rig.isDiskFull = false;
      }
    });

    it(`are not misled by a change during an earlier question (seed ${seed})`, async () => {
      const random = new Random(seed);
      rig = await CacheRig.start(2);
      const { partitions } = rig.cluster;
      const changes = changesOf(rig, random);
      const [fresh, session, other] = [rig.client(), rig.cached(), rig.cached()];
      const all = { limit: 10_000, oldestFirst: seed % 2 === 0 };
      const read = (client: KafkaClient) =>
        rig.ask(client, all).then(({ entries }) => entries.map(({ value }) => value.id).sort());
      for (const name of ['grow', 'truncate', 'elect', 'retain', 'recreate', 'truncate'] as const) {
        partitions.forEach(changes.grow);
        for (const each of partitions) rig.endTransaction(each, true);
        const before = await read(fresh);
        const partition = random.pick(partitions);
        const { endOffset } = partition;
        let left = 1 + random.below(2);
        rig.onOpen = () => {
          left -= 1;
          if (left !== 0) return;
          changes[name](partition);
          while (partition.endOffset < endOffset) changes.grow(partition);
          for (const each of partitions) rig.endTransaction(each, false);
        };
        const during = await read(session).catch(({ code }: BitacoraError) => code);
        expect(left, name).to.be.at.most(0);
        if (name === 'grow' || name === 'elect') expect(during, name).to.deep.equal(before);
        const after = await read(fresh);
        expect(await Promise.all([read(session), read(other)]), name).to.deep.equal([after, after]);
      }
    });
  }
});
