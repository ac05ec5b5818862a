import { describeAnswers } from '../support/debezium/connectors/judge.ts';
import { record } from '../support/debezium/connectors/record.ts';
import { databases, type Recording, writeRecording } from '../support/debezium/connectors/recording.ts';
import { testSeed as seed } from '../support/generators/seeds.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';

describe(`Debezium's connectors beside their databases, on ${kafkaName} with TEST_SEED=${seed}`, function () {
  this.timeout(1_200_000);
  let kafka: Kafka;
  let recordings: Recording[];

  before(async function () {
    kafka = await sharedKafka(this);
    recordings = await orSkip(this, record(kafka, databases, seed));
    if (process.env.DEBEZIUM_RECORD !== 'true') return;
    for (const [i, database] of databases.entries()) writeRecording(database, recordings[i]!);
  });

  for (const [i, database] of databases.entries()) {
    describeAnswers(
      database,
      () => recordings[i]!,
      async ({ topic }) => {
        const formats = { KEY_FORMAT: 'connect', VALUE_FORMAT: 'debezium' };
        const node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ...formats });
        return node.ready();
      },
    );
  }
});
