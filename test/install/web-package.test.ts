import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { run, runWell } from '../support/conformance/program.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

describe('the package bitacora-db-web', () => {
  let cwd: string;

  before(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'bitacora-web-package-'));
    // A new build would disturb the tests that run meanwhile, and --ignore-scripts leaves it out.
    const { stdout } = await runWell('npm', ['run', '--silent', '--ignore-scripts', 'pack:web', '--', cwd], {
      cwd: root,
    });
    await writeFile(join(cwd, 'package.json'), JSON.stringify({ type: 'module' }));
    await runWell('npm', ['install', '--offline', '--no-audit', '--no-fund', `./${stdout.trim()}`], { cwd });
  });

  after(() => rm(cwd, { recursive: true, force: true }));

  it('installs nothing else, and works with import and with require', async () => {
    expect(await readdir(join(cwd, 'node_modules'))).to.have.members(['.package-lock.json', 'bitacora-db-web']);
    const program = `
      const { connect } = require('bitacora-db-web');
      import('bitacora-db-web').then((web) => console.log(web.connect === connect, typeof connect({ url: 'http://localhost' }).table().get));
    `;
    const { stdout } = await runWell(process.execPath, ['--input-type=commonjs', '--eval', program], { cwd });
    expect(stdout).to.equal('true function\n');
  });

  it('has complete types that need none of Node.js', async () => {
    const cases = await readFile(join(root, 'test/support/judges/web-types.ts'), 'utf8');
    await writeFile(join(cwd, 'cases.ts'), cases.replace('../../../src/web/web.ts', 'bitacora-db-web'));
    const compilerOptions = { module: 'nodenext', strict: true, noEmit: true, types: [], lib: ['es2022', 'dom'] };
    await writeFile(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['cases.ts'] }));
    const checked = await run(process.execPath, [join(root, 'node_modules/typescript/bin/tsc')], { cwd });
    expect(checked).to.include({ stdout: '', exitCode: 0 });
  });
});
