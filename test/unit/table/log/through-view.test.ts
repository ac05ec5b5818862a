import { expect } from 'chai';
import { NamedView } from '../../../../src/query/named-view.ts';
import { orThrow } from '../../../../src/runtime/errors.ts';
import type { LogListener } from '../../../../src/table/log/log-query.ts';
import { View } from '../../../../src/table/view.ts';
import { SkippingClock } from '../../../support/fakes/skipping-clock.ts';
import { askLog, logLimits, recordOf, ScriptedTopic, startMs } from '../../../support/rigs/log-rig.ts';

describe('a query over the log through a view', () => {
  const each = 1_250;
  let topic: ScriptedTopic;

  before(async () => {
    topic = await ScriptedTopic.start('events', 3, 1);
    for (const partition of [0, 1, 2]) {
      const hidden = 'x'.repeat(300 * partition);
      await topic.fill(partition, each, (i) => recordOf({ n: 3 * i + partition, hidden }, startMs + 3 * i + partition));
    }
    const named = new NamedView({ name: 'v', where: '{}', fields: ['n'], relations: [], log: true });
    topic.source = { view: View.all.through(orThrow(named.bind(undefined, undefined))) };
  });
  after(() => topic.stop());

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
