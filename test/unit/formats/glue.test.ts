import { mkdtemp, rm } from 'node:fs/promises';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { keysWithOtherSpellings } from '../../../src/cli/data/load/other-spellings.ts';
import type { RowFile } from '../../../src/cli/data/row-files/row-file.ts';
import type { TableFormat } from '../../../src/formats/format.ts';
import { contentBytes, type FormatName, tableFormat } from '../../../src/formats/formats.ts';
import { jsonSchemaCodec } from '../../../src/formats/json-schema.ts';
import { glueProtobufCodec } from '../../../src/formats/protobuf/glue.ts';
import { glueRegionOf } from '../../../src/formats/registry/connection.ts';
import { fetchesMax } from '../../../src/formats/registry/glue-source.ts';
import { faultOf, type RegistryConnection, SchemaRegistry } from '../../../src/formats/registry.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import { TableApi } from '../../../src/table/api/table-api.ts';
import { ask } from '../../support/clients/http-client.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { avroVersion, glueFramed, scriptedGlue } from '../../support/fakes/scripted-glue.ts';
import { registered, type ScriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { HeldLog, startReadyNode } from '../../support/nodes/http-node.ts';
import { glueLogin } from '../../support/registry/glue/login.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { until } from '../../support/until.ts';

const user = (...added: string[]) => ({
  type: 'record',
  name: 'User',
  fields: [{ name: 'id', type: 'int' }, ...added.map((name) => ({ name, type: 'string', default: 'none' }))],
});
const versions = [
  avroVersion('users', 1, user()),
  avroVersion('users', 2, user('tier')),
  { ...avroVersion('users', 4, user('refused')), Status: 'FAILURE' },
  avroVersion('names', 5, 'string'),
];
const seven = glueFramed(1, Buffer.of(14), true);

describe('AWS Glue Schema Registry', () => {
  const registries: SchemaRegistry[] = [];
  let server: ScriptedRegistry;
  let connection: RegistryConnection;
  let clock: FakeClock;
  let folder: string;
  let warnings: string[];
  const variables = { ...process.env };

  beforeEach(async () => {
    server = await scriptedGlue(versions);
    connection = { url: server.url, ...glueLogin };
    clock = new FakeClock();
    warnings = [];
    folder = await mkdtemp(join(tmpdir(), 'glue-'));
  });
  afterEach(async () => {
    for (const registry of registries.splice(0)) registry.stop();
    for (const name of ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT', 'AWS_MAX_ATTEMPTS']) {
      if (variables[name] === undefined) delete process.env[name];
      else process.env[name] = variables[name];
    }
    await server.stop();
    await rm(folder, { recursive: true });
  });

  function newFormat(newestSchema = false, name: FormatName = 'registry'): TableFormat {
    // A test must never reach AWS, or make its client look for credentials.
    expect(connection.url).to.match(/^http:\/\/127\.0\.0\.1:/);
    if (connection.glueRegion !== undefined) expect(connection).to.include({ password: glueLogin.password });
    const logger = { ...silentLogger, warn: (line: string) => void warnings.push(line) };
    const registry = new SchemaRegistry(connection, { clock, logger, folder });
    registries.push(registry);
    return tableFormat({ topic: 'users', key: name, value: name, registry, newestSchema });
  }

  async function read(bytes: Buffer, { value } = newFormat()): Promise<{ value: unknown; decodeError?: string }> {
    await value.prepare!(bytes.toString('latin1'));
    return JSON.parse(`{${value.members(bytes.toString('latin1'))}}`);
  }

  function failWith(type: string): void {
    const body = JSON.stringify({ __type: type, message: 'a session token' });
    server.answers[''] = (response: ServerResponse) => void response.writeHead(400).end(body);
  }

  it('is asked once for a schema, with the current access key', async () => {
    const format = newFormat();
    const schema = { guid: versions[0]!.SchemaVersionId, type: 'AVRO' };
    expect(await read(seven, format)).to.deep.equal({ value: { id: 7 }, schema });
    await read(seven, format);
    Object.assign(connection, { username: 'renewed-id' });
    expect((await read(glueFramed(9, Buffer.of(0), false), format)).decodeError).to.include('has no schema version');
    const ids = server.logins.map((login) => /Credential=(.*)\/\d+\/eu-west-1\/glue/.exec(login!)?.[1]);
    expect(ids).to.deep.equal(['made-up-id', 'renewed-id']);
  });

  it('gives old rows the defaults of the latest available version, also from disk while it fails', async () => {
    expect((await read(seven, newFormat(true))).value).to.deep.equal({ id: 7, tier: 'none' });
    failWith('ExpiredTokenException');
    expect((await read(seven, newFormat(true))).value).to.deep.equal({ id: 7, tier: 'none' });
  });

  it('is asked again after a failure, whose message is not quoted', async () => {
    const working = server.answers['']!;
    failWith('AccessDeniedException');
    expect((await read(seven)).decodeError)
      .to.include('glue:GetSchemaVersion with "Resource": "*"')
      .and.not.include('session');
    failWith('InvalidSignatureException');
    const format = newFormat();
    expect((await read(seven, format)).decodeError)
      .to.include('check the login')
      .and.not.include('session');
    expect(format.value.lacksSchema!(seven.toString('latin1'))).to.equal(true);
    server.answers[''] = working;
    await clock.pass(5_000);
    await until(async () => (await read(seven, format)).decodeError === undefined);
  });

  it('counts as down if it does not respond', async () => {
    server.answers[''] = () => void clock.pass(5_000);
    expect((await read(seven)).decodeError).to.include('no response within 5000 ms');
  });

  for (const name of ['AWS_USE_FIPS_ENDPOINT', 'AWS_USE_DUALSTACK_ENDPOINT']) {
    it(`is asked at its URL although ${name} is set`, async () => {
      process.env[name] = 'true';
      expect((await read(seven)).value).to.deep.equal({ id: 7 });
      expect(warnings.join().includes('glue-fips')).to.equal(name.includes('FIPS'));
    });
  }

  function readMany(format: TableFormat) {
    return Promise.all(Array.from({ length: 30 }, (_, i) => read(glueFramed(10 + i, Buffer.of(0), false), format)));
  }

  it('gets a limited number of requests at once', async () => {
    const working = server.answers[''] as (response: ServerResponse) => void;
    const held: ServerResponse[] = [];
    server.answers[''] = (response: ServerResponse) => void held.push(response);
    const reads = readMany(newFormat());
    await until(async () => held.length >= fetchesMax);
    // Another client's request takes a round trip, in which further requests of the first one would arrive.
    server.answers[''] = working;
    await read(seven);
    expect(server.asked).to.have.length(fetchesMax + 1);
    for (const response of held) working(response);
    for (const { decodeError } of await reads) expect(decodeError).to.include('has no schema version');
  });

  it('fails the waiting requests too when it is down', async () => {
    failWith('ExpiredTokenException');
    for (const { decodeError } of await readMany(newFormat())) expect(decodeError).to.include('check the login');
    expect(server.asked).to.have.length(fetchesMax);
  });

  it('serves other schemas after it has throttled one, which is soon asked for again', async () => {
    process.env.AWS_MAX_ATTEMPTS = '1';
    const working = server.answers['']!;
    const format = newFormat();
    failWith('ThrottlingException');
    expect((await read(seven, format)).decodeError).to.include('ThrottlingException');
    expect(format.value.lacksSchema!(seven.toString('latin1'))).to.equal(true);
    server.answers[''] = working;
    expect((await read(glueFramed(5, Buffer.from('\x02a'), false), format)).value).to.equal('a');
    await clock.pass(1_000);
    await until(async () => (await read(seven, format)).decodeError === undefined);
  });

  it("has JSON Schemas that name Connect's types in connect.name", async () => {
    const data = 'org.apache.kafka.connect.data';
    const schemaWith = (member: string) => ({
      type: 'object',
      properties: {
        price: {
          oneOf: [
            { type: 'string', [member]: `${data}.Decimal`, 'connect.parameters': { scale: '2' } },
            { type: 'null' },
          ],
        },
        at: { type: 'integer', [member]: `${data}.Timestamp`, 'connect.type': 'int64' },
        zoned: { type: 'string', [member]: 'io.debezium.time.ZonedTimestamp' },
      },
    });
    const row = Buffer.from('{"price":"B88=","at":1767000000123,"zoned":"2026-01-01T02:00:00+02:00"}');
    const [titled, named] = ['title', 'connect.name'].map((member) =>
      jsonSchemaCodec(JSON.stringify(schemaWith(member)), []).forConnect!(),
    );
    expect(JSON.parse(named!.read(row))).to.include({ price: '19.99', at: '2025-12-29T09:20:00.123Z' });
    expect(named!.queried!(row)).to.equal(titled!.queried!(row));
  });

  it('has values that are refused if they inflate too far, are cut off, or lack the framing', async () => {
    const large = glueFramed(1, Buffer.alloc(2 ** 20 + 1), true);
    expect((await read(large)).decodeError).to.include('inflates to more than 1 MiB');
    expect(contentBytes(large, 'registry')).to.equal(2 ** 20);
    expect((await read(seven.subarray(0, -1))).decodeError).to.include('its zlib is damaged');
    expect((await read(Buffer.from('{}'))).decodeError).to.equal('It lacks the framing of AWS Glue.');
  });

  it('counts and shows the maps of Protobuf, whether a person or the serializer has registered them', () => {
    const entry = 'message ByIdEntry { option map_entry = true; string key = 1; int32 value = 2; }';
    for (const field of ['map<string, int32> by_id = 1;', `repeated .A.ByIdEntry by_id = 1; ${entry}`]) {
      const codec = glueProtobufCodec(`syntax = "proto3"; message B {} message A { ${field} message C {} }`);
      expect([0, 2, 3].map((index) => codec.nameOf!(Buffer.of(index)))).to.deep.equal(['A', 'A.C', 'B']);
      expect(codec.read(Buffer.from('000a050a01781007', 'hex'))).to.equal('{"byId":{"x":7}}');
      expect(() => codec.read(Buffer.of(4))).to.throw('no such message');
    }
  });

  it('validates a snapshot of its own, and none that was made with another kind of registry', async () => {
    const format = newFormat();
    await read(seven, format);
    const { schemas } = newFormat().value;
    expect(await schemas!.adopt(format.value.schemas!.toText(), true)).to.equal(true);
    expect(await schemas!.adopt('{"version":1,"fingerprints":{}}')).to.equal(false);
  });

  it('lets an empty table answer reads, although no key shows a schema', async () => {
    const node = await startReadyNode({ format: newFormat() });
    try {
      expect((await ask(node, 'GET', '/rpc?key=7')).status).to.equal(404);
      expect((await ask(node, 'GET', '/rpc/scan?from=7')).status).to.equal(200);
      expect((await ask(node, 'PUT', '/rpc?key=7', { body: '{"id":7}' })).text).to.include('"read_only"');
    } finally {
      await node.stop();
    }
  });

  for (const name of ['auto', 'connect'] as const) {
    it(`lets the format ${name} write no JSON, even if no stored value has its framing`, async () => {
      const format = newFormat(false, name);
      const node = await startReadyNode({ format });
      try {
        expect((await ask(node, 'PUT', '/rpc?key=7', { body: '{"id":7}' })).text).to.include('"read_only"');
        expect(() => format.value.checkWritable?.()).to.throw('only reads');
      } finally {
        await node.stop();
      }
    });
  }

  it('has compressed keys that are written only with the bytes of their producer', async () => {
    const keyOf = (letter: string): Buffer => glueFramed(5, Buffer.from(`\x28${letter.repeat(20)}`), true);
    const format = newFormat();
    const node = await startReadyNode({ format });
    const remove = (letter: string) => ask(node, 'DELETE', `/rpc?key=${letter.repeat(20)}`);
    try {
      await new TableApi(node.table).writes.one({ key: keyOf('a'), value: seven }, 'applied');
      expect((await remove('a')).status).to.equal(200);
      expect((await remove('a')).status).to.equal(200);
      expect(node.table.store.size).to.include({ values: 0, tombstones: 1 });
      expect((await remove('b')).text).to.include('"read_only"');
      // Other bytes would choose another partition.
      expect(format.keyValues!.respell(keyOf('b'), keyOf('a'))).to.equal(undefined);
    } finally {
      await node.stop();
    }
  });

  for (const [partitions, isFirstCompressed, outcomes] of [
    [1, true, ['condition_failed', 'written']],
    [7, false, ['condition_failed', 'written']],
    [7, true, ['read_only', 'read_only']],
  ] as const) {
    it(`never inserts a key twice, with ${partitions} partition(s) and ${isFirstCompressed ? '' : 'un'}compressed keys`, async () => {
      const keyOf = (letter: string, isCompressed: boolean) =>
        glueFramed(5, Buffer.from(`\x02${letter}`), isCompressed);
      const log = new HeldLog('test');
      const start = () => startReadyNode({ format: newFormat(), partitions, log });
      const nodes = [await start()];
      const write = (key: Buffer, onlyIf?: 'absent' | 'present', at = 0) =>
        new TableApi(nodes[at]!.table).writes.one({ key, value: seven, onlyIf }, 'applied').then(
          () => 'written',
          (error: BitacoraError) => error.code,
        );
      try {
        await write(keyOf('a', isFirstCompressed));
        expect(await write(keyOf('a', true), 'present')).to.equal('written');
        expect(await write(keyOf('a', false), 'absent')).to.equal('condition_failed');
        nodes.push(await start());
        const inserts = [true, false].map((isCompressed, at) => write(keyOf('c', isCompressed), 'absent', at));
        expect(await Promise.all(inserts)).to.have.members(outcomes);
        expect(await write(keyOf('e', true), 'present')).to.equal('condition_failed');
        const inOrder = [write(keyOf('e', true)), write(keyOf('e', true), 'absent')];
        expect(await Promise.all(inOrder)).to.deep.equal(['written', 'condition_failed']);
      } finally {
        await Promise.all(nodes.map((node) => node.stop()));
      }
    });
  }

  describe('is not configured, so bytes that begin like its framing', () => {
    const similar = Buffer.from('\x03\x05 is only the beginning');

    it('are deleted by load --sync', async () => {
      const doubt = { hasRegistry: false, isDatedAhead: () => false };
      const others = await keysWithOtherSpellings({} as RowFile, new Set([similar.toString()]), doubt);
      expect(others.size).to.equal(0);
    });

    it('are a text among keys with schemas, and name no schema', async () => {
      connection = { url: server.url };
      server.answers['schemas/ids/1'] = registered('"int"');
      const { keyValues, versions } = newFormat(false, 'auto');
      const framed = Buffer.of(0, 0, 0, 0, 1, 14);
      await keyValues!.prepare(framed);
      for (const key of [framed, similar]) expect(keyValues!.valueOf(key)).to.be.a('string');
      versions!.seen.note(similar, 0, similar.length, undefined);
      expect(versions!.seen.named).to.deep.equal([]);
    });

    it('count with their own size in the format gzip', () => {
      expect(contentBytes(similar, 'gzip')).to.equal(similar.length);
    });
  });

  it('is recognized by its address, and refuses settings that it cannot use', () => {
    expect(glueRegionOf({ url: 'https://glue.us-east-2.amazonaws.com/' })).to.equal('us-east-2');
    expect(glueRegionOf({ url: 'https://glue.us-east-2.amazonaws.com.example' })).to.equal(undefined);
    const fault = (more: Partial<RegistryConnection>) => faultOf({ ...connection, ...more }, String);
    expect(fault({})).to.equal(undefined);
    expect(fault({ token: 't' })).to.equal('token does not work with AWS Glue: remove it');
    expect(fault({ url: [server.url, server.url] })).to.include('must be one endpoint');
    expect(fault({ password: undefined })).to.include('set both or neither');
  });
});
