import { withDeadline } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { expectWrite } from '../../runtime/long-work.ts';
import { checkTakesWrites } from '../kind.ts';
import type { OwnedWrite } from '../protocol/operation.ts';
import { checkTopic } from '../read/consistent-reads.ts';
import { notCaughtUp } from '../read/lookup.ts';
import type { WriteParts } from './parts.ts';

/** Decides whether a write may begin, what it has to wait for, and when its time ends. */
export class Admission {
  isReadOnly = false;
  readonly #parts: WriteParts;

  constructor(parts: WriteParts) {
    this.#parts = parts;
  }

  /**
   * Throws if the table does not take writes now. Otherwise it returns the write's deadline. A write that had to wait
   * and starts again passes its original deadline as `notAfterMs`, and keeps it.
   */
  begin(notAfterMs?: number): number {
    const { refuseWrites, replica, clock, writeTimeoutMs } = this.#parts;
    checkTakesWrites(replica.kind);
    const refused = refuseWrites?.();
    if (refused !== undefined) throw refused;
    if (this.isReadOnly) {
      throw new BitacoraError('read_only', 'This node takes no writes (READ_ONLY=true). Write to another one.');
    }
    const { refusal, whyNoWrites } = replica.follower;
    if (refusal !== undefined) throw new BitacoraError('topic_unusable', `The node refuses writes: ${refusal}.`);
    if (whyNoWrites !== undefined) throw new BitacoraError('read_only', `Nothing was written: ${whyNoWrites}.`);
    checkTopic(replica);
    expectWrite(writeTimeoutMs);
    return notAfterMs ?? clock.monotonicMs() + writeTimeoutMs;
  }

  /**
   * Returns a promise that the write must await before it is sent, or undefined if it may go ahead. Writes wait after
   * the node has started or its process was frozen, until the node has checked whether it missed a swap of the table's
   * topic. The table may refuse writes by then, so the caller must repeat the checks of the method `begin`.
   */
  hold(deadlineMs: number): Promise<void> | undefined {
    const held = this.#parts.holdWrites?.();
    return held && this.released(held, deadlineMs);
  }

  /** Whether `hold` would make a write wait. */
  get isHeld(): boolean {
    const held = this.#parts.holdWrites?.();
    // `held` is the promise that writes must await before they are sent. Ignore its rejection here, because each write
    // that awaits it reports the error.
    held?.catch(() => {});
    return held !== undefined;
  }

  /**
   * Waits for `held`, the promise that a write must await before it may be sent. Rejects shortly before the write's
   * deadline, because a write sent any later would often end with an unknown outcome.
   */
  async released(held: Promise<void>, deadlineMs: number): Promise<void> {
    const { clock } = this.#parts;
    const waitMs = 0.9 * (deadlineMs - clock.monotonicMs());
    const ended = held.then(() => true);
    // Check the clock as well. If the process was suspended, `ended` may win against the timer although the deadline
    // has passed.
    if ((await withDeadline(ended, Math.max(0, waitMs), clock)) && clock.monotonicMs() < deadlineMs) return;
    const detail =
      'The node did not learn in time from Kafka what other nodes have done. Nothing was written. Try again later.';
    throw new BitacoraError('log_unavailable', detail);
  }

  /**
   * Checks that the table takes writes, and calls `work` with the write's deadline. If the node is still checking
   * whether the table was swapped, it waits for that check first. It does not wait for a further check that begins
   * meanwhile.
   */
  async admit<T>(work: (deadlineMs: number) => Promise<T>): Promise<T> {
    const deadlineMs = this.begin();
    const held = this.hold(deadlineMs);
    if (held !== undefined) await held;
    return work(this.begin(deadlineMs));
  }

  /**
   * Returns the key's home partition. Throws `memory_full` if the value does not fit into this node's memory, and
   * `not_caught_up` for a deletion while the node may not know all of the key's copies. The memory check is skipped if
   * the write fits into `roomBytes`, which the caller knows to be free.
   */
  homeFor({ key, value, rows }: OwnedWrite, roomBytes = 0): number {
    const { replica, homes, placement, memory } = this.#parts;
    const home = homes.of(rows?.anchor ?? key, replica.partitions!);
    if (value !== null && key.length + value.length > roomBytes && placement.holds(home)) {
      memory?.requireRoom(key.length + value.length);
    }
    if (value === null && replica.partitions! > 1 && !replica.hasCaughtUp) {
      throw notCaughtUp('It may not know yet in which partitions the key has to be deleted.');
    }
    return home;
  }
}
