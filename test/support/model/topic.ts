import kafkajs, { type Admin, type Message, type Producer } from 'kafkajs';
import type { Log } from '../../../src/kafka/log.ts';
import { CollectingReader, type ReadRecord } from '../clients/read-log.ts';
import { kafkajsClient } from '../kafka/client.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { makeKafkaLog } from '../rigs/kafka-log.ts';
import { until } from '../until.ts';

export type OnBroker = { readonly broker: Kafka };
type Settings = Readonly<Record<string, string>>;

const { ConfigResourceTypes, Partitioners } = kafkajs;
const entriesOf = (settings: Settings) => Object.entries(settings).map(([name, value]) => ({ name, value }));
const compactAtOnce = { 'delete.retention.ms': '1', 'segment.ms': '50', 'min.cleanable.dirty.ratio': '0' };

/**
 * A topic as Kafka has it. The tests look at its records to learn where writes went, never to learn what a read must
 * return.
 */
export class Topic {
  readonly name: string;
  readonly partitions: number;
  readonly #admin: Admin;
  readonly #producer: Producer;
  readonly #settings: Settings;
  readonly #log: Log;
  #reader: CollectingReader | undefined;

  private constructor(stage: OnBroker, name: string, partitions: number, settings: Settings) {
    this.name = name;
    this.partitions = partitions;
    // A client of kafkajs fails once a topic that it has used is deleted, so topics share none.
    const kafka = kafkajsClient(stage.broker, { connectionTimeout: 20_000 });
    this.#admin = kafka.admin();
    this.#producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    this.#settings = { 'cleanup.policy': 'compact', 'max.message.bytes': '2000000', ...settings };
    this.#log = makeKafkaLog(stage.broker, name);
  }

  static async create(stage: OnBroker, name: string, partitions: number, settings: Settings = {}): Promise<Topic> {
    const topic = new Topic(stage, name, partitions, settings);
    const topics = [{ topic: name, numPartitions: partitions, configEntries: entriesOf(topic.#settings) }];
    await Promise.all([topic.#admin.connect(), topic.#producer.connect()]);
    await topic.#admin.createTopics({ topics, waitForLeaders: false });
    // A real Kafka responds before its broker knows the topic, and a table of records refuses a missing one.
    await until(() => topic.#admin.fetchTopicOffsets(name).catch(() => false), { what: `the leaders of ${name}` });
    return topic;
  }

  /** The records that the last `read` found, oldest first. */
  get records(): readonly ReadRecord[] {
    return this.#reader?.records ?? [];
  }

  /** Returns the name by which nodes identify the topic in their requests to each other. */
  async nameAmongNodes(): Promise<string> {
    const { clusterId } = await this.#admin.describeCluster();
    return `${encodeURIComponent(clusterId)}/${this.name}`;
  }

  async produce(messages: Message[]): Promise<void> {
    await this.#producer.send({ topic: this.name, messages });
  }

  /** Reads on to the end of each partition, and returns these ends. */
  async read(): Promise<readonly number[]> {
    this.#reader ??= new CollectingReader(
      this.#log,
      (await this.#log.ends()).map(({ earliest }) => earliest),
    );
    const { positions } = this.#reader;
    const ends = await this.#log.highWatermarks();
    await until(() => ends.every((end, partition) => positions[partition]! >= end), {
      what: `the end of ${this.name}`,
    });
    return ends;
  }

  /** Deletes the oldest records, as retention does. */
  async deleteBefore(offsets: readonly number[]): Promise<void> {
    const partitions = offsets.map((offset, partition) => ({ partition, offset: String(offset) }));
    // kafkajs looks for the leaders only among the topics that it knows.
    await this.#admin.fetchTopicOffsets(this.name);
    await this.#admin.deleteTopicRecords({ topic: this.name, partitions });
    await this.#readAgain();
  }

  /** Resolves when the broker has removed all overwritten records and all tombstones. */
  async compact(): Promise<void> {
    await this.#configure({ ...this.#settings, ...compactAtOnce });
    await until(
      async () => {
        // The broker looks at a partition again only if it has new records.
        const partitions = new Set(
          this.records.filter(({ value }) => value === null).map(({ partition }) => partition),
        );
        if (partitions.size === 0) return true;
        await this.produce([...partitions].map((partition) => ({ key: Topic.filler, value: null, partition })));
        await this.#readAgain();
        return this.records.every(({ key, value }) => value !== null || key!.equals(Topic.filler));
      },
      { what: `the compaction of ${this.name}` },
    );
    await this.#configure(this.#settings);
  }

  /** Resolves when the broker has removed the overwritten records of one partition. Tombstones stay. */
  async compactValues(partition: number): Promise<void> {
    const { 'delete.retention.ms': _, ...rolling } = compactAtOnce;
    await this.#configure({ ...this.#settings, ...rolling });
    await until(
      async () => {
        await this.produce([{ key: Topic.filler, value: null, partition }]);
        await this.#readAgain();
        const keys = this.records.flatMap((each) => (each.partition === partition ? String(each.key) : []));
        const own = keys.filter((key) => key !== String(Topic.filler));
        return new Set(own).size === own.length;
      },
      { what: `the compaction of ${this.name}` },
    );
    await this.#configure(this.#settings);
  }

  /** The key of tombstones that only make the broker compact. */
  static readonly filler = Buffer.from('\0bitacora/filler');

  async remove(): Promise<void> {
    await this.#reader?.stop();
    await this.#log.stop();
    const admin = this.#admin;
    const topics = (await admin.listTopics()).filter((name) => [this.name, `${this.name}-members`].includes(name));
    await admin.deleteTopics({ topics });
    await Promise.all([admin.disconnect(), this.#producer.disconnect()]);
  }

  async #readAgain(): Promise<void> {
    await this.#reader?.stop();
    this.#reader = undefined;
    await this.read();
  }

  async #configure(settings: Settings): Promise<void> {
    const resources = [{ type: ConfigResourceTypes.TOPIC, name: this.name, configEntries: entriesOf(settings) }];
    await this.#admin.alterConfigs({ validateOnly: false, resources });
  }
}
