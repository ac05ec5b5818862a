import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { expectSmoothRestarts } from '../support/nodes/rolling-restart.ts';

describe(`rolling restarts of three nodes on ${kafkaName} fail no request to another node, and lose no increment`, function () {
  this.timeout(600_000);
  let kafka: Kafka;

  before(async function () {
    kafka = await sharedKafka(this);
  });

  it('with PEERS', () => expectSmoothRestarts(kafka, 1, (_, peers) => ({ PEERS: peers })));

  it('with reader threads', () => expectSmoothRestarts(kafka, 1, () => ({ READ_THREADS: '1' })));

  it('with SHARD', () => expectSmoothRestarts(kafka, 1, (node) => ({ SHARD: `${node}/3` })));

  it('in ten rounds', () => expectSmoothRestarts(kafka, 10));
});
