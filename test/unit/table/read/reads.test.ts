import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { PartitionerChoice } from '../../../../src/table/homes.ts';
import type { Consistency, Reading, Table } from '../../../../src/table/table.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { ReplicaRig, testStore } from '../../../support/rigs/replica-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';
import { idle, until } from '../../../support/until.ts';

const readTimeoutMs = 3_000;

describe('reading from the database', () => {
  let rig: ReplicaRig;
  let table: Table;

  beforeEach(() => setUp(1));

  afterEach(() => rig.replica.stop());

  async function setUp(partitions: number, store = testStore({ ordered: false })): Promise<void> {
    rig = new ReplicaRig({ partitions, store });
    table = rig.table({ valueBytesMax: 1_000, readTimeoutMs, writeTimeoutMs: 100 });
    await rig.createTopic();
  }

  /** At once: there are no peers to ask. */
  const read = (key: string) => table.read(Buffer.from(key)) as Reading;
  const code = (call: () => unknown) => rejection((async () => call())());
  const value = (key: string) => read(key).found?.value.toString();

  /** What a consistent read ends with: a value, `nothing`, or an error's code; undefined while it waits. */
  function consistently(key: string, consistency: Consistency): () => string | undefined {
    let result: string | undefined;
    (async () => table.read(Buffer.from(key), consistency))().then(
      ({ found }) => {
        result = found?.value.toString() ?? 'nothing';
      },
      (error: { code: string }) => {
        result = error.code;
      },
    );
    return () => result;
  }

  describe('from memory', () => {
    it('knows no key before the log has told how many partitions there are', async () => {
      rig.log.down = true;
      await rig.run();
      expect(await code(() => read('a'))).to.equal('not_caught_up');
      expect(await code(() => table.peek(Buffer.from('a')))).to.equal('not_caught_up');
    });

    it('says why the topic cannot be read', async () => {
      rig.log.describedAs = { cleanupPolicy: 'delete' };
      await rig.run();
      expect(rig.fatal).to.have.length(1);
      expect(() => read('a'))
        .to.throw(BitacoraError)
        .with.property('detail')
        .that.contains('has cleanup.policy=delete');
    });

    it('tells a key that it has not read yet from one that is not there', async () => {
      rig.write('a', '1');
      rig.write('b', '1');
      await rig.log.holdReader();
      await rig.run();
      expect(await code(() => read('a'))).to.equal('not_caught_up');
      expect(table.peek(Buffer.from('a'))).to.deep.equal({
        partition: 0,
        position: 0,
        positions: [0],
        found: undefined,
        source: 'log',
        caughtUp: false,
        topic: '-/topic',
      });
      rig.log.releaseReader();
      await settled();
      expect(value('a')).to.equal('1');
      expect(read('nothing')).to.deep.equal({ partition: 0, position: 2, found: undefined, source: 'log' });
    });

    it('answers what it has read while it is still reading: a value, and a deletion', async () => {
      rig.write('value', '1');
      rig.write('deleted', '1');
      rig.write('deleted', null);
      rig.log.ends = async () => [{ partition: 0, earliest: 0, end: 10 }];
      await rig.run();
      expect(rig.replica.isCaughtUp(0)).to.equal(false);
      expect(value('value')).to.equal('1');
      expect(read('deleted')).to.deep.equal({ partition: 0, position: 3, found: undefined, source: 'log' });
      expect(await code(() => read('unknown'))).to.equal('not_caught_up');
    });

    it('calls no key absent before every partition has been read, because it may be in any', async () => {
      await setUp(2);
      rig.log.inner.appendForeign(1, Buffer.from('a'), Buffer.from('1'), 0);
      await rig.log.holdReader();
      await rig.run();
      expect([rig.replica.isCaughtUp(0), rig.replica.isCaughtUp(1)]).to.deep.equal([true, false]);
      for (const key of ['a', 'b', 'c', 'd', 'e']) expect(await code(() => read(key))).to.equal('not_caught_up');
      rig.log.releaseReader();
      await settled();
      expect(read('a')).to.deep.include({ partition: 1, position: 1 });
      expect(read('b')).to.deep.include({ found: undefined });
    });

    it('says by which record a key is absent', async () => {
      await setUp(3);
      rig.log.inner.appendForeign(1, Buffer.from('a'), Buffer.from('1'), 10);
      rig.log.inner.appendForeign(2, Buffer.from('a'), null, 20);
      await rig.run();
      expect(read('a')).to.deep.equal({ partition: 2, position: 1, found: undefined, source: 'log' });
    });

    it('says where a value is from, and does not serve one that has expired', async () => {
      await rig.run();
      const expiresAtMs = rig.clock.nowMs() + 5_000;
      await putIn(table, Buffer.from('a'), Buffer.from('1'), { wait: 'applied', expiresAtMs, contentType: 'x/y' });
      const timestampMs = rig.clock.nowMs();
      const { found, position } = read('a');
      expect(position).to.equal(1);
      expect(found).to.deep.include({ partition: 0, offset: 0, timestampMs, expiresAtMs, contentType: 'x/y' });
      await rig.clock.pass(4_999);
      expect(value('a')).to.equal('1');
      await rig.clock.pass(1);
      expect(value('a')).to.equal(undefined);
    });

    it('takes keys of 1 to 65,536 bytes', async () => {
      await rig.run();
      expect(await code(() => table.read(Buffer.alloc(0)))).to.equal('key_empty');
      expect(await code(() => table.peek(Buffer.alloc(0)))).to.equal('key_empty');
      expect((table.read(Buffer.alloc(1)) as Reading).found).to.equal(undefined);
      expect((table.read(Buffer.alloc(65_536)) as Reading).found).to.equal(undefined);
      expect(await code(() => table.read(Buffer.alloc(65_537)))).to.equal('key_too_long');
    });
  });

  describe('at a session’s positions', () => {
    const at = (position: number, partition = 0): Consistency => ({
      level: 'session',
      positions: new Map([[partition, position]]),
    });

    beforeEach(async () => {
      rig.write('a', 'old');
      await rig.run();
      await rig.log.holdReader();
    });

    it('answers at once when it is there', async () => {
      const there = consistently('a', at(1));
      await settled();
      expect(there()).to.equal('old');
    });

    it('waits for every position, because the latest record of the key may be in any partition', async () => {
      await rig.replica.stop();
      await setUp(3);
      const put = (partition: number, value: string, timestampMs: number) =>
        rig.log.inner.appendForeign(partition, Buffer.from('a'), Buffer.from(value), timestampMs);
      put(0, 'old', 10);
      await rig.run();
      await rig.log.holdReader();
      put(2, 'new', 20);
      const result = consistently('a', { level: 'session', positions: new Map([0, 2].map((each) => [each, 1])) });
      await settled();
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(result()).to.equal('new');
    });

    it('waits until it is there', async () => {
      const { offset } = rig.write('a', 'new');
      const result = consistently('a', at(offset + 1));
      await rig.clock.pass(2_000);
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(result()).to.equal('new');
    });

    it('waits for the end of the log as well while the node is reading it: a record at its position may be compacted', async () => {
      await rig.replica.stop();
      await setUp(1);
      rig.write('a', 'of before');
      const { ends } = rig.log;
      rig.log.ends = async () => [{ partition: 0, earliest: 0, end: 5 }];
      await rig.run();
      rig.log.ends = ends;
      await rig.log.holdReader();
      // The client's own write was at 1, and the one that replaces it is at 4.
      for (const key of ['x', 'y', 'z']) rig.write(key, '1');
      rig.write('a', 'new');
      rig.log.reportGap(0, 2);
      expect([rig.replica.position(0), rig.value('a')]).to.deep.equal([2, 'of before']);
      const result = consistently('a', at(2));
      await rig.clock.pass(2_000);
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(result()).to.equal('new');
    });

    it('gives up after its time', async () => {
      rig.write('a', 'new');
      const result = consistently('a', at(2));
      await rig.clock.pass(readTimeoutMs - 1);
      expect(result()).to.equal(undefined);
      await rig.clock.pass(1);
      expect(result()).to.equal('position_not_reached');
    });

    describe('beyond the end of the log', () => {
      const failure = async (call: Promise<unknown>): Promise<BitacoraError> => {
        const error = call.then(
          () => expect.fail('it succeeded'),
          (error: unknown) => error,
        );
        await rig.clock.pass(readTimeoutMs / 2);
        return (await error) as BitacoraError;
      };

      it('says so, with where the partitions end now', async () => {
        const positions = new Map([...[0, 1, 2].map((partition) => [partition, 9 * partition + 2] as const), [0, 2]]);
        const read = failure(table.read(Buffer.from('a'), { level: 'session', positions }) as Promise<never>);
        const error = await read;
        expect(error).to.include({ code: 'position_unknown' });
        // There is one partition now.
        expect([...error.ends!]).to.deep.equal([
          [0, 1],
          [1, 0],
          [2, 0],
        ]);
      });

      it('asks Kafka now and then, however many reads name partitions that the topic lacks', async () => {
        const before = { ...rig.log.asked };
        const results: (() => string | undefined)[] = [];
        for (let i = 0; i < 100; i += 1) {
          results.push(consistently('a', at(1, 7)));
          await rig.clock.pass(10);
        }
        await rig.clock.pass(readTimeoutMs / 2);
        expect(new Set(results.map((result) => result()))).to.deep.equal(new Set(['position_unknown']));
        // The node looks at the topic every two seconds anyway.
        expect(rig.log.asked.ends - before.ends).to.be.within(1, 4);
        expect(rig.log.asked.highWatermarks - before.highWatermarks).to.be.within(1, 3);
      });

      it('reads a partition at once that was added just now', async () => {
        rig.log.releaseReader();
        for (let partition = 1; partition < 3; partition += 1) {
          rig.log.inner.addPartitions(1);
          const nowMs = rig.clock.nowMs() + partition;
          rig.log.inner.appendForeign(partition, Buffer.from('a'), Buffer.from(`in ${partition}`), nowMs);
          const result = consistently('a', at(1, partition));
          // Kafka was asked just before the second was added.
          await rig.clock.pass(partition === 1 ? 0 : 500);
          expect(result()).to.equal(`in ${partition}`);
        }
      });

      it('fails a request for many keys as a whole', async () => {
        expect(await failure(table.readMany([Buffer.from('a'), Buffer.from('b')], at(2), 1_000))).to.include({
          code: 'position_unknown',
        });
      });

      it('does not take records behind an open transaction for lost', async () => {
        rig.log.uncommitted = 1;
        const result = consistently('a', at(2));
        await rig.clock.pass(readTimeoutMs);
        expect(result()).to.equal('position_not_reached');
      });

      it('waits on while Kafka does not answer', async () => {
        rig.log.down = true;
        const result = consistently('a', at(2));
        await rig.clock.pass(readTimeoutMs - 1);
        expect(result()).to.equal(undefined);
        await rig.clock.pass(1);
        expect(result()).to.equal('position_not_reached');
      });

      it('says so when the topic is recreated while it waits', async () => {
        rig.write('a', 'lost');
        const result = consistently('a', at(2));
        await rig.clock.pass(600);
        expect(result()).to.equal(undefined);
        await rig.log.remake(await rig.topicWith());
        await rig.clock.pass(2_000);
        expect(result()).to.equal('position_unknown');
      });
    });
  });

  describe('linearizably', () => {
    const linearizable: Consistency = { level: 'linearizable' };
    let asked: number;

    beforeEach(async () => {
      rig.write('a', 'old');
      await rig.run();
      asked = rig.log.asked.ends;
    });

    it('sees everything that was in the log when it came', async () => {
      const timers = rig.clock.pending;
      await rig.log.holdReader();
      rig.write('a', 'new');
      const result = consistently('a', linearizable);
      await settled();
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(result()).to.equal('new');
      expect(rig.log.asked.ends - asked).to.equal(1);
      expect(rig.clock.pending).to.equal(timers);
    });

    it('says when the log cannot be asked', async () => {
      rig.log.down = true;
      const result = consistently('a', linearizable);
      await settled();
      expect(result()).to.equal('log_unavailable');
    });

    it('says when the log does not answer in time', async () => {
      const { ends } = rig.log;
      rig.log.ends = () => new Promise((resolve) => rig.clock.after(10_000, () => resolve(ends.call(rig.log))));
      const result = consistently('a', linearizable);
      await rig.clock.pass(readTimeoutMs);
      expect(result()).to.equal('log_unavailable');
      rig.log.ends = ends;
      await rig.clock.pass(10_000);
    });

    it('has one time for the question and the wait together', async () => {
      const { ends } = rig.log;
      rig.log.ends = () => new Promise((resolve) => rig.clock.after(1_500, () => resolve(ends.call(rig.log))));
      await rig.log.holdReader();
      rig.write('a', 'new');
      const result = consistently('a', linearizable);
      await rig.clock.pass(readTimeoutMs - 1);
      expect(result()).to.equal(undefined);
      await rig.clock.pass(1);
      expect(result()).to.equal('position_not_reached');
      rig.log.ends = ends;
      await rig.clock.pass(1_500);
    });
  });

  describe('linearizably, in a topic of several partitions', () => {
    const linearizable: Consistency = { level: 'linearizable' };
    const key = 'key-0';
    const home = partitioners.murmur2(Buffer.from(key), 3);
    const put = (partition: number, name: string, text: string) =>
      rig.log.inner.appendForeign(partition, Buffer.from(name), Buffer.from(text), rig.clock.nowMs());

    async function started(partitioner: PartitionerChoice): Promise<void> {
      rig = new ReplicaRig({ partitions: 3, partitioner });
      table = rig.table({ valueBytesMax: 1_000, readTimeoutMs, writeTimeoutMs: 100 });
      await rig.createTopic();
      put(home, key, 'old');
      await rig.run();
      await rig.log.holdReader();
      await rig.clock.pass(1);
    }

    it('waits for all of them, because the key may be in any', async () => {
      await started('auto');
      put((home + 1) % 3, key, 'new');
      const result = consistently(key, linearizable);
      await settled();
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(result()).to.equal('new');
    });

    it('waits for the home alone if the user has named the partitioner, until a record is elsewhere', async () => {
      await started('murmur2');
      put((home + 1) % 3, 'another', '1');
      const result = consistently(key, linearizable);
      await settled();
      expect(result()).to.equal('old');
      put((home + 1) % 3, key, 'astray');
      rig.log.releaseReader();
      await settled();
      await rig.log.holdReader();
      await rig.clock.pass(1);
      put((home + 2) % 3, key, 'new');
      const next = consistently(key, linearizable);
      await settled();
      expect(next()).to.equal(undefined);
      rig.log.releaseReader();
      await settled();
      expect(next()).to.equal('new');
    });

    it('reads partitions at once that were added just now', async () => {
      for (const partitioner of ['auto', 'murmur2'] as const) {
        await rig.replica.stop();
        await started(partitioner);
        rig.log.releaseReader();
        rig.log.inner.addPartitions(1);
        put(3, key, 'new');
        const result = consistently(key, linearizable);
        await settled();
        expect(result(), partitioner).to.equal('new');
      }
    });
  });

  describe('a scan while the node is behind', () => {
    /** Returns what the scan has ended with: its keys or an error's code, and undefined while it waits. */
    function scanned(consistency: Consistency = { level: 'local' }): () => string | undefined {
      let result: string | undefined;
      table.scan(consistency).then(
        (scan) => {
          result = String(scan.page({ limit: 10 }).entries.map(([key]) => key));
        },
        (error: { code: string }) => {
          result = error.code;
        },
      );
      return () => result;
    }

    async function addUnreadPartition(): Promise<void> {
      await rig.log.holdReader();
      rig.log.inner.addPartitions(1);
      rig.log.inner.appendForeign(1, Buffer.from('b'), Buffer.from('2'), rig.clock.nowMs());
      await rig.clock.pass(2_000);
      expect(rig.replica.positions).to.have.length(2);
    }

    beforeEach(async () => {
      await setUp(1, testStore());
      rig.log.inner.appendForeign(0, Buffer.from('a'), Buffer.from('1'), rig.clock.nowMs());
    });

    it('waits for an added partition', async () => {
      await rig.run();
      await addUnreadPartition();
      const result = scanned();
      await rig.clock.pass(readTimeoutMs - 1);
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await until(() => result() !== undefined);
      expect(result()).to.equal('a,b');
    });

    it('waits for a partition that is added while it waits for something else', async () => {
      await rig.run();
      const ends = await rig.log.latestEnds();
      rig.log.latestEnds = () => addUnreadPartition().then(() => ends);
      const result = scanned({ level: 'linearizable' });
      await until(() => rig.replica.positions.length === 2);
      await idle();
      expect(result()).to.equal(undefined);
      rig.log.releaseReader();
      await until(() => result() !== undefined);
      expect(result()).to.equal('a,b');
    });

    it('is refused if that takes longer than the read timeout', async () => {
      await rig.run();
      await addUnreadPartition();
      const result = scanned();
      await rig.clock.pass(readTimeoutMs);
      expect(result()).to.equal('not_caught_up');
    });

    it('is refused at once during the first read of the topic', async () => {
      await rig.log.holdReader();
      await rig.run();
      await addUnreadPartition();
      const result = scanned();
      await settled();
      expect(result()).to.equal('not_caught_up');
    });
  });

  describe('many keys at once', () => {
    const keys = (...names: string[]) => names.map((name) => Buffer.from(name));
    const readMany = (consistency: Consistency, names: Buffer[]) => table.readMany(names, consistency, 1_000);
    const told = (answers: Awaited<ReturnType<typeof readMany>>) =>
      answers.map((answer) => (answer instanceof BitacoraError ? answer.code : answer.found?.value.toString()));

    it('answers each by itself, in their order', async () => {
      rig.write('a', '1');
      rig.write('b', '2');
      await rig.run();
      const answers = await readMany({ level: 'local' }, keys('b', 'nothing', '', 'a', 'x'.repeat(65_537)));
      expect(told(answers)).to.deep.equal(['2', undefined, 'key_empty', '1', 'key_too_long']);
    });

    it('waits once for a partition, however many keys are in it', async () => {
      await rig.run();
      let asked = 0;
      const { ends } = rig.log;
      rig.log.ends = () => {
        asked += 1;
        return ends.call(rig.log);
      };
      rig.write('a', '1');
      const answers = await readMany({ level: 'linearizable' }, keys('a', 'b', 'c', 'a'));
      expect(told(answers)).to.deep.equal(['1', undefined, undefined, '1']);
      expect(asked).to.equal(1);
    });

    it('gives up for every key when one partition is not there in time, because each may be in it', async () => {
      await setUp(2);
      await rig.run();
      rig.log.uncommitted = 99;
      const names = Array.from({ length: 300 }, (_, i) => `key-${i}`);
      const reading = readMany({ level: 'session', positions: new Map([[1, 99]]) }, keys(...names));
      let answers: string[] | undefined;
      void reading.then((all) => {
        answers = told(all).map((each) => each ?? 'nothing');
      });
      await until(() => answers !== undefined, { pause: () => rig.clock.pass(readTimeoutMs) });
      expect(answers).to.deep.equal(names.map(() => 'position_not_reached'));
    });
  });
});
