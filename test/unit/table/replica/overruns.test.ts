import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import type { KeyedRecord } from '../../../../src/kafka/log.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { openTable } from '../../../../src/table/open-table.ts';
import { endingHeader, readEnding } from '../../../../src/table/protocol/ending.ts';
import { Overruns } from '../../../../src/table/replica/overruns.ts';
import type { Table } from '../../../../src/table/table.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { keepingLogger, maxMessageBytes } from '../../../support/rigs/replica-rig.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';
import { deleteIn, putIn } from '../../../support/rigs/table-writes.ts';

const bytes = (text: string) => Buffer.from(text);
const headersOf = (texts: Record<string, string>) =>
  new Map(Object.entries(texts).map(([name, text]) => [name, bytes(text)]));
const key = '{"x":1,"y":2}';
const respelled = '{"y":2,"x":1}';
const valueBytesMax = 100;
/** Long enough for a sweep, and for the wait of a node that is not in charge. */
const longMs = 9_000;

interface NodeOptions {
  readonly readOnly?: boolean;
  readonly hasSnapshots?: boolean;
  readonly topicId?: string;
}

describe('a record that comes just before the tombstone of an expired value', () => {
  let clock: FakeClock;
  let topic: MemoryLog;
  let folder: string;
  let lines: string[];
  let tables: Table[];
  let hasSpellings: boolean;
  let home: number;

  async function createTopic(partitions: number): Promise<void> {
    topic = new MemoryLog('topic');
    await topic.create({ partitions, maxMessageBytes });
    home = partitioners.murmur2(bytes(key), partitions);
  }

  beforeEach(async () => {
    clock = new FakeClock();
    lines = [];
    tables = [];
    hasSpellings = false;
    folder = await mkdtemp(join(tmpdir(), 'bitacora-overruns-'));
    await createTopic(1);
  });

  afterEach(async () => {
    await Promise.all(tables.map((table) => table.close(false)));
    await rm(folder, { recursive: true });
  });

  async function start({ readOnly = false, hasSnapshots = false, topicId = 'id' }: NodeOptions = {}) {
    const log = new SteeredLog(topic);
    log.queues.clock = clock;
    log.describedAs = { topicId };
    const format = hasSpellings
      ? tableFormat({ topic: 'topic', key: 'json', value: 'auto', registry: undefined })
      : plain;
    const table = openTable({
      topic: 'topic',
      log,
      partitions: 1,
      partitioner: 'murmur2',
      ordered: true,
      clock,
      format,
      readOnly,
      valueBytesMax,
      readTimeoutMs: 5_000,
      writeTimeoutMs: 10_000,
      readyLagMaxMs: 10_000,
      ...(hasSnapshots && { snapshots: { path: join(folder, 'snapshot'), intervalMs: 3_600_000 } }),
      logger: keepingLogger(lines),
      metrics: new Metrics({ process: false }),
      onFatal: (error) => {
        throw error;
      },
    });
    tables.push(table);
    await table.run();
    await table.replica.caughtUp;
    await clock.pass(100);
    return { table, log };
  }

  async function stop(table: Table, writesSnapshot = false): Promise<void> {
    tables.splice(tables.indexOf(table), 1);
    await table.close(writesSnapshot);
  }

  function produce(value: string | null, { as = key, partition = home, headers = {} } = {}) {
    clock.setWall(clock.nowMs() + 5);
    return topic.appendForeign(
      partition,
      bytes(as),
      value === null ? null : bytes(value),
      clock.nowMs(),
      headersOf(headers),
    );
  }

  async function expire(table: Table): Promise<void> {
    produce('brief', { headers: { 'bitacora-expires-at': String(clock.nowMs() + 1_000) } });
    await clock.pass(1_500);
    void table.writes.removeExpired();
    await clock.pass(100);
  }

  /** An owner sends the tombstone of an expired value, and dies. Returns a function that lets the tombstone arrive. */
  async function slowTombstone(): Promise<(change?: (header: string) => string) => Promise<unknown>> {
    const { table } = await start();
    let sent: KeyedRecord | undefined;
    topic.beforeAppend = (batch) => {
      [sent] = batch;
      return { kind: 'rejected', retry: 'never', error: new BitacoraError('log_rejected', 'The node is dead.') };
    };
    await expire(table);
    await stop(table);
    topic.beforeAppend = undefined;
    return (change = (header) => header) => {
      const headers = [...sent!.headers!].map(
        ([name, value]) => [name, name === endingHeader ? bytes(change(String(value))) : value] as const,
      );
      return topic.append({ ...sent!, partition: home, headers });
    };
  }

  /** Leaves the topic as a dead owner does whose tombstone has overrun this record. */
  async function overrun(...given: Parameters<typeof produce>): Promise<void> {
    const arrive = await slowTombstone();
    produce(...given);
    await arrive();
  }

  function valueAt(table: Table): string | undefined {
    const index = table.keys.finder?.index;
    const counting = index?.spellings(index.placeOf(bytes(key)))[0]?.key ?? bytes(key);
    return table.store.get(counting, clock.nowMs())?.latin1;
  }

  /** The value at a node that starts now, after it has had time for everything. */
  async function valueAtNewNode(options?: NodeOptions): Promise<string | undefined> {
    const { table } = await start(options);
    await clock.pass(longMs);
    return valueAt(table);
  }

  it('is restored by a node that starts from nothing, with its time, expiry, content type and headers', async () => {
    const arrive = await slowTombstone();
    const expiresAtMs = clock.nowMs() + 3_600_000;
    const own = { 'content-type': 'text/plain', 'bitacora-expires-at': String(expiresAtMs) };
    // A client could set neither such a header nor such a value.
    const trace = 't'.repeat(3_000);
    const value = 'v'.repeat(2 * valueBytesMax);
    const { timestampMs } = produce(value, { headers: { ...own, trace, 'message-id': '7' } });
    await arrive();
    const { table } = await start();
    const found = table.store.get(bytes(key), clock.nowMs());
    expect(found).to.include({ latin1: value, timestampMs, expiresAtMs, contentType: 'text/plain' });
    const headers = new Map(await topic.headersAt(home, found!.offset));
    expect(headers).to.deep.equal(headersOf({ ...own, trace, 'bitacora-as-of': String(timestampMs) }));
  });

  for (const moment of ['before the record', 'between the record and the tombstone', 'after the tombstone']) {
    it(`is restored by a node that starts from a snapshot taken ${moment}`, async () => {
      const arrive = await slowTombstone();
      const reader = (await start({ readOnly: true, hasSnapshots: true })).table;
      const snapshotIf = async (now: string): Promise<void> => {
        await clock.pass(10);
        if (moment.startsWith(now)) await stop(reader, true);
      };
      await snapshotIf('before');
      produce('newer');
      await snapshotIf('between');
      await arrive();
      await snapshotIf('after');
      const { table } = await start({ hasSnapshots: true });
      expect([table.status().startedFrom?.place, valueAt(table)]).to.deep.equal(['snapshot', 'newer']);
    });
  }

  it('is restored once, though two nodes that were running both try', async () => {
    const arrive = await slowTombstone();
    const nodes = [await start(), await start()];
    produce('newer');
    await arrive();
    const records = topic.keys.length;
    await clock.pass(longMs);
    expect([...nodes.map(({ table }) => valueAt(table)), await valueAtNewNode()]).to.deep.equal([
      'newer',
      'newer',
      'newer',
    ]);
    expect(topic.keys.length - records, 'a tombstone and the value').to.equal(2);
  });

  it('is restored when Kafka is back', async () => {
    const arrive = await slowTombstone();
    const { table, log } = await start();
    log.down = true;
    produce('newer');
    await arrive();
    await clock.pass(1_000);
    expect(valueAt(table)).to.equal(undefined);
    log.down = false;
    await clock.pass(longMs);
    expect(valueAt(table)).to.equal('newer');
  });

  it('is restored by a read-only node only when that takes writes', async () => {
    await overrun('newer');
    expect(await valueAtNewNode({ readOnly: true })).to.equal(undefined);
    tables[0]!.writes.isReadOnly = false;
    await clock.pass(longMs);
    expect(valueAt(tables[0]!)).to.equal('newer');
  });

  for (const later of ['later', null]) {
    const what = later === null ? 'deletion' : 'write';

    it(`does not overwrite a later ${what}`, async () => {
      await overrun('newer');
      produce(later);
      const records = topic.keys.length;
      expect([await valueAtNewNode(), topic.keys.length]).to.deep.equal([later ?? undefined, records]);
    });

    it(`gives way to a ${what} that comes just before the restore, also if that node dies too`, async () => {
      await overrun('newer');
      const { table, log } = await start({ readOnly: true });
      topic.beforeAppend = () => {
        topic.beforeAppend = undefined;
        produce(later);
        log.down = true;
      };
      table.writes.isReadOnly = false;
      await clock.pass(2_000);
      expect(valueAt(table)).to.equal('newer');
      await stop(table);
      expect(await valueAtNewNode()).to.equal(later ?? undefined);
    });

    it(`does not hide a later ${what} under another spelling`, async () => {
      hasSpellings = true;
      await overrun('newer');
      produce(later, { as: respelled });
      expect(await valueAtNewNode()).to.equal(later ?? undefined);
    });

    it(`does not hide a later ${what} in another partition`, async () => {
      await createTopic(2);
      await overrun('newer');
      produce(later, { partition: 1 - home });
      expect(await valueAtNewNode()).to.equal(later ?? undefined);
    });
  }

  it('is restored if it has another spelling', async () => {
    hasSpellings = true;
    await overrun('newer', { as: respelled });
    expect(await valueAtNewNode()).to.equal('newer');
  });

  it('is not confused with a value under another spelling that is older than the expired one', async () => {
    const older = produce('older', { as: respelled });
    // This owner does not know that the keys are equal, and so leaves the older one.
    await (await slowTombstone())();
    hasSpellings = true;
    expect(await valueAtNewNode()).to.equal(undefined);
    expect(tables[0]!.store.get(bytes(respelled), clock.nowMs())?.offset).to.equal(older.offset);
  });

  it('is restored though the expiry goes on with the tombstone of another spelling', async () => {
    hasSpellings = true;
    const { table, log } = await start();
    produce('older', { as: respelled, headers: { 'bitacora-expires-at': String(clock.nowMs() + 1_000) } });
    produce('brief', { headers: { 'bitacora-expires-at': String(clock.nowMs() + 1_000) } });
    topic.beforeAppend = ([first]) => {
      topic.beforeAppend = undefined;
      produce('newer', { as: String(first!.key) });
    };
    log.fetchStretch = () => Promise.reject(new BitacoraError('log_unavailable', 'This node cannot restore.'));
    await clock.pass(2 * longMs);
    expect([key, respelled].map((each) => table.store.state(bytes(each), 0)?.gone)).to.deep.equal([
      'expired',
      'expired',
    ]);
    await stop(table);
    expect(await valueAtNewNode()).to.equal('newer');
  });

  it('does not come back when a later value under another spelling has expired', async () => {
    hasSpellings = true;
    await overrun('newer');
    produce('latest', { as: respelled, headers: { 'bitacora-expires-at': String(clock.nowMs() + 1_000) } });
    const { table } = await start();
    await clock.pass(2 * longMs);
    expect(table.store.state(bytes(respelled), 0)?.gone).to.equal('expired');
    await stop(table);
    expect(await valueAtNewNode()).to.equal(undefined);
  });

  it('does not come back if it has another spelling, and was deleted before the tombstone', async () => {
    hasSpellings = true;
    const arrive = await slowTombstone();
    produce('newer', { as: respelled });
    produce(null);
    await arrive();
    expect(await valueAtNewNode()).to.equal(undefined);
  });

  it('gives way to a write that the tombstone has overrun too, under another spelling', async () => {
    hasSpellings = true;
    const arrive = await slowTombstone();
    produce('newer', { as: respelled });
    const latest = produce('latest');
    await arrive();
    const { table, log } = await start({ readOnly: true });
    // The node finds the older value before it can restore the later one.
    const headersAt = log.headersAt.bind(log);
    log.headersAt = (partition, offset) =>
      offset === latest.offset
        ? Promise.reject(new BitacoraError('log_unavailable', 'Later.'))
        : headersAt(partition, offset);
    table.writes.isReadOnly = false;
    await clock.pass(longMs);
    log.headersAt = headersAt;
    await clock.pass(2 * longMs);
    expect(valueAt(table)).to.equal('latest');
  });

  it('is not hidden if it is in another partition', async () => {
    await createTopic(2);
    const { table } = await start();
    topic.beforeAppend = (batch) => {
      topic.beforeAppend = undefined;
      topic.appendForeign(1 - home, bytes(key), bytes('newer'), batch[0]!.timestampMs - 1_000);
    };
    await expire(table);
    expect(table.store.copies(bytes(key), clock.nowMs()).map(({ isTombstone }) => isTombstone)).to.deep.equal([
      false,
      true,
    ]);
    expect([valueAt(table), await valueAtNewNode({ readOnly: true })]).to.deep.equal(['newer', 'newer']);
  });

  it('is restored in the new home of its key after a rehome', async () => {
    await overrun('newer');
    const partitions = [2, 3, 4, 5].find((count) => partitioners.murmur2(bytes(key), count) !== 0)!;
    topic.addPartitions(partitions - 1);
    const { table, log } = await start({ readOnly: true });
    log.fetchStretch = () => Promise.reject(new BitacoraError('log_unavailable', 'This node cannot restore.'));
    table.writes.isReadOnly = false;
    await Promise.all([table.writes.rehome({}), clock.pass(longMs)]);
    expect(await valueAtNewNode()).to.equal('newer');
    expect(table.store.get(bytes(key), clock.nowMs())?.partition)
      .to.equal(table.homeOf(bytes(key)))
      .and.not.equal(0);
  });

  it('is restored with SHARD, by a node that keeps its partition', async () => {
    const rig = await shardNodes(3, { clock });
    topic = rig.topic;
    tables = rig.nodes.map(({ table }) => table);
    home = tables[0]!.homeOf(bytes(key));
    const holders = rig.nodes.filter(({ shard }) => shard.holds(home));
    topic.beforeAppend = () => {
      topic.beforeAppend = undefined;
      produce('newer');
      // The owner cannot fetch the record, and the others still take it for the owner.
      holders[0]!.log.down = true;
    };
    await expire(holders[0]!.table);
    expect(valueAt(holders[1]!.table)).to.equal(undefined);
    await clock.pass(longMs);
    expect(valueAt(holders[1]!.table)).to.equal('newer');
  });

  it('is given up with a warning if compaction has removed it', async () => {
    await overrun('newer');
    const { table } = await start({ readOnly: true });
    topic.compact(await topic.highWatermarks(), 0);
    table.writes.isReadOnly = false;
    await clock.pass(longMs);
    expect(valueAt(table)).to.equal(undefined);
    expect(
      lines.filter((line) => /^warn: an expiry has overwritten .* Kafka has removed it/.test(line)),
    ).to.have.length(1);
  });

  it('is left alone in a copy of the topic', async () => {
    await overrun('newer');
    expect(await valueAtNewNode({ topicId: 'mirror' })).to.equal(undefined);
  });

  for (const [what, change] of [
    ['malformed', (header: string) => header.slice(0, -2)],
    ['of a higher version', (header: string) => `2${header.slice(1)}`],
  ] as const) {
    it(`is left alone if the header is ${what}`, async () => {
      const arrive = await slowTombstone();
      produce('newer');
      await arrive(change);
      expect(await valueAtNewNode()).to.equal(undefined);
    });
  }

  it('cannot be feigned by a client, and the header is not kept', async () => {
    const { table } = await start();
    const headers = [[endingHeader, bytes('1 id 1000 0 0 0 0')]] as const;
    expect(await rejection(deleteIn(table, bytes(key), { wait: 'applied', headers }))).to.equal('parameter_invalid');
    produce('foreign', { headers: { [endingHeader]: '1 id 1000 0 0 0 0', trace: 't' } });
    await clock.pass(10);
    const [{ offset }] = await Promise.all([
      putIn(table, bytes(key), bytes('v'), { wait: 'applied', keepsHeaders: true }),
      clock.pass(100),
    ]);
    expect(await topic.headersAt(home, offset)).to.deep.equal([['trace', bytes('t')]]);
  });
});

