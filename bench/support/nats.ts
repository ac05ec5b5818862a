import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { PeerServer } from '../../test/support/judges/peer-program.ts';
import type { Stage } from '../stage.ts';
import { requireProgram } from './peers.ts';

const patienceMs = 20_000;
const host = '127.0.0.1';
const bucket = 'bench';
const lineFeed = 10;

/** Starts NATS with an empty bucket, which lies in files as buckets do by default. Returns a connection to it. */
export async function startNats(stage: Stage): Promise<NatsConnection> {
  const program = {
    name: 'NATS',
    file: 'nats-server',
    variable: 'NATS_SERVER',
    howToGet: 'apt-get install nats-server',
  };
  const server = await PeerServer.start(
    await requireProgram(stage, program),
    async ({ port, folder }) => ['--addr', host, '--port', String(port), '--jetstream', '--store_dir', folder],
    async (port) => {
      const probe = await NatsConnection.open(port);
      await probe.request('$JS.API.INFO', '').finally(() => probe.close());
    },
  );
  stage.defer(() => server.stop());
  const connection = await NatsConnection.open(server.port);
  stage.defer(() => connection.close());
  const stream = {
    name: `KV_${bucket}`,
    subjects: [`$KV.${bucket}.>`],
    max_msgs_per_subject: 1,
    discard: 'new',
    allow_direct: true,
    allow_rollup_hdrs: true,
    deny_delete: true,
    storage: 'file',
  };
  await connection.request(`$JS.API.STREAM.CREATE.KV_${bucket}`, JSON.stringify(stream));
  return connection;
}

/** A client of NATS that can have any number of requests under way. */
export class NatsConnection {
  readonly #socket: Socket;
  readonly #inbox = `_INBOX.${randomUUID()}`;
  readonly #requests = new Map<string, { resolve(answer: string): void; reject(error: Error): void }>();
  #count = 0;
  #rest: Buffer = Buffer.alloc(0);

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('close', () => {
      for (const { reject } of this.#requests.values()) reject(new Error('NATS has closed the connection'));
    });
    socket.write(`CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB ${this.#inbox}.* 1\r\n`);
  }

  static async open(port: number): Promise<NatsConnection> {
    const socket = connect({ host, port, noDelay: true });
    await once(socket, 'connect', { signal: AbortSignal.timeout(patienceMs) });
    return new NatsConnection(socket);
  }

  close(): void {
    this.#socket.destroy();
  }

  /** Returns the response's JSON, and rejects if that reports an error. */
  request(subject: string, payload: string | Buffer, headers = ''): Promise<string> {
    this.#count += 1;
    const name = `${this.#inbox}.${this.#count}`;
    const bytes = Buffer.byteLength(payload);
    const sizes = headers === '' ? `${bytes}` : `${headers.length} ${headers.length + bytes}`;
    const head = `${headers === '' ? 'PUB' : 'HPUB'} ${subject} ${name} ${sizes}\r\n${headers}`;
    // The requests of one turn go out together, as those of the other clients do.
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork();
      process.nextTick(() => this.#socket.uncork());
    }
    this.#socket.write(`${head}${payload.toString('latin1')}\r\n`, 'latin1');
    return new Promise((resolve, reject) => this.#requests.set(name, { resolve, reject }));
  }

  /** Writes the key if its value has the sequence number `last`, which is 0 for no value. Returns the new number. */
  async update(key: string, value: Buffer, last: number): Promise<number> {
    const headers = `NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: ${last}\r\n\r\n`;
    return JSON.parse(await this.request(`$KV.${bucket}.${key}`, value, headers)).seq;
  }

  #take(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    for (;;) {
      const lineEnd = bytes.indexOf(lineFeed, at);
      if (lineEnd < 0) break;
      // (H)MSG subject sid [reply] [bytes-of-headers] bytes-of-all
      const [kind, subject = '', ...sizes] = bytes.toString('latin1', at, lineEnd - 1).split(' ');
      const isMessage = kind === 'MSG' || kind === 'HMSG';
      const end = lineEnd + 1 + (isMessage ? Number(sizes.at(-1)) + 2 : 0);
      if (end > bytes.length) break;
      // After the third one without an answer, the server would close the connection.
      if (kind === 'PING') this.#socket.write('PONG\r\n');
      else if (isMessage) this.#answer(subject, bytes.toString('latin1', lineEnd + 1, end - 2));
      at = end;
    }
    this.#rest = bytes.subarray(at);
  }

  #answer(name: string, answer: string): void {
    const request = this.#requests.get(name);
    this.#requests.delete(name);
    if (answer.startsWith('{') && !answer.includes('"error"')) request?.resolve(answer);
    else request?.reject(new Error(`NATS answered ${answer}`));
  }
}
