import { access, constants, cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runWell } from '../support/conformance/program.ts';

describe('the first `npx bitacora` in a clone', () => {
  let folder: string;
  let cwd: string;

  // The clone has the real script `prepare`, and a build that only copies a file.
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-npx-'));
    cwd = join(folder, 'clone');
    for (const name of ['dist', 'node_modules/typescript', 'node_modules/esbuild', 'node_modules/assemblyscript']) {
      await mkdir(join(cwd, name), { recursive: true });
    }
    await cp(new URL('../../scripts/prepare.js', import.meta.url), join(cwd, 'scripts/prepare.js'));
    const scripts = { prepare: 'node scripts/prepare.js', build: 'cp new.js dist/cli.js' };
    const manifest = { name: 'bitacora-db', version: '0.0.0', type: 'module', bin: { bitacora: 'dist/cli.js' } };
    await writeFile(join(cwd, 'package.json'), JSON.stringify({ ...manifest, scripts }));
    await writeProgram('new.js', 'new build');
  });

  afterEach(() => rm(folder, { recursive: true, force: true }));

  const writeProgram = (path: string, text: string) =>
    writeFile(join(cwd, path), `#!/usr/bin/env node\nconsole.log('${text}');\n`, { mode: 0o755 });

  async function npx(): Promise<string> {
    const { stdout } = await runWell('npx', ['--offline', '--cache', join(folder, 'cache'), 'bitacora'], { cwd });
    return stdout.trim();
  }

  it('leaves the build alone, because a node may be running from it', async () => {
    await writeProgram('dist/cli.js', 'present build');
    expect(await npx()).to.equal('present build');
  });

  it('builds the program if there is none', async () => {
    expect(await npx()).to.equal('new build');
  });
});

describe('the build', () => {
  it('makes the program executable, because npx does so only the first time that it meets a folder', () =>
    access(new URL('../../dist/cli.js', import.meta.url), constants.X_OK));
});
