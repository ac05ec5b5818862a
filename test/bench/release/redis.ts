import { join } from 'node:path';
import { createClient } from 'redis';
import type { Measure } from '../bench.ts';
import { profileFlags } from '../contender.ts';
import { findRedis, Redis, redisKeyAt } from '../peers/redis.ts';
import { fillRedisPort, keys, type Round, redisRound, type Server, startRedisNode, valueBytes } from '../redis.ts';
import { alternate } from '../rounds.ts';
import { startBare } from './bare.ts';
import { against, bare, forBuilds, type Part, type PartContext, shortRounds } from './part.ts';

const value = 'v'.repeat(valueBytes);
const checkedKeys = 1_000;
const profiledRounds = 3;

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
  const servers = {
    ...(await forBuilds((name) => startRedisNode(builds[name].program).then(prepared))),
    Redis: await Redis.start(programs, { isSynced: true }).then(prepared),
  };
  const bareTask = isRead
    ? { linesPerRequest: 5, answer: `$${valueBytes}\r\n${value}\r\n` }
    : { linesPerRequest: 7, answer: '+OK\r\n', logPath: join(folder, 'bare.log') };
  const contenders = Object.fromEntries(
    Object.entries({ ...servers, [bare]: await startBare(bareTask, stops) }).map(([name, server]) => [
      name,
      () => redisRound(programs, load, server),
    ]),
  );
  await alternate(1, contenders);
  const results = Object.entries(await alternate(shortRounds, contenders));
  for (const [name, server] of Object.entries(servers)) await checkValues(name, server);
  const title = isRead ? load : `durable ${load}`;
  const column = (all: readonly Round[], figure: keyof Round): number[] => all.map((round) => round[figure]);
  const rates = Object.fromEntries(results.map(([name, all]) => [name, column(all, 'perSecond')]));
  yield [
    ...against(title, rates, 'Redis', isRead ? 1 : 0.5),
    ...results.map(([name, all]): Measure => {
      return { what: `${title}: ${name}, processor time a request`, unit: 'µs', rounds: column(all, 'serverUs') };
    }),
  ];
  if (!profileFolder) return;
  const node = await startRedisNode([...profileFlags(profileFolder), ...builds['this build'].program]).then(prepared);
  for (let round = 0; round < profiledRounds; round += 1) await redisRound(programs, load, node);
}

async function checkValues(name: string, { port }: Server): Promise<void> {
  const client = await createClient({ url: `redis://127.0.0.1:${port}` }).connect();
  const sample = Array.from({ length: checkedKeys }, (_, i) => redisKeyAt((i * keys) / checkedKeys));
  const values = await Promise.all(sample.map((key) => client.get(key))).finally(() => client.destroy());
  const wrong = values.findIndex((each) => each !== value);
  if (wrong >= 0) throw new Error(`${name} has ${values[wrong]} under ${sample[wrong]}`);
}
