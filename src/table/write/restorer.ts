import type { HeaderList, Log, RecordSlices } from '../../kafka/log.ts';
import { BitacoraError, hasCode, rootMessage } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import { type Copy, rankMs } from '../../store/copies.ts';
import type { KeyCopy } from '../../store/store.ts';
import type { KeyIndex } from '../index/key-index.ts';
import { ranked, type Spelled } from '../index/spelled.ts';
import { readEnding } from '../protocol/ending.ts';
import { type Operation, type Outcome, type Version, versionOf } from '../protocol/operation.ts';
import { type KeyRecord, keptHeaders, recordAt, withBytes } from '../protocol/records.ts';
import { cannotRestore, type Overrun } from '../replica/overruns.ts';
import type { WriteParts } from './parts.ts';
import type { Router } from './router.ts';

export interface RestorerOptions extends WriteParts, Pick<Router, 'isInCharge'> {
  /** Returns the index of the keys' spellings, or undefined if keys are plain bytes. */
  readonly keyIndex: () => Pick<KeyIndex, 'working' | 'respelledAs' | 'fewSpellings'> | undefined;
  /** Runs the operation at this node, which takes the partition over if it has to. */
  readonly runHere: (operation: Operation<undefined>, partition: number) => Promise<Outcome>;
}

type WholeRecord = KeyRecord & { readonly headers: HeaderList };

/** Other nodes wait this long before they restore a record themselves. The node in charge may run an earlier release, or be unable to write. */
const othersWaitMs = 5_000;
const retryMsMax = 60_000;
/** The most restores that run at once. Each holds one value in memory. */
const restoresMax = 16;
const examinedMax = 10_000;

/** Restores overruns: records of other producers that the tombstone of an expired value has overwritten by mistake. See docs/adr/0040-expiry.md. */
export class Restorer {
  readonly #options: RestorerOptions;
  /** When this node first looked at each overrun, and when it may try next. `dueMs` is infinite during a try. */
  readonly #tries = new WeakMap<Overrun, { readonly sinceMs: number; dueMs: number }>();
  /** The overruns that are due for a restore, oldest last. */
  #waiting: Overrun[] = [];
  #running = 0;
  /** The versions of the hidden values whose tombstones were fetched, or are being fetched. */
  readonly #examined = new Set<string>();
  #examining = 0;

  constructor(options: RestorerOptions) {
    this.#options = options;
  }

