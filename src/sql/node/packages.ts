import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { BitacoraError } from '../../runtime/errors.ts';
import { packageFile } from '../../runtime/package-file.ts';

const names = ['@duckdb/node-api', '@electric-sql/pglite', 'libpg-query'];

/** Throws `sql_disabled`, with the command that installs them, if the optional packages are missing. It loads none of them. */
export function checkPackages(manifest: URL = packageFile('package.json')): void {
  const require = createRequire(manifest);
  try {
    for (const name of names) require.resolve(name);
  } catch {
    const { peerDependencies } = JSON.parse(readFileSync(manifest, 'utf8')) as {
      peerDependencies: Record<string, string>;
    };
    const packages = names.map((name) => `${name}@${peerDependencies[name]}`).join(' ');
    const isGlobal =
      new URL('..', manifest).pathname.endsWith('/node_modules/') &&
      !existsSync(new URL('../../package.json', manifest));
    const command = isGlobal
      ? `: npm install --global ${packages}`
      : ` in the project that has bitacora: npm install ${packages}`;
    throw new BitacoraError('sql_disabled', `SQL needs three optional packages. Install them${command}`);
  }
}
