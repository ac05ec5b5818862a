import { Agent } from 'node:http';
import { expect } from 'chai';
import { ask } from '../../../support/clients/http-client.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { self } from '../../../support/nodes/peers.ts';

type Headers = Record<string, string>;

describe('requests of web pages', () => {
  let node: TestNode;
  let own: string;
  before(async () => {
    node = await startReadyNode({ anyHost: false });
    own = `localhost:${node.port}`;
    await ask(node, 'PUT', '/rpc?key=k&value=v');
  });
  after(() => node.stop());

  const everything = [
    ...['/rpc?key=k', '/rpc/cluster?key=k', '/rpc/scan', '/health/live', '/metrics', '/cluster', '/nowhere'].flatMap(
      (path) => [
        ['GET', path],
        ['HEAD', path],
      ],
    ),
    ...[
      'PUT /rpc?key=k&value=w',
      'POST /rpc?key=k&value=w',
      'DELETE /rpc?key=k',
      'POST /rpc/batch',
      'OPTIONS /rpc',
    ].map((request) => request.split(' ')),
  ] as [method: string, path: string][];

  const refusedEverywhere = async (headers: Headers, code: string): Promise<void> => {
    const before = node.log.appends;
    for (const [method, path] of everything) {
      const response = await ask(node, method, path, { headers });
      expect(response.status, `${method} ${path}`).to.equal(403);
      expect(response.headers).not.to.have.property('access-control-allow-origin');
      if (method !== 'HEAD') expect(response.json().code).to.equal(code);
    }
    expect(node.log.appends).to.equal(before);
  };
  const navigation = { 'Sec-Fetch-Mode': 'navigate', 'Sec-Fetch-Dest': 'document' };

  const foreign: Readonly<Record<string, Headers>> = {
    'of another site': { 'Sec-Fetch-Site': 'cross-site' },
    'of another port of this machine': { 'Sec-Fetch-Site': 'same-site', 'Sec-Fetch-Mode': 'no-cors' },
    'of a site that a later browser has a new word for': { 'Sec-Fetch-Site': 'fenced' },
    'of another origin': { Origin: 'http://evil.example' },
    'of another port, where only Origin tells': { Origin: 'http://localhost:3000' },
    'of an origin without a name': { Origin: 'null' },
    'of the name of this node as part of another': { Origin: 'http://localhost.evil.example' },
    'in a frame': { 'Sec-Fetch-Site': 'cross-site', ...navigation, 'Sec-Fetch-Dest': 'iframe' },
  };
  for (const [what, headers] of Object.entries(foreign)) {
    it(`are refused ${what}`, async () => {
      await refusedEverywhere({ Host: own, ...headers }, 'origin_not_allowed');
    });
  }

  it('are refused by any other method than GET, however the page was left', async () => {
    const headers = { Host: own, 'Sec-Fetch-Site': 'cross-site', Origin: 'http://evil.example', ...navigation };
    const before = node.log.appends;
    expect((await ask(node, 'POST', '/rpc?key=k&value=w', { headers })).status).to.equal(403);
    expect(node.log.appends).to.equal(before);
  });

  const welcome: Readonly<Record<string, () => Headers>> = {
    'of the node itself': () => ({ 'Sec-Fetch-Site': 'same-origin', Origin: `http://${own}` }),
    'of the node itself, where only Origin tells': () => ({ Origin: `http://${own}` }),
    'of the node itself behind a proxy that speaks TLS': () => ({ Origin: `https://${own}` }),
    'of a user who types the address': () => ({ 'Sec-Fetch-Site': 'none', ...navigation }),
  };
  for (const [what, headers] of Object.entries(welcome)) {
    it(`are served ${what}`, async () => {
      const all = { headers: { Host: own, ...headers() } };
      expect((await ask(node, 'GET', '/rpc?key=k', all)).json().value).to.equal('v');
      expect((await ask(node, 'PUT', '/rpc?key=other&value=w', all)).status).to.equal(200);
    });
  }

  it('are served when the user follows a link to the node', async () => {
    const headers = { Host: own, 'Sec-Fetch-Site': 'cross-site', ...navigation };
    expect((await ask(node, 'GET', '/cluster', { headers })).status).to.equal(200);
  });

  it('are refused when the node is called by a name that it does not know', async () => {
    for (const host of [
      'evil.example',
      `evil.example:${node.port}`,
      'localhost.evil.example',
      '127.0.0.1.evil.example',
    ]) {
      await refusedEverywhere({ Host: host }, 'host_not_allowed');
    }
    const { detail } = (await ask(node, 'GET', '/rpc?key=k', { headers: { Host: 'evil.example' } })).json();
    expect(detail).to.include('"evil.example"').and.include('NODENAME').and.include('ALLOW_ANONYMOUS=true');
  });

  it('are served under the names of the node, with any port', async () => {
    const [name] = self.id.split(':');
    for (const host of [
      'localhost',
      'LOCALHOST:1',
      '127.0.0.1:8082',
      '192.168.1.7',
      '[::1]:8082',
      '[fe80::1]',
      name!,
      self.id,
    ]) {
      expect((await ask(node, 'GET', '/rpc?key=k', { headers: { Host: host } })).status, host).to.equal(200);
    }
  });

  it('name the host in a target in absolute form, and then Host does not count', async () => {
    const headers = { Host: own };
    expect((await ask(node, 'GET', 'http://evil.example/rpc?key=k', { headers })).status).to.equal(403);
    expect((await ask(node, 'GET', `http://${own}/rpc?key=k`, { headers: { Host: 'evil.example' } })).status).to.equal(
      200,
    );
  });

  it('may come from allowed origins, which also see the response', async () => {
    const origin = 'https://app.example.com';
    const open = await startReadyNode({ anyHost: false, allowedOrigins: [origin] });
    try {
      const headers = { Host: own, Origin: origin, 'Sec-Fetch-Site': 'cross-site' };
      const preflight = { ...headers, 'Access-Control-Request-Method': 'PUT' };
      const { status, headers: fields } = await ask(open, 'OPTIONS', '/rpc?key=k', { headers: preflight });
      expect(status).to.equal(204);
      expect(fields).to.include({ 'access-control-allow-origin': origin, vary: 'Origin' });
      expect(fields['access-control-allow-methods']).to.include('PUT');
      expect(fields['access-control-allow-headers']).to.include('Authorization');
      const agent = new Agent({ keepAlive: true });
      for (const [method, path, expected] of [
        ['PUT', '/rpc?key=k&value=v', 200],
        ['GET', '/rpc?key=k', 200],
        ['GET', '/rpc?key=none', 404],
        ['GET', '/tables', 200],
        ['OPTIONS', '/rpc', 405],
      ] as const) {
        const response = await ask(open, method, path, { headers, agent });
        expect(response.status, path).to.equal(expected);
        expect(response.headers['access-control-allow-origin'], path).to.equal(origin);
        expect(response.headers.vary, path).to.include('Origin');
      }
      // The same connection has nothing of it for others.
      const plain = await ask(open, 'GET', '/rpc?key=k', { agent });
      expect(plain.headers).not.to.have.property('access-control-allow-origin');
      agent.destroy();
      for (const stranger of ['https://app.example.com.evil.example', 'http://app.example.com', 'null']) {
        const refusal = await ask(open, 'OPTIONS', '/rpc?key=k', { headers: { ...preflight, Origin: stranger } });
        expect(refusal.status, stranger).to.equal(403);
        expect(refusal.headers).not.to.have.property('access-control-allow-origin');
      }
    } finally {
      await open.stop();
    }
  });

  it('may use any host name, but no other origin, where everybody may read and write', async () => {
    const open = await startReadyNode({ anyHost: true });
    try {
      const headers = { Host: 'db.example', Origin: 'http://db.example' };
      expect((await ask(open, 'PUT', '/rpc?key=k&value=v', { headers })).status).to.equal(200);
      const elsewhere = { ...headers, Origin: 'http://evil.example' };
      expect((await ask(open, 'PUT', '/rpc?key=k&value=v', { headers: elsewhere })).status).to.equal(403);
    } finally {
      await open.stop();
    }
  });
});
