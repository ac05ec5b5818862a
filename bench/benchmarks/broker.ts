import { EmbeddedBroker } from '../../test/support/kafka/embedded-broker.ts';
import { createTopic } from '../../test/support/kafka/topics.ts';
import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { brokerLoad, consumer, producer } from '../support/broker-load.ts';
import { flushDisks, newTopic } from '../support/topics.ts';

/** Java's compilers need about ten million records, which is more than the usual warm-up has. */
const kafkaWarmUpMs = 12_000;

export async function broker(stage: Stage): Promise<Figure[]> {
  // The flag restores the default, which the tests' broker shortens.
  const embedded = await EmbeddedBroker.launch({ flags: ['--compaction-interval-ms', '15000'] });
  stage.defer(() => embedded.stop());
  const topic = await newTopic(stage, {});
  await createTopic(embedded, topic);
  const kafka = { port: Number(stage.kafka.brokerList.split(':')[1]), topic };
  const compare = async (what: string, client: typeof producer): Promise<Figure> => {
    await brokerLoad(client, kafka, stage.size(kafkaWarmUpMs));
    flushDisks();
    return stage.rates(what, {
      bitacora: (durationMs) => brokerLoad(client, { port: embedded.port, topic }, durationMs),
      Kafka: (durationMs) => brokerLoad(client, kafka, durationMs),
    });
  };
  return [
    await compare('Records produced to the embedded broker', producer),
    await compare('Records fetched from the embedded broker', consumer),
  ];
}
