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

export function loadRecord(state: 'started' | 'finished'): { readonly key: Buffer; readonly value: Buffer } {
  return { key: Buffer.from(loadKey), value: Buffer.from(JSON.stringify({ version: 1, state })) };
}
