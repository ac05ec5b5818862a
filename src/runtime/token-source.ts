import { Backoff, type Clock, withDeadline } from './clock.ts';
import { rootMessage } from './errors.ts';
import type { Logger } from './logger.ts';

/** A bearer token. If it is a JSON Web Token, its claim `exp` limits its life too, besides `expiresAtMs`. */
export interface Token {
  readonly value: string;
  /** Milliseconds since the epoch. */
  readonly expiresAtMs?: number | undefined;
}

/** Gets a new token. `signal` aborts when nobody waits for it any longer. */
export type TokenFunction = (signal: AbortSignal) => Promise<Token | string> | Token | string;

/**
 * Reports that no token could be obtained. The message contains no secret, and there is no `cause`, because a cause
 * might contain one.
 */
export class TokenError extends Error {
  /** Whether the settings are wrong, so that a retry does not help. */
  readonly isRefusal: boolean;

  constructor(message: string, { isRefusal = false } = {}) {
    super(message);
    this.name = 'TokenError';
    this.isRefusal = isRefusal;
  }
}

/** The current token. Its times are by the system clock, which goes on while a machine sleeps. */
interface Held {
  readonly value: string;
  readonly renewAtMs: number;
  /** When the token expires, or Infinity if that is unknown. */
  readonly expiresAtMs: number;
}

/**
 * The time limit for getting a token. It is shorter than the timeout of a login at Kafka, so that users see this error
 * and not a general timeout.
 */
const timeoutMs = 7_000;
/**
 * How long `get` waits for a renewal before it returns the old token that is still valid, or throws the last renewal's
 * error. If it has neither, it waits until the renewal ends.
 */
const patienceMs = 500;
const renewalGapMs = 1_000;
const retryFirstMs = 250;
const retryCapMs = 5_000;
/** The longest delay of a timer. Node.js fires a longer one at once. */
const timerMaxMs = 2 ** 31 - 1;
export const tokenBytesMax = 64 * 1024;

/**
 * Keeps a token, and renews it after half of its life. A token whose expiry is unknown is renewed at each use, at most
 * once a second.
 */
export class TokenSource {
  readonly #name: string;
  readonly #fetch: TokenFunction;
  readonly #clock: Clock;
  readonly #backoff = new Backoff(retryFirstMs, retryCapMs);
  /**
   * One item for each caller of `keepFresh` that still wants background renewals. Only the first caller's logger is
   * used, so that no line is logged twice.
   */
  readonly #keepers: { readonly logger: Logger }[] = [];
  #held: Held | undefined;
  #failure: TokenError | undefined;
  #renewal: Promise<void> | undefined;
  /** The earliest time of the next renewal, by the monotonic clock. */
  #notBeforeMs = Number.NEGATIVE_INFINITY;
  #cancelTimer: () => void = () => {};

  /** `name` identifies the source in messages, as in "no token from NAME". */
  constructor(name: string, fetch: TokenFunction, clock: Clock) {
    this.#name = name;
    this.#fetch = fetch;
    this.#clock = clock;
  }

