import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect } from 'chai';
import { brokerOptions } from '../../../src/broker/options.ts';
import { nodeFlags } from '../../../src/cli/node-request.ts';
import { hashOf, parseAccessFile } from '../../../src/runtime/access.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { WatchedFiles } from '../../../src/runtime/file-watch.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';
import { options } from '../../../src/server/config/options.ts';
import { complaintOf, configOf, valuesOf } from '../../support/nodes/arguments.ts';

const login = { KAFKA_SASL_MECHANISM: 'PLAIN', KAFKA_SASL_USERNAME: 'ana', KAFKA_SASL_PASSWORD: 'b' };
const secret = 'sixteen-characters';
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le');
const warningsOf = (environment: NodeJS.ProcessEnv): string =>
  readOptions(options, [], environment).warnings.join('\n');

describe('a setting as people type it', () => {
  const accepted: ReadonlyArray<[name: keyof typeof options, value: unknown, texts: readonly string[]]> = [
    ['readOnly', true, ['TRUE', 'Yes', 'on', '1', '"true"', "'true'", 'true\r', ' true ']],
    ['readOnly', false, ['False', 'NO', 'off', '0', '""', '\r']],
    ['orderedIndex', 'off', ['OFF', 'false', 'no']],
    ['logLevel', 'debug', ['DEBUG', '"Debug"\r']],
    ['kafkaSaslMechanism', 'scram-sha-512', ['SCRAM-SHA-512']],
    ['keyFormat', new Map([['Prices', 'long']]), ['Prices:LONG']],
    ['kafkaTopic', ['A', 'b'], ['"A,b"', '"A", "b"']],
    ['apiPort', 8083, ['"8083"', '8083\r', '\ufeff8083']],
    ['memoryMax', 2_000_000_000, ['2GB', '2gb', '2G', '2 GB', '2000MB']],
    ['memoryMax', 536_870_912, ['512Mi', '512MiB', '0.5Gi', '"512mi"']],
    ['writeTimeoutMs', 10_000, ['10s', '10S', '10 seconds', '10000ms']],
    ['snapshotIntervalMs', 5_400_000, ['1.5h', '1h30m', '1h 30min', '90m']],
    ['schemaRegistryUrl', 'https://registry/A', ['HTTPS://registry/A', '"https://registry/A"']],
    ['allowedOrigins', ['https://app.example.com'], ['https://App.example.com']],
    ['zookeeperHost', { hosts: ['zk:2181'], chroot: '/a' }, ['zk/a']],
    ['accessFile', undefined, ['""']],
  ];
  for (const [name, value, texts] of accepted) {
    const { env } = options[name];
    it(`${env} may be ${texts.map((text) => JSON.stringify(text)).join(' or ')}`, () => {
      for (const text of texts) {
        expect(valuesOf({ [env]: text })[name], text).to.deep.equal(value);
        expect(warningsOf({ [env]: text }), text).to.equal('');
      }
    });
  }

  it('may have units and any letter case for the broker too', () => {
    const environment = { BROKER_LISTENERS: 'ssl://a:1', BROKER_REQUEST_BYTES_MAX: '1Mi', BROKER_GROUP_DELAY_MS: '3s' };
    expect(readOptions(brokerOptions, [], environment).values).to.deep.include({
      listeners: [{ protocol: 'SSL', host: 'a', port: 1 }],
      requestBytesMax: 1_048_576,
      groupDelayMs: 3_000,
    });
  });

  it('names brokers without a port, or with a protocol, which turns TLS on', () => {
    expect(configOf({ BROKER_LIST: 'a, plaintext://b:1,[::1]' }).kafka).to.deep.include({
      brokers: ['a:9092', 'b:1', '[::1]:9092'],
      tls: undefined,
    });
    expect(configOf({ BROKER_LIST: '"SASL_SSL://a:9093"', ...login }).kafka).to.deep.include({
      brokers: ['a:9093'],
      tls: {},
      sasl: { mechanism: 'plain', username: 'ana', password: 'b' },
    });
  });

  const ambiguous: ReadonlyArray<[NodeJS.ProcessEnv, cause: string]> = [
    [{ MEMORY_MAX: '1,5GB' }, 'a comma may separate thousands or decimals'],
    [{ WRITE_TIMEOUT_MS: '1,500' }, 'a comma may separate thousands or decimals'],
    [{ BROKER_LIST: 'fd00::1:9092' }, 'write the address in brackets'],
    [{ BROKER_LIST: 'http://a:1' }, 'the protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL'],
    [{ BROKER_LIST: 'SSL://a,PLAINTEXT://b' }, 'has both SSL:// and PLAINTEXT://'],
    [{ BROKER_LIST: 'SSL://a', KAFKA_SSL: 'no' }, 'has SSL://, but KAFKA_SSL is false'],
    [{ BROKER_LIST: 'PLAINTEXT://a', KAFKA_SSL: 'yes' }, 'has PLAINTEXT://, but KAFKA_SSL is true'],
    [{ BROKER_LIST: 'SASL_SSL://a' }, 'needs a login: set KAFKA_SASL_MECHANISM'],
    [{ BROKER_LIST: 'SSL://a', ...login }, 'write SASL_SSL://'],
  ];
  for (const [environment, cause] of ambiguous) {
    it(`is refused with "${cause}" for ${Object.values(environment)[0]}`, () => {
      expect(complaintOf(environment)).to.include(cause);
    });
  }
});

