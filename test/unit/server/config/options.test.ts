import { expect } from 'chai';
import { brokerOptions } from '../../../../src/broker/options.ts';
import { commands } from '../../../../src/cli/commands.ts';
import { commandHelp } from '../../../../src/cli/help.ts';
import type { Option } from '../../../../src/runtime/options/option-types.ts';
import { flagOf } from '../../../../src/runtime/options/read-options.ts';
import { foreignHint, prefixed } from '../../../../src/runtime/options/variable-names.ts';
import { options } from '../../../../src/server/config/options.ts';
import { configurationPage, shortLabel, withoutPointer } from '../../../../tools/configuration-page.ts';
import { complaintOf, configOf, valuesOf } from '../../../support/nodes/arguments.ts';

/** defaults.test.ts has the options that the manual leaves out. */
type OptionName = {
  [Name in keyof typeof options]: (typeof options)[Name] extends { isUnlisted: true } ? never : Name;
}[keyof typeof options];

/** For each option a value other than its default, and what it becomes; then values that it must not take. */
const samples: Readonly<Record<OptionName, { text: string; value: unknown; bad: readonly string[] }>> = {
  brokerList: {
    text: 'kafka-1:9092, [fd00::1]:9093',
    value: ['kafka-1:9092', '[fd00::1]:9093'],
    bad: ['9092', 'kafka:', ':9092', 'kafka:0', 'kafka:65536', 'a:1,,b:2', 'a:1,', 'SSL://', '[kafka]:9092'],
  },
  schemaPath: { text: 'schemas', value: 'schemas', bad: [] },
  configFile: { text: 'bitacora.yaml', value: 'bitacora.yaml', bad: [] },
  defaultTable: { text: 'prices', value: 'prices', bad: ['a,b', 'a b'] },
  clusterName: { text: 'shop', value: 'shop', bad: ['a,b', '..'] },
  brokerPort: { text: '65535', value: 65_535, bad: ['0', '65536', 'kafka'] },
  dataDir: { text: '/var/lib/bitacora', value: '/var/lib/bitacora', bad: [] },
  brokerFlush: { text: 'interval', value: 'interval', bad: ['always', 'fsync', 'no'] },
  acceptDataLoss: { text: 'true', value: true, bad: ['yes please'] },
  allowRetention: { text: 'true', value: true, bad: ['7d'] },
  keepPast: { text: '7d', value: 604_800_000, bad: ['true', '-1', 'forever'] },
  newestSchema: { text: 'true', value: true, bad: ['newest'] },
  rows: { text: 'records', value: 'records', bad: ['events'] },
  since: { text: '24h', value: 86_400_000, bad: ['24', 'yesterday'] },
  kafkaRack: { text: 'use1-az2', value: 'use1-az2', bad: ['r'.repeat(256)] },
  kafkaUnpackedBytesMax: { text: '256Mi', value: 256 * 1024 * 1024, bad: ['0', '2Gi'] },
  kafkaRequestBytesMax: { text: '500000', value: 500_000, bad: ['0'] },
  kafkaCompression: { text: 'LZ4', value: 'lz4', bad: ['zip'] },
  kafkaTopic: {
    text: 'Prices.v2_eu-1, profiles',
    value: ['Prices.v2_eu-1', 'profiles'],
    bad: ['.', '..', 'a,', 'a,b,a', 'a b', 'a/b', 'ü', 'x'.repeat(242)],
  },
  kafkaPartitions: { text: '12', value: 12, bad: ['0', '1025', '-1', '1.5', '1e2', '0x10', 'one', '1 2', '"1'] },
  kafkaSsl: { text: 'true', value: true, bad: ['tru', 'ssl', '2', '-1', '"true'] },
  kafkaSslCaFile: { text: '', value: undefined, bad: [] },
  kafkaSslCertFile: { text: '', value: undefined, bad: [] },
  kafkaConfigFile: { text: '', value: undefined, bad: [] },
  kafkaClientId: { text: 'shop 1', value: 'shop 1', bad: ['c'.repeat(256), 'a\nb'] },
  kafkaSslTruststorePassword: { text: '', value: undefined, bad: [] },
  kafkaSslKeyPassword: { text: '', value: undefined, bad: [] },
  kafkaSslKeystoreFile: { text: '', value: undefined, bad: [] },
  kafkaSslKeystorePassword: { text: '', value: undefined, bad: [] },
  kafkaSslKeyFile: { text: '', value: undefined, bad: [] },
  kafkaSaslMechanism: { text: '', value: undefined, bad: ['PLAINTEXT', 'scram-sha-1', 'oauth'] },
  kafkaSaslUsername: { text: '', value: undefined, bad: [] },
  kafkaSaslPassword: { text: '', value: undefined, bad: [] },
  kafkaSaslTokenUrl: {
    text: '',
    value: undefined,
    bad: ['localhost/token', 'ftp://localhost', 'https://a:b@localhost/'],
  },
  kafkaSaslTokenCaFile: { text: '', value: undefined, bad: [] },
  kafkaSaslScope: { text: '', value: undefined, bad: [] },
  kafkaSaslTokenFile: { text: '', value: undefined, bad: [] },
  kafkaSaslExtensions: { text: '', value: undefined, bad: ['a', 'a=', 'a_b=1', 'auth=1', 'a=1,a=2', 'a=1,', 'a=é'] },
  kafkaSaslAwsRegion: { text: '', value: undefined, bad: ['europe', 'eu-west-1a', 'eu-west-1.example'] },
  apiPort: { text: '65435', value: 65_435, bad: ['0', '65536', '-8082', '8082.0', 'http', '99999999999999999999'] },
  apiHost: { text: '::1', value: '::1', bad: ['a b', '-a', 'a-', 'a..b', 'http://a', '127.0.0.1:80', 'x'.repeat(254)] },
  avroPort: { text: '65535', value: 65_535, bad: ['0', '65536', 'off'] },
  readThreads: { text: '1', value: 1, bad: ['-1', '65', 'all'] },
  redisPort: { text: '6379', value: 6_379, bad: ['0', '65536', 'on'] },
  redisSplitTransactions: { text: 'true', value: true, bad: ['some'] },
  redisTransactionMaxMs: { text: '5000', value: 5_000, bad: ['0', 'long'] },
  redisPrefixes: { text: 'true', value: true, bad: ['some'] },
  redisAtomicMset: { text: 'false', value: false, bad: ['some'] },
  redisAllowFlush: { text: 'true', value: true, bad: ['some'] },
  sqlPort: { text: '5432', value: 5_432, bad: ['0', 'on'] },
  sqlTimeoutMs: { text: '30000', value: 30_000, bad: ['0', 'long'] },
  sqlMemoryMax: { text: '1073741824', value: 1_073_741_824, bad: ['512MiB'] },
  logBytesMax: { text: '1073741824', value: 1_073_741_824, bad: ['1KiB'] },
  logThreads: { text: '3', value: 3, bad: ['65'] },
  logBytesPerSecond: { text: '1048576', value: 1_048_576, bad: ['0'] },
  sqlProcessesMax: { text: '0', value: 0, bad: ['65', '-1'] },
  sqlRecords: { text: 'memory', value: 'memory', bad: ['all'] },
  sqlIdleMs: { text: '60000', value: 60_000, bad: ['0'] },
  apiTlsCertFile: { text: '', value: undefined, bad: [] },
  apiTlsKeyFile: { text: '', value: undefined, bad: [] },
  apiTlsClientCaFile: { text: '', value: undefined, bad: [] },
  auditLog: { text: 'audit.log', value: 'audit.log', bad: [] },
  accessFile: { text: 'access.txt', value: 'access.txt', bad: [] },
  recordAuthor: { text: 'true', value: true, bad: ['all', 'null'] },
  allowAnonymous: { text: 'true', value: true, bad: ['all', 'null'] },
  drainMs: { text: '10000', value: 10_000, bad: ['-1', '600001'] },
  apiIdleTimeoutMs: { text: '620000', value: 620_000, bad: ['0'] },
  allowedOrigins: {
    text: 'https://app.example.com,http://localhost:3000',
    value: ['https://app.example.com', 'http://localhost:3000'],
    bad: ['*', 'app.example.com', 'https://app.example.com/', 'null', 'ftp://a'],
  },
  clusterSecret: { text: '', value: undefined, bad: [] },
  nodename: { text: 'node-1.example', value: 'node-1.example', bad: ['node 1', 'node/1', '[::1]', 'node:8082', 'ü'] },
  zookeeperHost: {
    text: 'zk-1:2181,[fd00::1]:2182/apps/bitacora.v2',
    value: { hosts: ['zk-1:2181', '[fd00::1]:2182'], chroot: '/apps/bitacora.v2' },
    bad: ['zk:', 'zk:2181//', 'zk:2181/a/', 'zk:2181/../a', 'zk:2181/.', 'zk:2181/a b', '/a', 'zk:0/a', 'zk:2181/ü'],
  },
  peers: { text: 'a:1,b:2', value: ['a:1', 'b:2'], bad: ['a', 'a:1,', 'http://a:1', 'a:1/x'] },
  createTopic: { text: 'true', value: true, bad: ['always'] },
  readyFromSnapshot: { text: 'true', value: true, bad: ['only'] },
  readOnly: { text: 'true', value: true, bad: ['10'] },
  shard: {
    text: 'bitacora-eu-2/12',
    value: { index: 2, total: 12 },
    bad: ['1', '1/', '/3', '-1/3/3', '1/0', '1 /3', 'bitacora/3', '1.5/3'],
  },
  replicas: { text: '3', value: 3, bad: ['0', '1001', 'all'] },
  missLookup: { text: 'behind', value: 'behind', bad: ['all', 'yes', 'false'] },
  peerTimeoutMs: { text: '60000', value: 60_000, bad: ['9', '60001', '61s'] },
  partitioner: { text: 'crc32', value: 'crc32', bad: ['crc', 'random', 'murmur2_random'] },
  valueFormat: {
    text: 'json,prices:long',
    value: new Map([
      ['', 'json'],
      ['prices', 'long'],
    ]),
    bad: ['avro', 'prices:', ':json', 'json,int', 'a:json,a:int', 'a b:json', 'a:b:json'],
  },
  keyFormat: { text: 'long', value: new Map([['', 'long']]), bad: ['longs', 'number'] },
  schemaRegistryUrl: {
    text: 'https://registry:8443/apis/ccompat/v7/',
    value: 'https://registry:8443/apis/ccompat/v7',
    bad: [
      'registry:8081',
      'ftp://registry',
      'http://',
      'http://ana:secret@registry',
      'http://a b',
      'http://registry?x',
      'http://a,b',
      'http://a,',
    ],
  },
  schemaRegistryUsername: { text: 'ana', value: 'ana', bad: ['a:b'] },
  schemaRegistryPassword: { text: '', value: undefined, bad: [] },
  schemaRegistryToken: { text: '', value: undefined, bad: [] },
  schemaRegistryTokenUrl: { text: '', value: undefined, bad: ['login', 'https://ana:secret@login'] },
  schemaRegistryTokenCaFile: { text: '', value: undefined, bad: [] },
  schemaRegistryScope: { text: '', value: undefined, bad: ['lectură'] },
  schemaRegistryLogicalCluster: { text: '', value: undefined, bad: ['lsrc 1'] },
  schemaRegistryIdentityPool: { text: '', value: undefined, bad: ['pool 1'] },
  schemaRegistryCaFile: { text: '', value: undefined, bad: [] },
  schemaRegistryCertFile: { text: '', value: undefined, bad: [] },
  schemaRegistryKeyFile: { text: '', value: undefined, bad: [] },
  schemaRegistryApicurioId: { text: 'contentId', value: 'contentId', bad: ['content'] },
  schemaRegistryGlueRegion: { text: '', value: undefined, bad: ['eu west'] },
  schemaRegistryKeyPassword: { text: '', value: undefined, bad: [] },
  keep: { text: 'rows', value: 'rows', bad: ['row', 'none'] },
  keepFields: { text: 'id, address.city', value: ['id', 'address.city'], bad: ['id,id', 'id,,name', 'items.0'] },
  orderedIndex: { text: 'off', value: 'off', bad: ['auto', 'of'] },
  pack: { text: 'false', value: false, bad: ['always'] },
  types: {
    text: 'ts=time, logs:a.b = epoch_ms',
    value: [
      { table: undefined, field: 'ts', type: 'time' },
      { table: 'logs', field: 'a.b', type: 'epoch_ms' },
    ],
    bad: ['ts', 'ts=weekday', '=time', 'ts=time,ts=number'],
  },
  indexes: {
    text: 'ean, products:category+price',
    value: [
      { table: undefined, fields: ['ean'] },
      { table: 'products', fields: ['category', 'price'] },
    ],
    bad: ['a+a', '-price', '[a,b]', 'a,'],
  },
  snapshotIntervalMs: { text: '0', value: 0, bad: ['-1', '86400001', '25h'] },
  memoryMax: { text: '1073741824', value: 1_073_741_824, bad: ['1GiBs', '1000'] },
  valueBytesMax: { text: '67108864', value: 67_108_864, bad: ['0', '67108865', '65Mi', '1_000', '∞'] },
  writeTimeoutMs: { text: '100', value: 100, bad: ['99', '300001', '0.05s', '-1'] },
  readTimeoutMs: { text: '10', value: 10, bad: ['9', '300001', 'never'] },
  readyLagMaxMs: { text: '3600000', value: 3_600_000, bad: ['999', '3600001', 'NaN'] },
  otelExporterOtlpEndpoint: { text: 'http://otel:4318', value: 'http://otel:4318', bad: [] },
  otelExporterOtlpTracesEndpoint: {
    text: 'http://otel:4318/v1/traces/',
    value: 'http://otel:4318/v1/traces/',
    bad: [],
  },
  logLevel: { text: 'trace', value: 'trace', bad: ['information', 'warning', 'off'] },
};

