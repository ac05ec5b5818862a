import { crc32 } from 'node:zlib';

/** Returns the partition of a key. `partitions` is the number of partitions. */
export type Partitioner = (key: Uint8Array, partitions: number) => number;

export type PartitionerName = 'murmur2' | 'crc32' | 'fnv1a' | 'murmur2-tag';

/** The default of Java clients and kafkajs (org.apache.kafka.clients.producer.internals.BuiltInPartitioner). */
const murmur2Partitioner: Partitioner = (key, partitions) => (murmur2(key) & 0x7fffffff) % partitions;

/** The default of librdkafka: CRC-32 (IEEE) of the key. */
const crc32Partitioner: Partitioner = (key, partitions) => crc32(key) % partitions;

/**
 * The default of sarama (HashPartitioner), and Hash of kafka-go. It takes FNV-1a as an int32, then the remainder, and
 * then the absolute value.
 */
const fnv1aPartitioner: Partitioner = (key, partitions) => Math.abs(fnv1a(key) % partitions);

/**
 * Hashes only the key's tag with murmur2: the text between the first { and the next }. As in Redis Cluster, keys with
 * the same tag share a partition. If the tag is missing or empty, it hashes the whole key.
 */
const taggedPartitioner: Partitioner = (key, partitions) => {
  const open = key.indexOf(0x7b);
  const close = open < 0 ? -1 : key.indexOf(0x7d, open + 1);
  return murmur2Partitioner(close > open + 1 ? key.subarray(open + 1, close) : key, partitions);
};

export const partitioners: Readonly<Record<PartitionerName, Partitioner>> = {
  murmur2: murmur2Partitioner,
  crc32: crc32Partitioner,
  fnv1a: fnv1aPartitioner,
  'murmur2-tag': taggedPartitioner,
};

/** MurmurHash2 with Kafka's seed (org.apache.kafka.common.utils.Utils.murmur2), as an int32. */
export function murmur2(data: Uint8Array): number {
  const m = 0x5bd1e995;
  const length = data.length;
  let h = 0x9747b28c ^ length;
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    let k = data[at]! | (data[at + 1]! << 8) | (data[at + 2]! << 16) | (data[at + 3]! << 24);
    k = Math.imul(k, m);
    k ^= k >>> 24;
    h = Math.imul(h, m) ^ Math.imul(k, m);
  }
  const rest = length - at;
  if (rest >= 3) h ^= data[at + 2]! << 16;
  if (rest >= 2) h ^= data[at + 1]! << 8;
  if (rest >= 1) h = Math.imul(h ^ data[at]!, m);
  h ^= h >>> 13;
  h = Math.imul(h, m);
  return h ^ (h >>> 15);
}

/** FNV-1a with 32 bits, as an int32. */
function fnv1a(data: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of data) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash | 0;
}
