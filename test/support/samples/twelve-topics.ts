import { readFileSync } from 'node:fs';
import { type Message, Partitioners } from 'kafkajs';
import { type ScriptedRegistry, scriptedRegistry } from '../fakes/scripted-registry.ts';
import { kafkajsClient } from '../kafka/client.ts';
import type { Kafka } from '../kafka/kafka.ts';
import { createTopic, freshTopicName } from '../kafka/topics.ts';
import { recorded } from '../nodes/schema-node.ts';

/** A topic, and a filter that finds exactly one of its rows. */
export interface TestTopic {
  /** Its name in `samples`. */
  readonly format: keyof typeof samples;
  readonly topic: string;
  readonly field: string;
  readonly value: string | number;
  /** The same filter in the short syntax, for the console's filter bar. */
  readonly where: string;
  /** The entry's key, and some of its fields by their paths. */
  readonly row: { readonly key: string; readonly fields: Readonly<Record<string, string | number>> };
  /** What a guess should say. */
  readonly keyKind: string;
  readonly valueKind: string;
  readonly rows: 'keys' | 'records';
}

export interface TwelveTopics {
  readonly topics: readonly TestTopic[];
  /** Has the schemas of the topics. The caller stops it. */
  readonly registry: ScriptedRegistry;
}

/** What the real serializers wrote and registered, with bytes in hex. twelve-topics/record.ts records it. */
interface Recording {
  readonly schemas: Record<string, object>;
  readonly topics: Record<string, { key?: string; value: string; headers?: Record<string, string> }[]>;
}

const recording: Recording = JSON.parse(readFileSync(new URL('twelve-topics/records.json', import.meta.url), 'utf8'));
const debeziumFiles: Record<string, string> = { debezium: 'dflt.public.items', 'debezium-plain': 'plain.public.items' };

const bruno = { field: 'name', value: 'Bruno', fields: { name: 'Bruno', visits: 12 } };
const item = { field: 'id', value: 42, key: '{"id":42}', fields: { id: 42, name: 'after bigint' } };
const compacted = { policy: 'compact', rows: 'keys' } as const;
const log = { policy: 'delete', rows: 'records', key: '0:1' } as const;

const samples = {
  text: {
    ...log,
    keyKind: 'none',
    valueKind: 'text',
    field: '$record.value',
    value: 'Bruno logged in',
    fields: { '$record.value': 'Bruno logged in' },
  },
  json: { ...compacted, ...bruno, key: 'bruno', keyKind: 'text', valueKind: 'JSON' },
  'json-events': { ...log, ...bruno, keyKind: 'none', valueKind: 'JSON' },
  numbers: {
    ...log,
    keyKind: 'int',
    valueKind: 'long',
    field: '$record.key',
    value: 2,
    fields: { '$record.key': 2, '$record.value': 12_000 },
  },
  connect: { ...compacted, ...bruno, key: 'bruno', keyKind: 'Connect', valueKind: 'Connect' },
  debezium: { ...item, policy: 'delete', rows: 'keys', keyKind: 'Connect', valueKind: 'Debezium' },
  'debezium-plain': { ...compacted, ...item, keyKind: 'JSON', valueKind: 'Debezium' },
  avro: { ...compacted, ...bruno, key: '{"name":"Bruno"}', keyKind: 'Avro', valueKind: 'Avro' },
  'avro-headers': { ...log, ...bruno, keyKind: 'text', valueKind: 'Avro' },
  protobuf: { ...log, ...bruno, keyKind: 'text', valueKind: 'Protobuf' },
  'json-schema': { ...compacted, ...bruno, key: 'bruno', keyKind: 'text', valueKind: 'JSON Schema' },
  binary: {
    ...log,
    keyKind: 'text',
    valueKind: 'protobuf',
    field: '$record.key',
    value: 'bruno',
    fields: { '$record.key': 'bruno', 1: 'Bruno', 2: 12 },
  },
} as const;

/** The records of one of the topics. */
export function messagesOf(format: TestTopic['format']): Message[] {
  const file = debeziumFiles[format];
  if (file !== undefined) return recorded(file).map(([key, value]) => ({ key, value }));
  const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');
  return recording.topics[format]!.map(({ key, value, headers = {} }) => ({
    key: key === undefined ? null : bytes(key),
    value: bytes(value),
    headers: Object.fromEntries(Object.entries(headers).map(([name, hex]) => [name, bytes(hex)])),
  }));
}

/** A registry with the schemas of `messagesOf`. The caller stops it. */
export function twelveRegistry(): Promise<ScriptedRegistry> {
  return scriptedRegistry({ ...recording.schemas });
}

/** Creates twelve topics of different formats, each with one partition and at least three rows. */
export async function twelveTopics(
  kafka: Kafka,
  nameOf: (format: string) => string = freshTopicName,
): Promise<TwelveTopics> {
  const topics = (Object.keys(samples) as TestTopic['format'][]).map((format): TestTopic => {
    const { field, value, key, fields, keyKind, valueKind, rows } = samples[format];
    const where = `${field}=${JSON.stringify(value)}`;
    return { format, topic: nameOf(format), field, value, where, row: { key, fields }, keyKind, valueKind, rows };
  });
  await Promise.all(
    topics.map(({ format, topic }) =>
      createTopic(kafka, topic, { config: { 'cleanup.policy': samples[format].policy } }),
    ),
  );
  const producer = kafkajsClient(kafka).producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  try {
    await producer.sendBatch({
      topicMessages: topics.map(({ format, topic }) => ({ topic, messages: messagesOf(format) })),
    });
  } finally {
    await producer.disconnect();
  }
  return { topics, registry: await twelveRegistry() };
}
