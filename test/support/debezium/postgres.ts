import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chown, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { killWhenThisProcessDies } from '../kafka/java.ts';
import { freePort } from '../kafka/ports.ts';
import { Unavailable } from '../kafka/unavailable.ts';
import { until } from '../until.ts';

const run = promisify(execFile);
const debianFolder = '/usr/lib/postgresql';
const outputBytesMax = 64 * 1024 * 1024;
/** If `initdb` hangs, its test fails with what it has printed. */
const initLimit = { timeout: 300_000, killSignal: 'SIGKILL' } as const;

interface Account {
  readonly uid?: number;
  readonly gid?: number;
}

/** A PostgreSQL from Debian's package with an empty database, on a free port. It asks for no password. */
export class Postgres {
  readonly port: number;
  readonly #programs: string;
  readonly #folder: string;
  readonly #account: Account;
  #server: ChildProcess | undefined;

  private constructor(port: number, programs: string, folder: string, account: Account) {
    this.port = port;
    this.#programs = programs;
    this.#folder = folder;
    this.#account = account;
  }

  /** Throws `Unavailable` if the package is not installed. */
  static async launch(): Promise<Postgres> {
    const [version] = (await readdir(debianFolder).catch(() => [])).sort((a, b) => Number(b) - Number(a));
    if (version === undefined) throw new Unavailable("Debian's package postgresql is not installed");
    const programs = join(debianFolder, version, 'bin');
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-postgres-'));
    const account = await serverAccount();
    await chown(folder, account.uid ?? -1, account.gid ?? -1);
    const flags = ['--username=postgres', '--auth=trust', '--encoding=UTF8', '--no-locale', '--no-sync'];
    await run(join(programs, 'initdb'), [...flags, folder], { ...account, ...initLimit, cwd: folder });
    const postgres = new Postgres(await freePort(), programs, folder, account);
    try {
      await postgres.#start();
    } catch (error) {
      await postgres.stop();
      throw error;
    }
    return postgres;
  }

  /** The words that run `psql` on this server as its superuser. */
  get psql(): string[] {
    return [join(this.#programs, 'psql'), '-X', '-h', '127.0.0.1', '-p', String(this.port), '-U', 'postgres'];
  }

  /** Runs statements until one fails. Returns a line for each row, and for each statement that has no rows. */
  async sql(statements: string): Promise<string[]> {
    const [program, ...args] = this.psql;
    const running = run(program!, [...args, '-At', '-v', 'ON_ERROR_STOP=1'], { maxBuffer: outputBytesMax });
    // If psql ends early, its exit code reports that.
    running.child.stdin!.on('error', () => undefined).end(statements);
    return (await running).stdout.split('\n').slice(0, -1);
  }

  async restart(): Promise<void> {
    await this.#end('SIGINT');
    await this.#start();
  }

  async stop(): Promise<void> {
    await this.#end('SIGQUIT');
    await rm(this.#folder, { recursive: true, force: true });
  }

  async #start(): Promise<void> {
    const args = ['-D', this.#folder, '-h', '127.0.0.1', '-p', String(this.port), '-k', '', '-c', 'fsync=off'];
    const options = { ...this.#account, cwd: this.#folder, detached: true };
    const server = spawn(join(this.#programs, 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#server = server;
    const guard = killWhenThisProcessDies(server.pid!, this.#folder);
    server.once('exit', () => guard.kill('SIGKILL'));
    let log = '';
    server.stderr.on('data', (chunk: Buffer) => {
      log += chunk.toString();
    });
    await until(() => {
      if (server.exitCode !== null) throw new Error(`PostgreSQL ended:\n${log}`);
      return log.includes('ready to accept connections');
    });
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const server = this.#server;
    if (server === undefined || server.exitCode !== null || server.signalCode !== null) return;
    const exited = once(server, 'exit');
    server.kill(signal);
    await exited;
  }
}

/** PostgreSQL refuses to run as root, so root uses the account that the package has created. */
async function serverAccount(): Promise<Account> {
  if (process.getuid?.() !== 0) return {};
  const id = async (flag: string): Promise<number> => Number((await run('id', [flag, 'postgres'])).stdout);
  return { uid: await id('-u'), gid: await id('-g') };
}
