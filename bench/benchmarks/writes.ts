import { deepStrictEqual, ok } from 'node:assert/strict';
import { freePort } from '../../test/support/kafka/ports.ts';
import type { Figure } from '../figures.ts';
import type { Load, Stage } from '../stage.ts';
import { producer, warmUpKafka } from '../support/broker-load.ts';
import { keyAt, randomKey, valueAt } from '../support/keys.ts';
import { startNats } from '../support/nats.ts';
import { connectClient } from '../support/nodes.ts';
import { logged, redisBenchmark, startRedis, withRedis } from '../support/redis.ts';
import { flushDisks, newTopic } from '../support/topics.ts';

const writers = 64;
/** The script sets a key only if it has the given value. The empty text stands for no value. */
const compareAndSet = `if (redis.call('get', KEYS[1]) or '') ~= ARGV[1] then return redis.error_reply('changed') end
return redis.call('set', KEYS[1], ARGV[2])`;

export async function writes(stage: Stage): Promise<Figure[]> {
  // Each writer gets through all of its keys in a round, even on a slow machine.
  const keys = stage.size(100 * writers);
  await warmUpKafka(stage, producer, await newTopic(stage, {}));
  return [await conditional(stage, keys), await durable(stage, keys)];
}

async function conditional(stage: Stage, keys: number): Promise<Figure> {
  const nats = await startNats(stage);
  const redis = await startRedis(stage, logged);
  const node = await stage.startNode({ KAFKA_TOPIC: await newTopic(stage) });
  const db = await connectClient(stage, node);
  const figure = await withRedis(redis.port, async (client) => {
    const script = String(await client.script('LOAD', compareAndSet));
    return stage.rates(`Conditional writes, ${writers} at a time on one connection`, {
      bitacora: updates<{ partition: number; offset: number }>(keys, (key, value, last) =>
        db.put(key, value, { onlyIf: last ?? 'absent' }),
      ),
      Redis: updates<Buffer>(keys, (key, value, last) =>
        client.evalsha(script, 1, key, last ?? '', value).then(() => value),
      ),
      'NATS KV': updates<number>(keys, (key, value, last) => nats.update(key, value, last ?? 0)),
    });
  });
  await Promise.all([node.kill(), redis.stop()]);
  return figure;
}

/**
 * Returns a load in which each writer updates keys of its own. `update` must write a key only if it has the version
 * `last`, and return the new version.
 */
function updates<Version>(
  keys: number,
  update: (key: string, value: Buffer, last: Version | undefined) => Promise<Version>,
): Load {
  const versions: Version[] = [];
  const value = Buffer.from(valueAt(0));
  return async (durationMs) => {
    const startedMs = performance.now();
    let written = 0;
    const write = async (writer: number): Promise<void> => {
      for (let i = writer; performance.now() < startedMs + durationMs; i = i + writers < keys ? i + writers : writer) {
        versions[i] = await update(keyAt(i), value, versions[i]);
        written += 1;
      }
    };
    await Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)));
    return (1_000 * written) / (performance.now() - startedMs);
  };
}

async function durable(stage: Stage, keys: number): Promise<Figure> {
  const redis = await startRedis(stage, ['--appendonly', 'yes', '--appendfsync', 'always']);
  const port = await freePort();
  const ports = { BROKER_PORT: String(await freePort()), REDIS_PORT: String(port) };
  await stage.startNode({ ...ports, DATA_DIR: stage.file('durable') });
  flushDisks();
  const sets = { words: ['SET', randomKey, valueAt(0)], keys, connections: 50, pipeline: 1, roughPerSecond: 8_000 };
  const figure = await stage.rates('`SET` on 50 connections, on disk before the response', {
    bitacora: await redisBenchmark(stage, port, sets),
    Redis: await redisBenchmark(stage, redis.port, sets),
  });
  // The keys are random, so a few of them may not have been written.
  const values = await withRedis(port, (client) => client.mget(Array.from({ length: writers }, (_, i) => keyAt(i))));
  const found = values.filter((value) => value !== null);
  ok(found.length > writers / 2, `only ${found.length} of ${writers} keys have a value`);
  deepStrictEqual(new Set(found), new Set([valueAt(0)]));
  return figure;
}
