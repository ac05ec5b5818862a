import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../../../../support/fakes/scripted-registry.ts';
import { type HexRecord, nodeWith, type Settings } from '../../../../support/registry/apicurio/records.ts';

const read = (name: string) =>
  readFileSync(new URL(`../../../../support/registry/apicurio/${name}`, import.meta.url), 'utf8');
const records = JSON.parse(read('records.json')) as HexRecord[];
const recordOf = (topic: string) => records.find((record) => record.topic === topic)!;

const avro = (name: string, ...fields: [string, unknown][]) => ({
  type: 'record',
  name,
  namespace: 'shop',
  fields: fields.map(([name, type]) => ({ name, type })),
});
const keySchema = avro('Key', ['id', 'int']);
const proto = `syntax = "proto3"; package shop; import "city.proto";
  message Address { string street = 1; } message User { string name = 1; .shop.City city = 2; }`;
/** Each schema with its content id and its global ids in the recording. */
const schemas: [text: string, contentId: number, globalIds: number[]][] = [
  [JSON.stringify(keySchema), 1, [1, 5, 9, 15, 19, 23, 27]],
  [JSON.stringify(avro('User', ['name', 'string'], ['city', avro('City', ['zip', 'string'])])), 2, [2, 6, 28]],
  [proto, 12, [12, 16]],
  [read('user.json'), 26, [20, 24]],
  [JSON.stringify(avro('User', ['name', 'string'], ['age', 'int'])), 40, [41]],
];
const ana = { name: 'Ana', city: { zip: 'E1' } };
const longId = (id: number) => id.toString(16).padStart(16, '0');

