import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { confirmDeletions } from '../../../../src/cli/data/load/confirm-deletions.ts';
import { Output } from '../../../../src/cli/print/output.ts';

describe('the question of load --sync', () => {
  function outcomeOf(typed: string, environment: NodeJS.ProcessEnv, isTTY = true): Promise<string> {
    const stdin = Object.assign(new PassThrough(), { isTTY }).end(typed);
    const output = new Output(Object.assign(new PassThrough(), { isTTY: true }));
    const context = { environment, stdin, output, note: () => {}, interrupted: () => new AbortController().signal };
    return confirmDeletions('It would delete all', 7, false, context).then(
      () => 'goes on',
      ({ message }: Error) => message,
    );
  }

  it('goes on after a yes, and takes the end of the input for a no', async () => {
    expect(await outcomeOf('y\n', { CI: 'false' })).to.equal('goes on');
    for (const typed of ['n\n', '']) expect(await outcomeOf(typed, {})).to.include('set --max-deletes');
  });

  it('is a refusal in a script, also on a terminal if CI is set', async () => {
    expect(await outcomeOf('y\n', {}, false)).to.include('--max-deletes 7');
    expect(await outcomeOf('y\n', { CI: 'true' })).to.include('--max-deletes 7');
  });
});
