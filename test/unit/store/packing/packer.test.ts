import { createHash } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { ArenaStore, type ArenaStoreOptions } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { modelNumberMax } from '../../../../src/store/packing/model.ts';
import type { PackRules } from '../../../../src/store/packing/pack-rules.ts';
import { modelLastsMs } from '../../../../src/store/packing/packer.ts';
import { SnapshotFile } from '../../../../src/store/snapshot/snapshot-file.ts';
import { encodeHeader } from '../../../../src/store/snapshot/snapshot-format.ts';
import { storeDigest } from '../../../support/judges/digest.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';

const packRules: PackRules = {
  fromBytes: 256 * 1024,
  windowBytes: 64 * 1024,
  sampleBytes: 64 * 1024,
  rowsMin: 8,
  grainBytes: 4_096,
};
const sizes = { chunkBytes: 64 * 1024, segmentSlots: 256, leafIds: 64 };
const seed = [3, 4] as const;
const never = new AbortController().signal;

const noise = (i: number, bytes: number): Buffer =>
  createHash('shake256', { outputLength: bytes }).update(`${i}`).digest();
const order = (i: number, owner = 'Quixote of La Mancha'): string =>
  `{"id":${i},"status":"${['open', 'paid', 'sent'][i % 3]}","owner":"${owner}","note":"POST /api/orders took ${i % 900} ms"}`;
/** Each shape has texts that no other has. */
const shaped = (shape: number) => (i: number) => `${noise(-shape, 75).toString('base64').replace(/\d/g, '_')}${i}`;

/** A store that packs, beside one that does not. Both get the same writes. */
class Twins {
  readonly packed: ArenaStore;
  readonly plain = Twins.store({ packs: false });
  #offset = 0;

  constructor(options: Partial<ArenaStoreOptions> = {}) {
    this.packed = Twins.store(options);
  }

  static store(options: Partial<ArenaStoreOptions> = {}): ArenaStore {
    return new ArenaStore({
      tombstoneRetentionMs: 0,
      hash: keyHash(seed),
      ordered: true,
      sizes,
      packRules,
      ...options,
    });
  }

  write(from: number, to: number, valueAt: (i: number) => string | Buffer = order): void {
    const stores = [this.packed, this.plain].map((store) => new PlainStore(store));
    for (let i = from; i < to; i += 1) {
      const meta = {
        partition: i % 40,
        offset: this.#offset++,
        timestampMs: i % 101 === 0 ? -1 : i,
        expiresAtMs: i % 7 === 0 ? 5_000 : undefined,
        contentType: i % 5 === 0 ? 'application/json' : undefined,
        hasHeaders: i % 3 === 0,
      };
      for (const store of stores) store.put(Buffer.from(`key-${i}`), Buffer.from(valueAt(i)), meta);
    }
  }

  get share(): number {
    return this.packed.memory.liveBytes / this.plain.memory.liveBytes;
  }

  expectSame(store = this.packed): void {
    expect(storeDigest(store, 0)).to.equal(storeDigest(this.plain, 0));
    expect(store.size).to.deep.equal(this.plain.size);
    expect(store.unpackedBytes).to.equal(this.plain.memory.liveBytes);
  }
}

function settle(store: ArenaStore, nowMs = 0): void {
  while (store.repack(nowMs));
}

const textsOf = ({ packing }: ArenaStore): string => packing.models.flatMap((model) => model?.tokens ?? []).join('\n');
const modelCountOf = ({ packing }: ArenaStore): number => packing.models.filter(Boolean).length;

