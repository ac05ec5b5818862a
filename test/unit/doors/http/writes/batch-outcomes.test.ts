import { expect } from 'chai';
import { digitsOf } from '../../../../../src/doors/http/json.ts';
import { GroupCommit } from '../../../../../src/kafka/write/group-commit.ts';
import { BitacoraError, outcomeUnknown } from '../../../../../src/runtime/errors.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { FakeClock } from '../../../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../../../support/fakes/memory-log.ts';
import { appended, ScriptedSender } from '../../../../support/fakes/scripted-sender.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';

describe('the writes of a batch', () => {
  let node: TestNode;
  beforeEach(async () => {
    node = await startReadyNode({ partitions: 1, valueBytesMax: 100 });
    await ask(node, 'PUT', '/rpc?key=first&value=1');
  });
  afterEach(() => node.stop());

  async function outcomes(...writes: object[]): Promise<string[]> {
    const request = { body: JSON.stringify({ writes }), headers: { 'Content-Type': 'application/json' } };
    const written = (await ask(node, 'POST', '/rpc/batch', request)).json().written as Record<string, unknown>[];
    return written.map(({ key, code, offset }) => `${key} ${code ?? offset}`);
  }

  it('each get their own outcome', async () => {
    const { log } = node;
    log.appendInstead = (record) =>
      `${record.key}` === 'c' ? Promise.reject(outcomeUnknown()) : MemoryLog.prototype.append.call(log, record);
    const writes = ['a', 'b', 'c', '', 'd'].map((key) => ({ key, value: key.repeat(key === 'b' ? 101 : 100) }));
    expect(await outcomes(...writes, { key: 'a', delete: true })).to.deep.equal([
      'a 1',
      'b value_too_large',
      'c write_outcome_unknown',
      ' key_empty',
      'd 2',
      'a 3',
    ]);
    expect(log.keys).to.deep.equal(['first', 'a', 'd', 'a']);
  });

  it("keep their order behind a table's first condition", async () => {
    await outcomes({ key: 'first', value: 'earlier', ifMatch: '*' }, { key: 'first', value: 'later' });
    expect((await ask(node, 'GET', '/rpc?key=first')).json().value).to.equal('later');
  });

  it('keep it also as separate calls, as Avro makes them', async () => {
    const key = Buffer.from('first');
    const [earlier, later] = await Promise.all([
      node.table.writes.write({ key, value: key, onlyIf: 'present' }, 'applied'),
      node.table.writes.write({ key, value: key }, 'applied'),
    ]);
    expect(later.offset).to.be.above(earlier.offset);
  });

  it('need no owner behind a condition that is refused', async () => {
    const behind = (value: string) => outcomes({ key: 'a', value, ifMatch: '*' }, { key: 'a', value: 'later' });
    expect(await behind('x'.repeat(101))).to.deep.equal(['a value_too_large', 'a 1']);
    node.log.checkTakeOver = () => Promise.reject(new BitacoraError('log_rejected', 'The user lacks a right.'));
    expect(await behind('x')).to.deep.equal(['a log_rejected', 'a 2']);
    node.log.checkTakeOver = () => Promise.reject(new BitacoraError('log_unavailable', 'No coordinator.'));
    expect(await behind('x')).to.deep.equal(['a log_unavailable', 'a 3']);
    node.log.checkTakeOver = () => Promise.reject(new BitacoraError('quota_exceeded', 'Kafka throttles this node.'));
    expect(await behind('x')).to.deep.equal(['a quota_exceeded', 'a 4']);
    expect(node.table.hasOwners).to.equal(false);
  });
});

