import { deepStrictEqual, ok } from 'node:assert/strict';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { Figure } from '../figures.ts';
import type { Stage } from '../stage.ts';
import { avroGet, avroServer } from '../support/avro-wire.ts';
import { answerTo, byteLoop } from '../support/byte-loop.ts';
import { keyAt, keyTopic, randomKey, scattered, valueAt } from '../support/keys.ts';
import { whenSorted } from '../support/nodes.ts';
import { fillRedis, redisBenchmark, startRedis, withRedis } from '../support/redis.ts';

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
  const avro = avroServer(node.avroPort);
  const requests = indexes.map((index, serial) => avroGet(keyAt(index), serial));
  const sample = indexes.slice(0, checkedKeys);
  for (const [i, index] of sample.entries()) {
    const answer = await answerTo(avro, requests[i]!);
    ok(answer.includes(valueAt(index)), `${keyAt(index)} has a wrong value: ${answer}`);
  }
  for (const port of [redis.port, redisPort]) {
    const values = await withRedis(port, (client) => Promise.all(sample.map((index) => client.get(keyAt(index)))));
    deepStrictEqual(values, sample.map(valueAt));
  }
  const gets = { words: ['GET', randomKey], keys, connections: 50, pipeline: 16, roughPerSecond: 400_000 };
  return [
    await stage.rates('Look-ups over Avro, 64 at a time on one connection', {
      bitacora: byteLoop(avro, requests, 1, 64),
      Redis: await redisBenchmark(stage, redis.port, { ...gets, connections: 1, pipeline: 64 }),
    }),
    await stage.rates('`GET` on the Redis port, 16 at a time on 50 connections', {
      bitacora: await redisBenchmark(stage, redisPort, gets),
      Redis: await redisBenchmark(stage, redis.port, gets),
    }),
  ];
}
