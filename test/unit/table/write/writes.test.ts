import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { Reading, Table, Written } from '../../../../src/table/table.ts';
import { CollectingReader } from '../../../support/clients/read-log.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { rejection } from '../../../support/judges/log-contract.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';
import { deleteIn, putIn, type WriteOptions } from '../../../support/rigs/table-writes.ts';

const valueBytesMax = 1_000;
const writeTimeoutMs = 5_000;
const applied: WriteOptions = { wait: 'applied' };
const logged: WriteOptions = { wait: 'logged' };

describe('writing to the database', () => {
  let rig: ReplicaRig;
  let table: Table;

  beforeEach(() => setUp(1));

  afterEach(() => rig.replica.stop());

  async function setUp(partitions: number): Promise<void> {
    rig = new ReplicaRig({ partitions });
    table = rig.table({ valueBytesMax, readTimeoutMs: 100, writeTimeoutMs });
    await rig.createTopic();
  }

  const put = (key: string, value: string, options = applied) =>
    putIn(table, Buffer.from(key), Buffer.from(value), options);
  const remove = (key: string, options = applied) => deleteIn(table, Buffer.from(key), options);
  const value = (key: string) => (table.read(Buffer.from(key)) as Reading).found?.value.toString();

  function watched(write: Promise<Written>): () => Written | undefined {
    let result: Written | undefined;
    write.then(
      (written) => {
        result = written;
      },
      () => {},
    );
    return () => result;
  }

  describe('while serving', () => {
    beforeEach(() => rig.run());

    it('answers when its own reads see the write', async () => {
      const timestampMs = rig.clock.nowMs();
      expect(await put('a', '1')).to.deep.equal({
        key: Buffer.from('a'),
        partition: 0,
        offset: 0,
        timestampMs,
        applied: true,
      });
      expect(value('a')).to.equal('1');
      expect(await remove('a')).to.deep.include({ offset: 1, applied: true });
      expect(value('a')).to.equal(undefined);
      expect(await remove('never there')).to.deep.include({ offset: 2, applied: true });
    });

    it('answers when the log has it, where that is enough', async () => {
      await rig.log.holdReader();
      const written = watched(put('a', '1', logged));
      await settled();
      expect(written()).to.deep.include({ offset: 0, applied: false });
    });

    it('waits no longer for its own reads than it may, and has written all the same', async () => {
      await rig.log.holdReader();
      const written = watched(put('a', '1'));
      await rig.clock.pass(writeTimeoutMs - 1);
      expect(written()).to.equal(undefined);
      await rig.clock.pass(1);
      expect(written()).to.deep.include({ offset: 0, applied: false });
    });

    it('counts the time that the log took towards it', async () => {
      const { append } = rig.log;
      rig.log.append = async (record) => {
        await new Promise<void>((resolve) => rig.clock.after(4_000, resolve));
        return append.call(rig.log, record);
      };
      await rig.log.holdReader();
      const written = watched(put('a', '1'));
      await rig.clock.pass(writeTimeoutMs - 1);
      expect(written()).to.equal(undefined);
      await rig.clock.pass(1);
      expect(written()).to.deep.include({ offset: 0, applied: false });
    });

    it('writes nothing but the bytes: no headers when there is nothing to say', async () => {
      await put('a', '');
      await put('b', '2', { wait: 'applied', expiresAtMs: 123, contentType: 'text/plain; x="ÿ"' });
      await remove('a');
      // One reader at a time.
      await rig.replica.stop();
      const reader = new CollectingReader(rig.log.inner, [0]);
      await reader.reach([3]);
      await reader.stop();
      const [empty, withHeaders, tombstone] = reader.records;
      expect(empty).to.deep.include({ key: Buffer.from('a'), value: Buffer.alloc(0), headers: {} });
      expect(Object.keys(withHeaders?.headers ?? {})).to.deep.equal(['bitacora-expires-at', 'content-type']);
      expect(withHeaders?.headers['bitacora-expires-at']).to.equal('123');
      expect(tombstone).to.deep.include({ value: null, headers: {} });
    });

    it('takes keys of 1 to 65,536 bytes', async () => {
      const tooShort = Buffer.alloc(0);
      const tooLong = Buffer.alloc(65_537);
      const some = Buffer.from('v');
      expect(await rejection(putIn(table, tooShort, some, applied))).to.equal('key_empty');
      expect(await rejection(deleteIn(table, tooShort, applied))).to.equal('key_empty');
      expect(await rejection(putIn(table, tooLong, some, applied))).to.equal('key_too_long');
      expect(await rejection(deleteIn(table, tooLong, applied))).to.equal('key_too_long');
      expect((await putIn(table, Buffer.alloc(1), some, applied)).offset).to.equal(0);
      expect((await putIn(table, Buffer.alloc(65_536), some, applied)).offset).to.equal(1);
      expect(rig.store.size.values).to.equal(2);
    });

    it('takes values of 0 bytes up to the limit', async () => {
      const key = Buffer.from('k');
      expect(await rejection(putIn(table, key, Buffer.alloc(valueBytesMax + 1), applied))).to.equal('value_too_large');
      expect((await putIn(table, key, Buffer.alloc(valueBytesMax), applied)).offset).to.equal(0);
      expect((await putIn(table, key, Buffer.alloc(0), applied)).offset).to.equal(1);
    });

    it('passes on what the log says', async () => {
      rig.log.down = true;
      expect(await rejection(put('a', '1'))).to.equal('log_unavailable');
    });

    it('takes no writes to a topic that has changed, and goes on reading', async () => {
      await put('a', '1');
      rig.log.describedAs = { cleanupPolicy: 'delete' };
      await rig.clock.pass(62_000);
      expect(await rejection(put('a', '2'))).to.equal('topic_unusable');
      expect(await rejection(remove('a'))).to.equal('topic_unusable');
      expect(value('a')).to.equal('1');
      expect((await rig.log.inner.ends())[0]?.end).to.equal(1);
    });
  });

  it('writes each key to its home partition', async () => {
    await setUp(5);
    await rig.run();
    for (let i = 0; i < 20; i += 1) {
      const key = `key-${i}`;
      expect((await put(key, 'v')).partition).to.equal(partitioners.murmur2(Buffer.from(key), 5));
      expect(value(key)).to.equal('v');
    }
  });

  describe('a key that has records in several partitions', () => {
    const key = 'key-0';
    const home = partitioners.murmur2(Buffer.from(key), 5);
    const [there, elsewhere] = [0, 1, 2, 3, 4].filter((partition) => partition !== home);

    beforeEach(async () => {
      await setUp(5);
      await rig.run();
    });

    const foreign = async (partition: number, text: string | null, timestampMs: number) => {
      const bytes = text === null ? null : Buffer.from(text);
      rig.log.inner.appendForeign(partition, Buffer.from(key), bytes, timestampMs);
      await settled();
    };
    const copies = () => rig.store.copies(Buffer.from(key), rig.clock.nowMs());
    const headersOf = async () => {
      await rig.replica.stop();
      const reader = new CollectingReader(rig.log.inner, [0, 0, 0, 0, 0]);
      await settled();
      await reader.stop();
      return reader.records.map(({ partition, value, headers }) => ({ partition, value: value?.toString(), headers }));
    };

    it('is written to its home, later than all of them: a header says so, whatever time Kafka gives the record', async () => {
      const aheadMs = rig.clock.nowMs() + 7_000;
      await foreign(there!, 'fast clock', aheadMs);
      const written = await put(key, 'own');
      expect(written).to.deep.include({ partition: home, timestampMs: aheadMs + 1 });
      expect(value(key)).to.equal('own');
      expect((await headersOf()).at(-1)).to.deep.equal({
        partition: home,
        value: 'own',
        headers: { 'bitacora-as-of': String(aheadMs + 1) },
      });
    });

    it('is written after one that is dated in the year 3000 as after any other', async () => {
      await foreign(there!, 'mistaken', Date.UTC(3000, 0));
      expect(value(key)).to.equal('mistaken');
      expect(await put(key, 'own')).to.deep.include({ timestampMs: rig.clock.nowMs() });
      expect(value(key)).to.equal('own');
    });

    it('is deleted in each, by tombstones that hide nothing else', async () => {
      const nowMs = rig.clock.nowMs();
      await foreign(there!, 'older', nowMs - 2);
      await foreign(elsewhere!, 'latest', nowMs - 1);
      expect(await remove(key)).to.deep.include({ partition: home, timestampMs: nowMs });
      await settled();
      expect(copies().map(({ isTombstone }) => isTombstone)).to.deep.equal([true, true, true]);
      expect(copies().map(({ timestampMs }) => timestampMs)).to.have.members([nowMs, nowMs - 1, nowMs - 2]);
      // Nothing is left to delete elsewhere.
      const { end } = (await rig.log.inner.ends())[there!]!;
      await remove(key);
      expect((await rig.log.inner.ends())[there!]!.end).to.equal(end);
    });

    it('is called deleted only if no record of it is left that may come back', async () => {
      await foreign(there!, 'old', 1);
      const { append } = rig.log;
      rig.log.append = async (record) => {
        if (record.partition === there) throw new BitacoraError('log_unavailable', 'This partition has no leader');
        return append.call(rig.log, record);
      };
      expect(await rejection(remove(key))).to.equal('write_outcome_unknown');
      await settled();
      expect(value(key)).to.equal(undefined);
      rig.log.append = append;
      expect(await remove(key)).to.include({ applied: true });
      await settled();
      expect(copies().every(({ isTombstone }) => isTombstone)).to.equal(true);
    });

    it('is not deleted by a node that may not know of all of them', async () => {
      await rig.replica.stop();
      await setUp(5);
      await foreign(there!, 'old', 1);
      await rig.log.holdReader();
      await rig.run();
      expect(await rejection(remove(key))).to.equal('not_caught_up');
      expect((await rig.log.inner.ends()).map(({ end }) => end).filter((end) => end > 0)).to.deep.equal([1]);
    });
  });

  it('takes no writes before the log has answered', async () => {
    rig.log.down = true;
    await rig.run();
    expect(await rejection(put('a', '1'))).to.equal('log_unavailable');
  });

  it('does not wait for its own reads while it is catching up', async () => {
    rig.write('before', '1');
    await rig.log.holdReader();
    await rig.run();
    const written = watched(put('a', '1'));
    await settled();
    expect(written()).to.deep.include({ offset: 1, applied: false });
  });
});
