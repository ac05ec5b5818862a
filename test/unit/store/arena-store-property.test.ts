import { expect } from 'chai';
import { type ArenaSizes, ArenaStore } from '../../../src/store/arena-store.ts';
import { type KeyHash, keyHash } from '../../../src/store/key-hash.ts';
import { type PackRules, stressRules } from '../../../src/store/packing/pack-rules.ts';
import type { KeyRange, KeyState, ScanPage, StoredValue } from '../../../src/store/store.ts';
import { scanAll } from '../../support/clients/scan-all.ts';
import { runCount, testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { type SeenValue, StoreModel } from '../../support/judges/store-model.ts';
import { PlainStore } from '../../support/rigs/plain-store.ts';

const stepsOfAll = runCount(testCount(150_000));
const retentionMs = 500;
const seeded = keyHash([0x5eed, 0x5eed]);

interface Case {
  readonly name: string;
  readonly keys: number;
  readonly hash: KeyHash;
  readonly sizes: ArenaSizes;
  readonly packRules?: PackRules;
  /** Of all steps. */
  readonly part: number;
}

const cases: readonly Case[] = [
  { name: 'tiny chunks and tables', keys: 3_000, hash: seeded, ...sized(1_024, 8, 4), part: 0.35 },
  { name: 'chunks that hold a few hundred entries', keys: 20_000, hash: seeded, ...sized(32_768, 64, 32), part: 0.35 },
  { name: 'a node’s own sizes', keys: 30_000, hash: seeded, ...sized(64 * 1024 * 1024, 4_096, 1_024), part: 0.2 },
  {
    name: 'packed values whose model keeps changing',
    keys: 1_000,
    hash: seeded,
    ...sized(4_096, 64, 32),
    packRules: stressRules,
    part: 0.2,
  },
  {
    name: 'sixteen hashes for all keys',
    keys: 300,
    hash: (...place) => seeded(...place) & 0x0f,
    ...sized(1_024, 8, 4),
    part: 0.05,
  },
  {
    name: 'hashes that part late',
    keys: 400,
    hash: (...place) => seeded(...place) & 0x3f,
    ...sized(512, 8, 4),
    part: 0.05,
  },
];

function sized(chunkBytes: number, segmentSlots: number, leafIds: number): { sizes: ArenaSizes } {
  return { sizes: { chunkBytes, segmentSlots, leafIds } };
}

/** A store beside a model, under the same steps, which one seed decides. Values are compared as latin1. */
class Trial {
  readonly #arena: ArenaStore;
  readonly #store: PlainStore;
  readonly #model = new StoreModel(retentionMs);
  readonly #keys: number;
  #random: number;
  #nowMs = 1_000;
  #offset = 0;
  #steps = 0;
  #isBuilding = false;
  /** The greatest part of the memory of entries that was not reclaimed at any check. */
  #deadPartMax = 0;

  constructor({ keys, hash, sizes, packRules }: Case, seed: number) {
    this.#arena = new ArenaStore({ tombstoneRetentionMs: retentionMs, hash, ordered: true, sizes, packRules });
    this.#store = new PlainStore(this.#arena);
    this.#keys = keys;
    this.#random = seed;
    // Offsets of four bytes that become offsets of five.
    this.#offset = 2 ** 28 - 20_000;
  }

  get deadPartMax(): number {
    return this.#deadPartMax;
  }

  below(end: number): number {
    this.#random = (Math.imul(this.#random, 1_103_515_245) + 12_345) >>> 0;
    return Math.floor((this.#random / 2 ** 32) * end);
  }

  /** How many there have been. */
  get steps(): number {
    return this.#steps;
  }

  step(): void {
    this.#steps += 1;
    const chance = this.below(1_000);
    if (chance < 520) this.#put();
    else if (chance < 680) this.#delete();
    else if (chance < 700) this.#late();
    else if (chance < 960) this.#look(this.#anyKey());
    else if (chance < 980) this.#nowMs += this.below(20);
    else if (chance === 980) this.#sweep();
    else if (chance < 998) this.#isBuilding = !this.#arena.buildIndex();
    else this.#scanPage();
  }

  /** Compares everything. */
  check(): void {
    this.#buildIndex();
    this.#sweep();
    expect(this.#store.size).to.deep.equal(this.#model.size(({ length }) => length));
    const live = this.#model.live(this.#nowMs);
    const found = new Map([...this.#store.entries(this.#nowMs)].map(([key, value]) => [key.toString('latin1'), value]));
    expect(found.size).to.equal(live.size);
    for (const [key, held] of live) expectSame(found.get(key), held);
    for (const key of this.#model.keys) {
      this.#look(key);
      const copies = this.#store.copies(Buffer.from(key, 'latin1')).sort().join();
      expectQuickly(copies, this.#model.copies(key).sort().join());
    }
    const keys = [...live.keys()].sort();
    const keysOnly = this.below(2) === 0;
    const entries = scanAll(this.#arena, this.#nowMs, { keysOnly });
    expectSameKeys(entries, keys);
    for (const [i, [, value]] of entries.entries()) {
      const held = live.get(keys[i]!)!;
      expectSame(value, keysOnly ? { ...held, value: '' } : held);
    }
    this.#checkChanges();
    const { liveBytes, deadBytes } = this.#arena.memory;
    if (liveBytes > 0) this.#deadPartMax = Math.max(this.#deadPartMax, deadBytes / (liveBytes + deadBytes));
  }

  /** Keys of which any copy is new, with a value or without. */
  #checkChanges(): void {
    const since = this.#offset - this.below(this.#keys);
    const positions: number[] = [];
    for (const partition of [0, 1, 2, 31, 32, 70_000]) positions[partition] = since;
    const isNew = (copy: string) => Number(copy.split(':')[1]) >= since;
    const expected = [...this.#model.keys].filter((key) => this.#model.copies(key).some(isNew)).sort();
    const found: KeyState[] = [];
    let after: Buffer | undefined;
    do {
      const page = this.#arena.changes({ after, limit: 100 }, positions, this.#nowMs);
      found.push(...page.entries);
      after = page.after;
    } while (after !== undefined);
    expectSameKeys(
      found.map(({ key, record }) => [key, record]),
      expected,
    );
    for (const { key, record, gone } of found) {
      const held = this.#model.look(key.toString('latin1'), this.#nowMs);
      expectQuickly(gone === undefined, held !== 'absent');
      if (gone === undefined) expectSame(record, held as SeenValue);
    }
  }

  clear(): void {
    this.#store.clear();
    this.#model.clear();
    const { tableBytes: _, ...rest } = this.#arena.memory;
    expect(rest).to.deep.equal({ liveBytes: 0, deadBytes: 0, unusedBytes: 0, indexBytes: 0 });
  }

  /** A scan in some forty pages or fewer, of everything or of a part. */
  scanSomewhere(writesPerPage: number): void {
    const limit = 1 + Math.ceil(this.#keys / 40);
    const bound = () => (this.below(3) === 0 ? Buffer.from(this.#anyKey(), 'latin1') : undefined);
    const prefix = this.below(4) === 0 ? Buffer.from(this.#anyKey(), 'latin1').subarray(0, 1) : undefined;
    this.scanWhileWriting({ prefix, from: bound(), to: bound(), limit }, writesPerPage);
  }

  /** Reads a range page by page while keys come and go, and compares each page with what there was at that moment. */
  scanWhileWriting(range: Omit<KeyRange, 'after'>, writesPerPage: number): void {
    this.#buildIndex();
    const steady = new Set(this.#inRange(range).map(([key]) => key));
    const seen = new Set<string>();
    let after: Buffer | undefined;
    do {
      const page = this.#arena.scan({ ...range, after }, this.#nowMs);
      const expected = this.#inRange({ ...range, after }).slice(0, range.limit);
      expectSameKeys(
        page.entries,
        expected.map(([key]) => key),
      );
      for (const [i, [key, value]] of page.entries.entries()) {
        expectSame(value, expected[i]![1]);
        expect(seen.has(key.toString('latin1'))).to.equal(false);
        seen.add(key.toString('latin1'));
      }
      after = page.after;
      for (let i = 0; i < writesPerPage; i += 1) this.step();
      for (const key of steady) if (!this.#isLive(key)) steady.delete(key);
    } while (after !== undefined);
    expect([...steady].filter((key) => !seen.has(key))).to.deep.equal([]);
  }

  #buildIndex(): void {
    while (!this.#arena.buildIndex());
    this.#isBuilding = false;
  }

  /** In pieces. The first round may have begun earlier. */
  #sweep(): void {
    for (let rounds = 0; rounds < 2; ) if (this.#store.sweep(this.#nowMs, 1 + this.below(5_000))) rounds += 1;
    // Nothing goes while the index is built.
    if (!this.#isBuilding) this.#model.sweep(this.#nowMs);
  }

  #put(): void {
    const key = this.#anyKey();
    const size = this.below(100) === 0 ? this.below(1_800) : this.below(60);
    const value = Buffer.alloc(size, this.below(256));
    const meta = {
      partition: [0, 0, 1, 31, 32, 70_000][this.below(6)]!,
      offset: this.#nextOffset(),
      timestampMs: [-1, 0, 1_760_000_000_000, 2 ** 48 - 1, 2 ** 48, 2 ** 53][this.below(6)]!,
      expiresAtMs: this.below(4) === 0 ? this.#nowMs + this.below(1_000) : undefined,
      contentType: this.below(8) === 0 ? ['', 'text/plain', 'a'.repeat(200)][this.below(3)] : undefined,
    };
    expectQuickly(this.#store.put(Buffer.from(key, 'latin1'), value, meta), true);
    this.#model.put(key, value.toString('latin1'), meta);
  }

  #delete(): void {
    const key = this.#anyKey();
    const meta = {
      partition: this.below(3),
      offset: this.#nextOffset(),
      timestampMs: this.below(2) * 1_760_000_000_000,
    };
    const { partition, offset, timestampMs } = meta;
    expectQuickly(this.#store.delete(Buffer.from(key, 'latin1'), partition, offset, this.#nowMs, timestampMs), true);
    this.#model.delete(key, meta, this.#nowMs);
  }

  /** A record that is no newer than what its partition has changes nothing. */
  #late(): void {
    const key = this.#anyKey();
    const held = this.#model.look(key, this.#nowMs);
    if (held === undefined || held === 'absent') return;
    const { partition, offset } = held;
    const late = { partition, offset: offset - this.below(2), timestampMs: 5 };
    expectQuickly(this.#store.put(Buffer.from(key, 'latin1'), Buffer.from('late'), late), false);
  }

  #look(key: string): void {
    const found = this.#store.look(Buffer.from(key, 'latin1'), this.#nowMs);
    const held = this.#model.look(key, this.#nowMs);
    if (held === undefined || held === 'absent') expectQuickly(found, held);
    else expectSame(found, held);
  }

  #scanPage(): void {
    if (!this.#arena.isOrdered || this.below(40) !== 0) return;
    const bound = () => (this.below(2) === 0 ? undefined : Buffer.from(this.#anyKey(), 'latin1'));
    const prefix = bound()?.subarray(0, this.below(4));
    const range = { prefix, from: bound(), to: bound(), after: bound(), limit: 1 + this.below(20) };
    const { entries, after } = this.#arena.scan(range, this.#nowMs);
    const expected = this.#inRange(range);
    const page = expected.slice(0, range.limit);
    expectSameKeys(
      entries,
      page.map(([key]) => key),
    );
    for (const [i, [, value]] of entries.entries()) expectSame(value, page[i]![1]);
    if (after === undefined) expect(expected.length).to.be.below(range.limit);
    else expect(after.toString('latin1')).to.equal(page.at(-1)?.[0]);
  }

  #inRange({ prefix, from, to, after }: Omit<KeyRange, 'limit'>): [key: string, held: SeenValue][] {
    const [first, end, last] = [from, to, after].map((bound) => bound?.toString('latin1'));
    const start = prefix?.toString('latin1') ?? '';
    return [...this.#model.keys]
      .filter((key) => key.startsWith(start) && (first === undefined || key >= first))
      .filter((key) => (end === undefined || key < end) && (last === undefined || key > last))
      .filter((key) => this.#isLive(key))
      .sort()
      .map((key) => [key, this.#model.look(key, this.#nowMs) as SeenValue]);
  }

  #isLive(key: string): boolean {
    const held = this.#model.look(key, this.#nowMs);
    return held !== undefined && held !== 'absent';
  }

  /** Keys of several lengths, many of which begin alike, with bytes of every kind. */
  #anyKey(): string {
    const number = this.below(this.#keys);
    switch (number % 4) {
      case 0:
        return `key-${String(number).padStart(8, '0')}`;
      case 1:
        return String.fromCharCode(number & 0xff, (number >>> 8) & 0xff, number & 0x0f);
      case 2:
        return `${'long '.repeat(number % 40)}${number}`;
      default:
        return '\0'.repeat(number % 7) + number.toString(36);
    }
  }

  #nextOffset(): number {
    this.#offset += this.below(1_000_000) === 0 ? 2 ** 36 : 1 + this.below(3);
    return this.#offset;
  }
}

/** Millions of chai's comparisons would take most of the time. */
function expectQuickly(actual: unknown, expected: unknown): void {
  if (actual !== expected) expect(actual).to.equal(expected);
}

/** In one piece: deep comparison of long arrays would take most of the time. */
function expectSameKeys(entries: ScanPage['entries'], keys: readonly string[]): void {
  expect(entries.map(([key]) => key.toString('latin1')).join('\n')).to.equal(keys.join('\n'));
}

function expectSame(found: StoredValue | 'absent' | undefined, held: SeenValue): void {
  if (found === undefined || found === 'absent') {
    expect(found).to.deep.equal(held);
    return;
  }
  // Compared by hand, for the same reason.
  if (
    found.latin1 !== held.value ||
    found.partition !== held.partition ||
    found.offset !== held.offset ||
    found.timestampMs !== held.timestampMs ||
    found.expiresAtMs !== held.expiresAtMs ||
    found.contentType !== held.contentType
  ) {
    expect({ ...found }).to.deep.equal(held);
    throw new Error('what is found differs from what is held');
  }
}

describe('arena store against a Map', () => {
  for (const tried of cases) {
    it(`${tried.name}: holds and scans the same after any steps, compaction, growth and sweeps among them`, function () {
      const steps = Math.floor(stepsOfAll * tried.part);
      this.timeout(Math.max(600_000, steps));
      const trial = new Trial(tried, testSeed);
      const checks = 12;
      for (let round = 1; round <= checks; round += 1) {
        const roundEnd = (steps / checks) * round;
        while (trial.steps < roundEnd - steps / checks / 2) trial.step();
        // The other half of the steps between the pages of scans.
        while (trial.steps < roundEnd) trial.scanSomewhere(tried.keys / 10);
        trial.check();
        if (round === checks / 2) trial.clear();
      }
      // Compaction falls behind only by what is in chunks that are not full, and by one that it is at.
      if (tried.sizes.chunkBytes < 100_000) expect(trial.deadPartMax).to.be.below(0.3);
    });
  }
});

describe('scan of an arena store, while keys come and go', () => {
  const tried: Case = { name: '', keys: 1_500, hash: seeded, ...sized(2_048, 16, 8), part: 0 };

  for (const seed of [1, 2, 3]) {
    it(`shows in each page what there is at the moment, and every lasting key once (seed ${seed})`, () => {
      const trial = new Trial(tried, seed);
      for (let i = 0; i < 20_000; i += 1) trial.step();
      trial.scanWhileWriting({ limit: 7 }, 40);
      trial.scanWhileWriting({ prefix: Buffer.from('key-0000'), limit: 3 }, 30);
      trial.scanWhileWriting({ from: Buffer.from('key-'), to: Buffer.from('long '), limit: 1 }, 10);
      trial.scanWhileWriting({ prefix: Buffer.from([0, 0]), to: Buffer.from([0, 0, 0x61]), limit: 5 }, 100);
      trial.check();
    });
  }
});
