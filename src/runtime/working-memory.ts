import { type Clock, systemClock } from './clock.ts';
import { getOrAdd } from './maps.ts';
import { workingBytes } from './memory-limits.ts';
import type { Metrics } from './metrics.ts';

const parts = ['queries', 'pages', 'log', 'live', 'saved_rows', 'connections', 'caches'] as const;
export type Part = (typeof parts)[number];

/** The name of a user. It is undefined for clients without a login and for the node's own work, which count as one. */
export type User = string | undefined;

/** A user with a name may take this share of a pool, so that others find room. */
export const userShare = 3 / 4;
/** Holders that can give way keep this share of the account, however much the others take. */
const yieldingShareMin = 1 / 4;
/** Caches give way before any user does, down to this share of the account. */
const cachesShareMin = 1 / 8;
/** A share of the account that is of no consequence. */
const smallShare = 1 / 32;
/** A holding counts more the longer it has lasted, within these bounds. So a stalled client goes before a fast one. */
const ageMsMin = 500;
const ageMsMax = 10_000;

/** The account is busy once requests hold this much, and until they hold half of it. */
const busyBytes = 24 * 1024 * 1024;

export interface Holder {
  /** Is called only when memory is short. */
  user?(): User;
  /**
   * Frees the memory: closes the connection, cancels the request or empties the cache. The holding is empty by then. A
   * holder without this method must be limited in another way, such as by an `Allowance`.
   */
  readonly giveWay?: (() => void) | undefined;
  /** Whether the holder has a limit of its own, up to which it may exceed an account that nobody else needs. */
  readonly mayExceedAlone?: boolean;
  /** Whether a write is under way. It would go on without an answer, so all else of its user gives way first. */
  readonly isWriting?: (() => boolean) | undefined;
  /** Whether the bytes only show in the gauge, and take no room from others. */
  readonly isExempt?: boolean;
}

/** The bytes that one holder has in the account. An empty holding needs no release, and may be used again. */
export class Holding {
  readonly part: Part;
  readonly holder: Holder;
  readonly #onChange: (holding: Holding, moreBytes: number) => void;
  #bytes = 0;

  constructor(part: Part, holder: Holder, onChange: (holding: Holding, moreBytes: number) => void) {
    this.part = part;
    this.holder = holder;
    this.#onChange = onChange;
  }

  get bytes(): number {
    return this.#bytes;
  }

  resize(bytes: number): void {
    const moreBytes = Math.ceil(bytes) - this.#bytes;
    if (moreBytes === 0) return;
    this.#bytes += moreBytes;
    this.#onChange(this, moreBytes);
  }

  add(bytes: number): void {
    this.resize(this.#bytes + bytes);
  }

  release(): void {
    this.resize(0);
  }
}

/** The holdings of one user, or all caches. The holding that gives way next is the last. */
interface Group {
  bytes: number;
  readonly holdings: Holding[];
}

/**
 * The account of the memory that a node takes for its clients, beside MEMORY_MAX. A node has one for as long as it
 * runs. Holders report their bytes, and are never refused. If the sum exceeds the limit, caches give way, and then the
 * user who holds most. That happens in a microtask, so no holder is interrupted in the middle of a step. See
 * docs/adr/0061-working-memory.md.
 */
export class WorkingMemory {
  readonly bytesMax: number;
  /** Is called when requests begin to hold much memory, and when they hold little again. */
  onBusy: ((isBusy: boolean) => void) | undefined;
  readonly #clock: Clock;
  readonly #bytesByPart = zeroForEachPart();
  readonly #reclaimsByPart = zeroForEachPart();
  /** Maps each holding that has bytes and can give way to the time since which it has had bytes. */
  readonly #yielding = new Map<Holding, number>();
  #yieldingBytes = 0;
  #firmBytes = 0;
  #requestBytes = 0;
  #isBusy = false;
  #isReclaimDue = false;

  constructor(bytesMax = workingBytes(Number.POSITIVE_INFINITY), clock = systemClock) {
    this.bytesMax = bytesMax;
    this.#clock = clock;
  }

