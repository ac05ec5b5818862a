import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { spareProcessors } from '../../../../src/runtime/thread-pool.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { ahead } from '../../../../src/store/packing/ahead.ts';
import { stressRules } from '../../../../src/store/packing/pack-rules.ts';
import { storeDigest } from '../../../support/judges/digest.ts';
import { until } from '../../../support/until.ts';

const packRules = { ...stressRules, windowBytes: 64 * 1024, stressWrites: 3_000 };
const pause = new Int32Array(new SharedArrayBuffer(4));

function storeOf(packs: boolean): ArenaStore {
  return new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash([3, 4]), ordered: true, packRules, packs });
}

/** Most values are short. Others are empty, too long to pack, or missing, as a tombstone's is. */
function valueAt(i: number, shape: string): string | undefined {
  if (i % 53 === 0) return undefined;
  if (i % 59 === 0) return '';
  return `{"${shape}":${i},"note":"${'the parcel has left '.repeat(i % 4_001 === 0 ? 4_000 : i % 9)}"}`;
}

/** Lays the records into one buffer as Kafka does, at any place in a word. */
function batchOf(first: number, count: number, shape: string) {
  const batch = { keys: [] as number[], valueStarts: [] as number[], valueLengths: [] as number[] };
  let text = '';
  for (let i = first; i < first + count; i += 1) {
    const value = valueAt(i, shape);
    batch.keys.push(text.length);
    text += `key-${i % 50_000}`;
    batch.valueStarts.push(text.length);
    batch.valueLengths.push(value?.length ?? -1);
    text += value ?? '';
  }
  return { ...batch, count, first, buffer: Buffer.from(' '.repeat(first % 11) + text).subarray(first % 11) };
}

const sleep = (ms: number) => Atomics.wait(pause, 0, 0, ms);
const noWait = () => {};

function waitForIdleThread(): void {
  const endMs = performance.now() + 45_000;
  for (; ahead.isBusy; sleep(0.2)) expect(performance.now(), 'the thread is stuck, or has died').to.be.below(endMs);
}

/** Announces the batch, calls `wait` to give the packing thread a lead, and then writes the batch to the store. */
function apply(store: ArenaStore, batch: ReturnType<typeof batchOf>, wait = noWait): void {
  const { buffer, keys, valueStarts, valueLengths, first } = batch;
  store.foresee(batch);
  wait();
  for (const [i, valueStart] of valueStarts.entries()) {
    const valueEnd = valueStart + Math.max(0, valueLengths[i]!);
    const places = { buffer, keyStart: keys[i]!, keyEnd: valueStart, valueStart, valueEnd };
    const record = { ...places, partition: 0, offset: first + i, timestampMs: 0, expiresAtMs: undefined };
    if (valueLengths[i]! < 0) store.delete({ ...record, contentType: undefined }, 0);
    else if (i % 17 !== 0) store.put({ ...record, contentType: undefined });
  }
  store.foresee(undefined);
}

describe('the thread that packs values ahead', () => {
  before(function () {
    if (spareProcessors() === 0) this.skip();
  });

  it('changes no value of two stores whose models keep changing, and ends when no more come', async () => {
    const tables = ['order', 'invoice'].map((shape) => ({ shape, packed: storeOf(true), plain: storeOf(false) }));
    const wanted = ahead.usedCount + 100_000;
    for (let round = 0, first = 0; ahead.usedCount < wanted; round += 1) {
      expect(round, 'the thread packs nothing').to.be.below(500);
      const count = [300, 17, 5_000, 3, 900][round % 5]!;
      // Every second round waits for the thread, so the number of rounds is bounded even on a busy machine.
      const wait = [noWait, waitForIdleThread, () => sleep(0.1), waitForIdleThread][round % 4]!;
      for (const { shape, packed, plain } of tables) {
        const batch = batchOf(first, count, shape);
        if (wait === waitForIdleThread) wait();
        apply(packed, batch, wait);
        apply(plain, batch);
      }
      first += count;
      await nextTurn();
    }
    for (const { packed, plain } of tables) {
      expect(storeDigest(packed, 0)).to.equal(storeDigest(plain, 0));
      expect(packed.unpackedBytes).to.equal(plain.memory.liveBytes);
    }
    await until(() => !ahead.isRunning);
  });

  it('keeps running when each batch takes longer than its idle timeout', async () => {
    const store = storeOf(true);
    const started = once(process, 'worker');
    for (let first = 0; !ahead.isRunning; first += 5_000) {
      expect(first, 'the thread does not start').to.be.below(50_000);
      apply(store, batchOf(first, 5_000, 'order'));
    }
    const [thread] = await started;
    for (const first of [50_000, 50_100, 50_200]) {
      apply(store, batchOf(first, 100, 'order'), () => sleep(600));
      // Let the overdue timer of ahead.ts run.
      await new Promise((resolve) => setTimeout(resolve));
      expect(ahead.isRunning).to.equal(true);
    }
    await until(() => thread.threadId === -1, { what: 'the thread to end' });
  });
});
