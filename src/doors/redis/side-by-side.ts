import type { Reply } from './resp.ts';

const writesMax = 1_000;
const changesBytesMax = 4 * 1024 * 1024;

/**
 * A hash set of the keys that were added since the last `begin`. All connections share it. `mark` is a generation
 * number: a slot is in use only if `slotMarks` has the current one, so incrementing `mark` empties the set. A `Set`
 * would add a twentieth to the cost of a write.
 */
const slotKeys = new Int32Array(4_096);
const slotMarks = new Float64Array(slotKeys.length);
let mark = 0;

/** Returns the slot that has the key, or else the free slot for it. */
function slotOf(key: number): number {
  let slot = Math.imul(key, 0x9e37_79b1) >>> 20;
  while (slotMarks[slot] === mark && slotKeys[slot] !== key) slot = (slot + 1) % slotKeys.length;
  return slot;
}

/** Consecutive write commands that have begun together, or a finished reply that waits for earlier ones. */
export interface Change {
  /** The hash of each command's key. */
  readonly keys: readonly number[];
  readonly bytes: number;
  /** The number of commands that are still running. */
  left: number;
  /** The reply of all commands but those in `exceptions`. */
  reply: Reply | undefined;
  exceptions: Map<number, Reply> | undefined;
}

/**
 * Lets one connection run writes to different keys concurrently. It queues their replies, so that the client gets them
 * in the order of its commands.
 */
export class SideBySide {
  /** The total size of the arguments of the write commands that are running. */
  bytes = 0;
  /** The number of commands whose replies have not been taken. */
  length = 0;
  #changes: Change[] = [];
  /** The key hashes of the first `#listed` entries of `#changes`. `fits` adds those of later entries on demand. */
  readonly #keys = new Set<number>();
  #listed = 0;
  #added: number[] = [];
  #addedBytes = 0;
  readonly #onEnded: () => void;
  #isWoken = false;

  /**
   * `onEnded` is called when writes have finished, once for all that finish in the same tick. It must collect their
   * replies with `takeReplies`.
   */
  constructor(onEnded: () => void) {
    this.#onEnded = onEnded;
  }

  /**
   * Returns whether a write to this key may start now. The queue must have no other write to the key, and must be
   * within its limits.
   */
  fits(key: number): boolean {
    for (; this.#listed < this.#changes.length; this.#listed += 1) {
      for (const each of this.#changes[this.#listed]!.keys) this.#keys.add(each);
    }
    if (this.#added.length > 0 && slotMarks[slotOf(key)] === mark) return false;
    return (this.#listed === 0 || !this.#keys.has(key)) && this.length < writesMax && this.bytes <= changesBytesMax;
  }

  /**
   * Adds a write command to the `Change` that the next `begin` returns. Call `begin` before another connection runs.
   */
  add(key: number, bytes: number): void {
    if (this.#added.length === 0) mark += 1;
    const slot = slotOf(key);
    slotKeys[slot] = key;
    slotMarks[slot] = mark;
    this.#added.push(key);
    this.#addedBytes += bytes;
    this.bytes += bytes;
    this.length += 1;
  }

  begin(): Change {
    const keys = this.#added;
    const change = { keys, bytes: this.#addedBytes, left: keys.length, reply: undefined, exceptions: undefined };
    this.#added = [];
    this.#addedBytes = 0;
    this.#changes.push(change);
    return change;
  }

  addReply(reply: Reply): void {
    this.#changes.push({ keys: [], bytes: 0, left: 0, reply, exceptions: undefined });
    this.length += 1;
  }

  /** Sets `reply` as the reply of `count` commands of `change`, starting at the index `place`. */
  end(change: Change, reply: Reply, place = 0, count = 1): void {
    if (change.left === change.keys.length) change.reply = reply;
    else if (reply !== change.reply) {
      change.exceptions ??= new Map();
      for (let i = place; i < place + count; i += 1) change.exceptions.set(i, reply);
    }
    change.left -= count;
    if (change.left > 0) return;
    this.bytes -= change.bytes;
    if (this.#isWoken) return;
    this.#isWoken = true;
    process.nextTick(this.#onEnded);
  }

  /**
   * Removes the finished replies from the front of the queue, and calls `put` with each in order. The argument `count`
   * says how many consecutive commands have that reply. It stops at the first `Change` that is still running.
   */
  takeReplies(put: (reply: Reply, count: number) => void): void {
    const changes = this.#changes;
    this.#isWoken = false;
    let ended = 0;
    for (; ended < changes.length && changes[ended]!.left === 0; ended += 1) {
      const { keys, reply, exceptions } = changes[ended]!;
      this.length -= Math.max(1, keys.length);
      if (exceptions === undefined) put(reply as Reply, Math.max(1, keys.length));
      else for (const i of keys.keys()) put(exceptions.get(i) ?? (reply as Reply), 1);
    }
    this.#listed = Math.max(0, this.#listed - ended);
    if (ended === changes.length) {
      this.#changes = [];
      if (this.#keys.size > 0) this.#keys.clear();
    } else for (const { keys } of changes.splice(0, ended)) for (const key of keys) this.#keys.delete(key);
  }
}

/**
 * Hashes the key `bytes[start, end)` to a small integer, which is cheaper to keep than a string. A connection compares
 * the hashes to detect pipelined writes to the same key, which must run in order. A collision is harmless: it only
 * makes writes to two different keys run one after the other.
 */
export function keyHashOf(bytes: Buffer, start = 0, end = bytes.length): number {
  let hash = 0;
  for (let i = start; i < end; i += 1) hash = (Math.imul(hash, 31) + bytes[i]!) | 0;
  return hash & 0x3fff_ffff;
}
