import { closeSync, mkdirSync, openSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c } from '@node-rs/crc32';
import { expect } from 'chai';
import { scanBatches } from '../../../../src/broker/storage/batch-scan.ts';
import { logSuffix, offsetFileName } from '../../../../src/broker/storage/file-names.ts';
import { PartitionLog } from '../../../../src/broker/storage/partition-log.ts';
import { readMarker } from '../../../../src/kafka/protocol/control-batch.ts';
import { KafkaError } from '../../../../src/kafka/protocol/errors.ts';
import { readHeader } from '../../../../src/kafka/protocol/record-batch.ts';
import { eachSeed, fuzzCount } from '../../../support/generators/fuzz.ts';
import { goldenBatches } from '../../../support/protocol/golden.ts';
import { mutated, type Random } from '../../../support/protocol/mutations.ts';
import { append, compacted, headersOf, LogRig, quiet } from './log-rig.ts';

const count = fuzzCount(2_000);
const crcAt = 17;
const attributesAt = 21;

describe('a changed segment', function () {
  this.timeout(60_000 + count * 4);
  const rig = new LogRig();
  const name = offsetFileName(0, logSuffix);
  let folder: string;
  let plain: readonly Buffer[];
  const packed = [...goldenBatches().values()].filter((batch) => !readHeader(batch).isControl);

  before(async () => {
    folder = await rig.folder();
    const log = await rig.open(folder, compacted);
    const producer = { producerId: 1, producerEpoch: 0, isTransactional: true };
    append(log, ['a:1', 'b:2']);
    append(log, ['a:aborted'], { ...producer, baseSequence: 0 });
    log.appendMarker({ producerId: 1, producerEpoch: 0, coordinatorEpoch: 0, commit: false, leaderEpoch: 0 });
    append(log, ['b:']);
    await log.close();
    plain = batchesIn(await readFile(join(folder, name)));
  });
  after(() => rig.clean());

  const anySegment = (random: Random): Buffer => changed([...plain, random.pick(packed)], random);

  it('is read up to the first batch that is damaged [limits]', async () => {
    const file = openSync(join(folder, 'changed'), 'w+');
    let whole = 0;
    await eachSeed(count, async (random) => {
      const bytes = anySegment(random);
      writeSync(file, bytes, 0, bytes.length, 0);
      let end = 0;
      const range = { fromPosition: 0, toPosition: bytes.length, checksCrc: true };
      const { position, fault } = await scanBatches(file, range, ({ header, buffer, at, position: start }) => {
        expect(start).to.equal(end);
        end += header.bytes;
        if (header.isControl) readMarker(buffer, at, header);
      });
      expect(position).to.equal(end);
      if (fault === undefined) whole += 1;
    });
    closeSync(file);
    if (count > 100) expect(whole).to.be.within(count / 10, count - 1);
  });

  /** A folder with nothing but the segment. */
  function write(random: Random): void {
    rmSync(folder, { recursive: true });
    mkdirSync(folder);
    writeFileSync(join(folder, name), anySegment(random));
  }

  it('is cut there when its log is opened, which then can be read, compacted and written to [limits]', async () => {
    const options = { folder, config: compacted, clock: rig.clock, logger: quiet, leaderEpoch: 0 };
    await eachSeed(Math.ceil(count / 100), async (random) => {
      write(random);
      const log = await PartitionLog.open({ ...options, flush: 'none', acceptsDataLoss: false });
      try {
        await headersOf(log);
        await log.offsetForTime(1_700_000_000_000);
        await log.compact(rig.clock.nowMs());
        const { baseOffset } = append(log, ['k:new']);
        expect((await headersOf(log)).at(-1)?.baseOffset).to.equal(baseOffset);
      } catch (error) {
        // Clients are told of it.
        if (!(error instanceof KafkaError)) throw error;
      } finally {
        await log.close();
      }
    });
  });
});

function batchesIn(bytes: Buffer): Buffer[] {
  const batches: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += batches.at(-1)!.length) {
    batches.push(bytes.subarray(at, at + readHeader(bytes, at).bytes));
  }
  return batches;
}

/** One batch is changed, half the time with a right CRC. */
function changed(batches: readonly Buffer[], random: Random): Buffer {
  const place = random.below(batches.length);
  const bytes = mutated(batches[place]!, random);
  if (random.below(2) === 0 && bytes.length > attributesAt) {
    bytes.writeInt32BE(bytes.length - 12, 8);
    bytes.writeUInt32BE(crc32c(bytes.subarray(attributesAt)), crcAt);
  }
  return Buffer.concat([...batches.slice(0, place), bytes, ...batches.slice(place + 1)]);
}
