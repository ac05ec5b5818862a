import { expect } from 'chai';
import { runCount, testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { type CheckedNode, checkWatches, type WatchRun } from '../../../support/judges/watch-checker.ts';

const count = runCount(testCount(4));
const steps = 400;
/** A watcher lacks a key, or has another value than the log. */
const missedChange = /^watching .*: \w+ is (missing,|".+") and not ".+"$/;
const keptDeletedKey = /^watching .*: \w+ is ".+" and not "undefined"$/;

describe('watchers that come and go', () => {
  for (let seed = testSeed; seed < testSeed + count; seed += 1) {
    it(`know what the log says, TEST_SEED=${seed}`, async () => {
      const tally = await checkWatches({ seed, steps });
      for (const [what, times] of Object.entries(tally)) if (what !== 'repeated') expect(times, what).to.be.above(0);
    });

    it(`know what their queries find in the log, TEST_SEED=${seed}`, async () => {
      const { events, folds, resumes, walked } = await checkWatches({ seed, steps, isFiltered: true });
      expect(Math.min(events, folds, resumes, walked)).to.be.above(0);
    });
  }

  const finds = async (fault: RegExp, plant: NonNullable<WatchRun['plant']>, isFiltered = false): Promise<void> => {
    for (let seed = 1; seed <= 10; seed += 1) {
      const found = await checkWatches({ seed, steps, plant, isFiltered }).then(
        () => undefined,
        (error: Error) => error.message,
      );
      if (found === undefined) continue;
      expect(found).to.match(fault);
      return;
    }
    expect.fail('the bug was not found');
  };

  it('are checked well enough to find a position that is off by one', () =>
    finds(missedChange, ({ table }) => {
      const watch = table.watch.bind(table);
      table.watch = (request) => {
        const { after } = request;
        if (typeof after !== 'object' || after.walk !== undefined) return watch(request);
        return watch({ ...request, after: { ...after, seen: after.seen.map((position) => position + 1) } });
      };
    }));

  it('… a tombstone that is not shown to a watcher that was away', () =>
    finds(keptDeletedKey, ({ rig: { store } }) => {
      const changes = store.changes.bind(store);
      store.changes = (...request) => {
        const { entries, after } = changes(...request);
        return { entries: entries.filter(({ gone }) => gone !== 'deleted'), after };
      };
    }));

  it('… a former value that a live query is not told of', () =>
    finds(
      keptDeletedKey,
      ({ rig: { replica } }) => {
        replica.changes.before = () => undefined;
      },
      true,
    ));

  it('… a key that changes behind a walk through the store', () =>
    finds(missedChange, ({ rig, table }: CheckedNode) => {
      const watch = table.watch.bind(table);
      table.watch = (request) => {
        const { after } = request;
        if (typeof after !== 'object' || after.walk === undefined) return watch(request);
        return watch({ ...request, after: { ...after, seen: [...rig.replica.positions] } });
      };
    }));
});
