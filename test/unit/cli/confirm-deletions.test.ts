import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { answerWithinMs, confirmDeletions } from '../../../src/cli/load/confirm-deletions.ts';
import { Output } from '../../../src/cli/output.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { until } from '../../support/until.ts';

describe('the question of load --sync', () => {
  for (const hasKeyboard of [true, false]) {
    it(`lets a script on a terminal ${hasKeyboard ? 'with' : 'without'} a keyboard go on when the time is over`, async () => {
      const terminal = () => Object.assign(new PassThrough(), { isTTY: true });
      const stdin = hasKeyboard ? terminal() : terminal().end();
      const interrupted = () => new AbortController().signal;
      const context = { environment: {}, stdin, output: new Output(terminal()), note: () => {}, interrupted };
      const clock = new FakeClock();
      let hasGoneOn = false;
      const asking = confirmDeletions('It would delete all', false, context, clock).then(() => {
        hasGoneOn = true;
      });
      await until(() => clock.pending > 0);
      await clock.pass(answerWithinMs - 1);
      expect(hasGoneOn).to.equal(false);
      await clock.pass(1);
      await asking;
    });
  }
});
