import { expect } from 'chai';
import { runWell } from '../conformance/program.ts';
import { findRedis, Redis } from '../judges/redis-server.ts';
import { orSkip, sharedKafka } from '../kafka/kafka.ts';
import { freePort } from '../kafka/ports.ts';
import { freshTopicName } from '../kafka/topics.ts';
import { Unavailable } from '../kafka/unavailable.ts';
import { NodeProcess } from '../nodes/node-process.ts';

/** Starts Redis and a node for the tests of a `describe`. */
export function bothServers() {
  const ports = { Redis: 0, node: 0 };
  let redis: Redis;
  let node: NodeProcess | undefined;

  before(async function () {
    const programs = await findRedis();
    redis = await orSkip(this, programs ? Redis.start(programs) : Promise.reject(new Unavailable('there is no Redis')));
    const { brokerList } = await sharedKafka(this);
    Object.assign(ports, { Redis: redis.port, node: await freePort() });
    const table = { BROKER_LIST: brokerList, KAFKA_TOPIC: freshTopicName('redis-libraries') };
    node = await NodeProcess.start({ ...table, REDIS_PORT: String(ports.node), REDIS_TRANSACTION_MAX_MS: '60000' });
    await node.ready();
  });

  after(async () => {
    await node?.kill();
    await redis?.stop();
  });

  /** The program gets the port of a server as its last argument, and prints JSON. */
  async function expectOfBoth(program: string, args: readonly string[], expected: unknown): Promise<void> {
    for (const [name, port] of Object.entries(ports)) {
      const { stdout } = await runWell(program, [...args, String(port)], { timeoutMs: 120_000 });
      expect(JSON.parse(stdout), name).to.deep.equal(expected);
    }
  }

  return { ports, expectOfBoth };
}
