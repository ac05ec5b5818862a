import { expect } from 'chai';
import { rowKeyIn } from '../../../src/formats/records/record-row.ts';
import type { RecordHeaders } from '../../../src/kafka/log.ts';
import type { Reading, Table } from '../../../src/table/table.ts';
import { settled } from '../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../support/rigs/replica-rig.ts';

const mebibyte = 1024 * 1024;

describe('a table of records', () => {
  let rig: ReplicaRig;
  let table: Table;
  let nowMs: number;

  afterEach(() => rig.replica.stop());

  async function setUp(partitions: number, bytesMax: number): Promise<void> {
    rig = new ReplicaRig({ partitions, retention: { isAllowed: true }, records: { sinceMs: undefined, bytesMax } });
    table = rig.table({ valueBytesMax: 1_000, readTimeoutMs: 3_000, writeTimeoutMs: 100 });
    nowMs = rig.clock.nowMs();
    await rig.createTopic();
  }

  const put = (partition: number, ageMs: number, bytes: number, headers?: RecordHeaders) =>
    rig.log.inner.appendForeign(partition, null, Buffer.alloc(bytes), nowMs - ageMs, headers);
  const keyOf = (text: string) => rowKeyIn(Buffer.from(text))!;
  const completeForMs = () => nowMs - Date.parse(table.completeSince!);

  /** Waits until all records are read, and no more are dropped. */
  async function readAll(): Promise<void> {
    const ends = await rig.log.inner.ends();
    for (let before = '', quiet = 0; quiet < 20; await settled()) {
      const now = `${rig.store.size.values} ${rig.replica.positions}`;
      quiet = now === before ? quiet + 1 : 0;
      before = now;
    }
    expect(rig.replica.positions).to.deep.equal(ends.map(({ end }) => end));
  }

  it('keeps the new record of a quiet partition, although an old one lies before it', async () => {
    await setUp(2, mebibyte);
    await rig.run();
    for (const ageMs of [90_000, 0]) put(0, ageMs, 1);
    for (let i = 1_500; i > 0; i -= 1) put(1, i, 1_000);
    await readAll();
    expect((table.read(keyOf('0:1')) as Reading).found).not.to.equal(undefined);
    expect(completeForMs()).to.be.within(600, 1_100);
  });

  it('counts headers when it chooses how many records leave', async () => {
    await setUp(1, 8 * mebibyte);
    await rig.run();
    const headers = new Map([['large', Buffer.alloc(200_000, 'x')]]);
    for (let i = 42; i > 0; i -= 1) {
      put(0, i, 1, headers);
      await settled();
    }
    await readAll();
    expect(rig.store.size.values).to.be.within(35, 41);
  });

  it('is not emptied at the start by a record that is dated ahead', async () => {
    await setUp(2, mebibyte / 4);
    put(0, -3_600_000, 1);
    for (let i = 20_000; i > 0; i -= 1) put(i % 2, i, 700);
    await rig.run();
    await readAll();
    expect(rig.store.size.values).to.be.above(150);
    for (const key of ['0:10000', '1:9999']) expect((table.read(keyOf(key)) as Reading).found).not.to.equal(undefined);
  });

  it('reads a row linearizably, and names the position of its partition', async () => {
    await setUp(3, mebibyte);
    await rig.run();
    for (let offset = 0; offset < 6; offset += 1) {
      const key = keyOf(`1:${offset}`);
      const { partition } = table.read(key) as Reading;
      await rig.log.holdReader();
      put(1, 0, 1);
      const reading = table.read(key, { level: 'linearizable' });
      await settled();
      rig.log.releaseReader();
      expect((await reading).found?.offset).to.equal(offset);
      expect(partition).to.equal(1);
    }
  });
});
