import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { findPeer, PeerServer } from '../../test/support/judges/peer-program.ts';

const patienceMs = 20_000;
const putsAtOnce = 1_000;
const host = '127.0.0.1';
const bucket = 'bench';
const inbox = '_INBOX.bench';

export function findNats(): Promise<string | undefined> {
  const howToGet = 'apt-get install nats-server, or go install github.com/nats-io/nats-server/v2@latest';
  return findPeer({ name: 'NATS', file: 'nats-server', variable: 'NATS_SERVER', howToGet });
}

/** A server with JetStream, which its KV buckets are streams of. */
export function startNats(path: string): Promise<PeerServer> {
  return PeerServer.start(
    path,
    async ({ port, folder }) => {
      const configPath = join(folder, 'nats.conf');
      const lines = [`listen: "${host}:${port}"`, `jetstream: { store_dir: ${JSON.stringify(join(folder, 'data'))} }`];
      await writeFile(configPath, `${lines.join('\n')}\n`);
      return ['-c', configPath];
    },
    async (port) => {
      const connection = await NatsConnection.open(port);
      await connection.request('$JS.API.INFO', '').finally(() => connection.close());
    },
  );
}

/**
 * What a connection begins with, and what tells that it was taken. Answers to requests come under the one subscription.
 */
export function natsGreeting(connection: number): Buffer {
  const name = `${inbox}.${connection}`;
  const options = '{"verbose":false,"pedantic":false,"headers":true,"no_responders":true}';
  return Buffer.from(`CONNECT ${options}\r\nSUB ${name} 1\r\nPING\r\n`);
}

/** A get as clients of a bucket make it that is read directly (ADR-31 of NATS): from the server's own copy. */
export function natsGet(key: string, connection: number): Buffer {
  return Buffer.from(`PUB $JS.API.DIRECT.GET.KV_${bucket}.$KV.${bucket}.${key} ${inbox}.${connection} 0\r\n\r\n`);
}

const lineFeed = 10;
const space = 32;

/**
 * Where the message that begins at `start` ends; -1 when it is not all there. Anything but an answer to a get throws.
 */
export function natsAnswerEnd(bytes: Buffer, start: number, end: number): number {
  const lineEnd = bytes.indexOf(lineFeed, start);
  if (lineEnd < 0 || lineEnd >= end) return -1;
  // The server asks now and then whether somebody is there, and does not mind before the third time.
  if (bytes[start] === 80) return natsAnswerEnd(bytes, lineEnd + 1, end);
  // HMSG subject sid bytes-of-headers bytes-of-all; an answer that has no value has no HMSG, or a status in it.
  if (bytes[start] !== 72) throw new Error(`NATS answered ${bytes.toString('latin1', start, lineEnd)}`);
  let total = 0;
  for (let at = lineEnd - 2, factor = 1; bytes[at] !== space; at -= 1, factor *= 10) {
    total += (bytes[at]! - 48) * factor;
  }
  const messageEnd = lineEnd + 1 + total + 2;
  return messageEnd > end ? -1 : messageEnd;
}

/** A bucket with one value to a key. */
async function createBucket(connection: NatsConnection, storage: 'memory' | 'file'): Promise<void> {
  const stream = {
    name: `KV_${bucket}`,
    subjects: [`$KV.${bucket}.>`],
    max_msgs_per_subject: 1,
    discard: 'new',
    allow_direct: true,
    allow_rollup_hdrs: true,
    deny_delete: true,
    storage,
  };
  await connection.request(`$JS.API.STREAM.CREATE.KV_${bucket}`, JSON.stringify(stream));
}

/** A bucket in memory, in which `keys` have `value`. */
export async function fillNats(port: number, keys: readonly string[], value: Buffer): Promise<void> {
  const connection = await NatsConnection.open(port);
  await createBucket(connection, 'memory');
  for (let first = 0; first < keys.length; first += putsAtOnce) {
    await Promise.all(keys.slice(first, first + putsAtOnce).map((key) => connection.put(key, value)));
  }
  connection.close();
}

