import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MessageChannel, type TransferListItem, Worker } from 'node:worker_threads';
import type { Tables } from '../../node/tables.ts';
import { Backoff, type Clock, pause } from '../../runtime/clock.ts';
import { FatalError } from '../../runtime/errors.ts';
import type { Service } from '../../runtime/lifecycle.ts';
import type { Logger } from '../../runtime/logger.ts';
import type { Metrics } from '../../runtime/metrics.ts';
import { packageFile } from '../../runtime/package-file.ts';
import { listen } from '../../runtime/port.ts';
import type { Table } from '../../table/table.ts';
import type { HttpServer } from '../http/http-server.ts';
import type { RedisServer } from '../redis/redis-server.ts';
import {
  type FromReaderThread,
  getsAt,
  manyGetsAt,
  type ReaderTask,
  redisClientsAt,
  type ThreadTables,
  type ToReaderThread,
  threadCountsLength,
} from './reader-task.ts';
import { type Greeting, Tunnel } from './tunnel.ts';

export interface ReaderThreadsOptions
  extends Pick<
    ReaderTask,
    'threads' | 'host' | 'httpPort' | 'httpIdleTimeoutMs' | 'redisPort' | 'hasPrefixes' | 'tls' | 'accessFile' | 'guard'
  > {
  readonly tables: Tables;
  readonly http: HttpServer;
  readonly redis: RedisServer | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

const restartFirstMs = 500;
const restartCapMs = 30_000;
const greetingBytesMax = 4_096;
const backlogMax = 65_535;
const stopWithinMs = 5_000;
const cutWithinMs = 1_000;
/** A small young generation is enough, because the objects of a response become garbage at once. */
const resourceLimits = { maxYoungGenerationSizeMb: 12 };

/**
 * Runs the threads that serve the HTTP port and the Redis port. They answer reads from memory, and pass all other
 * requests to the main thread.
 */
export class ReaderThreads implements Service {
  readonly name = 'reader threads';
  readonly #options: ReaderThreadsOptions;
  readonly #stopping = new AbortController();
  readonly #backoff = new Backoff(restartFirstMs, restartCapMs);
  readonly #workers = new Map<number, Worker>();
  /** The tables that each thread has been told of, by thread number. */
  readonly #known = new Map<number, readonly Table[]>();
  readonly #counts: readonly Float64Array[];
  readonly #tunnels = createServer({ allowHalfOpen: true }, (socket) => this.#greet(socket));
  #folder: string | undefined;

  constructor(options: ReaderThreadsOptions) {
    this.#options = options;
    options.tables.onChange = () => this.#tellTables();
    this.#counts = Array.from(
      { length: options.threads },
      () => new Float64Array(new SharedArrayBuffer(8 * threadCountsLength)),
    );
    for (const counts of this.#counts) {
      options.http.include(counts);
      options.redis?.include(counts);
    }
  }

  /** Registers the metric of reader threads. Every node calls this, whether or not it has such threads. */
  static register(metrics: Metrics, threads: ReaderThreads | undefined): void {
    const sum = (at: number) => threads!.#counts.reduce((total, counts) => total + counts[at]!, 0);
    metrics.counter(
      'bitacora_reader_thread_reads_total',
      'Reads that reader threads (READ_THREADS) responded to without the main thread.',
      () =>
        threads === undefined
          ? []
          : [
              { labels: { protocol: 'http' }, value: sum(0) },
              { labels: { protocol: 'redis' }, value: sum(getsAt) + sum(manyGetsAt) },
            ],
      'protocol',
    );
  }

  /** Starts the threads. Rejects with a `FatalError` if the ports cannot be opened. */
  async run(): Promise<void> {
    const { threads, host, httpPort, redisPort, logger } = this.#options;
    // Only this user may enter the folder, because whoever connects to the socket in it can claim to be any client.
    this.#folder = await mkdtemp(join(tmpdir(), 'bitacora-threads-'));
    // The backlog is large because all clients may come at once, and a Unix socket with a full backlog refuses
    // connections, unlike a TCP port.
    this.#tunnels.listen({ path: this.#path, backlog: backlogMax });
    await once(this.#tunnels, 'listening');
    this.#tunnels.on('error', (error) => logger.error({ err: error }, 'reader threads cannot reach the main thread'));
    if (threads > 1) {
      await this.#requireFree(host, httpPort, 'API_PORT');
      if (redisPort !== undefined) await this.#requireFree(host, redisPort, 'REDIS_PORT');
    }
    await Promise.all(this.#counts.map((_, thread) => this.#start(thread)));
  }

  /** Tells the threads to pass all HTTP requests to the main thread, whose responses close the connections. */
  endKeepAlive(): void {
    for (const worker of this.#workers.values()) worker.postMessage('end keep-alive' satisfies ToReaderThread);
  }

  /** Tells the threads to accept no more connections, and to pass all requests to the main thread. */
  async drain(): Promise<void> {
    this.#stopping.abort();
    for (const worker of this.#workers.values()) worker.postMessage('drain' satisfies ToReaderThread);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    const workers = [...this.#workers.values()];
    // Let the threads exit by themselves before terminating them. A thread exits only when its connections have closed,
    // so this gives clients time to read their last responses.
    const ended = Promise.all(workers.map((worker) => worker.threadId < 0 || once(worker, 'exit')));
    await Promise.race([ended, pause(this.#options.clock, stopWithinMs)]);
    // A thread cuts its remaining connections itself. `terminate` would end them in order, even inside a response.
    for (const worker of workers) worker.postMessage('stop' satisfies ToReaderThread);
    await Promise.race([ended, pause(this.#options.clock, cutWithinMs)]);
    await Promise.all(workers.map((worker) => worker.terminate()));
    this.#tunnels.close();
    if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true });
  }

  get #path(): string {
    return join(this.#folder!, 'tunnels');
  }

  /**
   * Throws if the port is in use. The threads cannot detect that themselves: they listen with `reusePort`, and would
   * silently share the port with another program of the same user that also sets `reusePort`.
   */
  async #requireFree(host: string, port: number, portOption: string): Promise<void> {
    const probe = createServer();
    await listen(probe, { host, port, portOption, name: 'probe', logger: this.#options.logger });
    probe.close();
    await once(probe, 'close');
  }

  /**
   * Builds the list of tables to send to a reader thread. `known` lists the tables that the thread already has. They
   * are sent without their stores.
   */
  #tablesFor(thread: number, known: readonly Table[]): { tables: ThreadTables; ports: TransferListItem[] } {
    const { all } = this.#options.tables;
    const ports: TransferListItem[] = [];
    this.#known.set(thread, all);
    const tables = all.map((table) => {
      const { isPlain, keyValues } = table.format;
      const shown = { name: table.name, topic: table.topic, isPlain, hasSpellings: keyValues?.areUnique === false };
      if (known.includes(table)) return shown;
      const { port1: ours, port2: news } = new MessageChannel();
      ports.push(news);
      return { ...shown, store: { ...table.store.attach!(ours), news } };
    });
    return { tables, ports };
  }

  #tellTables(): void {
    for (const [thread, worker] of this.#workers) {
      const { tables, ports } = this.#tablesFor(thread, this.#known.get(thread)!);
      worker.postMessage({ tables } satisfies ToReaderThread, ports);
    }
  }

  async #start(thread: number): Promise<void> {
    const { threads, host, httpPort, httpIdleTimeoutMs, redisPort, tls, accessFile, guard, logger } = this.#options;
    const { hasPrefixes } = this.#options;
    const { tables: shared, ports } = this.#tablesFor(thread, []);
    const counts = this.#counts[thread]!;
    const limits = { threads, host, httpPort, httpIdleTimeoutMs, redisPort, tls, accessFile, guard };
    const workerData: ReaderTask = { ...limits, hasPrefixes, thread, path: this.#path, tables: shared, counts };
    const file = packageFile('dist/doors/threads/reader-thread.js');
    const worker = new Worker(file, { workerData, transferList: ports, resourceLimits });
    this.#workers.set(thread, worker);
    worker.on('error', (error) => logger.error({ err: error }, 'a reader thread failed'));
    const started = once(worker, 'message') as Promise<[FromReaderThread]>;
    const ended = once(worker, 'exit').then(() => ['the thread ended during its start'] as const);
    const [failure] = await Promise.race([started, ended]);
    if (failure !== undefined) {
      await worker.terminate();
      throw new FatalError(failure);
    }
    this.#backoff.reset();
    worker.once('exit', () => void this.#restart(thread));
  }

  async #restart(thread: number): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#stopping;
    this.#counts[thread]![redisClientsAt] = 0;
    while (!signal.aborted) {
      logger.error('a reader thread ended, and its clients were disconnected; starting another one');
      await pause(clock, this.#backoff.nextMs(), signal);
      if (signal.aborted) return;
      try {
        return await this.#start(thread);
      } catch (error) {
        logger.error(`cannot start a reader thread: ${(error as Error).message}`);
      }
    }
  }

  #greet(socket: Socket): void {
    let received = Buffer.alloc(0);
    const take = (bytes: Buffer): void => {
      received = Buffer.concat([received, bytes]);
      const end = received.indexOf('\n') + 1;
      if (end === 0 && received.length > greetingBytesMax) return void socket.destroy();
      if (end === 0) return;
      socket.off('data', take).pause();
      const greeting = JSON.parse(received.toString('utf8', 0, end)) as Greeting;
      const worker = this.#workers.get(greeting.thread);
      new Tunnel(socket, greeting, end, (news) => worker?.postMessage(news satisfies ToReaderThread));
      const rest = received.subarray(end);
      if (rest.length > 0) socket.unshift(rest);
      const { http, redis } = this.#options;
      (greeting.protocol === 'http' ? http : redis!).accept(socket);
      socket.resume();
    };
    socket.on('data', take);
    socket.on('error', () => socket.destroy());
  }
}
