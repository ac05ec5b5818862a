import type { ErrorCode } from '../../runtime/errors.ts';
import type { Metrics } from '../../runtime/metrics.ts';

export type CloseReason =
  | 'by_client'
  | 'broken'
  | 'malformed'
  | 'http'
  | 'fault'
  | 'idle'
  | 'handshake_timeout'
  | 'message_timeout'
  | 'not_reading'
  | 'overloaded'
  | 'draining';

export class CallMetrics {
  readonly #calls = new Map<string, Map<string, number>>();
  readonly #closed = new Map<CloseReason, number>();

  constructor(metrics: Metrics, connections: () => number) {
    metrics.counter(
      'bitacora_avro_calls_total',
      'Calls on the Avro port, by message and outcome: ok or the code of an error. A call with several keys counts once.',
      () =>
        [...this.#calls].flatMap(([message, outcomes]) =>
          [...outcomes].map(([outcome, value]) => ({ labels: { message, outcome }, value })),
        ),
      'message',
      'outcome',
    );
    metrics.counter(
      'bitacora_avro_connections_closed_total',
      'Closed connections of the Avro port, by reason. See schemas/README.md.',
      () => [...this.#closed].map(([reason, value]) => ({ labels: { reason }, value })),
      'reason',
    );
    metrics.gauge('bitacora_avro_connections', 'Open connections of the Avro port.', connections);
  }

  /**
   * Counts a call. `message` must be a message name of the node's protocols, or empty. Otherwise clients could create
   * any number of metric labels.
   */
  count(message: string, outcome: 'ok' | ErrorCode, calls = 1): void {
    let outcomes = this.#calls.get(message);
    if (outcomes === undefined) {
      outcomes = new Map();
      this.#calls.set(message, outcomes);
    }
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + calls);
  }

  closed(reason: CloseReason): void {
    this.#closed.set(reason, (this.#closed.get(reason) ?? 0) + 1);
  }
}