const table = Object.entries<Option>(options).filter(([, option]) => !option.isUnlisted) as [
  OptionName,
  Option & { env: string },
][];
const withText = table.filter(([name]) => samples[name].text !== '');

describe('an option', () => {
  for (const [name, option] of table) {
    it(`${option.env} has a default that its own type takes, and a flag of the same name`, () => {
      if (option.default !== undefined) expect(option.type.parse(option.default)).not.to.equal(undefined);
      expect(flagOf(name, option)).to.equal(
        `--${option.env
          .replace(/^BITACORA_/, '')
          .toLowerCase()
          .split('_')
          .join('-')}`,
      );
      expect(option.env).to.match(/^[A-Z]+(_[A-Z]+)*$/);
      expect(option.help, name).to.match(/\.$/);
    });
  }

  it('has its default where nothing is said', () => {
    const config = valuesOf({});
    for (const [name, option] of table) {
      if (option.default !== undefined) expect(config[name], name).to.deep.equal(option.type.parse(option.default));
    }
  });

  for (const [name, option] of withText) {
    const { text, value } = samples[name];
    it(`${option.env} is taken from the environment and from the flag`, () => {
      expect(value).not.to.deep.equal(valuesOf({})[name]);
      expect(valuesOf({ [option.env]: text })[name]).to.deep.equal(value);
      expect(valuesOf({}, [flagOf(name, option), text])[name]).to.deep.equal(value);
      expect(valuesOf({}, [`${flagOf(name, option)}=${text}`])[name]).to.deep.equal(value);
    });

    it(`${option.env} as a flag wins over the environment, whatever stands there`, () => {
      const other = option.default ?? 'other';
      expect(valuesOf({ [option.env]: other }, [flagOf(name, option), text])[name]).to.deep.equal(value);
      const [bad] = samples[name].bad;
      expect(valuesOf({ [option.env]: bad }, [flagOf(name, option), text])[name]).to.deep.equal(value);
    });

    it(`${option.env} counts as unset where it is empty`, () => {
      expect(valuesOf({ [option.env]: '' })[name]).to.deep.equal(valuesOf({})[name]);
    });
  }

  for (const [name, option] of table) {
    for (const bad of samples[name].bad) {
      it(`${option.env} is not ${JSON.stringify(bad.length > 20 ? `${bad.slice(0, 20)}…` : bad)}`, () => {
        const text = JSON.stringify(bad.length > 80 ? `${bad.slice(0, 80)}…` : bad);
        const shown = option.hidden ? '(hidden)' : text;
        for (const env of [prefixed(option.env), option.env]) {
          expect(complaintOf({ [env]: bad })).to.equal(
            `${env} is ${shown}: expected ${option.type.label}${foreignHint(env)}`,
          );
        }
        const flag = flagOf(name, option);
        expect(complaintOf({}, [`${flag}=${bad}`])).to.equal(`${flag} is ${shown}: expected ${option.type.label}`);
      });
    }
  }

  for (const [name, option] of table.filter(([, { secret }]) => !secret)) {
    it(`${option.env} takes no empty flag: whoever writes one means something`, () => {
      const complaint = complaintOf({}, [`${flagOf(name, option)}=`]);
      expect(complaint).to.match(new RegExp(`^${flagOf(name, option)} is (""|\\(hidden\\)): expected `));
    });
  }

  it('keeps nothing back when its value is long, except the tail', () => {
    const complaint = complaintOf({ NODENAME: `${'a'.repeat(80)}/${'b'.repeat(1000)}` });
    expect(complaint)
      .to.include(`"${'a'.repeat(80)}…"`)
      .and.not.include('b');
  });
});

