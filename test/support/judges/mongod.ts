import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from '../conformance/program.ts';
import { killWhenThisProcessDies } from '../kafka/java.ts';
import { freePort } from '../kafka/ports.ts';
import { Unavailable } from '../kafka/unavailable.ts';

const startTimeoutMs = 120_000;
const logCharactersMax = 4_000;

/** A MongoDB server without data, on a free port of the loopback address. It asks for no password. */
export class Mongod {
  /** For `MongoClient`. */
  readonly url: string;
  /** Such as `8.3.7`. */
  readonly version: string;
  readonly #folder: string;
  readonly #server: ChildProcess;

  private constructor(url: string, version: string, folder: string, server: ChildProcess) {
    this.url = url;
    this.version = version;
    this.#folder = folder;
    this.#server = server;
  }

  /** Starts what MONGOD names, or the `mongod` on PATH, with further flags. Throws `Unavailable` if there is none. */
  static async launch(flags: readonly string[] = []): Promise<Mongod> {
    const program = process.env.MONGOD ?? 'mongod';
    const { stdout } = await run(program, ['--version']).catch(() => {
      throw new Unavailable('there is no mongod on PATH, and MONGOD names none');
    });
    const port = await freePort();
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-mongod-'));
    const args = ['--dbpath', folder, '--bind_ip', '127.0.0.1', '--port', String(port), '--nounixsocket', ...flags];
    const server = spawn(program, args, { detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    const guard = killWhenThisProcessDies(server.pid!, folder);
    server.once('exit', () => guard.kill('SIGKILL'));
    const mongod = new Mongod(`mongodb://127.0.0.1:${port}`, /v(\d\S*)/.exec(stdout)?.[1] ?? '', folder, server);
    try {
      await listening(server);
    } catch (error) {
      await mongod.stop();
      throw error;
    }
    return mongod;
  }

  get pid(): number {
    return this.#server.pid!;
  }

  /** Also removes its data. */
  async stop(): Promise<void> {
    const server = this.#server;
    if (server.exitCode === null && server.signalCode === null) {
      const exited = once(server, 'exit');
      server.kill('SIGKILL');
      await exited;
    }
    await rm(this.#folder, { recursive: true, force: true });
  }
}

/** Keeps reading the log afterwards, because a full pipe would stop the server. */
function listening(server: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    let log = '';
    const fail = (what: string): void => reject(new Error(`mongod ${what}:\n${log}`));
    setTimeout(fail, startTimeoutMs, `did not listen within ${startTimeoutMs} ms`).unref();
    server.once('close', () => fail('ended'));
    for (const stream of [server.stdout!, server.stderr!]) {
      stream.on('data', (chunk: Buffer) => {
        log = log.slice(-logCharactersMax) + chunk.toString();
        if (log.includes('Waiting for connections')) resolve();
      });
    }
  });
}
