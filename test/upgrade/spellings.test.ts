import { expect } from 'chai';
import { notLinearizable } from '../support/faults/porcupine.ts';
import { runSpelledLoad } from '../support/faults/spelled-load.ts';
import { testSeed } from '../support/generators/seeds.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { type Build, current, released } from '../support/nodes/release.ts';

describe('conditional writes at nodes of release 0.3.0', function () {
  this.timeout(300_000);
  let old: Build;

  before(async function () {
    old = await released(this, '72cf484d');
    await orSkip(this, notLinearizable([]));
  });

  it('stay linearizable beside new nodes, if all clients use one spelling', async function () {
    const load = { kafka: await sharedKafka(this), partitions: 4, rows: 10, seed: testSeed, used: [0] };
    const { history, errors } = await runSpelledLoad({ ...load, builds: [current, old, current] });
    expect([errors, await notLinearizable(history)]).to.deep.equal([[], []]);
  });

  for (const partitions of [1, 4]) {
    it(`fail the check of mixed spellings with ${partitions} partition(s) [release]`, async function () {
      const load = { kafka: await sharedKafka(this), partitions, rows: 20, seed: testSeed };
      const { history } = await runSpelledLoad({ ...load, builds: [old, old, old] });
      expect((await notLinearizable(history)).join('\n')).to.include('is not linearizable');
    });
  }
});
