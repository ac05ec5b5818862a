import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { killServer, killWhenThisProcessDies } from '../kafka/java.ts';
import { freePort } from '../kafka/ports.ts';
import { Unavailable } from '../kafka/unavailable.ts';
import { until } from '../until.ts';

const run = promisify(execFile);
const serverProgram = '/usr/sbin/mariadbd';
const outputBytesMax = 64 * 1024 * 1024;

/** A MariaDB from Debian's packages, in UTC and with a binary log, on a free port. Its user `root` has no password. */
export class MariaDb {
  readonly port: number;
  readonly #folder: string;
  readonly #server: ChildProcess;

  private constructor(port: number, folder: string, server: ChildProcess) {
    this.port = port;
    this.#folder = folder;
    this.#server = server;
  }

  /** Throws `Unavailable` if the packages are not installed. */
  static async launch(): Promise<MariaDb> {
    await Promise.all([serverProgram, 'mariadb'].map((program) => run(program, ['--version']))).catch(() => {
      throw new Unavailable("Debian's packages mariadb-server-core and mariadb-client-core are not installed");
    });
    const port = await freePort();
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-mariadb-'));
    const place = [
      '--no-defaults',
      `--datadir=${folder}`,
      `--user=${userInfo().username}`,
      '--innodb-log-file-size=8M',
    ];
    await run('mariadb-install-db', [...place, '--auth-root-authentication-method=normal', '--skip-test-db']);
    const network = ['--bind-address=127.0.0.1', `--port=${port}`, `--socket=${join(folder, 'socket')}`];
    const settings = ['--log-bin=log', '--binlog-format=ROW', '--server-id=1', '--default-time-zone=+00:00'];
    const server = spawn(serverProgram, [...place, ...network, ...settings], {
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const guard = killWhenThisProcessDies(server.pid!, folder);
    server.once('exit', () => guard.kill('SIGKILL'));
    let log = '';
    server.stderr.on('data', (chunk: Buffer) => {
      log += chunk.toString();
    });
    await until(() => {
      if (server.exitCode !== null) throw new Error(`MariaDB ended:\n${log}`);
      return log.includes('ready for connections');
    });
    return new MariaDb(port, folder, server);
  }

  /** Runs statements until one fails. Returns a line for each row. */
  async sql(statements: string): Promise<string[]> {
    const connection = ['--no-defaults', '--protocol=tcp', '--host=127.0.0.1', `--port=${this.port}`, '--user=root'];
    const output = ['--default-character-set=utf8mb4', '--batch', '--raw', '--skip-column-names'];
    const running = run('mariadb', [...connection, ...output], { maxBuffer: outputBytesMax });
    // If the client ends early, its exit code reports that.
    running.child.stdin!.on('error', () => undefined).end(statements);
    return (await running).stdout.split('\n').slice(0, -1);
  }

  async stop(): Promise<void> {
    await killServer(this.#server);
    await rm(this.#folder, { recursive: true, force: true });
  }
}
