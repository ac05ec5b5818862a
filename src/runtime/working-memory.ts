import { type Clock, systemClock } from './clock.ts';
import { BitacoraError } from './errors.ts';
import type { Load } from './garbage.ts';
import { getOrAdd } from './maps.ts';
import { workingBytes } from './memory-limits.ts';
import type { Metrics } from './metrics.ts';
import { paced } from './turns.ts';

const parts = [
  'queries',
  'pages',
  'log',
  'live',
  'saved_rows',
  'connections',
  'bookkeeping',
  'caches',
  'idle_buffers',
] as const;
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
/** A holding counts more the longer it has lasted, within these bounds. */
const ageMsMin = 500;
const ageMsMax = 10_000;
/** A client has stalled if it has neither sent nor read for this long. */
export const stalledMs = 5_000;
/** A client that has read on gets this long, because the operating system reports reading in large steps. */
const stalledReaderMs = 60_000;
/** Progress within this time may only have filled the buffers of the operating system. */
const bufferingMs = 1_000;
/** Memory is scarce once the account is exceeded by this share. */
const scarceShare = 1 / 10;
/** If none of a user's requests has found room for this long, they go on, or are refused if memory is scarce. */
const blockedMsMax = 30_000;
/** A request is refused after this long in a queue that moves. */
const waitMsMax = 120_000;
/** A stalled holder with less than this share of the account stays, such as an idle connection with a WATCH. */
const stalledShareMin = 1 / 1_024;
/** While the account is full, it looks at its holders this often. */
const reviewMs = 100;
/** A late timer counts toward a stall only up to this, because a busy node has not looked at its sockets. */
const reviewGapMsMax = 500;
/** Requests that have begun may exceed the limit by this much. Beyond it, they give way although none has stalled. */
export const overdraftBytes = 512 * 1024 * 1024;

/** The account is busy once requests hold this much, and until they hold half of it. */
const busyBytes = 24 * 1024 * 1024;

/**
 * Says what a holder's memory waits for:
 *
 * - A number: the client. The number changes whenever the client sends or reads.
 * - `working`: work of the node that ends even if no further request starts.
 * - `waiting`: anything else, such as a change in a table, or room in this account.
 * - `plain`: something that slowing the user cannot bound. The holder gives way at once.
 */
export type Activity = number | 'working' | 'waiting' | 'plain';

/** The steps at which a user can be slowed: before a request starts, and before a large response is made. */
export type Step = 'request' | 'response';

export interface Holder {
  /** Is called only when memory is short. */
  user?(): User;
  /**
   * Frees the memory: closes the connection, cancels the request or empties the cache. The holding is empty by then. A
   * holder without this method must be limited in another way, such as by an `Allowance`.
   */
  readonly giveWay?: (() => void) | undefined;
  /** A holder with this method gives way only if its client has stalled. Otherwise its user is slowed. */
  readonly activity?: (() => Activity) | undefined;
  /** Identifies the client's connection, which may have one holding after another. */
  readonly connection?: object | undefined;
  /** Whether the holder has a limit of its own, up to which it may exceed an account that nobody else needs. */
  readonly mayExceedAlone?: boolean;
  /** Whether a write has arrived whose answer has not been sent. All else of its user gives way first. */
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

/** The states of a holding, in the order in which the account turns to them. A `plain` holder reports no activity. */
const states = ['stalled', 'moving', 'working', 'waiting', 'plain'] as const;
type State = (typeof states)[number];

/** The account's notes on a holding that has bytes and can give way. */
interface Yielding {
  readonly sinceMs: number;
  /** The holder's activity at the last review. */
  activity: Activity | undefined;
  /** When the activity last changed, by the account's `#watchedMs`. */
  activeMs: number;
}

/** The holdings of one user, or all caches. The holding that gives way next is the last. */
interface Group {
  bytes: number;
  readonly members: { readonly holding: Holding; readonly state: State }[];
}

interface RoomOptions {
  /** The connection that asks, as in `Holder`. It is never closed for its own wait. */
  readonly connection?: object | undefined;
  /**
   * Whether the connection holds little, and has announced no large body. Without a login, such a request never waits,
   * because those who fill the account may be strangers to its client.
   */
  readonly isLight?: boolean;
}

interface Waiter {
  readonly connection: object | undefined;
  readonly sinceMs: number;
  readonly user: User;
  readonly step: Step;
  hasLeft(): boolean;
  resolve(): void;
  reject(error: BitacoraError): void;
}

/**
 * The account of the memory that a node takes for its clients, beside MEMORY_MAX. A node has one for as long as it
 * runs. Holders report their bytes, and are never refused. If the sum exceeds the limit, caches give way. Then the user
 * who holds most waits in `room` until its connections have drained, and loses stalled ones. Holders give way in a
 * microtask, so none is interrupted in the middle of a step. See docs/adr/0061-working-memory.md.
 */
export class WorkingMemory {
  readonly bytesMax: number;
  /** Is called when the load changes. Requests that hold much make it busy, but live results only steady. */
  onLoad: ((load: Load) => void) | undefined;
  readonly #clock: Clock;
  readonly #bytesByPart = zeroForEachPart();
  readonly #reclaimsByPart = zeroForEachPart();
  readonly #yielding = new Map<Holding, Yielding>();
  /** The users who have to wait at each step, as of the last review. */
  readonly #slowed: Record<Step, Set<User>> = { request: new Set(), response: new Set() };
  readonly #waiters = new Set<Waiter>();
  /** The time since which each slowed user's requests have waited, and none has found room. */
  readonly #blockedSinceMs = new Map<User, number>();
  /** The connections whose clients have been seen to read on. */
  readonly #readers = new WeakSet<object>();
  #yieldingBytes = 0;
  #firmBytes = 0;
  #requestBytes = 0;
  #load: Load = 'light';
  /** The time for which the account has been full while the node served its sockets. */
  #watchedMs = 0;
  #isWaking = false;
  #isReviewDue = false;
  /** A review is due at once if the excess grows beyond this. */
  #toleratedBytes = 0;
  #hasTimer = false;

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

