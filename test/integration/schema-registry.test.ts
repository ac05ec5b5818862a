import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { runWell } from '../support/conformance/program.ts';
import { pythonWith } from '../support/conformance/python.ts';
import { type Kafka, kafkaName, orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { type Registry, startRegistry } from '../support/registry/registry.ts';

const writer = fileURLToPath(new URL('../support/registry/writer.py', import.meta.url));
const packages = 'confluent-kafka[avro,json,protobuf,schemaregistry]==2.12.2';
const ana = {
  id: '9223372036854775807',
  name: 'Ana Ñ',
  balance: '-1234.50',
  photo: '/wA=',
  born: '1990-02-28',
  seen: '2026-12-17T10:15:30.123456Z',
  score: 0.1,
  email: 'ana@example.com',
  state: 'ACTIVE',
  tags: { a: [1, -2] },
  friend: null,
};

const profile = { ...ana, friend: { ...ana, id: 1 } };
const expected = {
  avro: { value: profile, type: 'AVRO' },
  json: { value: { amount: 12.5, for: ['a', null] }, type: 'JSON' },
  protobuf: {
    value: { orderId: '18446744073709551615', placedAt: '2026-12-17T10:15:30.000001Z', weights: [0.1, 2.5] },
    type: 'PROTOBUF',
  },
};

describe(`values of confluent-kafka's serializers on ${kafkaName}`, () => {
  let kafka: Kafka;
  let registry: Registry;
  let folder: string;
  const topic = freshTopicName('schemas');
  const nodes: InProcessNode[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
    const starting = startRegistry();
    const python = await orSkip(this, pythonWith(packages));
    registry = await orSkip(this, starting);
    folder = await mkdtemp(join(tmpdir(), 'bitacora-formats-'));
    await createTopic(kafka, topic, { config: { 'cleanup.policy': 'compact' } });
    await runWell(python, [writer, kafka.brokerList, registry.url, topic]);
  });

  after(async () => {
    await Promise.all(nodes.map((node) => node.end()));
    await registry?.stop();
    if (folder !== undefined) await rm(folder, { recursive: true });
  });

  const start = async (environment: Record<string, string> = {}): Promise<InProcessNode> => {
    const node = await InProcessNode.start({
      BROKER_LIST: kafka.brokerList,
      KAFKA_TOPIC: topic,
      DATA_DIR: folder,
      SCHEMA_REGISTRY_URL: registry.url,
      ...environment,
    });
    nodes.push(node);
    return node.ready();
  };

  const checkValues = async (node: InProcessNode): Promise<void> => {
    for (const [key, { value, type }] of Object.entries(expected)) {
      const found = (await (await node.fetch(`/rpc?key=${key}`)).json()) as { value: unknown; schema: object };
      expect(found.value, key).to.deep.equal(value);
      expect(found.schema).to.include({ type }).and.have.property('id').that.is.a('number');
    }
  };

  it('are JSON, field by field', async () => {
    await checkValues(await start());
  });

  it('are the same bytes when the JSON is written again', async () => {
    const node = await start({ VALUE_FORMAT: 'registry' });
    const headers = { 'content-type': 'application/json' };
    const written = await node.fetch('/rpc?key=copy', { method: 'PUT', headers, body: JSON.stringify(profile) });
    expect(written.status).to.equal(200);
    const bytesOf = async (key: string) => {
      const response = await node.fetch(`/rpc?key=${key}`, { headers: { accept: 'application/octet-stream' } });
      return Buffer.from(await response.arrayBuffer());
    };
    expect(await bytesOf('copy')).to.deep.equal(await bytesOf('avro'));
    const wrong = { ...profile, born: 'soon' };
    const refused = await node.fetch('/rpc?key=copy', { method: 'PUT', headers, body: JSON.stringify(wrong) });
    expect(refused.status).to.equal(422);
    expect(((await refused.json()) as { detail: string }).detail).to.include('"born" must be a date');
  });

  it('are still JSON after a restart without the registry', async () => {
    await registry.stop();
    await checkValues(await start());
  });
});
