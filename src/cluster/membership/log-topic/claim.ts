import type { Heartbeat } from './heartbeat.ts';

/**
 * - `waiting`: another instance used the id and may still be alive.
 * - `taken`: another node is alive under the id and was there first.
 */
export type ClaimState = 'waiting' | 'claimed' | 'taken';

/**
 * Decides whether a node may use its id. The last heartbeat under the id may be from this node's own former process, which was killed; then no more
 * arrive. It takes two more heartbeats to prove that another node is alive, because one may have been on its way when the former process ended.
 *
 * Two nodes that start at the same moment both claim the id. The one with the older first heartbeat keeps it, once it is heard twice: a single
 * record, late or forged, must not end a node that is alive.
 */
export class Claim {
  state: ClaimState = 'waiting';
  readonly #instance: string;
  readonly #waitMs: number;
  #waitedMs = 0;
  #changes = 0;
  #foreignOffset: number | undefined;
  /** The last heartbeat of an older instance that was heard since this node claimed the id. */
  #rival: Heartbeat | undefined;
  /** The offset of this instance's first heartbeat, once Kafka has acknowledged it. */
  since: number | undefined;

  constructor(instance: string, waitMs: number) {
    this.#instance = instance;
    this.#waitMs = waitMs;
  }

  /** `own` is the last heartbeat under the id, `elapsedMs` the time since the last call. */
  observe(own: Heartbeat | undefined, elapsedMs: number): void {
    const foreign = own?.instance === this.#instance ? undefined : own;
    if (this.state === 'waiting') this.#wait(foreign, elapsedMs);
    else if (this.state === 'claimed' && foreign !== undefined) this.#compare(foreign);
  }

  /** Forgets all offsets, because the topic was recreated. The next heartbeat counts as the first. */
  restart(): void {
    this.since = undefined;
    this.#rival = undefined;
    this.#foreignOffset = undefined;
  }

  #wait(foreign: Heartbeat | undefined, elapsedMs: number): void {
    if (foreign === undefined) {
      this.state = 'claimed';
      return;
    }
    if (this.#foreignOffset !== undefined && foreign.offset !== this.#foreignOffset) {
      this.#changes += 1;
      this.#waitedMs = 0;
    } else if (this.#foreignOffset !== undefined) this.#waitedMs += elapsedMs;
    this.#foreignOffset = foreign.offset;
    if (this.#changes >= 2) this.state = 'taken';
    else if (this.#waitedMs >= this.#waitMs) this.state = 'claimed';
  }

  #compare(foreign: Heartbeat): void {
    // A heartbeat from before this node's own first one is from an instance that is gone.
    if (this.since === undefined || foreign.offset <= this.since) return;
    // A `since` that is not before the heartbeat itself is forged.
    const isOlder = foreign.since !== undefined && foreign.since < foreign.offset && foreign.since < this.since;
    if (!isOlder) return;
    if (this.#rival?.instance === foreign.instance && this.#rival.offset !== foreign.offset) this.state = 'taken';
    this.#rival = foreign;
  }
}
