import { expect } from 'chai';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

describe('a batch that cannot be read', () => {
  const reason = 'the file is damaged';
  let rig: ReplicaRig;
  beforeEach(() => {
    rig = new ReplicaRig();
  });
  afterEach(() => rig.replica.stop());

  it('makes a node that has not caught up refuse writes, until it can be read', async () => {
    await rig.createTopic();
    rig.write('a', '1');
    await rig.log.holdReader();
    await rig.run();
    rig.log.reportUnreadable(0, reason);
    expect(rig.replica.status()).to.include({ state: 'refused', ready: false, reason });
    expect(rig.replica.follower.refusal).to.equal(reason);
    rig.log.releaseReader();
    await settled();
    expect(rig.replica.status()).to.include({ state: 'serving', ready: true, reason: undefined });
    expect(rig.replica.follower.refusal).to.equal(undefined);
  });

  it('is named to health checks and writers by a node that had caught up', async () => {
    await rig.run();
    await rig.log.holdReader();
    rig.write('a', '1');
    rig.log.reportUnreadable(0, reason);
    expect(rig.replica.follower.blockedBy(0)).to.equal(reason);
    await rig.clock.pass(20_000);
    const status = rig.replica.status();
    expect(status).to.include({ state: 'serving', ready: false });
    expect(status.reason).to.include('behind Kafka').and.include(reason);
  });
});
