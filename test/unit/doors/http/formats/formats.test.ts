import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { pino } from 'pino';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { type Schema, SchemaRegistry } from '../../../../../src/formats/registry.ts';
import { systemClock } from '../../../../../src/runtime/clock.ts';
import { ask, type RequestParts } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

const user = { type: 'record', name: 'User', fields: [{ name: 'age', type: 'int' }] };
const proto = 'syntax = "proto3"; message A { message B { int32 n = 1; } } message C { string s = 1; }';
const guid = '00112233-4455-6677-8899-aabbccddeeff';
const json = { 'content-type': 'application/json' };
const hex = (text: string) => Buffer.from(text, 'hex');

describe('a table with a schema registry', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry;
  let folder: string;
  const nodes: TestNode[] = [];
  let auto: TestNode;
  let strict: TestNode;
  const start = async (key: FormatName, value: FormatName) => {
    const node = await startReadyNode({ format: tableFormat({ topic: 't', key, value, registry }) });
    nodes.push(node);
    return node;
  };
  before(async () => {
    server = await scriptedRegistry({
      'schemas/ids/7': registered(user),
      'schemas/ids/8': registered({ type: 'object' }, { schemaType: 'JSON' }),
      'schemas/ids/9': registered(proto, { schemaType: 'PROTOBUF' }),
      [`schemas/guids/${guid}`]: registered(proto, { schemaType: 'PROTOBUF' }),
      'subjects/t-value/versions/latest': registered(user, { id: 7 }),
      'subjects/t-key/versions/latest': registered({ ...user, name: 'Key' }, { id: 3 }),
      'schemas/ids/3': registered({ ...user, name: 'Key' }),
    });
    folder = await mkdtemp(join(tmpdir(), 'schemas-'));
    registry = new SchemaRegistry(
      { url: server.url },
      { folder, clock: systemClock, logger: pino({ level: 'silent' }) },
    );
    auto = await start('bytes', 'auto');
    strict = await start('registry', 'registry');
  });
  after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    registry.stop();
    await server.stop();
    // A schema may still be on its way to the disk.
    await rm(folder, { recursive: true, maxRetries: 10 });
  });

  const get = async (node: TestNode, key: string, headers: RequestParts['headers'] = {}) =>
    ask(node, 'GET', `/rpc?key=${key}`, { headers });
  const write = async (node: TestNode, value: Buffer, headers?: Record<string, string>) => {
    const { log } = node;
    const parts = headers && { headers: new Map(Object.entries(headers).map(([name, text]) => [name, hex(text)])) };
    const { offset } = await log.append({ partition: 0, key: Buffer.from('k'), value, timestampMs: 0, ...parts });
    await until(() => node.table.peek(Buffer.from('k')).position > offset);
  };

  for (const [what, value, expected, headers] of [
    ['Avro', '00000000070e', { value: { age: 7 }, schema: { id: 7, type: 'AVRO' } }],
    [
      'JSON Schema',
      `0000000008${Buffer.from('{"a":1}').toString('hex')}`,
      { value: { a: 1 }, schema: { id: 8, type: 'JSON' } },
    ],
    ['the first Protobuf message', '000000000900', { value: {}, schema: { id: 9, type: 'PROTOBUF' } }],
    [
      'a later Protobuf message',
      '000000000902020a0161',
      { value: { s: 'a' }, schema: { id: 9, type: 'PROTOBUF', recordName: 'C' } },
    ],
    [
      'a Protobuf message within another',
      '00000000090400000805',
      { value: { n: 5 }, schema: { id: 9, type: 'PROTOBUF', recordName: 'A.B' } },
    ],
    [
      'a GUID in a header',
      '0a0161',
      { value: { s: 'a' }, schema: { guid, type: 'PROTOBUF', recordName: 'C' } },
      { __value_schema_id: `01${guid.replaceAll('-', '')}0202` },
    ],
    [
      'an id in a header',
      '0e',
      { value: { age: 7 }, schema: { id: 7, type: 'AVRO' } },
      { __value_schema_id: '0000000007' },
    ],
    ['text', Buffer.from('text').toString('hex'), { value: 'text' }],
    ['a long', '0000000000000005', { value: '\0\0\0\0\0\0\0\u0005' }],
    [
      'a value that its schema does not fit',
      '000000000705ff',
      {
        value: 'AAAAAAcF/w==',
        encoding: 'base64',
        decodeError: 'The value does not fit its schema: bytes are left over.',
      },
    ],
    [
      'an unknown schema',
      '0000000063ff',
      { value: 'AAAAAGP/', encoding: 'base64', decodeError: 'The schema registry has nothing at /schemas/ids/99.' },
    ],
  ] as [string, string, object, Record<string, string>?][]) {
    it(`shows ${what}, and returns its bytes as they are`, async () => {
      await write(auto, hex(value), headers);
      const { partition, offset, timestamp, source, key, keyEncoding, contentType, ...rest } = (
        await get(auto, 'k')
      ).json();
      expect(rest).to.deep.equal(expected);
      expect((await get(auto, 'k', { accept: 'application/octet-stream' })).body).to.deep.equal(hex(value));
    });
  }

  it('reads Avro without framing by the latest schema, if the format says so', async () => {
    await strict.log.append({ partition: 0, key: Buffer.from('bare'), value: hex('0e'), timestampMs: 0 });
    await until(() => strict.table.peek(Buffer.from('bare')).found !== undefined);
    const scan = (await ask(strict, 'GET', '/rpc/scan?limit=1')).json() as { entries: object[] };
    // The key is no Avro, and is in base64 so that no key of the schema is taken for it.
    expect(scan.entries[0]).to.deep.include({
      key: 'YmFyZQ==',
      keyEncoding: 'base64',
      value: { age: 7 },
      schema: { id: 7, type: 'AVRO' },
    });
  });

  it('reads, finds and patches Protobuf without framing as the first message of the latest schema', async () => {
    const order = 'syntax = "proto3"; message Order { int32 id = 1; string state = 2; } message C { string s = 1; }';
    server.answers['subjects/orders-value/versions/latest'] = registered(order, { id: 10, schemaType: 'PROTOBUF' });
    const format = tableFormat({ topic: 'orders', key: 'string', value: 'registry', registry });
    const node = await startReadyNode({ format });
    nodes.push(node);
    for (const [bytes, value] of [
      ['', {}],
      // This value has the indexes of its message, but no id.
      ['02020a0178', { s: 'x' }],
      ['0801120470616964', { id: 1, state: 'paid' }],
    ] as const) {
      await write(node, hex(bytes));
      expect((await get(node, 'k')).json()).to.deep.include({ value });
    }
    expect((await ask(node, 'POST', '/rpc/query', { body: '{"where":{"id":1}}' })).text).to.include('"paid"');
    await ask(node, 'PATCH', '/rpc?key=k', {
      headers: { 'content-type': 'application/merge-patch+json' },
      body: '{"id":2}',
    });
    expect((await get(node, 'k', { accept: 'application/octet-stream' })).body).to.deep.equal(hex('0802120470616964'));
    // The text "hi" is also field 13 with the number 105.
    await write(node, Buffer.from('hi'));
    expect((await get(node, 'k')).text)
      .to.include('"value":"hi"')
      .and.include('none of its fields');
  });

  it('does not use the rows and indexes of an older snapshot if they lack Protobuf without framing', async () => {
    const latest = 'subjects/orders-value/versions/latest';
    const byId = 'schemas/ids/10';
    const order = 'syntax = "proto3"; message Order { int32 id = 1; }';
    server.answers[latest] = server.answers[byId] = registered(order, { id: 10, schemaType: 'PROTOBUF' });
    const formatOf = () => tableFormat({ topic: 'orders', key: 'string', value: 'registry', registry }).value;
    const adoptedAfter = async (bytes: string) => {
      const format = formatOf();
      const latin1 = hex(bytes).toString('latin1');
      await format.prepare!(latin1);
      expect(format.members(latin1)).to.include('{"id":1}');
      const saved = format.schemas!.toText();
      // Earlier releases saved the registry's fingerprints as they are.
      const paths = Object.keys(JSON.parse(saved).fingerprints);
      const fingerprints = Object.fromEntries(
        paths.map((path) => [path, (registry.known(path) as Schema).fingerprint]),
      );
      const older = JSON.stringify({ version: 1, fingerprints });
      return { own: await formatOf().schemas!.adopt(saved), older: await formatOf().schemas!.adopt(older) };
    };
    expect(await adoptedAfter('0801')).to.deep.equal({ own: true, older: false });
    expect(await adoptedAfter('000000000a000801')).to.deep.equal({ own: true, older: true });
  });

  it('writes keys and values with the latest schemas, and shows them everywhere', async () => {
    const key = '{"age":1}';
    const target = `/rpc?key=${encodeURIComponent(key)}`;
    const written = await ask(strict, 'PUT', target, { headers: json, body: '{"age": 41}' });
    expect(written.json()).to.include({ key });
    expect(strict.table.peek(hex('000000000302')).found?.value).to.deep.equal(hex('000000000752'));
    const entry = { key, value: { age: 41 }, schema: { id: 7, type: 'AVRO' } };
    const found = (await ask(strict, 'GET', target)).json();
    expect(found).to.deep.include(entry).and.not.have.property('contentType');
    const batch = (
      await ask(strict, 'POST', '/rpc/batch', { body: JSON.stringify({ keys: [key, '{"age":2}'] }) })
    ).json();
    expect((batch.values as object[])[0]).to.deep.include(entry);
    expect((batch.values as object[])[1]).to.include({ key: '{"age":2}', code: 'key_not_found' });
    const scan = (await ask(strict, 'GET', `/rpc/scan?from=${encodeURIComponent(key)}&limit=1`)).json();
    expect((scan.entries as object[])[0]).to.deep.include(entry);
    expect((await ask(strict, 'DELETE', target)).json()).to.include({ key });
    expect((await ask(strict, 'GET', target)).status).to.equal(404);
  });

  it('refuses a value that does not fit, and names the field', async () => {
    const key = encodeURIComponent('{"age":1}');
    const answer = await ask(strict, 'PUT', `/rpc?key=${key}`, { headers: json, body: '{"age":"x"}' });
    expect(answer.json()).to.deep.include({
      status: 422,
      code: 'value_mismatch',
      detail: 'The value does not fit the format of the table: "age" must be a whole number of 32 bits, not "x".',
    });
    expect((await ask(strict, 'GET', '/rpc?key=x')).json()).to.include({ status: 400, code: 'parameter_invalid' });
  });

  it('stores application/octet-stream as it is', async () => {
    const headers = { 'content-type': 'application/octet-stream' };
    await ask(strict, 'PUT', '/rpc?key=%00%00%00%00%03%08', { headers, body: hex('ff') });
    expect(strict.table.peek(hex('000000000308')).found?.value).to.deep.equal(hex('ff'));
  });

  it('has another ETag when a schema turns up', async () => {
    await write(auto, hex('00000000140e'));
    const { headers, text } = await get(auto, 'k');
    expect(text).to.include('decodeError');
    expect((await get(auto, 'k', { 'if-none-match': headers.etag! })).status).to.equal(304);
    const later = new SchemaRegistry(
      { url: server.url },
      { folder, clock: systemClock, logger: pino({ level: 'silent' }) },
    );
    server.answers['schemas/ids/20'] = registered(user);
    const other = await startReadyNode({
      log: auto.log,
      format: tableFormat({ topic: 't', key: 'bytes', value: 'auto', registry: later }),
    });
    nodes.push(other);
    expect((await get(other, 'k', { 'if-none-match': headers.etag! })).json()).to.deep.include({ value: { age: 7 } });
    later.stop();
  });

  it('finds keys of both kinds, if the format is left open and the keys have a schema', async () => {
    const node = await start('auto', 'auto');
    const record = encodeURIComponent('{"age":1}');
    const headers = { 'content-type': 'application/octet-stream' };
    await ask(node, 'PUT', `/rpc?key=${record}`, { headers, body: 'a' });
    await putIn(node.table, Buffer.from('text'), Buffer.from('b'), { wait: 'applied' });
    expect(node.table.peek(hex('000000000302')).found?.latin1).to.equal('a');
    expect((await get(node, record)).json()).to.include({ key: '{"age":1}', value: 'a' });
    expect((await get(node, 'text')).json()).to.include({ key: 'text', value: 'b' });
  });

  it('ends a scan early when a schema makes much of small values', async () => {
    const wide = {
      type: 'record',
      name: 'W',
      fields: Array.from({ length: 60 }, (_, i) => ({ name: `${i}`.padEnd(250, '_'), type: 'null' })),
    };
    server.answers['schemas/ids/30'] = registered(wide);
    const node = await start('auto', 'auto');
    const value = hex('000000001e');
    for (let i = 0; i < 2_500; i += 1) {
      await node.log.append({ partition: 0, key: Buffer.from(`${i}`), value, timestampMs: 0 });
    }
    await until(() => node.table.peek(Buffer.from('0')).position === 2_500);
    const page = await ask(node, 'GET', '/rpc/scan?limit=10000');
    expect(page.body.length).to.be.within(16 * 1024 * 1024, 32 * 1024 * 1024);
    expect(page.json()).to.have.property('after');
  });

  it('refuses writes that have no schema', async () => {
    const bare = await startReadyNode({
      format: tableFormat({ topic: 'u', key: 'auto', value: 'registry', registry }),
    });
    nodes.push(bare);
    // No schema for the keys, so they are what they are.
    const answer = await ask(bare, 'PUT', '/rpc?key=a', { headers: json, body: '5' });
    expect(answer.json()).to.include({ status: 503, code: 'schema_unavailable' });
    expect(answer.text).to.include('u-value');
  });
});
