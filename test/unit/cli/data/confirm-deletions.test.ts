import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { answerWithinMs, confirmDeletions } from '../../../../src/cli/data/load/confirm-deletions.ts';
import { Output } from '../../../../src/cli/print/output.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { until } from '../../../support/until.ts';

describe('the question of load --sync', () => {
  async function ask(environment: NodeJS.ProcessEnv) {
    const terminal = () => Object.assign(new PassThrough(), { isTTY: true });
    const stdin = terminal();
    const screen = terminal();
    const clock = new FakeClock();
    const interrupted = () => new AbortController().signal;
    const context = { environment, stdin, output: new Output(screen), note: () => {}, interrupted };
    const outcome = confirmDeletions('It would delete all', false, context, clock).then(
      () => 'goes on',
      ({ message }: Error) => (message.includes('set --max-deletes') ? 'stops' : message),
    );
    await until(() => stdin.listenerCount('data') > 0);
    return { stdin, screen, clock, outcome };
  }

  it('goes on without an answer if CI is set, as it has said', async () => {
    const { screen, clock, outcome } = await ask({ CI: 'true' });
    await clock.pass(answerWithinMs);
    expect(await outcome).to.equal('goes on');
    expect(String(screen.read())).to.include('Without an answer in 30 s, it goes on');
  });

  for (const [environment, waitMs] of [
    [{}, 100 * answerWithinMs],
    [{ CI: 'false' }, 100 * answerWithinMs],
    [{ CI: 'true' }, answerWithinMs - 1],
  ] as const) {
    it(`takes an answer after ${waitMs} ms, and the end of the input for a no, with ${JSON.stringify(environment)}`, async () => {
      for (const [typed, expected] of [
        ['y\n', 'goes on'],
        ['n\n', 'stops'],
        ['', 'stops'],
      ]) {
        const { stdin, clock, outcome } = await ask(environment);
        await clock.pass(waitMs);
        stdin.end(typed);
        expect(await outcome).to.equal(expected);
      }
    });
  }
});
