// Reads and overwrites keys from all over a large table, at each door.
import { deepStrictEqual, ok } from 'node:assert/strict';
import { until } from '../../test/support/until.ts';
import type { Figure } from '../figures.ts';
import type { Load, Stage } from '../stage.ts';
import { avroGet, avroServer } from '../support/avro-wire.ts';
import { producer, warmUpKafka } from '../support/broker-load.ts';
import { answerTo, byteLoop } from '../support/byte-loop.ts';
import { type HttpRequest, send } from '../support/http-request.ts';
import { type KeyServer, type KeyServers, startKeyServers } from '../support/key-servers.ts';
import { keyAt, randomKey, scattered } from '../support/keys.ts';
import { perKey } from '../support/processor-time.ts';
import { redisBenchmark, withRedis } from '../support/redis.ts';
import { newTopic } from '../support/topics.ts';
import { prepareWrk } from '../support/wrk.ts';

/** One kind of request, as the load of each program. */
type Work = (servers: KeyServers) => Promise<Record<string, Load>>;

const timing = { warmUpMs: 1_500, roundMs: 800, rounds: 9 };
const preparedKeys = 200_000;
const batchKeys = 100;
const batchConnections = 8;
const checkedKeys = 100;
const missingKey = 'keyless__rand_int__';

const gets = {
  '`GET` without a pipeline': overRedis(() => ['GET', randomKey], 50, 1),
  '`GET` by 16': overRedis(() => ['GET', randomKey], 50, 16),
  '`GET` by 128': overRedis(() => ['GET', randomKey], 8, 128),
  '`MGET` of 100 keys': overRedis(() => ['MGET', ...Array(batchKeys).fill(randomKey)], 8, 1, batchKeys),
  'Avro by 64': overAvro,
  'GET over HTTP': overHttp(1, ({ http }, [key]) => http.get(key!)),
  'A batch of 100 keys over HTTP': overHttp(batchKeys, ({ http }, keys) => http.getMany(keys)),
};

const sets = {
  'PUT over HTTP': overHttp(1, ({ http }, [key], written) => http.put(key!, written)),
  '`SET` without a pipeline': overRedis((written) => ['SET', randomKey, written], 50, 1),
  '`SET` by 16': overRedis((written) => ['SET', randomKey, written], 50, 16),
  '`SET` by 128': overRedis((written) => ['SET', randomKey, written], 8, 128),
};

const missingGets = {
  '`GET` of a missing key without a pipeline': overRedis(() => ['GET', missingKey], 50, 1),
  '`GET` of a missing key by 16': overRedis(() => ['GET', missingKey], 50, 16),
  '`MGET` of 100 missing keys': overRedis(() => ['MGET', ...Array(batchKeys).fill(missingKey)], 8, 1, batchKeys),
};

export async function lookUps(stage: Stage, isJson = false): Promise<Figure[]> {
  const servers = await startKeyServers(stage, { isJson });
  await checkValues(servers);
  return measure(servers, gets, isJson ? ', with a token and JSON rows' : '');
}

export async function overwrites(stage: Stage, isJson = false): Promise<Figure[]> {
  await warmUpKafka(stage, producer, await newTopic(stage, {}));
  const servers = await startKeyServers(stage, { isJson, isLogged: true });
  const figures = await measure(servers, sets, isJson ? ', with a token and JSON rows' : '');
  await checkOverwritten(servers);
  return figures;
}

export async function misses(stage: Stage): Promise<Figure[]> {
  return measureMisses(await startKeyServers(stage, { nodes: 2 }), missingGets, ', with one peer');
}

export async function replicated(stage: Stage): Promise<Figure[]> {
  const servers = await startKeyServers(stage, { nodes: 3, redisReplicas: 2, isLogged: true });
  await checkValues(servers);
  const suffix = ', on three nodes';
  const figures = [
    ...(await measure(servers, only(gets, '`GET` by 16', 'GET over HTTP'), suffix)),
    ...(await measureMisses(servers, only(missingGets, '`MGET` of 100 missing keys'), suffix)),
    ...(await measure(servers, sets, suffix)),
  ];
  await checkOverwritten(servers);
  return figures;
}

function only<Name extends string>(works: Record<Name, Work>, ...names: NoInfer<Name>[]): Record<string, Work> {
  return Object.fromEntries(names.map((name) => [name, works[name]]));
}

async function measure(servers: KeyServers, works: Record<string, Work>, suffix: string): Promise<Figure[]> {
  const loads: Record<string, Record<string, Load>> = {};
  for (const [what, work] of Object.entries(works)) loads[what + suffix] = await work(servers);
  return servers.stage.ratesTogether(loads, timing);
}

