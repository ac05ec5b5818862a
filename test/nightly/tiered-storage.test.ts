import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { javaKafka } from '../support/kafka/java.ts';
import { orSkip } from '../support/kafka/kafka.ts';
import { LocalBroker } from '../support/kafka/local-broker.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { outputOf } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { until } from '../support/until.ts';

const storePath = fileURLToPath(new URL('../support/kafka/SlowRemoteStore.java', import.meta.url));
const values = [1, 2, 3, 4, 5].map((step) => `{"step":${step}}`);
const largeCount = 60;

describe('a real Kafka with a slow remote store', function () {
  this.timeout(300_000);
  const topic = freshTopicName('tiered');
  const large = freshTopicName('tiered-large');
  let kafka: LocalBroker;
  let node: InProcessNode;
  let folder: string;

  before(async function () {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-tiered-'));
    const { java, classPath } = await orSkip(this, javaKafka());
    await promisify(execFile)(join(dirname(java), 'javac'), ['-proc:none', '-cp', classPath, '-d', folder, storePath]);
    const settings = {
      'remote.log.storage.system.enable': 'true',
      'remote.log.storage.manager.class.name': 'SlowRemoteStore',
      'rsm.config.mark': join(folder, 'mark'),
      'remote.log.metadata.manager.listener.name': 'PLAINTEXT',
      'rlmm.config.remote.log.metadata.topic.replication.factor': '1',
      'rlmm.config.remote.log.metadata.topic.num.partitions': '1',
      'remote.log.manager.task.interval.ms': '300',
      'log.retention.check.interval.ms': '300',
      'log.initial.task.delay.ms': '100',
    };
    kafka = await LocalBroker.launch({ settings, classPath: folder });
    const config = { 'remote.storage.enable': 'true', 'retention.ms': '-1', 'local.retention.ms': '500' };
    await createTopic(kafka, topic, { config });
    const records = values.map((value) => ({ key: 'a', value, headers: { ce_type: 'order.paid' } }));
    await produceRaw(kafka, topic, records);
    // These records stay local until all are in one segment, so that one remote read can cover them all.
    await createTopic(kafka, large, { config: { ...config, 'local.retention.ms': '-2' } });
    for (let n = 0; n < largeCount; n += 1) {
      await produceRaw(kafka, large, [{ key: `k${n}`, value: 'x'.repeat(100_000) }]);
    }
    await outputOf(kafka, ['topics', 'alter', large, '--config', 'local.retention.ms=500']);
    for (const name of [topic, large]) {
      await until(async () => !(await readdir(join(kafka.dataFolder, `${name}-0`))).includes(`${'0'.repeat(20)}.log`));
    }
    node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: topic, VALUE_FORMAT: 'json' });
    await node.ready();
  });

  beforeEach(function () {
    return writeFile(join(folder, 'mark'), this.currentTest!.title);
  });

  after(async () => {
    await node?.end();
    await kafka?.stop();
    await rm(folder, { recursive: true });
  });

  it('lets consume print all records before it ends', async () => {
    expect(await outputOf(kafka, ['consume', topic, '--from-beginning', '--exit'])).to.equal(`${values.join('\n')}\n`);
  });

  it('shows all versions of a key', async () => {
    const { versions } = (await (await node.fetch('/rpc/history?key=a')).json()) as { versions: unknown[] };
    expect(versions).to.have.length(values.length);
  });

  it('lets an export go on when the store fails', async () => {
    expect(await outputOf(kafka, ['export', '--topic', topic])).to.include('step');
  });

  it('shows all versions of a key when the store fails', async () => {
    const { versions } = (await (await node.fetch('/rpc/history?key=a&limit=99')).json()) as { versions: unknown[] };
    expect(versions).to.have.length(values.length);
  });

  it('lets consume read megabytes from a narrow store', async () => {
    const output = await outputOf(kafka, ['consume', large, '--from-beginning', '--exit']);
    expect(output.trimEnd().split('\n')).to.have.length(largeCount);
  });

  it('lets a node read megabytes from a narrow store', async () => {
    const other = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: large });
    try {
      await other.ready();
      expect((await other.fetch('/rpc?key=k0')).status).to.equal(200);
    } finally {
      await other.end();
    }
  });

  it('keeps the headers in a PATCH', async () => {
    const patch = { method: 'PATCH', headers: { 'Content-Type': 'application/merge-patch+json' }, body: '{"step":6}' };
    await until(async () => (await node.fetch('/rpc?key=a', patch)).status === 200);
    expect(await (await node.fetch('/rpc?key=a&headers=true')).text()).to.include('order.paid');
  });
});
