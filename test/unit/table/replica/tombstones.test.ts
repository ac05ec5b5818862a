import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { timeHeaders } from '../../../../src/store/expiry.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { local } from '../../../../src/table/consistency.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { type OpenTableOptions, openTable } from '../../../../src/table/open-table.ts';
import type { Table } from '../../../../src/table/table.ts';
import type { WatchPosition } from '../../../../src/table/watch/watch-position.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { seededBytes } from '../../../support/generators/seeds.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { framed } from '../../../support/model/schemas.ts';
import { keepingLogger, maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';
import { until } from '../../../support/until.ts';

const bytesMax = 2 ** 20;
/** The tombstones of so many sessions take about twice the budget. */
const manySessions = 8_000;
/** The tombstones of so many sessions take between 90% and 100% of the budget. */
const fillingSessions = 3_500;
const padding = 'x'.repeat(200);
const minuteMs = 60_000;

describe('tombstones', () => {
  let clock: FakeClock;
  let topic: MemoryLog;
  let log: SteeredLog;
  let memory: MemoryBudget;
  let table: Table;
  let folder: string;
  let lines: string[];
  let partitions: number;
  let sessions: number;

  async function createTopic(count: number): Promise<void> {
    partitions = count;
    topic = new MemoryLog('topic');
    topic.batchRecords = 200;
    await topic.create({ partitions, maxMessageBytes });
  }

  beforeEach(async () => {
    clock = new FakeClock();
    lines = [];
    sessions = 0;
    folder = await mkdtemp(join(tmpdir(), 'bitacora-tombstones-'));
    await createTopic(1);
  });

  afterEach(async () => {
    await table.close(false);
    await rm(folder, { recursive: true });
  });

  const withSnapshots = () => ({ snapshots: { path: join(folder, 'snapshot'), intervalMs: 3_600_000 } });

  async function start(options: Partial<OpenTableOptions> = {}, deleteRetentionMs = 86_400_000): Promise<void> {
    log = new SteeredLog(topic);
    log.queues.clock = clock;
    log.describedAs = { topicId: 'id', deleteRetentionMs };
    memory = new MemoryBudget(bytesMax);
    table = openTable({
      topic: 'topic',
      log,
      partitions,
      partitioner: 'auto',
      ordered: true,
      clock,
      format: plain,
      memory,
      valueBytesMax: 100,
      readTimeoutMs: 5_000,
      writeTimeoutMs: 10_000,
      readyLagMaxMs: 10_000,
      logger: keepingLogger(lines),
      metrics: new Metrics({ process: false }),
      onFatal: ({ message }) => lines.push(message),
      ...options,
    });
    await table.run();
    await read();
  }

  /** Waits until the table has read the whole topic and sorted its keys, or has been given up. */
  async function read(): Promise<void> {
    const ends = await topic.ends();
    const hasRead = (): boolean => ends.every(({ partition, end }) => table.replica.position(partition) >= end);
    await until(() => (hasRead() && table.isReadyHere) || table.status().state === 'refused');
  }

  const homeOf = (key: string): number => partitioners.murmur2(Buffer.from(key), partitions);
  const valueAt = (key: string): string | undefined => table.store.get(Buffer.from(key), clock.nowMs())?.latin1;
  const put = () => putIn(table, Buffer.from('"one"'), Buffer.from('more'), { wait: 'applied' });

  function produce(key: string, value: string | null, partition = homeOf(key), timestampMs = clock.nowMs()): void {
    topic.appendForeign(partition, Buffer.from(key), value === null ? null : Buffer.from(value), timestampMs);
  }

  /** Writes and deletes keys that are JSON strings, so that they fit every format here. */
  function churn(count: number): void {
    for (const end = sessions + count; sessions < end; sessions += 1) {
      for (const value of ['1', null]) produce(`"${padding}${sessions}"`, value);
    }
  }

  async function fill(): Promise<void> {
    while (memory.usedBytes < 0.91 * bytesMax && sessions < 2 * fillingSessions) {
      churn(100);
      await read();
    }
  }

  const now = (): WatchPosition => {
    const { positions } = table.replica.changes;
    return positions.now(positions.caughtUp());
  };
  const resume = (after: WatchPosition) =>
    table.replica.changes.next({ keys: { prefix: Buffer.from('row') }, after, limit: 10, waitMs: 0 });

  for (const [count, partitioner] of [
    [1, 'auto'],
    [3, 'murmur2'],
  ] as const) {
    it(`give way to writes with ${count} partition(s), also at a node that reads the topic from its beginning`, async () => {
      await createTopic(count);
      await start({ partitioner });
      for (const value of ['1', null]) produce('row deleted', value);
      produce('row kept', '1');
      churn(manySessions);
      for (const isNew of [false, true]) {
        if (isNew) await table.close(false).then(() => start({ partitioner }));
        await read();
        expect(memory.troubles, lines.join()).to.deep.equal([]);
        expect(await put()).to.include({ applied: true });
        expect([valueAt('row deleted'), valueAt('row kept')]).to.deep.equal([undefined, '1']);
        expect(table.store.size.values).to.equal(2);
      }
    });
  }

  it('stay while there is room', async () => {
    await start();
    churn(2_000);
    await read();
    await clock.pass(10_000);
    expect(table.store.size.tombstones).to.equal(2_000);
  });

  it('give way to an index that is being built', async () => {
    const labels = seededBytes(120_000)
      .toString('base64')
      .match(/.{200}/g)!;
    for (const [i, label] of labels.entries()) produce(`row ${i}`, JSON.stringify({ label }));
    churn(manySessions);
    await start({ indexes: [['label']] });
    await until(() => table.indexes!.status[0]!.state !== 'building');
    expect(table.indexes!.status[0]!.state).to.equal('ready');
    expect(table.indexes!.bytes).to.be.above(0.15 * bytesMax);
  });

  it('stay in a table that has few, also if another table must keep many', async () => {
    await createTopic(3);
    churn(3_000);
    await start();
    const other = table;
    const shared = memory;
    try {
      expect(shared.usedBytes).to.be.above(0.75 * bytesMax);
      await createTopic(1);
      churn(10);
      await start({ memory: shared });
      await clock.pass(10_000);
      expect(table.store.size.tombstones).to.equal(10);
    } finally {
      await other.close(false);
    }
  });

  it('go oldest first, and a watcher that needs a dropped one must start again, also after a restart', async () => {
    produce('row old', '1');
    produce('row new', '1');
    await start(withSnapshots());
    const early = now();
    produce('row old', null);
    churn(manySessions);
    await read();
    const late = now();
    produce('row new', null);
    churn(300);
    for (const isRestarted of [false, true]) {
      if (isRestarted) await table.close(true).then(() => start(withSnapshots()));
      await read();
      expect(await rejection(resume(early))).to.equal('position_gone');
      let page = await resume(late);
      while (page.changes.length === 0 && !page.isCurrent) page = await resume(page.position);
      expect(page.changes.map(({ key, gone }) => `${key} ${gone}`)).to.deep.equal(['row new deleted']);
    }
    expect(table.status().startedFrom).to.include({ place: 'snapshot' });
    // Earlier releases refuse this version.
    expect((await readFile(withSnapshots().snapshots.path, 'latin1')).slice(0, 8)).to.equal('BITASNP\x03');
  });

  it('stay if they may hide a value in another partition, and the refusal says so', async () => {
    await createTopic(3);
    await start();
    produce('row', null, 0);
    await fill();
    produce('row', 'older', 1, clock.nowMs() - 10 * minuteMs);
    await read();
    expect(valueAt('row')).to.equal(undefined);
    expect(await rejection(put())).to.equal('memory_full');
    expect(() => memory.requireRoom(1)).to.throw(
      /tombstones .* PARTITIONER .* Lower the topic's delete\.retention\.ms/,
    );
    expect(memory.troubles[0]!.advice).to.include('delete.retention.ms');
  });

  it('stay if their keys may have other spellings, and the refusal says so', async () => {
    await start({ format: tableFormat({ topic: 'topic', key: 'json', value: 'auto', registry: undefined }) });
    produce('{"a":1}', 'older');
    produce('{"a": 1}', null);
    await fill();
    expect(table.store.size.tombstones).to.equal(sessions + 1);
    expect(memory.troubles[0]!.problem).to.include('other spellings');
  });

  describe('of keys in plain text, with a schema registry,', () => {
    let server: Awaited<ReturnType<typeof scriptedRegistry>>;
    let registry: SchemaRegistry;
    beforeEach(async () => {
      server = await scriptedRegistry({ 'schemas/ids/1': registered('"string"') });
      registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: keepingLogger(lines) });
    });
    afterEach(() => Promise.all([registry.stop(), server.stop()]));

    const auto = () => ({ format: tableFormat({ topic: 'topic', key: 'auto', value: 'string', registry }) });
    const rowValue = async () => (await new TableApi(table).reads.get(Buffer.from('row'), local)).reading.found?.latin1;

    it('stay if they may hide a key with a schema, also one from a snapshot', async () => {
      topic.appendForeign(0, framed('text', 'row'), Buffer.from('older'), clock.nowMs());
      await start({ ...auto(), ...withSnapshots() });
      expect(await rowValue()).to.equal('older');
      produce('row', null);
      await read();
      expect(await rowValue()).to.equal(undefined);
      await table.close(true);
      churn(3_000);
      await start({ ...auto(), ...withSnapshots() });
      expect(await rowValue()).to.equal(undefined);
    });

    it('go until the first key with a schema comes', async () => {
      churn(3_000);
      await start(auto());
      const { tombstones } = table.store.size;
      expect(tombstones).to.be.below(3_000);
      topic.appendForeign(0, framed('text', 'row'), Buffer.from('older'), clock.nowMs());
      churn(200);
      await read();
      expect(table.store.size.tombstones).to.equal(tombstones + 200);
    });

    it('are read again if an older key with a schema turns up in another partition', async () => {
      await createTopic(2);
      const schemaHome = (key: string): number => partitioners.murmur2(framed('text', key), partitions);
      const key = [...'abcdefgh'].find((each) => homeOf(each) !== schemaHome(each))!;
      await start({ ...auto(), partitioner: 'murmur2' });
      produce(key, null);
      churn(3_000);
      await read();
      expect(table.store.copies(Buffer.from(key), 0)).to.deep.equal([]);
      topic.appendForeign(schemaHome(key), framed('text', key), Buffer.from('older'), clock.nowMs() - 1);
      await until(() => lines.some((line) => line.includes('reading the topic from its beginning')));
      await clock.pass(2_000);
      await read();
      expect(table.store.copies(Buffer.from(key), 0)).to.have.length(1);
    });
  });

  it('stay for a record that an expiry has overrun', async () => {
    await start({ readOnly: true });
    for (const value of ['newer', null]) produce('row', value);
    await read();
    const overrun = { key: Buffer.from('row'), partition: 0, offset: 0, by: 1 };
    table.replica.overruns.add(overrun);
    churn(manySessions);
    await read();
    expect(table.store.size.tombstones).to.be.within(1, manySessions / 2);
    expect(table.replica.overruns.isOpen(overrun)).to.equal(true);
  });

  for (const datedBy of ['timestamp', 'header']) {
    it(`are read again if a value with an older ${datedBy} turns up in another partition, against the promise of PARTITIONER`, async () => {
      await createTopic(2);
      await start({ partitioner: 'murmur2' });
      const key = ['row a', 'row b', 'row c', 'row d'].find((each) => homeOf(each) === 0)!;
      produce(key, null);
      churn(3_000);
      await read();
      expect(table.store.copies(Buffer.from(key), 0)).to.deep.equal([]);
      const nowMs = clock.nowMs();
      const olderMs = clock.nowMs() - 1;
      const headers = new Map([[timeHeaders.asOf, Buffer.from(`${olderMs}`)]]);
      if (datedBy === 'timestamp') produce(key, 'older', 1, olderMs);
      else topic.appendForeign(1, Buffer.from(key), Buffer.from('older'), nowMs, headers);
      await until(
        () => lines.some((line) => line.includes('reading the topic from its beginning')) || valueAt(key) !== undefined,
      );
      await clock.pass(2_000);
      await read();
      expect([table.status().state, valueAt(key)]).to.deep.equal(['serving', undefined]);
    });
  }

  it('follow a delete.retention.ms that is lowered or raised, also after a restart', async () => {
    await start(withSnapshots(), 10 * minuteMs);
    produce('row old', null);
    log.describedAs = { ...log.describedAs, deleteRetentionMs: 86_400_000 };
    await clock.pass(15 * minuteMs);
    produce('row new', null);
    await read();
    await table.close(true).then(() => start(withSnapshots()));
    expect(table.store.size.tombstones).to.equal(2);
    log.describedAs = { ...log.describedAs, deleteRetentionMs: 5 * minuteMs };
    await clock.pass(2 * minuteMs);
    expect(['row old', 'row new'].map((key) => table.store.copies(Buffer.from(key), 0).length)).to.deep.equal([0, 1]);
  });
});
