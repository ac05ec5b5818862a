import type { Heartbeat } from './heartbeat.ts';

/**
 * Whether this node may use its id. It is `claimed` if it may. It is `waiting` while an instance that used the id before may still be alive. It is `taken`
 * if another live node had the id first.
 */
export type ClaimState = 'waiting' | 'claimed' | 'taken';

/**
 * Decides whether a node may use its id. A starting node may find a heartbeat under its id. If that came from its own previous process, at most one more
 * heartbeat can still arrive. So the id counts as taken only after two more have arrived.
 *
 * Two nodes that start at the same moment both claim the id. The node whose first heartbeat is older keeps it. The other node gives up only after two of
 * the winner's heartbeats, because a single late or forged record must not stop a live node.
 */
export class Claim {
  state: ClaimState = 'waiting';
  readonly #instance: string;
  readonly #waitMs: number;
  #waitedMs = 0;
  #changes = 0;
  #foreignOffset: number | undefined;
  /** The last heartbeat of another process that claimed this id earlier. If a second heartbeat of that process arrives, this node gives up the id. */
  #rival: Heartbeat | undefined;
  /** The offset of this instance's first heartbeat, once Kafka has acknowledged it. */
  since: number | undefined;

  constructor(instance: string, waitMs: number) {
    this.#instance = instance;
    this.#waitMs = waitMs;
  }

  /**
   * Decides again whether this node may use its id, and updates `state`. `own` is the last heartbeat under that id, whichever process wrote it.
   * `elapsedMs` is the time since the last call.
   */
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
    // The process with the earlier first heartbeat (`since`) keeps the id. Ignore a heartbeat whose `since` is not below its own offset, because it is
    // forged.
    const isOlder = foreign.since !== undefined && foreign.since < foreign.offset && foreign.since < this.since;
    if (!isOlder) return;
    if (this.#rival?.instance === foreign.instance && this.#rival.offset !== foreign.offset) this.state = 'taken';
    this.#rival = foreign;
  }
}
