import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { runWell } from '../support/conformance/program.ts';
import { Installation, installTimeoutMs } from '../support/nodes/installation.ts';

describe('the installed command starts a node, and sets and gets a key', function () {
  this.timeout(installTimeoutMs);
  let place: Installation;

  beforeEach(async () => {
    place = await Installation.create();
  });
  afterEach(() => place.remove());

  it('globally, from a git URL [nightly]', async () => {
    await place.expectToWork(await place.installGlobally(await place.gitUrl()));
  });

  it('globally, from the tarball [nightly]', async () => {
    await place.expectToWork(await place.installGlobally(await place.tarball()));
  });

  it('in a project, from the tarball', async () => {
    const command = await place.installInProject(await place.tarball());
    await place.expectToWork(command);
    const cwd = join(command, '../../..');
    const script = "import('bitacora-db/web').then(({ connect }) => console.log(typeof connect))";
    expect((await runWell(process.execPath, ['--eval', script], { cwd })).stdout).to.equal('function\n');
    expect(existsSync(join(cwd, 'node_modules/bitacora-db/dist/web/web.d.ts'))).to.equal(true);
  });
});
