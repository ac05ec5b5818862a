import { expect } from 'chai';
import { documentOf } from '../../../../src/formats/json/bytes.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import type { Log } from '../../../../src/kafka/log.ts';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { Patience } from '../../../../src/kafka/read/patience.ts';
import { holds, neededBy, type Test } from '../../../../src/query/expr.ts';
import { Filter } from '../../../../src/query/filter.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { narrowingOf } from '../../../../src/table/log/narrowing.ts';
import { collectGarbage } from '../../../support/judges/garbage.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { askLog, hourMs, logLimits, recordOf, ScriptedTopic, startMs } from '../../../support/rigs/log-rig.ts';

describe('the fetches of a query over the log', () => {
  let topic: ScriptedTopic;
  afterEach(() => topic.stop());

  async function start(partitions: number, each: number, { brokers = 1, bytes = 10 } = {}): Promise<void> {
    topic = await ScriptedTopic.start('orders', partitions, brokers);
    for (let partition = 0; partition < partitions; partition += 1) {
      await topic.fill(partition, each, (n) => recordOf({ n, text: 'x'.repeat(bytes) }, startMs + n, `k${n}`));
    }
  }

  function fetchBy(fetchStretch: Log['fetchStretch']): void {
    topic.source = { log: { ...new Patience({ clock: systemClock }).with(topic.log), fetchStretch } };
  }

  it('cover only the partitions and offsets that can match', async () => {
    await start(4, 100);
    const where = { '$record.partition': { $in: [1, 3] }, '$record.offset': { $gt: 9.5, $not: { $gte: 30 } } };
    const { count, report } = await askLog([topic], { count: true, where });
    expect([count, report.complete]).to.deep.equal([40, true]);
    expect(report.tables[0]!.covered).to.deep.equal([1, 3].map((partition) => ({ partition, from: 10, to: 30 })));
  });

  it('miss no match of any filter on partitions and offsets', async () => {
    await start(3, 6);
    const random = new Random(1);
    const constant = () => random.pick([-1, 0, 1, 2, 2.5, 5, 1e30, '2']);
    const test = (): object => {
      const operator = random.pick(['$eq', '$ne', '$lt', '$lte', '$gt', '$gte', '$in', '$nin', '$not']);
      return {
        [operator]: operator === '$not' ? test() : operator.endsWith('in') ? [constant(), constant()] : constant(),
      };
    };
    const filter = (depth: number): object =>
      random.below(3) < depth
        ? { [random.pick(['$record.partition', '$record.offset', 'n'])]: test() }
        : { [random.pick(['$and', '$or'])]: [filter(depth + 1), filter(depth + 1)] };
    const rows = (await askLog([topic], {})).entries.map(({ value }) => documentOf(JSON.stringify(value), true));
    for (let run = 0; run < 150; run += 1) {
      const where = JSON.stringify(filter(1));
      const { expr } = Filter.parse(where);
      expect((await askLog([topic], { count: true, where })).count, where).to.equal(
        rows.filter((row) => holds(expr, row)).length,
      );
    }
  });

  it("keep to a key's partition only with a partitioner, and say so", async () => {
    await start(16, 5);
    const where = { '$record.key': 'k3' };
    expect(await askLog([topic], { count: true, where })).to.deep.include({ count: 16, gaps: [] });
    const { entries, gaps } = await askLog([topic], { where, partitioner: 'crc32' });
    expect(entries.map(({ partition }) => partition))
      .to.include(partitioners.crc32(Buffer.from('k3'), 16))
      .and.have.length.below(3);
    expect(gaps).to.deep.equal(['other_partitions']);
    const useless = askLog([topic], { where: { $or: [where, { n: 1 }] }, partitioner: 'crc32' });
    expect(await useless.catch(({ code }) => code)).to.equal('parameter_invalid');
  });

  it('give a count that is cut the newest records', async () => {
    await start(3, 1_000, { bytes: 500 });
    const limits = logLimits({ bytesMax: 500_000 });
    const result = await askLog([topic], { count: true, where: { n: { $gte: 900 } } }, { limits });
    expect(result).to.deep.include({ count: 300, gaps: ['bytes_limit'] });
  });

  it('keep to the limit on bytes while they look for the end of a range of time', async () => {
    await start(30, 600, { bytes: 100 });
    const limits = logLimits({ bytesMax: 200_000 });
    const until = new Date(startMs - hourMs).toISOString();
    const { report, gaps } = await askLog([topic], { count: true, until }, { limits });
    expect(gaps).to.include('bytes_limit').and.not.include('unreadable');
    expect(report.bytes).to.be.below(400_000);
  });

  it('leave nothing in memory', async () => {
    await start(1, 5);
    const limits = new WeakRef(logLimits());
    await askLog([topic], { count: true }, { limits: limits.deref()! });
    await nextTurn();
    collectGarbage();
    expect(limits.deref() === undefined).to.equal(true);
  });

  it('are narrowed once for all topics', async () => {
    await start(1, 0);
    const filter = Filter.parse('{"$record.offset":{"$in":[1,2,3]}}');
    const narrowed = async () => (await narrowingOf(filter, topic.open().format, 1))(0);
    expect(await narrowed()).to.deep.equal({ from: 1, to: 4 });
    let reads = 0;
    const [test] = neededBy(filter.expr) as Test[];
    const { numbers } = test!;
    Object.defineProperty(test, 'numbers', { get: () => ++reads && numbers });
    expect([await narrowed(), reads]).to.deep.equal([{ from: 1, to: 4 }, 0]);
  });

  it('go on at the other brokers while one is silent', async () => {
    await start(4, 200, { brokers: 2, bytes: 2_000 });
    const others = deferred();
    fetchBy(async (request) => {
      if (request.partition % 2 === 0) await others.promise;
      return topic.log.fetchStretch(request);
    });
    let matches = 0;
    const onMatch = () => void (++matches === 2 && others.resolve());
    const { entries } = await askLog([topic], { where: { n: 199 }, oldestFirst: true }, { onMatch });
    expect(entries.map(({ partition }) => partition % 2)).to.deep.equal([1, 1, 0, 0]);
  });

  it('get all records from a broker that sends more than it was asked for', async () => {
    await start(3, 1_000, { bytes: 500 });
    fetchBy((request) => topic.log.fetchStretch({ ...request, bytesMax: 300_000 }));
    const { count, report } = await askLog([topic], { count: true });
    expect([count, report.complete]).to.deep.equal([3_000, true]);
    expect(report.bytes).to.be.below(2 * report.bytesEstimate!);
  });

  it('may wait once a broker has answered with no end', async () => {
    await start(1, 5);
    topic.cluster.brokers[0]!.on(apis.fetch, ({ body: { maxWaitMs } }) => {
      const end = maxWaitMs > 0 ? 5 : -1;
      const records = maxWaitMs > 0 ? topic.cluster.partitions[0]!.batches[0]!.bytes : Buffer.alloc(0);
      const partitions = [{ partitionIndex: 0, highWatermark: end, lastStableOffset: end, records }];
      return { responses: [{ topic: topic.cluster.topic, partitions }] };
    });
    for (let run = 0; run < 2; run += 1) expect((await askLog([topic], { count: true })).count).to.equal(5);
    expect(topic.cluster.brokers[0]!.asked(apis.fetch).map(({ maxWaitMs }) => maxWaitMs)).to.deep.equal([0, 500, 500]);
  });
});
