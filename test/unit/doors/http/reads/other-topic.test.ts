import { expect } from 'chai';
import { type Answer, ask } from '../../../../support/clients/http-client.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';

describe('versions and positions over HTTP, of a table whose topic is not its name', () => {
  let node: TestNode;
  let written: Answer;
  const start = async (name: string): Promise<void> => {
    node = await startReadyNode({ name });
    written = await ask(node, 'PUT', '/rpc?key=k&value=old');
  };
  beforeEach(() => start('products'));
  afterEach(() => node.stop());

  const read = (headers: Record<string, string> = {}) => ask(node, 'GET', '/rpc?key=k', { headers });
  const write = (version: string, method = 'PUT') =>
    ask(node, method, `/rpc?key=k${method === 'PUT' ? '&value=new' : ''}`, { headers: { 'If-Match': version } });
  const session = (position: string, path = '/rpc?key=k&') =>
    ask(node, 'GET', `${path}consistency=session`, { headers: { 'Bitacora-Position': position } });
  const batch = (body: object, query = '') => ask(node, 'POST', `/rpc/batch${query}`, { body: JSON.stringify(body) });

  it('name the topic in writes, reads, batches and scans', async () => {
    expect(written.headers).to.include({ etag: '"0-0@test"', 'bitacora-position': '0:1@test' });
    expect(written.json()).to.include({ offset: 0, topic: 'test' });
    // The first is a plain read; node:http serves the second.
    for (const answer of [await read(), await read({ 'If-None-Match': '"other"' })]) {
      expect(answer.headers.etag).to.match(/^"0-0-\d+-json@test"$/);
      expect(answer.headers['bitacora-position']).to.equal('0:1@test');
      expect(answer.json()).to.include({ value: 'old', topic: 'test' });
    }
    expect((await ask(node, 'GET', '/rpc?key=none')).headers['bitacora-position']).to.equal('0:1@test');
    const both = (await batch({ writes: [{ key: 'k', value: 'new' }], keys: ['k'] })).json();
    expect(both).to.nested.include({ 'written[0].topic': 'test', 'values[0].topic': 'test', position: '0:2@test' });
    const scan = (await ask(node, 'GET', '/rpc/scan')).json();
    expect(scan).to.nested.include({ 'entries[0].topic': 'test', position: '0:2@test' });
  });

  it('name no topic in answers to peers', async () => {
    expect((await ask(node, 'GET', '/rpc/cluster?key=k')).headers['bitacora-position']).to.equal('0:1');
  });

  it('give 304 only for an ETag of the same topic', async () => {
    const etag = (await read()).headers.etag!;
    expect((await read({ 'If-None-Match': etag })).status).to.equal(304);
    expect((await read({ 'If-None-Match': etag.replace('@test', '') })).status).to.equal(200);
  });

  it('give 412 for the same numbers from another topic, with the version that works', async () => {
    for (const method of ['PUT', 'PATCH', 'DELETE']) {
      for (const version of ['"0-0"', '"0-0@before"', '"0-0-1700000000000-json@before"']) {
        const answer = await write(version, method);
        expect([answer.status, answer.headers.etag], `${method} ${version}`).to.deep.equal([412, '"0-0@test"']);
        expect(answer.json().detail).to.include('of another topic');
      }
    }
    expect((await write((await read()).headers.etag!)).status).to.equal(200);
    const stale = await write('"0-0@test"');
    expect(stale.json().detail).to.include('has another version now');
    expect((await write(stale.headers.etag!)).status).to.equal(200);
  });

  it('fail only that write of a batch, or all if it is atomic', async () => {
    const writes = ['"0-0"', '"0-0@test"'].map((ifMatch) => ({ key: 'k', value: 'new', ifMatch }));
    const atomic = await batch({ writes }, '?atomic=true');
    expect(atomic.status).to.equal(412);
    expect(atomic.json().detail).to.include('of another topic');
    const [refused, made] = (await batch({ writes })).json().written as { detail?: string }[];
    expect(refused).to.include({ status: 412 });
    expect(refused!.detail).to.include('of another topic');
    expect(made).to.include({ topic: 'test' });
    expect((await read()).json().value).to.equal('new');
  });

  it('give 409 for a position of another topic, with the positions that work in its place', async () => {
    const [one, several] = await Promise.all([session('0:1'), session('0:1@test,0:1@before,7:3@before', '/rpc/scan?')]);
    expect([one.status, one.headers['bitacora-position']]).to.deep.equal([409, '0:1@test']);
    expect(one.json().detail).to.include('of another topic');
    expect([several.status, several.headers['bitacora-position']]).to.deep.equal([409, '0:1@test,7:0@test']);
    expect((await session('0:1@test,7:0@test')).json().value).to.equal('old');
  });

  it('are refused after a swap back to the topic that has the name of the table', async () => {
    await node.stop();
    await start('test');
    expect(written.json()).not.to.have.property('topic');
    const lost = await session('0:1@later');
    const refused = await write('"0-0@later"');
    expect([refused.status, refused.headers.etag]).to.deep.equal([412, '"0-0"']);
    expect([lost.status, lost.headers['bitacora-position']]).to.deep.equal([409, '0:1']);
    for (const answer of [refused, lost]) expect(answer.json().detail).to.include('of another topic');
  });
});
