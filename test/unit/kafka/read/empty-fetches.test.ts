import { expect } from 'chai';
import { EndWatch } from '../../../../src/cli/kafka/end-watch.ts';
import { KafkaClient } from '../../../../src/kafka/client.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import type { Log, LogReader } from '../../../../src/kafka/log.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { ScriptedCluster, ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

const advice = /no records from offset 0 of partition 0 .* ends at offset 2\. .*remote\.fetch\.max\.wait\.ms/;

describe('a Fetch that is empty below the end of a partition', () => {
  let cluster: ScriptedCluster;
  let partition: ScriptedPartition;
  let client: KafkaClient;
  let brokers: Brokers;
  let log: Log;
  let reader: LogReader | undefined;
  let lines: string[];

  beforeEach(async () => {
    cluster = await ScriptedCluster.start();
    partition = cluster.partitions[0]!;
    for (const key of ['a', 'b']) partition.put(key);
    lines = [];
    const connection = { brokers: [cluster.brokers[0]!.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    const options = { connection, writeTimeoutMs: 1_000, clock: new SkippingClock(20), logger: keepingLogger(lines) };
    client = new KafkaClient(options);
    brokers = new Brokers(options);
    log = client.topic(cluster.topic);
  });

  afterEach(async () => {
    await reader?.stop();
    reader = undefined;
    brokers.close();
    await client.stop();
    await cluster.stop();
  });

  async function stretch(from: number, to: number) {
    const { next, hasHoles, batches } = (await log.fetchStretch({ partition: 0, from, to }))!;
    const records = batches.reduce((sum, { count }) => sum + count, 0);
    return { records, next, hasHoles };
  }

  function follow(): { position: number } {
    const followed = { position: 0 };
    const from = cluster.partitions.map(() => ({ offset: 0, leaderEpoch: -1 }));
    reader = log.read(from, {
      async onBatch({ nextOffset }) {
        followed.position = nextOffset;
      },
      onGap(_partition, nextOffset) {
        followed.position = nextOffset;
      },
      onDisturbance: (reason) => lines.push(reason),
      onLineageLost: (reason) => lines.push(reason),
    });
    return followed;
  }

  function endWatch(position: number, end: number): EndWatch {
    const watch = new EndWatch([{ topic: cluster.topic, partition: 0, position, end }], brokers, 'read_committed');
    watch.assign({ [cluster.topic]: [0] });
    return watch;
  }

  function serveListOffsetsUpTo(maxVersion: number): void {
    const { apiKey } = apis.listOffsets.request;
    cluster.brokers[0]!.served.find((each) => each.apiKey === apiKey)!.maxVersion = maxVersion;
  }

  const signs: Record<string, () => void> = {
    'the topic is not compacted': () => {
      serveListOffsetsUpTo(6);
      cluster.configs = { 'cleanup.policy': 'delete' };
    },
    'the offset is in the remote store': () => {
      partition.offsetOf = (timestampMs) => (timestampMs === -4 ? 2 : -1);
    },
    'Kafka knows a later record': () => serveListOffsetsUpTo(7),
    'the broker cannot be asked for its newest record': () => serveListOffsetsUpTo(4),
    'only a Fetch of the last offset shows a record': () => {
      partition.offsetOf = () => -1;
    },
    'a record has arrived since the Fetch': () => {
      partition.offsetOf = (timestampMs) => (timestampMs === -3 ? 2 : -1);
    },
  };
  for (const [sign, arrange] of Object.entries(signs)) {
    it(`is repeated until the records come, if ${sign}`, async () => {
      serveListOffsetsUpTo(8);
      arrange();
      partition.withheldFetches = 2;
      expect(await stretch(0, 2)).to.deep.equal({ records: 2, next: 2, hasHoles: false });
    });
  }

  it('hides neither headers, nor fingerprints, nor the last values of a topic', async () => {
    const fingerprint = await log.fingerprintAt(0, 1);
    partition.withheldFetches = 2;
    expect(await log.headersAt(0, 1)).to.deep.equal([]);
    expect(cluster.brokers[0]!.asked(apis.fetch).at(-1)).to.include({ minBytes: 1, maxWaitMs: 2_000 });
    partition.withheldFetches = 2;
    expect(await log.fingerprintAt(0, 1))
      .to.be.a('string')
      .and.equal(fingerprint);
    partition.withheldFetches = 2;
    expect([...(await client.compactedTopic(cluster.topic))!.values.keys()]).to.deep.equal(['a', 'b']);
  });

  it('ends in an error that says what to do', async () => {
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    const error = (await log.headersAt(0, 0).catch((each: unknown) => each)) as BitacoraError;
    expect(error.code).to.equal('log_unavailable');
    expect(error.detail).to.match(advice);
  });

  it('is repeated if a new leader names an old end', async () => {
    const last = partition.batches.pop()!;
    cluster.brokers[0]!.on(apis.listOffsets, ({ body }) => {
      partition.batches.push(last);
      const partitions = [{ partitionIndex: 0, errorCode: kafkaErrors.OFFSET_NOT_AVAILABLE.code }];
      return { topics: [{ name: body.topics[0]!.name, partitions }] };
    });
    expect(await log.headersAt(0, 1)).to.deep.equal([]);
  });

  it('ends in that error too on a broker that cannot be asked for its newest record', async () => {
    serveListOffsetsUpTo(4);
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    expect(await stretch(0, 2).catch(({ detail }: BitacoraError) => detail)).to.match(advice);
  });

  it('ends in that error too if an earlier record has the latest timestamp', async () => {
    partition.offsetOf = () => 0;
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    expect(await stretch(1, 2).catch(({ detail }: BitacoraError) => detail)).to.include('no records from offset 1');
  });

  it('makes a reader log an error, and go on when the records come', async () => {
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    const followed = follow();
    await until(() => lines.some((line) => advice.test(line)));
    expect(followed.position).to.equal(0);
    partition.withheldFetches = 0;
    await until(() => followed.position === 2);
  });

  it('does not end a command as if it had read everything, but with an error', async () => {
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    const watch = endWatch(0, 2);
    const error = await until(() =>
      watch.examine().then(
        () => watch.done && 'done',
        (each: BitacoraError) => each.detail,
      ),
    );
    expect(error).to.match(advice);
  });

  it('lets a command wait for records that its consumer has yet to deliver, with one Fetch', async () => {
    const watch = endWatch(0, 2);
    for (let round = 0; round < 4; round += 1) await watch.examine();
    expect([watch.done, cluster.brokers[0]!.asked(apis.fetch).length]).to.deep.equal([false, 1]);
  });

  it('lets a command end if Kafka deletes the records that it waits for', async () => {
    const watch = endWatch(0, 2);
    for (let round = 0; round < 2; round += 1) await watch.examine();
    partition.batches.length = 0;
    partition.startOffset = 2;
    await until(() => watch.examine().then(() => watch.done));
  });

  it('lets a command end before aborted records and emptied batches', async () => {
    const producer = { producerId: 7, producerEpoch: 0, isTransactional: true };
    const record = { key: Buffer.alloc(4), value: Buffer.alloc(6), timestampMs: 1 };
    partition.append({ ...producer, records: [record] }, { ...producer, isControl: true, records: [record] });
    partition.append({ records: [], lastOffsetDelta: 2 });
    partition.abortedTransactions = [{ producerId: 7, firstOffset: 2 }];
    const watch = endWatch(2, 7);
    for (let round = 0; round < 2; round += 1) await watch.examine();
    expect(watch.done).to.equal(true);
  });

  describe('because compaction has removed the last batches', () => {
    beforeEach(() => {
      serveListOffsetsUpTo(8);
      partition.gapEnd = 9;
    });

    it('counts as a gap once three more Fetches have confirmed it', async () => {
      expect(await stretch(2, 9)).to.deep.equal({ records: 0, next: 9, hasHoles: true });
      expect(await log.headersAt(0, 5)).to.equal(undefined);
      expect(cluster.brokers[0]!.asked(apis.fetch)).to.have.length(8);
    });

    it('lets a reader reach the end, and read what follows, also on an old broker', async () => {
      serveListOffsetsUpTo(4);
      const followed = follow();
      await until(() => followed.position === 9);
      partition.put('c');
      await until(() => followed.position === 10);
    });

    it('lets a reader reach the end within a fetch session, in which Kafka leaves the partition out', async () => {
      cluster.grantsSessions = true;
      while (cluster.partitions.length < 8) cluster.partitions.push(new ScriptedPartition());
      const followed = follow();
      await until(() => followed.position === 9);
    });

    it('counts as a gap if the broker names the start of an emptied partition as its newest record', async () => {
      const offsetOf = partition.offsetOf.bind(partition);
      partition.batches.length = 0;
      partition.offsetOf = (timestampMs) => (timestampMs === -3 ? 0 : offsetOf(timestampMs));
      expect(await stretch(2, 9)).to.deep.equal({ records: 0, next: 9, hasHoles: true });
    });

    it('counts as a gap in front of an open transaction', async () => {
      partition.put('uncommitted');
      const ends = { partitionIndex: 0, highWatermark: 10, lastStableOffset: 9 };
      cluster.brokers[0]!.on(apis.fetch, ({ body: { isolationLevel } }) => {
        const records = isolationLevel === 0 ? partition.batches.at(-1)!.bytes : Buffer.alloc(0);
        return { responses: [{ topic: cluster.topic, partitions: [{ ...ends, records }] }] };
      });
      expect(await stretch(2, 9)).to.deep.equal({ records: 0, next: 9, hasHoles: true });
    });

    it('counts as a gap after a while if the topic is no longer compacted, unless it has tiered storage', async () => {
      // The scripted broker would wait in real time.
      const nothing = { partitionIndex: 0, highWatermark: 9, records: Buffer.alloc(0) };
      cluster.brokers[0]!.on(apis.fetch, ({ body }) => {
        const records = partition.batches[body.topics[0]!.partitions[0]!.fetchOffset]?.bytes ?? nothing.records;
        return { responses: [{ topic: cluster.topic, partitions: [{ ...nothing, records }] }] };
      });
      cluster.configs = { 'cleanup.policy': 'delete' };
      expect(await stretch(2, 9)).to.deep.equal({ records: 0, next: 9, hasHoles: true });
      cluster.configs['remote.storage.enable'] = 'true';
      expect(await stretch(2, 9).catch(({ code }: BitacoraError) => code)).to.equal('log_unavailable');
    });

    it('lets a command end', async () => {
      const watch = endWatch(2, 9);
      for (let round = 0; round < 2; round += 1) await watch.examine();
      expect(watch.done).to.equal(true);
    });
  });
});
