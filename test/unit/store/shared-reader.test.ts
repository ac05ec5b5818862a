import { once } from 'node:events';
import { MessageChannel, Worker } from 'node:worker_threads';
import { expect } from 'chai';
import { ArenaStore } from '../../../src/store/arena-store.ts';
import { keyHash } from '../../../src/store/key-hash.ts';
import { Share } from '../../../src/store/share.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { DumpedStore } from '../../support/rigs/dumped-store.ts';
import { PairRecord, pairsAt, phaseAt, randomNumbers } from '../../support/torture/pairs.ts';
import type { Fault, ReaderTask, Seen } from '../../support/torture/reader.ts';
import { typeScriptLoader } from '../../support/typescript/flags.ts';

const readers = 2;
const pairsMax = 60_000;
const reads = runCount(testCount(10_000_000));

/** Threads cannot load TypeScript by themselves. */
const readerUrl = new URL('../../support/torture/reader.ts', import.meta.url).href;
const program = `import(${JSON.stringify(typeScriptLoader)}).then(() => import(${JSON.stringify(readerUrl)}));`;

/** What is wrong with the writer, to see that the readers notice. */
type Bug = 'changes are not announced' | 'a batch is not one change' | 'memory is used again before readers hear of it';

interface Torture {
  readonly reads: number;
  readonly bug?: Bug;
  readonly stopAfter?: readonly Fault[];
}

/** Reads in threads, while the store changes in every way that it can. */
async function torture({ reads, bug, stopAfter = [] }: Torture): Promise<Seen> {
  const share = new Share();
  const batch = { begin: () => share.begin(), end: () => share.end() };
  if (bug === 'a batch is not one change') batch.begin = batch.end = () => {};
  if (bug === 'changes are not announced') share.begin = share.end = () => {};
  const { tell } = share;
  if (bug === 'memory is used again before readers hear of it') {
    share.tell = (news) => void setImmediate(() => tell.call(share, news));
  }
  const sizes = { chunkBytes: 256 * 1024, segmentSlots: 256, leafIds: 256 };
  const options = { tombstoneRetentionMs: 1, ordered: true, sizes };
  const store = new ArenaStore({ ...options, hash: keyHash([1, 2]), share });
  const words = (count: number) => new Int32Array(new SharedArrayBuffer(4 * count));
  const begun = words(pairsMax);
  const ended = words(pairsMax);
  const shared = words(64);
  const pair = new PairRecord();
  const write = (number: number, isDeleted = false): void => {
    const version = begun[number]! + 1;
    Atomics.store(begun, number, version);
    batch.begin();
    for (const key of [2 * number, 2 * number + 1]) {
      const record = pair.fill(key, version);
      if (isDeleted) store.delete(record, 1);
      else store.put(record);
    }
    batch.end();
    Atomics.store(ended, number, version);
  };
  let pairs = 100;
  for (let number = 0; number < pairs; number += 1) write(number);
  shared[pairsAt] = pairs;
  share.open([]);

  const workers: Worker[] = [];
  const start = async (): Promise<Seen> => {
    const { port1: ours, port2: news } = new MessageChannel();
    const task: ReaderTask = {
      store: { ...store.attach(ours), news },
      begun,
      ended,
      shared,
      reads: reads / readers,
      stopAfter,
      seed: 77 + workers.length,
    };
    const worker = new Worker(program, { eval: true, workerData: task, transferList: [news] });
    workers.push(worker);
    return (await once(worker, 'message'))[0] as Seen;
  };
  let isOver = false;
  const results: Promise<Seen>[] = [];
  const random = randomNumbers(12345);
  // A planted bug shows sooner if the whole store is replaced more often.
  const phaseSteps = bug === undefined ? 500 : 25;
  for (let step = 1; !isOver; step += 1) {
    // The second one comes while the first one reads.
    if (results.length < readers && step % 100 === 1) {
      results.push(start());
      const count = results.length;
      void Promise.allSettled(results).then(() => {
        isOver = isOver || count === readers;
      });
    }
    for (let i = 0; i < 200; i += 1) {
      const isNew = pairs < pairsMax && random() % 16 === 0;
      const number = isNew ? pairs : random() % pairs;
      write(number, number % 8 === 7 && random() % 4 === 0);
      if (isNew) pairs += 1;
    }
    Atomics.store(shared, pairsAt, pairs);
    store.sweep(100, 500);
    if (step % phaseSteps === 0) {
      Atomics.add(shared, phaseAt, 1);
      if (step % (2 * phaseSteps) === 0) {
        store.clear();
        for (let number = 0; number < pairs; number += 1) write(number);
      } else {
        const hash = keyHash([step, 3]);
        const other = new ArenaStore({ ...options, hash });
        for (let key = 0; key < 2 * pairs; key += 1) other.put(pair.fill(key, begun[key >> 1]!));
        new DumpedStore(other.dump()).restoreTo(store, hash);
      }
      Atomics.add(shared, phaseAt, 1);
    }
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  const seen = await Promise.all(results);
  await Promise.all(workers.map((worker) => worker.terminate()));
  const sum = (name: keyof Seen) => seen.reduce((total, each) => total + each[name], 0);
  return {
    right: sum('right'),
    none: sum('none'),
    torn: sum('torn'),
    stale: sum('stale'),
    early: sum('early'),
    half: sum('half'),
    dangling: sum('dangling'),
    thrown: sum('thrown'),
  };
}

describe('a store that other threads read', () => {
  it('shows them nothing but what it has', async function () {
    this.timeout(Math.max(120_000, reads / 100));
    const seen = await torture({ reads });
    expect(seen).to.include({ torn: 0, stale: 0, early: 0, half: 0, dangling: 0, thrown: 0 });
    expect(seen.right / reads).to.be.above(0.8);
  });

  const faultsOf: Readonly<Record<Bug, readonly Fault[]>> = {
    'changes are not announced': ['torn', 'half'],
    'a batch is not one change': ['half'],
    'memory is used again before readers hear of it': ['dangling'],
  };
  for (const [bug, faults] of Object.entries(faultsOf)) {
    it(`would be found out if ${bug}`, async function () {
      this.timeout(240_000);
      // A race needs luck, so the readers go on until it has happened.
      const seen = await torture({ reads: 40_000_000, bug: bug as Bug, stopAfter: faults });
      const found = faults.filter((fault) => seen[fault] > 0);
      expect(found, JSON.stringify(seen)).not.to.be.empty;
    });
  }
});
