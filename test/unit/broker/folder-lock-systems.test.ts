import files, { mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { FolderInUseError, FolderLock } from '../../../src/broker/folder-lock.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { onPosixOnly } from '../../support/posix.ts';

const dayMs = 86_400_000;

describe('the lock of a data folder on imitated systems', () => {
  const { platform } = process;
  const { PATH } = process.env;
  const { link, readFile } = files;
  let folder: string;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-lock-'));
  });

  afterEach(async () => {
    Object.defineProperty(process, 'platform', { value: platform });
    process.env.PATH = PATH;
    replace({ link, readFile });
    await rm(folder, { recursive: true });
  });

  function replace(functions: object): void {
    Object.assign(files, functions);
    syncBuiltinESMExports();
  }

  /** Leaves a lock with the id of a process that runs. */
  async function leaveLock(untouchedMs: number, started = ''): Promise<void> {
    const path = join(folder, '.lock');
    const touched = new Date(Date.now() - untouchedMs);
    await writeFile(path, JSON.stringify({ pid: process.ppid, started, host: hostname(), token: 'other' }));
    await utimes(path, touched, touched);
  }

  /** Makes the program the only one that can be found. */
  async function install(program: string, output: string): Promise<void> {
    await writeFile(join(folder, program), `#!/bin/sh\necho '${output}'\n`, { mode: 0o700 });
    process.env.PATH = folder;
  }

  async function isTaken(): Promise<boolean> {
    try {
      await (await FolderLock.take(folder, systemClock)).release();
      return true;
    } catch (error) {
      if (error instanceof FolderInUseError) return false;
      throw error;
    }
  }

  for (const [system, program, younger, older] of [
    ['darwin', 'ps', '   23:50:00', '01-00:10:00'],
    ['win32', 'powershell.exe', '85800\r', '87000\r'],
  ] as const) {
    it(`is taken on ${system} only if the process with its id began after the last touch`, async function () {
      onPosixOnly(this);
      Object.defineProperty(process, 'platform', { value: system });
      await leaveLock(dayMs);
      await install(program, older);
      expect(await isTaken()).to.equal(false);
      await install(program, younger);
      expect(await isTaken()).to.equal(true);
    });
  }

  it('is taken without an answer of ps only if it is older than the boot', async function () {
    onPosixOnly(this);
    await install('ps', 'unknown option');
    await leaveLock(1_000);
    expect(await isTaken()).to.equal(false);
    await leaveLock(10_000 * dayMs);
    expect(await isTaken()).to.equal(true);
  });

  it('is not taken from a process that /proc hides', async () => {
    const hide = (path: string, encoding: 'utf8') =>
      readFile(path.startsWith('/proc/') ? `${path}/none` : path, encoding);
    replace({ readFile: hide });
    await leaveLock(0, '1234');
    expect(await isTaken()).to.equal(false);
  });

  it('goes to one of many on a file system without hard links', async () => {
    replace({ link: () => Promise.reject(Object.assign(new Error('no links'), { code: 'EPERM' })) });
    await leaveLock(dayMs, 'another start');
    const takes = await Promise.allSettled(Array.from({ length: 20 }, () => FolderLock.take(folder, systemClock)));
    const locks = takes.flatMap((take) => (take.status === 'fulfilled' ? [take.value] : []));
    expect(locks).to.have.length(1);
    await locks[0]!.release();
    expect(await readdir(folder)).to.deep.equal([]);
  });
});
