import { ok } from 'node:assert/strict';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { avroGet, avroServer } from '../support/avro-wire.ts';
import { answerTo, byteLoop, httpGet, httpServer, type Server } from '../support/byte-loop.ts';
import { keyAt, keyTopic, randomKey, scattered, valueAt } from '../support/keys.ts';
import { whenSorted } from '../support/nodes.ts';
import { fillRedis, redisBenchmark, redisCommand, redisServer, startRedis } from '../support/redis.ts';

const askedKeys = 100_000;
const checkedKeys = 100;

export async function lookUps(stage: Stage): Promise<Figure[]> {
  const keys = stage.size(1_000_000);
  const redis = await startRedis(stage);
  await fillRedis(redis.port, keys);
  const redisPort = await freePort();
  const node = await stage.startNode({ KAFKA_TOPIC: await keyTopic(stage, keys), REDIS_PORT: String(redisPort) });
  await whenSorted(node);

  const indexes = scattered(stage.size(askedKeys), keys);
  const checked = async (server: Server, requestFor: (key: string, serial: number) => Buffer) => {
    const requests = indexes.map((index, serial) => requestFor(keyAt(index), serial));
    for (const [i, index] of indexes.slice(0, checkedKeys).entries()) {
      const answer = await answerTo(server, requests[i]!);
      ok(answer.includes(valueAt(index)), `${keyAt(index)} has a wrong value: ${answer}`);
    }
    return (connections: number, inFlight: number) => byteLoop(server, requests, connections, inFlight);
  };
  const checkedRedis = (port: number) =>
    checked(redisServer(port, `$100\r\n${valueAt(0)}\r\n`), (key) => redisCommand('GET', key));
  const overHttp = await checked(httpServer(node.port), (key) => httpGet(`/rpc?key=${key}`));
  const overAvro = await checked(avroServer(node.avroPort), avroGet);
  const inRedis = await checkedRedis(redis.port);
  await checkedRedis(redisPort);
  const gets = { words: ['GET', randomKey], keys, pipeline: 16, roughPerSecond: 400_000 };
  return [
    await stage.rates('Look-ups by key over HTTP, on 64 connections', {
      bitacora: overHttp(64, 1),
      Redis: inRedis(64, 1),
    }),
    await stage.rates('Look-ups over Avro, 64 at a time on one connection', {
      bitacora: overAvro(1, 64),
      Redis: inRedis(1, 64),
    }),
    await stage.rates('`GET` on the Redis port, 16 at a time on 50 connections', {
      bitacora: await redisBenchmark(stage, redisPort, gets),
      Redis: await redisBenchmark(stage, redis.port, gets),
    }),
  ];
}
