import type { Clock } from '../../runtime/clock.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import type { Api } from '../protocol/schema.ts';
import { apis } from './apis.ts';

/**
 * The kinds of request that Kafka throttles separately. `quota` names the quotas that can delay the kind. Log lines and
 * errors list them all, because Kafka does not say which one was exceeded. `request_percentage` applies to all kinds,
 * and delays by a second at most. The client waits no longer than `waitMsMax`, even if the broker asks it to, so that
 * it soon notices if the quota is raised.
 */
const kinds = {
  writes: { quota: 'producer_byte_rate or request_percentage', waitMsMax: 300_000 },
  reads: { quota: 'consumer_byte_rate or request_percentage', waitMsMax: 30_000 },
  requests: { quota: 'request_percentage or controller_mutation_rate', waitMsMax: 30_000 },
} as const;

export type ThrottleKind = keyof typeof kinds;

const allKinds = Object.keys(kinds) as readonly ThrottleKind[];
/**
 * A throttle still counts as current for this long after its end, because a client at its quota is throttled
 * repeatedly, with short breaks.
 */
const breakMsMax = 2_000;
/** A throttle is logged only if the previous throttle of the same kind ended more than this long ago. */
const logAgainAfterMs = 600_000;

/** A request was not sent, because the broker has asked this client to wait. */
export class Throttled extends BitacoraError {
  /** When the throttle ends, by the monotonic clock. */
  readonly untilMs: number;
  /** A clause for messages that names the exceeded quota. */
  readonly reason: string;

  constructor(kind: ThrottleKind, untilMs: number, nowMs: number) {
    const seconds = Math.max(1, Math.ceil((untilMs - nowMs) / 1_000));
    super('quota_exceeded', `${textOf(kind)}. Nothing was written. Try again in ${seconds} s, or raise the quota.`);
    this.untilMs = Math.max(untilMs, nowMs);
    this.reason = textOf(kind);
  }
}

/**
 * Logs, counts and explains the throttles that brokers impose on this client (KIP-219). Each connection does its own
 * waiting.
 */
export class Throttles {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #seen = { writes: unthrottled(), reads: unthrottled(), requests: unthrottled() };

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Counts and logs that a broker has throttled a request of `api` for `throttleTimeMs`. Returns how long the
   * connection must wait, which may be less.
   */
  note(api: Api, throttleTimeMs: number): number {
    const kind = api === apis.produce ? 'writes' : api === apis.fetch ? 'reads' : 'requests';
    const seen = this.#seen[kind];
    const nowMs = this.#clock.monotonicMs();
    const waitMs = Math.min(throttleTimeMs, kinds[kind].waitMsMax);
    if (nowMs - seen.untilMs > logAgainAfterMs) {
      this.#logger.warn(`${textOf(kind)}, so they wait, first for ${waitMs} ms; raise the quota if that is too slow`);
    }
    seen.count += 1;
    seen.totalMs += waitMs;
    seen.untilMs = Math.max(seen.untilMs, nowMs + waitMs);
    return waitMs;
  }

  /**
   * Returns a `Throttled` error if one of the kinds in `among` is being throttled, and otherwise undefined. Callers use
   * it to explain a long delay.
   */
  current(among: readonly ThrottleKind[] = allKinds): Throttled | undefined {
    const nowMs = this.#clock.monotonicMs();
    const kind = among.find((each) => nowMs < this.#seen[each].untilMs + breakMsMax);
    return kind && new Throttled(kind, this.#seen[kind].untilMs, nowMs);
  }

  register(metrics: Metrics): void {
    const byKind = (pick: (seen: Seen) => number) => () =>
      allKinds.map((kind) => ({ labels: { kind }, value: pick(this.#seen[kind]) }));
    metrics.counter(
      'bitacora_log_throttles_total',
      'Responses in which Kafka asked the node to wait because of a quota, by kind: writes, reads or other requests.',
      byKind(({ count }) => count),
      'kind',
    );
    metrics.counter(
      'bitacora_log_throttle_seconds_total',
      'How long connections to Kafka had to wait because of a quota, by kind.',
      byKind(({ totalMs }) => totalMs / 1_000),
      'kind',
    );
  }
}

interface Seen {
  count: number;
  totalMs: number;
  /** When the latest throttle of this kind of request ends, by the monotonic clock. */
  untilMs: number;
}

function unthrottled(): Seen {
  return { count: 0, totalMs: 0, untilMs: Number.NEGATIVE_INFINITY };
}

function textOf(kind: ThrottleKind): string {
  return `Kafka throttles the ${kind} of this client, which exceed its quota (${kinds[kind].quota})`;
}
