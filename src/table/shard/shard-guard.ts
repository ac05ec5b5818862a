import { BitacoraError } from '../../runtime/errors.ts';
import { nextTurn } from '../../runtime/turns.ts';
import { beats, type Copy } from '../../store/copies.ts';
import type { DeadCopy, DropGuard, KeyCopy } from '../../store/store.ts';
import { timed } from '../consistency.ts';
import type { KeyFinder } from '../keys/key-finder.ts';
import { versionOf } from '../protocol/operation.ts';
import type { Holders } from '../read/holders.ts';
import type { ReplicaParts } from '../replica/replica.ts';

export interface ShardGuardParts extends Pick<ReplicaParts, 'replica' | 'clock' | 'readTimeoutMs'> {
  readonly holders: Holders;
  /** A table whose keys are only bytes has no finder. */
  readonly finder: KeyFinder | undefined;
}

const keysPerQuestion = 500;
/** Limits the memory of the dead copies that the sweep has offered for dropping. A copy that does not fit is offered again in the sweep's next pass. */
const offeredBytesMax = 8 * 1024 * 1024;
/** An offered copy takes about this much memory besides its key. */
const copyBytes = 250;
const hidingMax = 100_000;
const askAgainMs = 60_000;
/**
 * Dead copies are dropped without confirmation once other nodes have not answered for this long. This applies only if each key has one spelling and can
 * only be in its home.
 */
const unansweredMsMax = 3_600_000;

/** Keeps a tombstone or an expired value in memory while it hides a value at another node. See docs/adr/0019-tables-larger-than-one-node.md. */
export class ShardGuard implements DropGuard {
  readonly #parts: ShardGuardParts;
  /** The versions of all offered copies: those that wait to be checked with other nodes, those being checked, and those that are cleared for dropping. */
  #offered = new Set<string>();
  #offeredBytes = 0;
  #waiting: DeadCopy[] = [];
  #allowed: DeadCopy[] = [];
  /** The versions of the copies that hide a value and must stay. They are remembered so that not every pass of the sweep asks about them. */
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
    const { partition, offset, timestampMs, isTombstone } = entry;
    const key = entry.copyKey();
    this.#offeredBytes += copyBytes + key.length;
    this.#waiting.push({ key, partition, offset, timestampMs, isTombstone });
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

  /** Asks the other nodes about all waiting copies. Never rejects. */
  async #askAll(): Promise<void> {
    this.#isAsking = true;
    // The store must not be read inside its sweep.
    for (await nextTurn(); this.#waiting.length > 0; await nextTurn()) {
      const [offered, copies] = [this.#offered, this.#waiting.splice(0, keysPerQuestion)];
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
    const { holders, replica, finder, clock } = this.#parts;
    this.#unansweredSinceMs ??= clock.monotonicMs();
    const isOverdue = clock.monotonicMs() - this.#unansweredSinceMs > unansweredMsMax;
    const mayGo = isOverdue && !finder?.haveSpellings && holders.areHomesKept(replica.partitions ?? 0);
    for (const copy of copies) {
      if (mayGo) this.#allowed.push(copy);
      else this.#release(copy);
    }
  }

  /** Says for each copy whether it hides a value. Returns undefined or rejects if the other nodes cannot tell. */
  async #whichHide(copies: readonly DeadCopy[]): Promise<boolean[] | undefined> {
    const { holders, replica, finder } = this.#parts;
    if (holders.orphan !== undefined) return undefined;
    const count = replica.partitions ?? 0;
    const partitions = holders.all.filter((partition) => !holders.holds(partition));
    if (partitions.length === 0) return copies.map(() => false);
    const keys = copies.map(({ key }) => key);
    // The read is linearizable, because a node that is behind may not have read the hidden value yet.
    const held = await holders.copies(keys, { partitions, consistency: { level: 'linearizable' } });
    if (held.partitions > count || held.copies.some((each) => each instanceof BitacoraError)) return undefined;
    const positions = new Map([...held.places].map(([partition, { position }]) => [partition, position]));
    // The deadline makes a node fail if some of its keys still wait for their schema. Without one, the node would leave those keys out of its answer.
    const session = timed({ level: 'session', positions }, this.#parts);
    // Any answer tells this node whether other nodes have keys with a schema. If they do, this node's plain keys may be spellings of those keys.
    if (finder?.isPlain) await finder.gather!([], keys.slice(0, 1), session);
    const spellings = finder?.haveSpellings ? await finder.spellingsEverywhere(keys, session) : [];
    return copies.map((copy, i) => {
      const others = held.copies[i] as KeyCopy[];
      // A tombstone must stay if it is newer than a live value at another node. An expired value must stay if another node has any live value. The store
      // applies the same rule to its own copies.
      if (others.some((other) => other.isLive && (!copy.isTombstone || beats(copy, other)))) return true;
      const [first, ...older] = spellings[i] ?? [];
      return first?.key.equals(copy.key) === true && older.some((each) => each.copy.isLive);
    });
  }
}
