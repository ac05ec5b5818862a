import { expect } from 'chai';
import { beats } from '../../../../src/store/copies.ts';
import { fenceKey, homesKey, OldRecords } from '../../../../src/table/protocol/old-records.ts';
import {
  type ChangePage,
  formatWatchPosition,
  parseWatchPosition,
  type Table,
  type WatchRequest,
} from '../../../../src/table/table.ts';
import { Removals } from '../../../../src/table/watch/removals.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../../support/fakes/steered-log.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';
import { maxMessageBytes, ReplicaRig, type ReplicaRigOptions, testStore } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

const jsonOf = (fields: object): Buffer => Buffer.from(JSON.stringify(fields));

const lookMs = 2_000;
const guardMs = 62_000;
const limits = { valueBytesMax: 1_000_000, readTimeoutMs: 1_000, writeTimeoutMs: 1_000, readOnly: true };
const everything = { keys: { prefix: Buffer.alloc(0) }, limit: 100, waitMs: 0 };
const described = { topicId: 'one', cleanupPolicy: 'delete', retentionMs: 86_400_000 };

interface Node {
  readonly rig: ReplicaRig;
  readonly table: Table;
}

function shown({ changes }: ChangePage): string[] {
  return changes.map(({ key, record, gone }) => (gone ? `${key} ${gone}` : `${key}=${record.value}`));
}