  get isFull(): boolean {
    return this.#excessBytes > 0;
  }

  /**
   * Returns a promise if the user has to wait before this step. It also resolves soon after the client has left.
   * It rejects with `overloaded` if no room comes in time.
   */
  room(user: User, step: Step, hasLeft: () => boolean, options: RoomOptions = {}): Promise<void> | undefined {
    const { connection, isLight } = options;
    if ((isLight && user === undefined) || !this.#mustWait(user, step)) return undefined;
    const sinceMs = this.#clock.monotonicMs();
    getOrAdd(this.#blockedSinceMs, user, () => sinceMs);
    return new Promise((resolve, reject) =>
      this.#waiters.add({ user, step, connection, sinceMs, hasLeft, resolve, reject }),
    );
  }

  register({ gauge, counter }: Metrics): void {
    gauge(
      'bitacora_working_memory_bytes',
      `Memory that the node holds for its clients, beside MEMORY_MAX: ${parts.join(', ')}.`,
      () => this.#bytesByPart,
      'part',
    );
    gauge('bitacora_working_memory_max_bytes', 'The limit of working memory.', () => this.bytesMax);
    gauge(
      'bitacora_working_memory_waiting',
      'Requests that wait because working memory is full, and their user holds most.',
      () => this.#waiters.size,
    );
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
    const { part } = holding;
    this.#bytesByPart[part] += moreBytes;
    // No request can free bookkeeping. If it took room, requests could fail on a node that has just become idle.
    if (part === 'bookkeeping') return;
    if (part !== 'caches' && part !== 'idle_buffers') this.#noteRequestBytes(moreBytes);
    if (holding.holder.isExempt) return;
    if (holding.holder.giveWay === undefined) this.#firmBytes += moreBytes;
    else {
      this.#yieldingBytes += moreBytes;
      if (holding.bytes === 0) {
        this.#noteProgress(holding);
        this.#yielding.delete(holding);
      } else if (holding.bytes === moreBytes) {
        const sinceMs = this.#clock.monotonicMs();
        this.#yielding.set(holding, { sinceMs, activity: undefined, activeMs: 0 });
      }
    }
    if (this.#blockedSinceMs.size > 0 && !this.isFull) this.#blockedSinceMs.clear();
    if (this.#waiters.size > 0 && !this.isFull) void this.#wake();
    if (moreBytes < 0 || this.#isReviewDue || this.#excessBytes <= this.#toleratedBytes) return;
    this.#isReviewDue = true;
    queueMicrotask(this.#review);
  };

  get #isScarce(): boolean {
    return this.#excessBytes > this.bytesMax * scarceShare;
  }

  #mustWait(user: User, step: Step): boolean {
    return this.isFull && this.#slowed[step].has(user) && (this.#isScarce || !this.#isOverdue(user));
  }

  #isOverdue(user: User): boolean {
    const sinceMs = this.#blockedSinceMs.get(user);
    return sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs >= blockedMsMax;
  }

  /** Lets waiters go on in their order. Each gets a microtask to report its bytes before the next is judged. */
  async #wake(): Promise<void> {
    if (this.#isWaking) return;
    this.#isWaking = true;
    const pace = paced(this.#clock);
    for (const waiter of [...this.#waiters]) {
      const { user, step, sinceMs } = waiter;
      const nowMs = this.#clock.monotonicMs();
      if (!this.#mustWait(user, step) || waiter.hasLeft()) waiter.resolve();
      else if (this.#isOverdue(user) || nowMs - sinceMs >= waitMsMax) waiter.reject(noRoom(step));
      else {
        getOrAdd(this.#blockedSinceMs, user, () => nowMs);
        continue;
      }
      this.#waiters.delete(waiter);
      await pace();
    }
    this.#isWaking = false;
  }

  readonly #review = (): void => {
    this.#isReviewDue = false;
    this.#slowed.request.clear();
    this.#slowed.response.clear();
    if (this.isFull) this.#dropIdleBuffers();
    if (this.isFull) this.#reclaim();
    for (const user of this.#blockedSinceMs.keys()) {
      if (!this.#slowed.request.has(user)) this.#blockedSinceMs.delete(user);
    }
    this.#toleratedBytes = this.isFull ? this.#excessBytes + this.bytesMax * smallShare : 0;
    if (this.isFull || this.#waiters.size > 0) this.#reviewLater();
    void this.#wake();
  };

  #reviewLater(): void {
    if (this.#hasTimer) return;
    this.#hasTimer = true;
    const setMs = this.#clock.monotonicMs();
    this.#clock.after(reviewMs, () => {
      this.#hasTimer = false;
      this.#watchedMs += Math.min(this.#clock.monotonicMs() - setMs, reviewGapMsMax);
      this.#review();
    });
  }

  #noteRequestBytes(moreBytes: number): void {
    this.#requestBytes += moreBytes;
    const before = this.#load;
    const passingBytes = this.#requestBytes - this.#bytesByPart.live;
    if (passingBytes > (before === 'busy' ? busyBytes / 2 : busyBytes)) this.#load = 'busy';
    else if (this.#requestBytes > (before === 'light' ? busyBytes : busyBytes / 2)) this.#load = 'steady';
    else this.#load = 'light';
    if (this.#load !== before) this.onLoad?.(this.#load);
  }

  /** Idle buffers save only time, so all of them go before anything that a client would miss. */
  #dropIdleBuffers(): void {
    for (const holding of this.#yielding.keys()) if (holding.part === 'idle_buffers') this.#takeBack(holding);
  }

  #takeBack(holding: Holding): void {
    this.#reclaimsByPart[holding.part] += 1;
    holding.release();
    holding.holder.giveWay!();
  }

  /**
   * Frees a little more than the excess, so that the holdings are not sorted again for each further byte. A spared
   * holding counts as freed, so that nobody else gives way for it.
   */
  #reclaim(): void {
    const { caches, users } = this.#groups();
    const largest = [...this.#yielding.keys()].reduce((a, b) => (b.bytes > a.bytes ? b : a));
    const only = this.#isOnlyConnection(largest) ? largest : undefined;
    let sparedBytes = 0;
    while (this.#excessBytes - sparedBytes > -this.bytesMax * smallShare) {
      const group =
        caches.bytes > this.bytesMax * cachesShareMin
          ? caches
          : users.reduce((a, b) => (b.bytes > a.bytes ? b : a), caches);
      const next = group.members.pop();
      if (next === undefined) return;
      const { holding, state } = next;
      group.bytes = group.members.length === 0 ? 0 : group.bytes - holding.bytes;
      // An earlier holder may have released this holding too.
      if (holding.bytes === 0) continue;
      if (group !== caches && largest.holder.activity === undefined && this.#isAlone(largest, sparedBytes)) return;
      const isOverdrawn = this.#excessBytes > overdraftBytes;
      const mayEnd = state === 'plain' || isOverdrawn || (state === 'stalled' && this.#isWanted(holding));
      const isNeeded = this.#excessBytes > sparedBytes || (sparedBytes === 0 && !holding.holder.isWriting?.());
      if (!mayEnd || holding === only) {
        sparedBytes += holding.bytes;
        if (holding !== only || isOverdrawn) this.#slow(holding.holder.user?.(), state);
      } else if (!isNeeded) return;
      else this.#takeBack(holding);
    }
  }

  /** Makes a holder's user wait at the steps that the holder itself cannot be waiting for. So nothing deadlocks. */
  #slow(user: User, state: State): void {
    const awaitsClient = state === 'moving' || state === 'stalled';
    if (awaitsClient) this.#slowed.response.add(user);
    if (awaitsClient || state === 'working') this.#slowed.request.add(user);
  }

  #isAlone({ holder, bytes }: Holding, sparedBytes: number): boolean {
    const othersBytes = this.#firmBytes + this.#yieldingBytes - this.#bytesByPart.caches - bytes - sparedBytes;
    return holder.mayExceedAlone === true && bytes > 0 && othersBytes < this.bytesMax * smallShare;
  }

  /** Whether no other client holds much. Pages do not count, because they may be the connection's own. */
  #isOnlyConnection(holding: Holding): boolean {
    if (!holding.holder.mayExceedAlone || holding.holder.activity === undefined) return false;
    let othersBytes = -holding.bytes;
    for (const { part, bytes } of this.#yielding.keys()) {
      if (part !== 'caches' && part !== 'pages') othersBytes += bytes;
    }
    return othersBytes < this.bytesMax * smallShare;
  }

  /** Whether freeing the holding would help the node or another connection. */
  #isWanted({ holder: { connection } }: Holding): boolean {
    for (const waiter of this.#waiters) if (connection === undefined || waiter.connection !== connection) return true;
    return this.#isScarce;
  }

  #noteProgress(holding: Holding): void {
    const ageMs = this.#clock.monotonicMs() - this.#yielding.get(holding)!.sinceMs;
    if (ageMs >= bufferingMs) this.#readers.add(holding.holder.connection ?? holding);
  }

  /** Notes the holder's activity, and returns its state. */
  #observe(holding: Holding, notes: Yielding): State {
    const { holder, bytes } = holding;
    const activity = holder.activity?.();
    if (activity !== notes.activity) {
      const isProgress = typeof activity === 'number' && typeof notes.activity === 'number';
      if (isProgress) this.#noteProgress(holding);
      notes.activeMs = this.#watchedMs;
    }
    notes.activity = activity;
    if (typeof activity !== 'number') return activity ?? 'plain';
    const patienceMs = this.#readers.has(holder.connection ?? holding) ? stalledReaderMs : stalledMs;
    if (this.#watchedMs - notes.activeMs < patienceMs) return 'moving';
    return bytes < this.bytesMax * stalledShareMin ? 'waiting' : 'stalled';
  }

  #groups(): { caches: Group; users: Group[] } {
    const nowMs = this.#clock.monotonicMs();
    const isOverdrawn = this.#excessBytes > overdraftBytes;
    const members = [...this.#yielding].map(([holding, notes]) => {
      const state = this.#observe(holding, notes);
      const isWriting = holding.holder.isWriting?.();
      const rank = isWriting && isOverdrawn ? states.length : states.indexOf(state);
      const weight = isWriting ? 0 : holding.bytes * Math.min(Math.max(nowMs - notes.sinceMs, ageMsMin), ageMsMax);
      return { holding, state, rank, weight };
    });
    const emptyGroup = (): Group => ({ bytes: 0, members: [] });
    const caches = emptyGroup();
    const users = new Map<User, Group>();
    for (const member of members.sort((a, b) => b.rank - a.rank || a.weight - b.weight)) {
      const { part, holder, bytes } = member.holding;
      const group = part === 'caches' ? caches : getOrAdd(users, holder.user?.(), emptyGroup);
      group.bytes += bytes;
      group.members.push(member);
    }
    return { caches, users: [...users.values()] };
  }
}

function noRoom(step: Step): BitacoraError {
  const outcome = step === 'request' ? 'the request was not run, and wrote nothing' : 'these rows were not read';
  const advice = 'Read earlier responses, close unused cursors, and try again with fewer large requests at a time.';
  return new BitacoraError('overloaded', `The node's working memory has stayed full, so ${outcome}. ${advice}`);
}

function zeroForEachPart(): Record<Part, number> {
  return Object.fromEntries(parts.map((part) => [part, 0])) as Record<Part, number>;
}