describe('a store that packs values', () => {
  it('leaves a small table as it is', () => {
    const twins = new Twins();
    twins.write(0, 2_000);
    settle(twins.packed);
    expect(twins.packed.memory).to.deep.equal(twins.plain.memory);
  });

  it('packs while it is filled, so that it never needs the unpacked size, and rounds the sizes that it shows', () => {
    const twins = new Twins();
    let peakBytes = 0;
    for (let from = 0; from < 40_000; from += 500) {
      twins.write(from, from + 500);
      peakBytes = Math.max(peakBytes, twins.packed.memory.liveBytes + twins.packed.memory.deadBytes);
    }
    expect(peakBytes).to.be.below(0.45 * twins.plain.memory.liveBytes);
    expect(twins.packed.memory.liveBytes % packRules.grainBytes).to.equal(0);
    twins.expectSame();
  });

  it('shows each row with the size and the labels that it has unpacked', () => {
    const twins = new Twins();
    twins.write(0, 5_000);
    settle(twins.packed);
    const shown = ({ rows }: ArenaStore, id: number) => {
      const entry = rows!.valueOf(id)!;
      const value = entry.chunk.bytes.toString('latin1', entry.valueStart, entry.valueEnd);
      return [entry.bytes, entry.keyText, entry.contentType, entry.hasHeaders, entry.timestampMs, value].join();
    };
    expect(twins.packed.rows!.valueOf(0)!.isCopy).to.equal(true);
    for (let id = 0; id < 5_000; id += 1) expect(shown(twins.packed, id)).to.equal(shown(twins.plain, id));
  });

  it('keeps random values as they are, and gets a model once values shrink', () => {
    const twins = new Twins();
    twins.write(0, 5_000, (i) => noise(i, 200));
    settle(twins.packed);
    expect(twins.packed.memory).to.deep.equal(twins.plain.memory);
    twins.write(0, 30_000);
    expect(twins.share).to.be.below(0.5);
    twins.expectSame();
  });

  it('gets a model for each new shape of rows, and never runs out of numbers for them', () => {
    const twins = new Twins();
    const counts = new Set<number>();
    for (let shape = 1; shape <= 12; shape += 1) {
      twins.write(20_000 * (shape - 1), 20_000 * shape, shaped(shape));
      counts.add(modelCountOf(twins.packed));
    }
    expect(Math.max(...counts)).to.be.within(2, modelNumberMax - 1);
    expect(twins.share).to.be.below(0.5);
    twins.expectSame();
  });

  it('says by how much it may grow once new values stop shrinking, and only for so long', () => {
    const twins = new Twins();
    twins.write(0, 30_000);
    expect(twins.packed.threatenedBytes).to.equal(0);
    twins.write(0, 4_000, (i) => noise(i, 100));
    settle(twins.packed);
    expect(twins.packed.threatenedBytes).to.be.above(1_000_000);
    twins.write(0, 4_000);
    expect(twins.packed.threatenedBytes).to.equal(0);
  });

  for (const [clock, nowMs] of [
    ['has gone on', modelLastsMs],
    ['was set back', -modelLastsMs],
  ] as const) {
    it(`forgets the texts of replaced rows once the clock ${clock} by a day, without any write`, () => {
      const twins = new Twins();
      twins.write(0, 8_000);
      twins.write(0, 8_000, (i) => order(i, i % 2 === 0 ? 'Q' : 'S'));
      settle(twins.packed, nowMs - Math.sign(nowMs));
      expect(textsOf(twins.packed)).to.include('Mancha');
      settle(twins.packed, nowMs);
      expect(textsOf(twins.packed)).to.include('orders').and.not.include('Mancha');
      expect(twins.share).to.be.below(0.6);
      twins.expectSame();
    });
  }

  it('stays packed through the replacement of its model if only a few large values shrink', () => {
    // The sample must have room for pieces of more values than a token needs.
    const twins = new Twins({ packRules: { ...packRules, sampleBytes: 512 * 1024 } });
    twins.write(0, 60, (i) => Array.from({ length: 500 }, (_, j) => order(500 * i + j)).join());
    twins.write(60, 8_000, (i) => noise(i, 100));
    settle(twins.packed, modelLastsMs);
    expect(twins.share).to.be.below(0.6);
    twins.expectSame();
  });

  it('drops a model that has become useless, and so learns a new one once values shrink again', () => {
    const twins = new Twins();
    twins.write(0, 8_000);
    twins.write(0, 8_000, (i) => noise(i, 100));
    settle(twins.packed);
    settle(twins.packed, modelLastsMs);
    expect(modelCountOf(twins.packed)).to.equal(0);
    twins.write(0, 100_000);
    expect(twins.share).to.be.below(0.5);
  });

  it('packs nothing while it is told not to, and begins without a write once it may', () => {
    let packs = false;
    const twins = new Twins({ packs: () => packs });
    twins.write(0, 8_000);
    settle(twins.packed);
    expect(twins.packed.memory).to.deep.equal(twins.plain.memory);
    packs = true;
    settle(twins.packed);
    expect(twins.share).to.be.below(0.6);
  });

  it('neither packs nor learns what is written once it is told not to, and still replaces its model', () => {
    let packs = true;
    const twins = new Twins({ packs: () => packs });
    const savedBytes = (): number => twins.packed.threatenedBytes;
    twins.write(0, 8_000);
    settle(twins.packed);
    packs = false;
    const before = savedBytes();
    expect(before).to.be.above(500_000);
    twins.write(8_000, 12_000);
    twins.write(12_000, 20_000, (i) => order(i, 'a guess of the writer'));
    settle(twins.packed);
    expect(savedBytes()).to.equal(before);
    settle(twins.packed, modelLastsMs);
    expect(twins.packed.packing.models.filter(Boolean).map((model) => model!.trainedAtMs)).to.eql([modelLastsMs]);
    expect(textsOf(twins.packed)).to.include('Mancha').and.not.include('guess');
    expect(savedBytes()).to.be.closeTo(before, before / 10);
    twins.expectSame();
  });

  it('drops its models when it is cleared, also in the middle of a training', () => {
    for (const rows of [2_900, 8_000]) {
      const twins = new Twins();
      twins.write(0, rows);
      for (const store of [twins.packed, twins.plain]) store.clear();
      settle(twins.packed);
      expect(modelCountOf(twins.packed)).to.equal(0);
      twins.write(0, 8_000, shaped(1));
      expect(twins.share).to.be.below(0.5);
      twins.expectSame();
    }
  });

  describe('in snapshots', () => {
    const rig = new SnapshotRig();
    const fileOf = (store: ArenaStore) => new SnapshotFile({ path: rig.path, store, seed });
    const restored = async (options?: Partial<ArenaStoreOptions>) => {
      const store = Twins.store(options);
      const file = fileOf(store);
      const snapshot = (await file.open())!;
      try {
        await snapshot.verify();
        await file.restore(snapshot, never);
      } finally {
        await snapshot.close();
      }
      return { store, file };
    };
    const version = async (): Promise<number> => (await readFile(rig.path))[7]!;
    let twins: Twins;

    beforeEach(async () => {
      await rig.open();
      twins = new Twins();
      twins.write(0, 8_000);
    });

    afterEach(() => rig.close());

    it('keeps values packed under a new version, and goes on packing with the same model', async () => {
      const { bytes } = await fileOf(twins.packed).write(subject, reach, never);
      expect(await version()).to.equal(4);
      expect(bytes).to.be.below(0.6 * twins.plain.memory.liveBytes);
      const { store, file } = await restored();
      twins.expectSame(store);
      const savedBytes = store.unpackedBytes - store.memory.liveBytes;
      const plain = new PlainStore(store);
      for (let i = 0; i < 500; i += 1) {
        plain.put(Buffer.from(`new-${i}`), Buffer.from(order(i)), { partition: 0, offset: 1e6 + i, timestampMs: 0 });
      }
      expect(store.unpackedBytes - store.memory.liveBytes).to.be.above(savedBytes + 500 * 60);
      expect(file.hasOtherModels).to.equal(false);
      settle(store, modelLastsMs);
      expect(file.hasOtherModels).to.equal(true);
    });

    it('opens them without packing, unpacks all values, and then writes the old version again', async () => {
      await fileOf(twins.packed).write(subject, reach, never);
      const { store, file } = await restored({ packs: false });
      twins.expectSame(store);
      expect(store.threatenedBytes).to.be.closeTo(store.unpackedBytes - store.memory.liveBytes, packRules.grainBytes);
      settle(store);
      twins.expectSame(store);
      expect(store.memory.liveBytes).to.equal(twins.plain.memory.liveBytes);
      expect(file.hasOtherModels).to.equal(true);
      await file.write(subject, reach, never);
      expect(await version()).to.equal(2);
    });

    it('packs the values of a snapshot that has none packed', async () => {
      await fileOf(twins.plain).write(subject, reach, never);
      const { store } = await restored();
      settle(store);
      expect(store.memory.liveBytes).to.be.below(0.5 * twins.plain.memory.liveBytes);
      twins.expectSame(store);
    });

    it('adds no model while one is written', async () => {
      let steps = 0;
      await fileOf(twins.packed).write(subject, reach, never, () => {
        if (steps++ === 2) for (let i = 0; i < 1_000; i += 1) twins.packed.repack(modelLastsMs);
      });
      expect(steps).to.be.above(3);
      twins.expectSame((await restored()).store);
      const { revision } = twins.packed.packing;
      settle(twins.packed, modelLastsMs);
      expect(twins.packed.packing.revision).to.be.above(revision);
    });

    it('goes on retiring models that leave no number free', async () => {
      const file = fileOf(twins.packed);
      await file.write(subject, reach, never);
      const snapshot = (await file.open())!;
      const { models } = snapshot.header;
      const crowded = [undefined, ...Array(modelNumberMax - 1).fill(models![1])];
      const store = Twins.store();
      await fileOf(store).restore(Object.assign(snapshot, { header: { ...snapshot.header, models: crowded } }), never);
      await snapshot.close();
      settle(store);
      expect(modelCountOf(store)).to.equal(1);
      twins.expectSame(store);
    });

    it('finds values that do not fit their model', async () => {
      const file = fileOf(twins.packed);
      await file.write(subject, reach, never);
      const snapshot = (await file.open())!;
      await snapshot.close();
      const { header } = snapshot;
      const models = header.models!.map((model) => model && { ...model, tokens: model.tokens.toReversed() });
      const bytes = await readFile(rig.path);
      encodeHeader({ ...header, models }).copy(bytes);
      await writeFile(rig.path, bytes);
      expect(await restored().catch(String)).to.include('cannot be unpacked');
    });
  });
});
