import { idHeadersIn } from '../../formats/id-headers.ts';
import { paced } from '../../runtime/turns.ts';
import { hasExpired } from '../../store/expiry.ts';
import type { ExpiredValues } from '../../store/store.ts';
import type { OwnedWrite } from '../protocol/operation.ts';
import { inSlices } from '../slices.ts';
import type { WriteParts } from './parts.ts';
import type { Router } from './router.ts';

export interface ExpiryOptions extends WriteParts, Pick<Router, 'isInCharge'> {
  /** Writes the tombstone of an expired value. */
  readonly expire: (tombstone: OwnedWrite) => Promise<unknown>;
}

/** A new node writes no tombstones for this long, because it does not know its peers yet. */
const startupGraceMs = 10_000;
const deletionsMax = 10_000;

/** Writes a tombstone for each expired value, on the condition that the value is still there. */
export class Expiry implements Pick<ExpiredValues, 'found'> {
  readonly #options: ExpiryOptions;
  /** Keys whose tombstones are being written. */
  readonly #deleting = new Set<string>();
  readonly #startedMs: number;

  constructor(options: ExpiryOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  readonly found: ExpiredValues['found'] = (key, { partition }) => {
    const { peers, isInCharge, expire, clock } = this.#options;
    const name = key.toString('latin1');
    const isReady = clock.monotonicMs() - this.#startedMs > startupGraceMs;
    // With a wrong clock, this node would delete values that others still return.
    if (!isReady || peers?.isClockOff || this.#deleting.size >= deletionsMax || this.#deleting.has(name)) return;
    const tombstone = isInCharge(key, partition) ? this.#tombstoneOf(key) : undefined;
    if (tombstone === undefined) return;
    this.#deleting.add(name);
    expire(tombstone)
      // Ignore a failure to write the tombstone. The store's next periodic sweep finds the expired value again, and
      // retries.
      .catch(() => {})
      .finally(() => this.#deleting.delete(name));
  };

  /**
   * Writes tombstones now for the expired values among `keys`, or in the whole table if `keys` is absent. Returns
   * whether it found any. Never rejects.
   */
  async remove(keys?: readonly Buffer[]): Promise<boolean> {
    const { store, peers, clock } = this.#options;
    if (peers?.isClockOff) return false;
    if (keys !== undefined) return this.#remove(keys);
    const pace = paced();
    let hasFound = false;
    for (let start = 0; start < 2 ** 32; await pace()) {
      const { hashes, end } = store.hashesFrom(start);
      const nowMs = clock.nowMs();
      const all = hashes.flatMap((hash) => store.keysWithHash(hash, nowMs));
      const expired = all.filter(({ copy }) => !copy.isLive && !copy.isTombstone);
      if (await this.#remove(expired.map(({ key }) => key))) hasFound = true;
      start = end;
    }
    return hasFound;
  }

  async #remove(keys: readonly Buffer[]): Promise<boolean> {
    const { expire } = this.#options;
    const tombstones = keys.flatMap((key) => this.#tombstoneOf(key) ?? []);
    // Ignore a failure to write a tombstone. The store's next periodic sweep finds the expired value again, and
    // retries.
    await inSlices(tombstones, (tombstone) => expire(tombstone).catch(() => {}));
    return tombstones.length > 0;
  }

  /** Returns the tombstone for the key's value, or undefined if the key has no expired value. */
  #tombstoneOf(key: Buffer): OwnedWrite | undefined {
    const { store, clock } = this.#options;
    const found = store.view(key, () => Number.NEGATIVE_INFINITY)?.copy(false);
    if (found === undefined || !hasExpired(found.expiresAtMs, clock.nowMs())) return undefined;
    const { partition, offset, expiresAtMs, contentType } = found;
    // If a header names the schema of the key, other consumers cannot decode the tombstone's key without that header.
    const headers = idHeadersIn(contentType, 'key');
    return { key, value: null, expiresAtMs, onlyIf: { partition, offset }, ...(headers.length > 0 && { headers }) };
  }
}
