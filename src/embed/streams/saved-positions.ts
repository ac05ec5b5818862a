import type { KafkaClient } from '../../kafka/client.ts';
import { unfit } from '../../kafka/follow/topic-guard.ts';
import type { Log, RecordSlices, TopicDescription } from '../../kafka/log.ts';
import { isCopy, type Origin } from '../../kafka/origin.ts';
import type { EncodableRecord } from '../../kafka/protocol/batch-encoder.ts';
import { readAllKeys } from '../../kafka/read/all-keys.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { recordAt } from '../../table/protocol/records.ts';
import type { Kafka } from '../kafka.ts';
import { untilTransactionsEnd } from './open-transactions.ts';
import type { Position } from './trail.ts';

/** The value of a record in the topic of positions. Its key ends with the number of the source's partition. */
interface Saved extends Position {
  readonly version: typeof version;
  /** The ids of the stream's two topics. They are absent if Kafka has no topic ids. */
  readonly sourceId: string | undefined;
  readonly targetId: string | undefined;
  /** The Kafka cluster's id. It reveals a copy on another cluster even without topic ids. Older releases omit it. */
  readonly origin: Origin;
}

type TopicIds = Pick<Saved, 'sourceId' | 'targetId' | 'origin'>;

const version = 1;
const topicSuffix = '-positions';
const settings = { partitions: 1, maxMessageBytes: 64 * 1024, uncompactedBytesMax: 16 * 1024 * 1024 };

/**
 * A copy of a stream's positions in a compacted topic. Kafka forgets the offsets of a consumer group that has had no
 * member for `offsets.retention.minutes`. Without this copy, the stream would then write all its output again.
 */
export class SavedPositions {
  readonly topic: string;
  readonly #log: Log;
  readonly #ids: TopicIds;
  readonly #kafka: Kafka;
  readonly #keyPrefix: string;

  private constructor(kafka: Kafka, topic: string, ids: TopicIds, keyPrefix = '') {
    this.topic = topic;
    this.#log = kafka.client.topic(topic);
    this.#ids = ids;
    this.#kafka = kafka;
    this.#keyPrefix = keyPrefix;
  }

  /** Finds or creates the topic. Rejects with `log_rejected` if Kafka does not let the stream write to it. */
  static async open(
    kafka: Kafka,
    streamName: string,
    source: TopicDescription,
    target: TopicDescription,
  ): Promise<SavedPositions> {
    const ids = { sourceId: source.topicId, targetId: target.topicId, origin: { clusterId: source.clusterId } };
    const positions = new SavedPositions(kafka, streamName + topicSuffix, ids);
    await positions.#prepare().catch((error: unknown) => positions.#explainRefusal(error));
    return positions;
  }

  /** Returns the positions of the step `reduce`, whose source is the repartition topic. */
  ofReduce(source: TopicDescription): SavedPositions {
    return new SavedPositions(this.#kafka, this.topic, { ...this.#ids, sourceId: source.topicId }, 'reduce-');
  }

  /** Returns the record that saves a partition's position. The caller writes it in the transaction of the output. */
  recordOf(partition: number, position: Position): EncodableRecord {
    const value = Buffer.from(JSON.stringify({ version, ...this.#ids, ...position } satisfies Saved));
    return { key: Buffer.from(this.#keyPrefix + partition), value, timestampMs: Date.now() };
  }

  /**
   * Returns the saved position of each partition. An item is undefined if there is none, or if one of the two topics
   * was recreated since.
   */
  async find(partitions: readonly number[]): Promise<(Position | undefined)[]> {
    await untilTransactionsEnd(this.topic, this.#log);
    return this.#visible(partitions);
  }

  /** Whether one of the partitions has a position. It does not wait for open transactions. */
  async hasAny(partitions: readonly number[]): Promise<boolean> {
    return (await this.#visible(partitions)).some(Boolean);
  }

  async #visible(partitions: readonly number[]): Promise<(Position | undefined)[]> {
    const values = await this.#lastValues().catch((error: unknown) => this.#explainRefusal(error));
    return partitions.map((partition) => {
      const text = values.get(this.#keyPrefix + partition);
      return text === undefined ? undefined : this.#positionIn(text);
    });
  }

  #positionIn(text: string): Position | undefined {
    const saved = parse(text);
    if (saved === undefined) {
      const detail = `Topic "${this.topic}" has a position that this version cannot read. Use a newer version, or set the offsets of the stream's consumer group.`;
      throw new BitacoraError('topic_unusable', detail);
    }
    const isRecreated = (['sourceId', 'targetId'] as const).some(
      (name) => saved[name] !== undefined && saved[name] !== this.#ids[name],
    );
    return isRecreated ? undefined : saved;
  }

  async #prepare(): Promise<void> {
    const log = this.#log;
    const found = await log.describe();
    if (found === undefined) await log.create(settings);
    const whyUnfit = found && unfit(found);
    if (whyUnfit !== undefined) throw new BitacoraError('log_rejected', whyUnfit);
    // Try a write now, because a refusal during a transaction would stop the stream.
    const probe = { partition: 0, key: Buffer.from('probe'), value: null, timestampMs: Date.now() };
    await log.append(probe).finally(() => log.stop());
  }

  async #lastValues(): Promise<Map<string, string | undefined>> {
    const last = new Map<string, string | undefined>();
    const onRecords = (slices: RecordSlices): void => {
      for (let i = 0; i < slices.count; i += 1) {
        const record = recordAt(slices, i);
        const text = record.value?.toString();
        if (!isCopy(this.#ids.origin, text)) last.set(String(record.key), text);
      }
    };
    await readAllKeys(this.#log, onRecords);
    return last;
  }

  /** Rethrows the error. If Kafka has refused the stream, the new error says which rights it needs. */
  #explainRefusal(error: unknown): never {
    if (!(error instanceof BitacoraError) || error.code !== 'log_rejected') throw error;
    const detail = `The stream cannot use topic "${this.topic}", which keeps its place when Kafka forgets its offsets. Let it create, read and write that topic: ${error.detail}`;
    throw new BitacoraError('log_rejected', detail, { cause: error });
  }
}

/** Deletes the saved positions of the stream with this consumer group, if there are any, so that it starts over. */
export async function forgetPositions(client: KafkaClient, group: string): Promise<void> {
  const topic = group + topicSuffix;
  // A group's name may have characters that Kafka refuses in a topic's.
  if (!group.includes('-to-') || !/^[\w.-]{1,249}$/.test(topic)) return;
  const saved = [...((await client.compactedTopic(topic))?.values ?? [])];
  // A topic with other records is a user's own.
  if (!saved.every(([key, { value }]) => /^(reduce-)?\d+$/.test(key) && parse(value) !== undefined)) return;
  const log = client.topic(topic);
  const forget = (key: string) =>
    log.append({ partition: 0, key: Buffer.from(key), value: null, timestampMs: Date.now() });
  await Promise.all(saved.map(([key]) => forget(key))).finally(() => log.stop());
}

function parse(text: string): Saved | undefined {
  try {
    const saved = JSON.parse(text) as Saved;
    return saved.version === version && Number.isSafeInteger(saved.position) ? saved : undefined;
  } catch {
    return undefined;
  }
}
