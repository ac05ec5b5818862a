import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { destroyOnHiddenReset } from '../../../src/doors/socket-reset.ts';

describe('the check for a hidden reset', () => {
  it('leaves the tunnel of a reader thread open when its client has finished sending', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bitacora-tunnel-'));
    const path = join(folder, 'tunnels');
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      destroyOnHiddenReset(socket);
      socket.resume().on('end', () => setImmediate(() => socket.end('response')));
    });
    try {
      await once(server.listen(path), 'listening');
      expect(await text(connect(path).end('request'))).to.equal('response');
    } finally {
      server.close();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
