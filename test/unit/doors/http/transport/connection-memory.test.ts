import { once } from 'node:events';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { ConnectionMemory } from '../../../../../src/doors/http/transport/connection-memory.ts';
import { chunkOf } from '../../../../../src/doors/http/transport/streams.ts';
import { stalledMs, WorkingMemory } from '../../../../../src/runtime/working-memory.ts';
import { HeavyUser, type Request } from '../../../../support/clients/heavy-user.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { FakeClock } from '../../../../support/fakes/fake-clock.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { wantRoom } from '../../../../support/rigs/full-account.ts';
import { silentLogger } from '../../../../support/rigs/kafka-log.ts';
import { idle, until } from '../../../../support/until.ts';

describe('the memory of HTTP connections', () => {
  it('counts a shared chunk once, until its last socket has sent it or has closed', async () => {
    const account = new WorkingMemory();
    const memory = new ConnectionMemory(account, silentLogger);
    const chunk = chunkOf('x'.repeat(500_000));
    const [reader, leaver] = [new PassThrough(), new PassThrough()] as unknown as [Socket, Socket];
    for (const socket of [reader, leaver]) {
      socket.write(chunk.framed);
      memory.countChunk({ socket }, 'ana', chunk);
    }
    expect(account.bytesOf('connections')).to.equal(chunk.framed.length);
    await once(reader.resume(), 'drain');
    expect(account.bytesOf('connections')).to.equal(chunk.framed.length);
    await once(leaver.destroy(), 'close');
    expect(account.bytesOf('connections')).to.equal(0);
  });

  describe('at a node', () => {
    /** The operating system takes a few megabytes of a response that nobody reads. */
    const body = JSON.stringify({ text: 'x'.repeat(12_000_000) });
    const clock = new FakeClock();
    const account = new WorkingMemory(30_000_000, clock);
    const heldBytes = (): number => account.bytesOf('connections');
    let node: TestNode;
    let user: HeavyUser;

    before(async () => {
      node = await startReadyNode({ valueBytesMax: body.length, workingMemory: account });
      user = new HeavyUser(node.port, 'none');
      expect((await ask(node, 'PUT', '/rpc?key=k', { body })).status).to.equal(200);
      await until(() => node.table.store.isOrdered);
    });
    afterEach(async () => {
      user.leave();
      await until(() => heldBytes() + account.bytesOf('live') === 0);
    });
    after(() => node.stop());

    const requests: readonly Request[] = [
      ['GET /rpc?key=k'],
      ['POST /rpc/query', {}],
      ['POST /rpc/batch', { keys: ['k'] }],
      ['GET /rpc/scan'],
      ['GET /rpc/watch?initial=true'],
      ['POST /rpc/live', { queries: { all: {} } }],
    ];
    for (const request of requests) {
      it(`counts an unread response to ${request[0]}, or closes its connection`, async () => {
        node.complaints.length = 0;
        await user.pause(request);
        await until(() => heldBytes() > body.length || node.complaints.join().includes('working memory is full'));
      });
    }

    it('counts nothing for a connection that has read its response', async () => {
      await (await fetch(`http://127.0.0.1:${node.port}/rpc?key=k`)).arrayBuffer();
      await until(() => heldBytes() === 0, { timeoutMs: 3_000 });
    });

    it('closes as many unfinished uploads as do not fit', async () => {
      node.complaints.length = 0;
      // The timer stands still after which an upload counts only with the bytes that have arrived.
      const schedule = node.clock.after.bind(node.clock);
      node.clock.after = (delayMs, callback) => (delayMs === stalledMs ? () => {} : schedule(delayMs, callback));
      for (let count = 0; count < 3; count += 1) await user.leaveUnfinished(['PUT /rpc?key=other', body]);
      await until(() => heldBytes() === 3 * body.length);
      await idle();
      wantRoom(account);
      await clock.pass(2 * stalledMs);
      expect(heldBytes()).to.equal(2 * body.length);
      expect(node.complaints).to.have.length(1);
    });
  });
});
