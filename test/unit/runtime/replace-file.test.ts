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
