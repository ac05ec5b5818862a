import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import type { FormatName } from '../../../../../src/formats/formats.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, type Recorded, type SchemaNodeOptions } from '../../../../support/nodes/schema-node.ts';
import { sample } from '../../../../support/samples/encoded-samples.ts';

describe('a table whose formats need no schema', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  async function start(
    records: readonly Recorded[],
    value: FormatName,
    options: SchemaNodeOptions = {},
  ): Promise<void> {
    node = await nodeOver(records, value, options);
  }

  const url = (path: string): string => `http://127.0.0.1:${node.port}${path}`;
  const at = (key: string): string => `/rpc?key=${encodeURIComponent(key)}`;
  async function send(method: string, path: string, body?: string | Buffer, type = 'application/json') {
    const response = await fetch(url(path), { method, ...(body && { body, headers: { 'content-type': type } }) });
    return { status: response.status, ...JSON.parse((await response.text()) || '{}') };
  }
  const keysOf = ({ entries }: { entries: { key: string }[] }): string[] => entries.map(({ key }) => key);
  const found = async (where: object) => keysOf(await send('POST', '/rpc/query', JSON.stringify({ where })));

  for (const format of ['msgpack', 'cbor'] as const) {
    for (const keep of [undefined, {}]) {
      it(`compares the fields, large integers and times of ${format}${keep ? ' in kept rows' : ''}`, async () => {
        await start(
          ['order', 'key', 'time'].map((name) => [name, sample(format, name)]),
          format,
          { keep, indexes: [['state']] },
        );
        expect(await found({ state: 'paid' })).to.deep.equal(['order']);
        expect(await found({ item: { $gt: 2 ** 53 } })).to.deep.equal(['key']);
        expect(await found({ at: '2026-03-01T11:15:30.123456+01:00' })).to.deep.equal(['time']);
      });
    }

    it(`finds keys of ${format} by their value, and deletes all their spellings`, async () => {
      await start(
        ['key', 'reordered key', 'text'].map((name) => [sample(format, name), name]),
        'string',
        { key: format },
      );
      const key = '{"shop":"north","item":9007199254740993}';
      expect(await send('GET', at(key))).to.include({ value: 'reordered key' });
      expect(await send('GET', at('ana'))).to.include({ key: 'ana', value: 'text' });
      expect(await send('GET', at('eva'))).to.include({ status: 404 });
      await send('PUT', at('eva'), '"new"');
      await send('DELETE', at(key));
      expect(await send('GET', at(key))).to.include({ status: 404 });
      expect(keysOf(await send('GET', '/rpc/scan?order=key'))).to.deep.equal(['ana', 'eva']);
    });
  }

  for (const format of ['msgpack', 'cbor', 'padded-json'] as const) {
    it(`refuses to encode a value of ${format}, and stores its bytes`, async () => {
      await start([], format);
      expect(await send('PUT', at('a'), sample(format, 'order'), 'application/octet-stream')).to.include({
        status: 200,
      });
      for (const [method, type] of [
        ['PUT', 'application/json'],
        ['PATCH', 'application/merge-patch+json'],
      ] as const) {
        const { code, detail } = await send(method, at('a'), '{"id":8}', type);
        expect(code, method).to.equal('read_only');
        expect(detail).to.include(`"${format}" only reads values`);
      }
      expect((await send('GET', at('a'))).value).to.include({ id: 7 });
    });
  }

  it('gzips a value that is patched', async () => {
    await start([['a', sample('gzip', 'java')]], 'gzip');
    await send('PATCH', at('a'), '{"n":1}', 'application/merge-patch+json');
    const raw = await fetch(url(at('a')), { headers: { accept: 'application/octet-stream' } });
    expect(gunzipSync(await raw.arrayBuffer()).toString()).to.equal('{"id":7,"n":1}');
  });

  it('orders doubles as numbers', async () => {
    await start(
      ['19.99', '-3', '0'].map((name) => [sample('double', `number ${name}`), name]),
      'string',
      { key: 'double' },
    );
    expect(await send('GET', at('19.990'))).to.include({ key: '19.99' });
    expect(keysOf(await send('GET', '/rpc/scan?from=-5'))).to.deep.equal(['-3', '0', '19.99']);
  });

  for (const [key, parts] of [
    ['time-window', { key: 'ana', start: '2026-03-01T10:00:00Z' }],
    ['protobuf', { 1: 'ana', 2: 7 }],
  ] as const) {
    it(`includes a row by the parts of its ${key} key`, async () => {
      await start([], 'json', { key });
      const value = Object.fromEntries(Object.entries(parts).map(([name, part]) => [`of${name}`, part]));
      await send('PUT', at(JSON.stringify(parts)), JSON.stringify(value));
      const self = { table: 'test', key: Object.fromEntries(Object.keys(parts).map((name) => [name, `of${name}`])) };
      const { entries } = await send('POST', '/rpc/query', JSON.stringify({ include: { self } }));
      expect(entries?.[0].included).to.deep.equal({ self: value });
    });
  }

  it('finds a binary UUID by its text in any letter case, and by its bytes', async () => {
    const id = 'f00dcafe-0000-4000-8000-ffeeddccbbaa';
    await start([[sample('uuid', 'id'), '1']], 'json', { key: 'uuid' });
    const inBase64 = `${at(sample('uuid', 'id').toString('base64'))}&keyEncoding=base64`;
    for (const path of [at(id), at(id.toUpperCase()), inBase64]) {
      expect(await send('GET', path)).to.include({ key: id, value: 1 });
    }
    expect((await send('PUT', at('f00d'), '2')).detail).to.include('must be a UUID');
  });

  it('continues a scan in base64 from the "after" that it has returned', async () => {
    const rows = ['user0001', 'user0002'].map((key): [Buffer, string] => [Buffer.from(key), '1']);
    await start(rows, 'json', { key: 'auto' });
    const scan = '/rpc/scan?keyEncoding=base64&limit=1';
    const { after } = await send('GET', scan);
    expect(keysOf(await send('GET', `${scan}&after=${after}`))).to.deep.equal(['user0002']);
  });

  for (const key of ['auto', 'bytes', 'uuid', 'json'] as const) {
    it(`takes back a key that a scan lists in base64, with the format ${key}`, async () => {
      await start([[Buffer.from([0xfb, 0xff]), '{"n":1}']], 'json', { key });
      expect(keysOf(await send('GET', '/rpc/scan'))).to.deep.equal(['+/8=']);
      const query = '?key=+/8=&keyEncoding=base64';
      await send('PATCH', `/rpc${query}`, '{"n":2}', 'application/merge-patch+json');
      expect(await send('GET', `/rpc${query}`)).to.deep.include({ value: { n: 2 } });
      const watch = (await fetch(url(`/rpc/watch${query}&initial=true`))).body!.getReader();
      expect(Buffer.from((await watch.read()).value!).toString()).to.include('"value":{"n":2}');
      await watch.cancel();
      const range = await send('GET', '/rpc/scan?from=+w==&keyEncoding=base64');
      expect(range.status).to.equal(key === 'auto' || key === 'bytes' ? 200 : 400);
      await send('DELETE', `/rpc${query}`);
      expect(keysOf(await send('GET', '/rpc/scan'))).to.deep.equal([]);
      expect((await send('GET', '/rpc?key=a&keyEncoding=base64')).detail).to.include('must be base64');
    });
  }

  it('refuses an include that lacks a part of a window', async () => {
    await start([], 'json', { key: 'session-window' });
    const include = { self: { table: 'test', key: { key: 'name', start: 'at' } } };
    const { detail } = await send('POST', '/rpc/query', JSON.stringify({ include }));
    expect(detail).to.include('have "key", "start", "end"');
  });

  it('finds a window by its time in any form, and the windows of a key by a range', async () => {
    await start([[sample('time-window', 'ana'), '1']], 'string', { key: 'time-window' });
    for (const start of ['2026-03-01T11:00:00+01:00', 1_772_359_200_000]) {
      expect(await send('GET', at(JSON.stringify({ start, key: 'ana' })))).to.include({ value: '1' });
    }
    const [earlier, later] = ['09', '11'].map((hour) => `{"key":"ana","start":"2026-03-01T${hour}:00:00.000Z"}`);
    for (const key of [later!, earlier!, '{"key":"eva","start":0}']) await send('PUT', at(key), '"2"');
    const from = encodeURIComponent('{"key":"ana","start":"2026-03-01T09:30:00Z"}');
    const keys = keysOf(await send('GET', `/rpc/scan?from=${from}&to=b`));
    expect(keys).to.deep.equal(['{"key":"ana","start":"2026-03-01T10:00:00.000Z"}', later]);
  });
});
