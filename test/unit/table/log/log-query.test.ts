import { expect } from 'chai';
import { Throttled } from '../../../../src/kafka/connection/throttles.ts';
import type { Log } from '../../../../src/kafka/log.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { Deadline } from '../../../../src/table/consistency.ts';
import { boundMsOf, type LogProgress } from '../../../../src/table/log/log-query.ts';
import { Allowance } from '../../../../src/table/memory/allowance.ts';
import { View } from '../../../../src/table/view.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import {
  askLog,
  hourMs,
  logLimits,
  minuteMs,
  recordOf,
  ScriptedTopic,
  startMs,
} from '../../../support/rigs/log-rig.ts';
import { until } from '../../../support/until.ts';

const padding = 'x'.repeat(200);
const iso = (ms: number): string => new Date(startMs + ms).toISOString();
const failureOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => 'no error',
    (error: BitacoraError) => error.code ?? error,
  );

describe('a query over the log', () => {
  const topics: ScriptedTopic[] = [];
  afterEach(() => Promise.all(topics.splice(0).map((topic) => topic.stop())));

  /** Starts a topic whose partitions have a record for each second in turn. `n` is that second. */
  async function start(name: string, partitions: number, each: number, brokers = 1): Promise<ScriptedTopic> {
    const topic = await ScriptedTopic.start(name, partitions, brokers);
    topics.push(topic);
    for (let partition = 0; partition < partitions; partition += 1) {
      await topic.fill(partition, each, (i) => {
        const n = i * partitions + partition;
        return recordOf({ n, padding }, startMs + n * 1_000, n % 2 === 0 ? 'eu:1' : 'us:1');
      });
    }
    return topic;
  }

  /** Lets a test act before each fetch of the topic. */
  function beforeFetch(topic: ScriptedTopic, act: (fetches: number) => unknown, more: Partial<Log> = {}): void {
    const { log } = topic;
    let fetches = 0;
    topic.source = {
      log: {
        describe: () => log.describe(),
        ends: () => log.ends(),
        firstOffsetsSince: (times) => log.firstOffsetsSince(times),
        async fetchStretch(request) {
          await act(++fetches);
          return log.fetchStretch(request);
        },
        ...more,
      },
    };
  }

  describe('for the newest matches', () => {
    it('merges all partitions and topics by time, and stops early', async () => {
      const orders = await start('orders', 3, 4_000);
      const payments = await start('payments', 2, 5_995);
      const { entries, after, report } = await askLog([orders, payments], { limit: 30 });
      const seconds = [...Array(10).keys()].map((i) => 11_999 - i);
      expect(entries.map(({ value }) => value.n)).to.deep.equal([
        ...seconds,
        ...seconds.flatMap((n) => [n - 10, n - 10]),
      ]);
      expect(entries.filter(({ table }) => table === 'payments')).to.have.length(10);
      expect(report.bytes).to.be.below(report.bytesEstimate! / 10);
      expect([report.complete, report.gaps, typeof after]).to.deep.equal([false, [], 'string']);
    });

    it('does not let a record with an old timestamp hold back its partition', async () => {
      const topic = await start('letters', 2, 1_000);
      await topic.append(1, { records: [recordOf({ n: 'dead letter' }, startMs - 72 * hourMs)] });
      const { entries } = await askLog([topic], { limit: 4 });
      expect(entries.map(({ value }) => value.n)).to.deep.equal(['dead letter', 1_999, 1_998, 1_997]);
    });

    it('does not let a record from the future pull its partition ahead', async () => {
      const topic = await start('orders', 2, 0);
      await topic.fill(0, 100, (i) => recordOf({ n: i }, i === 50 ? 2 ** 43 : startMs + i));
      await topic.fill(1, 100, (i) => recordOf({ n: 100 + i }, startMs + hourMs + i));
      expect((await askLog([topic], { limit: 2 })).entries.map(({ value }) => value.n)).to.deep.equal([199, 198]);
    });

    it('keeps the order of a small page, although each batch has more matches than memory holds', async () => {
      const topic = await start('orders', 3, 0);
      for (const day of [0, 1, 2]) {
        const records = Array.from({ length: 3_000 }, (_, i) => recordOf({ padding }, startMs + day * 24 * hourMs + i));
        await topic.append(day, { records }, 'gzip');
      }
      const first = await askLog([topic], { limit: 2 });
      const second = await askLog([topic], { limit: 2, after: first.after });
      const keys = [...first.entries, ...second.entries].map(({ key }) => key);
      expect(keys).to.deep.equal(['2:2999', '2:2998', '2:2997', '2:2996']);
    });

    it('keeps the order of a page among so many partitions that their first matches fill the memory', async () => {
      const topic = await start('orders', 40, 0);
      for (let partition = 0; partition < 40; partition += 1) {
        await topic.fill(partition, 40, (i) => recordOf({ padding }, startMs + partition * hourMs + i));
      }
      const pages = [await askLog([topic], { limit: 50 })];
      pages.push(await askLog([topic], { limit: 50, after: pages[0]!.after }));
      const keys = pages.flatMap(({ entries }) => entries.map(({ key }) => key));
      expect(keys).to.deep.equal(Array.from({ length: 100 }, (_, i) => `${39 - Math.floor(i / 40)}:${39 - (i % 40)}`));
    });

    for (const oldestFirst of [false, true]) {
      it(`reads a batch with too many matches in parts, and counts it once, with oldestFirst ${oldestFirst}`, async () => {
        const topic = await start('orders', 1, 0);
        const large = 'x'.repeat(100_000);
        const records = Array.from({ length: 400 }, (_, n) => recordOf(n === 200 ? '{"n":' : { n, large }, startMs));
        await topic.append(0, { records }, 'gzip');
        let fetches = 0;
        beforeFetch(topic, () => (fetches += 1));
        const asked = { where: { n: { $gte: 0 } }, fields: ['n'], limit: 1_000, oldestFirst };
        const { entries, report } = await askLog([topic], asked);
        const offsets = [...Array(400).keys()].filter((offset) => offset !== 200);
        expect(entries.map(({ offset }) => offset)).to.deep.equal(oldestFirst ? offsets : offsets.reverse());
        expect([fetches, report.examined, report.tables[0]!.undecoded]).to.deep.equal([3, 400, 1]);
      });
    }

    it('keeps its pieces large while a large old match waits in another partition', async () => {
      const topic = await start('orders', 2, 0);
      await topic.append(0, { records: [recordOf({ large: 'x'.repeat(400_000) }, startMs)] });
      await topic.fill(1, 4_000, (n) => recordOf({ n, padding }, startMs + hourMs + n));
      let fetches = 0;
      beforeFetch(topic, () => (fetches += 1));
      const { entries } = await askLog([topic], { where: { large: { $exists: true } }, fields: ['n'] });
      expect(entries.map(({ key }) => key)).to.deep.equal(['0:0']);
      expect(fetches).to.be.below(50);
    });

    it('stops early in a partition whose clock is ahead of the present', async () => {
      const topic = await start('orders', 1, 0);
      await topic.fill(0, 4_000, (n) => recordOf({ n, padding }, Date.now() + hourMs + n));
      const { entries, report } = await askLog([topic], { where: { n: { $gte: 3_998 } }, limit: 2 });
      const single = await askLog([topic], { where: { n: 3_999 }, limit: 1 });
      expect([entries.length, single.entries.length]).to.deep.equal([2, 1]);
      expect(Math.max(report.examined, single.report.examined)).to.be.below(500);
    });

    it('says on each later page that an earlier one has given up a topic', async () => {
      const sources = [await start('good', 1, 30), await start('failing', 1, 30)];
      const first = await askLog(sources, { limit: 10 });
      beforeFetch(sources[1]!, () => Promise.reject(new BitacoraError('log_unavailable', 'Kafka is away.')));
      const second = await askLog(sources, { limit: 10, after: first.after });
      const last = await askLog(sources, { after: second.after });
      expect([last.after, last.report.complete]).to.deep.equal([undefined, false]);
      expect(last.report.gaps.map(({ code, table }) => [code, table])).to.deep.equal([['unreadable', 'failing']]);
    });

    it('goes on below the ends of its first page, and refuses a cursor of another topic or query', async () => {
      const topic = await start('orders', 2, 30);
      const { after } = await askLog([topic], { limit: 58 });
      await topic.fill(0, 5, () => recordOf({ n: 'later' }, startMs + hourMs));
      const last = await askLog([topic], { after });
      expect([last.entries.map(({ value }) => value.n), last.after]).to.deep.equal([[1, 0], undefined]);
      for (const texts of [{ after, oldestFirst: true }, { after: 'log1d.e30' }, { after, sort: ['n'] }]) {
        expect(await failureOf(askLog([topic], texts))).to.equal('parameter_invalid');
      }
      expect(await failureOf(askLog([await start('other', 2, 30)], { after }))).to.equal('parameter_invalid');
      topic.cluster.topicId = '99999999-2222-4333-8444-555555555555';
      expect(await failureOf(askLog([topic], { after }))).to.equal('position_gone');
    });
  });

  describe('with since and until', () => {
    it('fetches only one old hour and its slack', async () => {
      const topic = await start('orders', 2, 18_000);
      const { count, gaps, report } = await askLog([topic], {
        count: true,
        since: iso(3 * hourMs),
        until: iso(4 * hourMs),
      });
      expect([count, gaps, report.complete]).to.deep.equal([3_600, ['stopped_at_until'], false]);
      expect(report.tables[0]!.covered).to.deep.equal(
        [0, 1].map((partition) => ({ partition, from: 5_400, to: 7_650 })),
      );
      const all = await askLog([topic], { count: true });
      expect([all.count, all.report.complete]).to.deep.equal([36_000, true]);
      expect(report.bytes).to.be.below(0.18 * all.report.bytes!);
    });

    it('is not stopped by a record from the future, and still stops', async () => {
      const topic = await start('orders', 1, 0);
      await topic.fill(0, 40_000, (n) => recordOf({ n }, startMs + (n === 5 ? 48 * hourMs : n * 1_000)));
      const { count, gaps, report } = await askLog([topic], { count: true, until: iso(2 * hourMs) });
      expect([count, gaps]).to.deep.equal([7_199, ['stopped_at_until']]);
      expect(report.tables[0]!.covered[0]!.to).to.be.below(20_000);
    });

    it('is not stopped by any number of records whose clock is ahead of the present', async () => {
      const topic = await start('orders', 1, 0);
      await topic.fill(0, 2_000, (n) => recordOf({ n }, n > 9 && n < 1_900 ? 2 ** 43 : startMs + n));
      const { count, report } = await askLog([topic], { count: true, until: iso(hourMs) });
      expect([count, report.complete]).to.deep.equal([110, true]);
    });

    it('finds a record that was appended days late only if it reads to the end, or by a filter, and says so', async () => {
      const topic = await start('letters', 1, 6_000);
      await topic.append(0, { records: [recordOf({ n: 'late' }, startMs)] });
      const asked = { where: { n: 'late' }, until: iso(minuteMs) };
      const outcomes = [
        await askLog([topic], asked),
        await askLog([topic], { ...asked, readToEnd: true }),
        await askLog([topic], { where: { n: 'late', '$record.time': { $lt: iso(minuteMs) } } }),
      ];
      expect(outcomes.map(({ entries, gaps }) => [entries.length, gaps])).to.deep.equal([
        [0, ['stopped_at_until']],
        [1, []],
        [1, []],
      ]);
    });

    it('skips by a lower bound in the filter', async () => {
      const topic = await start('orders', 1, 1_000);
      const { count, report } = await askLog([topic], {
        count: true,
        where: { '$record.time': { $gt: iso(989_000) } },
      });
      expect([count, report.offsetsTotal, report.complete]).to.deep.equal([10, 11, true]);
    });

    it("keeps to a table's own since, also with a cursor that reaches further", async () => {
      const topic = await start('orders', 1, 100);
      const { after } = await askLog([topic], { limit: 1 });
      await topic.fill(0, 3, () => recordOf({}, Date.now()));
      topic.source = { ageMsMax: hourMs };
      expect(await askLog([topic], { count: true })).to.deep.include({ count: 3, gaps: ['table_since'] });
      expect(await askLog([topic], { count: true, since: '5m' })).to.deep.include({ count: 3, gaps: [] });
      expect((await askLog([topic], { after })).entries).to.deep.equal([]);
    });

    it('takes a date, a time or a duration', () => {
      const bound = (text: string): string => new Date(boundMsOf('since', text, startMs)).toISOString();
      expect(['5d', '2026-03-01', '2026-03-01T10:00+02:00'].map((text) => bound(text))).to.deep.equal([
        '2025-12-27T00:00:00.000Z',
        '2026-03-01T00:00:00.000Z',
        '2026-03-01T08:00:00.000Z',
      ]);
      for (const text of ['', '5', '10:00', 'yesterday', 'infinity']) {
        expect(() => bound(text), text).to.throw('"since" cannot be');
      }
    });
  });

  describe('that misses something', () => {
    it('counts the records that it cannot decode, and the offsets of a damaged batch', async () => {
      const topic = await start('orders', 1, 60);
      await topic.append(0, { records: ['{"n":1', '{"n":tru}', 'text'].map((text) => recordOf(text, startMs)) });
      topic.cluster.partitions[0]!.batches[1]!.bytes[100]! ^= 1;
      for (const shape of [{ count: true }, { limit: 100 }]) {
        const { count, entries, report } = await askLog([topic], { ...shape, where: { n: { $gte: 0 } } });
        expect(count ?? entries.length).to.equal(40);
        expect(report.tables[0]).to.include({ undecoded: 2, damaged: 20 });
        expect(report.complete).to.equal(false);
      }
    });

    for (const shape of [{ count: true }, { limit: 10_000 }]) {
      it(`counts what retention takes meanwhile, for ${JSON.stringify(shape)}`, async () => {
        const topic = await start('orders', 1, 4_000);
        const partition = topic.cluster.partitions[0]!;
        beforeFetch(topic, (fetches) => fetches === 2 && Object.assign(partition, { startOffset: 3_010 }));
        const { count, entries, gaps, report } = await askLog([topic], shape);
        const { lost } = report.tables[0]!;
        expect([(count ?? entries.length) + lost, gaps]).to.deep.equal([4_000, ['lost']]);
        expect(lost).to.be.within(2_500, 3_010);
      });
    }

    it('names a topic that cannot be read, and reads the others', async () => {
      const good = await start('good', 1, 100);
      const failing = await start('failing', 1, 4_000);
      beforeFetch(
        failing,
        (fetches) => fetches > 1 && Promise.reject(new BitacoraError('log_rejected', 'Kafka refused.')),
      );
      const closed = { name: 'closed', open: () => Promise.reject(new BitacoraError('topic_unreadable', 'No right.')) };
      const { entries, after, report } = await askLog([closed, failing, good], { where: { n: 5 } });
      expect([entries.map(({ table }) => table), after]).to.deep.equal([['good'], undefined]);
      expect(report.gaps.map(({ message }) => message)).to.deep.equal([
        '"closed" could not be read. No right.',
        '"failing" could not be read. Kafka refused.',
      ]);
      expect(await failureOf(askLog([closed], {}))).to.equal('topic_unreadable');
    });

    it('says so if the topic is replaced meanwhile', async () => {
      const topic = await start('orders', 1, 100);
      beforeFetch(topic, () => Object.assign(topic.cluster, { topicId: '99999999-2222-4333-8444-555555555555' }));
      expect((await askLog([topic], { count: true })).report.tables[0]!.error?.code).to.equal('position_gone');
    });

    it('shares its limit on bytes among all topics, and says what it has covered', async () => {
      const sources = [await start('first', 2, 4_000), await start('second', 2, 4_000)];
      const { count, gaps, report } = await askLog(
        sources,
        { count: true },
        { limits: logLimits({ bytesMax: 600_000 }) },
      );
      const sizes = report.tables.flatMap(({ covered }) => covered.map(({ from, to }) => to - from));
      expect([gaps, count]).to.deep.equal([['bytes_limit'], sizes.reduce((sum, size) => sum + size)]);
      expect(Math.min(...sizes)).to.be.above(300);
      expect(report.bytes).to.be.within(600_000, 700_000);
    });

    it('advances in all partitions alike for a descending sort, however old their records are', async () => {
      const topic = await start('orders', 2, 0);
      for (const partition of [0, 1]) {
        await topic.fill(partition, 4_000, (n) => recordOf({ n, padding }, startMs + partition * hourMs + n));
      }
      const { report } = await askLog([topic], { sort: ['-n'] }, { limits: logLimits({ bytesMax: 900_000 }) });
      const sizes = report.tables[0]!.covered.map(({ from, to }) => to - from);
      expect(Math.min(...sizes)).to.be.above(Math.max(...sizes) / 2);
    });

    it('can be cancelled while Kafka does not answer, and goes on from there', async () => {
      const topic = await start('orders', 1, 2_000);
      const cancel = new AbortController();
      beforeFetch(topic, (fetches) => fetches > 2 && new Promise(() => {}));
      const onProgress = ({ matches }: LogProgress) => void (matches > 0 && cancel.abort());
      const first = await askLog([topic], { limit: 10_000 }, { signal: cancel.signal, onProgress });
      expect(first.gaps).to.deep.equal(['cancelled']);
      topic.source = {};
      const rest = await askLog([topic], { limit: 10_000, after: first.after });
      expect([...first.entries, ...rest.entries].map(({ offset }) => 1_999 - offset)).to.deep.equal([
        ...Array(2_000).keys(),
      ]);
    });

    it('finds an id in a field of bytes and in a header, and hints at a filter if one topic has its field', async () => {
      const topic = await start('orders', 1, 300);
      const other = await start('other', 1, 0);
      const id = Buffer.from('fff067aa0ba902b7', 'hex');
      await other.fill(0, 300, (i) => {
        const record = recordOf({ status: 'paid', ...(i === 7 && { span: id.toString('base64') }) }, startMs);
        return i === 9 ? { ...record, headers: [['span', id]] } : record;
      });
      const { entries } = await askLog([topic, other], { where: { $search: id.toString('hex') } });
      expect(entries.map(({ offset }) => offset)).to.deep.equal([9, 7]);
      const { hints } = await askLog([topic, other], { where: { $search: 'status:paid' } });
      expect(hints.map(({ code, field }) => [code, field])).to.deep.equal([['search_misses', 'status']]);
      expect(JSON.parse(hints[0]!.remedy!.where)).to.have.keys('status');
    });

    it('hints at a misspelled field, unless one topic has it', async () => {
      const topic = await start('orders', 1, 50);
      const other = await start('other', 1, 0);
      await other.fill(0, 1, () => recordOf({ paddin: 'y' }, startMs));
      const asked = { where: { paddin: 'x' } };
      expect((await askLog([topic], asked)).hints[0]).to.deep.include({
        code: 'field_unknown',
        suggestions: ['padding'],
      });
      expect((await askLog([topic, other], asked)).hints).to.deep.equal([]);
    });
  });

  describe('as a guest', () => {
    it('keeps the bytes under way within its window, however many brokers there are', async () => {
      const topic = await start('orders', 12, 600, 6);
      const { log } = topic;
      let open = 0;
      let openMax = 0;
      beforeFetch(topic, () => {}, {
        fetchStretch(request) {
          open += request.bytesMax!;
          openMax = Math.max(openMax, open);
          return log.fetchStretch(request).finally(() => (open -= request.bytesMax!));
        },
      });
      const limits = logLimits({ allowance: Object.assign(new Allowance(0), { poolBytes: 256 * 1024 }) });
      expect((await askLog([topic], { count: true }, { limits })).count).to.equal(7_200);
      expect(openMax).to.be.at.most(3 * 64 * 1024);
      expect(limits.borrowed.bytes).to.equal(0);
    });

    it('tells an estimate of its bytes early, and keeps to a rate', async () => {
      const topic = await start('orders', 2, 4_000);
      const clock = new SkippingClock(50);
      const told: LogProgress[] = [];
      const limits = logLimits({ bytesPerSecond: 100_000 }, clock);
      const beforeMs = clock.monotonicMs();
      const { report } = await askLog([topic], { count: true }, { limits, onProgress: (each) => void told.push(each) });
      expect(clock.monotonicMs() - beforeMs).to.be.above((0.9 * 1_000 * report.bytes!) / 100_000);
      const first = told.find(({ bytesEstimate }) => bytesEstimate !== undefined)!;
      expect(first.bytes).to.be.below(report.bytes! / 10);
      expect(first.bytesEstimate).to.be.closeTo(report.bytes!, report.bytes! / 10);
    });

    it('fetches nothing while Kafka throttles the process', async () => {
      const topic = await start('orders', 1, 100);
      let throttle: Throttled | undefined = new Throttled('reads', 0, 0);
      let fetches = 0;
      let paused: string | undefined;
      beforeFetch(topic, () => (fetches += 1), { quotaError: () => throttle });
      const asking = askLog(
        [topic],
        { count: true },
        {
          onProgress: (each) => {
            paused = each.paused;
            return undefined;
          },
        },
      );
      await until(() => paused?.includes('consumer_byte_rate'));
      expect(fetches).to.equal(0);
      throttle = undefined;
      expect((await asking).count).to.equal(100);
    });

    it('does not check all tables for each partition that it reads', async () => {
      const topic = await start('orders', 20, 100);
      let checks = 0;
      const isLagging = (): boolean => {
        checks += 1;
        return false;
      };
      await askLog([topic], { count: true }, { limits: logLimits({ isLagging }, new FakeClock()) });
      expect(checks).to.equal(1);
    });

    it('gives way to a table that lags, but ends even if that table never catches up', async () => {
      const topic = await start('orders', 1, 100);
      const clock = new SkippingClock(50);
      const beforeMs = clock.monotonicMs();
      const { count } = await askLog([topic], { count: true }, { limits: logLimits({ isLagging: () => true }, clock) });
      expect(count).to.equal(100);
      expect(clock.monotonicMs() - beforeMs).to.be.at.least(2_000);
    });

    it('is one of at most four, and gives back its place and its memory', async () => {
      const topic = await start('orders', 1, 100);
      const limits = logLimits();
      const gate = deferred();
      beforeFetch(topic, () => gate.promise);
      const running = Array.from({ length: 4 }, () => askLog([topic], { count: true }, { limits }));
      expect(await failureOf(askLog([topic], {}, { limits }))).to.equal('too_many_log_queries');
      gate.resolve();
      await Promise.all(running);
      expect((await askLog([topic], { count: true }, { limits })).count).to.equal(100);
      const { allowance } = limits.options;
      expect(allowance.reserve().hold(allowance.poolBytes)).to.equal(undefined);
    });

    it('waits for its share of a full pool, and leaves the turn to other queries', async () => {
      const topic = await start('orders', 1, 100);
      const allowance = new Allowance(0);
      const holder = allowance.reserve();
      holder.take(allowance.poolBytes);
      const told: LogProgress[] = [];
      const listener = { limits: logLimits({ allowance }), onProgress: (each: LogProgress) => void told.push(each) };
      const asking = askLog([topic], { count: true }, listener);
      await until(() => told.length > 0);
      const heavy = allowance.run(new Deadline(systemClock, 0), async (fits) => fits(2 ** 30) || undefined);
      expect([await heavy, told[0]!.examined]).to.deep.equal([true, 0]);
      holder.release();
      expect((await asking).count).to.equal(100);
    });

    it('passes the turn on as soon as it fits into the pool again', async () => {
      const allowance = new Allowance(0);
      const holder = allowance.reserve();
      const reservation = allowance.reserve();
      holder.take(allowance.poolBytes);
      await reservation.hold(1_000);
      holder.release();
      expect(reservation.hold(1_000)).to.equal(undefined);
      expect(await allowance.run(new Deadline(systemClock, 0), async (fits) => fits(2 ** 30) || undefined)).to.equal(
        true,
      );
    });

    it('waits for the turn if its groups outgrow the pool, and passes the turn on', async () => {
      const topic = await start('orders', 1, 20_000);
      const allowance = new Allowance(0);
      const holder = allowance.reserve();
      await holder.hold(2 * allowance.poolBytes);
      const done: number[] = [];
      const group = { by: ['n'], values: { count: { $count: {} } } };
      const onProgress = ({ offsetsDone }: LogProgress) => void done.push(offsetsDone);
      const asking = askLog(
        [topic],
        { group, sort: ['-n'], limit: 1 },
        { limits: logLimits({ allowance }), onProgress },
      );
      await until(() => done.length > 2 && done.at(-1) === done.at(-3));
      expect(done.at(-1)).to.be.below(20_000);
      holder.release();
      expect((await asking).groups).to.deep.equal(['{"n":19999,"count":1}']);
      const heavy = allowance.run(
        new Deadline(systemClock, 0),
        async (fits) => fits(2 * allowance.poolBytes) || undefined,
      );
      expect(await heavy).to.equal(true);
    });
  });

  describe('of a client with prefixes', () => {
    it('counts, samples and tells of its own records only', async () => {
      const topic = await start('orders', 1, 100);
      await topic.append(0, { records: [recordOf('{"secret":', startMs, 'us:1')] });
      topic.source = { view: View.ofRecords([Buffer.from('eu:')]) };
      const { count, report } = await askLog([topic], { count: true, where: { n: { $gte: 0 } } });
      expect(count).to.equal(50);
      expect(report).to.include({ examined: 50, complete: true, bytes: undefined, bytesEstimate: undefined });
    });

    it('ends when its rights change', async () => {
      const topic = await start('orders', 1, 100);
      let sent = 0;
      const checkRights = (): void => {
        if (sent >= 3) throw new BitacoraError('access_denied', 'The rights have changed.');
      };
      topic.source = { checkRights };
      const onMatch = () => {
        sent += 1;
        return undefined;
      };
      expect([await failureOf(askLog([topic], {}, { onMatch })), sent]).to.deep.equal(['access_denied', 3]);
    });
  });
});
