import { readdir } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { apiVersionsApi } from '../../../src/kafka/protocol/messages/api-versions.ts';
import { fetchApi } from '../../../src/kafka/protocol/messages/fetch.ts';
import { metadataApi } from '../../../src/kafka/protocol/messages/metadata.ts';
import { produceApi } from '../../../src/kafka/protocol/messages/produce.ts';
import { writeBatch } from '../../../src/kafka/protocol/record-batch.ts';
import { onLinuxOnly, residentMib } from '../../support/broker/process-use.ts';
import { requestFrame, WireClient, withLength } from '../../support/broker/wire-client.ts';
import { checksLimits } from '../../support/judges/limits.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { createTopic } from '../../support/kafka/topics.ts';
import { until } from '../../support/until.ts';

const fetchVersion = 12;

describe('the embedded broker with unruly clients', function () {
  this.timeout(60_000);
  let broker: EmbeddedBroker;
  let client: WireClient;
  const clients: WireClient[] = [];

  before(function () {
    onLinuxOnly(this);
  });

  beforeEach(async () => {
    broker = await EmbeddedBroker.launch({ flags: ['--metrics-port', '0', '--log-level', 'info'] });
    client = await dial();
  });
  afterEach(async () => {
    for (const each of clients.splice(0)) each.end();
    await broker?.stop();
  });

  async function dial(): Promise<WireClient> {
    const dialled = await WireClient.dial(broker.port);
    clients.push(dialled);
    return dialled;
  }

  const memory = () => residentMib(broker.pid!);
  const isAnswered = async () => (await client.ask(apiVersionsApi, {}, { version: 0 })).errorCode === 0;

  /** Samples the broker's memory while it answers another client. */
  async function mostMemory(samples: number): Promise<number> {
    let most = 0;
    for (let left = samples; left > 0; left -= 1) {
      expect(await isAnswered()).to.equal(true);
      most = Math.max(most, memory());
      await sleep(50);
    }
    return most;
  }

  async function metric(name: string): Promise<number> {
    const port = /metrics at http:\/\/127\.0\.0\.1:(\d+)\/metrics/.exec(broker.output)?.[1];
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return Number(new RegExp(`^bitacora_broker_${name} (\\d+)$`, 'm').exec(text)?.[1]);
  }

  async function append(topic: string, partition: number, bytes: number): Promise<void> {
    const value = Buffer.alloc(bytes, 'value');
    const records = writeBatch({ records: [{ key: null, value, timestampMs: Date.now() }] });
    const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }];
    const wanted = { acks: 1, timeoutMs: 1_000, topicData };
    const answer = await client.ask(produceApi, wanted, { version: 9 });
    expect(answer.responses[0]?.partitionResponses[0]?.errorCode).to.equal(0);
  }

  async function fetchedBytes(wanted: ReturnType<typeof fetchOf>): Promise<number> {
    const answer = await client.ask(fetchApi, wanted, { version: fetchVersion });
    return answer.responses[0]!.partitions.reduce((sum, { records }) => sum + (records?.length ?? 0), 0);
  }

  const fetchOf = (
    topic: string,
    partitions: number,
    limits: { maxWaitMs: number; minBytes: number; maxBytes: number },
  ) => ({
    ...limits,
    topics: [
      {
        topic,
        partitions: Array.from({ length: partitions }, (_, partition) => ({
          partition,
          fetchOffset: 0,
          partitionMaxBytes: limits.maxBytes,
        })),
      },
    ],
  });

  it('holds no more than so much for clients that ask for a lot and read nothing of it [limits]', async () => {
    const partitions = 4;
    await createTopic(broker, 'large', { partitions });
    for (let partition = 0; partition < partitions; partition += 1) {
      for (let left = 16; left > 0; left -= 1) await append('large', partition, 1_000_000);
    }
    const before = memory();
    const wanted = fetchOf('large', partitions, { maxWaitMs: 0, minBytes: 1, maxBytes: 0x7fff_ffff });
    const frame = withLength(requestFrame(fetchApi.request, wanted, { version: fetchVersion }));
    const slow = await Promise.all(Array.from({ length: 40 }, dial));
    for (const { socket } of slow) {
      socket.pause();
      socket.write(Buffer.concat(Array.from({ length: 100 }, () => frame)));
    }
    await until(async () => slow.every(({ socket }) => socket.bytesRead > 0) || undefined);
    expect(await isAnswered()).to.equal(true);
    if (checksLimits) expect((await mostMemory(40)) - before, 'MiB').to.be.below(500);
    // Others get a little meanwhile, and all that they ask for once those are gone.
    expect(await fetchedBytes(wanted)).to.be.above(1_000_000);
    for (const each of slow) each.end();
    await until(async () => ((await fetchedBytes(wanted)) > 60_000_000 ? true : undefined));
  });

  it('lets go of all that connections had which were cut in the middle of a frame', async () => {
    const openFiles = async () => (await readdir(`/proc/${broker.pid}/fd`)).length;
    await isAnswered();
    const filesBefore = await openFiles();
    const connectionsBefore = await metric('connections');
    const frame = withLength(requestFrame(apiVersionsApi.request, {}, { version: 3 }));
    for (let round = 0; round < 20; round += 1) {
      const some = await Promise.all(Array.from({ length: 50 }, () => WireClient.dial(broker.port)));
      for (const [index, each] of some.entries()) {
        each.socket.write(frame.subarray(0, 1 + (index % frame.length)));
        each.socket.resetAndDestroy();
      }
    }
    expect(await isAnswered()).to.equal(true);
    await until(async () => ((await metric('connections')) <= connectionsBefore ? true : undefined));
    await until(async () => ((await openFiles()) <= filesBefore + 3 ? true : undefined));
    expect(await metric('faults_total')).to.equal(0);
  });

  it('takes memory for what has come, not for what is announced [limits]', async () => {
    const before = memory();
    const announced = Buffer.alloc(1_000);
    announced.writeInt32BE(16_000_000);
    for (let index = 0; index < 500; index += 1) (await dial()).socket.write(announced);
    await until(async () => ((await metric('connections')) > 500 ? true : undefined));
    expect(await isAnswered()).to.equal(true);
    if (checksLimits) expect(memory() - before, 'MiB').to.be.below(100);
  });

  it('takes little memory for requests that never end, and closes their connections one after the other [limits]', async () => {
    const unfinished = Buffer.alloc(15_500_000);
    unfinished.writeInt32BE(16_000_000);
    await createTopic(broker, 'written');
    for (let left = 20; left > 0; left -= 1) await append('written', 0, 1_000_000);
    const greedy = await Promise.all(Array.from({ length: 20 }, dial));
    const before = memory();
    let most = 0;
    for (const { socket } of greedy) socket.write(unfinished);
    while (greedy.filter(({ isClosed }) => isClosed).length < 3) {
      await append('written', 0, 1_000_000);
      most = Math.max(most, memory() - before);
    }
    if (checksLimits) expect(most, 'MiB').to.be.below(64);
  });

  if (checksLimits) {
    it('leaves with the system what is sent while an earlier request waits [limits]', async () => {
      await createTopic(broker, 'quiet');
      const before = memory();
      const wait = fetchOf('quiet', 1, { maxWaitMs: 30_000, minBytes: 1, maxBytes: 1_000 });
      const parked = withLength(requestFrame(fetchApi.request, wait, { version: fetchVersion }));
      const topicData = [{ name: 'quiet', partitionData: [{ index: 0, records: Buffer.alloc(1_000_000) }] }];
      const large = withLength(
        requestFrame(produceApi.request, { acks: 1, timeoutMs: 1_000, topicData }, { version: 9 }),
      );
      for (let index = 0; index < 30; index += 1) {
        const { socket } = await dial();
        socket.write(parked);
        for (let left = 40; left > 0; left -= 1) socket.write(large);
      }
      expect((await mostMemory(20)) - before, 'MiB').to.be.below(300);
    });
  }

  it('wakes fetches that wait for many partitions, and lets appends through meanwhile', async () => {
    const partitions = 200;
    const waiting = 50;
    await createTopic(broker, 'watched', { partitions });
    const wanted = fetchOf('watched', partitions, { maxWaitMs: 40_000, minBytes: 5_000, maxBytes: 1_000_000 });
    const waiters = await Promise.all(Array.from({ length: waiting }, dial));
    const answers = waiters.map((waiter) =>
      waiter.ask(fetchApi, wanted, { version: fetchVersion, patienceMs: 35_000 }),
    );
    // Each append is looked at by all that wait, and the last ones wake them.
    for (let number = 0; number < 600; number += 1) await append('watched', number % partitions, 1);
    expect(await isAnswered()).to.equal(true);
    for (const answer of await Promise.all(answers)) {
      const bytes = answer.responses[0]!.partitions.reduce((sum, { records }) => sum + (records?.length ?? 0), 0);
      expect(bytes).to.be.at.least(5_000);
    }
    expect(await metric('faults_total')).to.equal(0);
  });

  it('goes on writing when clients create many topics and connections where few files may be open', async () => {
    await broker.stop();
    broker = await EmbeddedBroker.launch({ flags: ['--auto-create-topics', 'true'], openFilesMax: 160 });
    client = await dial();
    const topics = Array.from({ length: 160 }, (_, index) => ({ name: `topic-${index}` }));
    const created = await client.ask(metadataApi, { topics, allowAutoTopicCreation: true }, { version: 9 });
    expect(created.topics.filter(({ errorCode }) => errorCode !== 0)).to.deep.equal([]);
    for (let index = 0; index < 160; index += 1) await dial();
    for (const { name } of topics) await append(name, 0, 10);
    // After a stall, all logs are due to be forced to the disk at once.
    broker.pause();
    await sleep(1_200);
    broker.resume();
    for (const { name } of topics) await append(name, 0, 10);
    expect(broker.output).not.to.include('EMFILE');
    expect(await isAnswered()).to.equal(true);
  });
});
