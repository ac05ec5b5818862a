import type { Kafka } from './kafka.ts';
import { createTopic, deleteTopic, freshTopicName, produceRaw } from './topics.ts';

/** Two topics of one name, one after the other. They differ only in their values: `{"n":1}`, and then `{"n":2}`. */
export class Twins {
  readonly topic = freshTopicName('twins');
  readonly timestampMs = Date.now();
  readonly #kafka: Kafka;
  readonly #keys: readonly string[];

  private constructor(kafka: Kafka, keys: readonly string[]) {
    this.#kafka = kafka;
    this.#keys = keys;
  }

  /** Creates the first topic, with one partition that has the keys in their order. */
  static async create(kafka: Kafka, keys: readonly string[]): Promise<Twins> {
    const twins = new Twins(kafka, keys);
    await twins.#fill(1);
    return twins;
  }

  async replace(): Promise<void> {
    await deleteTopic(this.#kafka, this.topic);
    await this.#fill(2);
  }

  async #fill(n: number): Promise<void> {
    await createTopic(this.#kafka, this.topic, { config: { 'cleanup.policy': 'compact' } });
    const records = this.#keys.map((key) => ({ key, value: `{"n":${n}}`, timestamp: String(this.timestampMs) }));
    await produceRaw(this.#kafka, this.topic, records);
  }
}
