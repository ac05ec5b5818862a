import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect } from 'chai';

// Other tests load the sources or the bundled program. Only the package's entry points run what `tsc` has made.
const program = `
  import { createRequire } from 'node:module';
  const require = createRequire(process.cwd() + '/');
  for (const [name, member] of [['', 'openTable'], ['/client', 'connect'], ['/web', 'connect']]) {
    console.log(typeof (await import('bitacora-db' + name))[member], typeof require('bitacora-db' + name)[member]);
  }
`;

describe('the compiled package', () => {
  it('loads the library and both clients, by import and by require', async () => {
    const cwd = fileURLToPath(new URL('../../../', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { cwd });
    expect(stdout).to.equal('function function\n'.repeat(3));
  });
});
