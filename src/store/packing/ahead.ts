import { Worker } from 'node:worker_threads';
import { memoryOf } from '../../runtime/copy-bytes.ts';
import { packageFile } from '../../runtime/package-file.ts';
import { logThreads, spareProcessors } from '../../runtime/thread-pool.ts';
import type { PackedValue } from '../entry-layout.ts';
import type { ComingValues, RecordView } from '../record-types.ts';
import { AheadMemory, type AheadModel, inputBytesMax, states, valuesMax, wordAt } from './ahead-memory.ts';
import { type Model, modelNumberMax } from './model.ts';

/** A batch with fewer values than this is not worth handing to the packing thread. */
const valuesMin = 16;
/** The packing thread starts after this many values. */
const startsAfterValues = 20_000;
/** A timer checks this often for new batches. If there were none, the thread ends, and the count of values restarts. */
const restMs = 500;
/** When the main thread overtakes the packing thread, the packing thread skips to this many values ahead of it. */
const leadValues = 8;
const wordBytes = 8;

interface Helper {
  readonly worker: Worker;
  readonly memory: AheadMemory;
  readonly output: DataView;
  /** The models that were sent to the packing thread, indexed by their numbers in that thread. */
  readonly models: (Model | undefined)[];
  lastNumber: number;
}

/**
 * Lets a packing thread pack the values of a batch while the main thread stores them. The main thread never waits: it
 * packs any value that the packing thread has not reached. So the result is the same with and without that thread.
 */
class Ahead {
  /** Counts the values that the other thread has packed in time. */
  usedCount = 0;
  #helper: Helper | undefined;
  #hasFailed = false;
  #timer: NodeJS.Timeout | undefined;
  #seenCount = 0;
  /** The value of `#seenCount` when the timer last ran. */
  #lookedAtCount = 0;
  /** The buffer and the model of the present job, and the place in that buffer at which its input begins. */
  #buffer: Buffer | undefined;
  #model: Model | undefined;
  #base = 0;
  #count = 0;
  #next = 0;
  #doneCount = 0;

  get isRunning(): boolean {
    return this.#helper !== undefined;
  }

  /** Whether the packing thread is starting, or has a job. It accepts no new job then. */
  get isBusy(): boolean {
    return this.#helper !== undefined && Atomics.load(this.#helper.memory.words, wordAt.state) !== states.idle;
  }

  /** Gives the packing thread as many values as fit in one job, unless it is busy. Call `end` afterwards. */
  begin({ buffer, count, valueStarts, valueLengths }: ComingValues, model: Model): void {
    const helper = count < valuesMin ? undefined : this.#helperFor(count);
    if (helper === undefined || this.isBusy) return;
    const { words, starts, lengths, input } = helper.memory;
    // Start the copy at an 8-byte boundary. V8 copies to shared memory byte by byte unless both sides are aligned
    // alike.
    const base = valueStarts[0]! - ((buffer.byteOffset + valueStarts[0]!) % wordBytes);
    let end = 0;
    let taken = 0;
    for (; taken < count && taken < valuesMax; taken += 1) {
      const start = valueStarts[taken]! - base;
      const length = Math.max(0, valueLengths[taken]!);
      if (start < end || start + length > inputBytesMax) break;
      starts[taken] = start;
      lengths[taken] = length;
      end = start + length;
    }
    input.set(new Uint8Array(buffer.buffer, buffer.byteOffset + base, end));
    this.#buffer = buffer;
    this.#model = model;
    this.#base = base;
    this.#count = taken;
    this.#next = 0;
    this.#doneCount = 0;
    words[wordAt.model] = numberIn(helper, model);
    words[wordAt.count] = taken;
    words[wordAt.done] = 0;
    words[wordAt.wanted] = 0;
    Atomics.store(words, wordAt.state, states.busy);
    Atomics.notify(words, wordAt.state);
  }

  /** Points `packed` at the record's packed value, and returns whether there is one. Records must come in order. */
  find({ buffer, valueStart, valueEnd }: RecordView, model: Model, packed: PackedValue): boolean {
    if (buffer !== this.#buffer || model !== this.#model) return false;
    const { memory, output } = this.#helper!;
    const { words, starts, lengths, ends } = memory;
    const start = valueStart - this.#base;
    let i = this.#next;
    while (i < this.#count && starts[i]! < start) i += 1;
    this.#next = i;
    if (i === this.#count || starts[i] !== start || lengths[i] !== valueEnd - valueStart) return false;
    if (i >= this.#doneCount) this.#doneCount = Atomics.load(words, wordAt.done);
    if (i >= this.#doneCount) {
      Atomics.store(words, wordAt.wanted, i + leadValues);
      return false;
    }
    packed.source = output;
    packed.start = ends[i]!;
    packed.size = ends[i + 1]! - packed.start;
    if (packed.size > 0) this.usedCount += 1;
    return packed.size > 0;
  }

  end(): void {
    if (this.#buffer !== undefined) Atomics.store(this.#helper!.memory.words, wordAt.wanted, valuesMax);
    this.#buffer = undefined;
    this.#model = undefined;
  }

  #helperFor(count: number): Helper | undefined {
    if (this.#hasFailed) return undefined;
    this.#timer ??= setTimeout(() => this.#stopIfResting(), restMs).unref();
    this.#seenCount += count;
    if (this.#helper !== undefined || this.#seenCount < startsAfterValues) return this.#helper;
    try {
      if (logThreads.size > 0 && spareProcessors() > 0) this.#start();
      else this.#stop();
    } catch {
      this.#hasFailed = true;
    }
    return undefined;
  }

  #start(): void {
    const memory = new AheadMemory();
    const options = { workerData: memory.shared, execArgv: [], resourceLimits: { maxYoungGenerationSizeMb: 4 } };
    const worker = new Worker(packageFile('dist/store/packing/ahead-thread.js'), options);
    worker.unref();
    // If the packing thread fails, the main thread packs all values, as it does on a single processor.
    worker.on('error', () => {
      this.#hasFailed = true;
      this.#stop();
    });
    this.#helper = { worker, memory, output: memoryOf(memory.output).view, models: [], lastNumber: 0 };
  }

  /**
   * Ends the thread if no values have come since the last check. A timeout that starts with each batch would also end
   * it whenever a busy machine needs longer than `restMs` for one batch.
   */
  #stopIfResting(): void {
    if (this.#seenCount === this.#lookedAtCount) {
      this.#stop();
      return;
    }
    this.#lookedAtCount = this.#seenCount;
    this.#timer!.refresh();
  }

  /** Ends the thread, which also frees its copies of models and rows. */
  #stop(): void {
    this.end();
    void this.#helper?.worker.terminate();
    this.#helper = undefined;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#seenCount = 0;
    this.#lookedAtCount = 0;
  }
}

/** Returns the model's number in the other thread, and sends the model there if needed. */
function numberIn(helper: Helper, model: Model): number {
  const known = helper.models.indexOf(model);
  if (known > 0) return known;
  const number = (helper.lastNumber % modelNumberMax) + 1;
  helper.lastNumber = number;
  helper.models[number] = model;
  helper.worker.postMessage({ number, tokens: model.tokens } satisfies AheadModel);
  return number;
}

/** All stores of a thread share this instance, because they apply their batches one after the other. */
export const ahead = new Ahead();
