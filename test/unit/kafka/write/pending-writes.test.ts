import { strict as assert } from 'node:assert';
import { expect } from 'chai';
import { PendingWrites } from '../../../../src/kafka/write/pending-writes.ts';
import { outcomeUnknown } from '../../../../src/runtime/errors.ts';
import { appended } from '../../../support/fakes/scripted-sender.ts';
import { GroupCommitRig } from '../../../support/rigs/group-commit-rig.ts';

describe('the pending writes of a partition', () => {
  const record = { partition: 3, key: Buffer.from('k'), value: null, timestampMs: 77 };

  it('refuse a second batch until the first has its answer', async () => {
    const { clock, budget, sender } = new GroupCommitRig();
    const writes = new PendingWrites({ clock, budget, whyLate: () => outcomeUnknown() });
    const send = () => writes.send({ records: [record] }, sender);
    void send();
    await assert.rejects(send(), /one batch of a partition is in flight/);
    await sender.answer(appended(0));
    void send();
    expect(sender.transcript).to.deep.equal(['send k', 'send k']);
  });
});
