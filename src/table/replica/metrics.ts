import type { FollowerStatus } from '../../kafka/follow/follower.ts';
import type { Basics } from '../parts.ts';
import type { ApplyCounters } from './apply.ts';

export function registerReplicaMetrics(
  { metrics: { gauge, counter }, store }: Pick<Basics, 'metrics' | 'store'>,
  counters: ApplyCounters,
  status: () => FollowerStatus & { readonly ready: boolean },
): void {
  const byPartition = (name: string, help: string, pick: 'position' | 'end' | 'lag' | 'blocked'): void => {
    const read = () => Object.fromEntries(status().partitions.map((each) => [each.partition, each[pick] ?? 0]));
    gauge(name, help, read, 'partition');
  };
  byPartition('bitacora_position', 'The next offset to apply, by partition.', 'position');
  byPartition('bitacora_log_end', 'The end of each partition when Kafka was last asked.', 'end');
  byPartition('bitacora_lag_offsets', 'Offsets between the position and the end, by partition.', 'lag');
  byPartition(
    'bitacora_blocked_offsets',
    'Offsets that nobody can read until an open transaction ends, by partition.',
    'blocked',
  );
  gauge('bitacora_lag_seconds', 'How long the node has been behind the end of the topic.', () => status().lagMs / 1000);
  gauge(
    'bitacora_age_seconds',
    'The age of each partition’s copy: the time since the node last asked Kafka for an end that it has reached. There is no sample before the first.',
    () =>
      Object.fromEntries(
        status().partitions.flatMap(({ partition, ageMs }) => (ageMs === undefined ? [] : [[partition, ageMs / 1000]])),
      ),
    'partition',
  );
  gauge('bitacora_ready', '1 when the node is ready.', () => (status().ready ? 1 : 0));
  gauge('bitacora_log_answers', '1 when Kafka answered the last request.', () => (status().logAnswers ? 1 : 0));
  gauge('bitacora_values', 'Values held in memory.', () => store.size.values);
  gauge('bitacora_tombstones', 'Tombstones held in memory.', () => store.size.tombstones);
  gauge('bitacora_split_keys', 'Keys with records in several partitions.', () => store.size.splitKeys);
  gauge('bitacora_key_bytes', 'Bytes of keys held.', () => store.size.keyBytes);
  gauge('bitacora_value_bytes', 'Bytes of values held.', () => store.size.valueBytes);
  gauge(
    'bitacora_store_memory_bytes',
    'Memory for keys and values, by kind: live entries, dead ones, unused space, the hash table, and the index for scans.',
    () => {
      const { tableBytes, liveBytes, deadBytes, unusedBytes, indexBytes } = store.memory;
      return { table: tableBytes, live: liveBytes, dead: deadBytes, unused: unusedBytes, index: indexBytes };
    },
    'kind',
  );
  counter(
    'bitacora_records_total',
    'Records read from Kafka, by result: applied, superseded (a newer one is known), or why the node skipped them.',
    () => ({
      applied: counters.applied,
      superseded: counters.superseded,
      without_key: counters.withoutKey + counters.truncations,
      key_too_long: counters.keyTooLong,
      headers_too_long: counters.headersTooLong,
      not_a_row: counters.notRows,
    }),
    'result',
  );
  counter(
    'bitacora_misdated_records_total',
    'Records with a timestamp of more than an hour ahead: a producer’s clock is wrong.',
    () => counters.misdated,
  );
  counter(
    'bitacora_rebuilds_total',
    'Times the node dropped its memory and read the topic again.',
    () => counters.rebuilds,
  );
  counter(
    'bitacora_vanished_values_total',
    'Values that the node dropped because Kafka had deleted their records.',
    () => counters.vanished,
  );
}
