import { expect } from 'chai';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { ExcerptRig } from '../../../support/rigs/excerpt-rig.ts';
import { recordOf, startMs } from '../../../support/rigs/log-rig.ts';

describe('excerpts', () => {
  const where = { level: 'error' };
  const errors = { where, count: true };
  const timeAt = (seconds: number): string => new Date(startMs + 1_000 * seconds).toISOString();
  let rig: ExcerptRig;

  beforeEach(async () => {
    rig = await ExcerptRig.start(new Random(1));
    await rig.append(400);
  });
  afterEach(() => rig.stop());

  it('answer refinements without a fetch, in the same order', async () => {
    const first = await rig.ask(errors);
    for (const question of [
      { where: { ...where, host: 'web-1' }, limit: 30 },
      { where: { $and: [{ $search: 'malaga' }, where] }, since: '1h' },
      { where, sort: ['n'] },
    ]) {
      const { lines, report } = await rig.ask(question);
      expect([report.bytes, lines]).to.deep.equal([0, (await rig.askAfresh(question)).lines]);
    }
    await rig.append(2);
    const { report } = await rig.ask(errors);
    expect(report.bytes).to.be.within(1, first.report.bytes! / 100);
    expect(report.examined).to.equal((await rig.askAfresh(errors)).report.examined);
  });

  for (const types of [{}, { ts: 'time' }] as const) {
    it(`let another question skip by a time field, with the types ${JSON.stringify(types)}`, async () => {
      rig.settings = { types };
      const first = await rig.ask({ where: { ...where, ts: { $gte: timeAt(0) } }, count: true });
      const minute = { where: { ts: { $gte: timeAt(4_000), $lt: timeAt(4_060) } } };
      const { lines, report } = await rig.ask(minute);
      expect(lines).to.deep.equal((await rig.askAfresh(minute)).lines).and.not.be.empty;
      expect(report.bytes).to.be.below(first.report.bytes! / 3);
    });
  }

  for (const field of ['ts', '$record.time']) {
    it(`serve the last hour by ${field} at a later time`, async () => {
      const range = { $gte: { $now: '-1h' }, $lt: { $now: '0s' } };
      const question = { where: { ...where, n: { $not: { $gt: 90 } }, [field]: range }, count: true };
      rig.nowMs -= 10_000;
      await rig.ask(question);
      rig.nowMs += 60_000;
      const { count, report } = await rig.ask(question);
      expect([report.bytes, count]).to.deep.equal([0, (await rig.askAfresh(question)).count]);
    });
  }

  it('keep the order between partitions where one ends within a cutting of another', async () => {
    await rig.ask({ where, limit: 15 });
    await rig.ask({ sort: ['n'], limit: 1 });
    const timesOf = ({ entries }: Awaited<ReturnType<ExcerptRig['ask']>>) => entries.map(({ timestamp }) => timestamp);
    expect(timesOf(await rig.ask({ where }))).to.deep.equal(timesOf(await rig.askAfresh({ where })));
  });

  it('give no hints that only their unusual records support', async () => {
    await rig.topic.fill(0, 2, () => recordOf({ ts: 5 }, rig.nowMs));
    await rig.ask({ where: { ...where, ts: { $gte: timeAt(0) } }, count: true });
    const ts = { $gte: timeAt(9_000) };
    for (const filter of [
      { ts, host: 'web-1' },
      { ts, hots: 'web-1' },
    ]) {
      const question = { where: filter, count: true };
      const answers = [await rig.ask(question), await rig.askAfresh(question)];
      const [kept, fresh] = answers.map(({ hints }) => hints.map(({ field, suggestions }) => [field, suggestions]));
      expect(kept).to.deep.equal(fresh);
    }
  });

  it('keep the latest questions when a topic has had many', async () => {
    for (let n = 0; n < 64; n += 1) await rig.ask({ where: { n }, since: '200s', count: true });
    const questions = ['error', 'warn'].map((level) => ({ where: { level }, since: '100s', count: true }));
    for (const question of questions) await rig.ask(question);
    for (const question of questions) expect((await rig.ask(question)).report.bytes).to.equal(0);
  });

  it('let the rows, bars and cards of a question share one read', async () => {
    const groupBy = (field: unknown) => ({ where, group: { by: [field], values: { all: { $count: {} } } } });
    const questions = [{ where, limit: 50 }, groupBy({ field: '$record.time', every: '1h' }), groupBy('host')];
    const answers = await Promise.all(questions.map((question) => rig.ask(question)));
    const bytes = answers.reduce((sum, { report }) => sum + report.bytes!, 0);
    expect(bytes).to.be.below(1.4 * (await rig.askAfresh(errors)).report.bytes!);
  });

  it('let no query wait long for one whose client does not read', async () => {
    const [stuck, freed] = [deferred(), deferred()];
    const onMatch = (): Promise<void> => {
      stuck.resolve();
      return freed.promise;
    };
    const slow = rig.ask({ where }, { onMatch });
    await stuck.promise;
    expect((await rig.ask(errors)).report.complete).to.equal(true);
    freed.resolve();
    await slow;
  });

  it('follow a newer schema', async () => {
    rig.isUntidy = true;
    rig.settings = { newestSchema: true };
    await rig.append(50);
    const { count } = await rig.ask(errors);
    rig.registerDefault('error');
    expect((await rig.ask(errors)).count).to.be.above(count!);
  });

  it('go before other caches when memory is short', async () => {
    await rig.ask(errors);
    const other = { bytes: rig.memory.roomBytes, oldestUseMs: 0, dropOldest: () => rig.memory.caches.delete(other) };
    rig.memory.caches.add(other);
    rig.memory.shed();
    expect([...rig.memory.caches]).to.deep.equal([other]);
  });

  const erasures: Record<string, (cluster: ExcerptRig['topic']['cluster']) => unknown> = {
    'the topic is deleted': (cluster) => Object.assign(cluster, { exists: false }),
    'its settings are hidden': (cluster) => Object.assign(cluster, { configs: {} }),
    'retention has deleted the records': ({ partitions }) =>
      partitions.map((each) => Object.assign(each, { startOffset: each.endOffset })),
    'the login may not read': ({ partitions }) =>
      partitions.map(({ fetchErrors }) => fetchErrors.push(kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code)),
  };
  for (const [what, erase] of Object.entries(erasures)) {
    it(`lose their records when ${what}`, async () => {
      await rig.ask(errors);
      expect(rig.excerpts.bytes).to.be.above(50_000);
      erase(rig.topic.cluster);
      await Promise.allSettled([rig.ask(errors)]);
      expect(rig.excerpts.bytes).to.be.below(5_000);
    });
  }
});
