import { expect } from 'chai';
import type { SendOutcome } from '../../../../src/kafka/write/batch.ts';
import { OwnerLease, successorWaitMs } from '../../../../src/kafka/write/lease.ts';
import { BitacoraError, ownerChanged } from '../../../../src/runtime/errors.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

describe('the lease of an owner that Kafka does not fence', () => {
  let clock: FakeClock;
  let lease: OwnerLease;
  let end: number;
  let asked: string[];
  let leaderMs: number;
  let coordinatorError: BitacoraError | undefined;

  const send = (): Promise<SendOutcome> => lease.send([{ key: Buffer.from('k'), value: null, timestampMs: 1 }]);

  beforeEach(async () => {
    clock = new FakeClock();
    end = 1;
    asked = [];
    coordinatorError = undefined;
    leaderMs = 0;
    lease = new OwnerLease({
      sender: {
        send: async () => ({ kind: 'appended', baseOffset: end++, logAppendTimeMs: undefined }),
        forget: () => {},
      },
      end,
      highWatermark: async () => {
        asked.push('leader');
        if (leaderMs > 0) await clock.pass(leaderMs);
        return end;
      },
      checkEpoch: async () => {
        asked.push('coordinator');
        if (coordinatorError !== undefined) throw coordinatorError;
      },
      clock,
    });
    await send();
    asked = [];
  });

  it('costs a busy owner nothing, and an idle one a question to the leader', async () => {
    for (let i = 0; i < 20; i += 1) await Promise.all([lease.renew(), send(), clock.pass(100)]);
    expect(asked).to.deep.equal([]);
    await clock.pass(60_000);
    await lease.renew();
    expect(await send()).to.include({ kind: 'appended' });
    expect(asked).to.deep.equal(['leader']);
  });

  it('ends before the successor writes, although the owner goes on writing behind its marker', async () => {
    end = end + 1;
    coordinatorError = ownerChanged();
    for (let waitedMs = 0; waitedMs < successorWaitMs / 2; waitedMs += 100) {
      await Promise.all([send(), clock.pass(100)]);
    }
    const before = end;
    expect(await send()).to.include({ kind: 'rejected', retry: 'anew' });
    expect(end).to.equal(before);
  });

  it('is renewed before a batch is formed, however slow the leader is', async () => {
    await clock.pass(60_000);
    leaderMs = 1_200;
    await lease.renew();
    asked = [];
    expect(await send()).to.include({ kind: 'appended' });
    expect(asked).to.deep.equal([]);
  });

  it('ends while the machine sleeps', async () => {
    end = end + 1;
    coordinatorError = ownerChanged();
    clock.setWall(clock.nowMs() + successorWaitMs);
    expect(await send()).to.include({ kind: 'rejected', retry: 'anew' });
  });

  it('goes on behind the records of another producer, once the coordinator has answered', async () => {
    end = end + 1;
    coordinatorError = new BitacoraError('log_unavailable', 'No coordinator.');
    await clock.pass(successorWaitMs);
    expect(await send()).to.include({ kind: 'not-sent' });
    coordinatorError = undefined;
    expect(await send()).to.include({ kind: 'appended' });
  });
});
