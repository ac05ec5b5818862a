import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { expect } from 'chai';
import { ThreadClient } from '../../../../src/doors/threads/client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { until } from '../../../support/until.ts';

describe('the client of a reader thread, after the main thread has closed', () => {
  let folder: string;
  let mainThread: Server;
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-tunnel-'));
    mainThread = createServer((tunnel) => tunnel.resume().end('last')).listen(join(folder, 'tunnels'));
    await once(mainThread, 'listening');
  });
  after(() => {
    mainThread.close();
    rmSync(folder, { recursive: true, force: true });
  });

  /** With a real connection, the operating system would take the last bytes or not, by chance. */
  const slowClient = async (idleTimeoutMs: number) => {
    const slow = new Duplex({ read() {}, write: (bytes, _, take) => slow.emit('offered', String(bytes), take) });
    const socket = Object.assign(slow, { setTimeout: () => slow }) as unknown as Socket;
    const place = { path: join(folder, 'tunnels'), protocol: 'http', thread: 0, client: 1 } as const;
    const client = new ThreadClient({ ...place, socket, idleTimeoutMs, respond: (bytes) => bytes });
    slow.push('request');
    const [response, take] = await once(slow, 'offered');
    expect(response).to.equal('last');
    client.hear({ client: 1, state: new Int32Array(new SharedArrayBuffer(16)) });
    return { slow, take };
  };

  it('gets its last response, although it reads late', async () => {
    const clock = new FakeClock();
    const realTimeout = setTimeout;
    Object.assign(globalThis, { setTimeout: (callback: () => void, ms: number) => void clock.after(ms, callback) });
    try {
      const { slow, take } = await slowClient(60_000);
      await until(() => slow.writableEnded);
      await clock.pass(50_000);
      expect(slow.destroyed).to.equal(false);
      take();
      await clock.pass(5_000);
      expect(slow.destroyed).to.equal(true);
    } finally {
      globalThis.setTimeout = realTimeout;
    }
  });

  it('is closed if it never reads, although it does not count as idle', async () => {
    const { slow } = await slowClient(50);
    await until(() => slow.destroyed);
    expect(slow.writableFinished, 'whether it took its response').to.equal(false);
  });
});