  /** Returns a token that has not expired. Concurrent callers share one request. Rejects with a `TokenError`. */
  async get(): Promise<string> {
    const clock = this.#clock;
    const isDue = this.#held === undefined || clock.nowMs() >= this.#held.renewAtMs;
    const mayAsk = clock.monotonicMs() >= this.#notBeforeMs || (this.#failure ?? this.#valid()) === undefined;
    if (isDue && mayAsk) {
      const renewal = this.#renew();
      await withDeadline(renewal, patienceMs, clock);
      if ((this.#valid() ?? this.#failure) === undefined) await renewal;
    }
    const value = this.#valid();
    if (value !== undefined) return value;
    throw this.#failure ?? new TokenError(`no token from ${this.#name}: the token expired as it arrived`);
  }

  /** Call this when a server has refused the token. The next `get` asks for another, at most once a second. */
  refused(value: string): void {
    if (this.#held?.value === value) this.#held = { ...this.#held, renewAtMs: Number.NEGATIVE_INFINITY };
  }

  /**
   * Keeps renewing the token in the background, once `get` has fetched the first one. It logs one line when renewals
   * begin to fail, and one when they work again. Returns a function that stops the renewals.
   */
  keepFresh(logger: Logger): () => void {
    const keeper = { logger };
    this.#keepers.push(keeper);
    this.#schedule();
    return () => {
      const index = this.#keepers.indexOf(keeper);
      if (index >= 0) this.#keepers.splice(index, 1);
      this.#schedule();
    };
  }

  #valid(): string | undefined {
    const held = this.#held;
    return held !== undefined && this.#clock.nowMs() < held.expiresAtMs ? held.value : undefined;
  }

  /**
   * Fetches a new token, or joins the fetch in progress. It never rejects, and stores an error in `#failure` instead.
   */
  #renew(): Promise<void> {
    this.#renewal ??= this.#ask()
      .then(
        (held) => this.#succeeded(held),
        (error) => this.#failed(error),
      )
      .finally(() => {
        this.#renewal = undefined;
        this.#schedule();
      });
    return this.#renewal;
  }

  async #ask(): Promise<Held> {
    const giveUp = new AbortController();
    const fetch = this.#fetch;
    const asking = (async () => ({ token: await fetch(giveUp.signal) }))();
    const answer = await withDeadline(asking, timeoutMs, this.#clock);
    if (answer !== undefined) return checked(answer.token, this.#clock.nowMs());
    giveUp.abort();
    throw new TokenError(`no response within ${timeoutMs} ms`);
  }

  #succeeded(held: Held): void {
    if (this.#failure !== undefined) this.#keepers[0]?.logger.info(`got a token from ${this.#name} again`);
    this.#held = held;
    this.#failure = undefined;
    this.#backoff.reset();
    this.#notBeforeMs = this.#clock.monotonicMs() + renewalGapMs;
  }

  #failed(error: unknown): void {
    const isRefusal = error instanceof TokenError && error.isRefusal;
    const failure = new TokenError(`no token from ${this.#name}: ${rootMessage(error)}`, { isRefusal });
    // Log only the first of a series of failures. If there has never been a token, log nothing, because the caller of
    // `get` reports the error.
    if (this.#failure === undefined && this.#held !== undefined) {
      this.#keepers[0]?.logger.warn(`${failure.message}; trying again, and using the last token until it expires`);
    }
    this.#failure = failure;
    this.#notBeforeMs = this.#clock.monotonicMs() + this.#backoff.nextMs();
  }

  #schedule(): void {
    this.#cancelTimer();
    const held = this.#held;
    if (this.#keepers.length === 0 || held === undefined || held.expiresAtMs === Number.POSITIVE_INFINITY) return;
    const clock = this.#clock;
    const delayMs = Math.max(0, held.renewAtMs - clock.nowMs(), this.#notBeforeMs - clock.monotonicMs());
    this.#cancelTimer = clock.after(Math.min(delayMs, timerMaxMs), () => void this.#renew());
  }
}

function checked(token: Token | string, nowMs: number): Held {
  const { value, expiresAtMs: statedMs } = typeof token === 'string' ? ({ value: token } as Token) : (token ?? {});
  if (typeof value !== 'string' || value.length > tokenBytesMax || !/^[\x21-\x7e]+$/.test(value)) {
    throw new TokenError(`expected a token of 1 to ${tokenBytesMax} ASCII characters without spaces`);
  }
  if (statedMs !== undefined && !Number.isFinite(statedMs)) {
    throw new TokenError('expected a number as the expiry of the token');
  }
  const expiresAtMs = Math.min(statedMs ?? Number.POSITIVE_INFINITY, jwtExpiryMs(value));
  if (expiresAtMs <= nowMs) {
    const seconds = Math.round((nowMs - expiresAtMs) / 1_000);
    throw new TokenError(`the token expired ${seconds} s ago, or the clock of this machine is wrong`);
  }
  return { value, expiresAtMs, renewAtMs: Number.isFinite(expiresAtMs) ? (nowMs + expiresAtMs) / 2 : nowMs };
}

/** Returns when a JSON Web Token expires. Returns Infinity for any other token, and for one without an expiry. */
export function jwtExpiryMs(value: string): number {
  try {
    const { exp } = JSON.parse(Buffer.from(value.split('.')[1] ?? '', 'base64url').toString('utf8'));
    return typeof exp === 'number' ? exp * 1_000 : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
