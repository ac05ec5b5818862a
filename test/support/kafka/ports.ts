import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/** Below the ports that Linux, macOS and Windows hand out themselves, and above those that `fetch` refuses. */
const firstPort = 11_000;
const endPort = 32_000;
const portsPerBlock = 50;
const blockAttempts = 1_000;

const ports = ownPorts();

/**
 * A port that is free, and that no other test gets while this process runs. Asking the system for one is not enough: it
 * may hand out the same one again before a server has started on it, or while that server restarts.
 */
export async function freePort(): Promise<number> {
  const { value } = await ports.next();
  if (value === undefined) throw new Error(`no port between ${firstPort} and ${endPort} is free`);
  return value;
}

/** A process owns a block of ports as long as it listens on the first one. */
async function* ownPorts(): AsyncGenerator<number, undefined> {
  for (let attempt = 0; attempt < blockAttempts; attempt += 1) {
    const first = firstPort + portsPerBlock * randomInt((endPort - firstPort) / portsPerBlock);
    const claim = await listenOn(first);
    if (claim === undefined) continue;
    claim.unref();
    for (let port = first + 1; port < first + portsPerBlock; port += 1) if (await isFree(port)) yield port;
  }
}

export async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port);
  if (server !== undefined) await once(server.close(), 'close');
  return server !== undefined;
}

/** Resolves once somebody listens on `127.0.0.1:port`. */
export async function waitUntilListening(address: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
    try {
      await once(socket, 'connect', { signal });
      return;
    } catch {
      await sleep(100);
    } finally {
      socket.destroy();
    }
  }
  signal.throwIfAborted();
}

/** undefined: the port is taken. */
function listenOn(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  return once(server, 'listening').then(
    () => server,
    () => undefined,
  );
}
