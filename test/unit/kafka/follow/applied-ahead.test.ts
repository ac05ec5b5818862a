import { expect } from 'chai';
import type { ReadHandler } from '../../../../src/kafka/log.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';
import { SliceBuilder } from '../../../support/rigs/slice-builder.ts';

describe('a batch that Kafka has just acknowledged', () => {
  let rig: ReplicaRig;
  let handler: ReadHandler;

  beforeEach(async () => {
    rig = new ReplicaRig();
    rig.log.read = (_, given) => {
      handler = given;
      return { add: () => {}, stop: async () => {} };
    };
    await rig.createTopic();
    await rig.run();
  });

  afterEach(() => rig.replica.stop());

  function batch(offset: number, key: string, producerId: number) {
    const builder = new SliceBuilder();
    const buffer = Buffer.from(`${key}v`);
    builder.start(0, buffer);
    builder.add(offset, 1, buffer.subarray(0, -1), buffer.subarray(-1), undefined);
    return { ...builder.finish(offset + 1, -1), producerId, producerEpoch: 0 };
  }

  it('is applied at once, and not again when the reader has it', async () => {
    handler.onAppended!(batch(0, 'a', 7));
    expect([rig.value('a'), rig.replica.position(0)]).to.deep.equal(['v', 1]);
    await handler.onBatch(batch(0, 'a', 7));
    await handler.onBatch(batch(1, 'b', 8));
    expect(rig.value('b')).to.equal('v');
    expect(await rig.metrics.text()).to.match(/superseded\S* 0/);
  });

  it('waits for the reader if records before it are missing', async () => {
    handler.onAppended!(batch(1, 'a', 7));
    expect([rig.value('a'), rig.replica.position(0)]).to.deep.equal([undefined, 0]);
  });

  for (const [what, deliver] of [
    ['records of another producer', () => handler.onBatch(batch(0, 'b', 8))],
    ['a marker', () => handler.onGap(0, 1, 1)],
  ] as const) {
    it(`leaves memory if the topic has ${what} in its place`, async () => {
      handler.onAppended!(batch(0, 'a', 7));
      await deliver();
      await settled();
      expect([rig.value('a'), await rig.metric('bitacora_rebuilds_total')]).to.deep.equal([undefined, 1]);
    });
  }
});
