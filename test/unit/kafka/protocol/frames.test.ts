import { expect } from 'chai';
import { BufferPool } from '../../../../src/kafka/protocol/buffer-pool.ts';
import { FrameReader } from '../../../../src/kafka/protocol/frames.ts';
import { WireError } from '../../../../src/kafka/protocol/wire.ts';
import { withLength } from '../../../support/broker/wire-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { fc } from '../../../support/generators/fast-check.ts';

const mebibyte = 1024 * 1024;
const frameBytesMax = 4 * mebibyte;

/** Feeds `bytes` as a server does, in pieces of `most` bytes with memory of their own. */
function push(frames: FrameReader, bytes: Buffer, most = bytes.length): Buffer[] {
  const complete = [];
  for (let at = 0; at < bytes.length; at += most) {
    complete.push(...frames.push(Buffer.from(bytes.subarray(at, at + most))));
  }
  return complete;
}

/** Feeds `bytes` as a client does, which reads the rest of a frame in place. */
function read(frames: FrameReader, bytes: Buffer, most = bytes.length): Buffer[] {
  const complete = [];
  for (let at = 0; at < bytes.length; ) {
    const room = frames.room();
    if (room !== undefined) expect(room.length).to.be.greaterThan(0);
    const piece = bytes.subarray(at, at + Math.min(most, room?.length ?? most));
    if (room === undefined) complete.push(...frames.push(Buffer.from(piece)));
    else complete.push(...frames.filled(piece.copy(room)));
    at += piece.length;
  }
  return complete;
}

describe('the frames of a connection', () => {
  for (const [how, feed] of Object.entries({ push, read })) {
    it(`are complete however the bytes arrive (${how})`, () => {
      const frame = fc.oneof(
        fc.uint8Array({ maxLength: 300 }),
        fc.integer({ min: 60_000, max: 200_000 }).map((length) => new Uint8Array(length).fill(length % 251)),
      );
      fc.assert(
        fc.property(fc.array(frame, { maxLength: 5 }), fc.integer({ min: 1, max: 100_000 }), (parts, most) => {
          const sent = parts.map((part) => Buffer.from(part));
          const bytes = Buffer.concat(sent.map(withLength));
          // Byte by byte only where that ends soon.
          const step = bytes.length > 5_000 ? Math.max(most, 1_000) : (most % 7) + 1;
          const pool = new BufferPool(8 * mebibyte, new FakeClock());
          const got = feed(new FrameReader(() => frameBytesMax, pool), bytes, step);
          expect(got.length).to.equal(sent.length);
          for (const [index, each] of got.entries()) expect(each.equals(sent[index]!)).to.equal(true);
        }),
        { numRuns: 60 },
      );
    });
  }

  it('take memory for what has arrived, whatever they announce', () => {
    const frames = new FrameReader(() => 0x7fff_ffff);
    const start = withLength(Buffer.alloc(1_000));
    start.writeInt32BE(0x7fff_ffff);
    push(frames, start);
    expect(frames.room()!.length).to.be.lessThan(100_000);
    for (let arrived = start.length; arrived < 3 * mebibyte; ) {
      const room = frames.room()!;
      expect(room.length).to.be.at.most(arrived + 100_000);
      frames.filled(room.length);
      arrived += room.length;
    }
  });

  for (const length of [-1, 1_001, 0x7fff_ffff]) {
    it(`are refused with a length of ${length} where 1,000 is the limit`, () => {
      const frames = new FrameReader(() => 1_000);
      expect(push(frames, withLength(Buffer.alloc(1_000)))).to.have.length(1);
      const announced = Buffer.alloc(4);
      announced.writeInt32BE(length);
      expect(() => push(frames, announced)).to.throw(WireError, 'limit');
      expect(() => push(new FrameReader(() => 1_000), announced, 1)).to.throw(WireError, 'limit');
    });
  }

  it('use the buffers that were given back, and no others', () => {
    const pool = new BufferPool(8 * mebibyte, new FakeClock());
    const frames = new FrameReader(() => frameBytesMax, pool);
    const take = () => read(frames, withLength(Buffer.alloc(mebibyte, 'x')), 50_000)[0]!;
    const first = take();
    const second = take();
    expect(second.buffer).not.to.equal(first.buffer);
    pool.give(first);
    expect(take().buffer).to.equal(first.buffer);
    expect(take().buffer).not.to.equal(first.buffer);
    expect(second.equals(Buffer.alloc(mebibyte, 'x'))).to.equal(true);
  });
});
