import type { TopicSettings } from './log.ts';

// Beside a table's topic there may be one with the suffix `membersSuffix`. It has the heartbeats of nodes, and the agreement of owners.

export const sideSettings: TopicSettings = {
  partitions: 1,
  maxMessageBytes: 1_048_588,
  uncompactedBytesMax: 1_048_576,
};

/** Begins the keys of all records in it that are not heartbeats. */
export const sideKeyPrefix = 'bitacora/';

/** `bitacora load --topic` writes a record with this key before its first row, and another after its last. */
export const loadKey = `${sideKeyPrefix}load`;

export function loadRecord(state: 'started' | 'finished'): { readonly key: Buffer; readonly value: Buffer } {
  return { key: Buffer.from(loadKey), value: Buffer.from(JSON.stringify({ version: 1, state })) };
}
