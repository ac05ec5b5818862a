import { crc32c } from '@node-rs/crc32';
import { expect } from 'chai';
import { AppliedAhead } from '../../../../src/kafka/follow/applied-ahead.ts';
import { type ReadHandler, type RecordSlices, wholeBatch } from '../../../../src/kafka/log.ts';
import { BatchEncoder } from '../../../../src/kafka/protocol/batch-encoder.ts';
import { assignOffset, readHeader } from '../../../../src/kafka/protocol/record-batch.ts';
import { Delivery } from '../../../../src/kafka/read/delivery.ts';
import { fetchedBatches } from '../../../../src/kafka/read/fetched-batches.ts';
import { OwnBatches } from '../../../../src/kafka/read/own-batches.ts';
import { PartitionCursor } from '../../../../src/kafka/read/partition-cursor.ts';
import { TransactionFilter } from '../../../../src/kafka/read/transaction-filter.ts';
import { UnreadableBatchError } from '../../../../src/kafka/read/unreadable-batch.ts';
import { turnMs } from '../../../../src/runtime/turns.ts';
import { copyRecords } from '../../../support/clients/read-log.ts';
import { eachSeed, fuzzCount } from '../../../support/generators/fuzz.ts';
import { TurnCounter } from '../../../support/judges/turn-counter.ts';
import { goldenBatches } from '../../../support/protocol/golden.ts';
import { mutated } from '../../../support/protocol/mutations.ts';

const count = fuzzCount(4_000);

/** What Kafka wrote, of every codec, one behind the other from offset 0 on. */
function goldenLog(): Buffer[] {
  let offset = 0;
  return [...goldenBatches().values()].map((golden) => {
    const bytes = Buffer.from(golden);
    assignOffset(bytes, 0, offset, 3);
    offset = readHeader(bytes).lastOffset + 1;
    return bytes;
  });
}

/** So that it is not the CRC alone that finds what is wrong. */
function withSoundCrc(bytes: Buffer): Buffer {
  if (bytes.length > 21) bytes.writeUInt32BE(crc32c(bytes.subarray(21)), 17);
  return bytes;
}

/** The offsets that are handed on, and how it ends. */
async function deliver(records: Buffer, position: number, onPiece = (_piece: RecordSlices): void => {}) {
  const cursor = new PartitionCursor(0, { offset: position, leaderEpoch: -1 });
  const offsets: number[] = [];
  const delivery = new Delivery({
    topic: 'topic',
    handler: {
      onBatch: async (slices) => {
        onPiece(slices);
        offsets.push(...copyRecords(slices).map(({ offset }) => offset));
        expect(slices.nextOffset).to.be.greaterThan(offsets.at(-1)!);
      },
      onGap: (_partition, nextOffset) => expect(nextOffset).to.be.greaterThan(offsets.at(-1) ?? -1),
      onDisturbance: () => undefined,
      onLineageLost: () => undefined,
    },
    unpackedBytesMax: 1024 * 1024,
    signal: new AbortController().signal,
  });
  const found = fetchedBatches(records, position);
  let error: unknown;
  try {
    await delivery.deliver({
      cursor,
      end: found.nextOffset,
      fromOffset: position,
      records,
      found,
      filter: new TransactionFilter(null),
    });
  } catch (caught) {
    error = caught;
  }
  return { offsets, error, cursor, found };
}

