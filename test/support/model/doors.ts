import { Agent, type ClientRequest, get } from 'node:http';
import { createInterface } from 'node:readline';
import { Redis } from 'ioredis';
import { type Client, connect } from '../../../src/client/client.ts';
import { getOrAdd } from '../../../src/runtime/maps.ts';
import { type Answer, ask, encodeBytes } from '../clients/http-client.ts';
import { WireClient, wire } from '../postgres-clients/wire-client.ts';
import { until } from '../until.ts';
import { noteProgress } from './stalls.ts';

export interface Ports {
  readonly http: number;
  readonly avro: number;
  readonly redis: number;
  readonly sql?: number;
}

export type Query = Readonly<Record<string, string | number | boolean | Buffer | undefined>>;

export interface Request {
  readonly query?: Query;
  /** A `Buffer` is sent as bytes, and another object as JSON. */
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
}

/** An event of a watch. A refusal is the event `error` with its `status`. */
export type WatchEvent = Readonly<Record<string, unknown>> & { readonly event: string; readonly key?: string };

function targetOf(path: string, query: Query = {}): string {
  const encoded = (value: Query[string]) => (Buffer.isBuffer(value) ? encodeBytes(value) : encodeURIComponent(value!));
  const parts = Object.entries(query).flatMap(([name, v]) => (v === undefined ? [] : `${name}=${encoded(v)}`));
  return parts.length === 0 ? path : `${path}?${parts.join('&')}`;
}

/** The ports of one node, as a client with one token uses them. */
export class Doors {
  readonly ports: Ports;
  readonly token: string | undefined;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #login: Readonly<Record<string, string>>;
  readonly #watches = new Set<ClientRequest>();
  readonly #avro = new Map<string | undefined, Promise<Client>>();
  #redis: Redis | undefined;

  constructor(ports: Ports, token: string | undefined) {
    this.ports = ports;
    this.token = token;
    this.#login = token === undefined ? {} : { Authorization: `Bearer ${token}` };
  }

  /** Repeats a request that gets 503, which means that nothing has happened. */
  http(method: string, path: string, { query, body, headers }: Request = {}): Promise<Answer> {
    const target = targetOf(path, query);
    const isRaw = Buffer.isBuffer(body);
    const type = body && { 'Content-Type': isRaw ? 'application/octet-stream' : 'application/json' };
    const parts = {
      agent: this.#agent,
      headers: { ...this.#login, ...type, ...headers },
      ...(body && { body: isRaw ? body : JSON.stringify(body) }),
    };
    let last: Answer;
    return until(
      async () => {
        last = await ask({ port: this.ports.http }, method, target, parts);
        noteProgress();
        return last.status !== 503 && last;
      },
      { what: () => `${method} ${target} to get more than ${last.text}` },
    );
  }

  /** Returns the JSON of a response that must have the status 200. */
  async ok<T>(method: string, path: string, request: Request = {}): Promise<T> {
    const { status, text } = await this.http(method, path, request);
    if (status !== 200) throw new Error(`${method} ${path} got ${status}: ${text}`);
    return JSON.parse(text);
  }

  /** Passes on each event, until the stream or these doors close. */
  watch(query: Query, onEvent: (event: WatchEvent) => void): void {
    const options = { host: '127.0.0.1', port: this.ports.http, path: targetOf('/rpc/watch', query) };
    const request = get({ ...options, agent: false, headers: this.#login }, (response) => {
      const asError = response.statusCode === 200 ? {} : { event: 'error' };
      createInterface({ input: response })
        .on('line', (line) => onEvent({ ...JSON.parse(line), ...asError }))
        .on('error', () => {});
    });
    // Closing the doors resets the connection.
    this.#watches.add(request.on('error', () => {}));
  }

  avro(table?: string): Promise<Client> {
    const { ports, token } = this;
    const options = { timeoutMs: 30_000, ...(token && { token }), ...(table && { table }) };
    return getOrAdd(this.#avro, table, () => connect({ nodes: [`127.0.0.1:${ports.avro}`], ...options }));
  }

  /** Sends a text to the SQL port, on a connection of its own. Returns the responses, and the last error or notice. */
  async sql(text: string): Promise<string[]> {
    const client = await WireClient.start(this.ports.sql!);
    try {
      if (this.token !== undefined) await client.ask(wire.password(this.token));
      return [...(await client.query(text)), JSON.stringify(client.fault)];
    } finally {
      client.socket.destroy();
    }
  }

  get redis(): Redis {
    const { ports, token } = this;
    const options = { enableReadyCheck: false, retryStrategy: () => null, ...(token && { password: token }) };
    this.#redis ??= new Redis(ports.redis, '127.0.0.1', options).on('error', () => {});
    return this.#redis;
  }

  async close(): Promise<void> {
    for (const watch of this.#watches) watch.destroy();
    this.#agent.destroy();
    this.#redis?.disconnect();
    await Promise.allSettled([...this.#avro.values()].map(async (client) => (await client).close()));
  }
}
