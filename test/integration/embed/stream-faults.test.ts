import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Orders, openResults } from '../../support/embed/orders.ts';
import { spendingFile } from '../../support/embed/spending.ts';
import { testSeed as seed } from '../../support/generators/seeds.ts';
import { killServer } from '../../support/kafka/java.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import { createTopic, freshTopicName } from '../../support/kafka/topics.ts';
import { CliProcess } from '../../support/nodes/cli-process.ts';
import { Random } from '../../support/protocol/mutations.ts';

const ordersMin = Number(process.env.FAULT_VALUES ?? 40_000);
const rounds = 8;
/** Longer than the group waits for a heartbeat. */
const frozenMs = 12_000;

describe(`bitacora stream on ${kafkaName}, TEST_SEED=${seed}`, function () {
  this.timeout(600_000);
  let kafka: Kafka;
  const processes: CliProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  afterEach(() => Promise.all(processes.splice(0).map(({ child }) => killServer(child))));

  it('counts each order exactly once while processes are killed, frozen, stopped and added', async () => {
    const orders = freshTopicName('orders');
    const spent = freshTopicName('spent');
    await createTopic(kafka, orders, { partitions: 4 });
    const source = new Orders(kafka, { topic: orders, partitions: 4 }, seed);
    const start = (): void => {
      processes.push(new CliProcess(kafka, ['stream', spendingFile], { ORDERS: orders, SPENT: spent }));
    };
    const random = new Random(seed);
    start();
    start();
    await Promise.all(processes.map((each) => each.shows('running')));
    for (let round = 0; round < rounds; round += 1) {
      const writing = source.write(Math.ceil(ordersMin / rounds));
      await sleep(random.below(1_000));
      const [one] = processes.splice(random.below(processes.length), 1);
      const { child } = one!;
      if (round === 1) {
        // It wakes up when others have taken over, and must not commit what it was about to.
        await one!.shows('running');
        child.kill('SIGSTOP');
        await sleep(frozenMs);
        child.kill('SIGCONT');
        processes.push(one!);
      } else if (random.below(3) > 0) await killServer(child);
      else {
        await one!.shows('running');
        child.kill('SIGTERM');
        expect((await one!.result()).code).to.equal(0);
      }
      if (processes.length < 3) start();
      await writing;
    }
    await Promise.all(processes.map((each) => each.shows('running')));
    await using table = await openResults(kafka, spent);
    expect(await source.settled(table, 120_000)).to.deep.equal(source.spent);
    await source.close();
  });

  it('starts again at once after it was killed alone', async () => {
    const orders = freshTopicName('orders');
    const spent = freshTopicName('spent');
    await createTopic(kafka, orders, { partitions: 2 });
    const source = new Orders(kafka, { topic: orders, partitions: 2 }, seed);
    const start = async (): Promise<CliProcess> => {
      const started = new CliProcess(kafka, ['stream', spendingFile], { ORDERS: orders, SPENT: spent });
      processes.push(started);
      await started.shows('running');
      return started;
    };
    for (let round = 0; round < 3; round += 1) {
      const [alone] = await Promise.all([start(), source.write(20_000)]);
      await killServer(alone.child);
    }
    await start();
    await using table = await openResults(kafka, spent);
    expect(await source.settled(table, 60_000)).to.deep.equal(source.spent);
    await source.close();
  });
});
