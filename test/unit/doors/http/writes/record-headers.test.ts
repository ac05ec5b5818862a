import { expect } from 'chai';
import { BitacoraError } from '../../../../../src/runtime/errors.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

describe('record headers over HTTP', () => {
  let node: TestNode;
  let file: AccessFile;
  const a = { name: 'a', value: '1' };
  const b = { name: 'b', value: '2' };

  beforeEach(async () => {
    file = new AccessFile({ all: ['read', 'write'], writer: ['write', 'read:test/other'] });
    node = await startReadyNode({ accessFile: file.path });
  });
  afterEach(async () => {
    await node.stop();
    file.remove();
  });

  async function ask(method: string, path: string, { headers = {}, body }: { headers?: object; body?: string } = {}) {
    const init = { method, headers: { ...basic('all'), ...headers }, ...(body !== undefined && { body }) };
    const response = await fetch(`http://127.0.0.1:${node.port}${path}`, init);
    const json = JSON.parse((await response.text()) || '{}') as Record<string, unknown>;
    return { status: response.status, etag: response.headers.get('etag'), json };
  }
  const list = (...headers: unknown[]) => `headers=${encodeURIComponent(JSON.stringify(headers))}`;
  const get = async (key = 'k') => (await ask('GET', `/rpc?key=${key}&headers=true`)).json;
  const put = (query = '') => ask('PUT', `/rpc?key=k&value=v&${query}`);
  const batch = (writes: readonly object[], query = '') =>
    ask('POST', `/rpc/batch${query}`, {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ writes }),
    });

  it('are returned on request only, without those that the node makes, and under their own ETag', async () => {
    await ask('PUT', `/rpc?key=k&ttlMs=1000&${list(a)}`, { headers: { 'content-type': 'text/plain' }, body: 'v' });
    const without = await ask('GET', '/rpc?key=k');
    const withThem = await ask('GET', '/rpc?key=k&headers=true');
    expect(without.json).not.to.have.property('headers');
    expect(withThem.json).to.deep.equal({ ...without.json, headers: [a] });
    const statusFor = async (etag: string | null) =>
      (await ask('GET', '/rpc?key=k&headers=true', { headers: { 'if-none-match': etag } })).status;
    expect([await statusFor(without.etag), await statusFor(withThem.etag)]).to.deep.equal([200, 304]);
    expect((await ask('DELETE', '/rpc?key=k', { headers: { 'if-match': withThem.etag } })).status).to.equal(200);
    expect(await get()).to.include({ code: 'key_not_found' });
  });

  it('stay with keepHeaders, except ids and those that the write replaces', async () => {
    const ids = ['id', 'ce_id', 'ce-id', 'messageId', 'X-Event-ID', 'idempotency_key'].map((name) => ({
      name,
      value: '7',
    }));
    await put(list(a, b, ...ids));
    await put(`keepHeaders=true&${list({ name: 'a', value: 'new' })}`);
    expect((await get()).headers).to.deep.equal([b, { name: 'a', value: 'new' }]);
    await put();
    expect((await get()).headers).to.deep.equal([]);
  });

  for (const query of ['', '?atomic=true']) {
    it(`are set and kept by the writes of /rpc/batch${query}`, async () => {
      await put(list(a));
      await batch(
        [
          { key: 'k', value: 'v', keepHeaders: true, headers: [b] },
          { key: 'l', value: 'v', headers: [b] },
        ],
        query,
      );
      expect([(await get()).headers, (await get('l')).headers]).to.deep.equal([[a, b], [b]]);
    });
  }

  it('need no Kafka for a value without headers; other requests for them fail while it is away', async () => {
    await put(list(a));
    await ask('PUT', '/rpc?key=bare&value=v&ttlMs=1000');
    node.log.headersAt = () => Promise.reject(new BitacoraError('log_unavailable', 'Kafka is away.'));
    expect((await get('bare')).headers).to.deep.equal([]);
    expect((await ask('PATCH', '/rpc?key=bare')).status).to.equal(200);
    expect(await get()).to.include({ status: 503, code: 'log_unavailable' });
    expect((await put('keepHeaders=true')).json).to.include({ status: 503, code: 'log_unavailable' });
  });

  it('come with the newer value if compaction has removed the record in memory', async () => {
    await put(list(a));
    node.log.holdAfter(0);
    node.log.appendForeign(0, Buffer.from('k'), Buffer.from('newer'), 1, new Map([['b', Buffer.from('2')]]));
    node.log.compact([2], 0);
    const headersAt = node.log.headersAt.bind(node.log);
    node.log.headersAt = (partition, offset) => headersAt(partition, offset).finally(() => node.log.release());
    expect(await get()).to.deep.include({ value: 'newer', headers: [b] });
  });

  it('are gone if Kafka has deleted the record', async () => {
    await put(list(a));
    node.log.headersAt = async () => undefined;
    expect(await get()).to.include({ status: 410, code: 'headers_gone' });
  });

  it('come from Kafka for a value from a peer', async () => {
    await node.stop();
    const peer = await startReadyNode();
    try {
      node = await startReadyNode({ peers: [`127.0.0.1:${peer.port}`] });
      node.log.holdAfter(0);
      for (const { log } of [peer, node]) {
        log.appendForeign(0, Buffer.from('k'), Buffer.from('v'), 1, new Map([['b', Buffer.from('2')]]));
      }
      await until(() => peer.table.recall(Buffer.from('k')) !== undefined);
      expect(await get()).to.deep.include({ source: 'peer', headers: [b] });
    } finally {
      await peer.stop();
    }
  });

  it('need the right to read the key', async () => {
    await put(list(a));
    expect((await ask('GET', '/rpc?key=k&headers=true', { headers: basic('writer') })).status).to.equal(403);
  });

  it('are refused with raw bytes', async () => {
    await put();
    const { json } = await ask('GET', '/rpc?key=k&headers=true', { headers: { accept: 'text/plain' } });
    expect(json).to.include({ status: 400, code: 'parameter_invalid' });
  });

  const refused: readonly (readonly [query: string, detail: string])[] = [
    ['headers=true', 'must be a JSON array'],
    ['headers=[', 'must be a JSON array'],
    ['headers=[{"name":"%FF","value":""}]', 'must be a JSON array'],
    [list(['a', '1']), 'headers[0] must be an object'],
    [list({ value: '1' }), 'headers[0].name must be a string'],
    [list(a, { name: 'b' }), 'headers[1].value must be a string'],
    [list({ name: 'a', value: '\ud800' }), 'well-formed'],
    [list({ name: 'a', value: '!', encoding: 'base64' }), 'must be base64'],
    [list({ ...a, encoding: 'hex' }), 'encoding must be'],
    [list({ ...a, key: 'a' }), 'no member "key"'],
    ['headers=[{"name":"a","name":"b","value":""}]', '"name" is twice'],
    [list({ name: 'content-type', value: 'a/b' }), 'sets the header "content-type" itself'],
    [list(...Array(101).fill(a)), 'up to 100 headers'],
    [list({ name: 'a', value: 'v'.repeat(2_044) }), '2048 bytes'],
    [list({ name: 'a', value: 'v'.repeat(40_000) }), '32768 bytes'],
  ];
  it('are refused if they are malformed or too large, and nothing is written', async () => {
    for (const [query, detail] of refused) {
      const { status, json } = await put(query);
      expect(status, detail).to.equal(400);
      expect(json.detail).to.contain(detail);
    }
    expect((await batch([{ key: 'k', value: 'v', headers: { a: '1' } }])).json.detail).to.contain(
      'writes[0].headers must',
    );
    expect((await batch([{ key: 'k', value: 'v', keepHeaders: 1 }])).json.detail).to.contain('true or false');
    expect(node.log.keys).to.deep.equal([]);
    expect((await put(list({ name: 'a', value: 'v'.repeat(2_043) }))).status).to.equal(200);
  });
});
