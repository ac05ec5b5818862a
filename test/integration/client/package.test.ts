import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { codeBlocks } from '../../support/judges/code-blocks.ts';
import { freePort } from '../../support/kafka/ports.ts';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../../../', import.meta.url));

/** Uses the package as its users do. */
const program = `
import { Client, connect, DatabaseError, type Entry, type Written } from 'bitacora-db/client';

const client: Client = await connect({ nodes: ['localhost:8182'], timeoutMs: 100 });
const written: Written = await client.put('key', new Uint8Array([1]), { wait: 'logged', ttlMs: 1000 });
const entry: Entry | undefined = await client.get('key', { consistency: 'session' });
const [first] = await client.getMany(['key', Buffer.from('other')]);
if (first?.status === 'fulfilled') console.log(first.value?.value.toString('utf8'), written.offset, entry?.timestampMs);
for await (const { key, value } of client.scan({ prefix: 'k', limit: 10 })) console.log(key.toString(), value.toString());
for await (const { key } of client.scan({ keysOnly: true })) console.log(key.toString());
if (first?.status === 'rejected' && first.reason instanceof DatabaseError) console.log(first.reason.code);
`;

/** Programs that must not compile. */
const mistakes = [
  "import { CallQueue } from 'bitacora-db/client';",
  "import 'bitacora-db/dist/client/client.js';",
  "import { connect } from 'bitacora-db/client'; await connect({ nodes: 'localhost:1' });",
  "import { Client } from 'bitacora-db/client'; await new Client({ nodes: [] }).get('k', { consistency: 'strong' });",
  "import { Client } from 'bitacora-db/client'; for await (const e of new Client({ nodes: [] }).scan({ keysOnly: true })) e.value;",
];

const options = {
  module: 'nodenext',
  target: 'es2022',
  strict: true,
  exactOptionalPropertyTypes: true,
  noEmit: true,
  types: ['node'],
};