/** A server with an empty bucket, which is in files, as buckets are by default. */
export async function startNatsWithBucket(path: string): Promise<PeerServer> {
  const server = await startNats(path);
  const connection = await NatsConnection.open(server.port);
  await createBucket(connection, 'file');
  connection.close();
  return server;
}

/** A connection with any number of requests and watches. */
export class NatsConnection {
  readonly #socket: Socket;
  readonly #inbox = `_INBOX.${randomUUID()}`;
  readonly #requests = new Map<string, { resolve(answer: string): void; reject(error: Error): void }>();
  #count = 0;
  #rest: Buffer = Buffer.alloc(0);
  #onEvents: (events: number) => void = () => {};

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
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

  /** The answer's payload, which is JSON. Rejects when that tells of an error. */
  request(subject: string, payload: string | Buffer, headers = ''): Promise<string> {
    this.#count += 1;
    const name = `${this.#inbox}.${this.#count}`;
    const bytes = Buffer.byteLength(payload);
    const sizes = headers === '' ? `${bytes}` : `${headers.length} ${headers.length + bytes}`;
    const head = `${headers === '' ? 'PUB' : 'HPUB'} ${subject} ${name} ${sizes}\r\n${headers}`;
    this.#socket.write(`${head}${payload.toString('latin1')}\r\n`, 'latin1');
    return new Promise((resolve, reject) => this.#requests.set(name, { resolve, reject }));
  }

  /** The put's sequence number. With `last`, it fails unless that is the number of the key's value; 0: it has none. */
  async put(key: string, value: Buffer, last?: number): Promise<number> {
    const headers = last === undefined ? '' : `NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: ${last}\r\n\r\n`;
    return JSON.parse(await this.request(`$KV.${bucket}.${key}`, value, headers)).seq;
  }

  /** Watches all keys that begin with `prefix.`, `count` times: each watcher is a consumer of the stream. */
  async watch(prefix: string, count: number, onEvents: (events: number) => void): Promise<void> {
    this.#onEvents = onEvents;
    for (let i = 0; i < count; i += 1) {
      const name = `${this.#inbox}.watch.${i}`;
      this.#socket.write(`SUB ${name} ${i + 2}\r\n`);
      const config = {
        deliver_subject: name,
        deliver_policy: 'new',
        ack_policy: 'none',
        filter_subject: `$KV.${bucket}.${prefix}.>`,
        mem_storage: true,
      };
      const request = JSON.stringify({ stream_name: `KV_${bucket}`, config });
      await this.request(`$JS.API.CONSUMER.CREATE.KV_${bucket}`, request);
    }
  }

  #take(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    let events = 0;
    for (;;) {
      const lineEnd = bytes.indexOf(lineFeed, at);
      if (lineEnd < 0) break;
      // (H)MSG subject sid [reply] [bytes-of-headers] bytes-of-all
      const [kind, subject = '', sid, ...sizes] = bytes.toString('latin1', at, lineEnd - 1).split(' ');
      const isMessage = kind === 'MSG' || kind === 'HMSG';
      const end = lineEnd + 1 + (isMessage ? Number(sizes.at(-1)) + 2 : 0);
      if (end > bytes.length) break;
      // After the third one without an answer, the server would close the connection.
      if (kind === 'PING') this.#socket.write('PONG\r\n');
      else if (isMessage && sid !== '1') events += 1;
      else if (isMessage) this.#answer(subject, bytes.toString('latin1', lineEnd + 1, end - 2));
      at = end;
    }
    this.#rest = bytes.subarray(at);
    if (events > 0) this.#onEvents(events);
  }

  #answer(name: string, answer: string): void {
    const request = this.#requests.get(name);
    this.#requests.delete(name);
    if (answer.startsWith('{') && !answer.includes('"error"')) request?.resolve(answer);
    else request?.reject(new Error(`NATS answered ${answer}`));
  }
}
