import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { waitUntilReady } from './client.ts';
import { briefJvmFlags, type JavaProgram, javaKafka, killServer, logExcerpt, spawnServer } from './java.ts';
import { runJava } from './java-host.ts';
import { freePort, waitUntilListening } from './ports.ts';
import { type ServerSettings, serverSettings } from './settings.ts';

const HOST = '127.0.0.1';
const START_TIMEOUT_MS = 60_000;

/** One small server that lives for seconds: quick to start rather than fast when warm. */
const JVM_FLAGS = ['-Xms64m', '-Xmx512m', ...briefJvmFlags, '-Dlog4j2.level=INFO'];

export interface LocalBrokerOptions {
  /** A free one by default. */
  port?: number;
  /** Server properties beside, or instead of, those of serverSettings(). */
  settings?: ServerSettings;
  /** A folder with more classes, which the settings name. */
  classPath?: string | undefined;
}

export interface ServerOptions {
  port: number;
  clusterId: string;
  /** All but `log.dirs`. */
  settings: ServerSettings;
  /** More flags for kafka-storage.sh format. */
  formatFlags?: readonly string[];
  classPath?: string | undefined;
}

/** A Kafka server process on this machine that tests may kill, pause and start again on the same port and data. */
export class LocalBroker {
  readonly how = 'maven';
  readonly brokerList: string;
  readonly #kafka: JavaProgram;
  readonly #folder: string;
  readonly #clusterId: string;
  /** A server that is only a controller: clients cannot ask it anything. */
  readonly #isController: boolean;
  #server: ChildProcess | undefined;
  #isPaused = false;

  private constructor(kafka: JavaProgram, folder: string, { port, clusterId, settings }: ServerOptions) {
    this.#kafka = kafka;
    this.brokerList = `${HOST}:${port}`;
    this.#folder = folder;
    this.#clusterId = clusterId;
    this.#isController = settings['process.roles'] === 'controller';
  }

  /** A server that is broker and controller at once, in a cluster of its own. */
  static async launch({ port, settings = {}, classPath }: LocalBrokerOptions = {}): Promise<LocalBroker> {
    port ??= await freePort();
    const listeners = { listenHost: HOST, advertisedHost: HOST, port, controllerPort: await freePort() };
    const clusterId = randomBytes(16).toString('base64url');
    return LocalBroker.launchServer({
      port,
      clusterId,
      classPath,
      settings: { ...serverSettings(listeners), ...settings },
    });
  }

  static async launchServer(options: ServerOptions): Promise<LocalBroker> {
    const { java, classPath } = await javaKafka();
    const kafka = { java, classPath: [classPath, options.classPath ?? []].flat().join(delimiter) };
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-kafka-'));
    const broker = new LocalBroker(kafka, folder, options);
    try {
      await broker.#format(options);
      await broker.start();
      return broker;
    } catch (error) {
      await broker.stop();
      throw error;
    }
  }

  /** Whether the server runs and is not paused. */
  get isUp(): boolean {
    return this.#server !== undefined && !this.#isPaused;
  }

  /** Starts the server again after kill(), and resolves when it is ready. */
  async start(): Promise<void> {
    if (this.#server) throw new Error('the Kafka server is running already');
    const args = [...JVM_FLAGS, 'kafka.Kafka', this.configPath];
    const server = await spawnServer(this.#kafka, args, { folder: this.#folder, logPath: this.#logPath });
    this.#server = server;
    const exited = new AbortController();
    server.once('exit', () => exited.abort(new Error('it exited')));

    try {
      const signal = AbortSignal.any([exited.signal, AbortSignal.timeout(START_TIMEOUT_MS)]);
      if (this.#isController) await waitUntilListening(this.brokerList, signal);
      else await waitUntilReady(this, { clusterId: this.#clusterId, signal });
    } catch (error) {
      await this.kill();
      throw new Error(`the Kafka server did not start: ${error}\n${await logExcerpt(this.#logPath)}`);
    }
  }

  /** SIGKILL: the server gets no chance to flush, to say goodbye or to hand over. Resolves when it is gone. */
  async kill(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    this.#isPaused = false;
    await killServer(server);
  }

  /** SIGTERM: the server hands its partitions over and ends in order. */
  async shutDown(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    if (server === undefined) return;
    const exit = once(server, 'exit');
    server.kill('SIGTERM');
    await exit;
  }

  /** The server keeps its connections and its port but answers nothing until resume(). */
  pause(): void {
    this.#isPaused = true;
    this.#server?.kill('SIGSTOP');
  }

  resume(): void {
    this.#isPaused = false;
    this.#server?.kill('SIGCONT');
  }

  /** Ends the server for good and removes its data. */
  async stop(): Promise<void> {
    // There is nothing to shut down in order for: the data goes too.
    await this.kill();
    await rm(this.#folder, { recursive: true, force: true });
  }

  /** `log.dirs` */
  get dataFolder(): string {
    return join(this.#folder, 'data');
  }

  /** server.properties */
  get configPath(): string {
    return join(this.#folder, 'server.properties');
  }

  get #logPath(): string {
    return join(this.#folder, 'server.log');
  }

  async #format({ settings, formatFlags = [] }: ServerOptions): Promise<void> {
    const lines = Object.entries({ ...settings, 'log.dirs': this.dataFolder }).map(
      ([name, value]) => `${name}=${value}\n`,
    );
    // The tool loads the classes that settings name, and does not have those of `classPath`.
    await writeFile(this.configPath, lines.filter((line) => !line.includes('policy.class.name=')).join(''));
    // With '=', as a random id may start with a dash.
    const args = ['format', `--cluster-id=${this.#clusterId}`, '-c', this.configPath, ...formatFlags];
    await runJava({ main: 'kafka.tools.StorageTool' }, args);
    await writeFile(this.configPath, lines.join(''));
  }
}
