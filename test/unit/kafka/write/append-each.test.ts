import { expect } from 'chai';
import { Append, type OnAppended } from '../../../../src/kafka/write/appends.ts';
import { appended, rejected } from '../../../support/fakes/scripted-sender.ts';
import { GroupCommitRig } from '../../../support/rigs/group-commit-rig.ts';

describe('records that are appended together', () => {
  /** Each record is a partition, and the size of its value. */
  async function outcomes(rigs: readonly GroupCommitRig[], ...all: (readonly [number, number?])[]) {
    const records = all.map(([partition, bytes = 1], i) => ({
      partition,
      key: Buffer.from(`${i}`),
      value: Buffer.alloc(bytes),
      timestampMs: 1,
    }));
    const deadlineMs = rigs[0]!.clock.monotonicMs() + 10_000;
    const ends = await Promise.all(
      records.map(
        (record) =>
          new Promise<Parameters<OnAppended>[0]>((settle) => {
            rigs[record.partition]!.commit.submit(new Append(record, deadlineMs, settle));
          }),
      ),
    );
    return ends.map((end) => ('code' in end ? end.code : `${end.partition}:${end.offset}`));
  }

  it('each get their own outcome', async () => {
    const healthy = new GroupCommitRig();
    const silent = new GroupCommitRig();
    const all = outcomes([healthy, silent], [1], [0], [0, 2e6], [0], [1], [0]);
    for (const answer of [appended(7), rejected('split'), rejected('never'), appended(8)]) {
      await healthy.sender.answer(answer);
    }
    expect(silent.clock.pending, 'timers').to.equal(1);
    await silent.clock.pass(10_000);
    expect(await all).to.deep.equal([
      'write_outcome_unknown',
      '0:7',
      'overloaded',
      'log_rejected',
      'log_unavailable',
      '0:8',
    ]);
  });
});
