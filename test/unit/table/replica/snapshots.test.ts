import { execFileSync } from 'node:child_process';
import * as files from 'node:fs/promises';
import { appendFile, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import type { LogReader, ReadFrom, ReadHandler } from '../../../../src/kafka/log.ts';
import { BitacoraError, type FatalError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { type HashSeed, keyHash } from '../../../../src/store/key-hash.ts';
import { SnapshotFile } from '../../../../src/store/snapshot/snapshot-file.ts';
import type { SnapshotDisk } from '../../../../src/store/snapshot/snapshot-writer.ts';
import { Homes } from '../../../../src/table/homes.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { Shard, wholeTable } from '../../../../src/table/placement.ts';
import { Replica } from '../../../../src/table/replica/replica.ts';
import { Table } from '../../../../src/table/table.ts';
import { FailingDisk } from '../../../support/fakes/failing-disk.ts';
import { FakeClock, settled } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { onPosixOnly } from '../../../support/posix.ts';
import { keepingLogger, maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { deleteIn } from '../../../support/rigs/table-writes.ts';
import { idle, until } from '../../../support/until.ts';

const retentionMs = 86_400_000;
const intervalMs = 300_000;
const clusterId = 'cluster';
let seeds = 0;

/** A log that tells leader epochs, and keeps from where it was read. */
class EpochLog extends SteeredLog {
  epoch = 3;
  readonly reads: (readonly ReadFrom[])[] = [];

  override read(from: readonly ReadFrom[], handler: ReadHandler): LogReader {
    this.reads.push(from);
    return super.read(from, {
      onBatch: (slices) => handler.onBatch({ ...slices, leaderEpoch: this.epoch }),
      onGap: (partition, nextOffset) => handler.onGap(partition, nextOffset, this.epoch),
      onDisturbance: (reason) => handler.onDisturbance(reason),
      onLineageLost: (reason) => handler.onLineageLost(reason),
    });
  }
}

interface NodeOptions {
  readonly ordered?: boolean;
  readonly shard?: Shard;
  readonly memory?: MemoryBudget;
  readonly disk?: SnapshotDisk;
  readonly allowsRetention?: boolean;
  readonly format?: ReturnType<typeof tableFormat>;
  /** Else it is a failure of the test. */
  readonly onFatal?: (error: FatalError) => void;
}

function failTest(error: FatalError): void {
  throw error;
}

/** What there is of a node from its start to its end, under one log and clock and with one folder. */
class Run {
  readonly store: ArenaStore;
  readonly replica: Replica;
  readonly lines: string[] = [];
  readonly metrics = new Metrics({ process: false });
  readonly table: Table;
  /** How often the table wanted to ask peers. */
  lookups = 0;

  constructor(
    path: string,
    log: SteeredLog,
    clock: FakeClock,
    { ordered = true, shard, memory, disk, allowsRetention = false, format, onFatal = failTest }: NodeOptions,
  ) {
    seeds += 1;
    const seed: HashSeed = [seeds, -seeds];
    this.store = new ArenaStore({ tombstoneRetentionMs: retentionMs, hash: keyHash(seed), ordered });
    const file = new SnapshotFile({ path, store: this.store, seed, ...(disk !== undefined && { disk }) });
    const homes = new Homes('murmur2', this.store);
    memory?.add(this.store);
    this.replica = new Replica({
      log,
      store: this.store,
      snapshots: { file, intervalMs },
      retention: { isAllowed: allowsRetention },
      ...(format !== undefined && { format }),
      placement: shard ?? wholeTable,
      memory,
      homes,
      settings: { partitions: 1, maxMessageBytes },
      readyLagMaxMs: 10_000,
      clock,
      logger: keepingLogger(this.lines),
      metrics: this.metrics,
      table: () => this.table,
      onFatal,
    });
    this.table = new Table({
      placement: wholeTable,
      logger: keepingLogger([]),
      topic: 'topic',
      log,
      store: this.store,
      replica: this.replica,
      homes,
      missLookup: 'behind',
      peers: {
        timeoutMs: 10,
        ownId: 'self',
        isClockOff: false,
        ranked: () => ['self'],
        reachable: () => {
          this.lookups += 1;
          return [];
        },
      },
      valueBytesMax: 1_000,
      readTimeoutMs: 100,
      writeTimeoutMs: 100,
      clock,
      metrics: new Metrics({ process: false }),
    });
  }

  async metric(name: string): Promise<number | undefined> {
    const line = (await this.metrics.text()).split('\n').find((candidate) => candidate.startsWith(`${name} `));
    return line === undefined ? undefined : Number(line.slice(name.length + 1));
  }
}

describe('snapshots of a replica', () => {
  let folder: string;
  let clock: FakeClock;
  let log: EpochLog;
  const runs: Run[] = [];

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-snapshots-'));
    clock = new FakeClock();
    log = new EpochLog();
    log.describedAs = { topicId: 'first', clusterId };
    await log.inner.create({ partitions: 1, maxMessageBytes });
  });

  afterEach(async () => {
    await Promise.all(runs.splice(0).map(({ replica }) => replica.stop()));
    await rm(folder, { recursive: true, force: true });
  });

  const snapshot = () => join(folder, 'snapshots', 'x.snapshot');
  const write = (key: string, value: string | null): void => {
    log.inner.appendForeign(0, Buffer.from(key), value === null ? null : Buffer.from(value), clock.nowMs());
  };

  async function start(options: NodeOptions = {}): Promise<Run> {
    const run = new Run(snapshot(), log, clock, options);
    runs.push(run);
    await run.replica.run();
    return run;
  }

  async function ready(options: NodeOptions = {}): Promise<Run> {
    const run = await start(options);
    await until(() => run.replica.status().ready);
    return run;
  }

  const written = (run: Run) => run.lines.filter((line) => line.startsWith('info: wrote a snapshot')).length;
  const value = ({ store }: Run, key: string): string | undefined =>
    store.get(Buffer.from(key), clock.nowMs())?.value.toString();
  const values = (run: Run) => ['a', 'b', 'c', 'd'].map((key) => value(run, key));

  /** A node that has read some records, and was stopped: there is a snapshot. */
  async function stopped(): Promise<void> {
    for (const key of ['a', 'b', 'c']) write(key, '1');
    const run = await ready();
    await run.replica.stop();
    expect(written(run)).to.equal(1);
  }

  it('are not served under a memory limit that they exceed, and are kept for a start with more memory', async () => {
    await stopped();
    const { replica } = await start({ memory: new MemoryBudget(1) });
    await until(() => replica.status().state === 'refused');
    expect(replica.troubles.map(({ code }) => code)).to.deep.equal(['table_too_large']);
    await replica.stop();
    const run = await ready();
    expect(run.replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 3 });
  });

  describe('of a topic without an id', () => {
    beforeEach(() => {
      log.describedAs = { topicId: undefined, clusterId };
    });

    /** Its records have the timestamps of the old ones, as after an import. */
    async function recreate(keys: string, timestampMs = clock.nowMs()): Promise<void> {
      const other = new MemoryLog('topic');
      await other.create({ partitions: 1, maxMessageBytes });
      for (const key of keys) other.appendForeign(0, Buffer.from(key), Buffer.from('2'), timestampMs);
      await log.remake(other);
    }

    for (const [when, topicId] of [
      ['', undefined],
      [', also once the brokers have ids', 'first'],
    ]) {
      it(`are resumed from${when}`, async () => {
        await stopped();
        write('d', '1');
        log.describedAs = { topicId, clusterId };
        const run = await ready();
        expect(run.replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 3 });
        expect(values(run)).to.deep.equal(['1', '1', '1', '1']);
      });
    }

    it('are kept aside if the topic was recreated with more records of the same age', async () => {
      await stopped();
      await recreate('bbcd');
      const run = await ready();
      expect(values(run)).to.deep.equal([undefined, '2', '2', '2']);
      expect(await run.metric('bitacora_snapshot_start{outcome="other_topic"}')).to.equal(1);
      await run.replica.stop();
      expect((await readdir(join(folder, 'snapshots'))).join()).to.include('.kept-');
    });

    it('are not used if the node had continued in a recreated topic before it noticed', async () => {
      for (const key of 'abc') write(key, '1');
      const first = await ready();
      await recreate('bbcd');
      await until(() => value(first, 'd') !== undefined);
      await first.replica.stop();
      expect(written(first)).to.equal(1);
      expect(values(await ready())).to.deep.equal([undefined, '2', '2', '2']);
    });

    it('are not used if the records that identify the topic are gone', async () => {
      await stopped();
      write('d', '1');
      log.earliest = 3;
      const run = await ready();
      expect(await run.metric('bitacora_snapshot_start{outcome="no_topic_id"}')).to.equal(1);
    });

    it('leave a node that has resumed able to notice a recreated topic', async () => {
      await stopped();
      const run = await ready();
      await clock.pass(5_000);
      await recreate('bbcd', clock.nowMs());
      await clock.pass(65_000);
      await until(() => run.replica.status().ready);
      expect(values(run)).to.deep.equal([undefined, '2', '2', '2']);
    });
  });

  describe('at a start', () => {
    beforeEach(stopped);

    it('are resumed from: the log is read only from where it was', async () => {
      const run = await ready();
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 3, leaderEpoch: 3, knownTo: 3 }]);
      expect(values(run)).to.deep.equal(['1', '1', '1', undefined]);
      expect(run.replica.position(0)).to.equal(3);
      expect(run.replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 3 });
      expect(run.lines.join('\n')).to.contain('resumed from the snapshot: 3 keys');
      expect(await run.metric('bitacora_snapshot_restored_keys')).to.equal(3);
      expect(await run.metric('bitacora_snapshot_start{outcome="resumed"}')).to.equal(1);
      expect(await run.metric('bitacora_records_total{result="applied"}')).to.equal(0);
    });

    it('and partitions that were added since are read from their beginning', async () => {
      log.inner.addPartitions(1);
      log.inner.appendForeign(1, Buffer.from('a'), Buffer.from('moved'), clock.nowMs() + 1);
      const run = await ready();
      const added = { offset: 0, leaderEpoch: -1, knownTo: 0 };
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 3, leaderEpoch: 3, knownTo: 3 }, added]);
      expect(values(run)).to.deep.equal(['moved', '1', '1', undefined]);
      expect(run.replica.status()).to.deep.include({ startedFrom: { place: 'snapshot', keys: 3 }, splitKeys: 1 });
    });

    it('and what others wrote and deleted meanwhile comes from the log', async () => {
      write('a', null);
      write('b', '2');
      write('d', '1');
      const run = await ready();
      expect(values(run)).to.deep.equal([undefined, '2', '1', '1']);
      expect(run.store.look(Buffer.from('a'), clock.nowMs())).to.equal(0);
      await clock.pass(2_000);
      await until(() => run.store.isOrdered);
      const keys = run.store.scan({ limit: 10 }, clock.nowMs()).entries.map(([key]) => key.toString());
      expect(keys).to.deep.equal(['b', 'c', 'd']);
      await run.replica.stop();
      const next = await ready();
      expect(values(next)).to.deep.equal([undefined, '2', '1', '1']);
      // The deleted key is in the snapshot too, and is none.
      expect(next.replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 3 });
    });

    it('are not ready before they have read on to the end', async () => {
      write('a', '2');
      await log.holdReader();
      const run = await start();
      await until(() => run.replica.status().startedFrom !== undefined && run.replica.partitions === 1);
      expect(run.replica.status()).to.deep.include({ state: 'catching-up', ready: false });
      expect(value(run, 'a')).to.equal('1');
      log.releaseReader();
      await until(() => run.replica.status().ready);
      expect(value(run, 'a')).to.equal('2');
    });

    describe('while Kafka does not answer', () => {
      let run: Run;
      beforeEach(async () => {
        log.down = true;
        await clock.leap(60_000);
        run = await start();
        await until(() => run.replica.status().state === 'degraded');
      });

      it('are served with their age, in order too, and continued when it answers', async () => {
        expect(run.replica.status().ready).to.equal(false);
        expect(run.replica.staleMs).to.be.within(60_000, 70_000);
        expect(values(run)).to.deep.equal(['1', '1', '1', undefined]);
        await until(() => run.store.isOrdered);
        expect(log.reads).to.have.length(1);

        log.down = false;
        write('b', '2');
        await clock.pass(30_000);
        await until(() => run.replica.status().ready);
        expect(values(run)).to.deep.equal(['1', '2', '1', undefined]);
        expect(log.reads.at(-1)).to.deep.equal([{ offset: 3, leaderEpoch: 3, knownTo: 3 }]);
        expect(run.replica.staleMs).to.equal(undefined);
      });

      it('are behind, so peers are asked for what is not in them', async () => {
        expect(run.table.read(Buffer.from('x'))).to.deep.include({ found: undefined, source: 'log' });
        expect(run.lookups).to.equal(1);
      });

      it('allow no write and no linearizable read before they have been compared with the topic', async () => {
        await log.remake(new MemoryLog('topic'));
        await log.inner.create({ partitions: 1, maxMessageBytes });
        for (const key of ['x', 'y', 'z']) write(key, '2');
        log.down = false;
        const { table } = run;
        const key = Buffer.from('a');
        const read = Promise.resolve(table.read(key, { level: 'linearizable' }));
        expect(await rejection(read)).to.equal('log_unavailable');
        expect(await rejection(deleteIn(table, key, { wait: 'logged' }))).to.equal('log_unavailable');
        expect((await log.inner.ends())[0]!.end).to.equal(3);
      });

      it('are forgotten when it has another topic of the name', async () => {
        await log.remake(new MemoryLog('topic'));
        log.describedAs = { topicId: 'second', clusterId };
        await log.inner.create({ partitions: 1, maxMessageBytes });
        write('d', '2');
        log.down = false;
        await clock.pass(30_000);
        await until(() => run.replica.status().ready);
        expect(values(run)).to.deep.equal([undefined, undefined, undefined, '2']);
      });
    });

    it('are served while the topic does not exist, which nobody creates over the only copy', async () => {
      await log.remake(new MemoryLog('topic'));
      const run = await start();
      await until(() => run.replica.status().state === 'degraded');
      expect(run.replica.status().reason).to.include(`3 keys`).and.include(`bitacora snapshot load ${snapshot()}`);
      expect(values(run)).to.deep.equal(['1', '1', '1', undefined]);
      await clock.pass(60_000);
      expect(await log.inner.describe()).to.equal(undefined);
      // Somebody decides that the values are not needed.
      await rm(snapshot());
      await until(
        async () => {
          await clock.pass(30_000);
          return run.replica.status().ready;
        },
        { pause: idle },
      );
      expect(values(run)).to.deep.equal([undefined, undefined, undefined, undefined]);
    });

    it('have no age any more when the store fails while Kafka does not answer', async () => {
      log.down = true;
      const fatal: FatalError[] = [];
      const run = new Run(snapshot(), log, clock, { onFatal: (error) => fatal.push(error) });
      runs.push(run);
      run.store.buildIndex = () => {
        throw new RangeError('Array buffer allocation failed');
      };
      await run.replica.run();
      await until(() => fatal.length > 0);
      expect(run.replica.staleMs).to.equal(undefined);
    });

    it('are not served while Kafka does not answer if tombstones may have gone', async () => {
      log.down = true;
      await clock.leap(retentionMs * 0.91);
      const run = await start();
      await until(() => log.asked.describe > 3 || run.lines.some((line) => line.includes('not available')));
      // The node asks Kafka again only after it has decided about the snapshot.
      const asked = log.asked.describe;
      await until(() => log.asked.describe > asked, { pause: () => clock.pass(100).then(idle) });
      expect(run.replica.status().state).to.equal('connecting');
      expect(run.store.size.values).to.equal(0);
    });

    const refusals: [why: string, code: string, arrange: () => void | Promise<void>, options?: NodeOptions][] = [
      ['the topic was made anew', 'other_topic', () => describedAs({ topicId: 'second' })],
      ['the log tells no topic id', 'no_topic_id', () => describedAs({ topicId: undefined })],
      ['the brokers are of another cluster', 'other_topic', () => describedAs({ clusterId: 'other' })],
      ['the log begins after it', 'not_in_log', () => beginAt(4)],
      ['the log ends before it', 'not_in_log', () => log.remake(new MemoryLog('topic'))],
      ['keys are to be in no order', 'other_settings', () => {}, { ordered: false }],
      ['the node keeps other partitions now', 'other_settings', () => {}, { shard: new Shard(1, 2, 2) }],
      ['tombstones may have gone', 'too_old', () => clock.leap(retentionMs * 0.91)],
      ['tombstones may have gone by a setting that has been raised since', 'too_old', () => raisedRetention()],
      ['it was written in the future', 'too_old', () => setBack(1_000_000)],
      ['it is not sound', 'unsound', () => appendFile(snapshot(), 'x')],
      ['there is none', 'absent', () => rm(snapshot())],
    ];
    for (const [why, code, arrange, options] of refusals) {
      it(`are passed over, and the whole log is read, when ${why}`, async () => {
        write('d', '1');
        await arrange();
        if ((await log.inner.describe()) === undefined) await log.inner.create({ partitions: 1, maxMessageBytes });
        if (log.earliest > 0) write('a', '2');
        const run = await ready(options);
        expect(log.reads.at(-1)).to.deep.equal([{ offset: log.earliest, leaderEpoch: -1 }]);
        const { startedFrom } = run.replica.status();
        if (startedFrom?.place !== 'beginning') throw new Error('it resumed');
        expect(run.lines.join('\n')).to.contain(`info: ${startedFrom.because}; reading the topic from its beginning`);
        expect(await run.metric(`bitacora_snapshot_start{outcome="${code}"}`)).to.equal(1);
        const end = (await log.inner.ends())[0]!.end;
        expect(run.store.size.values).to.equal(log.earliest > 0 ? 1 : end);
      });
    }

    it('are resumed from although the remains of another cannot be removed', async () => {
      await files.mkdir(`${snapshot()}.tmp-1`);
      const run = await ready();
      expect(run.replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 3 });
      expect(run.lines.join('\n')).to.contain('warn: could not remove an unfinished snapshot');
    });

    it('are resumed from when the log begins later, without what Kafka has deleted', async () => {
      log.earliest = 1;
      const run = await ready();
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 3, leaderEpoch: 3, knownTo: 3 }]);
      expect(values(run)).to.deep.equal([undefined, '1', '1', undefined]);
      // The next snapshot lacks the value too, although nothing was written.
      await run.replica.stop();
      expect((await ready()).replica.status().startedFrom).to.deep.equal({ place: 'snapshot', keys: 2 });
    });

    it('are passed over when the log begins earlier: they lack records', async () => {
      log.earliest = 1;
      await (await ready()).replica.stop();
      log.earliest = 0;
      const run = await ready();
      expect(await run.metric('bitacora_snapshot_start{outcome="not_in_log"}')).to.equal(1);
      expect(values(run)).to.deep.equal(['1', '1', '1', undefined]);
    });

    it('are not replaced by a node that has caught up too late, and has not noticed yet', async () => {
      write('d', '1');
      await clock.leap(retentionMs * 0.8);
      await log.holdReader();
      const run = await start();
      await until(() => run.replica.partitions === 1);
      // Nor does it notice: nobody can be asked any more for where the log ends.
      log.down = true;
      await clock.leap(retentionMs * 0.3);
      log.releaseReader();
      await until(() => value(run, 'd') === '1');
      await run.replica.stop();
      expect(written(run)).to.equal(0);
      log.down = false;
      const next = await ready();
      expect(await next.metric('bitacora_snapshot_start{outcome="too_old"}')).to.equal(1);
    });

    it('are resumed from at any age when nothing has been written since', async () => {
      await clock.leap(retentionMs * 5);
      const run = await ready();
      expect(run.replica.status().startedFrom).to.deep.include({ place: 'snapshot' });
      write('a', '2');
      await until(() => value(run, 'a') === '2');
      await clock.pass(10_000);
      expect(await run.metric('bitacora_rebuilds_total')).to.equal(0);
    });

    it('are moved aside when the log has lost what they hold', async () => {
      const run = await ready();
      await log.remake(new MemoryLog('topic'));
      await log.inner.create({ partitions: 1, maxMessageBytes });
      write('a', 'new');
      log.loseLineage('the log was truncated');
      await until(() => value(run, 'a') === 'new' && run.replica.status().ready);
      expect(run.replica.status().startedFrom).to.deep.equal({ place: 'beginning', because: 'the log was truncated' });
      expect(values(run)).to.deep.equal(['new', undefined, undefined, undefined]);
      await until(() => /bitacora snapshot load .*kept-/.test(run.lines.join('\n')));
      expect((await readdir(join(folder, 'snapshots'))).join()).to.match(/^x\.snapshot\.kept-\d+$/);
      await run.replica.stop();
      expect(values(await ready())).to.deep.equal(['new', undefined, undefined, undefined]);
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 1, leaderEpoch: 3, knownTo: 1 }]);
    });

    it('can be stopped while one is being read', async () => {
      const run = await start();
      await run.replica.stop();
      expect(run.lines.filter((line) => line.startsWith('error') || line.startsWith('warn: the snap'))).to.deep.equal(
        [],
      );
      expect(values(await ready())).to.deep.equal(['1', '1', '1', undefined]);
    });

    it('do not keep a node from stopping when the disk hangs while one is being read', async function () {
      onPosixOnly(this);
      await rm(snapshot());
      // To be opened for reading, it waits for somebody who writes.
      execFileSync('mkfifo', [snapshot()]);
      const run = await start();
      await until(() => run.replica.status().reason === 'the node is reading its snapshot');
      await run.replica.stop();
      runs.splice(0);
      await (await files.open(snapshot(), 'w')).close();
      expect(run.replica.partitions).to.equal(undefined);
    });

    async function raisedRetention(): Promise<void> {
      await clock.leap(retentionMs * 0.91);
      describedAs({ deleteRetentionMs: retentionMs * 10 });
    }

    function beginAt(offset: number): void {
      log.earliest = offset;
    }

    function setBack(durationMs: number): void {
      clock = new FakeClock(clock.nowMs() - durationMs);
    }

    function describedAs(changes: SteeredLog['describedAs'] | { topicId: undefined }): void {
      log.describedAs = { ...log.describedAs, ...changes } as SteeredLog['describedAs'];
    }
  });

  describe('that may have the only copy of some rows', () => {
    beforeEach(stopped);

    const keptFiles = async () => (await readdir(join(folder, 'snapshots'))).filter((name) => name.includes('.kept-'));
    /** Runs a node until it has replaced its snapshot. */
    const cycle = async (options?: NodeOptions): Promise<Run> => {
      const run = await ready(options);
      await run.replica.stop();
      return run;
    };

    /** Replaces the log by one with these records. A dot is an offset without a record. */
    async function remake(records: string): Promise<void> {
      const other = new MemoryLog('topic');
      await other.create({ partitions: 1, maxMessageBytes });
      for (const key of records) {
        if (key === '.') other.appendGap(0, 1);
        else other.appendForeign(0, Buffer.from(key), Buffer.from('2'), clock.nowMs());
      }
      await log.remake(other);
    }

    const losses: [how: string, arrange: () => unknown, options: NodeOptions, reason: string][] = [
      ['the log has a gap, and the node has other settings', () => remake('a.c'), { ordered: false }, 'lacks 1 of'],
      ['a lost row has only an older record', () => remake('bac'), { ordered: false }, 'lacks 1 of'],
      [
        'the log has a gap, and the snapshot is too old',
        () => remake('a.cd').then(() => clock.leap(retentionMs)),
        {},
        'either lost, or deleted',
      ],
      [
        'the topic was recreated, and the node keeps other partitions',
        () => Object.assign(log.describedAs, { topicId: 'second' }),
        { shard: new Shard(1, 2, 2) },
        'another topic',
      ],
      ['the log begins later', () => Object.assign(log, { earliest: 2 }), {}, 'lacks 2 of'],
      ['the file is damaged', () => appendFile(snapshot(), 'x'), {}, 'cannot be compared'],
    ];
    for (const [how, arrange, options, reason] of losses) {
      it(`are kept if ${how}`, async () => {
        await arrange();
        const before = await files.readFile(snapshot());
        const run = await cycle(options);
        const [kept] = await keptFiles();
        expect(run.lines.find((line) => line.startsWith('error')))
          .to.include(kept)
          .and.include(reason);
        expect(await files.readFile(join(folder, 'snapshots', kept!))).to.deep.equal(before);
        expect(written(run)).to.equal(1);
      });
    }

    for (const [how, arrange] of [
      [
        'the log has replaced records, and is as long as before',
        () => remake('axyz').then(() => log.loseLineage('an election')),
      ],
      ['the log loses its beginning', () => Object.assign(log, { earliest: 1 })],
    ] as const) {
      it(`are kept by a running node if ${how}`, async () => {
        const run = await ready();
        await arrange();
        const isKept = () => run.lines.some((line) => line.includes('is kept as'));
        await until(isKept, { pause: () => clock.pass(2_000).then(idle) });
        await run.replica.stop();
        expect(await keptFiles()).to.have.length(1);
      });
    }

    it('are replaced if their rows were only overwritten, deleted, or removed by an allowed retention', async () => {
      write('b', '2');
      write('c', null);
      log.inner.compact([5], 0);
      log.earliest = 1;
      expect(written(await cycle({ ordered: false, allowsRetention: true }))).to.equal(1);
      expect(await keptFiles()).to.deep.equal([]);
    });

    it('are replaced if the topic has all their rows, also one whose key has no bytes', async () => {
      const plain = tableFormat({ topic: 'topic', key: 'auto', value: 'auto', registry: undefined });
      const format = { ...plain, names: { ...plain.names, key: 'registry' } };
      for (let i = 0; i < 200; i += 1) write(`k${i}`, '1');
      write('', '1');
      expect(value(await cycle({ format }), '')).to.equal('1');
      expect(written(await cycle({ format, ordered: false }))).to.equal(1);
      expect(await keptFiles()).to.deep.equal([]);
    });

    it('are not replaced until Kafka has answered the comparison', async () => {
      await remake('a.c');
      const before = await files.readFile(snapshot());
      log.fetchStretch = () => Promise.reject(new BitacoraError('log_unavailable', 'No answer.'));
      expect(written(await cycle({ ordered: false }))).to.equal(0);
      expect(await files.readFile(snapshot())).to.deep.equal(before);
    });

    it('are at most three: no further snapshot is written until the user deletes one', async () => {
      for (const topicId of ['second', 'third']) {
        log.describedAs = { topicId, clusterId };
        expect(written(await cycle())).to.equal(1);
      }
      log.describedAs = { topicId: 'fourth', clusterId };
      const run = await ready();
      await clock.pass(intervalMs + 5_000);
      await until(() => run.lines.some((line) => line.includes('too many kept snapshots')));
      expect(await readdir(join(folder, 'snapshots')))
        .to.deep.equal(await keptFiles())
        .and.have.length(3);
      await rm(join(folder, 'snapshots', (await keptFiles())[0]!));
      await run.replica.stop();
      expect(written(run)).to.equal(1);
    });
  });

  describe('while a node runs', () => {
    it('are written now and then, if anything has changed', async () => {
      write('a', '1');
      const run = await ready();
      await clock.pass(intervalMs + 5_000);
      await until(() => written(run) === 1);
      expect(await run.metric('bitacora_snapshot_last_success_timestamp_seconds')).to.be.above(1_700_000_000);
      expect(await run.metric('bitacora_snapshot_bytes')).to.be.above(100);
      await clock.pass(intervalMs * 3);
      await settled();
      write('b', '1');
      await until(() => value(run, 'b') === '1');
      await clock.pass(intervalMs);
      await until(() => written(run) === 2);
      // The second was waited for, so one that was written before it would have been seen.
      await run.replica.stop();
      expect(written(run)).to.equal(2);
      runs.splice(0);
      expect(values(await ready())).to.deep.equal(['1', '1', undefined, undefined]);
    });

    it('are made anew before they are too old, although nothing has changed', async () => {
      const run = await ready();
      await clock.pass(intervalMs + 5_000);
      await until(() => written(run) === 1);
      await clock.leap(retentionMs * 0.3);
      await clock.pass(intervalMs);
      await until(() => written(run) === 2);
    });

    it('are dated by the retention of tombstones as it is now', async () => {
      const run = await ready();
      log.describedAs = { ...log.describedAs, deleteRetentionMs: retentionMs / 10 };
      await clock.pass(120_000);
      await run.replica.stop();
      log.describedAs = { ...log.describedAs, deleteRetentionMs: retentionMs };
      await clock.leap(retentionMs * 0.2);
      write('a', '1');
      expect(await (await ready()).metric('bitacora_snapshot_start{outcome="too_old"}')).to.equal(1);
    });

    for (const [who, isCutOff] of [
      ['a node', false],
      ['a node that is cut off', true],
    ] as const) {
      it(`are no younger for a clock that was set back, of ${who}`, async () => {
        write('a', '1');
        const run = await ready();
        await clock.pass(5_000);
        log.down = isCutOff;
        clock.setWall(clock.nowMs() - 7_200_000);
        await clock.pass(60_000);
        await run.replica.stop();
        expect(written(run)).to.equal(1);
        log.down = false;
        await clock.leap(retentionMs * 0.92);
        write('b', '1');
        expect(await (await ready()).metric('bitacora_snapshot_start{outcome="too_old"}')).to.equal(1);
      });
    }

    it('of a time that is still to come are made anew', async () => {
      write('a', '1');
      const run = await ready();
      await clock.pass(intervalMs + 5_000);
      await until(() => written(run) === 1);
      clock.setWall(clock.nowMs() - 7_200_000);
      await clock.pass(intervalMs);
      await until(() => written(run) === 2);
      await clock.pass(intervalMs);
      await run.replica.stop();
      expect(written(run)).to.equal(2);
      write('b', '1');
      await ready();
      expect(log.reads.at(-1)?.map(({ offset }) => offset)).to.deep.equal([1]);
    });

    it('are written again when one was given up that had just been put in its place', async () => {
      write('a', '1');
      const rename: SnapshotDisk['rename'] = async (from, to) => {
        await files.rename(from, to);
        if (log.reads.length === 1) log.loseLineage('the log was truncated');
        await until(() => log.reads.length === 2);
      };
      const run = await ready({ disk: { ...files, rename } });
      await clock.pass(intervalMs + 5_000);
      await until(() => log.reads.length === 2);
      await until(() => run.replica.status().ready);
      await run.replica.stop();
      await ready();
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 1, leaderEpoch: 3, knownTo: 1 }]);
    });

    it('are not written by a node that is still reading', async () => {
      write('a', '1');
      await log.holdReader();
      const run = await start();
      await until(() => run.replica.partitions === 1);
      await clock.pass(intervalMs * 2);
      await run.replica.stop();
      expect(written(run)).to.equal(0);
    });

    it('that cannot be written are told, and the node goes on', async () => {
      write('a', '1');
      const disk = new FailingDisk({ failsAt: 1, error: new Error('no space left') });
      const run = await ready({ disk });
      await clock.pass(intervalMs + 5_000);
      await until(async () => (await run.metric('bitacora_snapshot_failures_total')) === 1);
      expect(run.lines.join('\n')).to.match(
        /warn: .*could not write the snapshot .*: no space left; .*the next start reads the whole topic/,
      );
      expect(run.replica.status().ready).to.equal(true);
      await clock.pass(intervalMs);
      await until(() => written(run) === 1);
    });

    it('say from where to read on, and up to where they know', async () => {
      write('a', '1');
      const { disk, release, isHeld } = heldDisk();
      const run = await ready({ disk });
      await clock.pass(intervalMs + 5_000);
      await until(isHeld);
      write('b', '1');
      write('a', '2');
      await until(() => value(run, 'a') === '2');
      log.epoch = 4;
      write('c', '1');
      await until(() => value(run, 'c') === '1');
      release();
      await until(() => written(run) === 1);
      await files.copyFile(snapshot(), join(folder, 'kept'));
      await run.replica.stop();
      await files.copyFile(join(folder, 'kept'), snapshot());

      const next = await ready();
      expect(log.reads.at(-1)).to.deep.equal([{ offset: 1, leaderEpoch: 4, knownTo: 4 }]);
      expect(values(next)).to.deep.equal(['2', '1', '1', undefined]);
      await next.replica.stop();

      // A log that has lost the last of them has no offset that is known, although it goes beyond the position.
      await files.copyFile(join(folder, 'kept'), snapshot());
      await log.remake(new MemoryLog('topic'));
      await log.inner.create({ partitions: 1, maxMessageBytes });
      for (const key of ['a', 'b', 'a']) write(key, 'other');
      expect(values(await ready())).to.deep.equal(['other', 'other', undefined, undefined]);
    });

    it('are given up when the store fails, and the one before stays', async () => {
      await stopped();
      const { disk, release, isHeld } = heldDisk();
      const ends: string[] = [];
      const rename: SnapshotDisk['rename'] = async (from, to) => {
        ends.push('renamed');
        await disk.rename(from, to);
      };
      const unlink: SnapshotDisk['rm'] = async (path, options) => {
        ends.push('removed');
        await disk.rm(path, options);
      };
      const fatal: FatalError[] = [];
      const run = await ready({ disk: { ...disk, rename, rm: unlink }, onFatal: (error) => fatal.push(error) });
      write('d', '1');
      await until(() => value(run, 'd') === '1');
      await clock.pass(intervalMs + 5_000);
      await until(isHeld);
      run.store.put = () => {
        throw new RangeError('Array buffer allocation failed');
      };
      write('e', '1');
      await until(() => fatal.length === 1);
      release();
      await until(() => ends.length > 0);
      expect(ends).to.deep.equal(['removed']);
      await run.replica.stop();
      expect(written(run)).to.equal(0);
      await ready();
      expect(log.reads.at(-1)?.map(({ offset }) => offset)).to.deep.equal([3]);
    });

    it('do not keep a node from stopping when the disk hangs', async () => {
      write('a', '1');
      const { disk, release, isHeld } = heldDisk();
      const run = await ready({ disk });
      let hasStopped = false;
      const stopping = run.replica.stop().then(() => {
        hasStopped = true;
      });
      await until(isHeld);
      await clock.pass(10_000);
      expect(hasStopped).to.equal(false);
      await clock.pass(15_000);
      await stopping;
      expect(run.lines.at(-1)).to.match(/final snapshot timed out; .*the next start reads the whole topic/);
      runs.splice(0);
      release();
      await until(async () => (await readdir(join(folder, 'snapshots'))).length === 0);
    });

    it('are completed at a stop, however long a slow disk takes', async () => {
      write('a', '1');
      const open = (async (path: string, flags: string, mode: number) => {
        const handle = await files.open(path, flags, mode);
        const writev = handle.writev.bind(handle);
        handle.writev = (buffers, position) => clock.pass(10_000).then(() => writev(buffers, position));
        return handle;
      }) as SnapshotDisk['open'];
      const run = await ready({ disk: { ...files, open } });
      await run.replica.stop();
      expect(run.lines.at(-1)).to.match(/^info: wrote a snapshot: 1 keys, \d+ bytes, [3-9]\d\.0 s/);
    });

    it('that fail say that the previous one stays, if there is one', async () => {
      write('a', '1');
      await (await ready()).replica.stop();
      write('b', '2');
      const run = await ready({ disk: new FailingDisk({ failsAt: 1, error: new Error('no space left') }) });
      await run.replica.stop();
      expect(run.lines.at(-1)).to.match(/no space left; .*the previous snapshot stays/);
    });
  });
});

/** A disk whose first file is not opened before it is released. */
function heldDisk(): { disk: SnapshotDisk; release: () => void; isHeld: () => boolean } {
  let release = (): void => {};
  let isHeld = false;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const open = (async (path: string, flags: string, mode: number) => {
    isHeld = true;
    await released;
    return files.open(path, flags, mode);
  }) as SnapshotDisk['open'];
  return { disk: { ...files, open }, release, isHeld: () => isHeld };
}
