import { expect } from 'chai';
import { names } from '../../support/faults/probe-checker.ts';
import { ProbeStage } from '../../support/faults/probe-stage.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';

// test/nightly/cluster-faults.test.ts has the long form, with three brokers and planted bugs.
describe('a node that alone has lost Kafka', () => {
  let kafka: EmbeddedBroker;
  let stage: ProbeStage | undefined;

  before(async () => {
    kafka = await EmbeddedBroker.launch();
  });
  afterEach(() => stage?.close());
  after(() => kafka?.stop());

  for (const [cut, replicas] of [
    ['silent', undefined],
    ['closed', 1],
  ] as const) {
    it(`says how old its answers are, and is named by status: a ${cut} link, a ${replicas ? 'divided' : 'whole'} table`, async () => {
      stage = new ProbeStage({ kafka, start: InProcessNode.start, limitMs: 3_000, replicas });
      await stage.begin();
      const id = stage.idOf(0);
      stage.links[0]!.cut(cut);
      await stage.answersOld(0);
      await stage.statusSays((run) => names(run, id));
      stage.links[0]!.mend();
      await stage.recovers();
      expect(stage.brokenPromises(0)).to.deep.equal([]);
    });
  }
});
