import { rmSync } from 'node:fs';
import { expect } from 'chai';
import { signatureOf, signatureScheme } from '../../../../src/cluster/signature.ts';
import { plain } from '../../../../src/formats/format.ts';
import { Access } from '../../../../src/node/access.ts';
import { Tables } from '../../../../src/node/tables.ts';
import { hashOf } from '../../../../src/runtime/access.ts';
import { FatalError, hasCode } from '../../../../src/runtime/errors.ts';
import { kindOf } from '../../../../src/table/kind.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { AccessFile, basic, linesOf, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { self } from '../../../support/nodes/peers.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { idle, until } from '../../../support/until.ts';

const clusterSecret = 'a secret of all nodes';

describe('a node with an access file', () => {
  let file: AccessFile;
  let node: TestNode;
  before(async () => {
    const eu = ['read:test/eu:', 'read:test/%ff', 'write:test/eu:x'];
    file = new AccessFile({ admin: ['admin'], eu, elsewhere: ['admin:other'] });
    node = await startReadyNode({ accessFile: file.path, clusterSecret });
    for (const key of ['eu:1', 'us:1', '%ff1']) await put(key, 'admin');
  });
  after(async () => {
    await node.stop();
    file.remove();
  });
  beforeEach(() => void node.complaints.splice(0));

  const put = (key: string, name: string) => ask(node, 'PUT', `/rpc?key=${key}&value=v`, { headers: basic(name) });
  const get = (path: string, headers: Record<string, string> = basic('eu')) => ask(node, 'GET', path, { headers });

  it('tells a token its own rights to each table, and no others', async () => {
    const rightsOf = async (name: string) =>
      ((await get('/tables', basic(name))).json() as { tables: { rights: object }[] }).tables[0]!.rights;
    expect(await rightsOf('eu')).to.deep.equal({ name: 'eu', read: ['eu%3A', '%FF'], write: ['eu%3Ax'] });
    expect(await rightsOf('admin')).to.deep.equal({ name: 'admin', read: [''], write: [''], admin: [''] });
    expect(await rightsOf('elsewhere')).to.deep.equal({ name: 'elsewhere' });
  });

  it('takes the token as a password or alone', async () => {
    const token = tokenOf('eu');
    const other = new AccessFile({ eu: ['read'] });
    const own = await startReadyNode({ accessFile: other.path });
    try {
      const statuses = async (headers: Record<string, string>) =>
        (await ask(own, 'GET', '/tables', { headers })).status;
      for (const scheme of ['Bearer', 'bearer']) {
        expect(await statuses({ Authorization: `${scheme} ${token}` })).to.equal(200);
      }
      expect(await statuses(basic('eu', token))).to.equal(200);
      for (const wrong of [basic('ana', token), basic('', token), basic('eu', `${token}x`), basic('eu', '')]) {
        expect(await statuses(wrong)).to.equal(401);
      }
      for (const value of [`Bearer ${token}x`, 'Bearer', token, `Basic ${token}`, `Digest ${token}`, '']) {
        expect(await statuses({ Authorization: value }), value).to.equal(401);
      }
    } finally {
      await own.stop();
      other.remove();
    }
  });

  it('gives only the keys that begin as a right says', async () => {
    expect((await get('/rpc?key=eu:1')).json()).to.include({ value: 'v' });
    expect((await get('/rpc/cluster?key=%ff1')).status).to.equal(200);
    const refusal = await get('/rpc?key=us:1');
    expect(refusal.json()).to.include({ status: 403, code: 'access_denied' });
    expect(refusal.json().detail).to.include('only keys that begin with "eu:" or ');
    for (const key of ['eu', 'e', 'EU:1']) expect((await get(`/rpc?key=${key}`)).status).to.equal(403);
    expect((await get('/rpc?key=us:1', basic('elsewhere'))).status).to.equal(403);
  });

  it('writes only the keys that begin as a right says', async () => {
    const before = node.log.appends;
    for (const key of ['eu:1', 'us:1']) expect((await put(key, 'eu')).status).to.equal(403);
    expect((await ask(node, 'DELETE', '/rpc?key=eu:1', { headers: basic('eu') })).status).to.equal(403);
    expect(node.log.appends).to.equal(before);
    expect((await put('eu:x1', 'eu')).status).to.equal(200);
  });

  it('fails only the refused keys of a batch, and notes them as one refusal', async () => {
    const headers = { ...basic('eu'), 'Content-Type': 'application/json' };
    const body = JSON.stringify({ keys: ['us:1', 'eu:1', 'us:2', 'eu:none'] });
    const { values } = (await ask(node, 'POST', '/rpc/batch', { headers, body })).json() as { values: object[] };
    expect(values[0]).to.include({ key: 'us:1', status: 403, code: 'access_denied' });
    expect(values[1]).to.include({ key: 'eu:1', value: 'v' });
    expect(values[2]).to.include({ key: 'us:2', status: 403 });
    expect(values[3]).to.include({ key: 'eu:none', status: 404 });
    expect(node.complaints).to.have.length(1);
  });

  it('scans only prefixes to which there is a right', async () => {
    const keys = async (query: string): Promise<unknown> => {
      const { entries, status } = (await get(`/rpc/scan?${query}`)).json();
      return (entries as { key: string }[] | undefined)?.map(({ key }) => key) ?? status;
    };
    expect(await keys('prefix=eu:1')).to.deep.equal(['eu:1']);
    expect(await keys('prefix=eu:&from=a&to=z'))
      .to.include('eu:1')
      .and.not.include('us:1');
    for (const query of ['', 'prefix=', 'prefix=eu', 'prefix=us:', 'from=eu:&to=eu:2']) {
      expect(await keys(query)).to.equal(403);
    }
  });

  it('notes who was refused, but no token', async () => {
    await get('/rpc?key=us:1');
    await get('/rpc?key=us:1', { Authorization: 'Bearer hunter2' });
    await get('/rpc?key=us:1', {});
    await get('/rpc?key=eu:1');
    expect(node.complaints).to.have.length(3);
    const [denied, wrong, missing] = node.complaints;
    expect(denied).to.include('"audit":true,"client":"127.0.0.1","name":"eu","right":"read","table":"test"');
    expect(wrong).to.include('wrong token').and.not.include('hunter2');
    expect(missing).to.include('without a token');
  });

  it('lets other nodes read what they have signed, and nothing else', async () => {
    const path = '/rpc/cluster?key=us:1';
    const atMs = node.clock.nowMs();
    const ask = async (signature: string, target = path) =>
      (await get(target, { Authorization: `${signatureScheme} ${signature}` })).status;
    const right = signatureOf({ to: self.id, path }, clusterSecret, atMs);
    expect(await ask(right)).to.equal(200);
    expect(await ask(right, '/rpc/cluster?key=us:2')).to.equal(401);
    expect(await ask(signatureOf({ to: 'other:8082', path }, clusterSecret, atMs))).to.equal(401);
    expect(await ask(signatureOf({ to: self.id, path }, `${clusterSecret}x`, atMs))).to.equal(401);
    for (const minutes of [-6, 6]) {
      expect(await ask(signatureOf({ to: self.id, path }, clusterSecret, atMs + minutes * 60_000))).to.equal(401);
    }
    for (const wrong of ['x', `${atMs}.`, `.${right}`, `${atMs + 1}${right.slice(13)}`]) {
      expect(await ask(wrong)).to.equal(401);
    }
  });
});

