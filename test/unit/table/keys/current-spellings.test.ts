import { expect } from 'chai';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { type KeyHash, keyHash } from '../../../../src/store/key-hash.ts';
import { KeyIndex } from '../../../../src/table/index/key-index.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';

/** A store whose keys are never sorted. Each record is later than all before it. */
class Spellings {
  readonly store: ArenaStore;
  readonly index: KeyIndex;
  readonly values = tableFormat({ topic: 't', key: 'json', value: 'json', registry: undefined }).keyValues!;
  /** The last record of each key, the oldest first. */
  readonly records = new Map<string, { row: number; partition: number; offset: number; isValue: boolean }>();
  #offset = 0;

  constructor(ordered: boolean, hash = keyHash([1, 2])) {
    this.store = new ArenaStore({ tombstoneRetentionMs: 0, ordered, hash });
    this.index = new KeyIndex({ store: this.store, values: this.values, skipsBytes: false, clock: systemClock });
    this.index.build();
  }

  write(row: number, spelling: number, isValue = true): void {
    const key = `{"id":${' '.repeat(spelling)}${row}}`;
    const plain = new PlainStore(this.store);
    const partition = spelling % 2;
    const offset = this.#offset++;
    if (isValue) plain.put(Buffer.from(key), Buffer.from('1'), { partition, offset, timestampMs: offset + 1 });
    else plain.delete(Buffer.from(key), partition, offset, 0, offset + 1);
    this.records.delete(key);
    this.records.set(key, { row, partition, offset, isValue });
  }

  /** Drops all records of the partition but the latest ones. */
  drop(partition: number, kept: number): void {
    const starts = [0, 0].with(partition, this.#offset - kept);
    Array.from(this.store.dropBefore(starts, () => {}));
    for (const [key, record] of this.records) if (record.offset < starts[record.partition]!) this.records.delete(key);
  }

  get expected(): string[] {
    const lasts = new Map([...this.records].map(([key, { row, isValue }]) => [row, isValue ? [key] : []]));
    return [...lasts.values()].flat().sort();
  }

  get current(): string[] {
    const rows = this.store.rows!;
    return Array.from({ length: rows.idEnd }, (_, id) => rows.currentOf(id)?.keyText ?? [])
      .flat()
      .sort();
  }
}

describe('the current spelling of a row', () => {
  for (const ordered of [true, false]) {
    it(`follows writes, drops and new builds of the index, in a store ${ordered ? 'with' : 'without'} ids`, async () => {
      const table = new Spellings(ordered);
      const random = new Random(7);
      const { store, index } = table;
      const heard = new Set<string>();
      const keyOf = (id: number): string => store.rows!.currentOf(id)?.keyText ?? '';
      store.listeners.add({
        rowChanging: (id) => void heard.delete(keyOf(id)),
        rowChanged: (id) => void (keyOf(id) && heard.add(keyOf(id))),
        invalidated: () => {
          for (const key of table.current) heard.add(key);
        },
      });
      for (let round = 0; round < 300; round += 1) {
        for (let left = random.below(5); left > 0; left -= 1) {
          table.write(random.below(4), random.below(12), random.below(4) > 0);
        }
        store.listeners.endBatch();
        if (random.below(10) === 0) table.drop(random.below(2), random.below(20));
        if (random.below(30) === 0) table.values.onChange!();
        await index.working;
        const { expected } = table;
        expect(store.size.values - index.hidden, `rows after round ${round}`).to.equal(expected.length);
        if (ordered) expect([table.current, [...heard].sort()], `round ${round}`).to.deep.equal([expected, expected]);
      }
    });
  }

  it('is decided for a new spelling that has the hash of another one', async () => {
    const hash: KeyHash = (_bytes, start, end) => 2 * ((end - start) % 2);
    const table = new Spellings(true, hash);
    await table.index.working;
    for (const spelling of [0, 1, 2]) {
      table.write(1, spelling);
      table.store.listeners.endBatch();
    }
    expect(table.current).to.deep.equal(table.expected);
  });

  it('is the first of all spellings of a crowded row, whatever their partitions and times are', async () => {
    const table = new Spellings(true);
    const random = new Random(7);
    const { store, index } = table;
    const plain = new PlainStore(store);
    await index.working;
    const keyOf = (spelling: number): Buffer => Buffer.from(`{"id":${' '.repeat(spelling)}1}`);
    for (let offset = 0; offset < 3_000; offset += 1) {
      const key = keyOf(random.below(60));
      const partition = random.below(3);
      const timestampMs = offset + 1 + random.below(100);
      if (random.below(5) > 0) plain.put(key, Buffer.from('1'), { partition, offset, timestampMs });
      else plain.delete(key, partition, offset, 0, timestampMs);
      if (random.below(2) === 0) continue;
      store.listeners.endBatch();
      if (random.below(30) === 0) {
        Array.from(store.dropBefore([0, 0, 0].with(random.below(3), offset - random.below(20)), () => {}));
      }
      const [first] = index.spellings(index.placeOf(key));
      const expected = first?.copy.isTombstone === false ? [first.key.toString()] : [];
      expect(table.current, `offset ${offset}`).to.deep.equal(expected);
    }
  });

  it('is decided once for a batch, and then without a look at all spellings', async () => {
    const table = new Spellings(true);
    const { store, index } = table;
    await index.working;
    const keysWithHash = store.keysWithHash.bind(store);
    let lookUps = 0;
    store.keysWithHash = (hash, nowMs) => {
      lookUps += 1;
      return keysWithHash(hash, nowMs);
    };
    for (let record = 0; record < 600; record += 1) table.write(1, record % 300);
    store.listeners.endBatch();
    expect({ lookUps, current: table.current }).to.deep.equal({ lookUps: 300, current: table.expected });
    lookUps = 0;
    for (let spelling = 290; spelling < 310; spelling += 1) {
      table.write(1, spelling);
      store.listeners.endBatch();
    }
    expect({ lookUps, current: table.current }).to.deep.equal({ lookUps: 60, current: table.expected });
  });
});
