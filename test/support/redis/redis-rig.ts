import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { RedisServer } from '../../../src/doors/redis/redis-server.ts';
import { Access, type AccessOptions } from '../../../src/node/access.ts';
import { Tables } from '../../../src/node/tables.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { WorkingMemory } from '../../../src/runtime/working-memory.ts';
import type { Table } from '../../../src/table/table.ts';
import { keepingLogger, ReplicaRig, testStore } from '../rigs/replica-rig.ts';
import { until } from '../until.ts';

/** A busy machine must not end a script or a transaction. */
const patientMs = 60_000;

export interface RedisRigOptions {
  readonly partitions?: number;
  readonly valueBytesMax?: number;
  readonly accessFile?: string;
  readonly issuers?: AccessOptions['issuers'];
  readonly readOnly?: boolean;
  readonly splitsTransactions?: boolean;
  readonly allowsFlush?: boolean;
  readonly isMsetAtomic?: boolean;
  /** Limits scripts and transactions at `server`, but not at `other`. The default is too long for a test to reach. */
  readonly transactionMsMax?: number;
  /** Serve this table, and not the rig's own. */
  readonly served?: Table;
}

/** The Redis server at a free port, with a log and a clock that the test controls. */
export class RedisRig {
  readonly replica: ReplicaRig;
  readonly table: Table;
  readonly server: RedisServer;
  readonly memory: WorkingMemory;
  readonly metrics = new Metrics({ process: false });
  readonly lines: string[] = [];
  /** Another server of the same table, as of another node. */
  readonly other: RedisServer;
  readonly #clients: RedisClient[] = [];

  private constructor({
    partitions = 1,
    valueBytesMax = 100_000,
    accessFile: path,
    issuers,
    readOnly,
    served,
    transactionMsMax = patientMs,
    ...given
  }: RedisRigOptions) {
    this.replica = new ReplicaRig({ partitions, store: testStore({ ordered: true }) });
    const limits = { valueBytesMax, readTimeoutMs: 3_000, writeTimeoutMs: 5_000 };
    this.table = this.replica.table({ ...limits, ...(readOnly !== undefined && { readOnly }) });
    const tables = new Tables([served ?? this.table]);
    this.memory = tables.memory;
    const logger = keepingLogger(this.lines);
    const { clock } = this.replica;
    const parts = { tables, clock, logger, clusterSecret: undefined, nodeId: 'node.test:8082' };
    const options = {
      tables,
      access: path === undefined ? undefined : new Access({ ...parts, path, issuers }),
      splitsTransactions: false,
      allowsFlush: false,
      isMsetAtomic: true,
      ...given,
      host: '127.0.0.1',
      port: 0,
      http: { port: 8082 },
      clock,
      logger,
    };
    this.server = new RedisServer({ ...options, transactionMsMax, metrics: this.metrics });
    this.other = new RedisServer({ ...options, transactionMsMax: patientMs, metrics: new Metrics({ process: false }) });
  }

  static async start(options: RedisRigOptions = {}): Promise<RedisRig> {
    const rig = new RedisRig(options);
    await rig.replica.createTopic();
    await rig.replica.run();
    await until(async () => rig.replica.store.buildIndex());
    await rig.server.run();
    await rig.other.run();
    return rig;
  }

  async client({ port } = this.server): Promise<RedisClient> {
    const client = await RedisClient.open(port);
    this.#clients.push(client);
    return client;
  }

  async stop(): Promise<void> {
    for (const { socket } of this.#clients) socket.destroy();
    await this.server.stop();
    await this.other.stop();
    this.replica.log.releaseReader();
    await this.replica.replica.stop();
  }
}

/** The bytes of a command. */
export function commandOf(...args: readonly (string | number | Buffer)[]): Buffer {
  const parts = args.map((arg) => (Buffer.isBuffer(arg) ? arg : Buffer.from(String(arg))));
  const each = parts.flatMap((part) => [Buffer.from(`$${part.length}\r\n`), part, Buffer.from('\r\n')]);
  return Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...each]);
}

/** Sends commands, and returns replies as they are on the wire, without the line end after them. */
export class RedisClient {
  readonly socket: Socket;
  /** What has arrived and was not returned. */
  received = '';
  isClosed = false;
  #asked = 0;

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (chunk) => {
      this.received += chunk.toString('latin1');
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      this.isClosed = true;
    });
  }

  static async open(port: number): Promise<RedisClient> {
    const socket = connect({ host: '127.0.0.1', port });
    await once(socket, 'connect');
    return new RedisClient(socket);
  }

  send(...args: readonly (string | number | Buffer)[]): void {
    this.socket.write(commandOf(...args));
  }

  /** Sends a command and waits for its reply, which ends where that of the next one begins. */
  async ask(...args: readonly (string | number | Buffer)[]): Promise<string> {
    this.#asked += 1;
    const mark = `end of ${this.#asked}`;
    this.socket.write(Buffer.concat([commandOf(...args), commandOf(mark)]));
    const end = `-ERR unknown command '${mark}', with args beginning with: \r\n`;
    await until(async () => this.received.endsWith(end));
    const reply = this.received.slice(0, -end.length - 2);
    this.received = '';
    return reply;
  }

  /** Everything that arrives until the server closes the connection. */
  async rest(): Promise<string> {
    await until(async () => this.isClosed);
    return this.received;
  }
}