describe('the header of an expiry', () => {
  const headers = headersOf({ 'bitacora-expires-at': '5', [endingHeader]: '1 id 7 2 40 43 0' });

  it('counts only on a record of the producer that it names', () => {
    const ending = { topicId: 'id', producerId: 7, ended: { partition: 2, offset: 40 }, readTo: 43, isFollowed: false };
    expect([7, 8, -1].map((producerId) => readEnding(headers, 'id', { producerId }))).to.deep.equal([
      ending,
      undefined,
      undefined,
    ]);
  });

  it('does not count on a deletion, whose headers the clients of earlier releases can set', () => {
    expect(readEnding(headersOf({ [endingHeader]: '1 id 7 2 40 43 0' }), 'id', { producerId: 7 })).to.equal(undefined);
  });
});

describe('the overruns that wait', () => {
  it('take bounded memory, and the node names each one that it gives up', () => {
    const lines: string[] = [];
    const tombstone = { partition: 0, offset: 1_000, timestampMs: 0, isTombstone: true, isLive: false };
    const account = new WorkingMemory();
    const overruns = new Overruns({ copies: () => [tombstone] }, keepingLogger(lines), account);
    for (let offset = 0; offset < 100; offset += 1) {
      overruns.add({ key: Buffer.alloc(65_536), partition: 0, offset, by: 1_000 });
    }
    const { records } = JSON.parse(overruns.toText()!) as { records: unknown[] };
    expect([records.length, lines.length]).to.deep.equal([63, 37]);
    expect(lines[0]).to.contain('offset 0 of partition 0');
    expect(account.bytesOf('bookkeeping')).to.be.above(63 * 65_536);
    overruns.clear();
    expect(account.bytesOf('bookkeeping')).to.equal(0);
  });
});
