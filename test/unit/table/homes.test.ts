import { expect } from 'chai';
import { type PartitionerName, partitioners } from '../../../src/kafka/partitioner.ts';
import { Homes } from '../../../src/table/homes.ts';
import { homesKey } from '../../../src/table/protocol/old-records.ts';
import { PlainStore } from '../../support/rigs/plain-store.ts';
import { testStore } from '../../support/rigs/replica-rig.ts';

const jsonOf = (fields: object): Buffer => Buffer.from(JSON.stringify(fields));

const partitions = 12;
const names = Object.keys(partitioners) as PartitionerName[];

describe('home of a key', () => {
  const store = testStore();
  const plain = new PlainStore(store);
  let written = 0;

  beforeEach(() => {
    store.clear();
    written = 0;
  });

  function write(count: number, partitionOf: (key: Buffer) => number): void {
    for (const end = written + count; written < end; written += 1) {
      const key = Buffer.from(`{${written}}-key`);
      plain.put(key, key, { partition: partitionOf(key), offset: written, timestampMs: 0 });
    }
  }

  /** The partitioner that the homes of some keys are by. */
  function usedBy(homes: Homes, count = partitions): PartitionerName[] {
    const keys = Array.from({ length: 50 }, (_, i) => Buffer.from(`{${i}}-other`));
    return names.filter((name) => keys.every((key) => homes.of(key, count) === partitioners[name](key, count)));
  }

  it('is by murmur2 in a topic without keys, and by what the user chose in any', () => {
    expect(usedBy(new Homes('auto', store))).to.deep.equal(['murmur2']);
    write(100, (key) => partitioners.crc32(key, partitions));
    expect(usedBy(new Homes('fnv1a', store))).to.deep.equal(['fnv1a']);
  });

  it('is by what nodes have agreed on, whatever the user chose later, which is said', () => {
    const homes = new Homes('murmur2-tag', store);
    expect(homes.objection).to.equal(undefined);
    const agreed = { partitioner: 'crc32' as const, partitions };
    const record = { partition: 0, offset: 0, timestampMs: 0, key: homesKey, value: jsonOf(agreed) };
    homes.records.applied(record, partitions);
    expect(usedBy(homes)).to.deep.equal(['crc32']);
    expect(homes.objection).to.match(/^PARTITIONER=murmur2-tag has no effect: .* by crc32 /);
  });

  for (const name of names) {
    it(`is like that of most keys: ${name}, also when some others are elsewhere`, () => {
      write(700, (key) => partitioners[name](key, partitions));
      write(300, (key) => partitioners[name === 'murmur2' ? 'crc32' : 'murmur2'](key, partitions));
      expect(usedBy(new Homes('auto', store))).to.deep.equal([name]);
    });

    it(`is still by ${name} after partitions were added`, () => {
      write(1_000, (key) => partitioners[name](key, partitions));
      expect(usedBy(new Homes('auto', store), 13)).to.deep.equal([name]);
    });
  }

  it('is by murmur2 when keys are anywhere, or all in one partition', () => {
    for (const partitionOf of [() => written % 2, () => 1]) {
      store.clear();
      write(1_000, partitionOf);
      expect(usedBy(new Homes('auto', store), 2)).to.deep.equal(['murmur2']);
    }
  });

  it('is looked for again when the topic has grown, and when it was read again', () => {
    const homes = new Homes('auto', store);
    write(10, (key) => partitioners.murmur2(key, partitions));
    expect(usedBy(homes)).to.deep.equal(['murmur2']);
    write(100, (key) => partitioners.crc32(key, partitions));
    expect(usedBy(homes)).to.deep.equal(['crc32']);
    store.clear();
    expect(usedBy(homes)).to.deep.equal(['murmur2']);
  });

  describe('is the only partition to wait for', () => {
    const a = Buffer.from('a');
    const b = Buffer.from('b');
    const homeOf = (key: Buffer) => partitioners.murmur2(key, partitions);

    function readAll(homes: Homes, ...records: [key: Buffer, partition: number][]): void {
      const isWatched = homes.watches(partitions);
      for (const [key, partition] of records) if (isWatched) homes.applied(key, partition);
    }

    it('if the user has named the partitioner, and every record is in its home', () => {
      const named = new Homes('murmur2', store);
      const auto = new Homes('auto', store);
      for (const homes of [named, auto]) readAll(homes, [a, homeOf(a)], [b, homeOf(b)]);
      expect([named.areKept(partitions), auto.areKept(partitions)]).to.deep.equal([true, false]);
      readAll(named, [a, homeOf(a) + 1]);
      readAll(named, [a, homeOf(a)]);
      expect(named.areKept(partitions)).to.equal(false);
      named.clear();
      expect(named.areKept(partitions)).to.equal(true);
    });

    it('if no partitions were added since the first record', () => {
      const homes = new Homes('murmur2', store);
      readAll(homes, [a, homeOf(a)]);
      expect(homes.areKept(partitions + 1)).to.equal(false);
      expect(homes.watches(partitions + 1)).to.equal(false);
      expect(homes.areKept(partitions + 1)).to.equal(false);
    });

    it('after a start from a snapshot of which that was known', () => {
      const before = new Homes('murmur2', store);
      readAll(before, [a, homeOf(a)]);
      for (const [keptBy, count, isKept] of [
        [before.keptBy(partitions), partitions, true],
        [before.keptBy(partitions), partitions - 1, false],
        ['crc32', partitions, false],
        ['auto', partitions, false],
      ] as const) {
        const homes = new Homes('murmur2', store);
        homes.resumed(keptBy, count);
        expect(homes.areKept(partitions)).to.equal(isKept);
      }
      expect(new Homes('auto', store).keptBy(partitions)).to.equal('auto');
    });
  });
});