describe('what was fetched', () => {
  it('is handed on whole, whatever packed it, and the position is behind it', async () => {
    const log = goldenLog();
    const { offsets, error, cursor } = await deliver(Buffer.concat(log), 0);
    const expected = log.flatMap((bytes) => {
      const { isControl, baseOffset, count, lastOffset } = readHeader(bytes);
      return isControl || count === 0 || lastOffset - baseOffset + 1 !== count
        ? []
        : Array.from({ length: count }, (_, i) => baseOffset + i);
    });
    expect(error).to.equal(undefined);
    expect(offsets).to.include.members(expected);
    expect(cursor.position).to.equal(readHeader(log.at(-1)!).lastOffset + 1);
    expect(cursor.readEpoch).to.equal(3);
  });

  describe('in a batch whose records take long to apply', () => {
    const recordsPerTurn = 100;

    /** Returns the sizes of the pieces that the handler gets, and the most records of one turn. */
    async function piecesOf(count: number, producerId: number): Promise<{ pieces: number[]; most: number }> {
      const records = Array.from({ length: count }, (_, i) => ({
        key: Buffer.from(`${i}`),
        value: null,
        timestampMs: 1,
      }));
      const batch = Buffer.from(new BatchEncoder().encode(records, { producerId, producerEpoch: 0, baseSequence: 0 }));
      const pieces: number[] = [];
      const turns = new TurnCounter(turnMs / recordsPerTurn);
      const { offsets } = await deliver(batch, 0, ({ count: size }) => {
        pieces.push(size);
        for (let i = 0; i < size; i += 1) turns.step();
      }).finally(() => turns.stop());
      expect(offsets).to.deep.equal(records.map((_, i) => i));
      return { pieces, most: turns.most };
    }

    it('stays in one piece if it may hold an atomic write', async () => {
      expect((await piecesOf(wholeBatch.recordsMax, 7)).pieces).to.deep.equal([wholeBatch.recordsMax]);
    });

    it('is divided among turns if no owner can have written it', async () => {
      for (const { pieces, most } of [await piecesOf(wholeBatch.recordsMax + 1, 7), await piecesOf(2_000, -1)]) {
        expect(Math.max(...pieces.slice(1))).to.be.below(recordsPerTurn);
        expect(most).to.be.below(pieces[0]! + recordsPerTurn);
      }
    });
  });

  it('is recognized in every piece of a large batch that was applied on its acknowledgement', async () => {
    const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0 };
    for (const headers of [undefined, [['name', Buffer.alloc(40)]] as const]) {
      const record = { key: Buffer.from('key'), value: null, timestampMs: 1, ...(headers && { headers }) };
      const batch = Buffer.from(new BatchEncoder().encode(Array(10_000).fill(record), producer));
      const ahead = new AppliedAhead();
      const handler: Partial<ReadHandler> = { onAppended: (slices) => void ahead.add(slices) };
      new OwnBatches(handler as ReadHandler).deliver(0, batch, {
        kind: 'appended',
        baseOffset: 0,
        logAppendTimeMs: undefined,
      });
      const verdicts = new Set<string>();
      const { offsets } = await deliver(batch, 0, (piece) => verdicts.add(ahead.judge(0, piece.nextOffset, piece)));
      expect([offsets.length, ...verdicts]).to.deep.equal([10_000, 'applied']);
      expect(ahead.judge(0, 10_001)).to.equal('new');
    }
  });

  it('keeps its records if it is applied after its buffer has gone to the next batch', async () => {
    const encoder = new BatchEncoder();
    const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0 };
    const seen: string[] = [];
    const onAppended: ReadHandler['onAppended'] = ({ partition, offsets, buffer, keyStarts, keyLengths }) => {
      seen.push(`${partition} ${offsets[0]} ${buffer.subarray(keyStarts[0], keyStarts[0]! + keyLengths[0]!)}`);
    };
    const batches = new OwnBatches({ onAppended } as ReadHandler);
    for (const [baseOffset, keys] of [
      ['long one', 'b'],
      ['c', 'an even longer one'],
    ].entries()) {
      for (const [partition, key] of keys.entries()) {
        const batch = encoder.encode([{ key: Buffer.from(key), value: null, timestampMs: 1 }], producer);
        batches.deliverSoon(partition, batch, { kind: 'appended', baseOffset, logAppendTimeMs: undefined });
        batch.fill(0);
      }
      await new Promise(setImmediate);
    }
    expect(seen).to.deep.equal(['0 0 long one', '1 0 b', '0 1 c', '1 1 an even longer one']);
  });

  for (const way of ['deliver', 'deliverSoon'] as const) {
    it(`has the topic read again if ${way} cannot apply it`, async () => {
      const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0 };
      const batch = new BatchEncoder().encode([{ key: Buffer.from('k'), value: null, timestampMs: 1 }], producer);
      const reasons: string[] = [];
      const handler: Partial<ReadHandler> = {
        onAppended() {
          throw new RangeError('no memory');
        },
        onLineageLost: (reason) => void reasons.push(reason),
      };
      const appended = { kind: 'appended', baseOffset: 0, logAppendTimeMs: undefined } as const;
      new OwnBatches(handler as ReadHandler)[way](3, batch, appended);
      await new Promise(setImmediate);
      expect(reasons).to.deep.equal(['a batch of partition 3 could not be applied (no memory)']);
    });
  }

  it('is handed on or refused, in order and by a typed error, whatever the bytes are [limits]', async function () {
    this.timeout(60_000 + count * 2);
    const log = goldenLog();
    const reasons = new Map<string, number>();
    let sound = 0;
    await eachSeed(count, async (random) => {
      const at = random.below(log.length);
      const damaged = withSoundCrc(mutated(log[at]!, random));
      const position = readHeader(log[at]!).baseOffset;
      const { offsets, error, cursor } = await deliver(Buffer.concat([damaged, ...log.slice(at + 1)]), position);
      expect(offsets).to.deep.equal([...new Set(offsets)].sort((a, b) => a - b));
      expect(cursor.position).to.be.at.least(Math.max(position, (offsets.at(-1) ?? -1) + 1));
      if (error === undefined) sound += 1;
      else {
        expect(error).to.be.instanceOf(UnreadableBatchError);
        const { reason } = error as UnreadableBatchError;
        reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
      }
    });
    // A short run repeats a seed.
    if (count < 1_000) return;
    // Each way of being wrong is met, and so is being right.
    expect([...reasons.keys()]).to.include.members(['crc', 'format', 'old_format', 'codec']);
    expect(sound).to.be.greaterThan(count / 40);
  });
});
