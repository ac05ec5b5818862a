import { fileURLToPath } from 'node:url';
import type { Context } from 'mocha';
import { javaKafka } from '../kafka/java.ts';
import { runJava } from '../kafka/java-host.ts';
import { orSkip } from '../kafka/kafka.ts';

const oraclePath = fileURLToPath(new URL('KafkaOracle.java', import.meta.url));

/** What Kafka's own classes can be asked. */
export interface Questions {
  /** The text of `common/message/<message>.json`, comments and all. */
  definition: { ask: { message: string }; answer: { text: string } };
  /** `value` as Kafka's own JSON form of the message has it: bytes in base64, UUIDs in the URL's base64. */
  frame: {
    ask: { message: string; version: number; correlationId: number; clientId: string; value: unknown };
    answer: { hex: string };
  };
  /** Whether Connect's `JsonConverter` takes a record with `schema` and `payload`. */
  connectReads: { ask: { json: string }; answer: { reads: boolean } };
  errors: { ask: object; answer: { errors: { name: string; code: number; retriable: boolean }[] } };
  varint: { ask: { kind: string; value: string }; answer: { hex: string } };
  writeBatch: { ask: { batch: object }; answer: { hex: string } };
  readBatches: { ask: { hex: string }; answer: { batches: JavaBatch[] } };
}

export interface JavaBatch {
  readonly records: readonly JavaRecord[];
  readonly [property: string]: unknown;
}

export interface JavaRecord {
  readonly offset: number;
  readonly timestampMs: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [name: string, value: string | null])[];
}

/**
 * Answers in the order of the questions, all by one Java. Rejects with what Kafka says of a question that it cannot
 * answer.
 */
export type Oracle = <Q extends keyof Questions>(
  question: Q,
  asked: readonly Questions[Q]['ask'][],
) => Promise<Questions[Q]['answer'][]>;

/**
 * Kafka's own code to compare with. Skips the suite, or fails it under CI, where there is no Java or no way to get its
 * jars.
 */
export async function kafkaOracle(context: Context): Promise<Oracle> {
  // The jars may have to be downloaded.
  context.timeout(300_000);
  const oracle = await orSkip(context, launchOracle());
  return (question, asked) => orSkip(context, oracle(question, asked));
}

/** Rejects with `Unavailable` where there is no Java or no way to get Kafka's jars. */
export async function launchOracle(): Promise<Oracle> {
  await javaKafka();
  return async (question, asked) => {
    const input = asked.map((each) => `${JSON.stringify({ ask: question, ...each })}\n`).join('');
    const { stdout } = await runJava({ source: oraclePath }, [], input);
    const lines = stdout.split('\n').slice(0, -1);
    if (lines.length !== asked.length) throw new Error(`${lines.length} answers to ${asked.length} questions`);
    return lines.map((line, index) => {
      const { error, ...answer } = JSON.parse(line);
      if (error !== undefined) throw new Error(`Kafka cannot tell ${JSON.stringify(asked[index])}: ${error}`);
      return answer;
    });
  };
}
