import { createRequire } from 'node:module';
import type { Socket } from 'node:net';
import { expect } from 'chai';
import { connect } from '../../../src/client/client.ts';
import { connect as connectWeb } from '../../../src/web/web.ts';
import { FarLink } from '../../support/kafka/far-link.ts';
import { type Kafka, sharedKafka } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { freshTopicName, produceRaw } from '../../support/kafka/topics.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { patientWithPeers } from '../../support/nodes/running-node.ts';

const pg = createRequire(import.meta.url)('pg');
const limitMs = 1_000;
const keys = Array.from({ length: 12 }, (_, i) => `key-${i}`);

describe('a node that alone has lost Kafka', function () {
  this.timeout(60_000);
  let kafka: Kafka;
  let link: FarLink;
  let nodes: InProcessNode[];
  let cutAtMs: number;
  const sockets = new Set<Socket>();

  /** Starts a node for each of the settings. The first one reaches Kafka through the link. */
  async function start(context: Mocha.Context, ...settings: Record<string, string>[]): Promise<void> {
    kafka = await sharedKafka(context);
    link = await FarLink.start(kafka, 0);
    mend();
    const common = { KAFKA_TOPIC: freshTopicName('age'), KAFKA_PARTITIONS: '3', READY_LAG_MAX_MS: String(limitMs) };
    const brokersOf = (i: number) => ({ BROKER_LIST: (i === 0 ? link : kafka).brokerList });
    nodes = await Promise.all(
      settings.map((own, i) => InProcessNode.start({ ...common, ...patientWithPeers, ...brokersOf(i), ...own })),
    );
    for (const node of nodes) {
      await node.until(async () => {
        const { members } = (await (await node.fetch('/cluster')).json()) as { members: { ready: boolean }[] };
        return members.filter(({ ready }) => ready).length === nodes.length;
      });
    }
  }

  function mend(): void {
    link.onRequest = (socket) => sockets.add(socket);
  }

  function cut(): void {
    link.onRequest = (socket) => socket.destroy();
    for (const socket of sockets) socket.destroy();
    cutAtMs = Date.now();
  }

  function write(value: number): Promise<void> {
    const records = keys.map((key) => ({ key, value: JSON.stringify({ value }) }));
    return produceRaw(kafka, nodes[0]!.openTables.first.topic, records);
  }

  const json = (body: object) => ({
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });
  const reads: Record<string, (node: InProcessNode, more: string) => Promise<Response>> = {
    'look-up': (node, more) => node.fetch(`/rpc?key=key-0${more}`),
    batch: (node, more) => node.fetch(`/rpc/batch?${more}`, json({ keys })),
    scan: (node, more) => node.fetch(`/rpc/scan?limit=99${more}`),
    query: (node, more) => node.fetch(`/rpc/query?limit=99${more}`),
  };

  async function answerOf(asked: Promise<Response>) {
    const response = await asked;
    const text = await response.text();
    const header = response.headers.get('bitacora-stale-ms');
    const values = [...new Set([...text.matchAll(/value\\?":(\d)/g)].map(([, value]) => Number(value)))].sort();
    return { status: response.status, text, values, staleMs: header === null ? undefined : Number(header) };
  }

  async function end(): Promise<void> {
    mend();
    await Promise.all(nodes.map((node) => node.end()));
    link.stop();
  }

  describe('with a whole table', () => {
    let sqlPort: number;

    before(async function () {
      sqlPort = await freePort();
      await start(this, { READ_THREADS: '1', READ_TIMEOUT_MS: '300', BITACORA_SQL_PORT: String(sqlPort) }, {});
      await write(1);
      await nodes[0]!.until(async () => (await nodes[0]!.fetch('/rpc/scan?consistency=linearizable')).ok);
    });

    after(end);

    it('states no age before, also on a quiet topic, and meets any bound', async () => {
      for (const [name, read] of Object.entries(reads)) {
        for (const more of ['', '&maxStaleMs=60000']) {
          expect(await answerOf(read(nodes[0]!, more)), name).to.deep.include({ values: [1], staleMs: undefined });
        }
        expect(await answerOf(read(nodes[1]!, '&maxStaleMs=1')), name).to.deep.include({ values: [1] });
      }
    });

    it('becomes unready, and states the age of each answer', async () => {
      const [alone, good] = nodes as [InProcessNode, InProcessNode];
      cut();
      await write(2);
      await alone.until(async () => (await alone.status()).status === 'not ready');
      expect((await alone.status()).reason).to.include(`${good.port} has records of partition`);
      expect((await good.status()).status).to.equal('ready');
      for (const [name, read] of Object.entries(reads)) {
        const sinceCutMs = Date.now() - cutAtMs;
        const { values, staleMs } = await answerOf(read(alone, ''));
        expect(values, name).to.deep.equal([1]);
        expect(staleMs, name).to.be.at.least(sinceCutMs - 1);
      }
    });

    it('refuses a read whose bound it cannot meet, at every door', async () => {
      const [alone] = nodes as [InProcessNode];
      for (const [name, read] of Object.entries(reads)) {
        expect((await answerOf(read(alone, '&maxStaleMs=500'))).text, name).to.include('"code":"too_stale"');
        expect((await answerOf(read(alone, '&maxStaleMs=600000'))).staleMs, name).to.be.above(limitMs);
      }
      const table = connectWeb({ url: alone.url, timeoutMs: 1_500 }).table(alone.openTables.first.name);
      expect(await table.get('key-0', { maxStaleMs: 500 }).catch(({ code }) => code)).to.be.oneOf([
        'too_stale',
        'unavailable',
      ]);
      const sql = `SELECT value FROM "${alone.openTables.first.name}" WHERE _key = 'key-0'`;
      expect((await answerOf(alone.fetch('/rpc/sql?maxStaleMs=500', json({ sql })))).text).to.include(
        'maxStaleMs is 500',
      );
      const client = new pg.Client({ host: '127.0.0.1', port: sqlPort, user: 'any' });
      await client.connect();
      try {
        await client.query('SET bitacora.max_stale_ms = 500');
        expect(await client.query(sql).catch(({ message }: Error) => message)).to.include('maxStaleMs is 500');
      } finally {
        await client.end();
      }
    });

    it('is left by a client with a bound', async () => {
      for (const options of [{ maxStaleMs: 500 }, { maxStaleMs: 500, consistency: 'local' }] as const) {
        const client = await connect({ nodes: nodes.map(({ avroPort }) => `127.0.0.1:${avroPort}`) });
        try {
          expect(String((await client.get('key-0', { maxStaleMs: 600_000 }))!.value)).to.equal('{"value":1}');
          expect(await client.count({ where: { value: 2 }, ...options })).to.equal(keys.length);
          expect(String((await client.get('key-0', options))!.value)).to.equal('{"value":2}');
        } finally {
          await client.close();
        }
      }
    });

    it('is ready and current again when Kafka is back', async () => {
      const [alone] = nodes as [InProcessNode];
      mend();
      await alone.ready();
      await alone.until(async () => (await answerOf(reads.scan!(alone, ''))).staleMs === undefined);
      expect((await answerOf(reads.scan!(alone, ''))).values).to.deep.equal([2]);
    });
  });

  describe('with a part of a table', () => {
    before(async function () {
      // With heartbeats, the others would soon forget a node that has lost Kafka.
      const ports = [await freePort(), await freePort(), await freePort()];
      const PEERS = ports.map((port) => `127.0.0.1:${port}`).join();
      const common = { PEERS, NODENAME: '127.0.0.1', PARTITIONER: 'murmur2', READ_TIMEOUT_MS: '2000' };
      await start(this, ...ports.map((port, i) => ({ ...common, API_PORT: String(port), SHARD: `${i}/3` })));
      await write(1);
      await nodes[0]!.until(async () => (await nodes[0]!.fetch('/rpc/scan?consistency=linearizable')).ok);
      cut();
      await write(2);
      await nodes[0]!.until(async () => (await nodes[0]!.status()).status === 'not ready');
    });

    after(end);

    it('is asked last by the other nodes', async () => {
      for (const node of nodes.slice(1)) {
        for (const name of ['batch', 'scan', 'query']) {
          expect(await answerOf(reads[name]!(node, '')), name).to.deep.include({ values: [2], staleMs: undefined });
        }
      }
    });

    it('gives its age to the answers of a node that has to ask it', async () => {
      // Partition 0 is kept by the nodes 0 and 1.
      await nodes[1]!.end();
      for (const name of ['batch', 'scan', 'query']) {
        const { values, staleMs } = await answerOf(reads[name]!(nodes[2]!, ''));
        expect(values, name).to.deep.equal([1, 2]);
        expect(staleMs, name).to.be.above(limitMs);
        expect((await answerOf(reads[name]!(nodes[2]!, '&maxStaleMs=500'))).text, name).to.match(
          /too_stale|partition_unavailable/,
        );
      }
    });
  });
});
