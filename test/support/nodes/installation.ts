import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { expect } from 'chai';
import { runWell } from '../conformance/program.ts';
import { freePort } from '../kafka/ports.ts';
import { until } from '../until.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
export const installTimeoutMs = 600_000;

/** npm 12 refuses a git URL without the flag that docs/QUICKSTART.md gives. */
const flagsFor = (source: string): string[] => (source.startsWith('git+') ? ['--allow-git=all'] : []);

/** A folder outside the checkout, in which a user installs the package. */
export class Installation {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  static async create(): Promise<Installation> {
    return new Installation(await mkdtemp(join(tmpdir(), 'bitacora-install-')));
  }

  remove(): Promise<void> {
    return rm(this.#folder, { recursive: true, force: true });
  }

  /** Copies the files that a clone would have, with the changes that are not committed yet. */
  async checkout(): Promise<string> {
    const copy = join(this.#folder, 'checkout');
    const { stdout } = await runWell('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
      cwd: root,
    });
    for (const file of stdout.split('\0')) {
      if (file !== '' && existsSync(join(root, file))) await cp(join(root, file), join(copy, file));
    }
    return copy;
  }

  async gitUrl(): Promise<string> {
    const cwd = await this.checkout();
    const settings = ['user.name=test', 'user.email=test@localhost', 'commit.gpgsign=false'].flatMap((each) => [
      '-c',
      each,
    ]);
    for (const args of [['init'], ['add', '.'], [...settings, 'commit', '--message', 'test']]) {
      await runWell('git', args, { cwd });
    }
    return `git+${pathToFileURL(cwd)}`;
  }

  /** Packs what is built: a new build would disturb the tests that run meanwhile. */
  async tarball(): Promise<string> {
    const name = await this.npm(root, 'pack', '--silent', '--ignore-scripts', '--pack-destination', this.#folder);
    return join(this.#folder, name.trim());
  }

  /** Returns the path of the command. */
  async installGlobally(source: string): Promise<string> {
    const prefix = join(this.#folder, 'global');
    await this.npm(this.#folder, 'install', '--global', '--prefix', prefix, ...flagsFor(source), source);
    return join(prefix, 'bin/bitacora');
  }

  /** Returns the path of the command. */
  async installInProject(source: string): Promise<string> {
    const project = await this.#newProject();
    await this.npm(project, 'install', ...flagsFor(source), source);
    return join(project, 'node_modules/.bin/bitacora');
  }

  /** Returns the path of the command. */
  async installWithPnpm(source: string): Promise<string> {
    const project = await this.#newProject();
    await this.#pnpm(project, 'add', source);
    return join(project, 'node_modules/.bin/bitacora');
  }

  /** Runs the command that SQL's refusal gives in the project, and expects exact versions and a result. */
  async expectSqlAfterAdvice(command: string): Promise<void> {
    const project = join(command, '../../..');
    const [manager, ...args] = /p?npm [^"]+/.exec(await this.expectToWork(command))![0].split(' ');
    await (manager === 'pnpm' ? this.#pnpm(project, ...args) : this.npm(project, ...args));
    const { dependencies } = JSON.parse(await readFile(join(project, 'package.json'), 'utf8'));
    expect(dependencies['libpg-query']).to.match(/^\d/);
    expect(await this.expectToWork(command)).to.include('\n[42]\n');
  }

  /** Runs the command that SQL's refusal gives for a global installation, and expects a result. */
  async expectSqlAfterGlobalAdvice(command: string): Promise<void> {
    const [, ...args] = /npm install --global [^"]+/.exec(await this.expectToWork(command))![0].split(' ');
    await this.npm(this.#folder, ...args, '--prefix', join(command, '../..'));
    expect(await this.expectToWork(command)).to.include('\n[42]\n');
  }

  async #newProject(): Promise<string> {
    const project = join(this.#folder, 'project');
    await mkdir(project);
    await writeFile(join(project, 'package.json'), '{}');
    return project;
  }

  async #pnpm(cwd: string, ...args: string[]): Promise<void> {
    const env = { npm_config_engine_strict: 'true' };
    await runWell('npx', ['--yes', 'pnpm@10.34.11', ...args], { cwd, env, timeoutMs: installTimeoutMs });
  }

  async npm(cwd: string, ...args: string[]): Promise<string> {
    // `npm run` puts the checkout's compiler on PATH, which would hide that an installation lacks its own.
    const PATH = process.env.PATH!.split(':').filter((folder) => !folder.endsWith('node_modules/.bin'));
    const options = { cwd, env: { PATH: PATH.join(':') }, timeoutMs: installTimeoutMs };
    return (await runWell('npm', [...args, '--no-audit', '--no-fund', '--prefer-offline'], options)).stdout;
  }

  /** Starts a node with its embedded broker, and sets, gets and searches a key. Returns the response to some SQL. */
  async expectToWork(program: string, ...args: string[]): Promise<string> {
    const [API_PORT, AVRO_PORT, BROKER_PORT] = [await freePort(), await freePort(), await freePort()].map(String);
    const BITACORA_URL = `http://127.0.0.1:${API_PORT}`;
    const env = { PATH: process.env.PATH, API_PORT, AVRO_PORT, BROKER_PORT, BITACORA_URL };
    const options = { cwd: this.#folder, env };
    const node = spawn(program, [...args, 'start'], options);
    const closed = once(node, 'close');
    let output = '';
    for (const stream of [node.stdout, node.stderr]) stream.on('data', (chunk) => (output += chunk));
    try {
      await once(node, 'spawn');
      await until(async () => {
        expect(node.exitCode, output).to.equal(null);
        return (await fetch(`${BITACORA_URL}/health/ready`).catch(() => undefined))?.ok;
      });
      await runWell(program, [...args, 'set', 'city', 'Sevilla'], options);
      expect((await runWell(program, [...args, 'get', 'city'], options)).stdout).to.equal('Sevilla');
      const search = ['search', 'Sevilla', '--broker-list', `127.0.0.1:${BROKER_PORT}`, '--topics', 'bitacora'];
      expect((await runWell(program, [...args, ...search], options)).stdout).to.include('city');
      for (const name of ['app.js', 'app.css', 'oauth4webapi-license.md']) {
        expect((await fetch(`${BITACORA_URL}/console/${name}`)).status, name).to.equal(200);
      }
      // An installation lacks the optional packages, and a clone has them.
      const sql = await fetch(`${BITACORA_URL}/rpc/sql`, {
        method: 'POST',
        body: 'select 42 * count(*) from bitacora',
      });
      const answer = await sql.text();
      expect(answer).to.match(/(npm install|pnpm add) --(global|save-exact) @duckdb|\n\[42\]\n/);
      return answer;
    } finally {
      node.kill('SIGKILL');
      await closed;
    }
  }
}
