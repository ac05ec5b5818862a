import type { Clock } from './clock.ts';
import { BitacoraError, FatalError } from './errors.ts';
import type { Logger } from './logger.ts';
import { type Holding, WorkingMemory } from './working-memory.ts';

/**
 * The activities of which a user may have only a limited number at a time: running queries, or live results and
 * watches.
 */
export type Place = 'queries' | 'live';
type Kind = 'requests' | Place;

/** The limits from lines of the access file. The value `none` is stored as Infinity. */
export type Limits = Readonly<Partial<Record<Kind, number>>>;

/** The members of an access `Entry` that are needed to find a user's limits. */
interface User {
  readonly name: string;
  readonly limits?: Limits;
  readonly login?: object;
}

const limitForm = 'limit:requests=N, limit:queries=N or limit:live=N, where N is at least 1, or none';

/** The default limits for a JWT. They allow ten browser tabs with 40 live results each. */
const loginLimits: Limits = { requests: 200, queries: 32, live: 400 };
const secondMs = 1_000;
/** The log reports a user's refusals at most once in this time, and the node looks for idle users this often. */
const periodMs = 60_000;
/** The memory that a user's counts take besides the name. */
const usageBytes = 200;

const texts: Readonly<Record<Kind, { readonly unit: string; readonly cure: string }>> = {
  requests: { unit: 'requests a second', cure: 'Try again in a second' },
  queries: { unit: 'running queries', cure: 'Try again when one of them has ended' },
  live: { unit: 'live results and watches', cure: 'Close some of them' },
};

export function isLimit(word: string): boolean {
  return /^limit:/i.test(word);
}

/** Reads the limits among the words of one line. Throws a `FatalError` if one is wrong or repeated. */
export function parseLimits(words: readonly string[]): Limits {
  const limits: Partial<Record<Kind, number>> = {};
  for (const word of words.filter(isLimit)) {
    const [, kind, value] = /^limit:(requests|queries|live)=([1-9]\d{0,8}|none)$/.exec(word.toLowerCase()) ?? [];
    if (kind === undefined) throw new FatalError(`${JSON.stringify(word)} is not a limit: expected ${limitForm}`);
    if (kind in limits) throw new FatalError(`it has limit:${kind} twice`);
    limits[kind as Kind] = value === 'none' ? Number.POSITIVE_INFINITY : Number(value);
  }
  return limits;
}

/**
 * Returns the highest limit of each kind among the lines that match one JWT. A line that does not set a limit is
 * ignored for that limit.
 */
export function highestLimits(lines: readonly { readonly limits?: Limits }[]): Limits {
  const highest: Partial<Record<Kind, number>> = {};
  for (const { limits = {} } of lines) {
    for (const kind of Object.keys(limits) as Kind[]) highest[kind] = Math.max(highest[kind] ?? 0, limits[kind]!);
  }
  return highest;
}

/** Returns a user's limit of this kind, or undefined if there is none. Only JWTs have default limits. */
export function limitOf({ limits, login }: User, kind: Kind): number | undefined {
  const limit = limits?.[kind] ?? (login && loginLimits[kind]);
  return limit === Number.POSITIVE_INFINITY ? undefined : limit;
}

interface Usage extends Record<Place, number> {
  /**
   * The level of a leaky bucket. Each request adds 1,000 ms divided by the limit, and the level falls as time passes.
   */
  owedMs: number;
  /** `owedMs` was computed at this time. */
  atMs: number;
  /** The log gets no line about the user before this time. */
  quietUntilMs: number;
}

/**
 * Enforces each user's limits at one node. All tokens with the same user name share the counts, so a new token does not
 * reset them.
 */
export class UserLimits {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #users = new Map<string, Usage>();
  readonly #held: Holding;
  #cancelSweep: (() => void) | undefined;

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }, account = new WorkingMemory()) {
    this.#held = account.open('bookkeeping');
    this.#clock = clock;
    this.#logger = logger;
  }

  get userCount(): number {
    return this.#users.size;
  }

  /** Counts one request, or throws `too_many_requests`. A refused request does not count. */
  count(entry: User): void {
    const limit = limitOf(entry, 'requests');
    if (limit === undefined) return;
    const usage = this.#usageOf(entry);
    if (!fits(usage, limit)) throw this.#refusal(entry, usage, 'requests');
    usage.owedMs += secondMs / limit;
  }

  /**
   * Counts one more running query or live result, or throws `too_many_requests`. Returns a function that releases it,
   * and that is safe to call twice. Returns undefined if the user has no such limit.
   */
  hold(entry: User, place: Place): (() => void) | undefined {
    const limit = limitOf(entry, place);
    if (limit === undefined) return undefined;
    const usage = this.#usageOf(entry);
    if (usage[place] >= limit) throw this.#refusal(entry, usage, place);
    usage[place] += 1;
    let isHeld = true;
    return () => {
      if (isHeld) usage[place] -= 1;
      isHeld = false;
    };
  }

  /** Returns whether a query would be let in now. It counts and logs nothing. */
  hasRoom(entry: User): boolean {
    const requests = limitOf(entry, 'requests');
    const queries = limitOf(entry, 'queries');
    if (requests === undefined && queries === undefined) return true;
    const usage = this.#usageOf(entry);
    return (requests === undefined || fits(usage, requests)) && (queries === undefined || usage.queries < queries);
  }

  stop(): void {
    this.#cancelSweep?.();
  }

  #usageOf({ name }: User): Usage {
    const nowMs = this.#clock.monotonicMs();
    const usage = this.#users.get(name) ?? this.#add(name, nowMs);
    usage.owedMs = Math.max(0, usage.owedMs - (nowMs - usage.atMs));
    usage.atMs = nowMs;
    this.#cancelSweep ??= this.#clock.after(periodMs, this.#sweep);
    return usage;
  }

  #add(name: string, nowMs: number): Usage {
    const usage = { queries: 0, live: 0, owedMs: 0, atMs: nowMs, quietUntilMs: 0 };
    this.#users.set(name, usage);
    this.#held.add(usageBytes + name.length);
    return usage;
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.monotonicMs();
    for (const [user, { queries, live, owedMs, atMs, quietUntilMs }] of this.#users) {
      if (queries + live > 0 || nowMs < Math.max(atMs + owedMs, quietUntilMs)) continue;
      this.#users.delete(user);
      this.#held.add(-(usageBytes + user.length));
    }
    this.#cancelSweep = this.#users.size === 0 ? undefined : this.#clock.after(periodMs, this.#sweep);
  };

  #refusal(entry: User, usage: Usage, kind: Kind): BitacoraError {
    const { name } = entry;
    const setting = `limit:${kind}=${limitOf(entry, kind)}`;
    if (usage.atMs >= usage.quietUntilMs) {
      usage.quietUntilMs = usage.atMs + periodMs;
      const message = `refused a request: the user has reached ${setting}; further refusals are not logged for a minute`;
      this.#logger.warn({ audit: true, name }, message);
    }
    const { unit, cure } = texts[kind];
    const detail = `"${name}" has reached the limit on ${unit} at this node (${setting}). ${cure}.`;
    return new BitacoraError('too_many_requests', detail);
  }
}

/**
 * Whether one more request is within the limit. A whole second's requests may come in one burst. The 1e-6 allows for
 * floating-point rounding.
 */
function fits({ owedMs }: Usage, limit: number): boolean {
  return owedMs + secondMs / limit <= secondMs + 1e-6;
}
