import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { Ajv } from 'ajv';
import { expect } from 'chai';
import { parse } from 'yaml';
import { kafkaCommand } from '../../../../src/cli/command.ts';
import { commands } from '../../../../src/cli/commands.ts';
import { dispatch } from '../../../../src/cli/dispatch.ts';
import { Output } from '../../../../src/cli/print/output.ts';
import type { KafkaConnection } from '../../../../src/kafka/options.ts';
import type { TableList } from '../../../../src/node/table-settings.ts';
import { shareWarnings, sizeWarnings } from '../../../../src/node/write-warnings.ts';
import { type JwtLine, parseAccessFile } from '../../../../src/runtime/access.ts';
import type { Clock } from '../../../../src/runtime/clock.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import type { Logger } from '../../../../src/runtime/logger.ts';
import { type Config, nodeConfig, sharedSettings } from '../../../../src/server/config/config.ts';
import { fileOptions, readWithFile } from '../../../../src/server/config/config-file.ts';
import { options } from '../../../../src/server/config/options.ts';
import { renewedRegistry } from '../../../../src/server/config/registry-renewal.ts';
import { configSchema } from '../../../../tools/config-schema.ts';
import { configurationPage } from '../../../../tools/configuration-page.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

describe('CONFIG_FILE', () => {
  let folder: string;
  let path: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-config-'));
    path = join(folder, 'bitacora.yaml');
  });

  afterEach(() => rmSync(folder, { recursive: true }));

  function configOf(text: string | Buffer, environment: NodeJS.ProcessEnv = {}, argv: string[] = []): Config {
    writeFileSync(path, text);
    const { values, file } = readWithFile(options, argv, { CONFIG_FILE: path, ...environment });
    return nodeConfig(values, file);
  }

  async function run(argv: string[], environment: NodeJS.ProcessEnv = {}, table = commands) {
    const stream = new PassThrough({ encoding: 'utf8', highWaterMark: 1_048_576 });
    const notes: string[] = [];
    const code = await dispatch(table, argv, {
      environment,
      stdin: Readable.from([]),
      output: new Output(stream),
      note: (line) => void notes.push(line),
      interrupted: () => new AbortController().signal,
    });
    return { code, stdout: String(stream.read() ?? '').replaceAll(path, 'FILE'), notes };
  }

  const namesOf = (tables: TableList): string[] => tables.map(({ name }) => name);
  const example = /```yaml\n(.*?)```/s.exec(configurationPage())![1]!;

  it('gives each table its types, which nodes compare', () => {
    const config = configOf('tables: { a: {}, b: { types: { n: number } }, c: { types: {} } }', {
      BITACORA_TYPES: 'a:ts=epoch_s,ts=time,at=time',
    });
    expect(config.tables.map(({ types }) => types)).to.deep.equal([{ ts: 'epoch_s', at: 'time' }, { n: 'number' }, {}]);
    expect(sharedSettings(config).BITACORA_TYPES).to.equal('a:at=time,a:ts=epoch_s,b:n=number');
    expect(() => configOf('tables: { t: { types: { ts: weekday } } }')).to.throw(FatalError, 'must be one of time');
    expect(() => configOf('tables: { t: { types: { a: decimal(8,2) } } }')).to.throw(FatalError, 'put it in quotes');
    expect(() => configOf('tables: { t: { types: { a: "decimal(8,2)" } } }')).not.to.throw();
    expect(() => configOf('tables: { t: {} }', { BITACORA_TYPES: 'u:ts=time' })).to.throw(FatalError, 'type for "u"');
  });

  it('gives the same tables in YAML, in JSON and as Windows saves it', () => {
    const { tables, kafka, topics, hasTablesFromFile } = configOf(example);
    expect(kafka.brokers).to.deep.equal(['kafka-1:9092', 'kafka-2:9092']);
    expect(topics).to.deep.equal(['products-2026-12-25', 'customers', 'sessions']);
    expect(hasTablesFromFile).to.equal(true);
    expect(tables[1]).to.include({ keyFormat: 'connect', valueFormat: 'debezium', readOnly: true });
    expect(configOf(JSON.stringify(parse(example), null, '\t')).tables).to.deep.equal(tables);
    const ofWindows = Buffer.from(`\ufeff${example.replaceAll('\n', '\r\n')}`, 'utf16le');
    expect(configOf(ofWindows).tables).to.deep.equal(tables);
  });

  it('gives each table what to keep, and refuses what contradicts that', () => {
    const { tables } = configOf(
      'keep: rows\nkeepFields: [id]\ntables: { a: {}, b: { keepFields: [x.y], indexes: [x.y.z] } }',
    );
    expect(tables.map(({ keep, keepFields }) => [keep, keepFields])).to.deep.equal([
      ['rows', ['id']],
      ['rows', ['x.y']],
    ]);
    for (const [settings, complaint] of [
      ['keepFields: [id]', 'keepFields needs "keep: rows"'],
      ['keepAgedKeys: true', 'keepAgedKeys needs "maxAge"'],
      ['rows: records, keepAgedKeys: true', 'cannot have keepAgedKeys'],
      ['keep: rows, keepFields: []', 'empty list'],
      ['keep: rows, keepFields: [lines.0]', 'item of an array'],
      ['keep: rows, rows: records', 'cannot have "keep: rows"'],
      ['keep: rows, valueFormat: long', 'format long'],
      ['keep: rows, readOnly: false', 'takes no writes'],
      ['keep: rows, keepFields: [id], indexes: [[id, idea]]', 'an index on "idea"'],
      ['keep: rows, keepFields: [a.b], columns: [a]', 'a column on "a"'],
    ]) {
      expect(() => configOf(`tables: { t: { ${settings} } }`), settings).to.throw(FatalError, complaint);
    }
    for (const name of ['KEEP_WHERE', 'BITACORA_KEEP_WHERE']) {
      const environment = { KEEP: 'rows', [name]: '{"country":"PT"}' };
      expect(() => configOf('tables: { t: {} }', environment)).to.throw(FatalError, `${name} is set`);
    }
    expect(() => configOf('tables: { t: {} }', { KEEP_FIELDS: 'id' })).to.throw(FatalError, 'KEEP=rows too');
    const beside = (other: string) => () =>
      configOf(`tables: { t: { keep: rows }, u: ${other} }`, { KEEP_FIELDS: 'id' });
    expect(beside('{}')).to.throw(FatalError, '"u" would serve all its fields');
    expect(beside('{ keep: all }')).not.to.throw();
  });

  it('loses to variables, which lose to flags, and wins over KAFKA_CONFIG_FILE', () => {
    writeFileSync(join(folder, 'client.properties'), 'bootstrap.servers=other:9092\n');
    const text = 'apiPort: 1\navroPort: 2\nredisPort: 3\nbrokerList: own\nkafkaConfigFile: client.properties\n';
    const config = configOf(text, { API_PORT: '11', AVRO_PORT: '12', REDIS_PORT: '' }, ['--api-port', '21']);
    expect(config).to.include({ apiPort: 21, avroPort: 12, redisPort: 3, hasTablesFromFile: false });
    expect(config.kafka.brokers).to.deep.equal(['own:9092']);
  });

  it('keeps values as they are typed, and tables in their order', () => {
    const { tables } = configOf('tables:\n  b: { topic: 007 }\n  10: { topic: on }\n  2: { topic: 1e3 }\n');
    expect(tables.map(({ name, topic }) => `${name}=${topic}`)).to.deep.equal(['b=007', '10=on', '2=1e3']);
  });

  it('puts DEFAULT_TABLE first, also among the tables of KAFKA_TOPIC', () => {
    expect(namesOf(configOf('defaultTable: c\ntables: { a, b, c }').tables)).to.deep.equal(['c', 'a', 'b']);
    expect(namesOf(configOf('kafkaTopic: [a, b]', { DEFAULT_TABLE: 'b' }).tables)).to.deep.equal(['b', 'a']);
  });

  it('takes the options of the node as defaults, unless a variable names the table', () => {
    const text =
      'partitioner: crc32\ntables:\n  a: { valueFormat: int, partitioner: fnv1a }\n  b: { topic: t, valueFormat: int }\n  c:';
    const config = configOf(text, { VALUE_FORMAT: 'json,b:long' });
    expect(sharedSettings(config)).to.include({
      KAFKA_TOPIC: 'a,t,c',
      VALUE_FORMAT: 'a:int,b:long,c:json',
      PARTITIONER: 'a:fnv1a,b:crc32,c:crc32',
    });
    expect(sharedSettings(config, [config.tables[2]!])).to.include({ KAFKA_TOPIC: 'c', PARTITIONER: 'crc32' });
  });

  it('finds paths and secrets from its own folder', () => {
    mkdirSync(join(folder, 'secrets'));
    writeFileSync(join(folder, 'secrets/cluster'), 'sixteen characters\n');
    const config = configOf('dataDir: data\nclusterSecretFile: secrets/cluster');
    expect(config).to.include({ dataDir: join(folder, 'data'), clusterSecret: 'sixteen characters' });
  });

  const mistakes: ReadonlyArray<[text: string, complaint: string, environment?: NodeJS.ProcessEnv]> = [
    ['apiPort: 1\nbrokerLsit: a', 'line 2: unknown option "brokerLsit"; did you mean brokerList?'],
    ['API_PORT: 1', 'did you mean apiPort?'],
    [
      'tables:\n  a:\n    readonly: true',
      'line 3: table "a" has the unknown setting "readonly"; did you mean readOnly?',
    ],
    ['tables:\n  a:\n    apiPort: 1', 'line 3: apiPort is the same for all tables'],
    ['\napiPort: 1e3', 'line 2: apiPort is "1e3": expected integer', { API_PORT: '1' }],
    ['apiPort: [1]', 'line 1: apiPort has a list: expected a single value'],
    ['tables:\n  a:\n    topic:', 'line 3: topic has no value'],
    ['tables:\n\ta:', 'line 2: YAML does not allow tabs'],
    ['{"tables": {"a": {}', 'line 1: '],
    ['# nothing yet', 'the file has no value'],
    ['apiPort:1\ntables: { a }', 'line 1: expected "name: value"'],
    ['tables: {}', 'line 1: tables is empty'],
    ['tables: [a]', 'line 1: tables has a list'],
    ['tables:\n  a:\n  a:', 'line 3: "a" is there twice'],
    ['tables:\n  a b:', 'line 2: a table cannot be named "a b"'],
    ['tables:\n  ..:', 'line 2: a table cannot be named ".."'],
    ['tables:\n  a: b', 'write "a: { topic: TOPIC }"'],
    ['tables:\n  a:\n  b: { topic: a }', 'line 3: table "b" has topic "a", which table "a" has too'],
    ['tables:\n  a:\n  a-members:', 'line 3: table "a-members" has topic', { PEERS: 'a:1' }],
    ['tables:\n  a: { valueFormat: registry }', 'line 2: valueFormat is "registry": set SCHEMA_REGISTRY_URL'],
    ['tables:\n  a: { readOnly: false }', 'line 2: table "a" cannot be writable', { READ_ONLY: 'true' }],
    ['tables: { a }', 'KAFKA_TOPIC (or --kafka-topic) and the tables in', { KAFKA_TOPIC: 'a' }],
    ['tables: { a }\nkafkaTopic: a', 'line 2: kafkaTopic and tables both'],
    ['tables: { a: { topic: t } }', 'KEY_FORMAT has a format for "t"', { KEY_FORMAT: 't:int' }],
    ['tables: { prices }\ndefaultTable: price', 'does not name; did you mean prices?'],
    ['kafkaSaslPassword: a\nkafkaSaslPasswordFile: b', 'line 1: kafkaSaslPassword and kafkaSaslPasswordFile are both'],
  ];
  for (const [text, complaint, environment] of mistakes) {
    it(`is refused with ${JSON.stringify(text)}`, () => {
      expect(() => configOf(text, environment)).to.throw(FatalError, complaint);
    });
  }

  it('shows no secret in an error', () => {
    const values = [
      'hunter2',
      '!hunter2',
      '*hunter2',
      '@hunter2',
      '"\\hunter2"',
      '"a"hunter2',
      '|hunter2',
      'a: hunter2',
      '[hunter2',
      '>hunter2',
      '!a!hunter2 b',
    ];
    for (const text of [...values.map((value) => `clusterSecret: ${value}`), '{ clusterSecret:hunter2 }']) {
      expect(() => configOf(text), text).to.throw(FatalError, /^(?!.*unter2).*line 1: /s);
    }
  });

  it('has a JSON Schema with every option, which accepts the example and refuses mistakes', () => {
    expect([...fileOptions.keys()]).to.include.members(Object.keys(options).filter((name) => name !== 'configFile'));
    const isValid = new Ajv({ allowUnionTypes: true }).compile(configSchema());
    expect(isValid(parse(example))).to.equal(true);
    const wrong = ['apiPrt: 1', 'apiPort: a', 'tables: {}', 'tables: { a: { keyFormat: jsn } }', 'tables: { a b }'];
    expect(wrong.filter((text) => isValid(parse(text)))).to.deep.equal([]);
  });

  it('reaches other commands, and the renewal of secrets', async () => {
    const secret = join(folder, 'password');
    writeFileSync(secret, 'first');
    const kafka = 'brokerList: k\nkafkaSaslMechanism: plain\nkafkaSaslUsername: ana\nkafkaSaslPasswordFile: password';
    writeFileSync(path, `${kafka}\nschemaRegistryUrl: http://localhost:1\nschemaRegistryTokenFile: password`);
    let connection: KafkaConnection | undefined;
    const tool = kafkaCommand({
      path: ['tool'],
      summary: '',
      flags: {},
      async run(input) {
        connection = input.connection;
      },
    });
    await run(['tool', '--config-file', path], {}, [tool]);
    const { variables } = readWithFile(options, [], { CONFIG_FILE: path });
    const registry = renewedRegistry(variables, { info() {}, error: expect.fail });
    expect(connection!.brokers).to.deep.equal(['k:9092']);
    writeFileSync(secret, 'second');
    await Promise.resolve();
    expect({ ...connection!.sasl }).to.include({ username: 'ana', password: 'second' });
    expect(registry.token).to.equal('second');
  });

  it('lets a secret in a file that a variable names win, also at its renewal', () => {
    writeFileSync(join(folder, 'token'), 'of-variable');
    writeFileSync(path, 'schemaRegistryUrl: http://localhost:1\nschemaRegistryToken: of-file');
    const environment = { CONFIG_FILE: path, SCHEMA_REGISTRY_TOKEN_FILE: join(folder, 'token') };
    const { variables } = readWithFile(options, [], environment);
    expect(renewedRegistry(variables, { info() {}, error: expect.fail }).token).to.equal('of-variable');
  });

  it('is explained by "config check", without secrets', async () => {
    const lines = ['apiPort: 1', 'clusterSecret: hunter2hunter2hunter2', 'brokerGroupDelayMs: 5', 'tables:', '  a:'];
    writeFileSync(path, [...lines, '    readOnly: yes'].join('\n'));
    const { code, stdout } = await run(['config', 'check', path, '--key-format=int'], { API_PORT: '2' });
    expect(code).to.equal(0);
    expect(stdout.replace(/ +/g, ' ').split('\n')).to.include.members([
      'apiPort 2 API_PORT',
      'clusterSecret (hidden) FILE, line 2',
      'a topic a FILE, line 5',
      'a readOnly true FILE, line 6',
      'a keyFormat int --key-format',
      'FILE, line 1: apiPort is not used: a flag or a variable wins over it.',
      'FILE, line 3: brokerGroupDelayMs is not used: only "bitacora broker" has this option.',
    ]);
    const all = await run(['config', 'check', '--all', '--json'], { CONFIG_FILE: path });
    expect(JSON.parse(all.stdout).options).to.deep.include({ name: 'logLevel', value: 'info', source: 'default' });
    expect(stdout + all.stdout).not.to.include('hunter2');
    expect(await run(['config', 'check', path], { AVRO_PORT: '1' })).to.include({ code: 1, stdout: '' });
  });

  it('has all audiences of an issuer listed by "config check"', async () => {
    const issuer = '{ url: https://a.test, audience: [x, y], audienceClaim: azp }';
    writeFileSync(path, `accessFile: access.txt\nissuers: { a: ${issuer} }`);
    expect((await run(['config', 'check', path])).stdout).to.include('x, y (in aud or azp)');
  });

  it('has its issuers listed by "config check"', async () => {
    const issuers = 'a: { url: https://a.test, audience: x }, b: { url: "b:hunter2@b", audience: y, keysFile: k }';
    writeFileSync(path, `accessFile: access.txt\nissuers: { ${issuers} }`);
    expect((await run(['config', 'check', path])).stdout.replace(/ +/g, ' ').split('\n')).to.include.members([
      'a https://a.test x discovery',
      `b (hidden) y ${join(folder, 'k')}`,
    ]);
    const { stdout } = await run(['config', 'check', path, '--json']);
    expect(JSON.parse(stdout).issuers).to.have.length(2);
  });

  it('has its access file checked by "config check", which passes if that file is missing', async () => {
    const lines = ['accessFile: access.txt', 'issuers: { a: { url: https://a.test, audience: x } }', 'tables: { t: }'];
    writeFileSync(path, [...lines, 'views: { mine: { table: t, fields: [id] } }'].join('\n'));
    const missing = await run(['config', 'check', path]);
    expect(missing.code).to.equal(0);
    expect(missing.stdout).to.include('ACCESS_FILE was not checked');
    writeFileSync(join(folder, 'access.txt'), 'users jwt:a/sub read:t read:mine read:nine');
    const { code, stdout } = await run(['config', 'check', path]);
    expect([code, stdout.match(/\w+(?=", which is no table)/g)]).to.deep.equal([0, ['nine']]);
    writeFileSync(join(folder, 'access.txt'), 'users jwt:a/sub write:t/{sub}');
    const wrong = await run(['config', 'check', path]);
    expect(wrong).to.include({ code: 1, stdout: '' });
    expect(wrong.notes.join()).to.match(/line 1: .*put a separator/);
  });

  it('takes sizeMax only where it can apply', () => {
    expect(configOf('tables: { t: { sizeMax: 2MiB, readOnly: true } }').tables[0].sizeMax).to.equal(2_097_152);
    for (const setting of ['rows: records', 'keep: rows', 'valueFormat: debezium']) {
      expect(() => configOf(`tables: { t: { sizeMax: 2MiB, ${setting} } }`)).to.throw(/cannot have sizeMax, which/);
    }
    expect(configOf('tables: { t: { sizeMax: 2MiB } }', { SHARD: '1/2' }).tables[0].sizeMax).to.equal(2_097_152);
  });

  describe('with a view that takes writes', () => {
    const firm = { $claim: 'firm' };
    const insert = { fields: ['text'], set: { firm } };
    async function check(...changes: object[]): Promise<string> {
      const view = { table: 'notes', where: { firm }, fields: ['text', 'state'], insert };
      const views = Object.fromEntries(changes.map((change, i) => [`v${i}`, { ...view, ...change }]));
      writeFileSync(
        path,
        JSON.stringify({ tables: { notes: { sizeMax: '100MiB', types: { n: 'number', text: 'text' } } }, views }),
      );
      const { stdout, notes } = await run(['config', 'check', path]);
      expect(stdout, `${notes}`).to.include('The options are valid');
      return stdout.replace(/ +/g, ' ');
    }

    it('has its filter and its writes printed by "config check"', async () => {
      const lines = (await check({ delete: {}, bytesMax: '1KiB' }, { insert: undefined })).split('\n');
      expect(lines).to.include.members([
        'v0 where {"firm":{"$claim":"firm"}}',
        `v0 insert ${JSON.stringify(insert)}`,
        'v0 delete {}',
        'v0 limits {"rowBytesMax":16384,"rowsMax":10000,"bytesMax":1024}',
        'v1 writes none',
      ]);
    });

    it('gets a warning if one user can fill the table', async () => {
      const half = { bytesMax: '50MiB' };
      const all = { bytesMax: '100MiB' };
      const onlyUpdates = { ...all, insert: undefined, update: { fields: ['text'] } };
      for (const views of [[all], [half, half], [{ ...all, rowsMax: 5, delete: {} }], [onlyUpdates]]) {
        expect(await check(...views)).to.include('One user can fill table "notes" through "v0"');
      }
      expect(await check({ ...all, rowsMax: 5 }, { insert: undefined, delete: {} })).to.include('One user can fill');
      for (const view of [{}, { ...half, delete: {} }, { ...all, rowsMax: 5 }, { insert: undefined, delete: {} }]) {
        expect(await check(view)).not.to.include('can fill');
      }
    });

    it('gets a warning if no insert can pass', async () => {
      const setting = (set: object, where: object) => ({ insert: { set }, where });
      const failing: [object, string][] = [
        [{ insert: { fields: ['text'] } }, '"where" of the view, because it never writes "firm"'],
        [
          { insert: { ...insert, check: { state: { $gt: '' } } } },
          '"check" of the insert, because it never writes "state"',
        ],
        [setting({ 'a.b': 1 }, { 'a.b': { $ne: 1, $exists: true } }), '"set" gives "a.b" the value 1'],
        [setting({ firm: null }, { $or: [{ firm }, { open: true }] }), '"set" gives "firm" the value null'],
      ];
      for (const [view, warning] of failing) expect(await check(view)).to.include(warning);
      const passing = [
        { where: { firm, text: 'x', state: { $ne: 'gone' } }, mayLack: ['state'] },
        { where: { $or: [{ firm }, { open: true }] } },
        setting({ firm: 7, n: '7', 'a.b': 1 }, { firm, n: 7, 'a.b': 1, a: { $exists: true } }),
      ];
      for (const view of passing) expect(await check(view)).not.to.include('No insert');
    });
  });

  it('fails "config check" with a right to write that gets around a view', async () => {
    const lines = { table: 'lines', on: { order: 'id' }, fields: ['sku'] };
    const buyer = { table: 'people', key: 'buyer', fields: ['name'] };
    const tables = {
      orders: { relations: { lines, buyer } },
      lines: { indexes: ['order'], sizeMax: '1MiB' },
      people: { sizeMax: '1MiB' },
      tickets: { relations: { buyer } },
      frozen: { readOnly: true, topic: 'ice' },
    };
    const mine = {
      table: 'orders',
      where: { firm: { $claim: 'firm' } },
      fields: ['id'],
      relations: ['lines', 'buyer'],
    };
    const byKey = { '$record.key': { $prefix: { $claim: 'sub', separator: ':' }, $isKey: true } };
    const views = {
      mine,
      open: { table: 'tickets', fields: ['id'], relations: ['buyer'] },
      shared: { table: 'tickets', fields: ['id'], relations: ['buyer'], sharedTables: ['people'] },
      me: { table: 'people', fields: ['name'], where: byKey },
      cold: { ...mine, table: 'frozen', relations: undefined },
    };
    const issuers = { a: { url: 'https://a.test', audience: 'x' } };
    writeFileSync(path, JSON.stringify({ accessFile: 'access.txt', issuers, tables, views }));
    const expected = {
      'jwt:a/sub write:orders/{firm}:': 'orders mine',
      'jwt:a/sub read write:orders/{firm}:': 'orders mine',
      'jwt:a/sub write': 'orders mine',
      'jwt:a/sub admin:orders': 'orders mine',
      'jwt:a/sub write:lines': 'lines mine',
      'jwt:a/sub write:ice': 'frozen cold',
      'jwt:a/sub write:tickets/{sub}:\nothers jwt:a/firm read:open': 'tickets open',
      'certificate write:orders/acme:': 'orders mine',
      'certificate write:tickets/acme: read:open': 'tickets open',
      'jwt:a/sub write:people/{sub}: write:frozen/{sub}: write:mine write:tickets/{sub}: read:shared': undefined,
      'jwt:a/group=staff read write:orders': undefined,
      'jwt:a/group=operators admin': undefined,
      'certificate read write:orders/eu:': undefined,
      'certificate write': undefined,
    };
    for (const [line, pair] of Object.entries(expected)) {
      writeFileSync(join(folder, 'access.txt'), `users ${line}`);
      const outcome = await run(['config', 'check', path]);
      const named = /write to table \W+(\w+)\W+ whose fields.*? view \W+(\w+)/.exec(JSON.stringify(outcome));
      expect([outcome.code, named?.slice(1).join(' ')], line).to.deep.equal([pair ? 1 : 0, pair]);
    }
  });

  it('fails "config check" if users of two issuers could share rows by their "sub"', async () => {
    const own = { table: 't', fields: ['id'], where: { user: { $claim: 'sub' } } };
    const views = { own, twin: own, apart: { ...own, where: { ...own.where, issuer: { $claim: 'iss' } } } };
    for (const [first, second, sharesSubjects, code] of [
      ['read:t/{sub}:', 'read:*/{sub}:', false, 1],
      ['read:own', 'read:own', false, 1],
      ['read:own', 'read:twin', false, 1],
      ['read:own read:t/{sub}:', 'read:own read:t/{sub}:', true, 0],
      ['read:apart read:t/a:{sub}:', 'read:apart read:t/b:{sub}:', false, 0],
    ] as const) {
      const issuer = (name: string) => [name, { url: `https://${name}.test`, audience: 'x', sharesSubjects }];
      const issuers = Object.fromEntries(['a', 'b'].map(issuer));
      writeFileSync(path, JSON.stringify({ accessFile: 'access.txt', issuers, tables: { t: {} }, views }));
      writeFileSync(join(folder, 'access.txt'), `x jwt:a/sub ${first}\ny jwt:b/sub ${second}`);
      const outcome = await run(['config', 'check', path]);
      expect([outcome.code, JSON.stringify(outcome).includes('sharesSubjects')], first).to.deep.equal([
        code,
        code === 1,
      ]);
    }
  });

  it('refuses a negation in keepWhere until it says whether rows without the field belong', () => {
    const keeping = (filter: string) => configOf(`tables: { t: { keep: rows, keepWhere: ${filter} } }`);
    for (const filter of ['{ a: { $ne: 1 } }', '{ a: { $nin: [1] } }', '{ b: null, a: { $not: { $gt: 1 } } }']) {
      expect(() => keeping(filter), filter).to.throw('keeps each row without "a"');
    }
    const said = ['{ a: { $ne: 1, $exists: true } }', '{ $or: [{ a: null }, { a: { $ne: 1 } }] }', '{ a: null }'];
    for (const filter of [...said, '{ a: { $exists: false } }', '{ a: { $in: [null, 1] } }', '{ a: { $eq: null } }']) {
      expect(keeping(filter).tables[0].keepWhere).to.include('"a"');
    }
  });

  it('warns that a user with the right to a prefix can fill a table', () => {
    const { tables } = configOf('tables: { t: { sizeMax: 1MiB } }');
    const warningsFor = (right: string) =>
      shareWarnings([...parseAccessFile(`users jwt:a/sub ${right}`).values()] as JwtLine[], tables).join();
    expect(warningsFor('write:t/{sub}:')).to.include('One user can fill table "t"');
    expect(warningsFor('read:t')).to.equal('');
  });

  it('counts a right to a writable view as one to grow its table', () => {
    const [table] = configOf('tables: { t: }\nviews: { v: { table: t, fields: [id] } }').tables;
    const lines = [...parseAccessFile('users jwt:a/sub write:v').values()] as JwtLine[];
    const counts = ['insert', 'update', 'delete'].map((member) => {
      const view = { ...table.views![0]!, [member]: {} };
      return sizeWarnings(lines, [{ ...table, views: [view] }]).length;
    });
    expect(counts).to.deep.equal([1, 1, 0]);
  });

  it('fails "config check" whenever the start would refuse it or a file that it names', async () => {
    const wrong = join(folder, 'wrong.txt');
    writeFileSync(wrong, 'app HASH_OF_APP read');
    writeFileSync(join(folder, 'access.txt'), '');
    const issuers = 'issuers: { a: { url: https://a.test, audience: x, keysFile: wrong.txt } }';
    const mistakes = {
      'accessFile: wrong.txt': /ACCESS_FILE .*line 1/,
      'apiTlsCertFile: wrong.txt\napiTlsKeyFile: wrong.txt': /API_TLS_KEY_FILE cannot be used/,
      [`accessFile: access.txt\n${issuers}`]: /keysFile of issuer "a" cannot be used/,
      'kafkaSslCertFile: wrong.txt\nkafkaSslKeyFile: wrong.txt': /KAFKA_SSL_CERT_FILE/,
      'redisPort: 8082': /API_PORT and REDIS_PORT are both 8082/,
      'redisPort: 5000\nsqlPort: 5000': /REDIS_PORT and BITACORA_SQL_PORT are both 5000/,
    };
    for (const [text, complaint] of Object.entries(mistakes)) {
      writeFileSync(path, text);
      const { code, stdout, notes } = await run(['config', 'check', path]);
      expect({ code, stdout }, text).to.deep.equal({ code: 1, stdout: '' });
      expect(notes.join()).to.match(complaint);
    }
  });

  it('is not called valid by "config check" if a file is missing, and then fails with --strict', async () => {
    writeFileSync(path, 'apiTlsCertFile: gone.pem\napiTlsKeyFile: gone.key');
    const { code, stdout } = await run(['config', 'check', path]);
    expect(code).to.equal(0);
    expect(stdout).to.include('API_TLS_KEY_FILE was not checked').and.include('valid as far as they were checked');
    expect(await run(['config', 'check', path, '--strict'])).to.include({ code: 1, stdout: '' });
  });

  it('has its views listed by "config check", which warns if no index leads to a claim', async () => {
    const view = (where: string): string => `{ table: t, where: { ${where} }, fields: [id, total] }`;
    const views = { a: 'firm: { $claim: firm }', b: 'paid: true, firm: { $claim: firm }', c: 'total: 1' };
    const lines = Object.entries(views).map(([name, where]) => `  ${name}: ${view(where)}`);
    writeFileSync(path, ['tables: { t: { indexes: [[paid, firm]] } }', 'views:', ...lines].join('\n'));
    const warning =
      'Queries of view "a" may read all rows of table "t". Check the spelling of "firm", and give the table an index that begins with it.';
    const { stdout } = await run(['config', 'check', path]);
    expect(stdout.replace(/ +/g, ' ').split('\n')).to.include.members(['a t firm id,total none', warning]);
    expect(JSON.parse((await run(['config', 'check', path, '--json'])).stdout).warnings).to.deep.equal([warning]);
  });

  it('shows no secret that stands in the wrong place', async () => {
    const values = [
      'SASL_SSL://ana:hunter2@k:9092',
      'ana:hunter2@k:9092',
      'https://k/?t=hunter2',
      'x clusterSecret=hunter2',
    ];
    const lines = [
      ...[...fileOptions.keys()].flatMap((name) => [
        ...values.map((value) => `${name}: ${value}`),
        `${name}: x\n  kafkaSaslPassword hunter2`,
      ]),
      'kafkaSaslPassword hunter2',
      'kafkaSaslPassword hunter2: x',
      'sasl.password=hunter2: x',
      '{clusterSecret hunter2}',
      'kafkaSaslPassword:hunter2',
      'kafkaSaslPassword = hunter2',
      'tables:\n  a:\n    topic: a\n      clusterSecret hunter2',
      'tables:\n  clusterSecret hunter2:',
      'tables:\n  a: {clusterSecret hunter2}',
      'kafkaSaslPassword: |hunter2',
    ];
    const shown: string[] = [];
    for (const line of lines) {
      writeFileSync(path, `${line}\n`);
      const printed = JSON.stringify(await run(['config', 'check', path]));
      if (printed.includes('hunter2')) shown.push(printed);
    }
    expect(shown, shown.join('\n')).to.deep.equal([]);
  });

  describe('while a node runs', () => {
    /** Returns a function that saves a text, lets the node read the file, and returns what that caused. */
    function watching(
      first: string | Config,
      refusal?: string,
    ): (text: string | undefined, reads?: number) => Promise<string[]> {
      const events: string[] = [];
      const log = (level: string) => (line: string) => void events.push(`${level}: ${line.replace(path, 'FILE')}`);
      const logger = { info() {}, warn: log('warn'), error: log('error') } as unknown as Logger;
      let check: () => void;
      let onChecked = (): void => {};
      const clock: Clock = Object.assign(new FakeClock(), {
        after(_delayMs: number, callback: () => void) {
          check = callback;
          onChecked();
          return () => {};
        },
      });
      const config = typeof first === 'string' ? configOf(first) : first;
      config.tableSource!.watch(clock, logger, (tables) => {
        if (namesOf(tables).includes('refused')) throw new FatalError(refusal!);
        events.push(tables.map(({ name, topic, valueFormat }) => `${name}=${topic}/${valueFormat}`).join());
        if (config.tables.some(({ views }) => views !== undefined)) {
          events.push(tables.flatMap(({ views = [] }) => views.map(({ name }) => name)).join());
        }
      });
      return async (text, reads = 2) => {
        if (text === undefined) rmSync(path);
        else writeFileSync(path, text);
        for (let read = 0; read < reads; read += 1) {
          await new Promise<void>((resolve) => {
            onChecked = resolve;
            check();
          });
        }
        return events.splice(0);
      };
    }

    const refused =
      'error: CONFIG_FILE has changed but cannot be used, so the node only withdraws removed tables, and views and issuers that differ: ';

    it('keeps the views of a file that is a pipe, which can be read only once', async () => {
      execFileSync('mkfifo', [path]);
      const text = 'tables: { a }\nviews: { v: { table: a, fields: [x] } }\n';
      spawn('sh', ['-c', 'printf %s "$1" > "$0"', path, text]);
      const { values, file } = readWithFile(options, [], { CONFIG_FILE: path });
      rmSync(path);
      expect(await watching(nodeConfig(values, file))('')).to.deep.equal([]);
    });

    it('passes on new tables, but neither a comment nor what one read finds', async () => {
      const save = watching('tables: { a }\n');
      expect(await save('tables: { a } # note\n')).to.deep.equal([]);
      expect(await save('tables: { a, b }\n', 1)).to.deep.equal([]);
      expect(await save('tables: { a: { topic: t }, c }\n')).to.deep.equal(['a=t/auto,c=c/auto']);
      expect(await save('tables: { a }\n')).to.deep.equal(['a=a/auto']);
    });

    it('says once why a file changes nothing, and accepts the next one', async () => {
      const save = watching('tables: { a }\n', 'no room');
      const faults: ReadonlyArray<[string | undefined, string]> = [
        ['tables: { a: { topik: t } }\n', 'FILE, line 1: table "a" has the unknown setting'],
        [undefined, 'ENOENT'],
        ['', 'CONFIG_FILE is "FILE", but that file is empty'],
        ['apiPort: 1\n', 'FILE has no tables'],
        ['tables: { a, b }\nreplicas: 2\n', 'REPLICAS is set, but SHARD is not'],
        ['tables:\n  a:\n    topic: a-20', 'FILE ends in the middle of a line'],
        ['tables: { a, refused }\n', 'no room'],
      ];
      for (const [text, fault] of faults) {
        const events = await save(text, 4);
        expect(events, fault).to.have.length(1);
        expect(events[0]).to.include(refused + fault);
      }
      expect(await save('tables: { a, b }\n')).to.deep.equal(['a=a/auto,b=b/auto']);
    });

    for (const whole of ['tables:\n  a:\n    topic: t\n  b:\n...', '{"tables": {"a": {"topic": "t"}, "b": {}}}']) {
      it(`accepts no first part of ${JSON.stringify(whole)}`, async () => {
        const save = watching(`${whole}\n`);
        for (let length = 0; length < whole.length; length += 1) {
          for (const event of await save(whole.slice(0, length))) expect(event).to.include(refused);
        }
        expect(await save(whole.replace('b:', 'c:').replace('"b"', '"c"'))).to.deep.equal(['a=t/auto,c=c/auto']);
      });
    }

    it('withdraws the views that a file with a mistake no longer has unchanged', async () => {
      const whole = `tables:
  a: { relations: { r: { table: a, key: k, fields: [x, y] } } }
views:
  gone: { table: a, fields: [x] }
  narrowed: { table: a, fields: [x, z] }
  including: { table: a, fields: [x], relations: [r] }
  kept: { table: a, fields: [x] }
`;
      const changed = whole.replace('  gone', '  # gone').replace(', y]', ']').replace(', z]', ']');
      for (const mistake of ['apiPrt: 1', 'apiPort: [1', 'apiPort: "1', 'apiPort: 1\n\tlogLevel: info']) {
        const save = watching(whole);
        expect((await save(`${changed}${mistake}\n`)).at(-1), mistake).to.equal('kept');
        expect((await save(changed)).at(-1)).to.equal('narrowed,including,kept');
        expect((await save(undefined)).at(-1)).to.equal('');
      }
    });

    it('closes a table that a whole file with a mistake no longer has', async () => {
      const save = watching('tables: { a: { relations: { r: { table: b, key: k } } }, b, c }\n');
      expect(await save('tables: { a: {, c }\n')).to.have.length(1);
      expect((await save('tables: { a, c }\napiPrt: 1\n')).at(-1)).to.equal('a=a/auto,c=c/auto');
    });

    it('closes no table that a file with a mistake still names, or has lost with its end', async () => {
      const start = 'tables:\n  a:\n    relations: { r: { table: b, key: k } }\n';
      const save = watching(`${start}  b:\n  c:\n`);
      for (const end of ['  b:\n    c:\n', '  b:\nc:\n', '  bb:\n  c:\n', '']) {
        expect(await save(start + end), end).to.have.length(1);
      }
    });

    it('keeps other options, and names those that need a restart', async () => {
      const save = watching('apiPort: 1\ntables: { a }\n');
      expect(await save('valueFormat: json\ntables: { a, b }\n')).to.deep.equal([
        'a=a/auto,b=b/auto',
        'warn: CONFIG_FILE has changes that need a restart of the node: apiPort, valueFormat',
      ]);
    });

    it('needs a restart to go from KAFKA_TOPIC to tables', async () => {
      expect(await watching('kafkaTopic: a\n')('tables: { a, b }\n')).to.deep.equal([
        'warn: CONFIG_FILE has changes that need a restart of the node: tables',
      ]);
    });

    it('refuses another default table, unless defaultTable names it', async () => {
      const save = watching('tables: { b }\n');
      for (const tables of ['a, b', 'a']) {
        expect((await save(`tables: { ${tables} }\n`))[0]).to.include(`${refused}requests that name no table`);
      }
      expect(await save('defaultTable: b\ntables: { a, b }\n')).to.deep.equal(['b=b/auto,a=a/auto']);
      expect(await save('defaultTable: a\ntables: { a, b }\n')).to.deep.equal(['a=a/auto,b=b/auto']);
    });
  });
});
