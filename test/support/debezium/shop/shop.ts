import type { Kafka } from '../../kafka/kafka.ts';
import { createTopic, freshTopicName } from '../../kafka/topics.ts';
import type { Answer } from './answers.ts';
import type { Question } from './questions.ts';
import { type TableName, tableNames } from './tables.ts';

export type ByTable<T> = Readonly<Record<TableName, T>>;

/** The state after some changes, once all their records are in the topics. */
export interface Round {
  readonly recordCounts: ByTable<number>;
  readonly liveAnswers: readonly Answer[];
}

/**
 * The three topics of a database, and what the database says about its rows. The topics begin with Debezium's snapshot.
 */
export interface Shop {
  readonly kafka: Kafka;
  readonly topics: ByTable<string>;
  readonly liveQuestions: readonly Question[];
  readonly questions: readonly Question[];
  /** Changes the tables, round by round. */
  rounds(): AsyncIterable<Round>;
  /** Returns the answers to `questions` after the last round. */
  answers(): Promise<readonly Answer[]>;
}

export function byTable<T>(of: (table: TableName) => T): ByTable<T> {
  return Object.fromEntries(tableNames.map((table) => [table, of(table)])) as ByTable<T>;
}

export async function createTopics(kafka: Kafka): Promise<{ prefix: string; topics: ByTable<string> }> {
  const prefix = freshTopicName('shop');
  const topics = byTable((table) => `${prefix}.public.${table}`);
  // Compaction must not remove a change before it is recorded.
  const config = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' };
  await Promise.all(Object.values(topics).map((topic) => createTopic(kafka, topic, { partitions: 2, config })));
  return { prefix, topics };
}
