import { expect } from 'chai';
import { Redis } from 'ioredis';
import { sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { NodeProcess } from '../support/node-process.ts';

const accounts = ['a', 'b', 'c', 'd'];
const roundsEach = 15;
const limit = 20;
const transfer = `
  local from, to = redis.call('get', KEYS[1]), redis.call('get', KEYS[2])
  redis.call('mset', KEYS[1], from - 7, KEYS[2], to + 7)`;
const limiter = `
  local count = tonumber(redis.call('get', KEYS[1]) or 0)
  if count >= ${limit} then return 0 end
  redis.call('set', KEYS[1], count + 1)
  return 1`;

describe('Redis clients of three nodes', function () {
  this.timeout(180_000);
  const nodes: NodeProcess[] = [];
  const clients: Redis[] = [];

  after(async () => {
    for (const client of clients) client.disconnect();
    await Promise.all(nodes.map((node) => node.kill()));
  });

  it('never change the sum of their transfers, and never exceed a rate limit', async function () {
    const table = { BROKER_LIST: (await sharedKafka(this)).brokerList, KAFKA_TOPIC: freshTopicName('transfers') };
    for (let i = 0; i < 3; i += 1) {
      const port = await freePort();
      nodes.push(await NodeProcess.start({ ...table, REDIS_PORT: String(port) }));
      await nodes[i]!.ready();
      clients.push(new Redis({ host: '127.0.0.1', port }));
    }
    for (const account of accounts) await clients[0]!.incrby(account, 1_000);
    const sums = new Set<number>();
    let allowed = 0;
    const work = async (client: Redis, at: number): Promise<void> => {
      for (let round = 0; round < roundsEach; round += 1) {
        const [from, to] = [accounts[(round + at) % 4]!, accounts[(round + at + 1) % 4]!];
        for (let isDone = false; !isDone; ) {
          await client.watch(from, to);
          const [have, has] = (await client.mget(from, to)).map(Number) as [number, number];
          const change = client.multi().mset(from, have - 3, to, has + 3);
          isDone = (await change.exec()) !== null;
        }
        await client.eval(transfer, 2, to, from);
        const isAllowed = await client.eval(limiter, 1, 'requests');
        allowed += Number(isAllowed);
        sums.add((await client.mget(accounts)).reduce((sum, each) => sum + Number(each), 0));
      }
    };
    await Promise.all(clients.map(work));
    expect([...sums]).to.deep.equal([4_000]);
    expect(allowed).to.equal(limit);
  });
});