describe("records of Apicurio 2's serializers", () => {
  let server: ScriptedRegistry;
  let node: Awaited<ReturnType<typeof nodeWith>>;

  beforeEach(async () => {
    server = await scriptedRegistry();
    const serve = (path: string, text: string, references: object[] = []) => {
      server.answers[`apis/registry/v2/${path}`] = (response: ServerResponse) => void response.end(text);
      server.answers[`apis/registry/v2/${path}/references`] = references;
    };
    serve(
      'groups/default/artifacts/city.proto/versions/1',
      'syntax = "proto3"; package shop; message City { string zip = 1; }',
    );
    for (const [text, contentId, globalIds] of schemas) {
      const references = text === proto ? [{ artifactId: 'city.proto', version: '1', name: 'city.proto' }] : [];
      for (const path of [`contentIds/${contentId}`, ...globalIds.map((id) => `globalIds/${id}`)]) {
        serve(`ids/${path}`, text, references);
      }
    }
    for (const { topic } of records) latestKey(topic, keySchema);
  });

  afterEach(async () => {
    await node.stop();
    await server.stop();
  });

  function latestKey(topic: string, schema: object): void {
    server.answers[`apis/ccompat/v7/subjects/${topic}-key/versions/latest`] = registered(schema, { id: 1 });
  }

  async function start(topic: readonly HexRecord[], settings: Partial<Settings> = {}): Promise<void> {
    node = await nodeWith(topic, { url: `${server.url}/apis/ccompat/v7`, ...settings });
  }

  for (const record of records.filter(({ topic }) => !topic.endsWith('text'))) {
    it(`are patched in their own framing: ${record.topic}`, async () => {
      await start([record]);
      const before = await node.get('42');
      await node.patch('42', { name: 'Eva' });
      expect(await node.get('42')).to.deep.include({
        value: { ...(before.value as object), name: 'Eva' },
        schema: before.schema,
      });
      expect(await node.patch('42', { name: 'Ana' })).to.equal(record.value);
    });

    it(`are read, written back, added and deleted in their own framing: ${record.topic}`, async () => {
      await start([record]);
      const { key, value } = await node.get('42');
      expect([key, value]).to.deep.equal(['{"id":42}', record.topic.startsWith('json') ? { name: 'Ana' } : ana]);
      expect(await node.written('PUT', '/rpc?key=42', value)).to.deep.equal(record);
      const added = await node.written('POST', '/rpc/batch', { writes: [{ key: '43', value }] });
      expect(added).to.deep.equal({ ...record, key: record.key.replace(/54$/, '56') });
      const headers = Object.fromEntries(Object.entries(record.headers).filter(([name]) => name.includes('.key.')));
      expect(await node.written('DELETE', '/rpc?key=42')).to.deep.equal({ ...record, value: null, headers });
    });
  }

  it('are decoded with `auto`, and a key is one row under two global ids', async () => {
    const record = recordOf('avro-payload-globalId');
    await start([{ ...record, key: `00${longId(1)}54`, value: '' }, record], { key: 'auto', value: 'auto' });
    expect(await node.get('42')).to.deep.include({ value: ana, schema: { id: 6, type: 'AVRO' } });
    await node.written('DELETE', '/rpc?key=42');
    expect((await node.send('GET', '/rpc?key=42')).status).to.equal(404);
  });

  it('are decoded with the format `connect`', async () => {
    await start([recordOf('avro-headers-globalId')], { value: 'connect' });
    expect((await node.get('42')).value).to.deep.equal(ana);
  });

  it('take the schema of another value if their own does not fit, and never the framing of Confluent', async () => {
    const record = recordOf('avro-payload-globalId');
    const newer = { ...record, key: `00${longId(5)}02`, value: `00${longId(41)}024102` };
    server.answers[`apis/ccompat/v7/subjects/${record.topic}-value/versions/latest`] = registered('"int"', { id: 9 });
    await start([record, newer]);
    expect((await node.written('PUT', '/rpc?key=42', { name: 'A', age: 1 })).value).to.equal(newer.value);
    expect((await node.send('PUT', '/rpc?key=42', 7)).json().code).to.equal('value_mismatch');
  });

  it('keep their headers when their expiry changes', async () => {
    const record = recordOf('protobuf-headers-globalId');
    await start([record]);
    const { headers } = await node.written('PATCH', '/rpc?key=42&ttlMs=100000');
    expect(headers).to.deep.include(record.headers);
    expect(Buffer.from(headers['content-type']!, 'hex').toString()).to.equal('application/octet-stream');
    expect((await node.get('42')).schema).to.deep.equal({ id: 12, type: 'PROTOBUF', recordName: 'shop.User' });
  });

  it('are decoded with the schemas on disk while the registry is down', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bitacora-schemas-'));
    try {
      await start([recordOf('protobuf-payload-globalId')], { folder });
      await node.get('42');
      await node.stop();
      server.isDown = true;
      await start([recordOf('protobuf-payload-globalId')], { folder });
      expect((await node.get('42')).value).to.deep.equal(ana);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  it("are neither decoded nor overwritten in Avro's JSON encoding", async () => {
    await start([{ ...recordOf('avro-headers-globalId-text'), key: '61' }], { key: 'string' });
    expect((await node.get('a')).decodeError).to.contain("Avro's JSON encoding");
    expect((await node.send('PUT', '/rpc?key=a', ana)).json().detail).to.contain("Avro's JSON encoding");
  });

  it("name the setting if the registry's URL is not Apicurio's", async () => {
    await start([{ ...recordOf('avro-payload-globalId'), key: '61' }], { key: 'string', url: server.url });
    expect((await node.get('a')).decodeError).to.contain('must end in /apis/ccompat/v7');
  });

  it("get no new key with the header of another schema than the key's", async () => {
    const record = recordOf('avro-headers-globalId');
    latestKey(record.topic, avro('Key', ['id', 'long']));
    await start([record]);
    expect(await node.written('PUT', '/rpc?key=42', ana)).to.deep.equal(record);
    expect((await node.send('PUT', '/rpc?key=43', ana)).json().detail).to.contain('name their schema in a header');
  });

  it('are found by a key without framing that begins like one', async () => {
    const record = { ...recordOf('avro-headers-globalId'), key: '0006616263' };
    latestKey(record.topic, avro('Key', ['id', 'int'], ['shop', 'string']));
    await start([record]);
    expect(await node.get(encodeURIComponent('{"shop":"abc","id":0}'))).to.deep.include({ value: ana });
  });

  describe('whose key names its schema in a header', () => {
    const base = recordOf('avro-payload-globalId');
    const keyed = (key: string, header: string) => ({ ...base, key, headers: { __key_schema_id: header } });
    const keys = async (): Promise<string[]> =>
      ((await node.send('GET', '/rpc/scan?order=key')).json().entries as { key: string }[]).map(({ key }) => key);

    /** Registers the versions of the keys' subject, with ids like their numbers. A null stands for a deleted one. */
    function versions(schemaType: string, ...all: (object | string | null)[]): void {
      for (const [i, schema] of all.entries()) {
        const subject = `subjects/${base.topic}-key/versions`;
        for (const path of schema === null
          ? []
          : [`schemas/ids/${i + 1}`, `${subject}/${i + 1}`, `${subject}/latest`]) {
          server.answers[`apis/ccompat/v7/${path}`] = registered(schema, { id: i + 1, version: i + 1, schemaType });
        }
      }
    }

    it('are found and written with the version of the schema that each key has', async () => {
      const wide = { ...keySchema, fields: [...keySchema.fields, { name: 'shop', type: 'string', default: '' }] };
      versions('AVRO', keySchema, null, wide);
      const old = keyed('54', '0000000001');
      const other = keyed('56', '0000000001');
      const newer = keyed('020261', '0000000003');
      await start([newer, other, keyed('ff', '0000000001'), old]);
      expect(await keys()).to.have.members(['{"id":42}', '{"id":43}', '{"id":1,"shop":"a"}', '/w==']);
      expect(await node.written('PUT', '/rpc?key=42', ana)).to.deep.equal(old);
      expect(await node.written('DELETE', '/rpc?key=42')).to.deep.equal({ ...old, value: null });
      expect(await node.written('PUT', '/rpc?key={"id":42}', ana)).to.deep.equal(old);
      expect(await node.written('PUT', '/rpc?key={"id":2}', ana)).to.deep.equal(keyed('0400', '0000000003'));
    });

    it('keep that header in the tombstone of an expired value', async () => {
      versions('AVRO', keySchema);
      await start([keyed('54', '0000000001')]);
      await node.send('PATCH', '/rpc?key=42&ttlMs=10');
      expect(await node.tombstoneHeadersAfter(10)).to.include({ __key_schema_id: '0000000001' });
    });

    it('are decoded in Protobuf', async () => {
      versions('PROTOBUF', 'syntax = "proto3"; message Key { int32 id = 1; message Inner {} }');
      await start([keyed('082a', '000000000100'), keyed('1001', '000000000100')]);
      expect(await keys()).to.deep.equal(['{"id":42}', 'EAE=']);
      expect((await node.get('42')).value).to.deep.equal(ana);
      expect(await node.written('PUT', '/rpc?key=43', ana)).to.deep.equal(keyed('082b', '000000000100'));
    });

    it('are not taken for the first of several messages', async () => {
      versions('PROTOBUF', 'syntax = "proto3"; message Order { int32 cents = 1; } message Key { int32 id = 1; }');
      await start([keyed('082a', '00000000010202')]);
      expect(await keys()).to.deep.equal(['CCo=']);
    });
  });

  it("keep Confluent's header for the key, too", async () => {
    const record = { ...recordOf('avro-payload-globalId'), key: '54', headers: { __key_schema_id: '0000000001' } };
    server.answers['apis/ccompat/v7/schemas/ids/1'] = registered(keySchema);
    await start([record]);
    expect(await node.written('PUT', '/rpc?key=43', ana)).to.deep.equal({ ...record, key: '56' });
  });
});
