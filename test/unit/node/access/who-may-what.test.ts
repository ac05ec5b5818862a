import { expect } from 'chai';
import { connect } from '../../../../src/client/client.ts';
import { sha256 } from '../../../../src/cluster/owner-calls.ts';
import { protocol } from '../../../../src/cluster/protocol.ts';
import { routes } from '../../../../src/doors/http/routes.ts';
import { avroRows, httpRows, type Role, roles, type Verdict, verdict } from '../../../../tools/access-table.ts';
import { AvroRig, databaseProtocol, originalProtocol } from '../../../support/avro/avro-rig.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { AccessFile, basic, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';

const rejection = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => expect.fail('it was allowed'),
    (error: unknown) => error,
  );

/** docs/reference/LOGINS.md shows the same tables. */
describe('access control', () => {
  const names: Readonly<Record<Role, string>> = {
    'no token': '',
    'no rights': 'guest',
    read: 'reader',
    write: 'writer',
    admin: 'admin',
  };
  let file: AccessFile;
  before(() => {
    file = new AccessFile({ guest: [], reader: ['read'], writer: ['write'], admin: ['admin'] });
  });
  after(() => file.remove());

  describe('over HTTP', () => {
    let node: TestNode;
    before(async () => {
      node = await startReadyNode({ accessFile: file.path });
    });
    after(() => node.stop());

    const headersOf = (role: Role) => (role === 'no token' ? {} : basic(names[role]));

    for (const { request, needs } of httpRows) {
      const [method = '', path = ''] = request.split(' ');
      it(`holds for ${request}`, async () => {
        const { query, body } = routes[path]![method as 'GET']!;
        const groups = '{"several":[{"topic":"-/test","partition":0,"timeoutMs":1,"groups":[]}]}';
        const question =
          '{"topic":"-/test","partitions":[0],"level":"local","keys":["aw=="],"withValues":true,"timeoutMs":1000}';
        // The table is unknown, or the stream would not end.
        const queries = '{"queries":{"a":{"table":"other"}}}';
        const bodies = {
          patch: '',
          row: '{}',
          value: 'v',
          batch: '{"keys":["k"]}',
          groups,
          question: path.endsWith('look-ups') ? '{"keys":"aw==","lengths":[1]}' : question,
          query: '{}',
          queries,
          log: '{"tables":["other"]}',
          diff: '{"since":"1h"}',
          undo: '{"since":"1h"}',
          sql: 'select 1',
          mcp: '{"jsonrpc":"2.0","id":1,"method":"tools/list"}',
        };
        const target = `${path}${'key' in query.parameters ? '?key=k' : ''}${'asOf' in query.parameters ? '&asOf=1h' : ''}${'sha256' in query.parameters ? `?protocol=${protocol}&sha256=${sha256(Buffer.from(bodies[body!]))}` : ''}`;
        const type: Record<string, string> =
          body === 'batch' || body === 'mcp' ? { 'Content-Type': 'application/json' } : {};
        if (body === 'mcp') type.Accept = 'application/json, text/event-stream';
        for (const role of roles) {
          for (const each of method === 'GET' ? ['GET', 'HEAD'] : [method]) {
            // The position is of another topic, or a watch would not end.
            const id = path === '/rpc/watch' ? { 'Last-Event-ID': 'other~1~1' } : {};
            const parts = { headers: { ...type, ...id, ...headersOf(role) }, ...(body && { body: bodies[body] }) };
            const { status, headers } = await ask(node, each, target, parts);
            // This node has no SQL, and no view for an insert, which it tells only a client with the right.
            const allowed = needs === 'sql' ? 501 : body === 'row' ? 400 : 200;
            expect([allowed, 401, 403, 404, 410], `${each} ${role}`).to.include(status);
            expect(status === 401 || status === 403 ? `${status}` : 'yes', `${each} ${role}`).to.equal(
              verdict(role, needs),
            );
            expect('www-authenticate' in headers).to.equal(status === 401);
          }
        }
      });
    }

    it('makes browsers ask for a password, but not when a script sent the request, which can ask itself', async () => {
      const challenge = async (mode: string) =>
        (await ask(node, 'GET', '/tables', { headers: { 'Sec-Fetch-Mode': mode } })).headers['www-authenticate'];
      expect(await challenge('navigate')).to.match(/^Basic .*, Bearer$/);
      for (const mode of ['cors', 'same-origin']) expect(await challenge(mode)).to.equal('Bearer');
    });

    it('tells strangers nothing about paths and methods, however they are written', async () => {
      const paths = [
        '/nowhere',
        '//rpc?key=k',
        '/rpc/?key=k',
        '/%72pc?key=k',
        '/rpc/../rpc?key=k',
        '/RPC?key=k',
        '/rpc',
        '*',
      ];
      for (const path of [...paths, '/rpc?kye=k', '/rpc?key=k&table=none', '/metrics?x=1']) {
        for (const method of ['GET', 'HEAD', 'PUT', 'DELETE', 'OPTIONS', 'PATCH']) {
          expect((await ask(node, method, path)).status, `${method} ${path}`).to.equal(401);
        }
      }
      for (const path of paths.slice(0, 6)) {
        expect((await ask(node, 'GET', path, { headers: basic('admin') })).status, path).to.equal(404);
      }
    });
  });

  describe('over Avro', () => {
    let rig: AvroRig;
    before(async () => {
      rig = await AvroRig.start({ ordered: true, accessFile: file.path });
    });
    after(() => rig.stop());

    it('holds for the TypeScript client, which sends its token once', async () => {
      const nodes = [`127.0.0.1:${rig.port}`];
      const db = await connect({ nodes, token: tokenOf('reader') });
      expect(await db.get('none')).to.equal(undefined);
      expect(await rejection(db.put('k', 'v'))).to.include({ code: 'access_denied', status: 403 });
      await db.close();
      expect(await rejection(connect({ nodes, token: 'wrong' }))).to.include({ code: 'login_required', status: 401 });
      const stranger = await connect({ nodes });
      expect(await rejection(stranger.get('k'))).to.include({ code: 'login_required', status: 401 });
      await stranger.close();
    });

    const key = Buffer.from('k');
    const write = { key, value: Buffer.from('v') };
    const parameters: Readonly<Record<string, object>> = {
      get: { key },
      put: write,
      remove: { key: Buffer.from('other') },
      expire: { key },
      multiGet: { keys: [key] },
      multiPut: { writes: [write] },
      scan: {},
      watch: {},
      watchMatches: { where: '{}' },
      query: {},
      queryIncluding: { include: '{"same":{"table":"test","key":"id"}}' },
      count: {},
      groups: { group: '{"by":["a"]}' },
      placement: {},
      getValue: { key: 'k' },
      setValue: { key: 'k', value: 'v' },
      delete: { key: 'k' },
    };

    for (const { request, needs } of avroRows) {
      it(`holds for ${request}`, async () => {
        const protocol = [databaseProtocol, originalProtocol].find(({ messages }) => messages.includes(request))!;
        for (const role of roles) {
          const token = role === 'no token' ? undefined : tokenOf(names[role]);
          const client = await rig.client(protocol, token);
          const { error } = await client.call(request, parameters[request]!);
          const text = JSON.stringify(error) ?? '';
          const found: Verdict = text.includes('login_required')
            ? '401'
            : text.includes('access_denied')
              ? '403'
              : 'yes';
          expect(found, `${role}: ${text}`).to.equal(verdict(role, needs));
          if (found === 'yes') expect(error).to.equal(undefined);
        }
      });
    }
  });
});
