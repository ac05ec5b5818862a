import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import type { Measured } from '../../../src/server/sizing/measure.ts';
import type { NodePlan } from '../../../src/server/sizing/plan.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { eventually } from '../../support/until.ts';

const keyCount = 20_000;
const text = 'The parcel has left the warehouse, and the carrier expects to deliver it within two days. '.repeat(24);
const compacted = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' };

function orderOf(id: number): string {
  return JSON.stringify({ id, trace: createHash('sha512').update(String(id)).digest('hex'), text });
}

describe(`bitacora size, on ${kafkaName}`, () => {
  let kafka: Kafka;
  const orders = freshTopicName('orders');
  const small = freshTopicName('small');

  before(async function () {
    kafka = await sharedKafka(this);
    await createTopic(kafka, orders, { partitions: 24, config: compacted });
    await createTopic(kafka, small, { config: compacted });
    const write = async (count: number, valueAt: (id: number) => Message['value']): Promise<void> => {
      for (let first = 0; first < count; first += 5_000) {
        const ids = Array.from({ length: 5_000 }, (_, i) => first + i);
        await produceRaw(
          kafka,
          orders,
          ids.map((id) => ({ key: `order-${id % keyCount}`, value: valueAt(id) })),
        );
      }
    };
    // Each key gets several values, and then a quarter of the keys are deleted.
    await write(2 * keyCount, (id) => `{"id":${id}}`);
    await write(keyCount, orderOf);
    await write(keyCount / 4, () => null);
    await produceRaw(
      kafka,
      small,
      [1, 2, 3, 1].map((id) => ({ key: `order-${id}`, value: orderOf(id) })),
    );
  });

  async function size(...argv: string[]): Promise<Measured & NodePlan> {
    const { code, stdout, stderr } = await runCli(kafka, ['size', '--json', ...argv], '', {
      BITACORA_LOG_THREADS: '1',
    });
    expect(code, stderr).to.equal(0);
    return JSON.parse(String(stdout));
  }

  async function expectNodeToTake(estimate: Measured, settings: Record<string, string>): Promise<void> {
    const formats = { KEY_FORMAT: 'string', VALUE_FORMAT: 'json' };
    const node = await InProcessNode.start({ BROKER_LIST: kafka.brokerList, ...formats, ...settings });
    try {
      await node.ready();
      await eventually(async () => {
        const usedBytes = await node.metric('bitacora_memory_used_bytes');
        expect(usedBytes).to.be.closeTo(estimate.bytes, estimate.bytes / 5);
      });
    } finally {
      await node.end();
    }
  }

  for (const pack of ['true', 'false']) {
    it(`estimates a node's memory from a sample, despite overwrites and deletions, with pack: ${pack}`, async () => {
      const estimate = await size(orders, '--sample', '1MiB', '--indexes', 'trace', '--pack', pack);
      expect(estimate.sampledShare).to.be.below(1);
      expect(estimate.rows).to.be.closeTo(15_000, 750);
      expect(estimate.tombstones).to.be.closeTo(5_000, 500);
      expect(estimate.indexes[0]!.bytes).to.be.above(15_000 * 64);
      await expectNodeToTake(estimate, { KAFKA_TOPIC: orders, INDEXES: 'trace', BITACORA_PACK: pack });
    });
  }

  it('measures all keys of a small topic', async () => {
    const estimate = await size(small);
    expect(estimate).to.include({ rows: 3, recordsRead: 4, sampledShare: 1, nodes: 1 });
    await expectNodeToTake(estimate, { KAFKA_TOPIC: small });
  });

  it('prints the number of nodes whose parts fit into a given memory', async () => {
    const { nodes, memoryMax, bytes } = await size(orders, '--pack', 'false', '--memory', '448MiB');
    expect(nodes).to.be.within(3, 6);
    expect((2 * bytes) / nodes).to.be.below((memoryMax * 2) / 3);
  });

  it('counts the tombstones of rows that are left out, if the table has to be divided', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-size-'));
    const keepWhere = { trace: { $gte: '2' } };
    const table = { topic: orders, valueFormat: 'json', keep: 'rows', keepWhere, partitioner: 'murmur2', pack: false };
    const config = join(folder, 'config.json');
    writeFileSync(config, JSON.stringify({ tables: { orders: table } }));
    try {
      const argv = ['size', orders, '--json', '--memory', '448MiB'];
      const divided = JSON.parse(String((await runCli(kafka, argv, '', { CONFIG_FILE: config })).stdout));
      expect(divided.nodes).to.be.above(1);
      expect(divided.rows + divided.tombstones).to.be.closeTo(keyCount, 1_000);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it('prints the indexes among the settings for the node', async () => {
    const { stdout } = await runCli(kafka, ['size', orders, '--sample', '1MiB', '--indexes', 'trace,id+trace']);
    expect(String(stdout)).to.include(' INDEXES=trace,id+trace, with');
  });

  it('says what a node reserves for SQL, and how to free it', async () => {
    const { stdout } = await runCli(kafka, ['size', small, '--memory', '2GiB'], '', {
      BITACORA_LOG_THREADS: '1',
    });
    expect(String(stdout)).to.include('MEMORY_MAX=613MiB').and.include('BITACORA_SQL_PROCESSES_MAX=0 frees');
  });

  it('refuses what it cannot honour, and says what to do', async () => {
    const expiring = freshTopicName('expiring');
    await createTopic(kafka, expiring, { config: { 'cleanup.policy': 'delete' } });
    const framed = freshTopicName('framed');
    await createTopic(kafka, framed, { config: compacted });
    await produceRaw(kafka, framed, [{ key: 'a', value: Buffer.from([0, 0, 0, 0, 1, 2]) }]);
    const registry = createServer((_, response) => response.writeHead(503).end()).listen(0, '127.0.0.1');
    await once(registry.unref(), 'listening');
    const registryUrl = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
    const refusals: [string[], string][] = [
      [[`${small}x`], 'Kafka lists no topic'],
      [[small, '--memory', '100MiB'], 'raise --memory'],
      [[small, '--replicas', '3'], '--replicas goes with --memory'],
      [[small, '--indexes', 'other:id'], 'has an index for "other"'],
      [
        [framed, '--indexes', 'id', '--value-format', 'registry', '--schema-registry-url', registryUrl],
        'without the schemas',
      ],
      [[expiring], '--allow-retention true'],
      [[orders, '--pack', 'false', '--memory', '448MiB', '--replicas', '20'], 'copy the topic into one with'],
    ];
    for (const [argv, advice] of refusals) {
      const { code, stderr } = await runCli(kafka, ['size', ...argv], '', { BITACORA_LOG_THREADS: '1' });
      expect(stderr).to.include(advice);
      expect(code).to.not.equal(0);
    }
    registry.close();
  });
});
