import type { Metrics } from '../../runtime/metrics.ts';
import type { ReaderStats } from './reader.ts';
import { unreadableReasons } from './unreadable-batch.ts';

export function registerReaderMetrics(metrics: Metrics, stats: ReaderStats): void {
  metrics.counter(
    'bitacora_log_reader_restarts_total',
    'Fetch requests that a broker did not answer.',
    () => stats.restarts,
  );
  metrics.counter(
    'bitacora_log_reader_disturbances_total',
    'Fetches of an offset that the partition does not have: records were deleted or lost.',
    () => stats.disturbances,
  );
  metrics.counter('bitacora_log_fetches_total', 'Answers to Fetch requests.', () => stats.fetches);
  metrics.counter('bitacora_log_fetched_bytes_total', 'Bytes of answers to Fetch requests.', () => stats.fetchedBytes);
  metrics.counter(
    'bitacora_log_broker_fetched_bytes_total',
    'Bytes of answers to Fetch requests, by the id of the broker. It shows whether KAFKA_RACK has an effect.',
    () => [...stats.fetchedBytesFrom].map(([nodeId, value]) => ({ labels: { broker: String(nodeId) }, value })),
    'broker',
  );
  metrics.counter(
    'bitacora_log_corrupt_batches_total',
    'Fetched batches that cannot be read, by reason.',
    () => unreadableReasons.map((reason) => ({ labels: { reason }, value: stats.unreadable[reason] })),
    'reason',
  );
}
