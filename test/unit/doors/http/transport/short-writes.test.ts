import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { lingerMs } from '../../../../../src/doors/socket-linger.ts';
import { WorkingMemory } from '../../../../../src/runtime/working-memory.ts';
import type { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { longWayCount } from '../../../../support/judges/short-way.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { slowReader } from '../../../../support/rigs/full-account.ts';
import { type ConnectedNode, transports, useTransport } from '../../../../support/rigs/http-transports.ts';
import { idle, until } from '../../../../support/until.ts';

const fields = `Host: x\r\nAuthorization: ${basic('ana').Authorization}\r\n`;
const head = `PUT /rpc?key=k HTTP/1.1\r\n${fields}Content-Length: 2\r\n\r\n`;
const get = `GET /rpc?key=k HTTP/1.1\r\n${fields}\r\n`;

async function send(socket: HttpSocket, ...pieces: string[]): Promise<void> {
  for (const piece of pieces) {
    socket.send(piece);
    await idle();
  }
}

/** Starts a write on the short way, and returns the function that lets it finish. */
async function startWrite({ node, socket }: ConnectedNode): Promise<() => void> {
  const before = longWayCount(await node.metrics.text());
  const finish = await new Promise<() => void>((started) => {
    node.log.appendInstead = (record) => {
      node.log.appendInstead = undefined;
      return new Promise((resolve) => started(() => resolve(node.log.append(record))));
    };
    socket.send(`${head}ab`);
  });
  expect(longWayCount(await node.metrics.text())).to.equal(before);
  return finish;
}

async function statusesUntilClose(socket: HttpSocket): Promise<number[]> {
  await socket.closed();
  return [...socket.rest.toString().matchAll(/HTTP\/1\.1 (\d{3}) /g)].map(([, status]) => Number(status));
}

/** Resolves when the node has closed all connections. The clock stands still, so that the node never gives up. */
function drained(node: TestNode): Promise<void> {
  const nowMs = node.clock.monotonicMs();
  node.clock.monotonicMs = () => nowMs;
  return node.http.drain();
}

for (const transport of transports) {
  describe(`a write on the short way, over ${transport.name}`, () => {
    const start = useTransport(transport);

    const followers = [
      ['nothing', [], [200]],
      ['further requests', [get, head, 'cd', get + get], [200, 200, 200, 200, 200]],
      ['a malformed request', ['nonsense\r\n\r\n'], [200, 400]],
      ['a write and a malformed request', [`${head}cdnonsense\r\n\r\n`], [200, 200, 400]],
      ['a part of a body', [head, 'c'], [200, 400]],
      ['only a head with Upgrade', [head.replace('Host', 'Connection: Upgrade\r\nUpgrade: h2c\r\nHost')], [200, 400]],
    ] as const;
    for (const [what, pieces, statuses] of followers) {
      it(`gets its response if the client sends ${what} and ends`, async () => {
        const rig = await start();
        const finish = await startWrite(rig);
        await send(rig.socket, ...pieces);
        rig.socket.end();
        await idle();
        finish();
        expect(await statusesUntilClose(rig.socket)).to.deep.equal(statuses);
      });
    }

    const lastRequests = [
      ['closes the connection', `${head.replace('Host', 'Connection: close\r\nHost')}ab`, [200]],
      ['comes before a malformed request', `${head}abnonsense\r\n\r\n`, [200, 400]],
      ['is too large', head.replace('Length: 2', 'Length: 99000000'), [413]],
    ] as const;
    for (const [what, request, statuses] of lastRequests) {
      it(`gets its response if it ${what}, and the client sends on before it reads`, async () => {
        const { socket, stream } = await start();
        stream.pause();
        await send(socket, request, get, get);
        await new Promise((sent) => stream.write(Buffer.alloc(8 << 20), sent));
        stream.resume();
        expect(await statusesUntilClose(socket)).to.deep.equal(statuses);
        expect(socket.failure).to.equal(undefined);
      });
    }

    it('gets its response if the client sends on for longer than a silent connection lingers', async () => {
      const { socket, stream } = await start();
      stream.pause();
      await send(socket, lastRequests[1][1]);
      for (let sentMs = 0; sentMs < 1.3 * lingerMs; sentMs += 50) {
        socket.send('more');
        await sleep(50);
      }
      stream.resume();
      expect([await statusesUntilClose(socket), socket.failure]).to.deep.equal([[200, 400], undefined]);
    });

    it('keeps its last response during a shutdown, if the client sends on before it reads', async () => {
      const { node, socket, stream } = await start();
      stream.pause();
      await send(socket, lastRequests[0][1], get);
      await until(() => node.log.keys.length === 1);
      const draining = drained(node);
      await new Promise((sent) => stream.write(Buffer.alloc(8 << 20), sent));
      stream.resume();
      expect(await statusesUntilClose(socket)).to.deep.equal([200]);
      expect(socket.failure).to.equal(undefined);
      await draining;
    });

    for (const waiting of [0, 2]) {
      it(`finishes during a shutdown, with ${waiting} requests behind it`, async () => {
        const rig = await start();
        await send(rig.socket, 'GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n');
        await rig.socket.answer();
        const finish = await startWrite(rig);
        await send(rig.socket, ...Array(waiting).fill(get));
        const draining = drained(rig.node);
        await idle();
        finish();
        expect(await statusesUntilClose(rig.socket)).to.deep.equal(Array(1 + waiting).fill(200));
        await draining;
      });
    }

    it('gets its body during a shutdown', async () => {
      const { node, socket } = await start();
      await send(socket, get, head);
      const draining = drained(node);
      await send(socket, 'a', 'b');
      expect(await statusesUntilClose(socket)).to.deep.equal([404, 200]);
      await draining;
    });

    it('leaves an idle connection, which a shutdown closes', async () => {
      const { node, socket } = await start();
      await send(socket, head, 'ab');
      await drained(node);
      expect(await statusesUntilClose(socket)).to.deep.equal([200]);
    });

    it('leaves an idle connection even if a line break follows its body', async () => {
      const { node, socket } = await start();
      await send(socket, head, 'ab', '\r\n');
      await drained(node);
      expect(await statusesUntilClose(socket)).to.deep.equal([200]);
    });

    it('loses its connection when the node stops at once', async () => {
      const rig = await start();
      const finish = await startWrite(rig);
      await rig.node.http.stop();
      expect(await statusesUntilClose(rig.socket)).to.deep.equal([]);
      finish();
    });

    it('outlasts the idle timeout, which closes the connection afterwards', async () => {
      const idleTimeoutMs = 200;
      const rig = await start({ idleTimeoutMs });
      const finish = await startWrite(rig);
      // Timers run in their order, so the socket's timer has run by then. node:http adds a second to it.
      await sleep(idleTimeoutMs + 1_001);
      finish();
      expect(await statusesUntilClose(rig.socket)).to.deep.equal([200]);
    });

    it('is handed to node:http with all its bytes if its body is late', async () => {
      const { node, socket } = await start({ idleTimeoutMs: 200 });
      await send(socket, head, 'a');
      await until(async () => longWayCount(await node.metrics.text()) === 1);
      await send(socket, `b${get}`);
      expect((await socket.answer()).status).to.equal(200);
      expect((await socket.answer()).body).to.include('"value":"ab"');
    });

    it('is written and counted if its client leaves', async () => {
      const rig = await start();
      const { node } = rig;
      const finish = await startWrite(rig);
      rig.tcp.resetAndDestroy();
      await idle();
      finish();
      await until(async () => (await node.metrics.text()).includes('method="PUT",status="200"} 1'));
      await drained(node);
      expect(node.log.keys).to.deep.equal(['k']);
    });

    it('leaves no connection on the long way either, if its client leaves as the write is read', async () => {
      const { node, socket, tcp } = await start({ hasShortWay: false });
      node.log.appendInstead = (record) => {
        node.log.appendInstead = undefined;
        tcp.resetAndDestroy();
        return idle().then(() => node.log.append(record));
      };
      socket.send(`${head}ab`);
      await until(() => node.log.keys.length === 1);
      await drained(node);
    });

    it('is not written if its client leaves within the body', async () => {
      const { node, socket, tcp } = await start();
      await send(socket, head, 'a');
      tcp.resetAndDestroy();
      await drained(node);
      expect(node.log.keys).to.deep.equal([]);
    });

    it('waits if its user fills working memory before the body arrives', async () => {
      const file = new AccessFile({ ana: ['read', 'write'] });
      try {
        const workingMemory = new WorkingMemory(1_000_000);
        const { node, socket } = await start({ workingMemory, accessFile: file.path });
        await send(socket, head);
        const holding = slowReader(workingMemory, 2, 'ana');
        await send(socket, 'ab', get);
        const keysWhileFull = node.log.keys;
        holding.release();
        socket.end();
        expect([keysWhileFull, await statusesUntilClose(socket)]).to.deep.equal([[], [200, 200]]);
      } finally {
        file.remove();
      }
    });
  });
}
