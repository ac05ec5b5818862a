import { expect } from 'chai';
import { TopicsReading } from '../../../../src/cli/kafka/topic-reader.ts';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { ScriptedCluster, type ScriptedPartition } from '../../../support/fakes/kafka/scripted-cluster.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

/** A value of this size fills a piece, so the reader is one record ahead of its sink. */
const large = 'x'.repeat(2_400_000);

describe('a read that has to be whole', function () {
  this.timeout(60_000);
  let cluster: ScriptedCluster;
  let partition: ScriptedPartition;
  let brokers: Brokers;

  beforeEach(async () => {
    cluster = await ScriptedCluster.start();
    partition = cluster.partitions[0]!;
    for (const key of 'abcde') partition.put(key, large);
    const connection = { brokers: [cluster.brokers[0]!.hostPort], clientId: 'test', tls: undefined, sasl: undefined };
    brokers = new Brokers({ connection, clock: new SkippingClock(50), logger: keepingLogger([]) });
  });

  afterEach(async () => {
    brokers.close();
    await cluster.stop();
  });

  /** Returns the keys and the codes of the gaps. `steps` says what happens when the sink gets a key. */
  async function read(
    steps: Record<string, (offset: number) => unknown> = {},
    finish?: AbortSignal,
  ): Promise<string[]> {
    let keys = '';
    const gaps: string[] = [];
    await new TopicsReading(
      brokers,
      {
        topics: [cluster.topic],
        start: { kind: 'beginning' },
        stopsAtEnd: finish === undefined,
        ...(finish && { finish }),
        note() {},
        onGap: ({ code }) => gaps.push(code),
      },
      async (records) => {
        for (const { key, offset } of records) {
          keys += key;
          await steps[String(key)]?.(offset);
        }
      },
      new AbortController().signal,
    ).run();
    return [keys, ...gaps];
  }

  function remove(...offsets: number[]): void {
    const kept = partition.batches.filter(({ lastOffset }) => !offsets.includes(lastOffset));
    partition.batches.splice(0, partition.batches.length, ...kept);
  }

  function replace(key: string, offset: number): void {
    partition.put(key, large);
    remove(offset);
  }

  function inTransaction(producerId: number, key: string, isControl = false): void {
    const records = [{ key: Buffer.from(key), value: Buffer.alloc(6), timestampMs: 1 }];
    partition.stableOffset ??= partition.endOffset;
    partition.append({ producerId, producerEpoch: 0, isTransactional: true, isControl, records });
  }

  it('stops at its end if Kafka has removed nothing', async () => {
    expect(await read({ a: () => partition.put('f') })).to.deep.equal(['abcde']);
  });

  it('reads on for as long as a key keeps moving beyond its end', async () => {
    const a = (): void => {
      for (const key of 'fg') partition.put(key, large);
      replace('e', 4);
    };
    expect(await read({ a, f: () => replace('e', 7) })).to.deep.equal(['abcdfge']);
  });

  it('reads on after the last round of a reader that follows', async () => {
    const finish = new AbortController();
    const e = (): void => {
      for (const key of 'fgh') partition.put(key, large);
      finish.abort();
    };
    expect(await read({ e, f: () => replace('h', 7) }, finish.signal)).to.deep.equal(['abcdefgh']);
  });

  it('gives up if compaction always comes first', async () => {
    const a = (): void => {
      const last = partition.endOffset - 1;
      for (const key of 'ab') partition.put(key, large);
      replace('e', last);
    };
    expect(await read({ a })).to.deep.equal([`abcd${'ab'.repeat(20)}`, 'outrun']);
  });

  for (const [retentionMs, gaps] of [
    ['0', ['tombstones']],
    ['86400000', []],
  ] as const) {
    it(`has ${gaps.length} gaps if read and unread records vanish, with delete.retention.ms=${retentionMs}`, async () => {
      cluster.configs['delete.retention.ms'] = retentionMs;
      expect(await read({ a: () => remove(0, 3) })).to.deep.equal(['abce', ...gaps]);
    });
  }

  it('needs no tombstones while Kafka has all records that were read', async () => {
    cluster.configs['delete.retention.ms'] = '0';
    remove(1, 3);
    expect(await read()).to.deep.equal(['ace']);
  });

  it('has a gap if retention overtakes it', async () => {
    expect(await read({ a: () => (partition.startOffset = 4) }))
      .to.have.length(2)
      .and.include('lost');
  });

  it("has none if retention comes before the partition's first record", async () => {
    const offsetOf = partition.offsetOf.bind(partition);
    partition.offsetOf = (place) => {
      const offset = offsetOf(place);
      if (place === -2) partition.startOffset = 3;
      return offset;
    };
    expect(await read()).to.deep.equal(['de']);
  });

  it('has a gap if Kafka withholds records, and goes on behind it', async () => {
    partition.withheldFetches = Number.POSITIVE_INFINITY;
    partition.localStartOffset = 3;
    expect(await read()).to.deep.equal(['de', 'withheld']);
  });

  for (const error of ['NOT_LEADER_OR_FOLLOWER', 'OFFSET_OUT_OF_RANGE'] as const) {
    it(`outlasts ${error} while it looks for the end of withheld records`, async () => {
      partition.withheldFetches = Number.POSITIVE_INFINITY;
      partition.localStartOffset = 3;
      partition.fetchErrors.push(kafkaErrors[error].code);
      expect(await read()).to.deep.equal([error === 'OFFSET_OUT_OF_RANGE' ? 'e' : 'de', 'withheld']);
    });
  }

  it('ends before open transactions that hide only their own and aborted records', async () => {
    inTransaction(1, 'x');
    inTransaction(2, 'y');
    inTransaction(2, '\0\0\0\0', true);
    inTransaction(2, 'z');
    expect(await read()).to.deep.equal(['abcde']);
  });

  it('waits for a transaction that hides a finished write', async () => {
    inTransaction(1, 'x');
    partition.put('f');
    const reading = read();
    const laterMs = brokers.clock.monotonicMs() + 10_000;
    await until(() => brokers.clock.monotonicMs() > laterMs);
    partition.stableOffset = undefined;
    expect(await reading).to.deep.equal(['abcdexf']);
  });

  it('has a gap if a transaction goes on hiding one that has ended', async () => {
    inTransaction(1, 'x');
    inTransaction(2, 'y');
    inTransaction(2, '\0\0\0\x01', true);
    expect(await read()).to.deep.equal(['abcde', 'hidden']);
  });
});
