import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { json, openTable, type StreamStatus } from '../../src/embed/embed.ts';
import { runWell } from '../support/conformance/program.ts';
import { type Kafka, sharedKafka } from '../support/kafka/kafka.ts';
import { createTopic, freshTopicName, produceRaw } from '../support/kafka/topics.ts';
import { CliProcess } from '../support/nodes/cli-process.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { until } from '../support/until.ts';

const pathOf = (name: string) => fileURLToPath(new URL(`../../examples/${name}`, import.meta.url));

describe('examples', function () {
  this.timeout(60_000);
  let kafka: Kafka;
  const children: ChildProcess[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
    // The topics of the examples have fixed names, and may be there already.
    if (kafka.how === 'given') this.skip();
  });
  after(() => children.map((child) => child.kill('SIGKILL')));

  /** Resolves with the process, and the first line that it prints. */
  const start = async (name: string, env: Record<string, string>): Promise<readonly [ChildProcess, string]> => {
    const child = spawn(process.execPath, [pathOf(name)], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.push(child);
    const [line] = await once(child.stdout, 'data');
    return [child, String(line).trim()];
  };

  it('feature-flags.js shows a flag in all processes', async () => {
    const env = { BROKER_LIST: kafka.brokerList, PORT: '0' };
    const [[, one], [, other]] = await Promise.all([start('feature-flags.js', env), start('feature-flags.js', env)]);
    const shows = (page: string) => until(async () => (await (await fetch(other)).text()) === page);
    await fetch(`${one}/flags/dark-mode/on`, { method: 'PUT' });
    await shows('a dark page\n');
    await fetch(`${one}/flags/dark-mode/off`, { method: 'PUT' });
    await shows('a light page\n');
  });

  it('price-cache.js asks for each price once', async () => {
    const ask = () => runWell(process.execPath, [pathOf('price-cache.js')], { env: { BROKER_LIST: kafka.brokerList } });
    const asking = 'asking the supplier for the price of';
    const prices = ['lamp: 400', 'chair: 500', 'lamp: 400'];
    const [lamp, chair, again] = prices;
    const first = `${asking} lamp\n${lamp}\n${asking} chair\n${chair}\n${again}\n`;
    expect((await ask()).stdout).to.equal(first);
    expect((await ask()).stdout).to.equal(`${prices.join('\n')}\n`);
  });

  it('totals.js adds up orders, and tells how it is', async () => {
    const order = { customer: 'ana', amount: 5, paid: true };
    await createTopic(kafka, 'orders', { partitions: 2 });
    await produceRaw(
      kafka,
      'orders',
      [5, 7].map((amount) => ({ value: JSON.stringify({ ...order, amount }) })),
    );
    const running = new CliProcess(kafka, ['stream', pathOf('totals.js')]);
    children.push(running.child);
    await running.shows('running orders-to-spent-by-customer');
    const brokers = kafka.brokerList.split(',');
    await using spent = await openTable({ brokers, topic: 'spent-by-customer', value: json<number>() });
    await until(() => spent.get('ana')?.value === 12);
    const [, address] = /(http:\S+)\/health/.exec(running.stdout)!;
    const health = await fetch(`${address}/health`);
    const { 'orders-to-spent-by-customer': status } = (await health.json()) as Record<string, StreamStatus>;
    expect([health.status, status!.isReady, status!.reasons]).to.deep.equal([200, true, []]);
    const metrics = await (await fetch(`${address}/metrics`)).text();
    // Each order is counted in both stages.
    expect(metrics).to.contain('bitacora_stream_records_total{stream="orders-to-spent-by-customer"} 4');
    running.child.kill('SIGTERM');
    expect((await running.result()).code).to.equal(0);
  });

  it('leader.js moves the job when its process dies', async () => {
    const node = await NodeProcess.start({ BROKER_LIST: kafka.brokerList, KAFKA_TOPIC: freshTopicName('leader') });
    try {
      await node.ready();
      const env = { NODE: `localhost:${node.avroPort}` };
      const [leader, line] = await start('leader.js', env);
      expect(line).to.equal(`process ${leader.pid} does the job`);
      const next = start('leader.js', env);
      leader.kill('SIGKILL');
      const [successor, after] = await next;
      expect(after).to.equal(`process ${successor.pid} does the job`);
    } finally {
      await node.kill();
    }
  });
});
