import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { answerWithinMs, confirmDeletions } from '../../../src/cli/load/confirm-deletions.ts';
import { Output } from '../../../src/cli/output.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { until } from '../../support/until.ts';

describe('the question of load --sync', () => {
  async function ask(environment: NodeJS.ProcessEnv) {
    const terminal = () => Object.assign(new PassThrough(), { isTTY: true });
    const [stdin, screen, clock] = [terminal(), terminal(), new FakeClock()];
    const interrupted = () => new AbortController().signal;
    const context = { environment, stdin, output: new Output(screen), note: () => {}, interrupted };
    const outcome = confirmDeletions('It would delete all', false, context, clock).then(
      () => 'goes on',
      ({ message }: Error) => (message.includes('set --max-deletes') ? 'stops' : message),
    );
    await until(() => clock.pending > 0);
    return { stdin, screen, clock, outcome };
  }

  for (const [environment, expected] of [
    [{}, 'stops'],
    [{ CI: 'false' }, 'stops'],
    [{ CI: 'true' }, 'goes on'],
  ] as const) {
    it(`${expected} without an answer, as it has said, with ${JSON.stringify(environment)}`, async () => {
      const silent = await ask(environment);
      await silent.clock.pass(answerWithinMs);
      expect(await silent.outcome).to.equal(expected);
      expect(String(silent.screen.read())).to.include(`Without an answer in 30 s, it ${expected}`);

      const ended = await ask(environment);
      ended.stdin.end();
      expect(await ended.outcome).to.equal(expected);
    });
  }

  it('takes an answer until the time is over', async () => {
    for (const [environment, typed, expected] of [
      [{}, 'y\n', 'goes on'],
      [{ CI: 'true' }, 'n\n', 'stops'],
    ] as const) {
      const { stdin, clock, outcome } = await ask(environment);
      await clock.pass(answerWithinMs - 1);
      stdin.write(typed);
      expect(await outcome).to.equal(expected);
    }
  });
});