describe('arguments', () => {
  const mistakes: ReadonlyArray<[argv: readonly string[], names: string]> = [
    [['--api-prt', '80'], '--api-prt'],
    [['--API_PORT', '80'], '--API_PORT'],
    [['-p', '80'], '-p'],
    [['--api-port'], '--api-port'],
    [['--api-port', '--api-host'], '--api-port'],
    [['--help=yes'], '--help'],
    [['--no-kafka-ssl'], '--no-kafka-ssl'],
  ];
  for (const [argv, named] of mistakes) {
    it(`${argv.join(' ')} is refused with one line that names it`, () => {
      expect(complaintOf({}, argv)).to.include(named);
    });
  }

  it('have a node start its own broker only where nobody means another', () => {
    expect(configOf({}).kafka.brokers).to.deep.equal(['localhost:9092']);
    expect(configOf({ BROKER_PORT: '9999' }).kafka.brokers).to.deep.equal(['localhost:9999']);
    for (const environment of [{}, { BROKER_PORT: '9999' }]) expect(configOf(environment).mayHostBroker).to.equal(true);
    expect(configOf({ BROKER_LIST: 'localhost:9092' }).mayHostBroker).to.equal(false);
    expect(configOf({ KAFKA_SSL: 'true' }).mayHostBroker).to.equal(false);
    const login = { KAFKA_SASL_MECHANISM: 'plain', KAFKA_SASL_USERNAME: 'a', KAFKA_SASL_PASSWORD: 'b' };
    expect(configOf(login).mayHostBroker).to.equal(false);
  });

  it('leave variables alone that are none of theirs', () => {
    expect(configOf({ PATH: '/bin', API_PORTS: 'x', api_port: '1' }).apiPort).to.equal(8082);
  });
});

