import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Reachable } from '../test/support/kafka/client.ts';
import { javaKafka } from '../test/support/kafka/java.ts';
import { kafkaJvmFlags } from './kafka-process.ts';

const toolTimeoutMs = 180_000;
/** `KAFKA_HEAP_OPTS` in kafka-producer-perf-test.sh. */
const heapFlags = ['-Xmx512M'];

export interface ProduceLoad {
  readonly topic: string;
  readonly records: number;
  readonly recordBytes: number;
  /** Records per second that are tried. */
  readonly rate: number;
}

/**
 * Kafka's `kafka-producer-perf-test` with acks=all: the 99th percentile from the call of `send` until the
 * acknowledgement, in ms.
 */
export async function producerP99Ms({ brokerList }: Reachable, load: ProduceLoad): Promise<number> {
  const output = await run('org.apache.kafka.tools.ProducerPerformance', [
    '--topic',
    load.topic,
    '--num-records',
    String(load.records),
    '--record-size',
    String(load.recordBytes),
    '--throughput',
    String(load.rate),
    '--producer-props',
    `bootstrap.servers=${brokerList}`,
    'acks=all',
  ]);
  // The last line: 1000 records sent, 999.0 records/sec (0.10 MB/sec), ..., 1 ms 50th, 2 ms 95th, 3 ms 99th, 4 ms
  // 99.9th.
  const [, sent, p99] = /(\d+) records sent, .* (\d+) ms 99th, \d+ ms 99.9th/.exec(output) ?? [];
  if (Number(sent) !== load.records) throw new Error(`the producer did not send all of its records:\n${output}`);
  return Number(p99);
}

async function run(mainClass: string, args: readonly string[]): Promise<string> {
  const { java, classPath } = await javaKafka();
  const flags = [...kafkaJvmFlags, ...heapFlags, '-cp', classPath, mainClass];
  const { stdout } = await promisify(execFile)(java, [...flags, ...args], { timeout: toolTimeoutMs });
  return stdout;
}