describe('a secret or a path', () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'settings-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function fileWith(content: string | Buffer): string {
    const path = join(folder, 'file');
    writeFileSync(path, content);
    return path;
  }

  for (const [env, name, text, warning] of [
    ['CLUSTER_SECRET', 'clusterSecret', `"${secret}"`, 'quotes around it'],
    ['KAFKA_SASL_PASSWORD', 'kafkaSaslPassword', `${secret}\r`, 'a carriage return'],
    ['DATA_DIR', 'dataDir', '"data"', 'quotes around it'],
    ['DATA_DIR', 'dataDir', '~/data', 'a ~'],
  ] as const) {
    it(`keeps ${warning} in ${env}, with a warning that does not show the value`, () => {
      expect(valuesOf({ [env]: text })[name]).to.equal(text);
      expect(warningsOf({ [env]: text }))
        .to.include(`${env} has ${warning}`)
        .and.not.include(secret);
    });
  }

  for (const [content, warning] of [
    [`\ufeff${secret}\r\n`, 'a byte order mark'],
    [`${secret}\n\n`, 'a blank line'],
    [utf16(secret), 'the bytes of UTF-16'],
  ] as const) {
    it(`keeps ${warning} in CLUSTER_SECRET_FILE, because other nodes sign with it`, () => {
      const environment = { CLUSTER_SECRET_FILE: fileWith(content) };
      const whole = readFileSync(environment.CLUSTER_SECRET_FILE, 'utf8');
      expect(valuesOf(environment).clusterSecret).to.equal(whole.replace(/\r?\n$/, ''));
      expect(warningsOf(environment)).to.include(`CLUSTER_SECRET_FILE has ${warning}`);
    });
  }

  it('is decoded if it could not work otherwise', () => {
    for (const content of ['\ufefftoken\r\n', '\ntoken \n\n', utf16('token\r\n'), utf16('token').swap16()]) {
      const { values, warnings } = readOptions(nodeFlags, [], { BITACORA_TOKEN_FILE: fileWith(content) });
      expect([values.token, warnings]).to.deep.equal(['token', []]);
    }
    expect(valuesOf({ KAFKA_SASL_PASSWORD_FILE: fileWith(utf16('"añ"\r\n')) }).kafkaSaslPassword).to.equal('"añ"');
  });

  it('is found without its quotes or with the home folder, if no file has the name as it is', () => {
    const path = fileWith(secret);
    for (const typed of [`"${path}"`, `${path}\r`, `~/${relative(homedir(), path)}`]) {
      expect(valuesOf({ CLUSTER_SECRET_FILE: typed }).clusterSecret).to.equal(secret);
      expect(readFileSync(valuesOf({ ACCESS_FILE: typed }).accessFile!, 'utf8')).to.equal(secret);
    }
    writeFileSync(`${path} `, '');
    expect(valuesOf({ ACCESS_FILE: `${path} ` }).accessFile).to.equal(`${path} `);
  });

  for (const env of [
    'CLUSTER_SECRET_FILE',
    'KAFKA_SASL_PASSWORD_FILE',
    'SCHEMA_REGISTRY_PASSWORD_FILE',
    'KAFKA_SSL_CA_FILE',
  ]) {
    it(`is refused if ${env} is empty`, () => {
      for (const content of ['', '\n', '\ufeff\r\n', utf16('\r\n')]) {
        const complaint = complaintOf({ KAFKA_SSL: 'true', [env]: fileWith(content) });
        expect(complaint).to.include(`that file is empty: fill it, or unset ${env}`);
      }
    });
  }

  it('is refused if a token file or a watched file is empty', () => {
    const path = fileWith('');
    expect(() => readOptions(nodeFlags, [], { BITACORA_TOKEN_FILE: path })).to.throw(FatalError, 'is empty');
    expect(() => new WatchedFiles({ API_TLS_CLIENT_CA_FILE: path })).to.throw(FatalError, 'is empty');
  });

  it('may be a PEM file in UTF-16', () => {
    const pem = '-----BEGIN CERTIFICATE-----\r\n';
    expect(configOf({ KAFKA_SSL: 'true', KAFKA_SSL_CA_FILE: fileWith(utf16(pem)) }).kafka.tls?.ca).to.equal(pem);
  });

  describe('in an access file', () => {
    const entriesOf = (content: Buffer) =>
      parseAccessFile(new WatchedFiles({ ACCESS_FILE: fileWith(content) }).texts[0]!);
    const line = `ana ${hashOf('t')} read:prices/ñ`;

    it('may have any encoding of Unicode, any line ends, capitals, and comments that are not UTF-8', () => {
      for (const content of [
        utf16(`# mine\r\n\r\n${line}\r\n`),
        Buffer.from(`# mine\r${line}\r`),
        Buffer.from(`ana ${hashOf('t').toUpperCase()} READ:prices/ñ`),
        Buffer.concat([Buffer.from('# López\n', 'latin1'), Buffer.from(line)]),
      ]) {
        expect(entriesOf(content).get(hashOf('t'))?.grants).to.deep.equal([
          { right: 'read', table: 'prices', prefix: '\xc3\xb1' },
        ]);
      }
    });

    it('is refused with its line if a right is not UTF-8', () => {
      expect(() => entriesOf(Buffer.from(`\n${line}`, 'latin1'))).to.throw(FatalError, 'line 2: it is not UTF-8');
    });
  });
});
