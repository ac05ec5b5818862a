import { expect } from 'chai';
import { BufferPool } from '../../../../src/kafka/protocol/buffer-pool.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const mebibyte = 1024 * 1024;

describe('the pool of buffers', () => {
  let clock: FakeClock;

  beforeEach(() => {
    clock = new FakeClock();
  });

  it('gives a buffer that came back to the next one that needs as much', () => {
    const pool = new BufferPool(8 * mebibyte, clock);
    const first = pool.take(1_000_000);
    pool.give(first);
    const second = pool.take(900_000);
    expect([first.length, second.length]).to.deep.equal([1_000_000, 900_000]);
    expect(second.buffer).to.equal(first.buffer);
    expect(pool.take(900_000).buffer).not.to.equal(first.buffer);
  });

  it('allocates less than was asked for where the caller says so, and no buffer is idle', () => {
    const pool = new BufferPool(8 * mebibyte, clock);
    expect(pool.take(mebibyte, 100).length).to.equal(100);
    pool.give(pool.take(mebibyte));
    expect(pool.take(mebibyte, 100).length).to.equal(mebibyte);
  });

  it('gives no buffer that is in use, whatever its size', () => {
    const pool = new BufferPool(8 * mebibyte, clock);
    const taken = [0, 1, 100, 65_535, 65_536, 65_537, mebibyte, mebibyte, 4 * mebibyte, 4 * mebibyte + 1].map(
      (bytes) => {
        const buffer = pool.take(bytes);
        expect(buffer.length).to.equal(bytes);
        return buffer;
      },
    );
    for (const [index, buffer] of taken.entries()) buffer.fill(index);
    for (const [index, buffer] of taken.entries()) expect(buffer.every((byte) => byte === index)).to.equal(true);
  });

  it('keeps no more than it may, and nothing after a while without use', async () => {
    const pool = new BufferPool(2 * mebibyte, clock);
    const taken = Array.from({ length: 5 }, () => pool.take(mebibyte));
    for (const buffer of taken) pool.give(buffer);
    expect(pool.idleBytes).to.equal(2 * mebibyte);
    pool.take(mebibyte);
    expect(pool.idleBytes).to.equal(mebibyte);
    await clock.pass(60_000);
    expect(pool.idleBytes).to.equal(0);
  });

  it('keeps nothing that is small, and so perhaps part of other memory, or larger than it may be', () => {
    const pool = new BufferPool(8 * mebibyte, clock);
    for (const bytes of [10, 60_000, 9 * mebibyte]) pool.give(pool.take(bytes));
    expect(pool.idleBytes).to.equal(0);
  });
});
