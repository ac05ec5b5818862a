import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { ClientProtocol, framed, ownJson } from '../../test/support/avro/avro-bytes.ts';
import { AvroSocket } from '../../test/support/avro/avro-socket.ts';

export type Command = readonly (string | Buffer)[];

export interface Ports {
  readonly http: number;
  readonly avro: number;
  readonly redis: number;
}

const host = '127.0.0.1';
const protocol = new ClientProtocol(ownJson('database.avpr'));

/**
 * Sends requests to the three ports of a node. A method rejects with the node's error if the node refuses the request.
 */
export class Clients {
  readonly ports: Ports;

  constructor(ports: Ports) {
    this.ports = ports;
  }

  /** Returns the first bytes of the response. */
  async http(
    method: string,
    path: string,
    body?: string | Buffer,
    headers: Record<string, string> = {},
  ): Promise<string> {
    const response = await this.#open(method, path, body, headers);
    let start = '';
    for await (const chunk of response) start ||= (chunk as Buffer).toString('utf8', 0, 1_000);
    if (response.statusCode !== 200) {
      throw new Error(/"code":"(\w+)"/.exec(start)?.[1] ?? String(response.statusCode), { cause: start });
    }
    return start;
  }

  /** Stores the bytes as they are. */
  async store(key: string, value: string | Buffer): Promise<void> {
    await this.http('PUT', `/rpc?key=${key}`, value, { 'Content-Type': 'application/octet-stream' });
  }

  /** Opens a watch, and returns a function that reads until a text comes. */
  async watch(query: string, headers: Record<string, string> = {}): Promise<(text: string) => Promise<void>> {
    const response = await this.#open('GET', `/rpc/watch?${query}`, undefined, headers);
    if (response.statusCode !== 200) throw new Error(String(response.statusCode));
    return async (text) => {
      let tail = '';
      for await (const chunk of response) {
        tail = tail.slice(-text.length) + (chunk as Buffer).toString('latin1');
        if (tail.includes(text)) return;
      }
      throw new Error('the watch ended');
    };
  }

  /** Sends the same call `times` times at once. */
  async avro(name: string, parameters: object, times = 1): Promise<void> {
    const socket = await AvroSocket.open({ port: this.ports.avro });
    try {
      socket.ask(0, protocol.opening(), Buffer.from([0, 0]));
      await socket.answer();
      const call = protocol.call(name, parameters);
      socket.send(...Array.from({ length: times }, (_, i) => framed(i + 1, call)));
      for (let i = 0; i < times; i += 1) {
        const { body } = await socket.answer();
        if (body[1] !== 0) throw new Error(/[a-z_]{5,}/.exec(body.toString('latin1', 0, 100))?.[0]);
      }
    } finally {
      socket.destroy();
    }
  }

  /** Sends all commands at once. */
  async redis(commands: readonly Command[]): Promise<void> {
    const last = 'the last reply';
    const parts = [...commands, ['ECHO', last]].flatMap((words) => [
      `*${words.length}\r\n`,
      ...words.map((word) => `$${word.length}\r\n${word.toString('latin1')}\r\n`),
    ]);
    const replies = await this.exchange(this.ports.redis, parts.join(''), last);
    const error = /^-([A-Z].{0,50})/m.exec(replies);
    if (error !== null) throw new Error(error[1]);
  }

  /** Sends text with one byte for each character, and returns the first MiB of what comes before `end`. */
  async exchange(port: number, text: string, end: string): Promise<string> {
    const socket = connect({ host, port });
    socket.write(text, 'latin1');
    let start = '';
    let tail = '';
    for await (const chunk of socket) {
      const part = (chunk as Buffer).toString('latin1');
      if (start.length < 2 ** 20) start += part;
      tail = tail.slice(-end.length) + part;
      if (tail.includes(end)) return start;
    }
    throw new Error(`closed after ${JSON.stringify(start.slice(0, 50))}`);
  }

  async #open(
    method: string,
    path: string,
    body: string | Buffer | undefined,
    headers: Record<string, string>,
  ): Promise<IncomingMessage> {
    const sent = request({ host, port: this.ports.http, method, path, headers, agent: false, maxHeaderSize: 2 ** 20 });
    // The node may close the connection after its response.
    sent.on('error', () => {}).end(body);
    return ((await once(sent, 'response')) as [IncomingMessage])[0];
  }
}
