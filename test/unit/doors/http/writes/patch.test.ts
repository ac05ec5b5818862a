import avsc from 'avsc';
import { expect } from 'chai';
import { framingOf, schemaHeader, withSchemaId } from '../../../../../src/formats/schema-id.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, recorded } from '../../../../support/nodes/schema-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';

describe('PATCH with a merge patch', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  const patch = (body: string | Buffer, query = 'key=k', headers = {}) =>
    ask(node, 'PATCH', `/rpc?${query}`, {
      body,
      headers: { 'content-type': 'application/merge-patch+json', ...headers },
    });
  /** `written`, or the code of the error. */
  const outcome = async (...request: Parameters<typeof patch>) => (await patch(...request)).json().code ?? 'written';
  const found = (key = 'k') => node.table.peek(Buffer.from(key)).found!;
  const get = async (key = 'k') => (await ask(node, 'GET', `/rpc?key=${key}&headers=true`)).json();

  for (const format of ['auto', 'json', 'string', 'bytes', 'connect'] as const) {
    it(`changes only the named fields, with the format ${format}`, async () => {
      node = await nodeOver([['k', '{"id":9007199254740993,"price":12.50,"é":{"a":1,"b":2},"old":1}']], format);
      const answer = await patch('{"é":{"a":1.10},"old":null,"__proto__":{"x":"ü"}}');
      expect(answer.json()).to.include({ key: 'k', partition: 0, offset: found().offset });
      expect(String(found().value)).to.equal(
        '{"id":9007199254740993,"price":12.50,"é":{"a":1.10,"b":2},"__proto__":{"x":"ü"}}',
      );
    });
  }

  it('keeps the expiry, the content type and the headers, and sets a new expiry with ttlMs', async () => {
    node = await nodeOver([], 'auto');
    const headers = [{ name: 'ce_type', value: 'paid' }];
    const listed = encodeURIComponent(JSON.stringify([...headers, { name: 'ce_id', value: '7' }]));
    const contentType = 'application/vnd.order+json';
    await ask(node, 'PUT', `/rpc?key=k&ttlMs=5000&headers=${listed}`, {
      body: '{}',
      headers: { 'content-type': contentType },
    });
    const expiresAtMs = node.clock.wallMs + 5_000;
    node.clock.wallMs += 1_000;
    await patch('{"a":1}');
    expect(found()).to.include({ latin1: '{"a":1}', contentType, expiresAtMs });
    expect((await get()).headers).to.deep.equal(headers);
    await patch('{"a":2}', 'key=k&ttlMs=9000');
    expect(found()).to.include({ latin1: '{"a":2}', expiresAtMs: node.clock.wallMs + 9_000 });
    await patch('');
    expect(found()).to.include({ latin1: '{"a":2}', expiresAtMs: undefined });
  });

  it('takes If-Match', async () => {
    node = await nodeOver([['k', '{}']], 'json');
    const first = await patch('{"a":1}');
    const condition = { 'if-match': first.headers.etag };
    const second = await patch('{"b":2}', 'key=k', condition);
    const third = await patch('{"c":3}', 'key=k', condition);
    expect([second.status, third.status, third.headers.etag]).to.deep.equal([200, 412, second.headers.etag]);
    expect(found().latin1).to.equal('{"a":1,"b":2}');
  });

  it('refuses what it cannot do, and writes nothing', async () => {
    const nested = (depth: number) => `${'{"a":'.repeat(depth)}1${'}'.repeat(depth)}`;
    const large = JSON.stringify({ a: 'x'.repeat(600) });
    node = await nodeOver(Object.entries({ k: large, text: 'hello', deep: nested(101) }), 'auto', {
      valueBytesMax: 1_000,
    });
    for (const [code, ...request] of [
      ['key_not_found', '{}', 'key=none'],
      ['value_not_json', '{}', 'key=text'],
      ['value_not_json', '{}', 'key=deep'],
      ['request_malformed', '{"a":'],
      ['request_malformed', '{"a":"'],
      ['request_malformed', Buffer.from('{"a":"\xff"}', 'latin1')],
      ['request_malformed', nested(101)],
      ['value_too_large', `{"a":null}${' '.repeat(1_000)}`],
      ['value_too_large', large.replace('"a"', '"b"')],
      ['body_unexpected', '[]', 'key=k', { 'content-type': 'application/json-patch+json' }],
    ] as [string, ...Parameters<typeof patch>][]) {
      expect(await outcome(...request), String(request)).to.equal(code);
    }
    expect([found().offset, found('text').offset, found('deep').offset]).to.deep.equal([0, 1, 2]);
    expect(await outcome(nested(100))).to.equal('written');
  });

  it('needs the rights to read and to write the key', async () => {
    const file = new AccessFile({ both: ['read:test/k', 'write:test/k'], reader: ['read'], writer: ['write'] });
    try {
      node = await nodeOver(Object.entries({ k: '{}', other: '{}' }), 'json', { accessFile: file.path });
      const as = (name: string, key = 'k') => outcome(`{"${name}":1}`, `key=${key}`, basic(name));
      const refused = [await as('reader'), await as('writer'), await as('both', 'other')];
      expect(new Set(refused)).to.deep.equal(new Set(['access_denied']));
      expect([await as('both'), found().latin1]).to.deep.equal(['written', '{"both":1}']);
    } finally {
      file.remove();
    }
  });

  it('replaces a long, and takes nothing else for it', async () => {
    node = await nodeOver([['k', Buffer.alloc(8)]], 'long');
    expect([await outcome('9007199254740993'), await outcome('{"a":1}')]).to.deep.equal(['written', 'value_mismatch']);
    expect(found().value.readBigInt64BE()).to.equal(9007199254740993n);
  });

  it('finds a key by its value, and keeps the envelope of Kafka Connect', async () => {
    const [[key, value]] = recorded('dflt.public.items') as [[string, string]];
    node = await nodeOver([[key, value]], 'connect', { key: 'connect' });
    const before = (await get('1')).value as { after: { price: string } };
    expect(await outcome('{"after":{"price":"7.25"}}', 'key=1')).to.equal('written');
    expect((await get('1')).value).to.deep.equal({ ...before, after: { ...before.after, price: '7.25' } });
    expect(await outcome('{"after":{"colour":"red"}}', 'key=1')).to.equal('value_mismatch');
    await patch(JSON.stringify({ after: { price: before.after.price } }), 'key=1');
    expect(String(found(key).value)).to.equal(value);
    expect(await outcome('{}', 'key=2')).to.equal('key_not_found');
  });

  it('is refused where the table follows a database', async () => {
    node = await nodeOver(recorded('dflt.public.items'), 'debezium', { key: 'connect' });
    expect(await outcome('{"name":"x"}', 'key=42')).to.equal('read_only');
  });

  describe('and a schema registry', () => {
    const fields = [
      { name: 'stock', type: 'int' },
      { name: 'ref', type: ['int', 'long'] },
      { name: 'note', type: ['null', 'string'] },
      { name: 'unit', type: 'string', default: 'piece' },
    ];
    const schema = { type: 'record' as const, name: 'Item', fields };
    const later = { ...schema, fields: [...fields, { name: 'color', type: 'string', default: 'red' }] };
    const type = avsc.Type.forSchema(schema as avsc.Schema, { wrapUnions: true });
    const item = { stock: 1, ref: { long: 5 }, note: { string: 'new' }, unit: 'kg' };
    const framed = (id: number, data: Buffer) => Buffer.concat([framingOf({ id }), data]);
    const proto = 'syntax = "proto3"; message Other {} message Item { int32 stock = 1; string name = 2; }';
    const hex = (text: string) => Buffer.from(text, 'hex');
    let server: ScriptedRegistry;

    beforeEach(async () => {
      server = await scriptedRegistry({
        'schemas/ids/1': registered(schema),
        'subjects/test-value/versions/latest': registered(later, { id: 2 }),
        'schemas/ids/3': registered(proto, { schemaType: 'PROTOBUF' }),
        'schemas/ids/4': registered({ properties: { stock: { minimum: 0 } } }, { schemaType: 'JSON' }),
      });
    });
    afterEach(() => server.stop());

    for (const format of ['registry', 'auto', 'connect'] as const) {
      it(`keeps the Avro schema of the value and the types of its unions, with the format ${format}`, async () => {
        node = await nodeOver([['k', framed(1, type.toBuffer(item))]], format, { server });
        expect(await outcome('{"stock":2,"note":null,"unit":null}')).to.equal('written');
        for (const body of ['{"color":"blue"}', '{"stock":null}', '{"stock":"many"}']) {
          expect(await outcome(body), body).to.equal('value_mismatch');
        }
        expect(found().value).to.deep.equal(framed(1, type.toBuffer({ ...item, stock: 2, note: null, unit: 'piece' })));
      });
    }

    it('keeps the Protobuf message, also if a header names it', async () => {
      node = await nodeOver([['k', framed(3, hex('02020801120161'))]], 'registry', { server });
      const contentType = withSchemaId(undefined, new Map([[schemaHeader, framed(3, hex('0202'))]]));
      await putIn(node.table, Buffer.from('h'), hex('0801120161'), { wait: 'applied', contentType });
      for (const key of ['k', 'h']) expect(await outcome('{"stock":2}', `key=${key}`)).to.equal('written');
      expect([found().value, found('h').value]).to.deep.equal([framed(3, hex('02020802120161')), hex('0802120161')]);
      expect((await get('h')).value).to.deep.equal({ stock: 2, name: 'a' });
    });

    it('does not lose Protobuf fields that the schema lacks', async () => {
      node = await nodeOver([['k', framed(3, hex('020208011807'))]], 'registry', { server });
      expect((await patch('{"stock":2}')).json().detail).to.include('fields that its schema lacks');
    });

    it('checks the result against a JSON Schema', async () => {
      node = await nodeOver([['k', framed(4, Buffer.from('{"price":1.50,"stock":1}'))]], 'auto', { server });
      expect([await outcome('{"stock":0}'), await outcome('{"stock":-1}')]).to.deep.equal([
        'written',
        'value_mismatch',
      ]);
      expect(found().value).to.deep.equal(framed(4, Buffer.from('{"price":1.50,"stock":0}')));
    });

    it('leaves a value without a schema so, and refuses one that does not fit its own', async () => {
      node = await nodeOver(Object.entries({ k: '{}', bad: framed(1, hex('02')) }), 'auto', { server });
      expect([await outcome('{"a":1}'), await outcome('{}', 'key=bad')]).to.deep.equal(['written', 'value_not_json']);
      expect(found().latin1).to.equal('{"a":1}');
    });

    it('returns 503 while the schema is unavailable', async () => {
      server.isDown = true;
      node = await nodeOver([['k', framed(1, type.toBuffer(item))]], 'registry', { server });
      expect([await outcome('{"stock":2}'), found().offset]).to.deep.equal(['schema_unavailable', 0]);
    });
  });
});
