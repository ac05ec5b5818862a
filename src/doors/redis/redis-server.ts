import type { Socket } from 'node:net';
import { keyBytesMax } from '../../table/table.ts';
import { SocketServer, type SocketServerOptions } from '../socket-server.ts';
import { getsAt, manyGetsAt, redisClientsAt } from '../threads/reader-task.ts';
import { served } from './commands.ts';
import { type ConnectionOptions, RedisConnection } from './connection.ts';
import { Prefixes } from './prefixes.ts';
import { Shared, type SharedOptions } from './shared.ts';

/** Limits the arguments of one request. It allows an MSET of 5,000 keys, as many as a batch may have over HTTP. */
const argumentsMax = 10_001;
/**
 * The size limit of a request. If VALUE_BYTES_MAX allows values of about this size or more, the limit is raised to fit
 * one such value with its key and command.
 */
const requestBytes = 16 * 1024 * 1024;
const aroundValueBytes = 256 * 1024;

export type RedisServerOptions = SocketServerOptions &
  Omit<SharedOptions, 'use' | 'prefixes'> & { readonly hasPrefixes?: boolean };

/** Serves clients of Redis. */
export class RedisServer extends SocketServer<RedisConnection> {
  readonly #shared: Omit<ConnectionOptions, 'socket' | 'id'>;
  readonly #threads: Float64Array[] = [];
  #accepted = 0;

  constructor(options: RedisServerOptions) {
    super('Redis server', 'REDIS_PORT', options);
    const { tables, access, http, clock, logger, metrics } = options;
    const { splitsTransactions, allowsFlush, isMsetAtomic, transactionMsMax } = options;
    const { valueBytesMax } = tables.first;
    const prefixes = options.hasPrefixes ? new Prefixes(tables) : undefined;
    const use = () => ({ clients: this.#clients, accepted: this.#accepted, commands: this.#commands });
    this.#shared = {
      tables,
      access,
      http,
      clock,
      logger,
      limits: {
        argumentsMax,
        argumentBytesMax: Math.max(valueBytesMax, keyBytesMax),
        requestBytesMax: Math.max(requestBytes, valueBytesMax + aroundValueBytes),
      },
      memory: tables.memory,
      shared: new Shared(
        clock,
        {
          listen: (prefix, listener) => tables.first.listen(prefix, listener),
          rowNameOf: (key) => tables.first.keys.rowNameOf(key),
          valueBytesMax,
        },
        { splitsTransactions, allowsFlush, isMsetAtomic, transactionMsMax, prefixes, use },
        tables.memory,
      ),
      counts: new Float64Array(served.length),
    };
    metrics.counter(
      'bitacora_redis_commands_total',
      'Commands on the Redis port, by command.',
      () => [...this.#commands].map(([command, value]) => ({ labels: { command }, value })),
      'command',
    );
    metrics.gauge('bitacora_redis_connections', 'Open connections of the Redis port.', () => this.#clients);
  }

  /** How often each command was sent. Commands that were never sent are left out. */
  get #commands(): ReadonlyMap<string, number> {
    const inThreads = (at: number): number => this.#threads.reduce((sum, counts) => sum + counts[at]!, 0);
    const early: Partial<Record<string, number>> = { get: inThreads(getsAt), mget: inThreads(manyGetsAt) };
    const all = served.map(({ command: { name }, index }): [string, number] => {
      return [name, this.#shared.counts[index]! + (early[name] ?? 0)];
    });
    return new Map(all.filter(([, count]) => count > 0));
  }

  get #clients(): number {
    if (this.#threads.length === 0) return this.connections.size;
    return this.#threads.reduce((sum, counts) => sum + counts[redisClientsAt]!, 0);
  }

  /** Adds the counters of a reader thread to the reported commands and clients. */
  include(counts: Float64Array): void {
    this.#threads.push(counts);
  }

  protected override open(socket: Socket): RedisConnection {
    this.#accepted += 1;
    return new RedisConnection({ ...this.#shared, socket, id: this.#accepted });
  }
}
