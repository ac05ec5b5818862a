import { expect } from 'chai';
import { KafkaClient } from '../../../../src/kafka/client.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import type { Log } from '../../../../src/kafka/log.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { idle, until } from '../../../support/until.ts';

describe('a client that Kafka throttles', function () {
  this.timeout(60_000);
  let broker: ScriptedBroker;
  let client: KafkaClient;
  let log: Log;
  let clock: FakeClock;
  let lines: string[];
  /** The next answers to Produce and Metadata have these, each once. */
  let throttlesMs: { produce: number[]; metadata: number[] };
  /** When each Produce arrived. */
  let producedAtMs: number[];

  beforeEach(async () => {
    broker = await ScriptedBroker.start();
    clock = new FakeClock();
    lines = [];
    producedAtMs = [];
    throttlesMs = { produce: [], metadata: [] };
    broker.on(apis.metadata, () => ({
      throttleTimeMs: throttlesMs.metadata.shift() ?? 0,
      brokers: [{ nodeId: 1, ...broker.address }],
      topics: [{ name: 't', partitions: [0, 1].map((partitionIndex) => ({ partitionIndex, leaderId: 1 })) }],
    }));
    broker.on(apis.initProducerId, () => ({ producerId: 1 }));
    broker.on(apis.produce, ({ body }) => {
      producedAtMs.push(clock.monotonicMs());
      const responses = body.topicData.map(({ name, partitionData }) => ({
        name,
        partitionResponses: partitionData.map(({ index }) => ({ index })),
      }));
      return { responses, throttleTimeMs: throttlesMs.produce.shift() ?? 0 };
    });
    const connection = { brokers: [broker.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    client = new KafkaClient({ connection, writeTimeoutMs: 10_000, clock, logger: keepingLogger(lines) });
    log = client.topic('t');
  });

  afterEach(async () => {
    await log.stop();
    await client.stop();
    await broker.stop();
  });

  const write = (partition = 0): Promise<BitacoraError | 'written'> =>
    log.append({ partition, key: Buffer.from('k'), value: null, timestampMs: 1 }).then(
      () => 'written',
      (error: BitacoraError) => error,
    );

  it('holds back the writes of all partitions until a short throttle ends', async () => {
    await write(1);
    throttlesMs.produce = [4_000];
    await write(0);
    const waiting = write(1);
    await clock.pass(0);
    await clock.pass(4_000);
    expect(await waiting).to.equal('written');
    expect(producedAtMs).to.deep.equal([0, 0, 4_000]);
  });

  it('refuses writes at once that cannot wait, names the quota, and accepts them again in time', async () => {
    throttlesMs.produce = [60_000];
    expect(await write()).to.equal('written');
    const { code, detail } = (await write()) as BitacoraError;
    expect(code).to.equal('quota_exceeded');
    expect(detail).to.include('producer_byte_rate').and.include('Try again in 60 s');
    // The throttle would end before the deadline, but too late for an answer.
    await clock.pass(51_000);
    expect(await write()).to.include({ code: 'quota_exceeded' });
    await clock.pass(9_000);
    expect(await write()).to.equal('written');
    expect(producedAtMs).to.deep.equal([0, 60_000]);
  });

  it('logs a series of throttles once, and counts each', async () => {
    const metrics = new Metrics({ process: false });
    client.register(metrics);
    throttlesMs.produce = [1_000, 2_000, 500];
    for (let i = 0; i < 3; i += 1) {
      await write();
      await clock.pass(5_000);
    }
    const warnings = lines.filter((line) => line.startsWith('warn'));
    expect(warnings).to.have.length(1);
    expect(warnings[0]).to.include('producer_byte_rate');
    expect(await metrics.text())
      .to.include('bitacora_log_throttles_total{kind="writes"} 3\n')
      .and.include('bitacora_log_throttle_seconds_total{kind="writes"} 3.5\n');
  });

  it('holds back any request, and does not count the wait as a timeout', async () => {
    throttlesMs.metadata = [25_000];
    await client.topicNames();
    const names = client.topicNames();
    await clock.pass(24_999);
    expect(broker.asked(apis.metadata)).to.have.length(1);
    await clock.pass(1);
    expect(await names).to.deep.equal(['t']);
    expect(broker.connections).to.equal(1);
  });

  it('does not call a write unknown that waits for its producer id', async () => {
    throttlesMs.metadata = [25_000];
    await client.topicNames();
    const waiting = write();
    await clock.pass(10_000);
    const { code, detail } = (await waiting) as BitacoraError;
    expect(code).to.equal('quota_exceeded');
    expect(detail).to.include('request_percentage');
    expect(producedAtMs).to.deep.equal([]);
  });

  it('asks again for a record if the Fetch was over the quota, and then names the quota', async () => {
    broker.on(apis.fetch, () => ({ throttleTimeMs: 9_000 }));
    let error: BitacoraError | undefined;
    log.headersAt(0, 0).catch((each: BitacoraError) => {
      error = each;
    });
    await until(() => lines.some((line) => line.startsWith('warn')));
    await clock.pass(9_000);
    const { code, detail } = await until(
      async () => {
        if (broker.asked(apis.fetch).length === 1) await clock.pass(10);
        return error;
      },
      { pause: idle },
    );
    expect(code).to.equal('quota_exceeded');
    expect(detail).to.include('consumer_byte_rate');
  });
});
