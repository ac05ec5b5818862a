import { createRequire } from 'node:module';
import { expect } from 'chai';
import {
  type BitacoraError,
  json,
  openTable,
  type RunningStream,
  type RunStreamOptions,
  stream,
  string,
  type Topology,
} from '../../../src/embed/embed.ts';
import { Kafka as Client } from '../../../src/embed/kafka.ts';
import { GroupMember } from '../../../src/embed/streams/group-member.ts';
import { forgetPositions, SavedPositions } from '../../../src/embed/streams/saved-positions.ts';
import { Task } from '../../../src/embed/streams/task.ts';
import { areCurrent } from '../../../src/embed/streams/trail.ts';
import { TopicAdmin } from '../../../src/kafka/admin.ts';
import { KafkaError } from '../../../src/kafka/protocol/errors.ts';
import { TransactionalWriter } from '../../../src/kafka/write/transactional-writer.ts';
import { deferred } from '../../../src/runtime/promises.ts';
import { type Kafka, kafkaName, sharedKafka } from '../../support/kafka/kafka.ts';
import {
  abortedTransaction,
  addPartitions,
  createTopic,
  deleteTopic,
  freshTopicName,
  keepsOldRecords,
  openTransaction,
  produceRaw,
  rawRecords,
  withAdmin,
} from '../../support/kafka/topics.ts';
import { outputOf } from '../../support/nodes/cli-process.ts';
import { eventually, until } from '../../support/until.ts';

interface Order {
  readonly customer: string;
  readonly amount: number;
  readonly paid: boolean;
}

