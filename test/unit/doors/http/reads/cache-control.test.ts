import { expect } from 'chai';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';

describe('Cache-Control', () => {
  let node: TestNode;
  let socket: HttpSocket;
  before(async () => {
    node = await startReadyNode({ allowedOrigins: ['https://app.example.com'] });
  });
  after(() => node.stop());
  beforeEach(async () => {
    socket = await HttpSocket.open(node);
  });
  afterEach(() => socket.destroy());

  function send(line: string, fields = '', toHead = false) {
    socket.send(`${line} HTTP/1.1\r\nHost: x\r\n${fields}\r\n`);
    return socket.answer({ toHead });
  }

  it('keeps a proxy from reusing any response without asking', async () => {
    const statuses = {
      'PUT /rpc?key=k&value=1': 200,
      'GET /rpc?key=k': 200,
      'GET /rpc?key=k&consistency=linearizable': 200,
      'GET /rpc?key=none': 404,
      'GET /rpc/scan': 200,
      'GET /rpc/query?count=true': 200,
      'GET /rpc?misspelt=k': 400,
      'GET /nowhere': 404,
      'GET /health/ready': 200,
      'GET /metrics': 200,
      'GET /': 200,
      'not HTTP': 400,
    };
    for (const [line, expected] of Object.entries(statuses)) {
      const { status, headers } = await send(line);
      expect([status, headers['cache-control']], line).to.deep.equal([expected, 'no-cache']);
    }
  });

  it('keeps the responses to pages of other origins out of all caches', async () => {
    await send('PUT /rpc?key=k&value=1');
    for (const line of ['GET /rpc?key=k', 'GET /rpc?key=none', 'GET /rpc/scan']) {
      const { headers } = await send(line, 'Origin: https://app.example.com\r\n');
      expect(headers['cache-control'], line).to.equal('no-store');
    }
  });

  it('lets a client ask again with its ETag', async () => {
    await send('PUT /rpc?key=k&value=1');
    const { etag } = (await send('GET /rpc?key=k')).headers;
    const { status, headers } = await send('GET /rpc?key=k', `If-None-Match: ${etag}\r\n`);
    expect([status, headers['cache-control']]).to.deep.equal([304, 'no-cache']);
  });

  it('keeps a proxy from compressing server-sent events', async () => {
    const { headers } = await send('GET /rpc/watch', 'Accept: text/event-stream\r\n', true);
    expect(headers['cache-control']).to.equal('no-store, no-transform');
  });
});
