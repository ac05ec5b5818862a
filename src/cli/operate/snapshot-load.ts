import { hasOnlyRows } from '../../formats/kept/kept-fields.ts';
import { schemaHeadersIn, withoutSchemaId } from '../../formats/schema-id.ts';
import { TopicAdmin } from '../../kafka/admin.ts';
import { defaultPastMs, keptPastFault } from '../../kafka/follow/kept-past.ts';
import { FatalError } from '../../runtime/errors.ts';
import { counted } from '../../runtime/with-commas.ts';
import { options } from '../../server/config/options.ts';
import { tooOld } from '../../server/topic-rules.ts';
import { ArenaStore } from '../../store/arena-store.ts';
import { timeHeaders } from '../../store/expiry.ts';
import { keyHash } from '../../store/key-hash.ts';
import { SnapshotFile } from '../../store/snapshot/snapshot-file.ts';
import type { StoredValue } from '../../store/store.ts';
import { kafkaCommand } from '../command.ts';
import type { LoggedRecord, NewRecord } from '../kafka/record-json.ts';
import { RecordWriter } from '../kafka/record-writer.ts';
import { readTopics } from '../kafka/topic-reader.ts';
import { ensureTopic, topicEnds } from '../kafka/topics.ts';
import type { ReadGap } from '../kafka/whole-read.ts';
import { withBrokers } from '../kafka/with-brokers.ts';
import { anyText } from '../value-types.ts';
import { withSnapshot } from './snapshot-commands.ts';

/**
 * The lowest max.message.bytes for a new topic. It is the default VALUE_BYTES_MAX plus the room that a node adds when
 * it creates a topic.
 */
const messageBytesMin = 1024 * 1024 + 69_632;
const recordsAtOnce = 500;

