import { isInternalTopic } from '../../topics/topic-name.ts';
import { type Pace, searchNames } from './topic-pattern.ts';

export interface CatalogTopic {
  readonly name: string;
  readonly id: string;
  readonly partitions: number;
}

/** Names a partition by its topic's id, so that a new topic inherits no owners from a deleted one of the same name. */
export type PartitionId = `${string}:${number}`;

export function partitionId(topicId: string, partition: number): PartitionId {
  return `${topicId}:${partition}`;
}

export function parsePartitionId(id: PartitionId): { topicId: string; partition: number } {
  const [topicId = '', partition] = id.split(':');
  return { topicId, partition: Number(partition) };
}

const cachedPatternsMax = 256;

/** The broker's topics at one moment. */
export class TopicCatalog {
  readonly topics: readonly CatalogTopic[];
  readonly byName: ReadonlyMap<string, CatalogTopic>;
  readonly byId: ReadonlyMap<string, CatalogTopic>;
  /** Refusals are kept too, because some clients repeat a refused heartbeat forever. */
  readonly #outcomesByPattern = new Map<string, Promise<readonly string[]>>();

  constructor(topics: readonly CatalogTopic[]) {
    this.topics = topics;
    this.byName = new Map(topics.map((topic) => [topic.name, topic]));
    this.byId = new Map(topics.map((topic) => [topic.id, topic]));
  }

  /** Returns the names that match as a whole, except internal topics. Rejects as `searchNames` does. */
  matching(pattern: string, pace: Pace): Promise<readonly string[]> {
    let outcome = this.#outcomesByPattern.get(pattern);
    if (outcome === undefined) {
      const names = [...this.byName.keys()].filter((name) => !isInternalTopic(name));
      outcome = searchNames(pattern, names, pace);
      if (this.#outcomesByPattern.size === cachedPatternsMax) this.#outcomesByPattern.clear();
      this.#outcomesByPattern.set(pattern, outcome);
    }
    return outcome;
  }

  /** Groups partitions by topic, as responses list them. A deleted topic has an empty name. */
  byTopic(ids: Iterable<PartitionId>): TopicAssignment[] {
    const byId = new Map<string, number[]>();
    for (const id of ids) {
      const { topicId, partition } = parsePartitionId(id);
      if (!byId.has(topicId)) byId.set(topicId, []);
      byId.get(topicId)!.push(partition);
    }
    return [...byId].map(([topicId, partitions]) => ({
      topicId,
      topicName: this.byId.get(topicId)?.name ?? '',
      partitions: partitions.sort((a, b) => a - b),
    }));
  }
}

export interface TopicAssignment {
  readonly topicId: string;
  readonly topicName: string;
  readonly partitions: number[];
}
