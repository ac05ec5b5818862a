import { EmbeddedBroker } from '../../test/support/kafka/embedded-broker.ts';
import { createTopic } from '../../test/support/kafka/topics.ts';
import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { brokerLoad, consumer, kafkaPortOf, producer, warmUpKafka } from '../support/broker-load.ts';
import { flushDisks, newTopic } from '../support/topics.ts';

export async function broker(stage: Stage): Promise<Figure[]> {
  // The flag restores the default, which the tests' broker shortens.
  // Kafka does not wait for the disk either.
  const embedded = await EmbeddedBroker.launch({ flags: ['--flush', 'interval', '--compaction-interval-ms', '15000'] });
  stage.defer(() => embedded.stop());
  const topic = await newTopic(stage, {});
  await createTopic(embedded, topic);
  const compare = async (what: string, client: typeof producer): Promise<Figure> => {
    await warmUpKafka(stage, client, topic);
    const loadAt = (port: number) => (durationMs: number) => {
      flushDisks();
      return brokerLoad(client, { port, topic }, durationMs);
    };
    return stage.rates(what, { bitacora: loadAt(embedded.port), Kafka: loadAt(kafkaPortOf(stage)) });
  };
  return [
    await compare('Records produced to the embedded broker', producer),
    await compare('Records fetched from the embedded broker', consumer),
  ];
}
