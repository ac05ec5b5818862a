import { chmodSync, cpSync, existsSync, renameSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { cachingOf, longReadBytes } from '../../../../src/cli/data/cache-flags.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { type Clock, systemClock } from '../../../../src/runtime/clock.ts';
import type { ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { onPosixOnly } from '../../../support/posix.ts';
import { CacheRig, filesUnder } from '../../../support/rigs/cache-rig.ts';
import { hourMs, logLimits } from '../../../support/rigs/log-rig.ts';
import { until } from '../../../support/until.ts';

describe('the cache on disk', () => {
  const all = { count: true };
  let rig: CacheRig;
  let first: ScriptedPartition;

  /** Asks as a new command does. */
  const ask = async (question: Parameters<CacheRig['ask']>[1] = all, bytesMax?: number) => {
    const client = rig.cached(bytesMax);
    await client.topicNames();
    const { count, report } = await rig.ask(client, question).finally(() => client.stop());
    return { count, bytes: report.bytes };
  };

  beforeEach(async () => {
    rig = await CacheRig.start(2);
    first = rig.cluster.partitions[0]!;
    for (let i = 0; i < 200; i += 1) rig.append(rig.cluster.partitions[i % 2]!, 10);
  });
  afterEach(() => rig.stop());

  it('fetches only new records, in whichever direction the old ones were read', async () => {
    await ask({ where: { id: -1 }, oldestFirst: true });
    rig.append(first, 10);
    expect(await ask()).to.deep.equal({ count: 2_010, bytes: first.batches.at(-1)!.bytes.length });
    expect(await ask({ where: { id: -2 }, oldestFirst: true })).to.include({ bytes: 0 });
  });

  it('counts nothing from disk toward the limit on bytes or the estimate', async () => {
    await ask();
    const { report } = await rig.ask(rig.cached(), all, {
      limits: logLimits({ bytesMax: 65_536, bytesPerSecond: 65_536 }),
    });
    expect(report).to.include({ complete: true, matches: 2_000, bytes: 0, bytesEstimate: 0 });
  });

  it('reads pieces of the usual size from disk under a small limit on bytes', async () => {
    const readsUnder = async (bytesMax: number): Promise<number> => {
      let count = 0;
      rig.onOpen = () => {
        count += 1;
      };
      await rig.ask(rig.cached(), all, { limits: logLimits({ bytesMax }) });
      return count;
    };
    await ask();
    expect(await readsUnder(65_536)).to.equal(await readsUnder(2 ** 40));
  });

  it('keeps its files after an election, and asks about all partitions in one request', async () => {
    await ask();
    for (const partition of rig.cluster.partitions) rig.elect(partition);
    const client = rig.cached();
    await client.sample(rig.cluster.topic);
    expect(rig.cluster.brokers[1]!.asked(apis.offsetForLeaderEpoch)).to.have.length(1);
    expect(await ask()).to.deep.equal({ count: 2_000, bytes: 0 });
  });

  it('drops a transaction whose commit was truncated beyond the kept offsets', async () => {
    rig.append(first, 10, { inTransaction: true });
    rig.endTransaction(first, true);
    expect(await ask({ ...all, where: { '$record.offset': { $lt: 1_010 } } })).to.include({ count: 2_010 });
    rig.truncate(first, 1);
    rig.endTransaction(first, false);
    expect(await ask()).to.include({ count: 2_000 });
  });

  it('tells a table that the records before its position were truncated', async () => {
    rig.truncate(first, 2);
    for (let i = 0; i < 3; i += 1) rig.append(first, 10);
    const log = rig.cached().topic(rig.cluster.topic);
    const told = await new Promise((resolve) => {
      const end = (what: unknown): void => resolve(reader.stop().then(() => what));
      const handler = { onBatch: async () => end('a batch'), onGap: end, onDisturbance: end, onLineageLost: end };
      const reader = log.read([{ offset: 1_000, leaderEpoch: 0 }], handler);
    });
    expect(told).to.include('was truncated to offset 980');
  });

  it('gives a table no record of a topic that is recreated while it is read', async () => {
    for (let i = 0; i < 100; i += 1) rig.append(first, 100);
    const log = rig.cached().topic(rig.cluster.topic);
    await log.describe();
    rig.onOpen = () => {
      rig.onOpen = () => {};
      rig.recreate();
      while (first.endOffset < 11_000) rig.append(first, 50);
    };
    const counts = new Set<number>();
    const told = await new Promise((resolve) => {
      const end = (what: unknown): void => resolve(reader.stop().then(() => what));
      const onBatch = async ({ count }: { count: number }) => void counts.add(count);
      const handler = { onBatch, onGap: end, onDisturbance: end, onLineageLost: end };
      const reader = log.read([{ offset: 0, leaderEpoch: -1 }], handler);
    });
    expect(told).to.include('was deleted and created again');
    expect([...counts]).not.to.include(50);
  });

  it('deletes the erased records of a topic that a command does not read, which is no use of it', async () => {
    await ask();
    const folder = dirname(rig.files[0]!);
    utimesSync(folder, 1_000, 1_000);
    first.startOffset = 1;
    const client = rig.cached();
    await client.topicNames();
    await client.stop();
    expect(rig.idsOnDisk).to.include(10).and.not.include(0);
    expect(statSync(folder).mtimeMs).to.equal(1_000_000);
  });

  it('deletes erased records while a command is idle', async () => {
    await ask();
    const oldest = rig.files[0]!;
    const after: Clock['after'] = (ms, callback) => systemClock.after(ms === 300_000 ? 10 : ms, callback);
    first.startOffset = 1;
    await rig.cached(undefined, { ...systemClock, after }).topicNames();
    await until(() => !existsSync(oldest));
    rig.cluster.configs['cleanup.policy'] = 'compact';
    await until(() => !existsSync(dirname(oldest)));
  });

  it('fetches records again after a day, however often they were used, and so sees a past compaction', async () => {
    const countAfter = async (hours: number) => {
      const client = rig.cached(undefined, { ...systemClock, nowMs: () => Date.now() + hours * hourMs });
      return (await rig.ask(client, all).finally(() => client.stop())).count;
    };
    await ask();
    first.batches.splice(50, 1);
    expect([await countAfter(22), await countAfter(24)]).to.deep.equal([2_000, 1_990]);
    expect(rig.idsOnDisk.filter((id) => rig.isErased(id))).to.deep.equal([]);
  });

  it('deletes files whose names lack the time of their fetch', async () => {
    await ask();
    for (const path of rig.files) renameSync(path, path.replace(/-\d+\.batches$/, '.batches'));
    const undated = rig.files;
    expect(await ask()).to.include({ count: 2_000 });
    expect(undated.filter(existsSync)).to.deep.equal([]);
  });

  it('makes no check when an open table polls the ends', async () => {
    const client = rig.cached();
    await client.topic(rig.cluster.topic).ends({ isPoll: true });
    await client.stop();
    expect(rig.cluster.brokers.flatMap((broker) => broker.asked(apis.describeConfigs))).to.deep.equal([]);
  });

  it('does not keep a batch that Kafka has sent damaged', async () => {
    first.batches[50]!.bytes[100]! ^= 1;
    expect(await ask()).to.include({ count: 1_990 });
    first.batches[50]!.bytes[100]! ^= 1;
    expect(await ask()).to.include({ count: 2_000 });
  });

  it('does not take a file under the name of another partition', async () => {
    await ask({ ...all, where: { '$record.partition': 0 } });
    for (const path of rig.files) renameSync(path, path.replace(/\b0(?=(-\d+){6}\.batches)/, '1'));
    expect(await ask({ ...all, where: { id: 0 } })).to.include({ count: 1 });
  });

  for (const oldestFirst of [false, true]) {
    it(`keeps the newest part of a topic that is too large, if it is read ${oldestFirst ? 'forwards' : 'backwards'}`, async () => {
      for (let i = 0; i < 3; i += 1) await ask({ where: { id: -1 }, oldestFirst }, 512 * 1024);
      expect(rig.files.reduce((sum, path) => sum + statSync(path).size, 0)).to.be.at.most(512 * 1024);
      expect(await ask({ ...all, where: { '$record.offset': { $gte: 700 } } })).to.deep.equal({ count: 600, bytes: 0 });
    });
  }

  it('takes the room of a topic that is not in use first', async () => {
    await ask();
    const own = dirname(rig.files[0]!);
    const other = join(dirname(own), Array(3).fill('a'.repeat(16)).join('-'));
    cpSync(own, other, { recursive: true });
    await ask(all, 1_500_000);
    expect(filesUnder(other).length).to.be.below(filesUnder(own).length);
    expect(await ask()).to.include({ bytes: 0 });
  });

  it('says once that the disk is full, and leaves no cut files', async () => {
    rig.isDiskFull = true;
    expect(await ask()).to.include({ count: 2_000 });
    expect(rig.notes.join('\n')).to.match(/^The cache cannot write to .*: the disk is full.*$/);
    expect(rig.files).to.deep.equal([]);
  });

  it('deletes a topic that Kafka lists no more, and no file of anybody else', async () => {
    await ask();
    const own = dirname(rig.files[0]!);
    const foreign = [rig.folder, dirname(own), own].map((folder) => join(folder, '0-1.batches'));
    for (const path of foreign) writeFileSync(path, 'mine');
    rig.cluster.exists = false;
    const client = rig.cached();
    await client.topicNames();
    await client.stop();
    expect(rig.files).to.have.members(foreign);
  });

  it('lets only the owner read, and refuses a folder that others can write to', async function () {
    onPosixOnly(this);
    await ask();
    const file = rig.files[0]!;
    const paths = [file, dirname(file), dirname(dirname(file))];
    expect(paths.map((path) => statSync(path).mode & 0o777)).to.deep.equal([0o600, 0o700, 0o700]);
    chmodSync(paths[2]!, 0o777);
    expect(await rig.cached().run().catch(String)).to.include('a folder of your own');
  });

  for (const asksOnce of [false, true]) {
    it(`is suggested once, after ${asksOnce ? 'the only long read of a command' : 'a repeated long read'}`, async () => {
      const unset = { cache: undefined, cacheBytesMax: undefined };
      const { onCacheable } = cachingOf(unset, (line) => rig.notes.push(line), asksOnce);
      const client = rig.client({
        onCacheable: (bytes, again) => onCacheable!((bytes * longReadBytes) / 500_000, again),
      });
      const counts: number[] = [];
      for (const policy of ['compact', 'compact', 'delete', 'delete', 'delete']) {
        rig.cluster.configs['cleanup.policy'] = policy;
        await rig.ask(client, all);
        counts.push(rig.notes.filter((line) => line.includes('--cache FOLDER')).length);
      }
      expect(counts).to.deep.equal([0, 0, Number(asksOnce), 1, 1]);
    });
  }
});
