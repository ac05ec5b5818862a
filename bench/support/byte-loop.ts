// A client for any protocol over TCP. It sends prepared bytes and only finds the end of each response, so that it costs
// less than the server, and no driver is measured.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Load } from '../stage.ts';

export interface Server {
  readonly port: number;
  /** Each connection begins with these bytes. `isAnswered` gets all that has arrived, decoded as Latin-1. */
  readonly greeting?: { readonly bytes: Buffer; isAnswered(received: string): boolean };
  /** Returns the end of the response at `start`, or -1 if it goes on after `end`. Throws if it reports an error. */
  answerEnd(bytes: Buffer, start: number, end: number): number;
}

const headEndMark = Buffer.from('\r\n\r\n');
const lengthMark = Buffer.from('\r\nContent-Length: ');
const firstOfSuccess = '2'.charCodeAt(0);
const statusAt = 'HTTP/1.1 '.length;
const patienceMs = 120_000;
const inputBytes = 256 * 1024;

/** Each response must have a status of 2xx, and a `Content-Length` in the spelling of Node.js. */
export function httpServer(port: number): Server {
  return {
    port,
    answerEnd(bytes, start, end) {
      const headEnd = bytes.indexOf(headEndMark, start) + headEndMark.length;
      if (headEnd < headEndMark.length || headEnd > end) return -1;
      const lengthAt = bytes.indexOf(lengthMark, start);
      if (bytes[start + statusAt] !== firstOfSuccess || lengthAt < 0 || lengthAt > headEnd) {
        throw new Error(`unexpected response: ${bytes.toString('latin1', start, end)}`);
      }
      let length = 0;
      for (let at = lengthAt + lengthMark.length; bytes[at]! >= 48; at += 1) length = length * 10 + bytes[at]! - 48;
      return headEnd + length > end ? -1 : headEnd + length;
    },
  };
}

export function httpGet(path: string, token?: string): Buffer {
  const authorization = token === undefined ? '' : `Authorization: Bearer ${token}\r\n`;
  return Buffer.from(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${authorization}\r\n`);
}

/** Returns a load that keeps `inFlight` requests under way on each connection. Each repeats its share of `requests`. */
export function byteLoop(server: Server, requests: readonly Buffer[], connections: number, inFlight = 1): Load {
  const shares = Array.from({ length: connections }, (_, i) => requests.filter((_, at) => at % connections === i));
  return async (durationMs, report = {}) => {
    const sockets: Socket[] = [];
    try {
      for (let i = 0; i < connections; i += 1) sockets.push(await greeted(server));
      const endMs = performance.now() + durationMs;
      const counts = await Promise.all(sockets.map((socket, i) => drive(server, socket, shares[i]!, inFlight, endMs)));
      report.requests = counts.reduce((sum, count) => sum + count);
      return (1_000 * report.requests) / (performance.now() - endMs + durationMs);
    } finally {
      for (const socket of sockets) socket.destroy();
    }
  };
}

/** Sends one request on a new connection, and returns the response with a character for each byte. */
export async function answerTo(server: Server, request: Buffer): Promise<string> {
  let answer = '';
  const answerEnd: Server['answerEnd'] = (bytes, start, end) => {
    answer = bytes.toString('latin1', start, end);
    return server.answerEnd(bytes, start, end);
  };
  await byteLoop({ ...server, answerEnd }, [request], 1)(0);
  return answer;
}

/** Replaces each answered request by a new one until `endMs`. Returns the number of responses once all have come. */
function drive(server: Server, socket: Socket, requests: readonly Buffer[], inFlight: number, endMs: number) {
  return new Promise<number>((resolve, reject) => {
    const input = Buffer.allocUnsafe(inputBytes);
    let filled = 0;
    let sent = 0;
    let answered = 0;
    const send = (): void => {
      const several: Buffer[] = [];
      for (; sent - answered < inFlight; sent += 1) several.push(requests[sent % requests.length]!);
      if (several.length > 0) socket.write(several.length === 1 ? several[0]! : Buffer.concat(several));
    };
    const take = (chunk: Buffer): void => {
      if (filled + chunk.length > inputBytes) throw new Error('a response is too long');
      filled += chunk.copy(input, filled);
      let at = 0;
      while (at < filled) {
        const end = server.answerEnd(input, at, filled);
        if (end < 0) break;
        at = end;
        answered += 1;
      }
      input.copyWithin(0, at, filled);
      filled -= at;
      if (performance.now() < endMs) send();
      else if (answered === sent) resolve(answered);
    };
    socket.on('data', (chunk: Buffer) => {
      try {
        take(chunk);
      } catch (error) {
        reject(error);
      }
    });
    socket.on('error', reject);
    socket.once('end', () => reject(new Error('the server has closed a connection')));
    const late = setTimeout(() => reject(new Error('responses are missing')), endMs - performance.now() + patienceMs);
    socket.once('close', () => clearTimeout(late));
    send();
  });
}

async function greeted({ port, greeting }: Server): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const signal = AbortSignal.timeout(patienceMs);
  await once(socket, 'connect', { signal });
  if (greeting === undefined) return socket;
  socket.write(greeting.bytes);
  let received = '';
  while (!greeting.isAnswered(received)) {
    const [chunk] = (await once(socket, 'data', { signal })) as [Buffer];
    received += chunk.toString('latin1');
  }
  return socket;
}
