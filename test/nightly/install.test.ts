import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Installation, installTimeoutMs } from '../support/nodes/installation.ts';

describe('the command that npm has built starts a node, and sets and gets a key', function () {
  this.timeout(installTimeoutMs);
  let place: Installation;

  beforeEach(async () => {
    place = await Installation.create();
  });
  afterEach(() => place.remove());

  it('in a project, from a git URL. SQL runs after the command that it advises', async () => {
    await place.expectSqlAfterAdvice(await place.installInProject(await place.gitUrl()));
  });

  it('in a project of pnpm, from the tarball. SQL runs after the command that it advises', async () => {
    await place.expectSqlAfterAdvice(await place.installWithPnpm(await place.tarball()));
  });

  it('globally, from the tarball. SQL runs after the command that it advises', async () => {
    await place.expectSqlAfterGlobalAdvice(await place.installGlobally(await place.tarball()));
  });

  it('in a clone without the packages for development', async () => {
    const clone = await place.checkout();
    await place.npm(clone, 'ci', '--omit=dev');
    expect(existsSync(join(clone, 'node_modules/typescript'))).to.equal(false);
    await place.expectToWork(process.execPath, join(clone, 'dist/cli.js'));
  });
});
