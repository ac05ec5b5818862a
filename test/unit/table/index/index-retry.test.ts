import { expect } from 'chai';
import { plain } from '../../../../src/formats/format.ts';
import { jsonLogger } from '../../../../src/runtime/logger.ts';
import { FieldIndexes } from '../../../../src/table/index/field-indexes.ts';
import { MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { testStore } from '../../../support/rigs/replica-rig.ts';
import { until } from '../../../support/until.ts';

describe('an index that was given up for lack of memory', () => {
  it('is tried again when there is more room, and only then', async () => {
    const store = testStore();
    for (let offset = 0; offset < 5_000; offset += 1) {
      const value = Buffer.from(JSON.stringify({ url: `${offset}/${'x'.repeat(200)}` }));
      new PlainStore(store).put(Buffer.from(`k${offset}`), value, { partition: 0, offset, timestampMs: 1 });
    }
    while (!store.buildIndex());
    const fake = new FakeClock();
    let nowMs = 0;
    // Each turn is short, so that the build looks at the memory often.
    const clock = { nowMs: () => 0, monotonicMs: () => (nowMs += 100), after: fake.after.bind(fake) };
    const failures: string[] = [];
    const logger = jsonLogger('error', (line) => failures.push(line));
    const memory = new MemoryBudget(10_000_000);
    const indexes = new FieldIndexes({ rows: store.rows!, format: plain.value, memory, clock, logger });
    let roomBytes = 0;
    memory.add({
      get memory() {
        return { ...store.memory, tableBytes: 0, liveBytes: 9_000_000 - roomBytes, indexBytes: indexes.bytes };
      },
    });
    const stateWith = async (bytes: number): Promise<[string, number]> => {
      roomBytes = bytes;
      for (let i = 0; i < 3; i += 1) {
        await fake.pass(2_000);
        await until(() => indexes.status[0]!.state !== 'building');
      }
      return [indexes.status[0]!.state, failures.length];
    };
    indexes.set([['url']]);
    indexes.begin();
    expect(await stateWith(100_000)).to.deep.equal(['failed', 1]);
    expect(await stateWith(500_000)).to.deep.equal(['failed', 2]);
    expect(await stateWith(5_000_000)).to.deep.equal(['ready', 2]);
    expect(fake.pending).to.equal(0);
  });
});