describe('--help and the documentation', () => {
  it('mention every option with its flag, its variable, what it takes and its default', () => {
    const help = commandHelp(commands.find(({ path }) => path[0] === 'start')!).replace(/\s+/g, ' ');
    const page = configurationPage().split('## bitacora start')[1]!;
    for (const [name, option] of table) {
      const fallback = option.defaultNote ?? option.default;
      const flag = flagOf(name, option);
      const { env, help: meaning } = option;
      const { placeholder } = option.type;
      if (option.secret) expect(help).to.include(`${env}=${placeholder} (or ${env}_FILE=FILE; not a flag) ${meaning}`);
      else expect(help).to.include(`${flag} ${placeholder} (or ${env}) ${meaning}`);
      if (fallback !== undefined) expect(help).to.include(`${option.help} Default: ${fallback}.`);
      const row = page.split('\n').find((line) => line.startsWith(`| \`${option.env}\``));
      if (!option.secret) expect(row, env).to.include(flag);
      expect(row, env).to.include(shortLabel(option.type.label)).and.include(withoutPointer(option.help));
      if (fallback !== undefined) expect(row).to.include(fallback);
    }
  });

  it('make tables of three columns, which name each option once for each command', () => {
    const [, ofNode, ofBroker] = configurationPage().split(/^## bitacora \w+$/m);
    const rowsOf = (text: string) => text.match(/^\| `.*$/gm) ?? [];
    expect(rowsOf(ofNode!)).to.have.length(table.length);
    for (const { env } of Object.values(brokerOptions)) expect(ofBroker!.split(`\`${env}\``), env).to.have.length(2);
    for (const row of rowsOf(ofNode! + ofBroker!)) expect(row.split('|')).to.have.length(5);
  });
});