export const snapshotLoadCommand = kafkaCommand({
  path: ['snapshot', 'load'],
  summary: 'write the values of a snapshot back to their topic',
  takes: 'FILE',
  flags: {
    topic: { type: anyText, help: 'Write to this topic. Default: the one that the snapshot was made of.' },
    defaults: options.defaults,
    keepPast: {
      ...options.keepPast,
      help: 'How long Kafka keeps old values for an undo, if the topic has to be created.',
    },
    acceptGaps: { help: 'Write even if some records of the topic cannot be read. That may overwrite newer values.' },
    acceptOld: {
      help: 'Write a snapshot that is older than delete.retention.ms to a topic that Kafka has compacted. That may bring deleted keys back.',
    },
  },
  notes: [
    'For a topic that was deleted or has lost records. Creates the topic if it does not exist.',
    'A key stays as it is if the topic has a record of it, or a deletion, that is as new as the value in the snapshot.',
  ],
  examples: ['bitacora snapshot load data/snapshots/bitacora-127.0.0.1-8082.snapshot'],
  async run({ flags, positionals: [path = ''], connection }, { note, interrupted }) {
    await withSnapshot(path, async (snapshot) => {
      if (hasOnlyRows(snapshot.header.coverage)) {
        throw new FatalError(
          `${path} is of a table with "keep: rows", so it does not have the records of the topic. Have their producer write them again`,
        );
      }
      const signal = interrupted();
      const { seed, ordered, positions } = snapshot.header;
      const topic = flags.topic ?? snapshot.header.topic;
      const store = new ArenaStore({ tombstoneRetentionMs: 0, hash: keyHash(seed), ordered });
      await new SnapshotFile({ path, store, seed }).restore(snapshot, signal);
      const nowMs = Date.now();
      let messageBytesMax = messageBytesMin;
      let valueCount = 0;
      for (const [key, { value }] of store.entries(nowMs)) {
        valueCount += 1;
        messageBytesMax = Math.max(messageBytesMax, key.length + value.length + 4_096);
      }
      const keepPastMs =
        flags.keepPast ??
        (await withBrokers(connection, `create topic "${topic}"`, (brokers) =>
          new TopicAdmin({ brokers, topic, clock: brokers.clock }).defaultLagMs(defaultPastMs),
        ));
      const configs = [
        ['cleanup.policy', 'compact'],
        ['max.message.bytes', String(messageBytesMax)],
        ...(keepPastMs ? [['min.compaction.lag.ms', String(keepPastMs)] as const] : []),
      ] as const;
      const wanted = { topic, partitions: positions.length, configs };
      await ensureTopic(connection, wanted, note);
      const description = await withBrokers(connection, `describe topic "${topic}"`, (brokers) =>
        new TopicAdmin({ brokers, topic, clock: brokers.clock }).describe(),
      );
      const fault = description && flags.keepPast ? keptPastFault(description, flags.keepPast) : undefined;
      if (fault !== undefined) note(`bitacora: warning: ${fault.problem} ${fault.advice}`);
      const old = flags.acceptOld ? undefined : tooOld(snapshot.header, description?.deleteRetentionMs ?? 0, nowMs);

      /** Says for each key of the snapshot that has a record in the topic whether one is as new as its value. */
      const isNewer = new Map<string, boolean>();
      /** The offset after the last record that was read, by partition. */
      const nextOffsets = new Map<number, number>();
      let hasHoles = false;
      const compare = async (records: readonly LoggedRecord[]): Promise<void> => {
        for (const { key, timestampMs, partition, offset } of records) {
          hasHoles ||= offset !== (nextOffsets.get(partition) ?? 0);
          nextOffsets.set(partition, offset + 1);
          const kept = key === null ? undefined : store.get(key, nowMs);
          if (kept === undefined) continue;
          const id = key!.toString('latin1');
          isNewer.set(id, timestampMs >= kept.timestampMs || isNewer.get(id) === true);
        }
      };
      const onGap = ({ code, problem, advice }: ReadGap): void => {
        // The load cannot overwrite a record that Kafka has deleted. The other gaps may hide newer values.
        if (flags.acceptGaps || code === 'lost' || code === 'tombstones') note(`bitacora: warning: ${problem}`);
        else throw new FatalError(`nothing was written, because ${problem}. ${advice}. Or add --accept-gaps`);
      };
      const request = { topics: [topic], start: { kind: 'beginning' }, stopsAtEnd: true, onGap, note } as const;
      const ends = await topicEnds(connection, topic);
      await readTopics(connection, request, compare, signal);
      hasHoles ||= [...ends].some(([partition, end]) => end > (nextOffsets.get(partition) ?? 0));
      // A topic with a record at every offset has lost no tombstone. So a new topic takes a snapshot of any age, also
      // after an interrupted load.
      const absent = valueCount - isNewer.size;
      if (old !== undefined && hasHoles && absent > 0) {
        throw new FatalError(
          `nothing was written, because ${old.reason}. Topic "${topic}" has no record of ${counted(absent, 'key')} of the snapshot, ` +
            'which may have been deleted on purpose. To write them all the same, add --accept-old. To look at them first, load into a new topic with --topic',
        );
      }

      const writer = await RecordWriter.open({ connection, topic });
      try {
        let records: NewRecord[] = [];
        for (const [key, stored] of store.entries(nowMs)) {
          signal.throwIfAborted();
          if (!isNewer.get(key.toString('latin1'))) records.push(recordOf(key, stored));
          if (records.length < recordsAtOnce) continue;
          await writer.add(records);
          records = [];
        }
        await writer.add(records);
        await writer.finish();
      } finally {
        await writer.close();
      }
      note(`${writer.written} values written to ${topic}; ${valueCount - writer.written} keys were left as they are`);
    });
  },
});

function recordOf(key: Buffer, { value, partition, timestampMs, expiresAtMs, contentType }: StoredValue): NewRecord {
  const headers = new Map<string, readonly Buffer[]>();
  if (contentType !== undefined) headers.set('content-type', [Buffer.from(withoutSchemaId(contentType), 'latin1')]);
  for (const [name, bytes] of schemaHeadersIn(contentType)) headers.set(name, [bytes]);
  if (expiresAtMs !== undefined) headers.set(timeHeaders.expiresAt, [Buffer.from(String(expiresAtMs))]);
  return { key, value, headers, partition, timestampMs: timestampMs < 0 ? undefined : timestampMs };
}
