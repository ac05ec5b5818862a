import { expect } from 'chai';
import { addOperation as add } from '../../../../src/doors/redis/operations.ts';
import type { HeaderList, SendOutcome } from '../../../../src/kafka/log.ts';
import type { Clock } from '../../../../src/runtime/clock.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { Condition, Operation } from '../../../../src/table/table.ts';
import type { MemoryLog } from '../../../support/fakes/memory-log.ts';
import { type OwnerNode, ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';
import { until } from '../../../support/until.ts';

describe('operations at the owner', () => {
  let topic: MemoryLog;
  let nodes: OwnerNode[];
  let node: OwnerNode;
  let clock: Clock;

  const bytes = (text: string) => Buffer.from(text);
  const codeOf = ({ code }: BitacoraError) => code;
  const wait = 'applied';
  const incr = (key = 'n', at = node) =>
    at.table.writes.execute(add, { key: bytes(key), amount: 1n }, wait).then(({ result }) => Number(result), codeOf);
  const put = (key: string, value: string, onlyIf?: Condition, at = node) =>
    putIn(at.table, bytes(key), bytes(value), { wait, onlyIf }).then(() => 'written', codeOf);
  const stored = (key: string) => node.table.store.get(bytes(key), clock.nowMs())?.latin1;

  async function start(count = 1): Promise<void> {
    ({ topic, nodes, clock } = await ownerNodes(count));
    node = nodes[0]!;
    await incr('first');
    await until(() => nodes.every(({ homes }) => homes.agreed));
  }

  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  /**
   * Has the operations that `begin` starts share one batch. `hook` runs before each attempt to append a batch from then
   * on.
   */
  async function inOneBatch<T>(
    begin: () => Promise<T>[],
    hook: (attempt: number) => SendOutcome | undefined = () => undefined,
  ): Promise<T[]> {
    const before = put('before', 'v');
    let attempts = 0;
    topic.beforeAppend = (batch) => (String(batch[0]!.key) === 'before' ? undefined : hook(attempts++));
    const outcomes = Promise.all(begin());
    await before;
    return outcomes;
  }

  it('see the pending writes of those before them, and share a batch', async () => {
    await start();
    const batches: number[] = [];
    const count = (attempt: number) => void batches.push(attempt);
    expect(await inOneBatch(() => [incr(), incr(), incr()], count)).to.deep.equal([1, 2, 3]);
    expect([batches.length, stored('n')]).to.deep.equal([1, '3']);
  });

  it('count at three nodes at once, and leave nothing but the counters in the topic', async () => {
    await start(3);
    const counts = await Promise.all(nodes.flatMap((each) => Array.from({ length: 30 }, () => incr('n', each))));
    expect(counts).to.have.members(Array.from({ length: 90 }, (_, i) => i + 1));
    expect(new Set(topic.keys)).to.deep.equal(new Set(['first', 'n']));
    expect(topic.epochs.get(0)).to.equal(1);
  });

  it('run again without the writes of a batch that Kafka has refused', async () => {
    await start();
    const error = new BitacoraError('log_rejected', 'Not enough replicas.');
    const refuseOnce = (attempt: number) =>
      attempt === 0 ? ({ kind: 'rejected', retry: 'same', error } as const) : undefined;
    expect(await inOneBatch(() => [incr(), incr()], refuseOnce)).to.deep.equal([1, 2]);
    expect(stored('n')).to.equal('2');
  });

  it('give no result that rests on a write which Kafka has refused for good', async () => {
    await start();
    const error = new BitacoraError('log_rejected', 'No.');
    const refuseOnce = (attempt: number) =>
      attempt === 0 ? ({ kind: 'rejected', retry: 'never', error } as const) : undefined;
    const outcomes = await inOneBatch(() => [put('k', 'a', 'absent'), put('k', 'b', 'absent')], refuseOnce);
    expect([...outcomes, stored('k')]).to.deep.equal(['log_rejected', 'written', 'b']);
  });

  it('stay unknown after an attempt without an answer, which ends the epoch', async () => {
    await start();
    const error = new BitacoraError('log_rejected', 'No.');
    const outcomes = [{ kind: 'unknown', error } as const, { kind: 'rejected', retry: 'never', error } as const];
    const counts = await inOneBatch(
      () => [incr(), incr()],
      (attempt) => outcomes[attempt],
    );
    expect(counts).to.deep.equal(['write_outcome_unknown', 'write_outcome_unknown']);
    expect([await incr(), topic.epochs.get(0)]).to.deep.equal([1, 2]);
  });

  it('are unconfirmed only if a foreign record before their batch concerns them', async () => {
    await start();
    const copy: Operation<undefined, undefined> = {
      name: 'copy',
      keys: () => ({ reads: [bytes('n')], writes: [bytes('copy')] }),
      accepts: () => true,
      run: (transaction) => void transaction.write({ key: bytes('copy'), value: transaction.get(bytes('n'))!.value }),
    };
    const outcomes = await inOneBatch<unknown>(
      () => [
        incr('n'),
        node.table.writes.execute(copy, undefined, wait).catch(codeOf),
        incr('copy'),
        incr('other'),
        put('plain', 'mine'),
        put('lock', 'mine', 'present'),
      ],
      (attempt) => {
        if (attempt === 0) for (const key of ['n', 'plain', 'lock']) topic.appendForeign(0, bytes(key), bytes('7'), 1);
        return undefined;
      },
    );
    expect(outcomes).to.deep.equal([...Array(3).fill('condition_unconfirmed'), 1, 'written', 'written']);
  });

  it('name the version that a pending write has got in the end', async () => {
    await start();
    const write = () => putIn(node.table, bytes('k'), bytes('v'), { wait, onlyIf: 'absent' }).catch((error) => error);
    const [{ partition, offset }, refusal] = await inOneBatch(
      () => [write(), write()],
      () => void topic.appendForeign(0, bytes('unrelated'), bytes('v'), 1),
    );
    expect(refusal.current).to.deep.equal({ partition, offset });
  });

  it('give no wrong reply at an old owner whose fence Kafka has lost', async () => {
    await start(2);
    await incr();
    await node.log.holdReader();
    await node.log.side.holdReader();
    node.reach = 'away';
    expect(await incr('n', nodes[1])).to.equal(2);
    topic.fences = false;
    topic.beforeAppend = () => node.log.releaseReader();
    expect(await incr()).to.equal('condition_unconfirmed');
  });

  it('write nothing if they throw, or use a key that they have not declared', async () => {
    await start();
    const writing = (run: Operation['run']): Operation<undefined> => ({
      name: 'test',
      accepts: () => true,
      keys: () => ({ reads: [bytes('read')], writes: [bytes('k')] }),
      run: (transaction, args) => {
        transaction.write({ key: bytes('k'), value: bytes('5') });
        transaction.get(bytes('k'));
        return run(transaction, args as never);
      },
    });
    const runs: Operation['run'][] = [
      () => {
        throw new BitacoraError('value_mismatch', 'No.');
      },
      (transaction) => transaction.get(bytes('undeclared')),
      (transaction) => transaction.write({ key: bytes('read'), value: null }),
      (transaction) => transaction.write({ key: bytes('k'), value: Buffer.alloc(1_000_001) }),
    ];
    const outcomes = await inOneBatch<unknown>(() => [
      ...runs.map((run) => node.table.writes.execute(writing(run), undefined, wait).catch(codeOf)),
      incr('k'),
    ]);
    expect(outcomes).to.deep.equal(['value_mismatch', 'internal', 'internal', 'value_too_large', 1]);
  });

  it('keep the headers of other producers but for ids, and fetch them once for a counter', async () => {
    await start();
    const trace: HeaderList[number] = ['traceparent', bytes('00-1')];
    const headers = new Map([trace, ['ce_id', bytes('1')]] as [string, Buffer][]);
    const { offset } = topic.appendForeign(0, bytes('n'), bytes('5'), 1, headers);
    await node.replica.reaches(0, offset + 1, 60_000);
    let fetches = 0;
    node.log.headersAt = (partition, at) => {
      fetches += 1;
      return topic.headersAt(partition, at);
    };
    expect([...(await Promise.all([incr(), incr()])), await incr()]).to.deep.equal([6, 7, 8]);
    expect([await topic.headersAt(0, offset + 3), fetches]).to.deep.equal([[trace], 1]);
  });

  it('are refused if the headers cannot be fetched, and work when they can', async () => {
    await start();
    const { offset } = topic.appendForeign(0, bytes('n'), bytes('5'), 1, new Map([['type', bytes('t')]]));
    await node.replica.reaches(0, offset + 1, 60_000);
    node.log.headersAt = () => Promise.reject(new BitacoraError('log_unavailable', 'Kafka is away.'));
    expect(await incr()).to.equal('log_unavailable');
    node.log.headersAt = (partition, at) => topic.headersAt(partition, at);
    expect(await incr()).to.equal(6);
  });

  it('move to another node when the owner is about to stop', async () => {
    await start(2);
    node.table.writes.retire();
    expect([await incr('n', nodes[1]), await incr(), await incr('n', nodes[1])]).to.deep.equal([1, 2, 3]);
    expect(topic.epochs.get(0)).to.equal(2);
  });

  it('are refused from another node if their name or their arguments are unknown', async () => {
    await start();
    const calls = [
      { name: 'nothing', args: {} },
      { name: add.name, args: { key: 'text', amount: 1n } },
    ];
    const outcomes = await node.table.writes.runForwarded({ topic: '-/topic', partition: 0, calls, timeoutMs: 1_000 });
    expect(outcomes.map((each) => codeOf(each as BitacoraError))).to.deep.equal(['message_unknown', 'message_unknown']);
  });
});
