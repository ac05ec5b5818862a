import type { ChildProcess } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Orders, openResults } from '../support/embed/orders.ts';
import { spawnSpending, spendingFile } from '../support/embed/spending.ts';
import { runCount } from '../support/generators/counts.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { killServer } from '../support/kafka/java.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../support/kafka/topics.ts';
import { CliProcess } from '../support/nodes/cli-process.ts';
import { Random } from '../support/protocol/mutations.ts';

const seeds = runCount(10);
const count = Number(process.env.FAULT_VALUES ?? 1_000_000);
const partitions = 4;
const kills = 4;
const instances = 2;

describe(`a stream and Kafka Streams over the same ${count} orders`, function () {
  this.timeout(900_000);
  let kafka: Kafka;
  let folder: string;
  const running: ChildProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-streams-'));
  });
  afterEach(async () => {
    await Promise.all(running.splice(0).map(killServer));
    await rm(folder, { recursive: true, force: true });
  });

  for (let seed = testSeed; seed < testSeed + seeds; seed += 1) {
    it(`have equal tables although processes are killed and added, TEST_SEED=${seed}`, async () => {
      const topic = freshTopicName('orders');
      await createTopic(kafka, topic, { partitions });
      const orders = new Orders(kafka, { topic, partitions }, seed);
      await orders.write(count);

      const resultsOf = async (start: (spent: string) => Promise<ChildProcess>): Promise<Record<string, number>> => {
        const startedMs = performance.now();
        const random = new Random(seed);
        const spent = freshTopicName('spent');
        await createTopic(kafka, spent, { partitions, config: { 'cleanup.policy': 'compact' } });
        for (let i = 0; i < instances; i += 1) running.push(await start(spent));
        for (let i = 0; i < kills; i += 1) {
          await sleep(1_000 + random.below(4_000));
          running.push(await start(spent));
          await killServer(running.splice(random.below(instances), 1)[0]);
        }
        await using table = await openResults(kafka, spent);
        const results = await orders.settled(table, 300_000);
        console.log(`      ${table.size} results after ${Math.round((performance.now() - startedMs) / 1_000)} s`);
        await Promise.all(running.splice(0).map(killServer));
        return results;
      };

      const ours = await resultsOf(async (spent) => {
        return new CliProcess(kafka, ['stream', spendingFile], { ORDERS: topic, SPENT: spent }).child;
      });
      const application = freshTopicName('spending');
      const theirs = await resultsOf(async (spent) => {
        const own = await mkdtemp(join(folder, 'instance-'));
        return spawnSpending(kafka, { application, orders: topic, spent, folder: own });
      });
      await orders.close();
      expect(ours).to.deep.equal(theirs);
      expect(ours).to.deep.equal(orders.spent);
    });
  }
});
