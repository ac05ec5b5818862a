import { truncateSync } from 'node:fs';
import { expect } from 'chai';
import { View } from '../../../../src/table/view.ts';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { filesUnder } from '../../../support/rigs/cache-rig.ts';
import { ExcerptRig, type Question } from '../../../support/rigs/excerpt-rig.ts';
import { startMs } from '../../../support/rigs/log-rig.ts';

function changesOf(rig: ExcerptRig, random: Random): Record<string, () => unknown> {
  const { cluster } = rig.topic;
  const partition = random.pick(cluster.partitions);
  const set = (more: ExcerptRig['settings']) => Object.assign(rig.settings, more);
  return {
    append: () => rig.append(1 + random.below(8)),
    truncate: () => rig.rewrite(0.2, 'election'),
    recreate: () => rig.rewrite(1, 'recreation'),
    retain() {
      partition.startOffset = Math.min(partition.stableOffset ?? partition.endOffset, partition.startOffset + 70);
    },
    openOrEndTransaction() {
      partition.stableOffset = partition.stableOffset === undefined ? partition.endOffset : undefined;
      return rig.append(2);
    },
    async compact() {
      cluster.configs['cleanup.policy'] = 'compact,delete';
      partition.batches.splice(10, 10);
      await rig.ask({ where: { level: 'error' }, count: true });
      expect(rig.excerpts.bytes).to.equal(0);
      cluster.configs['cleanup.policy'] = 'delete';
    },
    types: () => set({ types: rig.settings.types?.ts ? {} : { ts: 'time', n: 'number' } }),
    format: () => set({ valueFormat: rig.settings.valueFormat === 'json' ? 'auto' : 'json' }),
    schema: () => rig.registerDefault(random.pick(['error', 'warn', 'info'])),
    rights() {
      rig.view = rig.view === View.all ? View.ofRecords([Buffer.from('eu:')]) : View.all;
    },
    memory() {
      for (const cache of rig.memory.caches) cache.dropOldest();
    },
  };
}

function questionOf({ nowMs }: ExcerptRig, random: Random, theme: number): Question {
  const ageS = (): number => random.below(Math.min(4_000, (nowMs - startMs) / 1_000));
  const time = (): string => new Date(nowMs - 1_000 * ageS()).toISOString();
  const side = (): string => random.pick(['$gte', '$gt', '$lt']);
  const conditions = [
    () => ({ level: 'error' }),
    () => ({ level: random.pick(['warn', { $in: ['error', 'warn'] }, { $ne: 'info' }]) }),
    () => ({ ts: { [side()]: random.pick([time(), time().replace('Z', '+00:30'), { $now: `-${ageS()}s` }]) } }),
    () => ({ n: { [side()]: random.pick([3, 95, 97]) } }),
    () => ({ $or: [{ level: 'error' }, { n: random.below(2) }] }),
    () => ({ $search: random.pick(['timeout', 'time', 'error']) }),
    () => ({ ts: { $not: { $gt: { $now: '-1000s' } } } }),
    () => ({ '$record.time': { [side()]: time() } }),
    () => ({ host: 'web-1' }),
  ];
  const more = Array.from({ length: random.below(2) }, () => random.pick(conditions)());
  const bound = random.pick([{}, {}, { since: `${ageS()}s` }, { until: time(), readToEnd: true }]);
  const shape = random.pick<Question>([
    { count: true },
    { group: { by: ['host'], values: { all: { $count: {} }, n: { $sum: 'n' } } } },
    { sort: ['-n'], limit: 2_000 },
    { limit: 300 },
    { limit: 300, oldestFirst: true },
  ]);
  return { where: { $and: [conditions[theme % conditions.length]!(), ...more] }, ...bound, ...shape };
}

/** Returns all pages. Misdated records leave the order between partitions open, so it sorts a stream by partition. */
async function wholeOf(ask: ExcerptRig['ask'], question: Question) {
  const pages = [await ask(question)];
  while (pages.at(-1)!.after !== undefined) pages.push(await ask({ ...question, after: pages.at(-1)!.after }));
  const entries = pages.flatMap((page) => page.entries);
  if (question.sort === undefined) entries.sort((a, b) => a.partition - b.partition);
  const gaps = [...new Set(pages.flatMap((page) => page.gaps))].sort();
  const { count, groups, report } = pages[0]!;
  return { result: { count, groups, gaps, lines: entries.map((each) => JSON.stringify(each)) }, report };
}

describe('a chain of questions to a topic that changes', () => {
  for (let seed = testSeed; seed < testSeed + runCount(testCount(18)); seed += 1) {
    it(`has the results of fresh reads (TEST_SEED=${seed} TEST_RUNS=1)`, async () => {
      const random = new Random(seed);
      const rig = await ExcerptRig.start(random, seed % 2 === 0 ? 2 ** 30 : 2 ** 20);
      const story: string[] = [];
      const folder = seed % 3 > 0 ? rig.useDisk() : undefined;
      let reused = 0;
      let damaged = 0;
      try {
        rig.isUntidy = true;
        rig.settings = { newestSchema: true };
        await rig.append(100);
        for (let round = 0; round < 48; round += 1) {
          const [name, change] = random.pick(Object.entries(changesOf(rig, random)));
          if (round % 2 === 1) await change();
          for (const path of folder && round % 5 === 4 ? filesUnder(folder).slice(0, 2) : []) {
            truncateSync(path, 100);
            damaged += 1;
          }
          const theme = 3 * seed + Math.floor(round / 16);
          const questions = Array.from({ length: 1 + random.below(2) }, () => questionOf(rig, random, theme));
          story.push(`${round % 2 === 1 ? name : ''} ${JSON.stringify(questions)}`);
          const answers = await Promise.all(questions.map((question) => wholeOf(rig.ask.bind(rig), question)));
          for (const [i, { result, report }] of answers.entries()) {
            const fresh = await wholeOf(rig.askAfresh.bind(rig), questions[i]!);
            expect(result, story.slice(-6).join('\n')).to.deep.equal(fresh.result);
            if (report.offsetsKept !== undefined) reused += 1;
          }
          expect(rig.excerpts.bytes).to.be.at.most(rig.memory.bytesMax / 4);
        }
        expect(reused).to.be.above(0);
        expect(damaged > 0).to.equal(folder !== undefined);
        rig.excerpts.forget(rig.name);
        expect([rig.excerpts.bytes, rig.memory.caches.size]).to.deep.equal([0, 0]);
      } finally {
        await rig.stop();
      }
    }).timeout(60_000);
  }
});
