import { expect } from 'chai';
import { testSeed } from '../support/generators/seeds.ts';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import {
  abortedTransaction,
  createTopic,
  freshTopicName,
  openTransaction,
  produceRaw,
} from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { Random } from '../support/protocol/mutations.ts';

describe(`a node that starts while a transaction is open, on ${kafkaName}, TEST_SEED=${testSeed}`, () => {
  let kafka: Kafka;
  let node: NodeProcess | undefined;

  before(async function () {
    kafka = await sharedKafka(this);
  });
  after(() => node?.kill());

  it('is ready with all that was committed before it, and has the rest when the transaction ends', async function () {
    this.timeout(120_000);
    const random = new Random(testSeed);
    const topic = freshTopicName('tail');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    const expected = new Map<string, string | null>();
    for (let step = 0; step < 12; step += 1) {
      const key = `key-${random.below(5)}`;
      const value = random.below(4) === 0 ? null : `value-${step}`;
      const kind = random.pick(['record', 'committed', 'aborted']);
      if (kind === 'record') await produceRaw(kafka, topic, [{ key, value }]);
      else if (kind === 'aborted') await abortedTransaction(kafka, topic, [{ key, value }]);
      else await (await openTransaction(kafka, topic, [{ key, value }])).commit();
      if (kind !== 'aborted') expected.set(key, value);
    }
    const transaction = await openTransaction(kafka, topic, [{ key: 'open', value: 'v' }]);
    await produceRaw(kafka, topic, [{ key: 'behind', value: 'v' }]);

    const started = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic });
    node = started;
    await started.ready();
    const read = async (key: string) =>
      ((await (await started.fetch(`/rpc?key=${key}`)).json()) as { value?: string }).value ?? null;
    for (const [key, value] of expected) expect(await read(key), key).to.equal(value);
    expect([await read('open'), await read('behind')]).to.deep.equal([null, null]);
    const isCommitted = random.below(2) === 0;
    await (isCommitted ? transaction.commit() : transaction.abort());
    await started.until(async () => (await read('behind')) === 'v');
    expect(await read('open')).to.equal(isCommitted ? 'v' : null);
  });
});