describe('a plain write behind a first condition that fails late', () => {
  const writeTimeoutMs = 1_000;
  const key = Buffer.from('k');
  let clock: FakeClock;
  let node: TestNode;
  beforeEach(async () => {
    clock = new FakeClock();
    node = await startReadyNode({ partitions: 1, writeTimeoutMs });
    await node.table.writes.write({ key, value: key }, 'applied');
    Object.assign(node.clock, { monotonicMs: () => clock.monotonicMs(), after: clock.after.bind(clock) });
  });
  afterEach(() => node.stop());

  async function outcomeAtTimeout(failsAfterMs: number): Promise<string> {
    const failure = new BitacoraError('log_unavailable', 'No coordinator.');
    node.log.checkTakeOver = () => new Promise((_, reject) => clock.after(failsAfterMs, () => reject(failure)));
    let outcome = 'none';
    node.table.writes.write({ key, value: key, onlyIf: 'present' }, 'applied').catch(() => {});
    node.table.writes.write({ key, value: key }, 'applied').then(
      ({ applied }) => (outcome = applied ? 'applied' : 'logged'),
      ({ code }) => (outcome = code),
    );
    await clock.pass(writeTimeoutMs);
    return outcome;
  }

  /** Sends the node's plain writes through a real queue. The test answers for Kafka. */
  function useQueue(): ScriptedSender {
    const sender = new ScriptedSender();
    const limits = { batchBytesMax: 1e6, batchRecordsMax: 1_000, budget: { bytes: 0, bytesMax: 1e6 } };
    const queue = new GroupCommit(sender, { clock, writeTimeoutMs, ...limits });
    node.log.appendInstead = queue.append.bind(queue);
    return sender;
  }

  it('ends in time if the node does not get to its record', async () => {
    node.log.holdAfter(0);
    expect(await outcomeAtTimeout(700)).to.equal('logged');
  });

  it('ends in time if Kafka does not answer', async () => {
    useQueue();
    expect(await outcomeAtTimeout(700)).to.equal('write_outcome_unknown');
  });

  it('fails for sure, and is never sent, if its time ends in the queue behind a younger write', async () => {
    const sender = useQueue();
    clock.after(600, () => void node.table.writes.write({ key: Buffer.from('slow'), value: key }, 'logged'));
    const outcome = await outcomeAtTimeout(700);
    await sender.answer(appended(1));
    expect([outcome, ...sender.transcript]).to.deep.equal(['log_unavailable', 'send slow']);
  });

  it('is not sent if hardly any time is left', async () => {
    expect(await outcomeAtTimeout(950)).to.equal('log_unavailable');
    expect(node.log.keys).to.deep.equal(['k']);
  });

  it('waits only for the conditions on its own key, however busy that is, and keeps its place', async () => {
    node.log.checkTakeOver = () => new Promise(() => {});
    const condition = (on: Buffer) =>
      node.table.writes.write({ key: on, value: on, onlyIf: 'present' }, 'applied').catch(() => {});
    const offsets: number[] = [];
    for (let i = 0; i < 80; i += 1) {
      void condition(i === 0 || i === 10 ? key : Buffer.from('other'));
      node.table.writes.write({ key, value: key }, 'applied').then(
        ({ offset }) => (offsets[i] = offset),
        () => (offsets[i] = -1),
      );
      await clock.pass(50);
      if (i === 22) expect(offsets, 'those before the second condition have ended').to.have.length(10);
    }
    const written = offsets.filter((offset) => offset >= 0);
    expect(written).to.have.length.at.least(76);
    expect(written).to.deep.equal(written.toSorted((a, b) => a - b));
    await clock.pass(writeTimeoutMs);
  });
});

describe('a plain write to an expired key whose tombstone waits for owners', () => {
  const writeTimeoutMs = 1_000;
  const key = Buffer.from('k');
  let clock: FakeClock;
  let node: TestNode;
  let findCoordinator: () => void;
  let outcome: string;
  beforeEach(async () => {
    clock = new FakeClock();
    outcome = 'none';
    node = await startReadyNode({ partitions: 1, writeTimeoutMs });
    await node.table.writes.write({ key, value: key, expiresAtMs: node.clock.nowMs() + 10 }, 'applied');
    node.clock.wallMs += 10;
    Object.assign(node.clock, { monotonicMs: () => clock.monotonicMs(), after: clock.after.bind(clock) });
    node.log.checkTakeOver = () => new Promise((resolve) => (findCoordinator = resolve));
  });
  afterEach(() => node.stop());

  function refill(): void {
    node.table.writes.write({ key, value: Buffer.from('new') }, 'applied').then(
      () => (outcome = 'written'),
      ({ code }) => (outcome = code),
    );
  }

  it('is made at once, and the tombstone does not delete it later', async () => {
    const removed = node.table.writes.removeExpired([key]);
    await clock.pass(1);
    node.log.holdAfter(0);
    refill();
    await clock.pass(1);
    expect(node.log.keys).to.deep.equal(['k', 'k']);
    // The new owner has not read the value yet.
    findCoordinator();
    await clock.pass(100);
    node.log.release();
    await clock.pass(100);
    expect([await removed, node.table.hasOwners, outcome]).to.deep.equal([true, true, 'written']);
    expect(node.log.keys).to.deep.equal(['k', 'k']);
  });

  it("waits only for a client's condition", async () => {
    node.table.writes.write({ key, value: key, onlyIf: 'absent' }, 'applied').catch(() => {});
    await clock.pass(500);
    void node.table.writes.removeExpired([key]);
    await clock.pass(10);
    refill();
    await clock.pass(480);
    expect(outcome).to.equal('none');
    await clock.pass(10);
    expect(outcome).to.equal('written');
    await clock.pass(writeTimeoutMs);
  });
});

describe('the digits of a version', () => {
  it('are those of the number', () => {
    const near = Array.from({ length: 20 }, (_, power) => [-1, 0, 1].map((step) => 10 ** power + step)).flat();
    const numbers = [...near, -1, -1e13, 1_798_000_001_020, 2 ** 53 - 993, 2 ** 53 - 1, 2 ** 63];
    expect(numbers.map(digitsOf)).to.deep.equal(numbers.map(String));
  });
});