/** Checks that the node has asked its peers, because it is much faster without them. */
async function measureMisses(servers: KeyServers, works: Record<string, Work>, suffix: string): Promise<Figure[]> {
  const figures = await measure(servers, works, suffix);
  const requests = (outcome: string) =>
    servers.nodes[0]!.metric('bitacora_peer_requests_total', `outcome="${outcome}"`);
  ok((await requests('answered')) > 0, 'no peer has answered');
  deepStrictEqual(await requests('breaker_open'), 0, 'the node has stopped asking a peer');
  return figures;
}

/** `wordsOf` gets the value that writes send. Each request has `keys` keys. */
function overRedis(wordsOf: (written: string) => string[], connections: number, pipeline: number, keys = 1): Work {
  return async (servers) => {
    const load = { words: wordsOf(servers.written), connections, pipeline };
    const at = async (server: KeyServer) => perKey(await redisLoad(servers, server, load, keys), keys, server.pids);
    return { bitacora: await at(servers.bitacora), Redis: await at(servers.redis) };
  };
}

function redisLoad(
  { stage, keys }: KeyServers,
  { redisPort, token }: KeyServer,
  { words, connections, pipeline }: { words: string[]; connections: number; pipeline: number },
  requestKeys = 1,
): Promise<Load> {
  const roughPerSecond = (pipeline * requestKeys === 1 ? 20_000 : 200_000) / requestKeys;
  const all = token === undefined ? words : ['-a', token, ...words];
  return redisBenchmark(stage, redisPort, { words: all, keys, connections, pipeline, roughPerSecond });
}

async function overAvro(servers: KeyServers): Promise<Record<string, Load>> {
  const { stage, keys, nodes, bitacora, redis, valueAt } = servers;
  const avro = avroServer(nodes[0]!.avroPort, bitacora.token);
  const indexes = scattered(stage.size(preparedKeys), keys);
  const requests = indexes.map((index, serial) => avroGet(keyAt(index), serial));
  for (const [i, index] of indexes.slice(0, checkedKeys).entries()) {
    const answer = await answerTo(avro, requests[i]!);
    ok(answer.includes(valueAt(index)), `${keyAt(index)} has a wrong value: ${answer}`);
  }
  const redisGets = await redisLoad(servers, redis, { words: ['GET', randomKey], connections: 1, pipeline: 64 });
  return {
    bitacora: perKey(byteLoop(avro, requests, 1, 64), 1, bitacora.pids),
    Redis: perKey(redisGets, 1, redis.pids),
  };
}

function overHttp(keys: number, requestOf: (server: KeyServer, keys: string[], written: string) => HttpRequest): Work {
  return async (servers) => {
    const { stage, written } = servers;
    const all = scattered(stage.size(preparedKeys), servers.keys).map(keyAt);
    const at = async (server: KeyServer): Promise<Load> => {
      const requests = Array.from({ length: all.length / keys }, (_, i) =>
        requestOf(server, all.slice(i * keys, (i + 1) * keys), written),
      );
      const { load } = await prepareWrk(stage, server.http.url, requests, keys > 1 ? batchConnections : undefined);
      return perKey(load, keys, server.httpPids);
    };
    return { bitacora: await at(servers.bitacora), Webdis: await at(servers.redis) };
  };
}

function sampleAt({ redisPort, token }: Pick<KeyServer, 'redisPort' | 'token'>, indexes: readonly number[]) {
  return withRedis(redisPort, (client) => client.mget(indexes.map(keyAt)), token);
}

async function checkValues({ keys, bitacora, redis, valueAt }: KeyServers): Promise<void> {
  const indexes = scattered(checkedKeys, keys);
  for (const server of [bitacora, redis]) {
    deepStrictEqual(await sampleAt(server, indexes), indexes.map(valueAt));
    const { http } = server;
    const many = await send(http, http.getMany(indexes.map(keyAt)));
    for (const index of indexes) {
      // Each value has its key, followed by its filling.
      const start = `${keyAt(index)}v`;
      const one = await send(http, http.get(keyAt(index)));
      ok(one.includes(start) && many.includes(start), `${keyAt(index)} has a wrong value: ${one}`);
    }
  }
}

/** Checks that Redis and every node have the written value under the first keys that the PUTs name. */
async function checkOverwritten({ keys, bitacora, redis, redisPorts, written }: KeyServers): Promise<void> {
  // wrk only inspects its first request, and does not send it.
  const indexes = scattered(checkedKeys, keys).slice(1, checkedKeys / 2);
  for (const server of [redis, ...redisPorts.map((redisPort) => ({ ...bitacora, redisPort }))]) {
    await until(async () => (await sampleAt(server, indexes)).every((value) => value === written));
  }
}
