import { mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Clock, systemClock } from '../../../src/runtime/clock.ts';
import { nodeConfig } from '../../../src/server/config/config.ts';
import { readWithFile } from '../../../src/server/config/config-file.ts';
import { options } from '../../../src/server/config/options.ts';
import { createNode, type Node } from '../../../src/server/node.ts';
import { Shard } from '../../../src/table/placement.ts';
import { countingClock } from '../fakes/counted-work.ts';
import type { TestIssuer } from '../fakes/issuer.ts';
import { readableBytesOf } from '../judges/snapshot-bytes.ts';
import { freePort } from '../kafka/ports.ts';
import { linesOf, tokenOf } from '../nodes/access-file.ts';
import { silentLogger } from '../rigs/kafka-log.ts';
import { until } from '../until.ts';
import { Doors, type Ports } from './doors.ts';

export type Environment = Readonly<Record<string, string>>;

/** A user whose token is a JWT with these claims. */
export interface Login {
  readonly claims: object;
  readonly rights: readonly string[];
}

export interface ClusterOptions {
  readonly size: number;
  /** Whether each node keeps its own part of the table. */
  readonly shard: boolean;
  readonly environment: Environment;
  /** The rights of each token, by its name. The token `app` must be able to read. Without them, nobody logs in. */
  readonly rights?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Further users by their names. They need `rights`, and a file from `configFile`. */
  readonly logins?: { readonly issuer: TestIssuer; readonly users: Readonly<Record<string, Login>> } | undefined;
}

/** A node writes no tombstones for expired values in its first 10 s. */
const backdatedMs = 11_000;

/** A loaded machine must not make a request fail. */
export const patience = {
  PEER_TIMEOUT_MS: '10000',
  READ_TIMEOUT_MS: '20000',
  WRITE_TIMEOUT_MS: '20000',
  BITACORA_SQL_TIMEOUT_MS: '120000',
  REDIS_TRANSACTION_MAX_MS: '60000',
};

/** Gives `make` a clock that is behind until it returns, so that what it makes has been running for a while. */
function backdated<T>(make: (clock: Clock) => T): T {
  let behindMs = backdatedMs;
  const made = make({ ...countingClock(), monotonicMs: () => systemClock.monotonicMs() - behindMs });
  behindMs = 0;
  return made;
}

/**
 * Nodes in this process that serve the same topics. They have the numbers 0, 1 and so on. Those from `size` on form a
 * second cluster, which does not know of the first.
 */
