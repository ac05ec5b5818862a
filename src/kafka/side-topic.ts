import type { TopicSettings } from './log.ts';

// The settings of the side topic, whose name is the table's topic plus `membersSuffix`. It has the heartbeats of nodes
// and the agreement of owners.

export const sideSettings: TopicSettings = {
  partitions: 1,
  maxMessageBytes: 1_048_588,
  uncompactedBytesMax: 1_048_576,
};

/** The prefix of all keys in the side topic, except those of heartbeats. */
export const sideKeyPrefix = 'bitacora/';

/** `bitacora load --topic` writes a record with this key before its first row, and another after its last. */
export const loadKey = `${sideKeyPrefix}load`;

/** The last record repeats the time of the start, because compaction removes the first one. */
export function loadRecord(state: 'started' | 'finished', startedMs?: number) {
  return { key: Buffer.from(loadKey), value: Buffer.from(JSON.stringify({ version: 1, state, startedMs })) };
}
