import { join } from 'node:path';
import { createClient } from 'redis';
import { findRedis, Redis, redisCounter, redisKeyAt } from '../../test/support/judges/redis-server.ts';
import type { Measure } from '../bench.ts';
import { profileFlags } from '../contender.ts';
import { fillRedisPort, keys, type Round, redisRound, type Server, startRedisNode, valueBytes } from '../redis.ts';
import { alternate } from '../rounds.ts';
import { startBare } from './bare.ts';
import { against, bare, buildNames, forBuilds, type Part, type PartContext, shortRounds } from './part.ts';

const value = 'v'.repeat(valueBytes);
const checkedKeys = 1_000;
const profiledRounds = 3;
/** SET has six contenders, so its rounds are fewer and shorter than those of GET. */
const setRounds = 7;
const setRequests = 64_000;
const withOwners = ' with owners';

export const getPart: Part = (context) => compare(context, 'pipelined GET');
export const setPart: Part = (context) => compare(context, 'pipelined SET');

async function* compare(context: PartContext, load: 'pipelined GET' | 'pipelined SET'): AsyncGenerator<Measure[]> {
  const { builds, stops, folder, profileFolder } = context;
  const programs = await findRedis();
  if (programs === undefined) return;
  const isRead = load === 'pipelined GET';
  // For SET the servers begin empty, so that the check finds only what the rounds have written.
  const prepared = async (server: Server & { stop(): Promise<void> }): Promise<Server> => {
    stops.push(() => server.stop());
    if (isRead) await fillRedisPort(server.port, keys, valueBytes);
    return server;
  };
  const startNodes = () => forBuilds((name) => startRedisNode(builds[name].program).then(prepared));
  const servers: Record<string, Server> = {
    ...(await startNodes()),
    Redis: await Redis.start(programs, { isSynced: true }).then(prepared),
  };
  if (!isRead) {
    for (const [name, node] of Object.entries(await startNodes())) servers[name + withOwners] = await giveOwners(node);
  }
  const bareTask = isRead
    ? { linesPerRequest: 5, answer: `$${valueBytes}\r\n${value}\r\n` }
    : { linesPerRequest: 7, answer: '+OK\r\n', logPath: join(folder, 'bare.log') };
  const everyServer = Object.entries({ ...servers, [bare]: await startBare(bareTask, stops) });
  const contenders = (requests?: number) =>
    Object.fromEntries(everyServer.map(([name, server]) => [name, () => redisRound(programs, load, server, requests)]));
  await alternate(1, contenders());
  const byName = await (isRead ? alternate(shortRounds, contenders()) : alternate(setRounds, contenders(setRequests)));
  for (const [name, server] of Object.entries(servers)) await checkValues(name, server);
  const title = isRead ? load : `durable ${load}`;
  const column = (all: readonly Round[], figure: keyof Round): number[] => all.map((round) => round[figure]);
  const ratesOf = (names: readonly string[], ending = '') =>
    Object.fromEntries(names.map((name) => [name, column(byName[name + ending] ?? byName[name]!, 'perSecond')]));
  yield [
    ...against(title, ratesOf([...buildNames, 'Redis', bare]), 'Redis', isRead ? 1 : 0.6),
    ...(isRead ? [] : against(title + withOwners, ratesOf([...buildNames, 'Redis'], withOwners), 'Redis', 0.6)),
    ...Object.entries(byName).map(([name, all]): Measure => {
      return { what: `${title}: ${name}, processor time a request`, unit: 'µs', rounds: column(all, 'serverUs') };
    }),
  ];
  if (!profileFolder) return;
  const node = await startRedisNode([...profileFlags(profileFolder), ...builds['this build'].program]).then(prepared);
  if (!isRead) await giveOwners(node);
  for (let round = 0; round < profiledRounds; round += 1) await redisRound(programs, load, node);
}

/** One counter gives a table owners for good. */
async function giveOwners(node: Server): Promise<Server> {
  const client = await createClient({ url: `redis://127.0.0.1:${node.port}` }).connect();
  await client.incr(redisCounter).finally(() => client.destroy());
  return node;
}

async function checkValues(name: string, { port }: Server): Promise<void> {
  const client = await createClient({ url: `redis://127.0.0.1:${port}` }).connect();
  const sample = Array.from({ length: checkedKeys }, (_, i) => redisKeyAt((i * keys) / checkedKeys));
  const values = await Promise.all(sample.map((key) => client.get(key))).finally(() => client.destroy());
  const wrong = values.findIndex((each) => each !== value);
  if (wrong >= 0) throw new Error(`${name} has ${values[wrong]} under ${sample[wrong]}`);
}
