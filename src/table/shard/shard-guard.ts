import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { beats, type Copy } from '../../store/copies.ts';
import type { DeadCopy, DropGuard, KeyCopy } from '../../store/store.ts';
import { timed } from '../consistency.ts';
import type { Keys } from '../keys/keys.ts';
import { versionOf } from '../protocol/operation.ts';
import type { Holders } from '../read/holders.ts';
import type { ReplicaParts } from '../replica/replica.ts';

export interface ShardGuardParts extends Pick<ReplicaParts, 'replica' | 'clock' | 'readTimeoutMs'> {
  readonly holders: Holders;
  readonly keys: Keys;
}

const keysPerQuestion = 500;
/**
 * Limits the memory for the tombstones and expired values that the store's sweep wants to drop, and that wait here for
 * a check with other nodes. Beyond the limit, `offer` ignores them, and the next sweep offers them again.
 */
const offeredBytesMax = 8 * 1024 * 1024;
/** The approximate memory that a tombstone or expired value takes while it waits here, besides its key. */
const copyBytes = 250;
const hidingMax = 100_000;
const askAgainMs = 60_000;
/**
 * How long this node keeps tombstones and expired values while other nodes do not answer whether dropping them is safe.
 * Dropping one could bring back an older value of the key in another node's partition. After this time, the node drops
 * them anyway, provided that each key has one spelling and can only be in its home. No older value is expected
 * elsewhere then.
 */
const unansweredMsMax = 3_600_000;

/**
 * Keeps a tombstone or an expired value in memory while it hides a value at another node. See
 * docs/adr/0019-tables-larger-than-one-node.md.
 */
export class ShardGuard implements DropGuard {
  readonly #parts: ShardGuardParts;
  /**
   * The versions of the tombstones and expired values that the store has asked permission to drop. A version is added
   * when the store asks. It is removed when the store collects the permission with `take`, or when the permission is
   * denied.
   */
  #offered = new Set<string>();
  #offeredBytes = 0;
  #waiting: DeadCopy[] = [];
  #allowed: DeadCopy[] = [];
  /**
   * The versions of the tombstones and expired values that must stay, because they hide a value at another node. They
   * are remembered so that other nodes are not asked again in every sweep.
   */
  readonly #hiding = new Set<string>();
  #hidingSinceMs = 0;
  #unansweredSinceMs: number | undefined;
  #isAsking = false;

  constructor(parts: ShardGuardParts) {
    this.#parts = parts;
  }

  offer(entry: Copy & { copyKey(): Buffer }): void {
    const name = versionOf(entry);
    if (this.#offeredBytes >= offeredBytesMax || this.#offered.has(name) || this.#hiding.has(name)) return;
    this.#offered.add(name);
    const { partition, offset, timestampMs, isTombstone, isLeftOut } = entry;
    const key = entry.copyKey();
    this.#offeredBytes += copyBytes + key.length;
    this.#waiting.push({ key, partition, offset, timestampMs, isTombstone, isLeftOut });
    if (!this.#isAsking) void this.#askAll();
  }

  take(count: number): readonly DeadCopy[] {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - this.#hidingSinceMs >= askAgainMs) {
      this.#hiding.clear();
      this.#hidingSinceMs = nowMs;
    }
    const copies = this.#allowed.splice(0, count);
    for (const copy of copies) this.#release(copy);
    return copies;
  }

  cleared(): void {
    this.#offered = new Set();
    this.#offeredBytes = 0;
    this.#waiting = [];
    this.#allowed = [];
    this.#hiding.clear();
  }

  #release(copy: DeadCopy): void {
    this.#offered.delete(versionOf(copy));
    this.#offeredBytes -= copyBytes + copy.key.length;
  }

  /** Asks the other nodes which of the waiting tombstones and expired values may be dropped. Never rejects. */
  async #askAll(): Promise<void> {
    this.#isAsking = true;
    // Wait for the next turn first, because the store calls `offer` in the middle of its sweep and must not be read
    // then.
    for (await nextTurn(); this.#waiting.length > 0; await nextTurn()) {
      const offered = this.#offered;
      const copies = this.#waiting.splice(0, keysPerQuestion);
      const hides = await this.#whichHide(copies).catch(() => undefined);
      if (offered !== this.#offered) continue;
      if (hides === undefined) {
        this.#unanswered([...copies, ...this.#waiting.splice(0)]);
        continue;
      }
      this.#unansweredSinceMs = undefined;
      for (const [i, copy] of copies.entries()) {
        if (!hides[i]) this.#allowed.push(copy);
        else this.#release(copy);
        if (hides[i] && this.#hiding.size < hidingMax) this.#hiding.add(versionOf(copy));
      }
    }
    this.#isAsking = false;
  }

  #unanswered(copies: readonly DeadCopy[]): void {
    const { holders, keys, clock } = this.#parts;
    this.#unansweredSinceMs ??= clock.monotonicMs();
    const isOverdue = clock.monotonicMs() - this.#unansweredSinceMs > unansweredMsMax;
    const mayGo = isOverdue && !keys.haveSpellings && holders.strayKeys?.size === 0;
    for (const copy of copies) {
      if (mayGo) this.#allowed.push(copy);
      else this.#release(copy);
    }
  }

  /**
   * Returns, for each tombstone or expired value, whether dropping it would bring back a value that another node holds.
   * Returns undefined or rejects if the other nodes cannot tell.
   */
  async #whichHide(copies: readonly DeadCopy[]): Promise<boolean[] | undefined> {
    const { holders, replica, keys: rows } = this.#parts;
    if (holders.orphan !== undefined) return undefined;
    const count = replica.partitions ?? 0;
    const partitions = holders.all.filter((partition) => !holders.holds(partition));
    if (partitions.length === 0) return copies.map(() => false);
    const keys = copies.map(({ key }) => key);
    // Fetch the keys' copies from the other partitions by a linearizable read. A holder that lags could miss an older
    // value, which would come back once this node drops the tombstone that hides it.
    const held = await holders.copies(keys, { partitions, consistency: { level: 'linearizable' } });
    if (held.partitions > count || held.copies.some((each) => each instanceof BitacoraError)) return undefined;
    const positions = new Map([...held.places].map(([partition, { position }]) => [partition, position]));
    // Give the requests for other spellings a deadline. A holder must then decode all its keys in time, or fail the
    // request. Without a deadline, it would leave out keys whose schema it lacks, and this node could drop a tombstone
    // that still hides one of them.
    const session = timed({ level: 'session', positions }, this.#parts);
    await rows.learnFromHolders(keys[0]!, session);
    const spellings = rows.haveSpellings ? await rows.finder!.spellingsEverywhere(keys, session) : [];
    return copies.map((copy, i) => {
      const others = held.copies[i] as KeyCopy[];
      // A tombstone must stay if it is newer than a live value at another node. An expired value must stay if another
      // node has any live value. The store applies the same rule to its own copies.
      if (others.some((other) => other.isLive && (!copy.isTombstone || beats(copy, other)))) return true;
      const [first, ...older] = spellings[i] ?? [];
      return first?.key.equals(copy.key) === true && older.some((each) => each.copy.isLive);
    });
  }
}