export class Cluster {
  readonly folder = mkdtempSync(join(tmpdir(), 'bitacora-model-'));
  /** The reasons for which nodes have given up. */
  readonly failures: string[] = [];
  readonly #options: ClusterOptions;
  readonly #ports: Ports[] = [];
  readonly #running = new Map<number, { readonly node: Node; readonly doors: Map<string, Doors> }>();
  #environment: Environment;
  #secondEnvironment: Environment = {};

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#environment = { ...patience, DATA_DIR: join(this.folder, 'data'), ...options.environment };
    if (options.rights === undefined) return;
    const users = Object.entries(options.logins?.users ?? {});
    // A run asks faster than the default limit of a user allows.
    const lines = users.map(
      ([name, { rights }]) => `${name} jwt:acme/sub=${name} ${rights.join(' ')} limit:requests=none\n`,
    );
    const ACCESS_FILE = this.write('access.txt', linesOf(options.rights) + lines.join(''));
    this.set({ ACCESS_FILE, CLUSTER_SECRET: 'the secret of the model tests' });
  }

  /** The numbers of the nodes that run. */
  get numbers(): number[] {
    return [...this.#running.keys()].sort();
  }

  /** Changes settings for the nodes that start from now on. */
  set(environment: Environment): void {
    this.#environment = { ...this.#environment, ...environment };
  }

  /** Writes a configuration file that also names the issuer, and returns the setting for it. */
  configFile(content: object, name = 'config.json'): Environment {
    const issuer = this.#options.logins?.issuer;
    const issuers = issuer && { acme: { url: issuer.url, audience: issuer.audience } };
    return { CONFIG_FILE: this.write(name, JSON.stringify({ ...content, issuers })) };
  }

  /** Replaces the settings in which the second cluster differs, for the nodes that start from now on. */
  setSecond(environment: Environment): void {
    this.#secondEnvironment = environment;
  }

  /** The content of the snapshot files that a node has written of a topic. */
  async snapshotsOf(numbers: readonly number[], topic: string): Promise<Buffer> {
    const folder = join(this.#environment.DATA_DIR!, 'snapshots');
    const names = readdirSync(folder).filter(
      (name) => name.startsWith(topic) && numbers.some((number) => name.includes(`-${this.httpPort(number)}.`)),
    );
    return Buffer.concat(await Promise.all(names.map((name) => readableBytesOf(join(folder, name)))));
  }

  /** Replaces a file in one step, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name);
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
    return path;
  }

  keeps(number: number, partition: number): boolean {
    const { shard, size } = this.#options;
    return !shard || new Shard(number % size, size, 1).holds(partition);
  }

  httpPort(number: number): number {
    return this.#ports[number]!.http;
  }

  doors(number: number, name = 'app'): Doors {
    const { doors } = this.#running.get(number)!;
    if (!doors.has(name)) doors.set(name, new Doors(this.#ports[number]!, this.#tokenOf(name)));
    return doors.get(name)!;
  }

  async start(numbers: readonly number[]): Promise<void> {
    const { size } = this.#options;
    while (this.#ports.length < (numbers.some((number) => number >= size) ? 2 * size : size)) {
      this.#ports.push({
        http: await freePort(),
        avro: await freePort(),
        redis: await freePort(),
        sql: await freePort(),
      });
    }
    await Promise.all(numbers.map((number) => this.#start(number)));
    await this.catchUp();
    // With SHARD, other nodes answer the scan of a node that keeps no partition, even while that one is still starting.
    for (const number of this.#options.shard ? numbers : []) {
      const url = `http://127.0.0.1:${this.#ports[number]!.http}/health/ready?strict=false`;
      const isReady = async (): Promise<boolean> => (await fetch(url, { method: 'HEAD' })).ok;
      await until(isReady, { what: `node ${number} to be ready` });
    }
  }

  /** Resolves when each node has applied all that the topic has now. */
  async catchUp(): Promise<void> {
    // With SHARD, a key that the scan finds would cost several requests between the nodes. No key has this prefix.
    const prefix = this.#options.shard ? '~' : undefined;
    const query = { consistency: 'linearizable', limit: 1, keysOnly: true, prefix };
    await Promise.all(this.numbers.map((number) => this.doors(number).ok('GET', '/rpc/scan', { query })));
  }

  async stop(numbers: readonly number[] = this.numbers): Promise<void> {
    const stopOne = async (number: number): Promise<void> => {
      const { node, doors } = this.#running.get(number)!;
      this.#running.delete(number);
      await Promise.all([...doors.values()].map((each) => each.close()));
      await node.stop();
    };
    await Promise.all(numbers.map(stopOne));
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }

  #tokenOf(name: string): string | undefined {
    const { rights, logins } = this.#options;
    const user = logins?.users[name];
    return user === undefined ? rights && tokenOf(name) : logins!.issuer.token({ sub: name, ...user.claims });
  }

  async #start(number: number): Promise<void> {
    const { size, shard } = this.#options;
    const { http, avro, redis, sql } = this.#ports[number]!;
    const peers = number < size ? this.#ports.slice(0, size) : this.#ports.slice(size);
    const { values, file } = readWithFile(options, [], {
      ...this.#environment,
      ...(number >= size && this.#secondEnvironment),
      ...(shard && { SHARD: `${number % size}/${size}`, REPLICAS: '1' }),
      PEERS: peers.map((ports) => `127.0.0.1:${ports.http}`).join(','),
      API_PORT: String(http),
      AVRO_PORT: String(avro),
      REDIS_PORT: String(redis),
      BITACORA_SQL_PORT: String(sql),
    });
    const onFatal = ({ message }: Error): void => void this.failures.push(`node ${number} gave up: ${message}`);
    const node = backdated((clock) => createNode(nodeConfig(values, file), silentLogger, onFatal, { clock }));
    this.#running.set(number, { node, doors: new Map() });
    await node.run();
  }
}
