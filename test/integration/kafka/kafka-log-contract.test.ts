import { logContract } from '../../support/judges/log-contract.ts';
import { kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { freshTopicName } from '../../support/kafka/topics.ts';
import { makeKafkaLog } from '../../support/rigs/kafka-log.ts';

describe(`log contract: ${kafkaName}`, () => {
  logContract(async (context) => {
    const kafka = await sharedKafka(context);
    return async () => makeKafkaLog(kafka, freshTopicName('log'));
  });
});
