import { fdatasyncSync, openSync, writevSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { taskOf, tell } from '../contender.ts';

/** A server that only counts lines, and gives every request the same answer. */
export interface BareTask {
  readonly linesPerRequest: number;
  /** One character for each byte. */
  readonly answer: string;
  /** The requests of each turn are appended to this file, which is synced before they are answered. */
  readonly logPath?: string;
}

const { linesPerRequest, answer, logPath } = taskOf<BareTask>();
const newline = 10;
const log = logPath === undefined ? undefined : openSync(logPath, 'a');
/** By the number of requests. */
const answers: Buffer[] = [];
let unsynced: { readonly socket: Socket; readonly chunk: Buffer; readonly count: number }[] = [];

function respond(socket: Socket, count: number): void {
  answers[count] ??= Buffer.from(answer.repeat(count), 'latin1');
  if (count > 0) socket.write(answers[count]);
}

function sync(): void {
  writevSync(
    log!,
    unsynced.map(({ chunk }) => chunk),
  );
  fdatasyncSync(log!);
  for (const { socket, count } of unsynced) respond(socket, count);
  unsynced = [];
}

const server = createServer({ noDelay: true }, (socket) => {
  let lines = 0;
  let isFirst = true;
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk: Buffer) => {
    // redis-benchmark first asks for two settings, and goes on without them.
    if (isFirst && chunk.includes('CONFIG')) return void socket.end('-ERR\r\n-ERR\r\n');
    isFirst = false;
    for (let at = 0; at < chunk.length; at += 1) if (chunk[at] === newline) lines += 1;
    const count = Math.floor(lines / linesPerRequest);
    lines %= linesPerRequest;
    if (log === undefined) respond(socket, count);
    else if (unsynced.push({ socket, chunk, count }) === 1) setImmediate(sync);
  });
});
server.listen(0, '127.0.0.1', () => tell({ port: (server.address() as AddressInfo).port }));