describe('a table whose topic loses its oldest records', () => {
  const rigs: ReplicaRig[] = [];
  let topic: MemoryLog;

  async function newTopic(partitions: number): Promise<void> {
    topic = new MemoryLog('topic');
    await topic.create({ partitions, maxMessageBytes });
  }

  async function start(options: ReplicaRigOptions = {}, starts: readonly number[] = []): Promise<Node> {
    const log = new SteeredLog(topic);
    log.describedAs = described;
    log.starts = starts;
    const rig = new ReplicaRig({ store: testStore(), retention: { isAllowed: true }, log, ...options });
    rigs.push(rig);
    await rig.run();
    return { rig, table: rig.table(limits) };
  }

  async function stopAll(): Promise<void> {
    for (const { replica } of rigs.splice(0)) await replica.stop();
  }

  function write(partition: number, key: string, value: string | null, timestampMs = 1): number {
    return topic.appendForeign(partition, Buffer.from(key), value === null ? null : Buffer.from(value), timestampMs)
      .offset;
  }

  /** Lets the node look at the topic, and waits until it has dropped all. It looks again only then. */
  async function deleteBefore({ rig }: Node, starts: readonly number[]): Promise<void> {
    await settled();
    rig.log.starts = starts;
    const asked = rig.log.asked.ends;
    await until(() => rig.log.asked.ends >= asked + 2, { pause: () => rig.clock.pass(lookMs) });
  }

  async function readAll({ table }: Node, after: WatchRequest['after'], limit = 100) {
    const events: string[] = [];
    for (let position = after; ; ) {
      const page = await table.watch({ ...everything, after: position, limit });
      events.push(...shown(page));
      position = parseWatchPosition(formatWatchPosition(page.position));
      if (page.isCurrent) return { events, position };
    }
  }

  const codeOf = (attempt: Promise<unknown>) =>
    attempt.then(
      () => 'no error',
      (error: { code: string }) => error.code,
    );

  beforeEach(() => newTopic(2));
  afterEach(stopAll);

  it('says when values vanish, and again when the settings change', async () => {
    const { rig } = await start();
    const said = () => rig.lines.filter((line) => /vanish|Kafka may delete/.test(line));
    await rig.clock.pass(guardMs);
    expect(said()).to.deep.equal([
      'warn: Topic "topic" has cleanup.policy=delete, retention.ms=86400000: Kafka may delete a value, though often much later, once nobody has written it for 1 day.',
    ]);
    rig.log.describedAs = { ...described, retentionMs: -1, retentionBytes: 2 ** 20 };
    await rig.clock.pass(guardMs);
    expect(said()[1]).to.contain('once its partition has 1 MiB of newer records');
    expect(rig.replica.status().retention).to.deep.equal({ bytes: 2 ** 20 });
    rig.log.describedAs = { ...described, cleanupPolicy: 'compact' };
    await rig.clock.pass(guardMs);
    expect(said().slice(2)).to.deep.equal(['info: values of topic "topic" no longer vanish']);
    expect(rig.replica.status()).to.include({ ready: true }).and.not.to.have.property('retention');
  });

  it('keeps its values and refuses the topic if it gets a retention that is not allowed', async () => {
    const log = new SteeredLog(topic);
    log.describedAs = { ...described, retentionMs: -1 };
    write(0, 'a', '1');
    const node = await start({ log, retention: { isAllowed: false, option: 'ALLOW_RETENTION=true' } });
    expect(node.rig.replica.status().ready).to.equal(true);
    log.describedAs = described;
    await deleteBefore(node, [1, 0]);
    expect(node.rig.replica.follower.refusal).to.match(/cleanup\.policy=compact.*ALLOW_RETENTION=true/);
    expect(node.rig.value('a')).to.equal('1');
  });

  it('wakes the watchers of a key that goes, and tells listeners', async () => {
    for (const key of ['a', 'b', 'c']) write(0, key, '1');
    write(0, 'a', '2');
    const node = await start();
    const heard: string[] = [];
    node.table.listen(Buffer.alloc(0), { changed: (key) => heard.push(key), cleared: () => heard.push('all') });
    const { position } = await readAll(node, 'now');
    const watch = (key: string) =>
      node.table.watch({ keys: { key: Buffer.from(key) }, after: position, limit: 9, waitMs: 1e6 });
    const b = watch('b');
    const c = watch('c');
    await deleteBefore(node, [2, 0]);
    expect(shown(await b)).to.deep.equal(['b expired']);
    expect(heard).to.deep.equal(['b']);
    write(0, 'c', '2');
    const page = await c;
    expect(shown(page)).to.deep.equal(['c=2']);
    expect((await readAll(node, page.position)).events).to.deep.equal([]);
  });

  it('tells a watcher each key once, in pages, although it moves between nodes', async () => {
    for (const key of ['a', 'b', 'c', 'd']) write(0, key, '1');
    const nodes = [await start(), await start()] as const;
    const { position } = await readAll(nodes[0], 'start');
    await deleteBefore(nodes[0], [1, 0]);
    for (const node of nodes) await deleteBefore(node, [3, 0]);
    const first = await nodes[0].table.watch({ ...everything, after: position, limit: 2 });
    expect(shown(first)).to.deep.equal(['a expired', 'b expired']);
    expect((await readAll(nodes[1], first.changes[0]!.position, 1)).events).to.deep.equal(['b expired', 'c expired']);
  });

  it('lets a watcher start again if the node has never had the keys that went', async () => {
    for (const key of ['a', 'b']) write(0, key, '1');
    const { position } = await readAll(await start(), 'start');
    const late = await start({}, [1, 0]);
    expect(await codeOf(readAll(late, position))).to.equal('position_gone');
    expect((await readAll(late, 'start')).events).to.deep.equal(['b=1']);
  });

  it('drops thousands of keys among others while they are overwritten and sorted', async () => {
    topic.batchRecords = 500;
    for (let i = 0; i < 6_000; i += 1) write(0, `key${i}`, 'old');
    const sizes = { chunkBytes: 4_096, segmentSlots: 2_048, leafIds: 16 };
    const node = await start({ store: testStore({ sizes }) });
    const dropping = deleteBefore(node, [5_000, 0]);
    for (let i = 0; i < 6_000; i += 3) {
      write(0, `key${i}`, 'new');
      if (i % 300 === 0) await settled();
    }
    await dropping;
    await node.rig.replica.reaches(0, 8_000, 1e6);
    await node.rig.replica.sorting;
    const kept = Array.from({ length: 6_000 }, (_, i) => i).filter((i) => i % 3 === 0 || i >= 5_000);
    const expected = kept.map((i) => [`key${i}`, i % 3 === 0 ? 'new' : 'old']).sort(([a], [b]) => (a! < b! ? -1 : 1));
    expect((await readAll(node, 'start')).events).to.deep.equal(expected.map((pair) => pair.join('=')));
    expect(node.rig.store.size.values).to.equal(kept.length);
  });

  it('equals a fold of the log on each node, and for a watcher that moves between them', async function () {
    this.timeout(120_000);
    const partition = fc.nat(1);
    const node = fc.nat(1);
    const step = fc.oneof(
      {
        weight: 3,
        arbitrary: fc.record({
          partition,
          key: fc.constantFrom('a', 'b', 'c', 'd'),
          isTombstone: fc.boolean(),
          timestampMs: fc.nat(5),
        }),
      },
      { weight: 2, arbitrary: fc.record({ partition, deleted: fc.nat(3), node }) },
      { weight: 2, arbitrary: fc.record({ node, limit: fc.integer({ min: 1, max: 3 }) }) },
    );
    const property = fc.asyncProperty(
      fc.array(step, { maxLength: 40, size: 'max' }),
      fc.boolean(),
      async (steps, keepsRecent) => {
        await stopAll();
        await newTopic(2);
        const options = keepsRecent ? {} : { recentBytesMax: 0 };
        const nodes = [await start(options), await start(options)];
        const log: { key: string; partition: number; offset: number; timestampMs: number; isTombstone: boolean }[] = [];
        const starts = [0, 0];
        const ends = [0, 0];
        const watched = new Map<string, string>();
        let after: WatchRequest['after'] = 'start';
        const watch = async ({ table }: Node, limit: number): Promise<boolean> => {
          await settled();
          const page = await table.watch({ ...everything, after, limit }).catch((error: { code: string }) => {
            expect(error.code).to.equal('position_gone');
          });
          if (page === undefined) watched.clear();
          for (const { key, record, gone } of page?.changes ?? []) {
            if (gone === undefined) watched.set(String(key), record.latin1);
            else watched.delete(String(key));
          }
          after = page === undefined ? 'start' : parseWatchPosition(formatWatchPosition(page.position));
          return page?.isCurrent ?? false;
        };
        for (const each of steps) {
          if ('key' in each) {
            const value = each.isTombstone ? null : `${each.partition}:${ends[each.partition]}`;
            log.push({ ...each, offset: write(each.partition, each.key, value, each.timestampMs) });
            ends[each.partition]! += 1;
          } else if ('deleted' in each) {
            starts[each.partition] = Math.min(ends[each.partition]!, starts[each.partition]! + each.deleted);
            const told = nodes[each.node]!;
            const known = [0, 1].map((i) => (i === each.partition ? starts[i]! : (told.rig.log.starts[i] ?? 0)));
            await deleteBefore(told, known);
          } else await watch(nodes[each.node]!, each.limit);
        }
        for (const each of nodes) await deleteBefore(each, [...starts]);
        await until(() => watch(nodes[0]!, 2));
        for (const key of ['a', 'b', 'c', 'd']) {
          const kept = log.filter((record) => record.key === key && record.offset >= starts[record.partition]!);
          const copies = [0, 1].flatMap((i) => kept.findLast((record) => record.partition === i) ?? []);
          const [winner] = copies.sort((a, b) => (beats(a, b) ? -1 : 1));
          const value = winner === undefined || winner.isTombstone ? undefined : `${winner.partition}:${winner.offset}`;
          expect([...nodes.map(({ rig }) => rig.value(key)), watched.get(key)], key).to.deep.equal([
            value,
            value,
            value,
          ]);
        }
      },
    );
    // One node drops a tombstone before an older record of its key comes, and the other one after.
    const hidden = [
      { partition: 0, key: 'd' as const, isTombstone: true, timestampMs: 1 },
      { partition: 0, deleted: 1, node: 0 },
      { partition: 1, key: 'd' as const, isTombstone: false, timestampMs: 0 },
      { node: 1, limit: 1 },
    ];
    // The watcher has heard of a removal from one node, while the record still hides a new one at the other.
    const ahead = [
      { partition: 1, key: 'a' as const, isTombstone: false, timestampMs: 0 },
      { partition: 1, deleted: 1, node: 1 },
      { node: 0, limit: 1 },
      { node: 1, limit: 1 },
      { partition: 0, key: 'a' as const, isTombstone: false, timestampMs: 0 },
    ];
    await fc.assert(property, {
      numRuns: testCount(500),
      examples: [
        [hidden, false],
        [ahead, false],
      ],
    });
  });

  it('remembers the latest removals within a limit, and knows which it lacks', () => {
    const removals = new Removals(1_000);
    const remove = (from: number, to: number) => {
      removals.begin(0, from, to);
      for (let offset = to - 1; offset >= from; offset -= 1) {
        const value = { value: Buffer.alloc(0), latin1: '', expiresAtMs: undefined, contentType: undefined };
        removals.add({ name: 'key', record: { partition: 0, offset, timestampMs: 0, ...value } });
      }
      removals.end();
    };
    remove(0, 3);
    remove(3, 6);
    expect([removals.hasAll([2], [6]), removals.hasAll([4], [6])]).to.deep.equal([false, true]);
    expect([...removals.since([4])].map(({ record }) => record.offset)).to.deep.equal([4, 5]);
    remove(6, 100);
    remove(100, 101);
    expect([removals.hasAll([99], [101]), removals.hasAll([100], [101])]).to.deep.equal([false, true]);
  });

  it('forgets the records of owners that Kafka has deleted, also after a snapshot', () => {
    const written = new OldRecords();
    const owner = jsonOf({ producerId: 1, producerEpoch: 1, node: 'node:1' });
    const homes = jsonOf({ partitioner: 'crc32', partitions: 1 });
    written.applied({ partition: 0, offset: 4, timestampMs: 0, key: fenceKey(0), value: owner }, 1);
    written.applied({ partition: 0, offset: 5, timestampMs: 0, key: homesKey, value: homes }, 1);
    const records = new OldRecords();
    records.resumed(written.toText());
    records.dropBefore([5]);
    expect([records.fence(0), records.homes?.partitioner]).to.deep.equal([undefined, 'crc32']);
    records.dropBefore([6]);
    expect(records.all).to.deep.equal([]);
  });
});
