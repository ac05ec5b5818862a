import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { MessageFields, message } from '../../../src/doors/postgres/messages.ts';
import { until } from '../until.ts';

const int16 = (value: number): Buffer => Buffer.of(value >> 8, value);
const counted = (items: readonly (number | Buffer)[]) => [int16(items.length), ...items];

interface Binding {
  readonly portal?: string;
  readonly statement?: string;
  /** Bytes are sent in binary form. */
  readonly values?: readonly (string | Buffer | null)[];
  readonly formats?: readonly number[];
}

/** Makes the messages that a client sends. */
export const wire = {
  start: (parameters: Record<string, string>, version = 3 << 16) =>
    wire.request(version, ...Object.entries(parameters).flat(), ''),
  request: (code: number, ...fields: (string | Buffer)[]) => message('?', code, ...fields).subarray(1),
  password: (text: string) => message('p', text),
  query: (text: string) => message('Q', text),
  parse: (text: string, name = '', types: readonly number[] = []) => message('P', name, text, ...counted(types)),
  bind({ portal = '', statement = '', values = [], formats = [] }: Binding = {}): Buffer {
    const forms = counted(values.map((value) => int16(Number(Buffer.isBuffer(value)))));
    const cells = values.flatMap((value) => (value === null ? [-1] : [Buffer.byteLength(value), Buffer.from(value)]));
    return message('B', portal, statement, ...forms, int16(values.length), ...cells, ...counted(formats.map(int16)));
  },
  describe: (target: 'S' | 'P', name = '') => message('D', target + name),
  execute: (portal = '', count = 0) => message('E', portal, count),
  close: (target: 'S' | 'P', name = '') => message('C', target + name),
  flush: message('H'),
  sync: message('S'),
};

export const requests = { cancel: 80_877_102, tls: 80_877_103, gss: 80_877_104 };

/** Speaks PostgreSQL's protocol message by message, and shows each response as a line such as `C SELECT 1`. */
export class WireClient {
  socket: Socket;
  /** Names the connection in a request to cancel. */
  key: Buffer = Buffer.alloc(0);
  /** Holds the fields of the last error or notice, by their letters. */
  fault: Record<string, string> = {};
  readonly #port: number;
  #unread = Buffer.alloc(0);

  constructor(port: number) {
    this.#port = port;
    this.socket = this.#listen(connect(port, '127.0.0.1'));
  }

  static async start(port: number, parameters: Record<string, string> = {}): Promise<WireClient> {
    const client = new WireClient(port);
    await client.ask(wire.start({ user: 'postgres', ...parameters }));
    return client;
  }

  /** Returns the letter with which the server answers. */
  async request(code: number): Promise<string> {
    this.socket.write(wire.request(code));
    await this.#until(() => this.#unread.length > 0);
    return this.#take(1).toString();
  }

  async secure(options: ConnectionOptions): Promise<void> {
    this.socket = this.#listen(connectTls({ ...options, socket: this.socket, host: '127.0.0.1' }));
    await once(this.socket, 'secureConnect');
  }

  /** Returns the responses up to ReadyForQuery, a request for a password, or the end of the connection. */
  async ask(...messages: Buffer[]): Promise<string[]> {
    this.socket.write(Buffer.concat(messages));
    return this.read(/^(Z|R 3)/);
  }

  query(text: string): Promise<string[]> {
    return this.ask(wire.query(text));
  }

  async read(last: RegExp): Promise<string[]> {
    const lines: string[] = [];
    const hasMessage = (): boolean => this.#unread.length >= 5 && this.#unread.length > this.#unread.readInt32BE(1);
    while (!last.test(lines.at(-1) ?? '')) {
      await this.#until(hasMessage);
      if (!hasMessage()) return [...lines, 'closed'];
      const bytes = this.#take(1 + this.#unread.readInt32BE(1));
      const kind = bytes.toString('latin1', 0, 1);
      lines.push([kind, ...this.#wordsOf(kind, bytes.subarray(5))].join(' '));
    }
    return lines;
  }

  /** Resolves when the server has handled the request. */
  async cancel(key = this.key): Promise<void> {
    await new WireClient(this.#port).ask(wire.request(requests.cancel, key));
  }

  #wordsOf(kind: string, body: Buffer): unknown[] {
    const fields = new MessageFields(body);
    if (kind === 'K') this.key = body;
    if (kind === 'H' || kind === 'd') return [JSON.stringify(body.toString('latin1'))];
    if (kind === 'R') return [fields.int32()];
    if (kind === 't') return fields.list(() => fields.int32());
    if (kind === 'v') return [fields.int32(), ...Array.from({ length: fields.int32() }, () => fields.text())];
    if (kind === 'D') {
      return fields.list(() => {
        const length = fields.int32();
        const cell = length < 0 ? Buffer.from('NULL') : fields.bytes(length);
        return cell.some((byte) => byte < 32) ? `0x${cell.toString('hex')}` : cell.toString();
      });
    }
    if (kind === 'T') {
      return fields.list(() => {
        const name = fields.text();
        const rest = fields.bytes(18);
        return `${name}:${rest.readInt32BE(6)}${rest[17] === 1 ? ':binary' : ''}`;
      });
    }
    const texts = body.toString().split('\0');
    if (kind !== 'E' && kind !== 'N') return 'CSZ'.includes(kind) ? texts.filter((text) => text !== '') : [];
    this.fault = Object.fromEntries(texts.map((text) => [text[0], text.slice(1)]));
    return [this.fault.S, this.fault.C, ...(this.fault.P === undefined ? [] : [`at ${this.fault.P}`])];
  }

  async #until(isThere: () => boolean): Promise<void> {
    if (!isThere()) await until(() => isThere() || this.socket.closed, { what: 'a response' });
  }

  #take(count: number): Buffer {
    const bytes = this.#unread.subarray(0, count);
    this.#unread = this.#unread.subarray(count);
    return bytes;
  }

  #listen(socket: Socket): Socket {
    socket.on('data', (chunk: Buffer) => {
      this.#unread = Buffer.concat([this.#unread, chunk]);
    });
    return socket.on('error', () => socket.destroy());
  }
}
