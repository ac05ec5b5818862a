import type { HeaderList, Log, RecordSlices } from '../../kafka/log.ts';
import { readStretch } from '../../kafka/read/partition-reader.ts';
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

/**
 * An overrun is normally restored by the node that is first in line to own the key's partition. Any other node waits
 * this long before it restores the overrun itself. The first node might never do so, because it cannot write.
 */
const othersWaitMs = 5_000;
const retryMsMax = 60_000;
/** The most restores that run at once. Each holds one value in memory. */
const restoresMax = 16;
const examinedMax = 10_000;

/**
 * Restores overruns: records of other producers that the tombstone of an expired value has overwritten by mistake. See
 * docs/adr/0040-expiry.md.
 */
export class Restorer {
  readonly #options: RestorerOptions;
  /** When this node first looked at each overrun, and when it may try next. `dueMs` is infinite during a try. */
  readonly #tries = new WeakMap<Overrun, { readonly sinceMs: number; dueMs: number }>();
  /** The overruns that are due for a restore, oldest last. */
  #waiting: Overrun[] = [];
  #running = 0;
  /**
   * When a key expires, its tombstone can wrongly hide a newer value that is stored under another spelling. Checking a
   * hidden value for that mistake takes a fetch from Kafka. This set has the versions of the values whose check has
   * begun, so that later sweeps of the store do not repeat it.
   */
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
   * Checks whether the tombstone of an expired key wrongly hides a value that is stored under another spelling of the
   * key. If so, it schedules that value for a restore. The store's periodic sweep calls it, because the node cannot
   * tell this while it applies the tombstone.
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
      // If the check fails, forget that it was made, so that the next sweep repeats it.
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
   * Whether a tombstone wrongly hides `hidden`, a record of the same key under another spelling. An expiry should
   * delete only the expired value, not a later write. The result is true if all of these hold:
   * - The tombstone was written for an expiry.
   * - `hidden` is newer than the value that expired.
   * - The tombstone has not overwritten a record that is newer than `hidden`. Such a record would be the one to
   *   restore.
   */
  async #hidesByMistake({ key, copy: tombstone }: Spelled, hidden: Omit<Copy, 'isTombstone'>): Promise<boolean> {
    const { log, replica } = this.#options;
    const ending = await readAt(log, tombstone, (slices, i) => {
      const headers = slices.headers?.get(i);
      return headers && readEnding(headers, replica.topic?.topicId, slices);
    });
    if (ending === undefined) return false;
    // Check that the hidden record is newer than the value that expired. In the same partition, compare their offsets.
    // Across partitions, compare times. The expired value's time is unknown here, so use that of its tombstone, which
    // is dated just after it.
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
    // Fetch the record from Kafka, because the store keeps no headers. Finding it there also shows that it was not
    // compacted away in favor of a later record that this node never read.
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
    if (records.length > 0) {
      logger.info(`restored offset ${offset} of partition ${partition}, which an expiry had overwritten`);
    }
  }

  /**
   * Returns the operation that writes the overwritten record again. The operation skips the checks on clients' writes,
   * so no node accepts it from a peer, and it must run at this node. `mistaken` has the versions of expiry tombstones
   * that hide the record by mistake from under other spellings of the key. The restore may override those tombstones.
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
        // Before this restore was queued, the later tombstones under the key's other spellings were examined. All came
        // from expiries that hid the overrun by mistake, and they are in `mistaken`. Fail if a further tombstone has
        // arrived in the meantime, because it may be a valid deletion. The next attempt examines it.
        if (this.#laterSpellings(overrun).some(({ copy }) => !mistaken.has(versionOf(copy)))) {
          throw new BitacoraError('condition_failed', 'Another spelling of the key has just expired.');
        }
        // Among a key's copies in different partitions, the latest timestamp wins. If the record goes back into its
        // original partition, keep its time, so that it beats no copy that it did not beat before. If it goes into
        // another partition, date it late enough to beat the key's current copy.
        const toBeatMs = home === overrun.partition ? 0 : rankMs(last!.timestampMs) + 1;
        const restoredAsOfMs = Math.max(rankMs(record.timestampMs), toBeatMs);
        // Another producer may write this key just before the restored value lands, and would then be overwritten in
        // turn. Nodes detect such a loss only from the header `bitacora-ends` on the tombstone of an expiry, which says
        // how far the owner had read. So write such a tombstone just before the value, although nothing has expired.
        transaction.write({ key, value: null, expiresAtMs: transaction.nowMs, ends: last, restoredAsOfMs });
        transaction.write({ key, value, expiresAtMs, contentType, headers: kept, restoredAsOfMs });
      },
    };
  }

  /**
   * Whether the restore is still needed, and would not overwrite a later write that this node has applied. `last` is
   * the copy that currently counts for the key's exact bytes.
   */
  #isWanted(overrun: Overrun, home: number, last: KeyCopy | undefined): boolean {
    const { store, replica } = this.#options;
    const { partition, by } = overrun;
    if (last === undefined || !replica.overruns.isOpen(overrun)) return false;
    // Give up if the restore could override a later write. `last` is the key's winning copy.
    // - If `last` is in the overrun's partition, give up if it came after the record that overwrote the overrun (at the
    //   offset `by`).
    // - If `last` is in another partition, give up unless the restore goes back into the overrun's partition. There the
    //   record keeps its original time, and loses to a later write. In any other partition it would get a time that
    //   beats `last`.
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
  const onRecords = (slices: RecordSlices): void => {
    isFound ||= withBytes(slices, key).some((i) => slices.offsets[i]! >= from && slices.offsets[i]! < to);
  };
  for (let next = from; next < to && !isFound; ) {
    const stretch = await readStretch(log, { partition, from: next, to }, onRecords);
    if (stretch === undefined) return false;
    next = stretch.next;
  }
  return !isFound;
}

/**
 * Fetches one record from Kafka, and returns the result of `take` for it. Returns undefined if Kafka no longer has the
 * record.
 */
async function readAt<T>(
  log: Log,
  { partition, offset }: Version,
  take: (slices: RecordSlices, i: number) => T,
): Promise<T | undefined> {
  let taken: T | undefined;
  const onRecords = (slices: RecordSlices): void => {
    const i = slices.offsets.subarray(0, slices.count).indexOf(offset);
    if (i >= 0) taken = take(slices, i);
  };
  await readStretch(log, { partition, from: offset, to: offset + 1 }, onRecords);
  return taken;
}
