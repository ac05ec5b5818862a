import { expect } from 'chai';
import { type Clock, systemClock } from '../../../../src/runtime/clock.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import type { NamedSource } from '../../../../src/table/log/log-query.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { ExcerptRig } from '../../../support/rigs/excerpt-rig.ts';
import { askPages } from '../../../support/rigs/log-pages.ts';
import { askLog, logLimits, recordOf, startMs } from '../../../support/rigs/log-rig.ts';

describe('queries that share excerpts', () => {
  const where = { level: 'error' };
  const errors = { where, count: true };
  let rig: ExcerptRig;

  beforeEach(async () => {
    rig = await ExcerptRig.start(new Random(1));
  });
  afterEach(() => rig.stop());

  it('do not wait for each other, although they open their topics in opposite orders', async () => {
    await rig.append(400);
    const opened = [deferred(), deferred()];
    /** Returns the topic under another name. A query has opened it once it has asked how records are read. */
    const sourceOf = (number: number, isLate: boolean): NamedSource => ({
      name: `topic-${number}`,
      async open() {
        if (isLate) await opened[number]!.promise;
        const { log } = rig.topic;
        return {
          ...rig.open(),
          log: {
            describe: async () => ({ ...(await log.describe())!, topic: `topic-${number}` }),
            ends: () => log.ends(),
            firstOffsetsSince: (times) => log.firstOffsetsSince(times),
            fetchStretch: (request) => log.fetchStretch(request),
          },
          reading() {
            opened[number]!.resolve();
            return 'as usual';
          },
        };
      },
    });
    // This clock stands still, so no wait ends by its deadline. Near its limit, a query reads in a strict order.
    const limits = logLimits({ excerpts: rig.excerpts, bytesMax: 4_000_000 }, new FakeClock());
    const answers = await Promise.all(
      [0, 1].map((late) => askLog([sourceOf(late, true), sourceOf(1 - late, false)], errors, { limits })),
    );
    expect(answers.map(({ report }) => report.complete)).to.include(true);
  });

  it('wait in vain only once, however many earlier queries are stuck', async () => {
    await rig.append(400);
    let silences = 0;
    const after: Clock['after'] = (ms, callback) => {
      if (ms === 2_000) silences += 1;
      return systemClock.after(ms === 2_000 ? 0 : ms, callback);
    };
    const limits = logLimits({ excerpts: rig.excerpts }, { ...systemClock, after });
    const conditions = [where, { host: 'web-1' }, { n: { $gt: 5 } }];
    const freed = deferred();
    const slow: Promise<unknown>[] = [];
    for (const condition of conditions) {
      const stuck = deferred();
      const onMatch = (): Promise<void> => {
        stuck.resolve();
        return freed.promise;
      };
      slow.push(rig.ask({ where: condition }, { limits, onMatch }));
      await stuck.promise;
    }
    const { report } = await rig.ask({ where: { $and: conditions }, count: true }, { limits });
    freed.resolve();
    await Promise.all(slow);
    expect([report.complete, silences]).to.deep.equal([true, 1]);
  });

  it('count an undecoded record on one page only', async () => {
    rig.isUntidy = true;
    await rig.append(200);
    const { undecoded } = (await rig.ask(errors)).report.tables[0]!;
    for (const oldestFirst of [false, true]) {
      const pages = await askPages([rig], { where, limit: 20, oldestFirst }, { limits: rig.limits });
      expect(pages.reduce((sum, { report }) => sum + report.tables[0]!.undecoded, 0))
        .to.equal(undecoded)
        .and.be.above(0);
    }
  });

  it('find an unusual time that only the wider range has', async () => {
    const timeAt = (seconds: number): string => new Date(startMs + 1_000 * seconds).toISOString();
    // The unusual record lies beyond the sample for hints, which an excerpt keeps anyway.
    const times = Array.from({ length: 200 }, (_, i) => (i === 150 ? [timeAt(-5)] : timeAt(i)));
    await rig.topic.append(0, { records: times.map((ts) => recordOf({ ts }, startMs)) });
    const since = (seconds: number) => rig.ask({ where: { ts: { $gte: timeAt(seconds) } }, count: true });
    expect((await since(-1)).count).to.equal(199);
    const { count, report } = await since(-9);
    expect([count, report.bytes]).to.deep.equal([200, 0]);
  });
});
