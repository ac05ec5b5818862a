import { Partitioners } from 'kafkajs';
import { kafkajsClient } from '../../kafka/client.ts';
import type { Kafka } from '../../kafka/kafka.ts';
import { readFixture, writeFixture } from '../fixture.ts';
import type { Answer } from './answers.ts';
import type { Question } from './questions.ts';
import { type ByTable, createTopics, type Round, type Shop } from './shop.ts';
import type { TableName } from './tables.ts';

export type RecordedRecord = readonly [table: TableName, partition: number, key: string, value: string | null];

export interface Recording {
  readonly snapshot: readonly RecordedRecord[];
  readonly rounds: readonly (Round & { readonly records: readonly RecordedRecord[] })[];
  readonly liveQuestions: readonly Question[];
  readonly questions: readonly Question[];
  readonly answers: readonly Answer[];
}

const fixture = 'shop';
const recordsPerRequest = 25;

export const saveRecording = (recording: Recording): void => writeFixture(fixture, recording);

/** Writes the records that Debezium once wrote, and repeats what PostgreSQL answered then. */
export async function recordedShop(kafka: Kafka): Promise<Shop> {
  const { snapshot, rounds, liveQuestions, questions, answers } = readFixture<Recording>(fixture);
  const { topics } = await createTopics(kafka);
  await produce(kafka, topics, snapshot);
  return {
    kafka,
    topics,
    liveQuestions,
    questions,
    async *rounds() {
      for (const round of rounds) {
        await produce(kafka, topics, round.records);
        yield round;
      }
    },
    answers: async () => answers,
  };
}

async function produce(kafka: Kafka, topics: ByTable<string>, records: readonly RecordedRecord[]): Promise<void> {
  const producer = kafkajsClient(kafka).producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  try {
    for (let start = 0; start < records.length; start += recordsPerRequest) {
      const topicMessages = records
        .slice(start, start + recordsPerRequest)
        .map(([table, partition, key, value]) => ({ topic: topics[table], messages: [{ partition, key, value }] }));
      await producer.sendBatch({ topicMessages });
    }
  } finally {
    await producer.disconnect();
  }
}