  /** Begins the restores that are due. Each failed one is tried again at a later call. */
  restore(open: readonly Overrun[]): void {
    const { isInCharge, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const isDue = (overrun: Overrun): boolean => {
      const { sinceMs, dueMs } = getOrAdd(this.#tries, overrun, () => ({ sinceMs: nowMs, dueMs: nowMs }));
      return dueMs <= nowMs && (nowMs - sinceMs >= othersWaitMs || isInCharge(overrun.key, overrun.partition));
    };
    this.#waiting = open.filter(isDue).reverse();
    while (this.#running < restoresMax && this.#waiting.length > 0) void this.#work();
  }

  /**
   * Checks whether the key's expiry tombstone wrongly hides a value under another spelling, and if so adds an overrun. The sweep calls it, because the
   * node cannot tell that while it applies the tombstone.
   */
  readonly ended = (key: Buffer): void => {
    const index = this.#options.keyIndex();
    if (index === undefined || index.working !== undefined || this.#examining >= restoresMax) return;
    const [first, ...others] = index.fewSpellings(key) ?? [];
    const [hidden] = ranked(others);
    if (!hidden?.copy.isLive || !first!.key.equals(key) || this.#examined.has(versionOf(hidden.copy))) return;
    if (this.#examined.size >= examinedMax) this.#examined.clear();
    this.#examined.add(versionOf(hidden.copy));
    this.#examining += 1;
    this.#examine(first!, hidden)
      // The next sweep finds the value again.
      .catch(() => this.#examined.delete(versionOf(hidden.copy)))
      .finally(() => (this.#examining -= 1));
  };

  async #examine(tombstone: Spelled, { key, copy }: Spelled): Promise<void> {
    const { overruns } = this.#options.replica;
    if (!(await this.#hidesByMistake(tombstone, copy))) return;
    overruns.add({ key, partition: copy.partition, offset: copy.offset, by: copy.offset });
    overruns.review();
  }

  /**
   * Returns whether a tombstone wrongly hides the record `hidden`, which has another spelling. That is so if the tombstone is from an expiry, and all
   * records that it replaced are older than `hidden`.
   */
  async #hidesByMistake({ key, copy: tombstone }: Spelled, hidden: Omit<Copy, 'isTombstone'>): Promise<boolean> {
    const { log, replica } = this.#options;
    const ending = await readAt(log, tombstone, (slices, i) => {
      const headers = slices.headers?.get(i);
      return headers && readEnding(headers, replica.topic?.topicId, slices);
    });
    if (ending === undefined) return false;
    // Between partitions the time decides, and the tombstone is dated just after the record that it names.
    const isNewer =
      ending.ended.partition === hidden.partition
        ? hidden.offset > ending.ended.offset
        : rankMs(hidden.timestampMs) >= tombstone.timestampMs;
    const from = Math.max(ending.readTo, hidden.partition === tombstone.partition ? hidden.offset + 1 : 0);
    return isNewer && (await lacksKey(log, key, from, tombstone));
  }

  async #work(): Promise<void> {
    const { replica, clock, logger } = this.#options;
    this.#running += 1;
    for (let overrun = this.#waiting.pop(); overrun !== undefined; overrun = this.#waiting.pop()) {
      const tries = this.#tries.get(overrun)!;
      tries.dueMs = Number.POSITIVE_INFINITY;
      try {
        await this.#restore(overrun);
        replica.overruns.forget(overrun);
      } catch (error) {
        const nowMs = clock.monotonicMs();
        tries.dueMs = nowMs + Math.min(retryMsMax, nowMs - tries.sinceMs);
        logger[nowMs - tries.sinceMs < retryMsMax ? 'debug' : 'warn'](
          `could not restore offset ${overrun.offset} of partition ${overrun.partition}, which an expiry has overwritten, and will try again: ${rootMessage(error)}`,
        );
        if (!hasCode(error, 'value_too_large')) continue;
        logger.warn(cannotRestore(overrun, 'the copy would be larger than max.message.bytes of the topic'));
        replica.overruns.forget(overrun);
      }
    }
    this.#running -= 1;
  }

  /** Resolves when nothing is left to do about the overrun. */
  async #restore(overrun: Overrun): Promise<void> {
    const { log, store, replica, homes, keyIndex, runHere, logger } = this.#options;
    const { key, partition, offset } = overrun;
    await keyIndex()?.working;
    const home = homes.of(key, replica.partitions!);
    if (!this.#isWanted(overrun, home, store.copies(key, 0)[0])) return;
    // The record is fetched, because the store keeps no headers. Also, only Kafka can show that compaction has not removed a later
    // record that this node never read.
    const [record, headers] = await Promise.all([
      readAt(log, overrun, recordAt),
      log.headersAt(partition, offset, key),
    ]);
    if (!record?.key.equals(key) || headers === undefined) {
      if (replica.overruns.isOpen(overrun)) logger.warn(cannotRestore(overrun, 'Kafka has removed it'));
      return;
    }
    const tombstones = this.#laterSpellings(overrun);
    for (const each of tombstones) if (!(await this.#hidesByMistake(each, record))) return;
    const mistaken = new Set(tombstones.map(({ copy }) => versionOf(copy)));
    const { records } = await runHere(this.#operation(overrun, home, { ...record, headers }, mistaken), home);
    if (records.length > 0)
      logger.info(`restored offset ${offset} of partition ${partition}, which an expiry had overwritten`);
  }

  /**
   * Returns the operation that writes the overrun record again. It is never forwarded, because it skips the checks that clients' writes have to pass.
   * `mistaken` has the versions of the tombstones under other spellings that the restore may hide.
   */
  #operation(overrun: Overrun, home: number, record: WholeRecord, mistaken: Set<string>): Operation<undefined> {
    const { key, value, expiresAtMs, contentType, headers } = record;
    const kept = keptHeaders(headers, this.#options);
    return {
      name: 'restore',
      keys: () => ({ reads: [], writes: [key] }),
      accepts: () => false,
      run: (transaction) => {
        const last = transaction.last(key);
        if (!this.#isWanted(overrun, home, last)) return;
        // A new tombstone has appeared under another spelling. The next try examines it.
        if (this.#laterSpellings(overrun).some(({ copy }) => !mistaken.has(versionOf(copy))))
          throw new BitacoraError('condition_failed', 'Another spelling of the key has just expired.');
        // The restored record keeps its original time where it can, so that it hides nothing in other partitions that it did not hide before.
        const toBeatMs = home === overrun.partition ? 0 : rankMs(last!.timestampMs) + 1;
        const restoredAsOfMs = Math.max(rankMs(record.timestampMs), toBeatMs);
        // The restore can itself overrun a record, so it is preceded by a tombstone whose header lets nodes detect that.
        transaction.write({ key, value: null, expiresAtMs: transaction.nowMs, ends: last, restoredAsOfMs });
        transaction.write({ key, value, expiresAtMs, contentType, headers: kept, restoredAsOfMs });
      },
    };
  }

  /** Whether the restore is still needed and would overwrite no later write that is in memory. `last` is the winning copy of the key in this spelling. */
  #isWanted(overrun: Overrun, home: number, last: KeyCopy | undefined): boolean {
    const { store, replica } = this.#options;
    const { partition, by } = overrun;
    if (last === undefined || !replica.overruns.isOpen(overrun)) return false;
    // If the winning copy is in another partition, the restore is safe only if it goes to the overrun's own partition. It then keeps its original time, so
    // that copy keeps its rank.
    if (last.partition === partition ? last.offset > by : home !== partition) return false;
    return this.#laterSpellings(overrun).every(
      ({ key, copy }) => copy.isTombstone && store.state(key, 0)?.gone === 'expired',
    );
  }

  /** The other spellings of the key that have a later record in the same partition. */
  #laterSpellings({ key, partition, offset }: Overrun): Spelled[] {
    const spellings = this.#options.keyIndex()?.respelledAs(key) ?? [];
    return spellings.filter(
      ({ key: other, copy }) => copy.partition === partition && copy.offset > offset && !other.equals(key),
    );
  }
}

/** Whether Kafka shows that the key has no record from the offset `from` up to, but not including, the given one. */
async function lacksKey(log: Log, key: Buffer, from: number, { partition, offset: to }: Version): Promise<boolean> {
  let isFound = false;
  const onRecords = async (slices: RecordSlices): Promise<void> => {
    isFound ||= withBytes(slices, key).some((i) => slices.offsets[i]! >= from && slices.offsets[i]! < to);
  };
  for (let next = from; next < to && !isFound; ) {
    const stretch = await log.readStretch({ partition, from: next, to, onRecords });
    if (stretch === undefined) return false;
    next = stretch.next;
  }
  return !isFound;
}

/** Fetches one record from Kafka, and returns the result of `take` for it. Returns undefined if Kafka no longer has the record. */
async function readAt<T>(
  log: Log,
  { partition, offset }: Version,
  take: (slices: RecordSlices, i: number) => T,
): Promise<T | undefined> {
  let taken: T | undefined;
  const onRecords = async (slices: RecordSlices): Promise<void> => {
    const i = slices.offsets.subarray(0, slices.count).indexOf(offset);
    if (i >= 0) taken = take(slices, i);
  };
  await log.readStretch({ partition, from: offset, to: offset + 1, onRecords });
  return taken;
}
