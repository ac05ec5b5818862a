import { expect } from 'chai';
import { openTable, string } from '../../src/embed/embed.ts';
import { Brokers } from '../../src/kafka/connection/brokers.ts';
import { batchesAt } from '../../src/kafka/read/single-fetch.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { requireKcat, runWell } from '../support/conformance/program.ts';
import { type Kafka, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { program } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { silentLogger } from '../support/rigs/kafka-log.ts';

const small = 'small '.repeat(100);
/** Several blocks of LZ4, and compressed in a thread. */
const large = 'large '.repeat(100_000);

describe('kcat reads what is written with KAFKA_COMPRESSION', () => {
  let kafka: Kafka;
  let node: NodeProcess | undefined;

  before(async function () {
    await orSkip(this, requireKcat());
    kafka = await sharedKafka(this);
  });

  afterEach(() => node?.kill());

  for (const compression of ['gzip', 'snappy', 'lz4'] as const) {
    it(`${compression}: by a node, the library and a command`, async () => {
      const topic = freshTopicName(compression);
      await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
      const env = { BROKER_LIST: kafka.brokerList, KAFKA_COMPRESSION: compression };
      await runWell(process.execPath, [program, 'produce', topic, '--key', 'command'], { stdin: small, env });
      const table = await openTable({ brokers: kafka.brokerList.split(','), topic, compression, value: string });
      await table.put('library', small).finally(() => table.close());
      node = await (await NodeProcess.start({ ...env, KAFKA_TOPIC: topic, WRITE_TIMEOUT_MS: '60000' })).ready();
      const put = async (key: string, body: string, headers = {}): Promise<void> => {
        const init = { method: 'PUT', body, headers: { 'content-type': 'text/plain', ...headers } };
        expect((await node!.fetch(`/rpc?key=${key}`, init)).status).to.equal(200);
        expect(await (await node!.fetch(`/rpc?key=${key}`)).json()).to.include({ value: body });
      };
      await put('plain', large);
      await put('owned', small, { 'if-none-match': '*' });

      const args = ['-b', kafka.brokerList, '-C', '-t', topic, '-e', '-f', '%k=%s\n'];
      const { stdout } = await runWell('kcat', args);
      const lines = stdout.split('\n').filter((line) => /^(command|library|plain|owned)=/.test(line));
      expect(lines).to.deep.equal([`command=${small}`, `library=${small}`, `plain=${large}`, `owned=${small}`]);
      const connection = { brokers: kafka.brokerList.split(','), clientId: 'test', tls: undefined, sasl: undefined };
      const brokers = new Brokers({ connection, clock: systemClock, logger: silentLogger });
      const { found } = await batchesAt(brokers, { topic, partition: 0, offset: 0 }).finally(() => brokers.close());
      const compressed = [...found.batches].filter(({ header }) => header.codec === compression);
      expect(compressed).to.have.length(lines.length);
    });
  }
});
