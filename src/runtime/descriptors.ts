import { readFileSync } from 'node:fs';
import type { Server, Socket } from 'node:net';

/** One in four descriptors is reserved for files. */
const filesShare = 4;
/** Node.js opens about 20 by itself, and an idle broker as many again. */
const filesLeast = 64;

/**
 * Leaves enough descriptors for files: a log that cannot open its files is worse than a rejected client. `limit` is
 * undefined if unknown.
 */
export function connectionsWithin(limit: number | undefined, connectionsMax: number): number {
  if (limit === undefined) return connectionsMax;
  return Math.max(1, Math.min(connectionsMax, limit - filesWithin(limit)));
}

/**
 * How a node and its embedded broker share what the process may open. The rest is for files, or clients that connect would keep the
 * broker from writing.
 */
const shares = { node: 5 / 8, broker: 1 / 8 } as const;
/** Of all servers of this thread; the embedded broker has a thread of its own. */
const connections = new Set<Socket>();

function shareOf(part: keyof typeof shares): number {
  return Math.max(1, Math.floor((descriptorLimit() ?? Number.POSITIVE_INFINITY) * shares[part]));
}

/** Connections that the embedded broker of a node accepts. */
export function brokerConnectionsMax(): number {
  return shareOf('broker');
}

/**
 * Returns how many connections to one other node each kind of request may have. Five kinds use many, and their descriptors come out of
 * those for files, so a low limit leaves the five kinds 30 connections together.
 */
export function peerConnectionsMax(): number {
  return Math.min(32, Math.max(6, Math.floor((descriptorLimit() ?? Number.POSITIVE_INFINITY) / 256)));
}

/** Ends new connections to the server while all servers of this thread together have `part` of what the node may have. */
export function limitConnections(server: Server, part = 1): void {
  const connectionsMax = Math.floor(shareOf('node') * part);
  server.prependListener('connection', (socket: Socket) => {
    if (connections.size >= connectionsMax) return void socket.destroy();
    connections.add(socket);
    socket.once('close', () => connections.delete(socket));
  });
}

/** Descriptors for files. */
export function filesWithin(limit: number | undefined): number {
  return limit === undefined ? filesLeast : Math.max(Math.ceil(limit / filesShare), filesLeast);
}

/** How many files and sockets this process may open. Known on Linux only. */
export function descriptorLimit(): number | undefined {
  try {
    const [, soft] = /^Max open files +(\d+) /m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
    return soft === undefined ? undefined : Number(soft);
  } catch {
    return undefined;
  }
}
