import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import avsc from 'avsc';
import { expect } from 'chai';
import type { Message } from 'kafkajs';
import { SchemaRegistry } from '../../../src/formats/registry.ts';
import { framingOf } from '../../../src/formats/schema-id.ts';
import type { TopicDescription } from '../../../src/kafka/log.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { nodeConfig } from '../../../src/server/config/config.ts';
import { readWithFile } from '../../../src/server/config/config-file.ts';
import { options } from '../../../src/server/config/options.ts';
import { type Guess, type GuessOptions, guessTopic } from '../../../src/server/guess/guess-topic.ts';
import { type SuggestedTable, suggestedYaml } from '../../../src/server/guess/suggest.ts';
import { registered, type ScriptedRegistry } from '../../support/fakes/scripted-registry.ts';
import { configOf } from '../../support/nodes/arguments.ts';
import { recorded } from '../../support/nodes/schema-node.ts';
import type { HexRecord } from '../../support/registry/apicurio/records.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';
import { sample } from '../../support/samples/encoded-samples.ts';
import { messagesOf, twelveRegistry } from '../../support/samples/twelve-topics.ts';

const needsSchemas =
  'The values cannot be decoded. If the values are Avro or Protobuf, name the folder of their schemas with --schema-path.';

describe('the guess of formats', () => {
  let server: ScriptedRegistry;
  let registry: SchemaRegistry | undefined;
  beforeEach(async () => {
    server = await twelveRegistry();
    registry = undefined;
  });
  afterEach(() => {
    registry?.stop();
    return server.stop();
  });

  function connect(path = ''): void {
    registry?.stop();
    registry = new SchemaRegistry({ url: server.url + path }, { clock: systemClock, logger: silentLogger });
  }

  /** A policy of null is one that the login may not read. */
  function guess(
    messages: readonly Message[],
    policy: string | null = 'compact',
    settings: GuessOptions['settings'] = {},
    oldestCount = 0,
  ): Promise<Guess> {
    const bytes = (text: Buffer | string | null | undefined) =>
      text === null || text === undefined ? null : Buffer.from(text);
    const records = messages.map(({ key, value, headers = {} }, offset) => ({
      partition: 0,
      offset,
      timestampMs: 0,
      key: bytes(key),
      value: bytes(value),
      headers: new Map(Object.entries(headers as Record<string, Buffer>)),
    }));
    const description = { topic: 't', cleanupPolicy: policy ?? undefined } as TopicDescription;
    const kafka = {
      sample: async () => ({
        description,
        records: records.slice(oldestCount).reverse(),
        problem: undefined,
        readOldest: async () => records.slice(0, oldestCount),
      }),
      hiddenOffsets: async () => 0,
    };
    return guessTopic({ kafka, topic: 't', registry, settings });
  }

  const values = (...all: (string | Buffer)[]): Message[] => all.map((value, i) => ({ key: `k${i}`, value }));
  const shown = ({ preview }: Guess): unknown[] => preview.map((json) => JSON.parse(json).value).reverse();
  const long = (number: number): Buffer => Buffer.from(number.toString(16).padStart(16, '0'), 'hex');

  it('reads plain JSON too if the topic began with it', async () => {
    connect();
    const formatAfter = async (oldest: Message[]) =>
      (await guess([...oldest, ...messagesOf('avro')], 'delete', {}, 1)).settings.valueFormat;
    expect(await formatAfter(values('{"name":"Old"}'))).to.equal('auto');
    expect(await formatAfter([...messagesOf('avro')])).to.equal('registry');
  });

  it('has the types of fields, unless the user has chosen some', async () => {
    const rows = values('{"ts":"2026-03-01T10:00:00Z","sent_at":1772359200}', '{"sent_at":1772359200000}');
    const { settings, notes } = await guess(rows, 'delete');
    expect(settings.types).to.deep.equal({ ts: 'time' });
    expect(notes.join()).to.include('"sent_at" has times in several units');
    expect((await guess(rows, 'delete', { types: {} })).settings.types).to.deep.equal({});
  });

  it('tells numbers from text of their length, and from the ids of schemas', async () => {
    connect();
    const times = Array.from({ length: 50 }, (_, i) => 1_700_000_000_000 + i * 2 ** 24);
    expect(shown(await guess(values(...times.map(long))))).to.deep.equal(times);
    expect(server.asked).to.deep.equal([]);
    expect(shown(await guess(values('abcd', 'efgh')))).to.deep.equal(['abcd', 'efgh']);
    expect(shown(await guess(values('004', '12')))).to.deep.equal(['004', '12']);
    expect(shown(await guess(values('4', '12')))).to.deep.equal([4, 12]);
    const eightBytes = values(Buffer.concat([framingOf({ id: 1 }), Buffer.from('\x04Al')]));
    expect(shown(await guess(eightBytes))).to.deep.equal([{ name: 'Al' }]);
    registry!.stop();
    registry = undefined;
    const without = await guess(eightBytes);
    expect(without.valueKind).to.equal('long');
    expect(without.notes.join()).to.include('may also name a schema. Set SCHEMA_REGISTRY_URL');
  });

  it('reads floats and doubles as such, and says that they may be integers', async () => {
    for (const [format, integer] of [
      ['float', 'int'],
      ['double', 'long'],
    ] as const) {
      const found = await guess(values(...['19.99', '0', '-3'].map((name) => sample(format, `number ${name}`))));
      expect([found.settings.valueFormat, shown(found)]).to.deep.equal([format, [19.99, 0, -3]]);
      expect(found.notes.join()).to.include(`choose "valueFormat: ${integer}"`);
    }
    const notesOf = async (all: Buffer[]) => (await guess(values(...all))).notes.join();
    for (const numbers of [[0], [0, 7, 1_700_000_000_000]]) expect(await notesOf(numbers.map(long))).to.equal('');
  });

  it('takes keys of four bytes for integers, even if they would be floats of an everyday size', async () => {
    const found = await guess([1, 2, 3].map((n) => ({ key: long(1e9 + n).subarray(4), value: '{}' })));
    expect(found.settings.keyFormat).to.equal('int');
    expect(found.notes.join()).to.include('choose "keyFormat: float"');
  });

  it('takes 16 MB with separators for text', async () => {
    const found = await guess(values(`8=FIX.4.4\x01${'a'.repeat(16e6)}`));
    expect(found.settings.valueFormat).to.equal('string');
  });

  it('finds the formats that need no schema, also beside a stray record', async () => {
    for (const format of ['msgpack', 'cbor', 'gzip', 'padded-json'] as const) {
      const order = sample(format, 'order');
      const alone = await guess(values(order), 'delete');
      expect([alone.settings.valueFormat, alone.notes]).to.deep.equal([format, []]);
      expect(shown(alone)[0]).to.include({ state: 'paid' });
      expect((await guess(values(order, order, 'test'))).settings.valueFormat).to.equal(format);
    }
    for (const [format, name] of [
      ['gzip', 'order'],
      ['padded-json', 'nul'],
      ['padded-json', 'utf-16'],
    ] as const) {
      expect((await guess(values('{}', '{}', sample(format, name)))).settings.valueFormat).to.equal(format);
    }
    for (const format of ['time-window', 'time-window-changelog', 'session-window'] as const) {
      const found = await guess([{ key: sample(format, 'ana'), value: long(5) }], 'delete');
      expect([found.settings.keyFormat, found.notes]).to.deep.equal([format, []]);
      expect(shown(found)[0]).to.have.nested.property('$record.key.key', 'ana');
    }
    const large = await guess(values(gzipSync(Buffer.alloc(2 ** 21, 'a'))));
    expect(large.notes.join()).to.include('It is gzipped, but it inflates to more than 1 MiB');
  });

  it('admits doubt about integers that are enormous, and shows little-endian ones as bytes', async () => {
    const each = (bytesOf: (n: number) => Buffer) => values(...Array.from({ length: 50 }, (_, i) => bytesOf(i + 1)));
    expect((await guess(each((n) => Buffer.of(7, n, 16, 1)))).notes.join()).to.match(
      /enormous.*choose "valueFormat: bytes"/,
    );
    expect((await guess(each((n) => Buffer.of(8, n, 16, 1)))).notes.join()).to.match(
      /Protobuf.*choose "valueFormat: int"/,
    );
    for (const size of [4, 8]) {
      const found = await guess(each((n) => Buffer.from(long(7 * n).subarray(-size)).reverse()));
      expect(found.settings.valueFormat).to.equal('bytes');
      expect(found.notes.join()).to.include('little-endian');
    }
  });

  it('lets neither a stray text spoil longs, nor stray bytes turn texts into longs', async () => {
    const keyed = (...keys: (string | Buffer)[]) => guess(keys.map((key) => ({ key, value: '{}' })));
    const found = await keyed(long(1_000), long(1_001), long(1_002), 'test');
    expect(found.settings.keyFormat).to.equal('long');
    expect(found.notes.join()).to.include('3 long, 1 text');
    expect((await keyed('user-001', 'user-002', 'user-003', long(1))).settings.keyFormat).to.equal('auto');
  });

  it('reads text with separators, and names what other bytes seem to be', async () => {
    const fix = '8=FIX.4.4\x0135=D\x0158=paid\x01';
    expect(shown(await guess(values(fix)))).to.deep.equal([fix]);
    for (const [bytes, name] of [
      [Buffer.from('Se envió a Málaga', 'latin1'), 'Latin-1'],
      [Buffer.from('order paid', 'utf16le'), 'UTF-16'],
      [Buffer.from('aced000574000161ff', 'hex'), 'ObjectOutputStream'],
    ] as const) {
      expect((await guess(values(bytes))).notes.join()).to.include(name);
    }
  });

  it("does not blame the registry for Kafka's own topics, or for other bytes that begin with a zero", async () => {
    const commit = Buffer.from('0001000762696c6c696e6700066f726465727300000000', 'hex');
    const other = await guess(values(commit));
    expect([other.settings.valueFormat, other.notes]).to.deep.equal(['bytes', [needsSchemas]]);
    const value = Buffer.from('00000008636f6e73756d657200000001', 'hex');
    const records = [{ partition: 0, offset: 0, timestampMs: 0, key: commit, value, headers: undefined }];
    const description = { cleanupPolicy: 'compact' } as TopicDescription;
    const kafka = { sample: async () => ({ description, records, problem: undefined }), hiddenOffsets: async () => 0 };
    const { settings, notes } = await guessTopic({ kafka, topic: '__consumer_offsets', registry });
    expect(settings).to.include({ keyFormat: 'bytes', valueFormat: 'bytes' });
    expect(notes.join()).to.include('Kafka writes this topic').and.not.to.include('REGISTRY');
  });

  it('takes "__deleted" for a mark of Debezium only at the top of a value', async () => {
    const settingsOf = async (json: string) => (await guess(values(json), 'delete')).settings;
    expect(await settingsOf('{"id":1,"__deleted":"false"}')).to.include({ valueFormat: 'debezium', rows: 'keys' });
    expect(await settingsOf('{"item":{"__deleted":false}}')).to.include({ valueFormat: 'json', rows: 'records' });
  });

  it('takes random bytes for binary, although some begin like a framing', async () => {
    const random = Array.from({ length: 200 }, (_, i) => createHash('sha256').update(String(i)).digest());
    expect(random.some(([first]) => first! < 2)).to.equal(true);
    const found = await guess(values(...random));
    expect([found.valueKind, found.settings.valueFormat, found.notes]).to.deep.equal([
      'binary',
      'bytes',
      [needsSchemas],
    ]);
  });

  it('says what to do if the registry is missing, down or another one', async () => {
    const noteOf = async (): Promise<string | undefined> => {
      const found = await guess(messagesOf('json-schema'));
      expect([found.valueKind, found.settings.valueFormat]).to.deep.equal(['unknown schema', 'auto']);
      expect(found.preview).to.have.length(3);
      return found.notes.join();
    };
    expect(await noteOf()).to.include('Set SCHEMA_REGISTRY_URL');
    connect('/other');
    expect(await noteOf()).to.include('Check that SCHEMA_REGISTRY_URL is that of the producers');
    server.isDown = true;
    connect();
    expect(await noteOf()).to.match(/The schema registry failed.*try again/);
  });

  it('shows as much as it can of mixed formats, and counts them', async () => {
    connect();
    const migrated = await guess([...values('{"name":"Old"}'), ...messagesOf('json-schema')]);
    expect(shown(migrated).map((row) => (row as { name: string }).name)).to.deep.equal(['Old', 'Ana', 'Bruno', 'Eva']);
    expect(migrated.notes.join()).to.include('mixed formats: 3 JSON Schema, 1 JSON');
    const stray = await guess(values('{"a":1}', '{"a":2}', 'test', Buffer.of(0xff)));
    expect(stray.valueKind).to.equal('mixed (JSON, binary, text)');
    expect(shown(stray)).to.deep.equal([{ a: 1 }, { a: 2 }, 'test', '/w==']);
    expect(
      (
        await guess([
          { key: '{"id":1}', value: '1' },
          { key: 'text', value: '1' },
        ])
      ).settings.keyFormat,
    ).to.equal('auto');
  });

  it('makes rows of keys for a compacted topic, and for change events with keys', async () => {
    const events = messagesOf('debezium-plain');
    const settingsOf = async (...args: Parameters<typeof guess>) => {
      const { types: _types, ...settings } = (await guess(...args)).settings;
      return Object.entries(settings)
        .map(([name, value]) => (value === true ? name : value))
        .join(' ');
    };
    expect(await settingsOf(values('a'), 'compact')).to.equal('string string keys');
    expect(await settingsOf(values('a'), 'compact,delete')).to.equal('string string keys allowRetention');
    expect(await settingsOf(values('a'), 'delete')).to.equal('string string records');
    expect(await settingsOf(values('a'), 'delete', { rows: 'keys', keyFormat: 'bytes' })).to.equal(
      'bytes string keys allowRetention',
    );
    expect(await settingsOf(events, 'delete')).to.equal('connect debezium keys allowRetention newestSchema');
    expect(await settingsOf(events, 'delete', { rows: 'records' })).to.equal('connect connect records newestSchema');
    expect(
      await settingsOf(
        events.map(({ value }) => ({ value })),
        'delete',
      ),
    ).to.equal('auto connect records newestSchema');
    expect((await guess(values('a'), null)).notes.join()).to.include('DescribeConfigs');
  });

  it('chooses the newest schema for values that name theirs, unless the user says otherwise', async () => {
    connect();
    expect((await guess(messagesOf('avro'))).settings).to.include({ newestSchema: true });
    const chosen = { newestSchema: false };
    expect((await guess(messagesOf('avro'), 'compact', chosen)).settings).to.include(chosen);
  });

  for (const status of [401, 403, 429, 500]) {
    it(`does not choose the newest schema if the subject gets ${status}, and goes on using the registry`, async () => {
      server.answers['subjects/t-value/versions/latest'] = (response) => void response.writeHead(status).end('{}');
      connect();
      // The second guess needs a schema that the first one has not fetched.
      for (const [format, valueFormat, valueKind] of [
        ['avro', 'connect', 'Avro'],
        ['protobuf', undefined, 'Protobuf'],
      ] as const) {
        const { settings, doubts, ...found } = await guess(messagesOf(format), 'compact', { valueFormat });
        expect([found.valueKind, settings.newestSchema]).to.deep.equal([valueKind, undefined]);
        expect(doubts.join()).to.match(new RegExp(`newestSchema.*status ${status}`));
      }
      expect((await guess(messagesOf('debezium'))).settings).to.include({ newestSchema: true });
    });
  }

  it('counts the records that a table of keys leaves out, but not truncations, and not for the log', async () => {
    const event = (op: string) =>
      JSON.stringify({ after: op === 't' ? null : { id: 1 }, source: { connector: 'x' }, op });
    const keyed = ['1', '2', '3'].map((key) => ({ key, value: event('c') }));
    const found = await guess([...keyed, { value: event('t') }, { value: event('c') }]);
    expect([found.notes.length, found.doubts]).to.deep.equal([1, []]);
    expect(found.notes[0]).to.include('without a key, such as 1 of the newest 5');
    expect((await guess([...keyed, { value: event('t') }])).notes).to.deep.equal([]);
  });

  it("names the columns that Debezium's events without schemas cannot show, and no others", async () => {
    const notesOn = async (after: object) =>
      (await guess(values(JSON.stringify({ after, source: { connector: 'postgresql' }, op: 'c' })))).notes.join();
    const unread = { a: 'B88=', total: 'AYag', b: { scale: 1, value: 'Bw==' }, shippedOn: 20_513, town: 'Vigo' };
    expect(await notesOn(unread)).to.match(/base64 in "a", "total", "b"\. .*days since 1970 in "shippedOn"\./);
    expect(await notesOn({ town: 'Vigo', price: 19.5, update: 3, day: 31, birth_date: '2000-01-01' })).to.equal('');
    expect((await guess(messagesOf('debezium-plain'))).notes.join()).to.match(/in "price", "ratio"\. .* in "day"\./);
    expect((await guess(messagesOf('debezium'))).notes).to.deep.equal([]);
  });

  it('recommends "keep: rows" only for a table of keys whose values are mostly envelope', async () => {
    const events = messagesOf('debezium');
    expect((await guess(events)).envelopeRatio).to.be.above(5);
    expect((await guess(events, 'compact', { valueFormat: 'connect' })).envelopeRatio).to.be.at.least(2);
    const unwrapped = recorded('flat.public.items').map(([key, value]) => ({ key, value }));
    for (const found of [
      await guess(events, 'compact', { rows: 'records' }),
      await guess(unwrapped, 'compact', { valueFormat: 'debezium' }),
      await guess(values(`{"a":1${' '.repeat(100)}}`)),
      await guess([], 'compact', { valueFormat: 'debezium' }),
    ]) {
      expect(found.envelopeRatio).to.equal(undefined);
    }
  });

  it('names the format for the deletions that ExtractNewRecordState leaves as the text "null"', async () => {
    const messages = recorded('flat.public.items').map(([key, value]) => ({ key, value }));
    const found = await guess(messages);
    expect(found.settings.valueFormat).to.equal('json');
    expect(found.notes.join()).to.include('choose "valueFormat: debezium"');
    expect(shown(await guess(messages, 'compact', { valueFormat: 'debezium' })))
      .to.have.length(6)
      .and.not.to.include(null);
  });

  it("finds Debezium's events in Avro", async () => {
    const record = (name: string, fields: object[]) => ({ type: 'record', name, fields });
    const after = { name: 'after', type: record('Row', [{ name: 'id', type: 'int' }]) };
    const source = { name: 'source', type: record('Source', [{ name: 'connector', type: 'string' }]) };
    const schema = record('Envelope', [after, source, { name: 'op', type: 'string' }]);
    server.answers['schemas/ids/9'] = registered(schema);
    connect();
    const event = avsc.Type.forSchema(schema as avsc.Schema).toBuffer({
      after: { id: 7 },
      source: { connector: 'mysql' },
      op: 'c',
    });
    const found = await guess(
      [{ key: messagesOf('avro')[0]!.key!, value: Buffer.concat([framingOf({ id: 9 }), event]) }],
      'delete',
    );
    expect(found.settings).to.include({ keyFormat: 'connect', valueFormat: 'debezium', rows: 'keys' });
    expect(shown(found)).to.deep.equal([{ id: 7 }]);
  });

  it("reads what Apicurio's serializers write, and names the URL that it needs for that", async () => {
    const city = { type: 'record', name: 'City', fields: [{ name: 'zip', type: 'string' }] };
    const user = {
      type: 'record',
      name: 'User',
      fields: [
        { name: 'name', type: 'string' },
        { name: 'city', type: city },
      ],
    };
    const key = { type: 'record', name: 'Key', fields: [{ name: 'id', type: 'int' }] };
    for (const [id, schema] of Object.entries({ 1: key, 2: user, 5: key, 6: user })) {
      server.answers[`apis/registry/v2/ids/globalIds/${id}`] = (response: ServerResponse) =>
        void response.end(JSON.stringify(schema));
      server.answers[`apis/registry/v2/ids/globalIds/${id}/references`] = [];
    }
    server.answers['apis/ccompat/v7/subjects/t-key/versions/latest'] = registered(key, { id: 1 });
    const all: HexRecord[] = JSON.parse(readFileSync('test/support/registry/apicurio/records.json', 'utf8'));
    const hex = (text: string): Buffer => Buffer.from(text, 'hex');
    for (const name of ['avro-headers-globalId', 'avro-payload-globalId']) {
      const record = all.find(({ topic }) => topic === name)!;
      const headers = Object.fromEntries(Object.entries(record.headers).map(([name, text]) => [name, hex(text)]));
      const messages = [{ key: hex(record.key), value: hex(record.value!), headers }];
      connect();
      expect((await guess(messages)).notes.join(), name).to.include('must end in /apis/ccompat/v7');
      connect('/apis/ccompat/v7');
      const found = await guess(messages);
      expect([found.keyKind, found.valueKind, found.notes], name).to.deep.equal(['Avro', 'Avro', []]);
      expect(JSON.parse(found.preview[0]!), name).to.deep.include({
        key: '{"id":42}',
        value: { name: 'Ana', city: { zip: 'E1' } },
      });
      const ofEvents = await guess(messages, 'compact', { valueFormat: 'debezium' });
      expect(JSON.parse(ofEvents.preview[0]!).key, name).to.equal('{"id":42}');
      expect(shown(await guess(messages, 'delete'))[0], name).to.have.deep.nested.property('$record.key', { id: 42 });
    }
  });
});

