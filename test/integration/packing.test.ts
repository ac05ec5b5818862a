import { expect } from 'chai';
import { type Kafka, kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { AccessFile, basic, linesOf, tokenOf } from '../support/nodes/access-file.ts';
import { runCli } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const mebibyte = 2 ** 20;
const secret = 'The patient was sent to the ward for rare diseases. '.repeat(100);
const owner = ['admin'];
const tenant = ['read:*/own:', 'write:*/own:'];

describe(`a large table whose rows some clients may not read, on ${kafkaName}`, () => {
  let kafka: Kafka;
  let node: NodeProcess | undefined;
  let file: AccessFile;
  let topic: string;

  beforeEach(async function () {
    kafka = await sharedKafka(this);
    topic = freshTopicName('packing');
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    for (let first = 0; first < 5_000; first += 100) {
      const records = Array.from({ length: 100 }, (_, i) => ({ key: `hidden:${first + i}`, value: secret }));
      await produceRaw(kafka, topic, records);
    }
  });

  afterEach(async () => {
    await node?.kill();
    file?.remove();
  });

  async function start(rights: Record<string, string[]>, more = {}): Promise<void> {
    file = new AccessFile(rights);
    const environment = { BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, ACCESS_FILE: file.path, ...more };
    node = await NodeProcess.start(environment);
    node.token = tokenOf('owner');
    await node.ready();
  }

  const usedBytes = (): Promise<number> => node!.metric('bitacora_memory_used_bytes');
  const whenPacked = (): Promise<void> => node!.until(async () => (await usedBytes()) < 8 * mebibyte);

  /** Returns by how many MiB the node's memory grows when the tenant writes 4 MiB of the right guess. */
  async function costOfGuess(): Promise<number> {
    const before = await usedBytes();
    for (let i = 0; i < 80; i += 1) {
      const init = { method: 'PUT', body: secret.repeat(10), headers: basic('tenant') };
      expect((await fetch(`${node!.url}/rpc?key=own:${i}`, init)).status).to.equal(200);
    }
    return ((await usedBytes()) - before) / mebibyte;
  }

  it('packs nothing if such a client may write, and says so in the log and in `size`', async () => {
    await start({ owner, tenant });
    await node!.until(async () => node!.output.includes('packs no new values'));
    expect(await usedBytes()).to.be.above(24 * mebibyte);
    expect(await costOfGuess()).to.be.above(3.5);
    const environment = { ACCESS_FILE: file.path, BITACORA_LOG_THREADS: '1' };
    const { stdout, stderr } = await runCli(kafka, ['size', topic, '--json'], '', environment);
    expect(stderr).to.include('"tenant"');
    expect(JSON.parse(String(stdout)).bytes).to.be.above(24 * mebibyte);
  });

  it('keeps its packed rows when such a client is added, and packs none of its writes', async () => {
    await start({ owner });
    await whenPacked();
    file.write(linesOf({ owner, tenant }));
    await node!.until(
      async () => (await fetch(`${node!.url}/rpc?key=own:`, { headers: basic('tenant') })).status === 404,
    );
    expect(await costOfGuess()).to.be.above(3.5);
    expect(await usedBytes()).to.be.below(12 * mebibyte);
  });

  it('packs all writes with BITACORA_PACK=true', async () => {
    await start({ owner, tenant }, { BITACORA_PACK: 'true' });
    await whenPacked();
    expect(await costOfGuess()).to.be.below(1);
  });
});
