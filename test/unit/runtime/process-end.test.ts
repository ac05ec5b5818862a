import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { onPosixOnly } from '../../support/posix.ts';
import { typeScriptFlags } from '../../support/typescript/flags.ts';

const source = new URL('../../../src/runtime/process-end.ts', import.meta.url).href;

function run(program: string) {
  const code = `import { delayExit, exitWhenIdle, limitStopping } from '${source}'; ${program}`;
  const argv = [...typeScriptFlags, '--input-type=module', '-e', code];
  const { status, signal, stderr, error } = spawnSync(process.execPath, argv, {
    timeout: 40_000,
    killSignal: 'SIGKILL',
  });
  expect(error, 'the process did not end').to.equal(undefined);
  return { end: status ?? signal, stderr: stderr.toString() };
}

describe('the end of a process', () => {
  it('comes at the limit if something keeps the process alive', () => {
    expect(run('setInterval(() => {}, 1000); limitStopping(100);')).to.deep.equal({
      end: 1,
      stderr: 'bitacora: could not stop in good order within 0.1 s; ending now\n',
    });
  });

  it('waits beyond the limit for work that delays it', () => {
    const work = "new Promise((resolve) => setTimeout(resolve, 250)).then(() => console.error('written'))";
    expect(run(`delayExit(${work}); limitStopping(200); exitWhenIdle(0);`)).to.deep.equal({
      end: 0,
      stderr: 'written\n',
    });
  });

  it('comes at the limit if a call to the disk never returns', function () {
    onPosixOnly(this);
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-end-'));
    try {
      // Opening a pipe blocks until somebody opens its other end.
      const pipe = join(folder, 'pipe');
      execFileSync('mkfifo', [pipe]);
      const hang = `import { open } from 'node:fs/promises'; open(${JSON.stringify(pipe)});`;
      expect(run(`${hang} limitStopping(300); exitWhenIdle(0);`).end).to.equal('SIGKILL');
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