describe(`stream on ${kafkaName}`, function () {
  this.timeout(60_000);
  let kafka: Kafka;
  let orders = '';
  let target = '';
  const running: RunningStream[] = [];

  before(async function () {
    kafka = await sharedKafka(this);
  });
  beforeEach(async () => {
    orders = freshTopicName('orders');
    target = freshTopicName('results');
    await createTopic(kafka, orders, { partitions: 3, config: keepsOldRecords });
  });
  afterEach(() => Promise.all(running.splice(0).map((each) => each.close())));

  const brokers = () => kafka.brokerList.split(',');
  const run = async (topology: Topology, options: Partial<RunStreamOptions> = {}): Promise<RunningStream> => {
    const started = await topology.run({ brokers: brokers(), ...options });
    running.push(started);
    return started;
  };
  const dropTopic = async (topic: string): Promise<void> => {
    await deleteTopic(kafka, topic);
    await withAdmin(kafka, (admin) => until(async () => !(await admin.listTopics()).includes(topic)));
  };
  const recordsOf = (topic: string, count: number) =>
    until(async () => {
      const records = await rawRecords(kafka, topic);
      return records.length >= count ? records : undefined;
    });
  const order = (customer: string, amount: number, paid = true) => ({
    key: `${customer}-${amount}`,
    value: JSON.stringify({ customer, amount, paid }),
  });
  const spending = () =>
    stream(orders, json<Order>())
      .filter((each) => each.paid)
      .groupBy((each) => each.customer)
      .reduce((sum, each) => sum + each.amount, 0)
      .toTable(target);
  /** Runs a process that neither saves positions nor finds any. It stands for a run of 0.6.0 with no options. */
  const runUnsaved = (topology: Topology): Promise<RunningStream> => {
    const { open } = SavedPositions;
    const none = {
      topic: `${topology.name}-positions`,
      ofReduce: () => none,
      find: async (partitions: number[]) => partitions.map(() => undefined),
      hasAny: async () => false,
      recordOf: () => ({ key: Buffer.from('probe'), value: null, timestampMs: Date.now() }),
    };
    SavedPositions.open = (...all) => open(...all).then(() => none as never);
    return run(topology).finally(() => Object.assign(SavedPositions, { open }));
  };
  const warningsOfRun = async (options?: Partial<RunStreamOptions>): Promise<string> => {
    const warnings: string[] = [];
    const logger = { ...console, debug() {}, info() {}, warn: (line: string) => warnings.push(line) };
    await run(spending(), { ...options, logger });
    return warnings.join();
  };
  /** Sets the group's offset in each partition of the topic, as a user does. */
  const setOffsets = (topic: string, offsets: number[]) => {
    const partitions = offsets.map((offset, partition) => ({ partition, offset: String(offset) }));
    return withAdmin(kafka, (admin) => admin.setOffsets({ groupId: spending().name, topic, partitions }));
  };
  const expectResults = async (expected: object): Promise<void> => {
    await using table = await openTable({ brokers: brokers(), topic: target, value: json() });
    await eventually(async () => {
      const entries: Record<string, unknown> = {};
      for await (const [key, { value }] of table.entries()) entries[key] = value;
      expect(entries).to.deep.equal(expected);
    });
  };

  it('commits its position behind markers that no record follows', async () => {
    await produceRaw(kafka, orders, [{ ...order('ana', 5), partition: 0 }]);
    const { name } = await run(spending());
    await expectResults({ ana: 5 });
    await abortedTransaction(kafka, orders, [{ ...order('ana', 7), partition: 0 }]);
    await withAdmin(kafka, (admin) =>
      until(async () => {
        const [found] = await admin.fetchOffsets({ groupId: name, topics: [orders] });
        return found!.partitions.some(({ partition, offset }) => partition === 0 && offset === '3');
      }),
    );
  });

  it('folds the values of each key, and continues where it stopped', async () => {
    await produceRaw(kafka, orders, [order('ana', 5), order('eva', 7), order('ana', 20, false), order('ana', 3)]);
    const first = await run(spending());
    await expectResults({ ana: 8, eva: 7 });
    await first.close();
    await produceRaw(kafka, orders, [order('ana', 1), order('max', 2)]);
    await run(spending());
    await expectResults({ ana: 9, eva: 7, max: 2 });
  });

  it('writes values to another topic, with their keys, and takes one value apart', async () => {
    await createTopic(kafka, target, { config: keepsOldRecords });
    await produceRaw(kafka, orders, [{ key: 'a', value: '1 2', timestamp: '1700000000000' }]);
    await run(
      stream(orders, string)
        .flatMap((text, { key }) => text.split(' ').map((part) => [key, part]))
        .to(target),
    );
    const records = await recordsOf(target, 2);
    expect(records.map(({ key, value, timestampMs }) => [`${key}`, `${value}`, timestampMs])).to.deep.equal([
      ['a', '["a","1"]', 1_700_000_000_000],
      ['a', '["a","2"]', 1_700_000_000_000],
    ]);
  });

  describe('whose consumer group has lost its offsets', () => {
    const copying = () => stream(orders, string).to(target);
    const produce = (value: string) => produceRaw(kafka, orders, [{ key: 'k', value, partition: 0 }]);
    /** Runs the stream until it has copied a new record, and returns all its output. */
    const outputAfter = async (value: string, options?: Partial<RunStreamOptions>): Promise<string[]> => {
      await produce(value);
      const started = await run(copying(), options);
      const output = await until(async () => {
        const values = (await rawRecords(kafka, target)).map((record) => String(record.value));
        return values.includes(value) ? values : undefined;
      });
      await started.close();
      return output;
    };
    const forgetOffsets = () => withAdmin(kafka, (admin) => admin.deleteGroups([copying().name]));

    beforeEach(async () => {
      await createTopic(kafka, target, { config: keepsOldRecords });
      await outputAfter('first');
    });

    it('repeats no output, unless a user resets the offsets', async () => {
      await forgetOffsets();
      expect(await outputAfter('second')).to.deep.equal(['first', 'second']);
      const start = { groupId: copying().name, topic: orders, partitions: [{ partition: 0, offset: '1' }] };
      await withAdmin(kafka, (admin) => admin.setOffsets(start));
      expect(await outputAfter('third')).to.deep.equal(['first', 'second', 'second', 'third']);
    });

    it('repeats no output whose position an open transaction hides', async () => {
      const open = await openTransaction(kafka, `${copying().name}-positions`, [{ key: 'probe', value: null }]);
      await produce('second');
      const earlier = await run(copying());
      await recordsOf(target, 2);
      await earlier.close();
      await forgetOffsets();
      const waiting = await run(copying());
      await until(async () => {
        const { records, failures } = await waiting.status();
        return records + failures > 0;
      });
      await open.abort();
      await waiting.close();
      expect(await outputAfter('third')).to.deep.equal(['first', 'second', 'third']);
    });

    it('writes everything again after "bitacora groups delete"', async () => {
      await outputOf(kafka, ['groups', 'delete', copying().name]);
      expect(await outputAfter('second')).to.deep.equal(['first', 'first', 'second']);
    });

    for (const hasLogger of [true, false]) {
      it(`names the command that starts over, ${hasLogger ? 'in its log' : 'in a warning of the process'}`, async () => {
        const warnings: string[] = [];
        const warn = (warning: unknown) => void warnings.push(String(warning));
        const options = hasLogger ? { logger: { ...console, debug() {}, info() {}, warn } } : {};
        await forgetOffsets();
        process.on('warning', warn);
        await outputAfter('second', options).finally(() => process.off('warning', warn));
        const commands = warnings.flatMap((line) => /continues at offset 1,.*"bitacora (.+)"/.exec(line)?.[1] ?? []);
        expect(commands).to.have.length(1);
        await outputOf(kafka, commands[0]!.split(' '));
        expect(await outputAfter('third')).to.deep.equal(['first', 'second', 'first', 'second', 'third']);
      });
    }

    it('repeats no output of a release that saved no positions, after one run without new records', async () => {
      const positions = `${copying().name}-positions`;
      await produceRaw(kafka, positions, [{ key: '0', value: null }]);
      const idle = await run(copying());
      await until(async () => (await idle.status()).isReady);
      await idle.close();
      await forgetOffsets();
      expect(await outputAfter('second')).to.deep.equal(['first', 'second']);
    });

    it('takes no position from another Kafka that has no topic ids', async () => {
      const positions = `${copying().name}-positions`;
      const own = (await rawRecords(kafka, positions)).findLast(({ key }) => String(key) === '0')!;
      const { version, origin } = JSON.parse(String(own.value));
      const copied = { version, position: 2, origin: { clusterId: `not ${origin.clusterId}` } };
      await produceRaw(kafka, positions, [{ key: '0', value: JSON.stringify(copied) }]);
      await forgetOffsets();
      await produce('second');
      expect(await outputAfter('third')).to.deep.equal(['first', 'second', 'third']);
    });

    it('reads a recreated source from its beginning', async () => {
      await forgetOffsets();
      await dropTopic(orders);
      await eventually(() => createTopic(kafka, orders, { partitions: 3, config: keepsOldRecords }));
      await produce('second');
      expect(await outputAfter('third')).to.deep.equal(['first', 'second', 'third']);
    });
  });

  describe('with a table, whose consumer group has lost its offsets', () => {
    const refusalOf = (options: Partial<RunStreamOptions>) => run(spending(), options).then(() => '', String);

    beforeEach(async () => {
      await produceRaw(kafka, orders, [{ ...order('ana', 5), partition: 0 }]);
      const first = await run(spending());
      await expectResults({ ana: 5 });
      await until(async () => (await first.status()).isReady);
      await first.close();
      await withAdmin(kafka, (admin) => admin.deleteGroups([first.name]));
    });

    it('counts each record once, and refuses the option that would turn that off', async () => {
      await produceRaw(kafka, orders, [
        { ...order('ana', 1), partition: 0 },
        { ...order('eva', 2), partition: 1 },
      ]);
      expect(await refusalOf({ resumeAfterPause: false as never })).to.include('resumeAfterPause');
      await Promise.all([1, 2].map(() => run(spending())));
      await expectResults({ ana: 6, eva: 2 });
    });

    it('counts each record once if a process that saves no positions takes over before all tasks have begun', async () => {
      const runTask = Task.prototype.run;
      Task.prototype.run = async function (signal) {
        if (this.topic !== orders) await runTask.call(this, signal);
      };
      try {
        const resumed = await run(spending());
        await until(async () => (await resumed.status()).isReady);
        await resumed.close();
      } finally {
        Task.prototype.run = runTask;
      }
      await produceRaw(kafka, orders, [{ ...order('ana', 1), partition: 0 }]);
      await runUnsaved(spending());
      expect((await recordsOf(target, 2)).map(({ value }) => String(value))).to.deep.equal(['5', '6']);
    });

    it('refuses positions that are incomplete, or older than a result', async () => {
      const positions = `${spending().name}-positions`;
      const saved = (await rawRecords(kafka, positions)).findLast(({ key }) => String(key) === '0')!;
      await produceRaw(kafka, positions, [{ key: '0', value: null }]);
      expect(await refusalOf({})).to.include('Use a new table.');
      await produceRaw(kafka, positions, [{ key: '0', value: saved.value }]);
      await (await run(spending())).close();
      await withAdmin(kafka, (admin) => admin.deleteGroups([spending().name]));
      await produceRaw(kafka, target, [{ key: 'ana', value: '6' }]);
      expect(await refusalOf({})).to.include('Use a new table.');
    });
  });

  describe('with a table and saved positions', () => {
    const { begin, commit, commitOffsetsIf } = TransactionalWriter.prototype;
    const { hasAny } = SavedPositions.prototype;
    const resume = () => run(spending());
    const book = (amount: number, partition = 0) => produceRaw(kafka, orders, [{ ...order('ana', amount), partition }]);
    const runAndPause = async (): Promise<void> => {
      await book(5);
      const first = await resume();
      await expectResults({ ana: 5 });
      await until(async () => (await first.status()).isReady);
      await first.close();
      await withAdmin(kafka, (admin) => admin.deleteGroups([first.name]));
    };
    /** Runs a process that commits a record, and then leaves its next offset pending. */
    const runBusy = async (sum: number): Promise<void> => {
      await book(1);
      await using busy = await resume();
      await expectResults({ ana: sum });
      await until(async () => (await busy.status()).isReady);
      const isPending = deferred();
      TransactionalWriter.prototype.commit = async function (written, sources, last) {
        if (sources[0]!.topic !== orders) return commit.call(this, written, sources, last);
        TransactionalWriter.prototype.commit = commit;
        await this.commitOffsetsIf(sources, () => Promise.reject()).catch(isPending.resolve);
      };
      await book(100);
      await isPending.promise;
    };

    afterEach(() => {
      Object.assign(TransactionalWriter.prototype, { begin, commit, commitOffsetsIf });
      SavedPositions.prototype.hasAny = hasAny;
    });

    it('starts although a process that began a moment earlier is in a transaction', async () => {
      SavedPositions.prototype.hasAny = async () => {
        SavedPositions.prototype.hasAny = async function (partitions) {
          SavedPositions.prototype.hasAny = hasAny;
          await runBusy(1);
          return this.hasAny(partitions);
        };
        return false;
      };
      await resume();
      await expectResults({ ana: 101 });
    });

    it('starts although a process that resumed a moment earlier is in a transaction', async () => {
      await runAndPause();
      TransactionalWriter.prototype.begin = async function () {
        TransactionalWriter.prototype.begin = begin;
        await runBusy(6);
        return this.begin();
      };
      await resume();
      await expectResults({ ana: 106 });
    });

    it('starts after a process has failed in the middle of its resume', async () => {
      await runAndPause();
      TransactionalWriter.prototype.commitOffsetsIf = function (sources) {
        TransactionalWriter.prototype.commitOffsetsIf = commitOffsetsIf;
        return this.commitOffsetsIf(sources, () => Promise.reject(new Error('crashed')));
      };
      expect(await resume().then(() => '', String)).to.include('crashed');
      await book(1);
      await resume();
      await expectResults({ ana: 6 });
    });

    it('starts although Kafka ends its resume with an unknown error', async () => {
      await runAndPause();
      TransactionalWriter.prototype.commitOffsetsIf = function (sources) {
        TransactionalWriter.prototype.commitOffsetsIf = commitOffsetsIf;
        return this.commitOffsetsIf(sources, () => Promise.reject(new KafkaError('UNKNOWN_SERVER_ERROR', 'resume')));
      };
      await book(1);
      await resume();
      await expectResults({ ana: 6 });
    });

    it('starts with idle partitions, and with one that was added', async () => {
      await runAndPause();
      await (await resume()).close();
      await addPartitions(kafka, orders, 4);
      await book(1, 3);
      await resume();
      await expectResults({ ana: 6 });
    });
  });

  describe('with an empty table, while a process that saves no positions starts over', () => {
    const { run: runTask } = Task.prototype;
    const { begin, commit, positions } = TransactionalWriter.prototype;
    const { join } = GroupMember.prototype;
    const balances = () =>
      stream(orders, json<Order>())
        .groupBy((each) => each.customer)
        .reduce<number>((sum, each) => sum + each.amount || undefined, 0)
        .toTable(target);
    const startOver = () => runUnsaved(balances());
    const resume = () => run(balances());
    const book = (amount: number, partition: number) =>
      produceRaw(kafka, orders, [{ ...order('ana', amount), partition }]);
    const startOverWith = (isRun: (task: Task) => boolean) => {
      Task.prototype.run = async function (signal) {
        if (isRun(this)) await runTask.call(this, signal);
      };
      return startOver().finally(() => Object.assign(Task.prototype, { run: runTask }));
    };

    beforeEach(async () => {
      orders = freshTopicName('orders');
      await createTopic(kafka, orders, { partitions: 2, config: keepsOldRecords });
      await Promise.all([book(5, 0), book(-5, 1)]);
      const first = await resume();
      await until(async () => (await first.status()).records === 4);
      // Without records of an earlier run, a process starts over as release 0.4.0 does: one partition at a time.
      await withAdmin(kafka, async (admin) => {
        const topic = `${first.name}-repartition`;
        const partitions = await until(async () => {
          const [found] = await admin.fetchOffsets({ groupId: first.name, topics: [topic] });
          const read = found!.partitions.filter(({ offset }) => Number(offset) > 0);
          return read[0]?.offset === '4' && read;
        });
        await admin.deleteTopicRecords({ topic, partitions });
      });
      await first.close();
      await withAdmin(kafka, (admin) => admin.deleteGroups([first.name]));
    });
    afterEach(() => {
      Object.assign(TransactionalWriter.prototype, { begin, commit, positions });
      GroupMember.prototype.join = join;
    });

    it('does not set back the offsets of that process', async () => {
      await book(1, 0);
      TransactionalWriter.prototype.begin = function () {
        TransactionalWriter.prototype.begin = begin;
        this.positions = async (topic, partitions, requireStable) => {
          const found = await positions.call(this, topic, partitions, requireStable);
          if (topic === orders || !requireStable) return found;
          this.positions = positions;
          await using plain = await startOver();
          await until(async () => (await plain.status()).records === 6);
          await expectResults({ ana: 1 });
          return found;
        };
        return this.begin();
      };
      await resume();
      await book(100, 0);
      await expectResults({ ana: 101 });
    });

    it('fences that process if it has read records, but has not committed them', async () => {
      const [hasRead, isRestored] = [deferred(), deferred()];
      TransactionalWriter.prototype.commit = async function (...all) {
        TransactionalWriter.prototype.commit = commit;
        hasRead.resolve();
        await isRestored.promise;
        return this.commit(...all);
      };
      const plain = await startOverWith(({ topic, partition }) => topic === orders && partition === 0);
      await hasRead.promise;
      GroupMember.prototype.join = async function () {
        isRestored.resolve();
        await plain.close();
        return join.call(this);
      };
      await resume().finally(isRestored.resolve);
      await book(100, 0);
      await expectResults({ ana: 100 });
    });

    it('refuses until that process has reached all partitions', async () => {
      const plain = await startOverWith(({ topic, partition }) => topic !== orders || partition === 0);
      await expectResults({ ana: 5 });
      await plain.close();
      expect(await resume().then(() => '', String)).to.include('has started over');
      const next = await startOver();
      await expectResults({});
      await next.close();
      await resume();
    });
  });

  describe('with a table, after a process that saves no positions', () => {
    const regrouped = () => `${spending().name}-repartition`;
    const forgetOffsets = () => withAdmin(kafka, (admin) => admin.deleteGroups([spending().name]));
    const route = () => produceRaw(kafka, regrouped(), [{ ...order('ana', 1), key: 'ana' }]);
    const resume = () => run(spending());
    const expectRefusal = async () => {
      await forgetOffsets();
      expect(await resume().then(() => '', String)).to.include('Use a new table.');
    };
    let first: RunningStream;

    beforeEach(async () => {
      orders = freshTopicName('orders');
      await createTopic(kafka, orders, { partitions: 1, config: keepsOldRecords });
      await produceRaw(kafka, orders, [order('ana', 5)]);
      first = await resume();
      await expectResults({ ana: 5 });
    });

    it('refuses if that process has only passed records on', async () => {
      await first.close();
      await route();
      await expectRefusal();
    });

    it('does not continue while an open transaction hides the records of that process', async () => {
      await first.close();
      const open = await openTransaction(kafka, regrouped(), [order('eva', 1)]);
      await route();
      await forgetOffsets();
      const refusal = await resume().then(() => '', String);
      await open.abort();
      expect(refusal).to.include('open transaction');
      expect(await resume().then(() => '', String)).to.include('Use a new table.');
    });

    it('refuses if that process has written a result', async () => {
      await first.close();
      await produceRaw(kafka, orders, [order('ana', 1)]);
      const plain = await runUnsaved(spending());
      await expectResults({ ana: 6 });
      await plain.close();
      await expectRefusal();
    });

    it('refuses if it has reduced the records of that process itself', async () => {
      await route();
      await expectResults({ ana: 6 });
      await first.close();
      await expectRefusal();
    });

    it('refuses if that process has deleted the last result, whatever its clock says', async () => {
      await first.close();
      await produceRaw(kafka, target, [{ key: 'ana', value: null, timestamp: String(Date.now() - 60_000) }]);
      await expectRefusal();
    });

    it('continues if it has run since, also with records that wait for reduce', async () => {
      await first.close();
      await route();
      await produceRaw(kafka, orders, [order('ana', 10)]);
      const failing = stream(orders, json<Order>())
        .groupBy((each) => each.customer)
        .reduce<number>(() => expect.fail(), 0);
      const stuck = await run(failing.toTable(target), { onError: 'retry' });
      await recordsOf(regrouped(), 3);
      await stuck.close();
      await forgetOffsets();
      await resume();
      await expectResults({ ana: 16 });
    });
  });

  it('starts over with an empty table whose consumer group was deleted', async () => {
    await produceRaw(kafka, orders, [order('ana', 5, false)]);
    const first = await run(spending());
    await until(async () => (await first.status()).records === 1);
    await first.close();
    await outputOf(kafka, ['groups', 'delete', first.name]);
    const customers = stream(orders, json<Order>()).groupBy((each) => each.customer);
    await run(customers.reduce((count) => count + 1, 0).toTable(target));
    await expectResults({ ana: 1 });
  });

  it('counts each record once after its table and group were deleted', async () => {
    const start = () => run(spending());
    await produceRaw(kafka, orders, [{ ...order('ana', 5), partition: 0 }]);
    const first = await start();
    await expectResults({ ana: 5 });
    await first.close();
    await dropTopic(target);
    for (const _attempt of [1, 2]) expect(await start().then(() => '', String)).to.include('delete the group');
    await withAdmin(kafka, (admin) => admin.deleteGroups([first.name]));
    await produceRaw(kafka, orders, [{ ...order('ana', 100), partition: 0 }]);
    await Promise.all([start(), start()]);
    await expectResults({ ana: 105 });
  });

  describe('whose table was deleted', () => {
    const between = () => `${spending().name}-repartition`;
    const refuseOnce = async (): Promise<void> =>
      void expect(await run(spending()).then(() => '', String)).to.include('run the stream again');

    beforeEach(async () => {
      for (const amount of [5, 20]) await produceRaw(kafka, orders, [{ ...order('ana', amount), partition: 0 }]);
      const first = await run(spending());
      await expectResults({ ana: 25 });
      await first.close();
      await dropTopic(target);
      await produceRaw(kafka, orders, [{ ...order('ana', 100), partition: 0 }]);
    });

    it('counts each record once after all offsets were reset', async () => {
      for (const topic of [orders, between()]) await setOffsets(topic, [0, 0, 0]);
      await refuseOnce();
      await Promise.all([run(spending()), run(spending())]);
      await expectResults({ ana: 125 });
    });

    it('counts each record once after a user has reset the offsets of reduce', async () => {
      await setOffsets(between(), [0, 0, 0]);
      await refuseOnce();
      await run(spending());
      await expectResults({ ana: 125 });
    });

    it('warns if the records for reduce are gone when a user resets its offsets', async () => {
      await withAdmin(kafka, async (admin) => {
        const ends = await admin.fetchTopicOffsets(between());
        await admin.deleteTopicRecords({ topic: between(), partitions: ends });
      });
      await setOffsets(between(), [0, 0, 0]);
      await refuseOnce();
      expect(await warningsOfRun()).to.include('may lack earlier records');
    });

    it('warns if another program has recreated the table', async () => {
      await eventually(() => createTopic(kafka, target, { partitions: 3, config: { 'cleanup.policy': 'compact' } }));
      expect(await warningsOfRun()).to.include('may lack earlier records');
    });

    it('counts from the offsets that a user has set, and says so', async () => {
      await setOffsets(orders, [1, 0, 0]);
      await refuseOnce();
      expect(await warningsOfRun()).to.include('may lack earlier records');
      await expectResults({ ana: 120 });
    });
  });

  describe('with records that wait for reduce', () => {
    const book = (amount: number, timestampMs = amount) =>
      produceRaw(kafka, orders, [{ ...order('ana', amount), partition: 0, timestamp: String(timestampMs) }]);
    /** Deletes the group's offsets, and their copy. */
    const forgetGroup = async () => {
      await withAdmin(kafka, (admin) => admin.deleteGroups([spending().name]));
      await using own = new Client({ brokers: brokers() });
      await forgetPositions(own.client, spending().name);
    };
    const expire = (count: number) =>
      withAdmin(kafka, async (admin) => {
        await admin.fetchTopicOffsets(orders);
        await admin.deleteTopicRecords({ topic: orders, partitions: [{ partition: 0, offset: String(count) }] });
      });

    const runStuck = async (records: number) => {
      const failing = stream(orders, json<Order>())
        .groupBy((each) => each.customer)
        .reduce<number>(() => expect.fail(), 0);
      const stuck = await run(failing.toTable(target), { onError: 'retry' });
      await until(async () => {
        const status = await stuck.status();
        return status.records === records && status.partitions.every(({ lag }) => lag !== undefined);
      });
      await stuck.close();
    };

    beforeEach(async () => {
      for (const amount of [5, 20]) await book(amount, 1);
      await runStuck(2);
      await book(100);
    });

    it('counts them once without its group, if the source has lost nothing', async () => {
      await forgetGroup();
      expect(await warningsOfRun()).to.include('skips the records');
      await expectResults({ ana: 125 });
    });

    it('reduces them without a warning after a restart', async () => {
      expect(await warningsOfRun()).not.to.include('stream');
      await expectResults({ ana: 125 });
    });

    it('warns only once of offsets that a user has set, also if some partitions are idle', async () => {
      await setOffsets(orders, [2, 0, 0]);
      await runStuck(1);
      expect(await warningsOfRun()).not.to.include('stream');
      await expectResults({ ana: 125 });
    });

    it('goes on with a new table if it has only skipped records', async () => {
      await forgetGroup();
      await runStuck(3);
      await dropTopic(target);
      expect(await run(spending()).then(() => '', String)).to.include('run the stream again');
      expect(await warningsOfRun()).not.to.include('stream');
      await expectResults({ ana: 125 });
    });

    it('counts them once if a user has reset its offsets', async () => {
      await setOffsets(orders, [0, 0, 0]);
      expect(await warningsOfRun()).to.include('skips the records');
      await expectResults({ ana: 125 });
    });

    it('reduces them, and says so, if a user has set its offsets into the middle of the source', async () => {
      await setOffsets(orders, [3, 0, 0]);
      expect(await warningsOfRun()).to.include('If you have set those offsets back');
      await expectResults({ ana: 25 });
    });

    it('reduces them, and says so, if only the empty table was deleted', async () => {
      await dropTopic(target);
      expect(await warningsOfRun()).to.include('may lack earlier records');
      await expectResults({ ana: 125 });
    });

    const recreateSource = async () => {
      await dropTopic(orders);
      await eventually(() => createTopic(kafka, orders, { partitions: 3, config: keepsOldRecords }));
      await book(100);
    };
    for (const [what, lose] of [
      ['have expired', () => expire(2)],
      ['have expired, and others have their time', () => Promise.all([book(7, 1), book(-7, 1)]).then(() => expire(2))],
      ['have expired, and the empty table was deleted', () => Promise.all([expire(2), dropTopic(target)])],
      ['were in a source that was recreated', recreateSource],
    ] as const) {
      it(`reduces them only after a user has set its offsets, if their originals ${what}`, async () => {
        await Promise.all([forgetGroup(), lose()]);
        expect(await run(spending()).then(() => '', String)).to.include('set the offsets');
        await setOffsets(orders, [0, 0, 0]);
        expect(await warningsOfRun()).to.include('also reduces the records');
        await expectResults({ ana: 125 });
      });
    }

    it('refuses if the source has lost a record, until their topic is deleted', async () => {
      await Promise.all([forgetGroup(), expire(1), dropTopic(target)]);
      const start = () => run(spending());
      for (const _attempt of [1, 2]) expect(await start().then(() => '', String)).to.include('Delete the topic');
      await dropTopic(`${spending().name}-repartition`);
      await start();
      await expectResults({ ana: 120 });
    });

    it('still keeps them after a run on the recreated source has added newer ones', async () => {
      await Promise.all([forgetGroup(), recreateSource()]);
      await setOffsets(orders, [0, 0, 0]);
      await runStuck(1);
      await forgetGroup();
      expect(await run(spending()).then(() => '', String)).to.include('An earlier run has left records');
    });

    it('refuses if the source is compacted', async () => {
      await Promise.all([forgetGroup(), dropTopic(orders)]);
      await eventually(() => createTopic(kafka, orders, { partitions: 3, config: { 'cleanup.policy': 'compact' } }));
      await book(20, 1);
      const refusal = await run(spending()).then(() => '', String);
      expect(refusal).to.include('An earlier run has left records');
    });
  });

  it('skips a record of an earlier run that lies behind the open transaction of a crashed process', async () => {
    const { name } = spending();
    const topic = `${name}-repartition`;
    const messages = [{ ...order('ana', 5), key: 'ana', partition: 0, timestamp: String(Date.now()) }];
    await createTopic(kafka, topic, { partitions: 1 });
    const crashed = await openTransaction(kafka, topic, messages, `${name}:${orders}:1`);
    await produceRaw(kafka, topic, messages);
    await produceRaw(kafka, orders, [...messages, { ...order('ana', 100), partition: 0 }]);
    await run(spending());
    expect(
      await crashed.commit().then(
        () => 'committed',
        () => 'fenced',
      ),
    ).to.equal('fenced');
    await expectResults({ ana: 105 });
  });

  it("warns if a new table begins at its group's offsets, and counts everything after the advice", async () => {
    const warnings: string[] = [];
    const logger = { ...console, debug() {}, info() {}, warn: (line: string) => warnings.push(line) };
    const { name } = spending();
    const runOnce = async (amount: number, ana: number): Promise<void> => {
      await produceRaw(kafka, orders, [{ ...order('ana', amount), partition: 0 }]);
      const started = await run(spending(), { logger });
      await expectResults({ ana });
      await started.close();
      await dropTopic(target);
    };
    await runOnce(5, 5);
    await dropTopic(`${name}-repartition`);
    await runOnce(20, 20);
    await withAdmin(kafka, (admin) => admin.deleteGroups([name]));
    await runOnce(100, 125);
    expect(warnings.filter((line) => line.includes('delete the table and the group'))).to.have.length(1);
  });

  describe('whose requests to its group fail', () => {
    const require = createRequire(import.meta.url);
    const [kafkajs, Connection] = [require('kafkajs'), require('kafkajs/src/network/connection')];
    const { send } = Connection.prototype;
    /** Lets the next request with this name fail, and resolves then. */
    const failNext = (apiName: string, error: Error) =>
      new Promise<void>((resolve) => {
        Connection.prototype.send = function (message: { request: { apiName: string } }) {
          if (message.request.apiName !== apiName) return send.call(this, message);
          Connection.prototype.send = send;
          resolve();
          return Promise.reject(error);
        };
      });
    afterEach(() => {
      Connection.prototype.send = send;
    });

    it('goes on if the connection breaks while it looks for the coordinator again', async () => {
      const started = await run(spending());
      const broken = new kafkajs.KafkaJSConnectionError('Connection error: read ECONNRESET');
      await failNext('Heartbeat', new kafkajs.KafkaJSNoBrokerAvailableError());
      await failNext('GroupCoordinator', broken);
      await Promise.race([failNext('JoinGroup', broken), started.ended]);
      await produceRaw(kafka, orders, [order('ana', 5)]);
      await expectResults({ ana: 5 });
    });

    it('starts if the first request of a connection times out', async () => {
      await produceRaw(kafka, orders, [order('ana', 5)]);
      await Promise.all([
        failNext('ApiVersions', new kafkajs.KafkaJSRequestTimeoutError('timed out')),
        run(spending()),
      ]);
      await expectResults({ ana: 5 });
    });
  });

  it('does not trust positions whose results lie beyond the end of the table', async () => {
    const own = new Client({ brokers: brokers() });
    const empty = own.client.topic(orders);
    const upTo = (end: number) => [{ position: 0, outputEnds: { 0: end } }];
    const answers = Promise.all([0, 1].map((end) => areCurrent(upTo(0), upTo(end), empty, empty)));
    expect(await answers.finally(() => own.close())).to.deep.equal([true, false]);
  });

  it('refuses to run if it cannot use the topic for its positions', async () => {
    const copying = stream(orders, string).to(target);
    for (const topic of [target, `${copying.name}-positions`]) await createTopic(kafka, topic);
    expect(await run(copying).then(() => '', String)).to.include(`cannot use topic "${copying.name}-positions"`);
  });

  it('refuses to reduce from its first start on, until it may read the settings of its table', async () => {
    await produceRaw(kafka, orders, [order('ana', 1)]);
    const { describe } = TopicAdmin.prototype;
    TopicAdmin.prototype.describe = async function () {
      const found = await describe.call(this);
      return found && { ...found, cleanupPolicy: undefined };
    };
    try {
      for (const table of ['new', 'existing']) {
        expect(await run(spending()).then(() => '', String), table).to.match(RegExp(`"${target}".*DescribeConfigs`));
      }
    } finally {
      Object.assign(TopicAdmin.prototype, { describe });
    }
    await run(spending());
    await expectResults({ ana: 1 });
  });

  it('continues after a run that saved no positions, and then outlasts a pause', async () => {
    const starts = [runUnsaved, run, run];
    for (const [index, start] of starts.entries()) {
      await produceRaw(kafka, orders, [order('ana', 1)]);
      const started = await start(spending());
      await expectResults({ ana: index + 1 });
      await until(async () => (await started.status()).isReady);
      await started.close();
      if (start === run) await withAdmin(kafka, (admin) => admin.deleteGroups([started.name]));
    }
  });

  it('gives a long id the same group as its digits in a string', async () => {
    const values = ['"9007199254740993"', '9007199254740993'].map((id) => `{"customer":${id},"amount":1,"paid":true}`);
    await produceRaw(
      kafka,
      orders,
      values.map((value) => ({ key: 'k', value })),
    );
    await run(spending());
    await expectResults({ '9007199254740993': 2 });
  });

  it('looks up values in a table', async () => {
    const rates = freshTopicName('rates');
    await using table = await openTable({
      brokers: brokers(),
      topic: rates,
      value: json<number>(),
      createWithPartitions: 1,
    });
    await table.put('ana', 10);
    await produceRaw(kafka, orders, [order('ana', 5)]);
    const topology = stream(orders, json<Order>())
      .map(({ customer, amount }) => ({ customer, points: amount * (table.get(customer)?.value ?? 0) }))
      .groupBy(({ customer }) => customer)
      .reduce((_, { points }) => points, 0)
      .toTable(target);
    await run(topology);
    await expectResults({ ana: 50 });
  });

  it('deletes a key whose result is undefined', async () => {
    const topology = stream(orders, json<Order>())
      .groupBy(({ customer }) => customer)
      .reduce<number>((_, { amount }) => (amount === 0 ? undefined : amount), 0)
      .toTable(target);
    await run(topology);
    await produceRaw(kafka, orders, [order('ana', 1), order('eva', 1)]);
    await expectResults({ ana: 1, eva: 1 });
    await produceRaw(kafka, orders, [order('ana', 0)]);
    await expectResults({ eva: 1 });
  });

  describe('with a record for which a function throws', () => {
    let isBroken = true;
    const fussy = () =>
      stream(orders, json<Order>())
        .groupBy(({ customer }) => customer)
        .reduce(
          (result, { amount }) => {
            result.amounts.push(amount);
            if (amount < 0 && isBroken) throw new Error('negative amount');
            return result;
          },
          { amounts: [] as number[] },
        )
        .toTable(target);
    beforeEach(async () => {
      isBroken = true;
      await produceRaw(kafka, orders, [
        { key: 'ana', value: '{"customer":"ana","amount":1}' },
        { key: 'ana', value: '{"customer":"ana","amount":-1}' },
      ]);
    });

    it('stops, and says where', async () => {
      const stopped = await run(fussy());
      const error = await stopped.ended.catch((reason: Error) => reason);
      expect((error as Error).message).to.match(
        /^negative amount \(at offset \d+ of partition \d+ of ".+-repartition"\)$/,
      );
    });

    it('tries again until it works, and is not ready meanwhile', async () => {
      const retrying = await run(fussy(), { onError: 'retry' });
      await until(async () => (await retrying.status()).failures > 1);
      // No pause, so that some questions come in the middle of an attempt.
      for (let status = await retrying.status(); status.failures < 5; status = await retrying.status()) {
        expect(status.isReady).to.equal(false);
      }
      isBroken = false;
      await expectResults({ ana: { amounts: [1, -1] } });
      await until(async () => (await retrying.status()).isReady);
    });

    it('gives the record up, and keeps nothing of it', async () => {
      await run(fussy(), { onError: 'dead-letter' });
      const deadLetters = `${fussy().name}-dead-letters`;
      const records = await recordsOf(deadLetters, 1);
      expect(records.map(({ value, headers }) => [`${value}`, `${headers.error}`])).to.deep.equal([
        ['{"customer":"ana","amount":-1}', 'negative amount'],
      ]);
      await produceRaw(kafka, orders, [order('eva', 2)]);
      await expectResults({ ana: { amounts: [1] }, eva: { amounts: [2] } });
    });
  });

  it('refuses a topic that does not exist, and a function that waits', async () => {
    const missing = stream(`${orders}-2`).to(target);
    const error = await run(missing).catch((reason: BitacoraError) => reason);
    expect(error).to.include({ code: 'topic_unusable' });
    await createTopic(kafka, target);
    await produceRaw(kafka, orders, [order('ana', 1)]);
    const waiting = await run(
      stream(orders)
        .filter(async () => false)
        .to(target),
    );
    const reason = await waiting.ended.catch((failure: Error) => failure.message);
    expect(reason).to.contain('must not wait');
  });
});
