import { readFile } from 'node:fs/promises';
import { expect } from 'chai';
import { checksum } from '../../../../src/store/snapshot/file-bytes.ts';
import {
  footerBytes,
  headerBytes,
  headerStartBytes,
  SnapshotFault,
  tailBytes,
} from '../../../../src/store/snapshot/snapshot-format.ts';
import { type SnapshotHandle, SnapshotReader } from '../../../../src/store/snapshot/snapshot-reader.ts';
import { slotBytes } from '../../../../src/store/store-dump.ts';
import { eachSeed, fuzzCount } from '../../../support/generators/fuzz.ts';
import { mutated, type Random } from '../../../support/protocol/mutations.ts';
import { reach, SnapshotRig, subject } from '../../../support/rigs/snapshot-rig.ts';

const count = fuzzCount(4_000);
const never = new AbortController().signal;
const rowBytes = 24;
const checksumBytes = 4;

describe('a changed snapshot', function () {
  this.timeout(60_000 + count * 4);
  const rig = new SnapshotRig();
  before(() => rig.open());
  after(() => rig.close());

  it('is refused, or restored to a store that can be read, also if its checksums are right [limits]', async () => {
    const filled = rig.filled('a');
    while (!filled.store.buildIndex());
    await filled.file.write(subject, reach, never);
    const whole = await readFile(rig.path);
    let restored = 0;
    await eachSeed(
      count,
      async (random) => {
        const { store, file } = rig.empty();
        const snapshot = await SnapshotReader.of(inMemory(changed(whole, random)));
        await file.restore(snapshot, never);
        // A node reads what it has restored without this check, which only a person asks for.
        await snapshot.verify();
        // Some may have expired.
        expect([...store.entries(0)]).to.have.length.at.most(store.size.values);
        while (!store.buildIndex());
        store.sweep(10_000, 1_000);
        restored += 1;
      },
      (error) => error instanceof SnapshotFault,
    );
    if (count > 1_000) expect(restored).to.be.above(count / 1_000);
  });
});

/** The disk would take most of the time of a million snapshots. */
function inMemory(bytes: Buffer): SnapshotHandle {
  return {
    stat: async () => ({ size: bytes.length }),
    readv: async (parts, position) => {
      let at = position;
      for (const part of parts) at += bytes.copy(part, 0, at);
      return { bytesRead: at - position };
    },
    close: async () => {},
  };
}

/** Changes one part in place. Mostly with right checksums, so that it is not they alone that find the fault. */
function changed(whole: Buffer, random: Random): Buffer {
  if (random.below(4) === 0) return mutated(whole, random);
  const bytes = Buffer.from(whole);
  const blocksStart = headerBytes(whole, whole.length);
  const footerStart = whole.length - footerBytes;
  const tailStart = whole.length - tailBytes(whole.subarray(footerStart), whole.length);
  const indexEnd = tailStart + whole.readUInt32LE(footerStart) * rowBytes;
  const headerEnd = blocksStart - checksumBytes;
  const [from, to] = random.pick([
    [headerStartBytes, headerEnd],
    [blocksStart, tailStart],
    [tailStart, indexEnd],
    [indexEnd, footerStart],
  ] as const);
  mutated(whole.subarray(from, to), random).copy(bytes, from, 0, to - from);
  bytes.writeUInt32LE(checksum(bytes.subarray(0, headerEnd)), headerEnd);
  for (let row = tailStart, at = blocksStart; row < indexEnd; row += rowBytes) {
    const end = at + whole.readUInt32LE(row) * slotBytes + whole.readUInt32LE(row + 4);
    bytes.writeUInt32LE(checksum(bytes.subarray(at, end)), row + 8);
    at = end;
  }
  bytes.writeUInt32LE(checksum(bytes.subarray(tailStart, footerStart + 8)), footerStart + 8);
  return bytes;
}
