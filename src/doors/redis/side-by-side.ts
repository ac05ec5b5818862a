import type { Reply } from './resp.ts';

const changesMax = 1_000;
const changesBytesMax = 4 * 1024 * 1024;

export interface Change {
  /**
   * The hash of the key that this write command changes. It is undefined if the item is only a finished reply, which
   * waits in the queue for the replies to earlier commands.
   */
  readonly key: number | undefined;
  readonly bytes: number;
  reply: Reply | undefined;
}

/**
 * Lets one connection run writes to different keys concurrently. It queues their replies, so that the client gets them
 * in the order of its commands.
 */
export class SideBySide {
  /** The total size of the arguments of the write commands that are running. */
  bytes = 0;
  #changes: Change[] = [];
  /** The keys of the changes. It may lack that of the first, so that a lone write needs no entry. */
  readonly #keys = new Set<number>();
  readonly #onEnded: () => void;
  #isWoken = false;

  /**
   * `onEnded` is called when writes have finished, once for all that finish in the same tick. It must collect their
   * replies with `takeReplies`.
   */
  constructor(onEnded: () => void) {
    this.#onEnded = onEnded;
  }

  get length(): number {
    return this.#changes.length;
  }

  /**
   * Returns whether a write to this key may start now. The queue must have no other write to the key, and must be
   * within its limits.
   */
  fits(key: number): boolean {
    if (this.#changes[0]?.key === key || this.#keys.has(key)) return false;
    return this.#changes.length < changesMax && this.bytes <= changesBytesMax;
  }

  add(key: number, args: readonly Buffer[]): Change {
    let bytes = 0;
    for (const { length } of args) bytes += length;
    const change: Change = { key, bytes, reply: undefined };
    if (this.#changes.length > 0) this.#keys.add(key);
    this.#changes.push(change);
    this.bytes += bytes;
    return change;
  }

  addReply(reply: Reply): void {
    this.#changes.push({ key: undefined, bytes: 0, reply });
  }

  end(change: Change, reply: Reply): void {
    change.reply = reply;
    this.bytes -= change.bytes;
    if (this.#isWoken) return;
    this.#isWoken = true;
    process.nextTick(this.#onEnded);
  }

  /**
   * Removes the finished replies from the front of the queue, and calls `put` with each in order. Stops at the first
   * write that is still running.
   */
  takeReplies(put: (reply: Reply) => void): void {
    const changes = this.#changes;
    this.#isWoken = false;
    let ended = 0;
    while (ended < changes.length && changes[ended]!.reply !== undefined) put(changes[ended++]!.reply!);
    if (ended === changes.length) {
      this.#changes = [];
      if (this.#keys.size > 0) this.#keys.clear();
    } else for (const { key } of changes.splice(0, ended)) if (key !== undefined) this.#keys.delete(key);
  }
}

/**
 * Hashes a key to a small integer, which is cheaper to keep than a string. A connection compares the hashes to detect
 * pipelined writes to the same key, which must run in order. A collision is harmless: it only makes writes to two
 * different keys run one after the other.
 */
export function keyHashOf(key: Buffer): number {
  let hash = 0;
  for (let i = 0; i < key.length; i += 1) hash = (Math.imul(hash, 31) + key[i]!) | 0;
  return hash & 0x3fff_ffff;
}
