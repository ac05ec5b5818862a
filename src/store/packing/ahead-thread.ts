// The entry point of the thread that packs a batch's values while the main thread stores them. See ahead.ts.
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { copyBytes, memoryOf } from '../../runtime/copy-bytes.ts';
import { AheadMemory, type AheadModel, states, wordAt } from './ahead-memory.ts';
import { packableBytesMax } from './model.ts';
import { Models, places } from './models.ts';

/** The thread tells the main thread its progress each time it has handled this many values. */
const valuesPerStep = 16;
/** The thread polls this many times for a job before it sleeps, because waking up takes as long as a small batch. */
const looksMax = 4_000;

const { words, starts, lengths, ends, input, output } = new AheadMemory(workerData);
const to = memoryOf(output);
const models = new Models();
if (!models.start()) throw new Error('the kernel cannot run');

function takeModels(): void {
  for (let got = receiveMessageOnPort(parentPort!); got !== undefined; got = receiveMessageOnPort(parentPort!)) {
    const { number, tokens } = got.message as AheadModel;
    models.set(number, { tokens, trainedAtMs: 0 });
    const preparing = models.prepare(number);
    let step = preparing.next();
    while (!step.done) step = preparing.next();
    if (!step.value) throw new Error('the model does not fit');
  }
}

function packAll(model: number, count: number): void {
  let end = 0;
  for (let i = 0; i < count; ) {
    const wanted = Math.min(count, Atomics.load(words, wordAt.wanted));
    while (i < wanted) ends[++i] = end;
    const last = Math.min(count, i + valuesPerStep);
    // Copy all values of this step at once, from an 8-byte boundary. That is much quicker than copying each value.
    const from = i < last ? starts[i]! & -8 : 0;
    if (i < last) models.memory.bytes.set(input.subarray(from, starts[last - 1]! + lengths[last - 1]!), places.batch);
    for (; i < last; ends[++i] = end) {
      const length = lengths[i]!;
      if (length <= 0 || length > packableBytesMax) continue;
      const size = models.packWithin(model, places.batch + starts[i]! - from, length);
      if (end + size > output.length) continue;
      copyBytes(to, end, models.memory.view, models.packedAt, size);
      end += size;
    }
    Atomics.store(words, wordAt.done, i);
  }
}

for (;;) {
  Atomics.store(words, wordAt.state, states.idle);
  for (let looks = 0; Atomics.load(words, wordAt.state) === states.idle; looks += 1) {
    if (looks >= looksMax) Atomics.wait(words, wordAt.state, states.idle);
  }
  takeModels();
  packAll(words[wordAt.model]!, words[wordAt.count]!);
}
