import { memoryOf } from '../../runtime/copy-bytes.ts';
import type { Entries } from '../entries.ts';
import type { PackedValue } from '../entry-layout.ts';
import type { KeyTable } from '../key-table.ts';
import type { ComingValues, RecordView } from '../record-types.ts';
import { ahead } from './ahead.ts';
import { learn, looksRandom } from './learning.ts';
import { type Model, type ModelList, modelNumberMax, packableBytesMax } from './model.ts';
import { labelBytesMax, type Models } from './models.ts';
import type { PackRules } from './pack-rules.ts';
import { sampleOf } from './sampling.ts';

/** The parts of a store that its packer uses. */
interface PackedStore {
  readonly entries: Entries;
  table(): KeyTable;
  /** The unpacked size of all values. */
  valueBytes(): number;
  /** Tells readers in other threads that `number` now stands for this model, or for none. */
  announce(number: number, model: Model | undefined): void;
  /** Has the compactor move all entries, which packs them with the current model. */
  repackAll(): void;
  isRepacking(): boolean;
}

/** A store begins to replace a model at this age, because the model may hold texts of deleted rows. */
export const modelLastsMs = 24 * 3_600_000;
/** A value, or a whole table, is packed only if it shrinks to this share of its size or less. */
const shrunkShareMax = 7 / 8;
/** The head of a packed entry is about this many bytes longer than that of a plain one. */
const packedHeadBytes = 3;
/** After this many values in a row have failed to shrink, only one in `triedOneIn` is tried. */
const failuresMax = 16;
const triedOneIn = 32;
/** New values count as having a new shape if their ratio of packed to plain size is this many times the table's. */
const driftFactor = 4 / 3;
/** A model for a new shape of rows is used only if its output is below this share of the current model's. */
const betterShareMax = 0.9;
/** One in this many rows of a sample is not used for training, but to test the new model. */
const judgedOneIn = 16;
const recentKeys = 4_096;
/**
 * The longest pause between trainings, in units of `windowBytes` written. Each useless training makes the pause four
 * times as long.
 */
const restWindowsMax = 256;
/** An idle store trains on this many bytes in one step, which usually takes less than a millisecond. */
const stepWork = 16 * 1024;
const randomTestBytes = 64 * 1024;
const always = (): boolean => true;

/**
 * The pending trainings of this thread's stores. They run one at a time, because each takes about 15 MB. Every store in
 * this map spends its steps of work on the first training.
 */
const trainings = new Map<Packer, Generator<number, void>>();
let owedWork = 0;

function train(work: number): void {
  owedWork += work;
  for (const [packer, training] of trainings) {
    while (owedWork > 0) {
      const step = training.next();
      if (step.done) break;
      owedWork -= step.value;
    }
    if (owedWork <= 0) return;
    trainings.delete(packer);
  }
  owedWork = 0;
}

/**
 * Packs the values of a store, and decides when the store gets a new model. Each write does a small step of training
 * and repacking, so both keep up even while a table loads at full speed. See docs/adr/0083-packed-values.md.
 */
export class Packer {
  /** The number of the model that new values are packed with, or 0 if there is none. */
  current = 0;
  /** Counts the changes to the store's models. */
  revision = 0;
  /** The bytes that packing has taken off the live entries. */
  savedBytes = 0;
  readonly #store: PackedStore;
  readonly #models: Models;
  readonly #rules: PackRules;
  readonly #isOn: boolean;
  /** Whether values that are not packed yet may be packed, and learned from. */
  readonly #takesMore: () => boolean;
  readonly #packed: PackedValue;
  /** The numbers of the models that entries may be packed with. */
  #numbers: number[] = [];
  /** Whether the compactor is repacking all entries. When it has finished, all but the current model are dropped. */
  #isRetiring = false;
  /**
   * The model that becomes current next, or the number 0 to stop packing. It waits while a dump runs, because the
   * dump's header already lists the models.
   */
  #next: { readonly number: number; readonly replacesAll: boolean } | undefined;
  /** A ring buffer with the hashes of recently written keys. It records one key in four. */
  #recent: Int32Array | undefined;
  #recentCount = 0;
  #window = { plainBytes: 0, storedBytes: 0 };
  /** The ratio of stored to plain size for the values of the last `windowBytes` written. */
  #recentShare = 0;
  /** The extra bytes that values of a new shape have taken since the last repacking, because they shrank less. */
  #lostBytes = 0;
  #rest = { windows: 0, left: 0 };
  #failures = 0;
  #writes = 0;
  #nowMs = 0;

