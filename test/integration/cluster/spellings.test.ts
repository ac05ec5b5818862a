import { expect } from 'chai';
import { notLinearizable } from '../../support/faults/porcupine.ts';
import { runSpelledLoad } from '../../support/faults/spelled-load.ts';
import { testCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { kafkaName, orSkip, sharedKafka } from '../../support/kafka/kafka.ts';
import { current } from '../../support/nodes/release.ts';

describe(`conditional writes in mixed spellings at three nodes, on ${kafkaName}`, function () {
  this.timeout(300_000);

  for (const partitions of [1, 4]) {
    it(`are linearizable with ${partitions} partition(s)`, async function () {
      await orSkip(this, notLinearizable([]));
      const kafka = await sharedKafka(this);
      const builds = [current, current, current];
      const load = { kafka, builds, partitions, rows: testCount(200), seed: testSeed };
      const { history, errors } = await runSpelledLoad(load);
      expect(errors).to.deep.equal([]);
      expect(await notLinearizable(history), `seed ${testSeed}`).to.deep.equal([]);
    });
  }
});
