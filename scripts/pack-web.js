// Packs the web client of the last build as `bitacora-db-web`, and prints the name of the file: npm run pack:web [--
// FOLDER]
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const { name, version, license, repository } = JSON.parse(readFileSync('package.json', 'utf8'));
const description =
  'The client of bitacora, a database over Kafka topics, for browsers and Node.js. It has no dependencies.';
const manifest = {
  name: `${name}-web`,
  version,
  description,
  license,
  repository,
  type: 'module',
  sideEffects: false,
  types: './web/web.d.ts',
  exports: { '.': { import: './web/web.js', require: './web/web.cjs' }, './package.json': './package.json' },
};
const readme = `# ${manifest.name}

${description}

\`\`\`js
import { connect } from '${manifest.name}';

const orders = connect({ url: 'http://localhost:8082' }).table('orders');
\`\`\`

Its manual is docs/WEB.md in bitacora's repository.
`;

// web.js is a bundle of all the client's code. The client's types take the codes of errors from those of the node.
const own = readdirSync('dist/web').filter((file) => /\.d\.c?ts$|^web\.(js|js\.map|cjs)$/.test(file));
const files = [...own.map((file) => `web/${file}`), 'runtime/errors.d.ts'];

const folder = mkdtempSync(join(tmpdir(), 'bitacora-web-'));
try {
  for (const file of files) cpSync(join('dist', file), join(folder, file));
  cpSync('LICENSE', join(folder, 'LICENSE'));
  writeFileSync(join(folder, 'README.md'), readme);
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  const pack = ['pack', folder, '--silent', '--pack-destination', resolve(process.argv[2] ?? '.')];
  execFileSync(process.execPath, [process.env.npm_execpath, ...pack], { stdio: 'inherit' });
} finally {
  rmSync(folder, { recursive: true });
}
