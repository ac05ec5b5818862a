import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Client } from '../../../../src/server/threads/client.ts';

describe('the client of a reader thread', () => {
  it('gets its last response, although it reads long after the main thread has closed', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-tunnel-'));
    const path = join(folder, 'tunnels');
    const mainThread = createServer((tunnel) => tunnel.resume().end('last')).listen(path);
    await once(mainThread, 'listening');
    // With a real connection, the operating system would take the last bytes or not, by chance.
    const slow = new Duplex({ read() {}, write: (bytes, _, taken) => slow.emit('offered', String(bytes), taken) });
    const socket = Object.assign(slow, { setTimeout() {} }) as unknown as Socket;
    try {
      const place = { path, protocol: 'http', thread: 0, client: 1 } as const;
      new Client({ ...place, socket, idleTimeoutMs: 60_000, respond: (bytes) => bytes });
      slow.push('request');
      const [response, take] = await once(slow, 'offered');
      expect(response).to.equal('last');
      await sleep(1_200);
      expect(slow.destroyed).to.equal(false);
      take();
      await once(slow, 'close');
    } finally {
      mainThread.close();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
