import { once } from 'node:events';
import { connect } from 'node:net';
import { findPeer, PeerServer } from './peer-program.ts';

const patienceMs = 30_000;

export interface RedisPrograms {
  readonly server: string;
}

/** undefined where there is no Redis. */
export async function findRedis(): Promise<RedisPrograms | undefined> {
  const howToGet = 'apt-get install redis-server';
  const server = await findPeer({ name: 'Redis', file: 'redis-server', variable: 'REDIS_SERVER', howToGet });
  return server === undefined ? undefined : { server };
}

/** A Redis that keeps everything in memory and writes nothing to disk. */
export class Redis {
  readonly #server: PeerServer;

  private constructor(server: PeerServer) {
    this.#server = server;
  }

  static async start(programs: RedisPrograms): Promise<Redis> {
    const server = await PeerServer.start(
      programs.server,
      async ({ port, folder }) => [
        '--port',
        String(port),
        '--bind',
        '127.0.0.1',
        '--dir',
        folder,
        '--save',
        '',
        '--maxmemory',
        '0',
      ],
      (port) => ask(port, 'PING'),
    );
    return new Redis(server);
  }

  get port(): number {
    return this.#server.port;
  }

  stop(): Promise<void> {
    return this.#server.stop();
  }
}

/** The bytes of one answer, by a connection of its own. */
async function ask(port: number, command: string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port });
  const signal = AbortSignal.timeout(patienceMs);
  try {
    await once(socket, 'connect', { signal });
    socket.write(`${command}\r\n`);
    let answer = '';
    for (;;) {
      const [chunk] = (await once(socket, 'data', { signal })) as [Buffer];
      answer += chunk.toString('latin1');
      if (answer.startsWith('-')) throw new Error(`Redis answered ${answer}`);
      const lineEnd = answer.indexOf('\r\n') + 2;
      // A bulk string says how long it is; other answers are one line.
      const bytes = answer.startsWith('$') ? lineEnd + Number(answer.slice(1, lineEnd - 2)) + 2 : lineEnd;
      if (lineEnd >= 2 && answer.length >= bytes) return answer;
    }
  } finally {
    socket.destroy();
  }
}
