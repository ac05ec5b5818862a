import { expect } from 'chai';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

describe('a reader whose position goes back', () => {
  let rig: ReplicaRig;
  beforeEach(() => {
    rig = new ReplicaRig();
  });
  afterEach(() => rig.replica.stop());

  it('ends its reading with a log line and a trouble, and the node reads the topic again', async () => {
    const codes = (): string[] => rig.replica.troubles.map(({ code }) => code);
    await rig.run();
    rig.write('a', '1');
    rig.write('b', '2');
    await settled();
    rig.log.reportGap(0, 1);
    rig.log.reportGap(0, 9);
    expect(rig.replica.positions).to.deep.equal([2]);
    await settled();
    expect(rig.lines.join('\n')).to.include('error: the reading of partition 0 went back from offset 2 to 1; dropping');
    expect([codes(), rig.store.size.values, rig.replica.status().ready]).to.deep.equal([
      ['reading_went_back'],
      0,
      false,
    ]);
    await rig.clock.pass(2_000);
    expect([codes(), rig.store.size.values, rig.replica.status().ready]).to.deep.equal([[], 2, true]);
    expect(rig.fatal).to.deep.equal([]);
  });
});
