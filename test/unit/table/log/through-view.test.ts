import { expect } from 'chai';
import { NamedView } from '../../../../src/query/named-view.ts';
import { orThrow } from '../../../../src/runtime/errors.ts';
import type { LogListener } from '../../../../src/table/log/log-query.ts';
import { View } from '../../../../src/table/view.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { askPages } from '../../../support/rigs/log-pages.ts';
import { askLog, logLimits, recordOf, ScriptedTopic, startMs } from '../../../support/rigs/log-rig.ts';

describe('a query over the log through a view', () => {
  const each = 1_250;
  const named = new NamedView({ name: 'v', where: '{}', fields: ['n'], relations: [], log: true });
  const topics: ScriptedTopic[] = [];
  let topic: ScriptedTopic;

  async function start(partitions: number): Promise<ScriptedTopic> {
    const started = await ScriptedTopic.start('events', partitions);
    started.source = { view: View.all.through(orThrow(named.bind(undefined, undefined))) };
    topics.push(started);
    return started;
  }

  before(async () => {
    topic = await start(3);
    for (const partition of [0, 1, 2]) {
      const hidden = 'x'.repeat(300 * partition);
      await topic.fill(partition, each, (i) => recordOf({ n: 3 * i + partition, hidden }, startMs + 3 * i + partition));
    }
  });
  after(() => Promise.all(topics.map((started) => started.stop())));

  it('pages through partitions in an order that does not depend on hidden sizes', async () => {
    for (const oldestFirst of [true, false]) {
      const sent: number[] = [];
      let after: string | undefined;
      do {
        const page = await askLog([topic], { limit: 700, oldestFirst, after });
        sent.push(...page.entries.map(({ partition, offset }) => 3 * offset + partition));
        ({ after } = page);
      } while (after !== undefined);
      const all = [...Array(3 * each).keys()];
      expect(sent.slice(0, 700).join()).to.equal((oldestFirst ? all : all.toReversed()).slice(0, 700).join());
      expect(sent.sort((a, b) => a - b).join()).to.equal(all.join());
    }
  });

  for (const [partitions, length, oldestFirst] of [
    [3, 400, false],
    [40, 100, false],
    [40, 100, true],
  ] as const) {
    it(`orders equal times by partition, among ${partitions} and with oldestFirst ${oldestFirst}`, async () => {
      const places = [...Array(partitions).keys()].flatMap((partition) =>
        Array.from({ length }, (_, offset) => ({ partition, offset, ms: Math.floor(offset / 200) })).reverse(),
      );
      places.sort((a, b) => (oldestFirst ? a.offset - b.offset : b.ms - a.ms));
      const expected = places.slice(0, 500).map(({ partition, offset }) => `${partition}:${offset}`);
      for (const hiddenBytes of [0, 900]) {
        const tied = await start(partitions);
        const value = { n: 'n'.repeat(100), hidden: 'x'.repeat(hiddenBytes) };
        for (let partition = 0; partition < partitions; partition += 1) {
          await tied.fill(partition, length, (i) => recordOf(value, startMs + Math.floor(i / 200)));
        }
        const { entries } = await askLog([tied], { limit: 500, oldestFirst });
        expect(entries.map(({ key }) => key).join()).to.equal(expected.join());
      }
    });
  }

  for (const shape of [{ count: true }, { sort: ['n'] }, { limit: 9_000 }, { limit: 9_000, oldestFirst: true }]) {
    it(`ends at round offsets when the limit on bytes cuts ${JSON.stringify(shape)}`, async () => {
      for (const bytesMax of [1, 150_000]) {
        const pages = await askPages([topic], shape, { limits: logLimits({ bytesMax }) });
        expect(pages[0]!.gaps).to.deep.equal(['bytes_limit']);
        for (const { report } of pages) {
          const { covered } = report.tables[0]!;
          expect([0, 1_000, each]).to.include.members(covered.flatMap(({ from, to }) => [from, to]));
          expect(report.matches)
            .to.equal(covered.reduce((sum, { from, to }) => sum + to - from, 0))
            .and.be.above(0);
        }
      }
    });
  }

  for (const oldestFirst of [false, true]) {
    it(`reports each missed record on one page, with oldestFirst ${oldestFirst}`, async () => {
      const flawed = await start(3);
      await flawed.fill(0, 4, (n) => recordOf({ n }, startMs + n));
      await flawed.append(0, { records: Array(17_000).fill(recordOf('{"n":', startMs + 4)) }, 'gzip');
      await flawed.fill(0, 4, (n) => recordOf({ n }, startMs + 5 + n));
      for (const partition of [1, 2]) {
        await flawed.fill(partition, 60, (i) => recordOf(i % 20 === 10 ? { n: i } : {}, startMs + Math.floor(i / 10)));
      }
      flawed.cluster.partitions[1]!.batches[1]!.bytes[100]! ^= 1;
      const question = { where: { n: { $gte: 0 } }, limit: 2, oldestFirst };
      const first = await askLog([flawed], { ...question, limit: 1 });
      flawed.cluster.partitions[2]!.startOffset = 5;
      const pages = [first, ...(await askPages([flawed], { ...question, after: first.after }))];
      const totals = (['undecoded', 'damaged', 'lost'] as const).map((kind) =>
        pages.reduce((sum, { report }) => sum + report.tables[0]![kind], 0),
      );
      expect(totals).to.deep.equal([17_000, 20, 5]);
    });
  }

  it('does not tell in its progress where pieces end', async () => {
    const told = new Set<number>();
    const onProgress: LogListener['onProgress'] = async ({ offsetsDone, matches, examined }, interim) => {
      for (const count of [offsetsDone, matches, examined, (await interim()).count ?? 0]) told.add(count);
    };
    const limits = logLimits({ bytesPerSecond: 100_000 }, new SkippingClock(50));
    expect((await askLog([topic], { count: true }, { limits, onProgress })).count).to.equal(3 * each);
    expect(told.size).to.be.above(1);
    expect([0, 1_000, 2_000, 3_000]).to.include.members([...told]);
  });
});
