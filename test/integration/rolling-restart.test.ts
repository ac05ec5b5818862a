import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { expectSmoothRestarts } from '../support/nodes/rolling-restart.ts';

describe(`a rolling restart of three nodes on ${kafkaName}`, () => {
  it('fails no request to another node, and loses no increment', async function () {
    await expectSmoothRestarts(await sharedKafka(this), 1);
  });
});
