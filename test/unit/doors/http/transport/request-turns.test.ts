import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer, ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { expect } from 'chai';
import { RequestTurns } from '../../../../../src/doors/http/transport/request-turns.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { turnMs } from '../../../../../src/runtime/turns.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { withstands } from '../../../../support/judges/attack.ts';
import { checksLimits } from '../../../../support/judges/limits.ts';
import { TurnCounter } from '../../../../support/judges/turn-counter.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

const valueBytes = 1024 * 1024;
const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`;

describe('pipelined requests', () => {
  let node: TestNode;
  before(async () => {
    node = await startReadyNode({ valueBytesMax: valueBytes });
    await ask(node, 'PUT', '/rpc?key=large', { body: Buffer.alloc(valueBytes, '"') });
  });
  after(() => node.stop());

  for (const method of ['GET', 'HEAD']) {
    if (checksLimits) {
      it(`do not hold up other clients, whatever they cost (${method}) [limits]`, async () => {
        await withstands(async () => {
          const socket = connect({ host: '127.0.0.1', port: node.port });
          const request = get('/rpc?key=large').replace('GET', method);
          socket.write(request.repeat(Math.floor(64_000 / request.length)));
          socket.resume();
          const bytes = method === 'GET' ? 16 * valueBytes : 4_000;
          await until(() => socket.bytesRead > bytes);
          for (let i = 0; i < 5; i += 1) await ask(node, 'GET', '/health/live');
          socket.destroy();
          await once(socket, 'close');
        });
      });
    }
  }

  it('give other clients a turn once they have filled one', async () => {
    const requests = 200;
    const stepsPerTurn = 10;
    const socket = await HttpSocket.open(node);
    const turns = new TurnCounter(turnMs / stepsPerTurn);
    turns.count(ServerResponse.prototype, 'end');
    try {
      socket.send(get('/health/live').repeat(requests));
      await until(() => turns.steps === requests);
    } finally {
      turns.stop();
      socket.destroy();
    }
    expect(turns.most).to.be.below(3 * stepsPerTurn);
  });

  it('become objects a few hundred at a time, although thousands arrive at once', async () => {
    let parsed = 0;
    const count = () => {
      parsed += 1;
    };
    const socket = await HttpSocket.open(node);
    node.log.holdAfter(0);
    subscribe('http.server.request.start', count);
    try {
      socket.send(`PUT /rpc?key=k&value=v HTTP/1.1\r\nHost: x\r\n\r\n${get('/').repeat(2_000)}`);
      await until(() => parsed > 0);
      expect(parsed).to.be.below(500);
    } finally {
      unsubscribe('http.server.request.start', count);
      node.log.release();
      socket.destroy();
    }
  });

  it('are not read without end while the first one waits', async () => {
    const turns = new RequestTurns(systemClock);
    let served: Socket | undefined;
    const server = createServer((request, response) => {
      served = request.socket;
      turns.start(response, () => {});
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const requests = Buffer.from(get('/').repeat(50_000));
    socket.write(requests);
    try {
      await until(() => served?.isPaused() === true || served?.bytesRead === requests.length);
      expect(served?.bytesRead).to.be.lessThan(requests.length / 2);
    } finally {
      socket.destroy();
      server.close();
    }
  });
});
