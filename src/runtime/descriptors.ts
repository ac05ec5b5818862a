import { readFileSync } from 'node:fs';
import type { Server, Socket } from 'node:net';

/** One in four descriptors is reserved for files. */
const filesShare = 4;
/**
 * The fewest descriptors that are reserved for files. Node.js opens about 20 by itself, and an idle broker as many
 * again.
 */
const filesLeast = 64;

/**
 * Returns `connectionsMax`, lowered if needed to leave enough descriptors for files. Rejecting a client is better than
 * a broker that cannot open its log files. `limit` is the process's limit on descriptors, or undefined if it is
 * unknown.
 */
export function connectionsWithin(limit: number | undefined, connectionsMax: number): number {
  if (limit === undefined) return connectionsMax;
  return Math.max(1, Math.min(connectionsMax, limit - filesWithin(limit)));
}

/**
 * The shares of the process's descriptors that the connections of a node and of its embedded broker get. The rest is
 * for files, so that clients cannot keep the broker from writing.
 */
const shares = { node: 5 / 8, broker: 1 / 8 } as const;
/** The open connections of all servers of this thread. The embedded broker has a thread of its own. */
const connections = new Set<Socket>();

function shareOf(part: keyof typeof shares): number {
  return Math.max(1, Math.floor((descriptorLimit() ?? Number.POSITIVE_INFINITY) * shares[part]));
}

/** Returns how many connections the embedded broker of a node accepts. */
export function brokerConnectionsMax(): number {
  return shareOf('broker');
}

/**
 * Returns the size of each connection pool to a peer: from 6 to 32, depending on the process's limit on file
 * descriptors. A low limit needs small pools, because these connections are not counted like those of clients, and so
 * take descriptors that the process needs for its files. A peer has five busy pools, one for each kind of request. At
 * the minimum size, they take 30 descriptors together.
 */
export function peerConnectionsMax(): number {
  return Math.min(32, Math.max(6, Math.floor((descriptorLimit() ?? Number.POSITIVE_INFINITY) / 256)));
}

/**
 * Makes the server drop new connections when too many are open. The connections of all servers in this thread count
 * together. They may use the fraction `part` of the file descriptors that are set aside for the node's connections.
 */
export function limitConnections(server: Server, part = 1): void {
  const connectionsMax = Math.floor(shareOf('node') * part);
  server.prependListener('connection', (socket: Socket) => {
    if (connections.size >= connectionsMax) return void socket.destroy();
    connections.add(socket);
    socket.once('close', () => connections.delete(socket));
  });
}

/** Returns how many of `limit` descriptors are reserved for files. */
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
