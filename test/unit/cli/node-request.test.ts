import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from 'chai';
import { askNode, type NodeError, type NodeRequest } from '../../../src/cli/node-request.ts';
import { NodeStream } from '../../../src/cli/node-stream.ts';

describe('a request of the command line', () => {
  let server: Server;
  let node: string;
  /** What the server responds; undefined: it closes the connection. */
  let response: { readonly status: number; readonly body: string } | undefined;
  let seen: string | undefined;
  /** The response to the path `/moved`. */
  let redirect: { readonly status: number; readonly location: string };
  let heard: string[] = [];

  const serve: RequestListener = ({ method, url, headers, socket }, answer) => {
    seen = url;
    const { 'user-agent': agent = '-', authorization = '-', 'content-length': length = '-' } = headers;
    heard.push([method, url!.replace(/\?$/, ''), agent, authorization, length].join(' '));
    if (url!.startsWith('/moved')) answer.writeHead(redirect.status, { location: redirect.location }).end();
    else if (response === undefined) socket.destroy();
    else answer.writeHead(response.status).end(response.body);
  };

  before(async () => {
    server = createServer(serve);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    node = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });

  after(() => {
    server.close();
    server.closeAllConnections();
  });

  async function failure(request: Partial<NodeRequest> = {}, at = node): Promise<NodeError> {
    const flags = { node: at, table: undefined, token: undefined, json: false };
    return askNode(flags, { query: {}, ...request }).then(
      () => expect.fail('it succeeded'),
      (error) => error,
    );
  }

  it('carries any bytes in its query', async () => {
    response = { status: 404, body: '{"code":"key_not_found","detail":"No value."}' };
    const error = await failure({ query: { key: Buffer.from([0, 0xff, 0x26]), prefix: undefined, after: 'ü' } });
    expect(seen).to.equal('/rpc?key=%00%ff%26&after=%c3%bc');
    expect(error).to.include({ message: 'No value.', exitCode: 1, isPassing: false });
  });

  it('follows a redirect as fetch does, and sends a write only once to each place', async () => {
    response = { status: 200, body: '{}\n' };
    const other = createServer(serve).listen(0, '127.0.0.1');
    await once(other, 'listening');
    const flags = { node, table: undefined, token: 't', json: false };
    const elsewhere = `http://127.0.0.1:${(other.address() as AddressInfo).port}/rpc`;
    try {
      for (const [method, status, location, second] of [
        ['PUT', 308, '/rpc', 'PUT /rpc node Bearer t 1'],
        ['PUT', 302, '/rpc', 'PUT /rpc node Bearer t 1'],
        ['PUT', 303, '/rpc', 'GET /rpc node Bearer t -'],
        ['POST', 301, '/rpc', 'GET /rpc node Bearer t -'],
        ['POST', 307, elsewhere, 'POST /rpc node - 1'],
      ] as const) {
        heard = [];
        redirect = { status, location };
        expect(await askNode(flags, { method, page: '/moved', query: {}, body: Buffer.from('v') })).to.equal('{}');
        expect(heard).to.deep.equal([`${method} /moved node Bearer t 1`, second]);
      }
    } finally {
      other.close().closeAllConnections();
    }
    redirect = { status: 307, location: '/moved' };
    expect((await failure({ page: '/moved' })).message).to.include('redirect count exceeded');
  });

  it('does not call a write failed that the node may have made', async () => {
    response = undefined;
    expect((await failure({ method: 'PUT' })).message).to.match(/the write may have succeeded: read the key/);
    expect((await failure()).message).not.to.include('write may');
  });

  it('says how to start a node if none is there', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as AddressInfo;
    other.close();
    await once(other, 'close');
    const error = await failure({ method: 'PUT' }, `http://127.0.0.1:${port}`);
    expect(error.message).to.match(/^no response from .*ECONNREFUSED.*start a node with "bitacora start"/);
    expect(error).to.include({ exitCode: 3, isPassing: true });
  });

  it('continues a stream after a refusal for a limit of its user', async () => {
    response = { status: 200, body: '{"n":1}\n' };
    const later = [
      { status: 429, body: '{"code":"too_many_requests","detail":"Try again."}' },
      { status: 200, body: '{"n":2}\n' },
    ];
    const flags = { node, table: undefined, token: undefined, json: false };
    const lines: string[] = [];
    const request = (): NodeRequest => {
      if (lines.length > 0) response = later.shift();
      return { query: {} };
    };
    for await (const line of new NodeStream(flags, new AbortController().signal, { lost: () => {} }).lines(request)) {
      if (lines.push(line) === 2) break;
    }
    expect(lines).to.deep.equal(['{"n":1}', '{"n":2}']);
  });

  it('names the variable for the token', async () => {
    response = { status: 401, body: '{"code":"login_required","detail":"Log in with a token."}' };
    const message = 'Log in with a token. Set BITACORA_TOKEN to a token of its ACCESS_FILE.';
    expect(await failure()).to.include({ message, exitCode: 3, isPassing: false });
  });

  it('shows what something else than a node responds', async () => {
    for (const body of ['This is the Avro port.\u001b', 'null', '[]', '']) {
      response = { status: 400, body };
      expect((await failure()).message).to.equal(
        `${node} is not the HTTP API of a node: it returned 400 ${JSON.stringify(body)}`,
      );
    }
  });
});
