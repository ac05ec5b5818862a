import { parentPort, workerData } from 'node:worker_threads';
import { KeyRun, keyStates } from '../../../src/store/key-run.ts';
import type { SharedStore } from '../../../src/store/share.ts';
import { SharedReader } from '../../../src/store/shared-reader.ts';
import {
  keyBytes,
  type PairState,
  pairsAt,
  phaseAt,
  randomNumbers,
  stopAt,
  valueBytesMax,
  versionOf,
  writeKey,
} from './pairs.ts';

export interface ReaderTask extends PairState {
  readonly store: SharedStore;
  readonly reads: number;
  readonly seed: number;
  /** All readers stop early when one has seen one of these. */
  readonly stopAfter: readonly Fault[];
}

/** Reads by what they showed. All but the first two are faults. */
export interface Seen {
  right: number;
  /** No value, or only the thread that owns the store could tell. */
  none: number;
  torn: number;
  stale: number;
  /** A version that nobody had begun to write. */
  early: number;
  /** One key of a pair without the other. */
  half: number;
  /** A reference to a chunk or a segment that the reader does not have. */
  dangling: number;
  /** Any other exception of the reader. It says nothing about its cause, so no test may expect it. */
  thrown: number;
}

export type Fault = Exclude<keyof Seen, 'right' | 'none' | 'thrown'>;

const { store, reads, seed, stopAfter, begun, ended, shared } = workerData as ReaderTask;
const reader = new SharedReader(store);
const random = randomNumbers(seed);
const key = Buffer.alloc(keyBytes);
const bytes = Buffer.alloc(1024 * 1024);
const value = { bytes, view: new DataView(bytes.buffer, bytes.byteOffset) };
const seen: Seen = { right: 0, none: 0, torn: 0, stale: 0, early: 0, half: 0, dangling: 0, thrown: 0 };
let isTorn = false;
const run = new KeyRun();
const take = (): number | undefined => {
  run.beginWith([key]);
  reader.find(run, () => 1);
  if (run.states[0] !== keyStates.found) return undefined;
  const length = run.valueLengths[0]!;
  if (length <= valueBytesMax) run.copyValue(0, value, 0);
  return length;
};

/** undefined: none. */
function read(number: number): number | undefined {
  writeKey(key, number);
  let length: number | undefined;
  try {
    length = take();
  } catch (error) {
    const isDangling = error instanceof TypeError && error.message.startsWith('Cannot read properties of undefined');
    seen[isDangling ? 'dangling' : 'thrown'] += 1;
  }
  if (length === undefined) return undefined;
  const version = length > valueBytesMax ? undefined : versionOf(value.view, length, number);
  isTorn = version === undefined;
  return version ?? 0;
}

for (let n = 0; n < reads; n += 2) {
  if (n % 4_096 === 0) {
    if (stopAfter.some((fault) => seen[fault] > 0)) Atomics.store(shared, stopAt, 1);
    if (Atomics.load(shared, stopAt) === 1) break;
  }
  const pair = random() % Atomics.load(shared, pairsAt);
  const phase = Atomics.load(shared, phaseAt);
  const atLeast = Atomics.load(ended, pair);
  const versions = [read(2 * pair), isTorn ? undefined : read(2 * pair + 1)] as const;
  const atMost = Atomics.load(begun, pair);
  const isSteady = (phase & 1) === 0 && Atomics.load(shared, phaseAt) === phase;
  const [first, second] = versions;
  if (isTorn) seen.torn += 1;
  else if (first === undefined || second === undefined) seen.none += 2;
  else if (!isSteady) seen.right += 2;
  else if (first < atLeast || second < atLeast) seen.stale += 1;
  else if (first > atMost || second > atMost) seen.early += 1;
  else if (second < first) seen.half += 1;
  else seen.right += 2;
  isTorn = false;
}
parentPort!.postMessage(seen);
