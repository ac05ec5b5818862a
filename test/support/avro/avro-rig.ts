import { AvroServer } from '../../../src/doors/avro/avro-server.ts';
import type { ServerTls } from '../../../src/doors/tls.ts';
import { Access, type AccessOptions } from '../../../src/node/access.ts';
import { Tables } from '../../../src/node/tables.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { Table } from '../../../src/table/table.ts';
import { keepingLogger, ReplicaRig, testStore } from '../rigs/replica-rig.ts';
import { type CallAnswer, ClientProtocol, lengthPrefixed, long, ownJson } from './avro-bytes.ts';
import { AvroSocket } from './avro-socket.ts';

export const originalProtocol = new ClientProtocol(ownJson('rpc.avpr'));
export const databaseProtocol = new ClientProtocol(ownJson('database.avpr'));

export interface AvroRigOptions {
  /** The name of the table, whose topic is `test`. */
  readonly name?: string;
  readonly partitions?: number;
  readonly valueBytesMax?: number;
  /** Whether scans are possible; false by default. */
  readonly ordered?: boolean;
  readonly accessFile?: string;
  readonly issuers?: AccessOptions['issuers'];
  readonly tls?: ServerTls;
}

/** The Avro server at a free port, with a log and a clock that the test controls. */
export class AvroRig {
  readonly replica: ReplicaRig;
  readonly table: Table;
  readonly server: AvroServer;
  readonly metrics = new Metrics({ process: false });
  /** All log lines. */
  readonly #lines: string[] = [];
  readonly #sockets: AvroSocket[] = [];

  private constructor({
    name = 'test',
    partitions = 1,
    valueBytesMax = 1024,
    ordered = false,
    accessFile: path,
    issuers,
    tls,
  }: AvroRigOptions) {
    this.replica = new ReplicaRig({ partitions, store: testStore({ ordered }) });
    this.table = this.replica.table({ name, valueBytesMax, readTimeoutMs: 3_000, writeTimeoutMs: 5_000 });
    const tables = new Tables([this.table]);
    const logger = keepingLogger(this.#lines);
    const { clock } = this.replica;
    const parts = { tables, clock, logger, clusterSecret: undefined, nodeId: 'node.test:8082' };
    this.server = new AvroServer({
      tables,
      tls,
      access: path === undefined ? undefined : new Access({ ...parts, path, issuers }),
      host: '127.0.0.1',
      port: 0,
      http: { port: 8082 },
      clock,
      logger,
      metrics: this.metrics,
    });
  }

  static async start(options: AvroRigOptions = {}): Promise<AvroRig> {
    const rig = new AvroRig(options);
    await rig.replica.createTopic();
    await rig.replica.run();
    await rig.server.run();
    return rig;
  }

  get port(): number {
    return this.server.port;
  }

  get complaints(): string[] {
    return this.#lines.filter((line) => line.startsWith('warn') || line.startsWith('error'));
  }

  /** A new connection without a handshake. */
  async open(): Promise<AvroSocket> {
    const socket = await AvroSocket.open(this);
    this.#sockets.push(socket);
    return socket;
  }

  /** A connection after its handshake, logged in if there is a token. */
  async client(protocol: ClientProtocol = databaseProtocol, token?: string): Promise<AvroClient> {
    return avroClientOn(await this.open(), protocol, token);
  }

  /** The value of the metric whose line begins like this; undefined if there is none. */
  async metric(beginning: string): Promise<number | undefined> {
    const line = (await this.metrics.text()).split('\n').find((candidate) => candidate.startsWith(`${beginning} `));
    return line === undefined ? undefined : Number(line.slice(beginning.length + 1));
  }

  closings(reason: string): Promise<number | undefined> {
    return this.metric(`bitacora_avro_connections_closed_total{reason="${reason}"}`);
  }

  calls(message: string, outcome: string): Promise<number | undefined> {
    return this.metric(`bitacora_avro_calls_total{message="${message}",outcome="${outcome}"}`);
  }

  /** The number of records in partition 0. */
  async logged(): Promise<number> {
    return (await this.replica.log.inner.ends())[0]!.end;
  }

  async stop(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await this.server.stop();
    this.replica.log.releaseReader();
    await this.replica.replica.stop();
  }
}

/** Makes the handshake, and logs in if there is a token. */
export async function avroClientOn(
  socket: AvroSocket,
  protocol = databaseProtocol,
  token?: string,
): Promise<AvroClient> {
  const login = token === undefined ? [] : [long(1), lengthPrefixed('token'), lengthPrefixed(token)];
  socket.ask(0, protocol.opening({ withText: true }), Buffer.concat([...login, long(0), lengthPrefixed('')]));
  protocol.answerTo('', (await socket.answer()).body, { afterHandshake: true });
  return new AvroClient(socket, protocol);
}

/** A connection after its handshake. */
export class AvroClient {
  readonly socket: AvroSocket;
  readonly #protocol: ClientProtocol;
  readonly #asked = new Map<number, string>();
  #serial = 0;

  constructor(socket: AvroSocket, protocol: ClientProtocol) {
    this.socket = socket;
    this.#protocol = protocol;
  }

  /** Sends a call and returns its serial. */
  send(name: string, parameters: object): number {
    const [serial, body] = this.#next(name, parameters);
    this.socket.ask(serial, body);
    return serial;
  }

  /** The next response, to any call. */
  async next(): Promise<CallAnswer & { readonly serial: number }> {
    const { serial, body } = await this.socket.answer();
    return { serial, ...this.#protocol.answerTo(this.#asked.get(serial)!, body) };
  }

  /** Makes one call and waits for its response. */
  async call(name: string, parameters: object): Promise<CallAnswer> {
    const serial = this.send(name, parameters);
    const { serial: answered, ...answer } = await this.next();
    if (answered !== serial) throw new Error(`${answered} was answered, ${serial} was asked`);
    return answer;
  }

  /** The result of one call. Throws if it fails. */
  async value(name: string, parameters: object): Promise<unknown> {
    const { error, value } = await this.call(name, parameters);
    if (error !== undefined) throw new Error(`${name} failed: ${JSON.stringify(error)}`);
    return value;
  }

  /** The error of one call. Throws if it succeeds. */
  async failure(name: string, parameters: object): Promise<unknown> {
    const { error, value } = await this.call(name, parameters);
    if (error === undefined) throw new Error(`${name} answered ${JSON.stringify(value)}`);
    return error;
  }

  #next(name: string, parameters: object): [serial: number, body: Buffer] {
    this.#serial += 1;
    this.#asked.set(this.#serial, name);
    return [this.#serial, this.#protocol.call(name, parameters)];
  }
}