describe('an access file that changes', () => {
  let file: AccessFile;
  let access: Access;
  const clock = new FakeClock();
  const lines: string[] = [];
  const optionsOf = (path: string) => {
    const tables = new Tables([{ name: 'test', topic: 'test', kind: kindOf(plain), views: new Map() } as never]);
    return { path, clusterSecret: undefined, nodeId: self.id, tables, clock, logger: keepingLogger(lines) };
  };
  beforeEach(async () => {
    lines.length = 0;
    file = new AccessFile({ ana: ['read'] });
    access = new Access(optionsOf(file.path));
    await access.run();
  });
  afterEach(async () => {
    await access.stop();
    file.remove();
  });

  const mayRead = (name: string): boolean => {
    const credentials = { key: hashOf(tokenOf(name)) };
    try {
      return access.enter({ credentials, need: 'read', address: undefined }).named(undefined, 'read') !== undefined;
    } catch (error) {
      if (!hasCode(error, 'login_required') && !hasCode(error, 'access_denied')) throw error;
      return false;
    }
  };
  const passUntil = (condition: () => boolean) => until(() => clock.pass(1_000).then(condition), { pause: idle });

  it('counts without a restart, also for connections that are open', async () => {
    expect([mayRead('ana'), mayRead('bob')]).to.deep.equal([true, false]);
    file.write(linesOf({ bob: ['read'] }));
    await passUntil(() => mayRead('bob'));
    expect(mayRead('ana')).to.equal(false);
  });

  it('revokes but grants nothing while it has a mistake, and the log says so once', async () => {
    const complaints = () => lines.filter((line) => line.includes('only its unchanged lines'));
    file.write(linesOf({ ana: ['read'], bob: ['read'], eve: ['read', 'write'] }));
    await passUntil(() => mayRead('bob'));
    file.write(`ana hunter2\n${linesOf({ eve: ['write'], new: ['read'] })}  ${linesOf({ bob: ['read'] })}`);
    await passUntil(() => complaints().length > 0);
    expect(complaints()[0]).to.include('line 1').and.not.include('hunter2');
    expect(['ana', 'bob', 'eve', 'new'].filter(mayRead)).to.deep.equal(['bob']);
    file.write(linesOf({ ana: ['read'] }));
    await passUntil(() => mayRead('ana'));
    expect(complaints()).to.have.length(1);
  });

  it('gives no rights while it is missing', async () => {
    rmSync(file.path);
    await passUntil(() => !mayRead('ana'));
    file.write(linesOf({ ana: ['read'] }));
    await passUntil(() => mayRead('ana'));
  });

  it('gives its unchanged lines their rights back, if it returns with a mistake', async () => {
    for (const vanish of [() => rmSync(file.path), () => file.write('')]) {
      vanish();
      await passUntil(() => !mayRead('ana'));
      file.write(`${linesOf({ ana: ['read'], bob: ['read'] })}typo\n`);
      await passUntil(() => mayRead('ana'));
      expect(mayRead('bob')).to.equal(false);
    }
  });

  it('ends the start if it has a mistake or is missing', () => {
    file.write('ana\n');
    expect(() => new Access(optionsOf(file.path))).to.throw(FatalError, /^ACCESS_FILE ".*", line 1: /);
    expect(() => new Access(optionsOf(`${file.path}.none`))).to.throw(
      FatalError,
      /^ACCESS_FILE is ".*": expected a readable/,
    );
  });
});