describe('the suggested configuration file', () => {
  let folder: string;
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-suggest-'));
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  const table = (name: string, more: Partial<SuggestedTable> = {}): SuggestedTable => ({ name, topic: name, ...more });

  /** What `start` makes of the file. */
  function started(yaml: string, environment: Record<string, string> = {}) {
    const CONFIG_FILE = join(folder, 'bitacora.yaml');
    writeFileSync(CONFIG_FILE, yaml);
    const { values, file } = readWithFile(options, [], { ...environment, CONFIG_FILE });
    return nodeConfig(values, file);
  }

  it('connects as before, with the secrets in variables', () => {
    const secrets = {
      KAFKA_SASL_PASSWORD: 'hunter2',
      KAFKA_SASL_TOKEN_URL: 'https://login.example/token?key=hunter2',
      SCHEMA_REGISTRY_PASSWORD: 'hunter2',
    };
    const config = configOf({
      ...secrets,
      BROKER_LIST: 'SASL_SSL://a.example:1,SASL_SSL://[::1]:2',
      KAFKA_SASL_MECHANISM: 'oauthbearer',
      KAFKA_SASL_USERNAME: "o'neil #1: x",
      KAFKA_SASL_EXTENSIONS: 'logicalCluster=lkc-1,identityPoolId=pool-2',
      KAFKA_CLIENT_ID: 'null',
      SCHEMA_REGISTRY_URL: 'https://r.example',
      SCHEMA_REGISTRY_USERNAME: 'me',
    });
    const yaml = suggestedYaml(config, [table('a')]);
    expect(yaml).not.to.include('hunter2');
    for (const name of Object.keys(secrets)) expect(yaml).to.include(`# Set the variable ${name}`);
    const { kafka, schemaRegistry } = started(yaml, secrets);
    expect({ kafka, schemaRegistry }).to.deep.equal({ kafka: config.kafka, schemaRegistry: config.schemaRegistry });
  });

  it('names a client.properties, and copies nothing from it', () => {
    const KAFKA_CONFIG_FILE = join(folder, 'client.properties');
    const lines = [
      'bootstrap.servers=a.example:1',
      'security.protocol=SASL_SSL',
      'sasl.mechanism=PLAIN',
      'sasl.username=APIKEY',
      'sasl.password=hunter2',
    ];
    writeFileSync(KAFKA_CONFIG_FILE, lines.join('\n'));
    const config = configOf({ KAFKA_CONFIG_FILE });
    const yaml = suggestedYaml(config, [table('a')]);
    expect(yaml).not.to.match(/hunter2|APIKEY|a\.example|Set the variable/);
    expect(started(yaml).kafka).to.deep.equal(config.kafka);
  });

  it('keeps names and notes as text', () => {
    const names = ['007', 'null', 'on', '1e3', '-', '...', '---', '__proto__', 'a.password', 'team-members'];
    const notes = ['one\nreadOnly: false\r\u2028  evil:'];
    const { tables } = started(
      suggestedYaml(
        configOf({}),
        names.map((name) => table(name, { notes })),
      ),
    );
    expect(tables.map(({ name, topic, readOnly }) => [name, topic, readOnly])).to.deep.equal(
      names.map((name) => [name, name, true]),
    );
  });

  it('offers "keep: rows" in a line that is off until the user takes it', () => {
    const yaml = suggestedYaml(configOf({}), [table('a', { valueFormat: 'debezium', envelopeRatio: 19 }), table('b')]);
    expect(yaml).to.match(/19 times as large.*read-only/);
    const keeps = (text: string) => started(text).tables.map(({ keep }) => keep);
    expect(keeps(yaml)).to.deep.equal(['all', 'all']);
    expect(keeps(yaml.replaceAll('# keep', 'keep'))).to.deep.equal(['rows', 'all']);
  });

  it('has the settings of each table, and leaves out those that a node would refuse', () => {
    const settings = { keyFormat: 'long', valueFormat: 'connect', rows: 'records', since: 5_400_000 } as const;
    const flags = { newestSchema: true };
    const types = { ts: 'time', '@a.b c': 'epoch_ms' } as const;
    const yaml = suggestedYaml(configOf({}), [
      table('a', { ...settings, types, newestSchema: true }),
      table('a-members'),
      table('b'.repeat(249)),
    ]);
    const { tables } = started(yaml);
    expect(tables).to.have.length(1);
    expect(tables[0]).to.deep.include({ ...settings, ...flags, types });
    expect(yaml.match(/is left out/g)).to.have.length(2);
  });
});
