import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { documentOf } from '../../../../src/formats/json/bytes.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { uint32Text } from '../../../../src/store/sorted-texts.ts';
import { FieldIndexes } from '../../../../src/table/index/field-indexes.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { RandomQueries } from '../../../support/generators/random-queries.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { until } from '../../../support/until.ts';

const steps = 3_000;
const keyCount = 150;
const retentionMs = 200;
const sizes = { chunkBytes: 16_384, segmentSlots: 16, leafIds: 8 };

/** Changes a store in every way that there is, also while its indexes are being built. */
class Trial {
  readonly #random: Random;
  readonly #make: RandomQueries;
  readonly #store = new ArenaStore({ tombstoneRetentionMs: retentionMs, ordered: true, hash: keyHash([1, 2]), sizes });
  readonly #plain = new PlainStore(this.#store);
  readonly #indexes: FieldIndexes;
  readonly #ends = [0, 0, 0];
  /** As a running query gets them. */
  readonly #changed = new Set<number>();
  #checked: string[] = [];
  #nowMs = 1_000;
  readonly seen = { entries: 0, splitKeys: 0, halfBuilt: 0, backlogs: 0 };

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#make = new RandomQueries(this.#random);
    // Each look at the clock may end a turn of the build, and send further changes to the backlog.
    let ms = 0;
    const monotonicMs = () => (ms += this.#random.pick([0, 6, 6]));
    const clock = { nowMs: () => this.#nowMs, monotonicMs, after: systemClock.after };
    this.#indexes = new FieldIndexes({ rows: this.#store.rows!, format: plain.value, clock, logger: silentLogger });
    this.#indexes.track(this.#changed);
    this.#setIndexes();
    this.#begin();
  }

  async step(): Promise<void> {
    const random = this.#random;
    const store = this.#store;
    const choice = random.below(1_000);
    this.#nowMs += 1;
    if (choice < 880) this.#write(choice < 150);
    else if (choice < 930) store.sweep(this.#nowMs, random.pick([5, 500]));
    else if (choice < 950) await nextTurn();
    else if (choice < 960) await until(() => this.#indexes.backlog.size === 0, { pause: nextTurn });
    else if (choice < 985) this.#check();
    else if (choice < 994) this.#setIndexes();
    else if (choice < 999) {
      const starts = this.#ends.map((end) => end - random.below(150));
      for (const _ of store.dropBefore(starts, () => {})) if (random.below(4) === 0) this.#write(false);
    } else {
      store.clear();
      this.#checked = [];
      for (let i = 0; i < keyCount; i += 1) this.#write(false);
      this.#begin();
    }
  }

  stop(): void {
    this.#indexes.stop();
  }

  #begin(): void {
    while (!this.#store.buildIndex());
    this.#indexes.begin();
  }

  #setIndexes(): void {
    const lists = [['a'], ...this.#make.some(1, 3, () => this.#make.paths(2))];
    this.#indexes.set([...new Map(lists.map((fields) => [fields.join(), fields])).values()]);
  }

  #write(isDelete: boolean): void {
    const random = this.#random;
    const key = Buffer.from(`k${random.below(keyCount)}`);
    const partition = random.pick([0, 0, 0, 1, 2]);
    const offset = this.#ends[partition]!++;
    const timestampMs = this.#nowMs - random.below(300);
    if (isDelete) return void this.#plain.delete(key, partition, offset, this.#nowMs, timestampMs);
    const json = this.#make.json(this.#make.document(1).set('filler', 'x'.repeat(random.below(1_000))));
    const value = Buffer.from(random.below(20) === 0 ? 'text' : json);
    const expiresAtMs = random.below(5) === 0 ? this.#nowMs + random.below(100) : undefined;
    this.#plain.put(key, value, { partition, offset, timestampMs, expiresAtMs });
  }

  #check(): void {
    const rows = this.#store.rows!;
    const found = Array.from({ length: rows.idEnd }, (_, id) => {
      const entry = rows.valueOf(id);
      return entry && { key: entry.keyText, text: entry.copy().value.toString() };
    });
    const stored = [...this.#store.entries(0)].map(([key, { value }]) => `${key}=${value}`);
    const byId = found.map((row) => (row === undefined ? '' : `${row.key}=${row.text}`));
    expect(byId.filter(Boolean).sort(), 'rows').to.deep.equal(stored.sort());
    for (let id = 0; id < Math.max(byId.length, this.#checked.length); id += 1) {
      if ((byId[id] ?? '') !== (this.#checked[id] ?? '')) {
        expect(this.#changed.has(id), `change of ${id}`).to.equal(true);
      }
    }
    this.#checked = byId;
    this.#changed.clear();
    const waiting = new Set([...this.#indexes.backlog.ids].map(uint32Text));
    const isDue = (entry: string) => !waiting.has(entry.slice(-4));
    this.seen.backlogs += waiting.size;
    for (const index of this.#indexes.all) {
      const fresh = found.flatMap((row, id) =>
        row === undefined || row.text === 'text' || id >= index.builtTo
          ? []
          : index.entriesOf(documentOf(row.text)).map((entry) => entry + uint32Text(id)),
      );
      const isInserted = (entry: string) => index.isBuilt || entry.slice(-4) < uint32Text(index.builtTo);
      expect([...index.texts.from('')].filter(isDue).filter(isInserted), `index on ${index.name}`).to.deep.equal(
        [...new Set(fresh)].filter(isDue).sort(),
      );
      this.seen.entries += fresh.length;
      if (index.sortedTo > 0 && !index.isBuilt) this.seen.halfBuilt += 1;
    }
    this.seen.splitKeys += this.#store.size.splitKeys;
  }
}

describe('indexes on fields', () => {
  for (let seed = 1; seed <= testCount(10); seed += 1) {
    it(`equal a fresh build through several partitions, sweeps, retention and clearing, with seed ${seed}`, async () => {
      const trial = new Trial(seed);
      for (let step = 0; step < steps; step += 1) await trial.step();
      trial.stop();
      for (const [name, count] of Object.entries(trial.seen)) expect(count, name).to.be.above(0);
    });
  }
});
