import type { FollowerStatus } from '../../kafka/follow/follower.ts';
import type { Basics } from '../parts.ts';
import type { ApplyCounters } from './apply.ts';

export function registerReplicaMetrics(
  { metrics, store }: Pick<Basics, 'metrics' | 'store'>,
  counters: ApplyCounters,
  status: () => FollowerStatus & { readonly ready: boolean },
): void {
  const gauge = (name: string, help: string, read: () => number) => metrics.gauge({ name, help, read });
  const byPartition = (name: string, help: string, pick: 'position' | 'end' | 'lag' | 'blocked') =>
    metrics.gauge({
      name,
      help,
      labelNames: ['partition'],
      read: () =>
        status().partitions.map((partition) => ({
          labels: { partition: String(partition.partition) },
          value: partition[pick] ?? 0,
        })),
    });
  byPartition('bitacora_position', 'The next offset to apply, by partition.', 'position');
  byPartition('bitacora_log_end', 'The end of each partition when Kafka was last asked.', 'end');
  byPartition('bitacora_lag_offsets', 'Offsets between the position and the end, by partition.', 'lag');
  byPartition(
    'bitacora_blocked_offsets',
    'Offsets that nobody can read until an open transaction ends, by partition.',
    'blocked',
  );
  gauge('bitacora_lag_seconds', 'How long the node has been behind the end of the topic.', () => status().lagMs / 1000);
  gauge('bitacora_ready', '1 when the node is ready.', () => (status().ready ? 1 : 0));
  gauge('bitacora_log_answers', '1 when Kafka answered the last request.', () => (status().logAnswers ? 1 : 0));
  gauge('bitacora_values', 'Values held in memory.', () => store.size.values);
  gauge('bitacora_tombstones', 'Tombstones held in memory.', () => store.size.tombstones);
  gauge('bitacora_split_keys', 'Keys with records in several partitions.', () => store.size.splitKeys);
  gauge('bitacora_key_bytes', 'Bytes of keys held.', () => store.size.keyBytes);
  gauge('bitacora_value_bytes', 'Bytes of values held.', () => store.size.valueBytes);
  metrics.gauge({
    name: 'bitacora_store_memory_bytes',
    help: 'Memory for keys and values, by kind: live entries, dead ones, unused space, the hash table, and the index for scans.',
    labelNames: ['kind'],
    read: () => {
      const { tableBytes, liveBytes, deadBytes, unusedBytes, indexBytes } = store.memory;
      const kinds = { table: tableBytes, live: liveBytes, dead: deadBytes, unused: unusedBytes, index: indexBytes };
      return Object.entries(kinds).map(([kind, value]) => ({ labels: { kind }, value }));
    },
  });
  metrics.counter({
    name: 'bitacora_records_total',
    help: 'Records read from Kafka, by result: applied, superseded (a newer one is known), or why the node skipped them.',
    labelNames: ['result'],
    read: () => [
      { labels: { result: 'applied' }, value: counters.applied },
      { labels: { result: 'superseded' }, value: counters.superseded },
      { labels: { result: 'without_key' }, value: counters.withoutKey },
      { labels: { result: 'key_too_long' }, value: counters.keyTooLong },
      { labels: { result: 'headers_too_long' }, value: counters.headersTooLong },
      { labels: { result: 'not_a_row' }, value: counters.notRows },
    ],
  });
  metrics.counter({
    name: 'bitacora_misdated_records_total',
    help: 'Records with a timestamp of more than an hour ahead: a producer’s clock is wrong.',
    read: () => counters.misdated,
  });
  metrics.counter({
    name: 'bitacora_rebuilds_total',
    help: 'Times the node dropped its memory and read the topic again.',
    read: () => counters.rebuilds,
  });
  metrics.counter({
    name: 'bitacora_vanished_values_total',
    help: 'Values that the node dropped because Kafka had deleted their records.',
    read: () => counters.vanished,
  });
}
