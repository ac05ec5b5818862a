import { execFileSync } from 'node:child_process';
import * as files from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { beginReplacement, replaceFile } from '../../../src/runtime/replace-file.ts';
import { onPosixOnly } from '../../support/posix.ts';

describe('replacing a file', () => {
  let folder: string;
  let path: string;
  let warnings: string[];
  const warn = (problem: string) => void warnings.push(problem);
  const textOf = (name: string) => files.readFile(join(folder, name), 'utf8');

  beforeEach(async () => {
    folder = await files.mkdtemp(join(tmpdir(), 'bitacora-replace-'));
    path = join(folder, 'backup');
    warnings = [];
    await files.writeFile(path, 'old');
  });

  afterEach(() => files.rm(folder, { recursive: true }));

  it('leaves the old one, and nothing else, unless it is committed', async () => {
    const { file, close } = await beginReplacement(path, warn);
    await file.writeFile('half');
    await close();
    expect([await textOf('backup'), await files.readdir(folder)]).to.deep.equal(['old', ['backup']]);
  });

  it('keeps the mode, and writes through symbolic links, also to a file that does not exist', async function () {
    onPosixOnly(this);
    await files.chmod(path, 0o640);
    for (const name of ['backup', 'later']) {
      await files.symlink(name, join(folder, `to-${name}`));
      await replaceFile(join(folder, `to-${name}`), 'new', warn);
      expect([await textOf(name), await files.readlink(join(folder, `to-${name}`))]).to.deep.equal(['new', name]);
    }
    expect([(await files.stat(path)).mode & 0o777, warnings]).to.deep.equal([0o640, []]);
  });

  it('follows a link that leads out of a linked folder as the system does', async function () {
    onPosixOnly(this);
    await files.mkdir(join(folder, 'real/deep'), { recursive: true });
    await files.symlink('real/deep', join(folder, 'current'));
    await files.symlink('current/../backup', join(folder, 'link'));
    await replaceFile(join(folder, 'link'), 'new', warn);
    expect([await textOf('backup'), await textOf('real/backup')]).to.deep.equal(['old', 'new']);
  });

  it('makes no file for the name of a folder', async () => {
    const error = await replaceFile(join(folder, 'absent/'), 'new', warn).catch((cause: unknown) => cause);
    expect([error instanceof Error, await files.readdir(folder)]).to.deep.equal([true, ['backup']]);
  });

  for (const [kind, mode, warningCount] of [
    ['takes no new file', 0o555, 1],
    ['cannot be listed', 0o333, 0],
  ] as const) {
    it(`writes into a folder that ${kind}`, async function () {
      onPosixOnly(this);
      // No mode holds back the superuser.
      const own = process.geteuid!();
      const user = own || 65_534;
      await files.chown(path, user, -1);
      await files.chmod(folder, mode);
      process.seteuid!(user);
      await replaceFile(path, 'new', warn).finally(() => {
        process.seteuid!(own);
        return files.chmod(folder, 0o700);
      });
      expect([await textOf('backup'), warnings.length]).to.deep.equal(['new', warningCount]);
    });
  }

  it('overwrites a file with hard links only at the end, and warns', async () => {
    await files.link(path, join(folder, 'other'));
    const { file, commit, close } = await beginReplacement(path, warn);
    await file.writeFile('n');
    expect(await textOf('other')).to.equal('old');
    await commit().finally(close);
    expect([await textOf('other'), await files.readdir(folder)]).to.deep.equal(['n', ['backup', 'other']]);
    expect(warnings.join()).to.include('overwritten in place');
  });

  it('writes to a pipe', async function () {
    onPosixOnly(this);
    execFileSync('mkfifo', [join(folder, 'pipe')]);
    const [text] = await Promise.all([textOf('pipe'), replaceFile(join(folder, 'pipe'), 'new', warn)]);
    expect([text, (await files.stat(join(folder, 'pipe'))).isFIFO()]).to.deep.equal(['new', true]);
  });
});
