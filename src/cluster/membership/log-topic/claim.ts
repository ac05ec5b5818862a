import type { Heartbeat } from './heartbeat.ts';

/**
 * Whether this node may use its id. It is `claimed` if it may. It is `waiting` while an instance that used the id
 * before may still be alive. It is `taken` if another live node had the id first.
 */
export type ClaimState = 'waiting' | 'claimed' | 'taken';

/**
 * Decides whether a node may use its id. A starting node may find a heartbeat under its id, perhaps from its own
 * previous process. A process writes one heartbeat at a time, so at most one more can arrive after it has died. The id
 * therefore counts as taken only after two more heartbeats have arrived.
 *
 * Two nodes that start at the same moment both claim the id. The node whose first heartbeat is earlier in the topic
 * keeps the id. The other node gives up once it has seen two heartbeats of that rival. One is not enough, because a
 * single late or forged record must not stop a live node.
 */
export class IdClaim {
  state: ClaimState = 'waiting';
  readonly #instance: string;
  readonly #waitMs: number;
  #waitedMs = 0;
  #changes = 0;
  #foreignOffset: number | undefined;
  /**
   * The last heartbeat of another process that claimed this id earlier. If a second heartbeat of that process arrives,
   * this node gives up the id.
   */
  #rival: Heartbeat | undefined;
  /** The offset of this instance's first heartbeat, once Kafka has acknowledged it. */
  since: number | undefined;

  constructor(instance: string, waitMs: number) {
    this.#instance = instance;
    this.#waitMs = waitMs;
  }

  /**
   * Decides again whether this node may use its id, and updates `state`. `own` is the last heartbeat under that id,
   * whichever process wrote it. `elapsedMs` is the time since the last call.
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
    // `this.since` is the offset of this node's first heartbeat, or undefined until that is written. Ignore another
    // process's heartbeats up to that offset. They may be from a process that has ended, and a live process will send
    // more.
    if (this.since === undefined || foreign.offset <= this.since) return;
    // If two processes have the same id, the one whose first heartbeat has the lower offset keeps it. A process reports
    // that offset as `since` in its later heartbeats. So a heartbeat whose `since` is not below its own offset is
    // forged, and is ignored.
    const isOlder = foreign.since !== undefined && foreign.since < foreign.offset && foreign.since < this.since;
    if (!isOlder) return;
    if (this.#rival?.instance === foreign.instance && this.#rival.offset !== foreign.offset) this.state = 'taken';
    this.#rival = foreign;
  }
}
