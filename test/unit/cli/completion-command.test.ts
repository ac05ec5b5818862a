import { execFileSync } from 'node:child_process';
import { PassThrough, Readable } from 'node:stream';
import { expect } from 'chai';
import { commands } from '../../../src/cli/commands.ts';
import { completionCommand } from '../../../src/cli/completion-command.ts';
import { Output } from '../../../src/cli/print/output.ts';

async function scriptFor(shell: string): Promise<string> {
  const stream = new PassThrough({ encoding: 'utf8', highWaterMark: 1_048_576 });
  const context = { environment: {}, stdin: Readable.from([]), output: new Output(stream), note: () => undefined };
  const input = { flags: {}, positionals: [shell] };
  await completionCommand(() => commands).run(input, { ...context, interrupted: () => new AbortController().signal });
  return String(stream.read());
}

describe('the completion of the shell', () => {
  it('has commands, those of a group, and flags anywhere after them', async () => {
    const lines: [line: string, expected: string][] = [
      ['bitacora st', 'start status stream'],
      ['bitacora topics ', 'create list describe delete alter'],
      ['bitacora topics create --p', '--partitions'],
      ['bitacora topics create prices --p', '--partitions'],
      ['bitacora get --t', '--table'],
      // Names of files.
      ['bitacora import ', ''],
    ];
    const calls = lines.map(([line]) => {
      const words = line.split(' ');
      const quoted = words.map((word) => `'${word}'`).join(' ');
      return `COMP_WORDS=(${quoted}); COMP_CWORD=${words.length - 1}; _bitacora; echo "\${COMPREPLY[*]}"`;
    });
    const script = `${await scriptFor('bash')}\n${calls.join('\n')}`;
    const completed = execFileSync('bash', ['--norc'], { input: script, encoding: 'utf8' }).split('\n');
    expect(completed.slice(0, -1)).to.deep.equal(lines.map(([, expected]) => expected));
  });

  it('is the same in zsh, and has all commands in fish', async () => {
    expect(await scriptFor('zsh'))
      .to.match(/^autoload .*bashcompinit\n/)
      .and.include(await scriptFor('bash'));
    const fish = await scriptFor('fish');
    for (const { path } of commands) expect(fish).to.include(`"bitacora ${path.join(' ')}*"`);
  });
});
