import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { commandLine } from '../../../src/runtime/shell-words.ts';
import { onPosixOnly } from '../../support/posix.ts';

describe('a printed command', () => {
  it('reaches the program with the arguments that it was made of', function () {
    onPosixOnly(this);
    const argumentsOf = (line: string) =>
      execFileSync('sh', ['-c', `bitacora() { printf '%s\\0' "$@"; }; ${line}`], { encoding: 'utf8' })
        .split('\0')
        .slice(0, -1);
    for (const text of ['Source: a | Sink: b', "it's $(echo x) `echo y`; *", '~', '', 'a\nb']) {
      expect(argumentsOf(commandLine(['abort', text], { id: text }))).to.deep.equal(['abort', text, '--id', text]);
    }
    expect(argumentsOf(commandLine(['abort', '--all'], { yes: true }))).to.deep.equal([
      'abort',
      '--yes',
      '--',
      '--all',
    ]);
  });
});
