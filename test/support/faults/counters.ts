import { connect, type Socket } from 'node:net';
import { errorTable } from '../../../src/runtime/errors.ts';
import type { Operation } from './history.ts';

export type CounterKind = 'incr' | 'peek';

/**
 * A peek runs at the owner like an increment, and sees its pending writes. It returns the count and writes nothing,
 * except a 0 if there is no counter yet.
 */
const commands = { incr: (key: string) => ['INCR', key], peek: (key: string) => ['SET', key, '0', 'NX', 'GET'] };
const wholeReply = /^(?:-(?<error>.*)|:(?<sum>\d+)|\$-1|\$\d+\r\n(?<found>\d+))\r\n$/;

/**
 * Sends commands for counters to the Redis ports of nodes, one at a time on each connection. It repeats none, as
 * libraries would.
 */
export class CounterClient {
  readonly #idle = new Map<number, Set<Socket>>();

  async send(port: number, kind: CounterKind, key: string): Promise<Pick<Operation, 'outcome' | 'value'>> {
    const idle = this.#idle.get(port) ?? new Set();
    this.#idle.set(port, idle);
    const [socket = open(port, idle)] = idle;
    idle.delete(socket);
    const reply = await exchange(socket, commands[kind](key));
    if (typeof reply === 'string') return { outcome: reply, value: undefined };
    idle.add(socket);
    const { error, sum, found = '0' } = reply;
    return error === undefined
      ? { outcome: 'ok', value: sum ?? found }
      : { outcome: outcomeOf(error), value: undefined };
  }

  close(): void {
    for (const idle of this.#idle.values()) for (const socket of idle) socket.destroy();
  }
}

function open(port: number, idle: Set<Socket>): Socket {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
  return socket.on('error', () => {}).on('close', () => idle.delete(socket));
}

function exchange(socket: Socket, words: string[]): Promise<Partial<Record<string, string>> | 'failed' | 'unknown'> {
  return new Promise((resolve) => {
    let text = '';
    const closed = () => {
      const isRefused = (socket.errored as NodeJS.ErrnoException | null)?.code === 'ECONNREFUSED';
      resolve(isRefused ? 'failed' : 'unknown');
    };
    const received = (chunk: string) => {
      text += chunk;
      const reply = wholeReply.exec(text)?.groups;
      if (reply === undefined) return;
      socket.off('data', received).off('close', closed);
      resolve(reply);
    };
    socket.on('data', received).on('close', closed);
    socket.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
  });
}

/** An error names its code, which means the same as over HTTP. */
export function outcomeOf(error: string): 'failed' | 'unknown' {
  const code = /^\w+ (\w+):/.exec(error)?.[1] as keyof typeof errorTable;
  const status: number | undefined = errorTable[code]?.status;
  if (status === 503) return 'failed';
  if (status === 504 || status === 500) return 'unknown';
  throw new Error(`a node answered ${error}`);
}