  constructor(store: PackedStore, rules: PackRules, packs: boolean | (() => boolean)) {
    this.#store = store;
    this.#models = store.entries.models;
    this.#rules = rules;
    this.#isOn = packs !== false;
    this.#takesMore = typeof packs === 'function' && rules.stressWrites === undefined ? packs : always;
    this.#packed = { model: 0, source: this.#models.memory.view, start: 0, size: 0 };
  }

  get models(): ModelList {
    const list: (Model | undefined)[] = [];
    for (const number of this.#numbers) list[number] = this.#models.all[number];
    return list;
  }

  get hasModels(): boolean {
    return this.#numbers.length > 0;
  }

  /**
   * The bytes by which the table would grow if all its values shrank as little as the latest ones. While the store
   * packs new values, this is 0 until a training has failed to help.
   */
  get threatenedBytes(): number {
    if (this.current === 0 || !this.#takesMore()) return this.savedBytes;
    if (this.#rest.windows === 0 || !this.#hasDrifted) return 0;
    return (this.#recentShare - this.#tableShare) * this.#store.valueBytes();
  }

  get #tableShare(): number {
    return 1 - this.savedBytes / Math.max(1, this.#store.valueBytes());
  }

  get #hasDrifted(): boolean {
    return this.current !== 0 && this.#recentShare > driftFactor * this.#tableShare;
  }

  /** Whether a further model would leave no number free for the training after it. */
  get #isCrowded(): boolean {
    return this.#numbers.length >= modelNumberMax - 1;
  }

  get #isBusy(): boolean {
    return trainings.has(this) || this.#next !== undefined || this.#isRetiring;
  }

  /**
   * Packs the record's value with the current model, unless it does not shrink. The result is valid until the next
   * call. Set `wasPacked` if the value has shrunk before.
   */
  pack(record: RecordView, source: DataView, wasPacked = false): PackedValue | undefined {
    const { current } = this;
    const length = record.valueEnd - record.valueStart;
    if (current === 0 || length > packableBytesMax || length === 0) return undefined;
    if (record.keyEnd - record.keyStart + (record.contentType?.length ?? 0) > labelBytesMax) return undefined;
    if (!wasPacked && !this.#takesMore()) return undefined;
    if (!wasPacked && this.#failures++ >= failuresMax && this.#failures % triedOneIn !== 0) return undefined;
    const models = this.#models;
    const packed = this.#packed;
    if (!ahead.find(record, models.all[current]!, packed)) {
      packed.size = models.pack(current, source, record.valueStart, length);
      packed.source = models.memory.view;
      packed.start = models.packedAt;
    }
    const hasShrunk = packed.size + packedHeadBytes <= length * shrunkShareMax;
    if (!hasShrunk && this.#rules.stressWrites === undefined) return undefined;
    this.#failures = 0;
    packed.model = current;
    return packed;
  }

  /** Has another thread pack these values, which are about to be written. Pass undefined once they are written. */
  foresee(values: ComingValues | undefined): void {
    ahead.end();
    if (values === undefined || this.current === 0 || this.#failures >= failuresMax || !this.#takesMore()) return;
    ahead.begin(values, this.#models.all[this.current]!);
  }

  /** Notes that a value was written, and does the work that is due. It may move entries. */
  written(hash: number, length: number, savedBytes: number): void {
    const window = this.#window;
    this.savedBytes += savedBytes;
    window.plainBytes += length;
    window.storedBytes += length - savedBytes;
    if (this.#recent !== undefined && (hash & 6) === 0) this.#recent[this.#recentCount++ & (recentKeys - 1)] = hash;
    if (window.plainBytes >= this.#rules.windowBytes) this.#endWindow();
    if (this.#rules.stressWrites !== undefined) this.#stress(this.#rules.stressWrites);
    if (trainings.size > 0 && trainings.has(this)) train(Math.min(length, stepWork));
    if (this.#next !== undefined || this.#isRetiring) this.#advance();
  }

  /** Does a step of training, and replaces old models, even if nothing is written. Returns whether more is due now. */
  tend(nowMs: number): boolean {
    this.#nowMs = nowMs;
    if (trainings.has(this)) train(stepWork);
    if (!this.#isBusy) {
      // Use the absolute difference, so that a clock that was set back does not keep a model for longer.
      const isOld = (model?: Model): boolean =>
        model !== undefined && Math.abs(nowMs - model.trainedAtMs) >= modelLastsMs;
      if (this.hasModels && this.current === 0) this.#next = { number: 0, replacesAll: true };
      else if (this.models.some(isOld) || this.#wantsFirstModel) this.#begin(true);
    }
    this.#advance();
    return trainings.has(this) || this.#isRetiring;
  }

  /** Takes the models of a restored snapshot. The store must have been cleared before. */
  restore(models: ModelList, savedBytes: number): void {
    this.savedBytes = savedBytes;
    let newest = 0;
    for (const [number, model] of models.entries()) {
      if (model === undefined) continue;
      this.#models.set(number, model);
      this.#add(number);
      if (newest === 0 || model.trainedAtMs > models[newest]!.trainedAtMs) newest = number;
    }
    if (newest === 0 || !this.#isOn || !this.#models.start()) return;
    const preparing = this.#models.prepare(newest);
    let step = preparing.next();
    while (!step.done) step = preparing.next();
    this.current = step.value ? newest : 0;
    if (this.#isCrowded) this.#retire();
  }

  clear(): void {
    trainings.delete(this);
    this.current = 0;
    this.#dropOthers();
    this.savedBytes = 0;
    this.#isRetiring = false;
    this.#next = undefined;
    this.#window = { plainBytes: 0, storedBytes: 0 };
    this.#recentShare = 0;
    this.#lostBytes = 0;
    this.#rest = { windows: 0, left: 0 };
  }

  get #wantsFirstModel(): boolean {
    const isLarge = this.#store.valueBytes() >= Math.max(1, this.#rules.fromBytes);
    return this.#isOn && !this.hasModels && this.#rest.left <= 0 && isLarge && this.#takesMore();
  }

  #endWindow(): void {
    const { plainBytes, storedBytes } = this.#window;
    this.#window = { plainBytes: 0, storedBytes: 0 };
    this.#recentShare = storedBytes / plainBytes;
    this.#rest.left -= 1;
    if (this.#hasDrifted) this.#lostBytes += storedBytes - plainBytes * this.#tableShare;
    if (this.#isBusy || this.#rest.left > 0) return;
    if (this.#wantsFirstModel) this.#begin(true);
    else if (this.#hasDrifted && this.#takesMore()) this.#begin(false);
  }

  #stress(writes: number): void {
    if (this.#isOn && !this.hasModels && !this.#isBusy && this.#models.start()) {
      this.#models.set(1, { tokens: [], trainedAtMs: this.#nowMs });
      this.#next = { number: 1, replacesAll: true };
      for (const _ of this.#models.prepare(1));
    } else if (this.current !== 0 && ++this.#writes % writes === 0 && !this.#isBusy) this.#begin(true);
  }

  /** Begins a training. With `replacesAll`, its model is for the whole table, and otherwise for a new shape of rows. */
  #begin(replacesAll: boolean): void {
    if (this.#models.start()) trainings.set(this, this.#train(replacesAll));
    else this.#rest.left = Number.POSITIVE_INFINITY;
  }

  *#train(replacesAll: boolean): Generator<number, void> {
    const models = this.#models;
    const { sampleBytes, rowsMin } = this.#rules;
    const { entries, table } = this.#store;
    // Count the model's age from before the sampling, so that a deleted row's text does not outstay `modelLastsMs`.
    const trainedAtMs = this.#nowMs;
    const isRandom = !this.hasModels && looksRandom(yield* sampleOf(entries, table(), [], randomTestBytes, always));
    const newestFirst = (_: number, i: number): number =>
      this.#recent![(this.#recentCount - 1 - i) & (recentKeys - 1)]!;
    const recent = replacesAll ? [] : this.#recent!.map(newestFirst);
    const rows = isRandom ? [] : yield* sampleOf(entries, table(), recent, sampleBytes, this.#takesMore);
    // Pick the test rows in pairs, to get both kinds: recent rows and others often alternate in the sample.
    const isJudged = (index: number): boolean => (index >> 1) % judgedOneIn === 0;
    const stencils: Buffer[] = [];
    for (const [index, row] of rows.entries()) {
      if (!isJudged(index)) stencils.push(models.stencilOf(row));
      yield row.length >> 3;
    }
    let tokens = yield* learn(stencils, rowsMin);
    let number = 1;
    while (this.#numbers.includes(number)) number += 1;
    for (; ; tokens = tokens.slice(0, tokens.length >> 1)) {
      models.set(number, { tokens, trainedAtMs });
      if (yield* models.prepare(number)) break;
    }
    const judged = rows.filter((_, index) => isJudged(index));
    const newBytes = yield* sizeOf(judged, models, number);
    const oldBytes = yield* sizeOf(judged, models, replacesAll ? 0 : this.current);
    // A table that has shrunk stays packed whatever a sample says, because it might not fit otherwise.
    const isNeeded = replacesAll && (this.#tableShare < shrunkShareMax || this.#rules.stressWrites !== undefined);
    if (isNeeded || newBytes < oldBytes * (replacesAll ? shrunkShareMax : betterShareMax)) {
      this.#next = { number, replacesAll };
      this.#rest = { windows: 0, left: 0 };
      return;
    }
    models.set(number, undefined);
    if (replacesAll && this.hasModels) this.#next = { number: 0, replacesAll };
    const windows = Math.min(restWindowsMax, 4 * Math.max(1, this.#rest.windows));
    this.#rest = { windows, left: windows };
  }

  /** Makes a newly trained model the current one, and drops the old models once no entry is packed with them. */
  #advance(): void {
    const store = this.#store;
    if (this.#isRetiring && !store.isRepacking()) {
      this.#isRetiring = false;
      this.#dropOthers();
    }
    if (this.#next === undefined || store.entries.dumpCount > 0) return;
    const { number, replacesAll } = this.#next;
    this.#next = undefined;
    if (number !== 0) this.#add(number);
    this.current = number;
    this.#failures = 0;
    this.#window = { plainBytes: 0, storedBytes: 0 };
    this.#recentShare = 0;
    if (replacesAll || this.#isCrowded || this.#lostBytes >= (store.valueBytes() - this.savedBytes) / 8) this.#retire();
  }

  #retire(): void {
    this.#lostBytes = 0;
    this.#isRetiring = true;
    this.#store.repackAll();
  }

  #add(number: number): void {
    this.#numbers.push(number);
    this.#recent ??= new Int32Array(recentKeys);
    this.#store.announce(number, this.#models.all[number]);
    this.revision += 1;
  }

  #dropOthers(): void {
    for (let number = 1; number <= modelNumberMax; number += 1) {
      if (number === this.current || this.#models.all[number] === undefined) continue;
      this.#models.set(number, undefined);
      this.#store.announce(number, undefined);
      this.revision += 1;
    }
    this.#numbers = this.current === 0 ? [] : [this.current];
  }
}

/** Returns the bytes that the rows would take if packed with the model `number`, or unpacked if `number` is 0. */
function* sizeOf(rows: readonly Buffer[], models: Models, number: number): Generator<number, number> {
  let bytes = 0;
  for (const row of rows) {
    const size = number === 0 ? row.length : models.pack(number, memoryOf(row).view, 0, row.length) + packedHeadBytes;
    bytes += Math.min(size, row.length);
    yield row.length >> 3;
  }
  return bytes;
}