  /** Returns an empty holding. */
  open(part: Part, holder: Holder = {}): Holding {
    return new Holding(part, holder, this.#count);
  }

  bytesOf(part: Part): number {
    return this.#bytesByPart[part];
  }

  register({ gauge, counter }: Metrics): void {
    gauge(
      'bitacora_working_memory_bytes',
      `Memory that the node holds for its clients, beside MEMORY_MAX: ${parts.join(', ')}.`,
      () => this.#bytesByPart,
      'part',
    );
    gauge('bitacora_working_memory_max_bytes', 'The limit of working memory.', () => this.bytesMax);
    counter(
      'bitacora_working_memory_reclaims_total',
      'Connections that were closed, requests that were ended and caches that were emptied to free working memory.',
      () => this.#reclaimsByPart,
      'part',
    );
  }

  get #excessBytes(): number {
    return this.#yieldingBytes - Math.max(this.bytesMax - this.#firmBytes, this.bytesMax * yieldingShareMin);
  }

  readonly #count = (holding: Holding, moreBytes: number): void => {
    this.#bytesByPart[holding.part] += moreBytes;
    if (holding.part !== 'caches') this.#noteRequestBytes(moreBytes);
    if (holding.holder.isExempt) return;
    if (holding.holder.giveWay === undefined) this.#firmBytes += moreBytes;
    else {
      this.#yieldingBytes += moreBytes;
      if (holding.bytes === 0) this.#yielding.delete(holding);
      else if (holding.bytes === moreBytes) this.#yielding.set(holding, this.#clock.monotonicMs());
    }
    if (moreBytes < 0 || this.#isReclaimDue || this.#excessBytes <= 0) return;
    this.#isReclaimDue = true;
    queueMicrotask(() => {
      this.#isReclaimDue = false;
      if (this.#excessBytes > 0) this.#reclaim();
    });
  };

  #noteRequestBytes(moreBytes: number): void {
    this.#requestBytes += moreBytes;
    const isBusy = this.#requestBytes > (this.#isBusy ? busyBytes / 2 : busyBytes);
    if (isBusy !== this.#isBusy) this.onBusy?.(isBusy);
    this.#isBusy = isBusy;
  }

  /** Frees a little more than the excess, so that the holdings are not sorted again for each further byte. */
  #reclaim(): void {
    const { caches, users } = this.#groups();
    while (this.#excessBytes > -this.bytesMax * smallShare) {
      const group =
        caches.bytes > this.bytesMax * cachesShareMin
          ? caches
          : users.reduce((a, b) => (b.bytes > a.bytes ? b : a), caches);
      const holding = group.holdings.pop();
      if (holding === undefined || this.#isAlone(holding)) return;
      if (this.#excessBytes <= 0 && holding.holder.isWriting?.()) return;
      group.bytes = group.holdings.length === 0 ? 0 : group.bytes - holding.bytes;
      // An earlier holder may have released this holding too.
      if (holding.bytes === 0) continue;
      this.#reclaimsByPart[holding.part] += 1;
      holding.release();
      holding.holder.giveWay!();
    }
  }

  #isAlone({ holder, bytes }: Holding): boolean {
    const othersBytes = this.#firmBytes + this.#yieldingBytes - this.#bytesByPart.caches - bytes;
    return holder.mayExceedAlone === true && othersBytes < this.bytesMax * smallShare;
  }

  #groups(): { caches: Group; users: Group[] } {
    const nowMs = this.#clock.monotonicMs();
    const weightOf = ([{ bytes, holder }, sinceMs]: [Holding, number]): number =>
      holder.isWriting?.() ? 0 : bytes * Math.min(Math.max(nowMs - sinceMs, ageMsMin), ageMsMax);
    const emptyGroup = (): Group => ({ bytes: 0, holdings: [] });
    const caches = emptyGroup();
    const users = new Map<User, Group>();
    for (const [holding] of [...this.#yielding].sort((a, b) => weightOf(a) - weightOf(b))) {
      const group = holding.part === 'caches' ? caches : getOrAdd(users, holding.holder.user?.(), emptyGroup);
      group.bytes += holding.bytes;
      group.holdings.push(holding);
    }
    return { caches, users: [...users.values()] };
  }
}

function zeroForEachPart(): Record<Part, number> {
  return Object.fromEntries(parts.map((part) => [part, 0])) as Record<Part, number>;
}
