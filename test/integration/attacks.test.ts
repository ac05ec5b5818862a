import { once } from 'node:events';
import { Agent } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { apiVersionsApi } from '../../src/kafka/protocol/messages/api-versions.ts';
import { metadataApi } from '../../src/kafka/protocol/messages/metadata.ts';
import { produceApi } from '../../src/kafka/protocol/messages/produce.ts';
import { batchHeaderBytes, sealBatch, writeBatch } from '../../src/kafka/protocol/record-batch.ts';
import { WireWriter } from '../../src/kafka/protocol/wire.ts';
import { onLinuxOnly } from '../support/broker/process-use.ts';
import { WireClient } from '../support/broker/wire-client.ts';
import { ask } from '../support/clients/http-client.ts';
import { type AttackedProcess, processWithstands } from '../support/judges/attack.ts';
import { EmbeddedBroker } from '../support/kafka/embedded-broker.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';

const mebibyte = 1024 * 1024;
const gzip = 1;

describe('an attack [limits]', function () {
  this.timeout(120_000);
  let broker: EmbeddedBroker;
  const nodes: NodeProcess[] = [];
  const sockets: Socket[] = [];

  before(async function () {
    onLinuxOnly(this);
    broker = await EmbeddedBroker.launch({ flags: ['--auto-create-topics', 'true'] });
  });
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await Promise.all(nodes.splice(0).map((node) => node.kill()));
  });
  after(() => broker?.stop());

  async function start(environment: Record<string, string> = {}, openFilesMax?: number): Promise<NodeProcess> {
    const usual = { BROKER_LIST: broker.brokerList, KAFKA_TOPIC: freshTopicName('attacked') };
    const limits = openFilesMax === undefined ? {} : { openFilesMax };
    const node = await NodeProcess.start({ ...usual, ...environment }, [], limits);
    nodes.push(node);
    return node.ready();
  }

  /** Another client of the node, with a connection that it keeps. */
  function attacked(node: NodeProcess): AttackedProcess {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    return {
      pid: node.pid,
      ping: async () => expect((await ask(node, 'GET', '/health/live', { agent })).status).to.equal(200),
    };
  }

  it('by a record with 30 million empty headers, gzipped, is the same to all nodes: they skip and count it', async () => {
    const topic = freshTopicName('headers');
    await createTopic(broker, topic, { config: { 'cleanup.policy': 'compact' } });
    const first = await start({ KAFKA_TOPIC: topic });
    const hasRead = (node: NodeProcess) =>
      node.until(async () => (await node.fetch('/rpc?key=next&consistency=linearizable')).ok);
    const count = new WireWriter();
    count.varint(30_000_000);
    const headerBytes = Buffer.concat([count.finish(), Buffer.alloc(60_000_000)]);
    const record = { key: Buffer.from('k'), value: Buffer.from('v'), timestampMs: Date.now() };
    const plain = writeBatch({
      records: [
        { ...record, headerBytes },
        { ...record, key: Buffer.from('next') },
      ],
    });
    const records = Buffer.concat([plain.subarray(0, batchHeaderBytes), gzipSync(plain.subarray(batchHeaderBytes))]);
    const times = { baseTimestampMs: record.timestampMs, maxTimestampMs: record.timestampMs };
    sealBatch(records, {}, { codecId: gzip, count: 2, lastOffsetDelta: 1, ...times });
    const client = await WireClient.dial(broker.port);
    sockets.push(client.socket);
    const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
    await processWithstands(attacked(first), async () => {
      const answer = await client.ask(produceApi, { acks: 1, timeoutMs: 10_000, topicData }, { version: 9 });
      expect(answer.responses[0]?.partitionResponses[0]?.errorCode).to.equal(0);
      await hasRead(first);
    });
    const second = await start({ KAFKA_TOPIC: topic });
    await hasRead(second);
    for (const node of [first, second]) {
      expect((await node.fetch('/rpc?key=k')).status).to.equal(404);
      expect(await node.metric('bitacora_records_total', 'result="headers_too_long"')).to.equal(1);
    }
  });

  it('by 1,500 topics in one Metadata request, which creates them, does not hold up other clients of the broker', async () => {
    const client = await WireClient.dial(broker.port);
    const other = await WireClient.dial(broker.port);
    sockets.push(client.socket, other.socket);
    const ping = () => other.ask(apiVersionsApi, {}, { version: 3 });
    const topics = Array.from({ length: 1_500 }, (_, i) => ({ name: `created-${i}-${Date.now()}` }));
    await processWithstands({ pid: broker.pid!, ping }, async () => {
      const wanted = { topics, allowAutoTopicCreation: true };
      const answer = await client.ask(metadataApi, wanted, { version: 9, patienceMs: 100_000 });
      expect(answer.topics).to.have.length(topics.length);
    });
  });

  it('by 1,000 connections to a node that may open 1,024 files leaves it able to write', async () => {
    const node = await start({}, 1_024);
    const target = attacked(node);
    await processWithstands(target, async () => {
      const http = node.port;
      const avro = node.avroPort;
      for (let i = 0; i < 1_000; i += 1) {
        const socket = connect(i % 2 === 0 ? http : avro, '127.0.0.1');
        socket.on('error', () => undefined);
        sockets.push(socket);
        await once(socket, 'connect');
      }
    });
    for (const socket of sockets.splice(0, 500)) socket.destroy();
    await node.until(async () => (await node.fetch('/rpc?key=k&value=v', { method: 'PUT' })).ok);
  });

  it('by 200 peers that accept connections and say nothing costs little', async () => {
    const silent = createServer((socket) => sockets.push(socket)).listen(0, '0.0.0.0');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const peers = Array.from({ length: 200 }, (_, i) => `127.0.1.${i + 1}:${port}`);
    try {
      const node = await start({ PEERS: peers.join(), PEER_TIMEOUT_MS: '100' });
      await processWithstands(attacked(node), async () => {
        for (let i = 0; i < 300; i += 1) {
          expect((await node.fetch(`/rpc?key=missing-${i}`)).status).to.equal(404);
        }
      });
    } finally {
      silent.close();
    }
  });

  it('by long keys that begin alike holds up no other client, also while they are scanned', async () => {
    const node = await start();
    const prefix = 'k'.repeat(60_000);
    await processWithstands(attacked(node), async () => {
      for (let i = 0; i < 200; i += 1) {
        expect((await node.fetch(`/rpc?key=${prefix}${i}&value=v`, { method: 'PUT' })).status).to.equal(200);
      }
      const page = await node.fetch(`/rpc/scan?prefix=${prefix}&limit=10000`);
      expect(((await page.json()) as { entries: object[] }).entries).to.have.length.above(10);
    });
  });

  it('by more values than MEMORY_MAX has room for is refused, and keys can be deleted', async () => {
    const dataMib = 120;
    const node = await start({ MEMORY_MAX: String(dataMib * mebibyte) });
    const put = (i: number) => node.fetch(`/rpc?key=${i}`, { method: 'PUT', body: Buffer.alloc(mebibyte / 2) });
    let written = 0;
    await processWithstands({ ...attacked(node), dataMib }, async () => {
      while ((await put(written)).ok) written += 1;
    });
    expect(written / 2, 'values stored, in MiB').to.be.within(0.8 * dataMib, 0.9 * dataMib);
    await processWithstands(attacked(node), async () => {
      for (let i = 0; i < 400; i += 1) expect((await put(written + i)).status).to.equal(507);
      for (let i = 0; i < written / 2; i += 1) {
        expect((await node.fetch(`/rpc?key=${i}`, { method: 'DELETE' })).status).to.equal(200);
      }
      await node.until(async () => (await put(written)).ok);
    });
  });
});
