import { expect } from 'chai';
import { encodeHeld, parseHeld } from '../../../src/cluster/holder-calls.ts';
import { encodeCalls, parseCalls } from '../../../src/cluster/owner-calls.ts';
import type { Transaction, WriteGroup } from '../../../src/table/protocol/operation.ts';
import type { Table } from '../../../src/table/table.ts';
import { writeOperation } from '../../../src/table/write/operations.ts';
import type { MemoryLog } from '../../support/fakes/memory-log.ts';
import { ReplicaRig } from '../../support/rigs/replica-rig.ts';

describe('a node whose topic is recreated', () => {
  let rig: ReplicaRig;
  let table: Table;

  async function topicWith(digit: string, ...keys: string[]): Promise<MemoryLog> {
    const topic = await rig.topicWith(...keys);
    const describe = topic.describe.bind(topic);
    topic.describe = async () => ({ ...(await describe())!, topicId: digit.repeat(32) });
    return topic;
  }
  const codeOf = (read: unknown) =>
    Promise.resolve(read).then(
      () => 'answered',
      ({ code }) => code,
    );

  beforeEach(async () => {
    rig = new ReplicaRig({ partitions: 1 });
    table = rig.table({ valueBytesMax: 1_000, readTimeoutMs: 10_000, writeTimeoutMs: 100 });
    await rig.log.remake(await topicWith('a', 'k'));
    await rig.run();
  });
  afterEach(() => rig.replica.stop());

  it('resets no session until it has noticed that itself', async () => {
    expect(await codeOf(table.reads.refuseOtherTopic())).to.equal('position_unknown');
    await rig.log.remake(await topicWith('b', 'k'));
    expect(await codeOf(table.reads.refuseOtherTopic())).to.equal('log_unavailable');
  });

  it('refuses a session that was waiting, although the new topic reaches its position', async () => {
    // Only the new topic has this partition, so the node cannot reach the position before it has noticed.
    const code = codeOf(table.read(Buffer.from('k'), { level: 'session', positions: new Map([[1, 1]]) }));
    const topic = await topicWith('b', 'k');
    topic.addPartitions(2);
    topic.appendForeign(1, Buffer.from('k'), Buffer.from('later'), rig.clock.nowMs());
    await rig.log.remake(topic);
    await rig.clock.pass(5_000);
    expect(await code).to.equal('position_unknown');
  });
});

describe('an owner', () => {
  it('refuses a forwarded version with another topic id or timestamp', () => {
    const last = { partition: 0, offset: 3, timestampMs: 9, isLive: true, isTombstone: false };
    const transaction: Transaction = {
      nowMs: 0,
      droppedTo: [],
      topicId: 'new',
      get: () => undefined,
      last: () => last,
      write() {},
    };
    const run = (more: object) => () => {
      const args = [{ key: Buffer.from('k'), value: null, onlyIf: { partition: 0, offset: 3, ...more } }];
      const sent = encodeCalls({ topic: 't', partition: 0, timeoutMs: 1, calls: [{ name: 'write', args }] });
      writeOperation.run(transaction, parseCalls(JSON.parse(String(sent)))!.calls[0]!.args as WriteGroup);
    };
    expect(run({ topicId: 'new', recordTimestampMs: 9 })).not.to.throw();
    expect(run({ topicId: 'old', recordTimestampMs: 9 })).to.throw('another record at the same offset');
    expect(run({ topicId: 'new', recordTimestampMs: 8 })).to.throw('another record at the same offset');
  });
});

describe('the answer of a holder', () => {
  it('does not count if it is from another topic of the same name', () => {
    const body = encodeHeld({
      partitions: 1,
      positions: [1],
      copies: [],
      keys: [],
      after: undefined,
      ageMs: 0,
      dropped: 0,
      strayMark: '',
    });
    const consistency = { level: 'local' } as const;
    const question = {
      kind: 'keys' as const,
      topic: 't',
      topicId: 'new',
      partitions: [0],
      consistency,
      keys: [],
      withValues: false,
      timeoutMs: 1,
    };
    const counts = (id: string | undefined) =>
      parseHeld({ status: 200, headers: { 'bitacora-topic-id': id }, body }, question) !== undefined;
    expect(['new', undefined, 'old'].map(counts)).to.deep.equal([true, true, false]);
  });
});
