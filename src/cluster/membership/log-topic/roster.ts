export interface RosterLimits {
  /** A node that is silent for longer is not alive. */
  readonly expireAfterMs: number;
  /** A node that is silent for longer is forgotten. */
  readonly forgetAfterMs: number;
  /** The most nodes that the roster remembers, alive or not. */
  readonly nodesMax: number;
}

/**
 * Tracks which nodes are alive. It uses the arrival times of heartbeats, and ignores the clocks of other nodes. A
 * node's silence counts only while other heartbeats arrive. If none arrive at all, Kafka is assumed to be down, and no
 * node expires.
 */
export class Roster {
  readonly #limits: RosterLimits;
  /** How long each node has been silent. The node that was heard last is at the end. */
  readonly #silentMs = new Map<string, number>();

  constructor(limits: RosterLimits) {
    this.#limits = limits;
  }

  /**
   * Records a heartbeat. If the roster is full, a new node replaces one that is no longer alive, or else is left out.
   */
  heard(id: string): void {
    const isKnown = this.#silentMs.delete(id);
    if (!isKnown && this.#silentMs.size >= this.#limits.nodesMax) {
      const [longestSilent] = this.#silentMs;
      if (longestSilent === undefined || longestSilent[1] <= this.#limits.expireAfterMs) return;
      this.#silentMs.delete(longestSilent[0]);
    }
    this.#silentMs.set(id, 0);
  }

  gone(id: string): void {
    this.#silentMs.delete(id);
  }

  knows(id: string): boolean {
    return this.#silentMs.has(id);
  }

  /**
   * Advances the time for which each node has been silent by `elapsedMs`. The caller must leave out time in which no
   * heartbeats arrived at all. Removes and returns the nodes that have now been silent for longer than `forgetAfterMs`.
   */
  pass(elapsedMs: number): readonly string[] {
    const forgotten: string[] = [];
    for (const [id, silentMs] of this.#silentMs) {
      const sumMs = silentMs + elapsedMs;
      if (sumMs > this.#limits.forgetAfterMs) forgotten.push(id);
      else this.#silentMs.set(id, sumMs);
    }
    for (const id of forgotten) this.#silentMs.delete(id);
    return forgotten;
  }

  alive(): string[] {
    const ids: string[] = [];
    for (const [id, silentMs] of this.#silentMs) if (silentMs <= this.#limits.expireAfterMs) ids.push(id);
    return ids;
  }
}
