import { deepStrictEqual } from 'node:assert/strict';
import { mkdirSync, mkdtempSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { runWell } from '../../test/support/conformance/program.ts';
import { javaProgram, KAFKA_VERSION } from '../../test/support/kafka/java.ts';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { Figure } from '../figures.ts';
import { inWords, type Stage, timed } from '../stage.ts';
import { keyAt, keyTopic, valueAt } from '../support/keys.ts';
import { checkTable, commandTimeoutMs, linesOf, residentBytesOf, whenSorted } from '../support/nodes.ts';
import { noteVersion } from '../support/peers.ts';
import { fillRedis, startRedis, withRedis } from '../support/redis.ts';
import { flushDisks } from '../support/topics.ts';

const replayPath = fileURLToPath(new URL('../support/Replay.java', import.meta.url));
const pomPath = fileURLToPath(new URL('../../test/support/conformance/streams/pom.xml', import.meta.url));

interface Start {
  readonly ms: number;
  readonly residentBytes: number;
}

export async function start(stage: Stage): Promise<Figure[]> {
  const keys = stage.size(3_000_000);
  const topic = await keyTopic(stage, keys);
  return [await fromTopic(stage, topic, keys), ...(await fromSnapshot(stage, topic, keys))];
}

async function fromTopic(stage: Stage, topic: string, keys: number): Promise<Figure> {
  const { java, classPath } = await javaProgram({
    name: 'Kafka-Streams',
    version: KAFKA_VERSION,
    megabytes: 26,
    pomPath,
  });
  noteVersion(stage, 'Java', (await runWell(java, ['--version'])).stdout);
  const inJava = (mode: string) => async (): Promise<number> => {
    const words = [mode, stage.kafka.brokerList, topic, String(keys), mkdtempSync(stage.file('streams-'))];
    const { stdout } = await runWell(java, ['-Xmx4g', '-cp', classPath, replayPath, ...words], {
      timeoutMs: commandTimeoutMs,
    });
    return Number(linesOf(stdout).at(-1));
  };
  const inNode = async (): Promise<number> => {
    const { result: node, ms } = await timed(() => stage.startNode({ KAFKA_TOPIC: topic }));
    await checkTable(node, keys, (i) => [keyAt(i), valueAt(i)]);
    await node.kill();
    return ms;
  };
  const programs = {
    bitacora: inNode,
    "Kafka's Java client": inJava('hashmap'),
    'Kafka Streams': inJava('globaltable'),
  };
  return {
    what: `A start that reads ${inWords(keys)} keys from Kafka`,
    unit: 'ms',
    rounds: await stage.alternate(programs),
  };
}

async function fromSnapshot(stage: Stage, topic: string, keys: number): Promise<Figure[]> {
  // The name and the port select the snapshot's file. With this interval, the node writes it only at its stop.
  const place = { NODENAME: '127.0.0.1', API_PORT: String(await freePort()), SNAPSHOT_INTERVAL_MS: '86400000' };
  const startNode = () => stage.startNode({ KAFKA_TOPIC: topic, ...place });
  const first = await startNode();
  await whenSorted(first);
  await first.stop();

  mkdirSync(stage.file('redis'));
  const redisFlags = ['--dir', stage.file('redis'), '--rdbcompression', 'no'];
  const filled = await startRedis(stage, redisFlags);
  await fillRedis(filled.port, keys);
  await withRedis(filled.port, (client) => client.save());
  await filled.stop();
  flushDisks();

  const { bitacora, Redis } = await stage.alternate({
    async bitacora(): Promise<Start> {
      const { result: node, ms } = await timed(startNode);
      deepStrictEqual((await node.tables())[0]?.startedFrom?.keys, keys, 'the node has not used its snapshot');
      await whenSorted(node);
      await checkTable(node, keys, (i) => [keyAt(i), valueAt(i)]);
      const residentBytes = residentBytesOf(node.pid);
      await node.kill();
      return { ms, residentBytes };
    },
    async Redis(): Promise<Start> {
      const { result: redis, ms } = await timed(() => startRedis(stage, redisFlags));
      deepStrictEqual(await withRedis(redis.port, (client) => client.dbsize()), keys);
      const residentBytes = residentBytesOf(redis.pid);
      await redis.stop();
      return { ms, residentBytes };
    },
  });
  const rounds = (pick: (start: Start) => number) => ({ bitacora: bitacora.map(pick), Redis: Redis.map(pick) });
  return [
    { what: `A restart with ${inWords(keys)} keys from a snapshot`, unit: 'ms', rounds: rounds(({ ms }) => ms) },
    {
      what: 'Memory for a key of 15 bytes with a value of 100',
      unit: 'bytes',
      rounds: rounds(({ residentBytes }) => residentBytes / keys),
    },
  ];
}