describe('the package of the client', function () {
  this.timeout(120_000);
  let folder: string;

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-package-'));
    // What `npm pack` makes, unpacked where `npm install` would put it. Its dependencies are those of this checkout.
    const modules = join(folder, 'node_modules');
    const installed = join(modules, 'bitacora-db');
    await mkdir(installed, { recursive: true });
    await mkdir(join(modules, '@types'));
    const pack = ['pack', '--ignore-scripts', '--json', '--pack-destination', folder];
    const [{ filename }] = JSON.parse((await run('npm', pack, { cwd: root })).stdout);
    await run('tar', ['-xzf', join(folder, filename), '--strip-components=1', '-C', installed]);
    await rm(join(installed, 'node_modules'), { recursive: true });
    await symlink(join(root, 'node_modules'), join(installed, 'node_modules'));
    await symlink(join(root, 'node_modules/@types/node'), join(modules, '@types/node'));
    await writeFile(join(folder, 'package.json'), JSON.stringify({ type: 'module' }));
  });

  after(() => rm(folder, { recursive: true, force: true }));

  /** The compiler's errors for these programs, each in its own file. */
  async function typeCheck(programs: Readonly<Record<string, string>>, more = {}): Promise<string> {
    for (const [name, text] of Object.entries(programs)) await writeFile(join(folder, name), text);
    const config = join(folder, 'tsconfig.json');
    await writeFile(config, JSON.stringify({ compilerOptions: { ...options, ...more }, files: Object.keys(programs) }));
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    return run(process.execPath, [tsc, '-p', config], { cwd: folder }).then(
      ({ stdout }) => stdout,
      ({ stdout }) => stdout as string,
    );
  }

  it('is imported by its name', async () => {
    const name = 'bitacora-db/client';
    const client = createRequire(join(folder, 'main.mjs'))(name) as typeof import('../../../src/client/client.ts');
    expect(Object.keys(client).sort()).to.deep.equal(['Client', 'DatabaseError', 'connect']);
    const error = await client.connect({ nodes: [] }).catch((reason: unknown) => reason);
    expect(error).to.be.instanceOf(TypeError);
  });

  it('has its code once, and no declarations or maps of the program', async () => {
    const files = await readdir(join(folder, 'node_modules/bitacora-db/dist'), { recursive: true });
    const strays = files.filter((file) => /^(\.|server|cli[/\\]|store.*js$|program.*map$)/.test(file));
    // A worker thread needs an entry point of its own, which imports the shared code.
    expect(strays).to.deep.equal([join('store', 'packing', 'ahead-thread.js')]);
  });

  it('gives the client no native code and no package of the server, although they share files', async () => {
    const text = `require('bitacora-db/client'); console.log(Object.keys(require.cache).join('\\n'));`;
    const { stdout } = await run(process.execPath, ['--input-type=commonjs', '--eval', text], { cwd: folder });
    const packages = [...stdout.matchAll(/.*node_modules.([\w@.-]+)/g)].map(([, name]) => name);
    expect([...new Set(packages)]).to.have.members(['bitacora-db', 'avsc']);
  });

  it('exports the same classes to import and require, under their own names', async () => {
    const text = `
      import assert from 'node:assert';
      import { createRequire } from 'node:module';
      for (const entry of ['bitacora-db', 'bitacora-db/client']) {
        for (const [name, value] of Object.entries(await import(entry))) {
          assert.equal(createRequire(import.meta.url)(entry)[name], value);
          if (/^[A-Z]/.test(name)) assert.equal(value.name, name);
        }
      }
    `;
    await run(process.execPath, ['--input-type=module', '--eval', text], { cwd: folder });
  });

  it('has types that accept valid programs', async () => {
    const recipes = codeBlocks('docs/RECIPES.md', 'ts').join('\n');
    const library = "import db = require('bitacora-db'); db.openTable.length;";
    expect(await typeCheck({ 'program.ts': program, 'recipes.ts': recipes, 'library.cts': library })).to.equal('');
  });

  it('has types that follow an include', async () => {
    const cases = await readFile(join(root, 'test/support/judges/client-types.ts'), 'utf8');
    const programs = { 'client-types.ts': cases.replace('../../../src/client/client.ts', 'bitacora-db/client') };
    expect(await typeCheck(programs)).to.equal('');
  });

  it('has types that reject mistakes', async () => {
    const found = await typeCheck(
      Object.fromEntries(mistakes.map((mistake, index) => [`mistake-${index}.ts`, mistake])),
    );
    for (const [index, mistake] of mistakes.entries()) {
      expect(found, mistake).to.match(new RegExp(`^mistake-${index}.*error TS`, 'm'));
    }
  });

  it('has the web client as one module of less than 8 kB gzipped', async () => {
    const code = await readFile(join(folder, 'node_modules/bitacora-db/dist/web/web.js'));
    expect(gzipSync(code).length).to.be.below(8_000);
    // The copy has no other files or dependencies within its reach.
    await writeFile(join(folder, 'alone.mjs'), code);
    const alone = await import(join(folder, 'alone.mjs'));
    const required = createRequire(join(folder, 'main.mjs'))('bitacora-db/web');
    for (const web of [alone, required]) expect(Object.keys(web)).to.include.members(['DatabaseError', 'connect']);
    expect([alone.DatabaseError.name, alone.ExactNumber.name]).to.deep.equal(['DatabaseError', 'ExactNumber']);
  });

  it('has types for the web client that reject misspelled names, and need none of Node.js', async () => {
    const cases = await readFile(join(root, 'test/support/judges/web-types.ts'), 'utf8');
    const programs = {
      'web-types.ts': cases.replace('../../../src/web/web.ts', 'bitacora-db/web'),
      'web-manual.ts': codeBlocks('docs/WEB.md', 'ts').join('\n'),
    };
    expect(await typeCheck(programs, { types: [], lib: ['es2022', 'dom'] })).to.equal('');
  });

  it('brings the command, under a name that is free on the registry too', async () => {
    const { name, version, bin } = JSON.parse(
      await readFile(join(folder, 'node_modules/bitacora-db/package.json'), 'utf8'),
    );
    expect(Object.keys(bin)).to.have.members(['bitacora', name]);
    for (const path of Object.values<string>(bin)) {
      const program = join(folder, 'node_modules/bitacora-db', path);
      expect((await run(process.execPath, [program, '--version'])).stdout).to.equal(`${version}\n`);
    }
  });

  it('lets a program end once the client is closed', async () => {
    const text = `
      import { connect } from 'bitacora-db/client';
      const outcome = await connect({ nodes: ['127.0.0.1:${await freePort()}'], timeoutMs: 100 }).catch((error) => error);
      console.log(outcome.name, outcome.code);
    `;
    await writeFile(join(folder, 'main.mjs'), text);
    const { stdout } = await run(process.execPath, [join(folder, 'main.mjs')]);
    expect(stdout).to.equal('DatabaseError unavailable\n');
  });
});
