import { expect } from 'chai';
import { kafkaOptions } from '../../../../src/kafka/settings/kafka-options.ts';
import { parseProperties } from '../../../../src/kafka/settings/properties.ts';
import { readOptions } from '../../../../src/runtime/options/read-options.ts';
import { options } from '../../../../src/server/config/options.ts';
import { complaintOf, configOf, valuesOf } from '../../../support/nodes/arguments.ts';
import { Certificates } from '../../../support/nodes/certificates.ts';

const secret = 'Hunter2';
const module = (name: string, rest: string): string =>
  `sasl.jaas.config=org.example.${name}LoginModule required ${rest};`;
const plain = ['security.protocol=SASL_SSL', module('Plain', `username="ana" password="${secret}"`)];
const oauth = ['security.protocol=SASL_SSL', 'sasl.mechanism=OAUTHBEARER'];
const tokenUrl = 'https://127.0.0.1/token';

describe('a properties file', () => {
  it('is read as Java reads it', () => {
    const text = ['# a \\', ' ! b', 'a = 1 ', 'b:2=3', 'c 4', 'd=x\\', '   #y\\\\', 'e\\ f=\\u00f1\\t\\:', 'g', 'h=\\'];
    const pairs = parseProperties(text.join('\r\n'), { hasEscapes: true }).map(({ name, value }) => [name, value]);
    expect(Object.fromEntries(pairs)).to.deep.equal({
      a: '1',
      b: '2=3',
      c: '4',
      d: 'x#y\\',
      'e f': 'ñ\t:',
      g: '',
      h: '',
    });
  });
});

describe('KAFKA_CONFIG_FILE', () => {
  let files: Certificates;
  before(() => {
    files = new Certificates();
  });
  after(() => files.remove());

  const withFile = (lines: readonly string[]) => ({ KAFKA_CONFIG_FILE: files.write('c.properties', lines.join('\n')) });
  const loginOf = (lines: readonly string[]) => ({ ...configOf(withFile(lines)).kafka.sasl });
  const warningsOf = (environment: NodeJS.ProcessEnv) => readOptions(options, [], environment).warnings;

  it('gives the size of requests in both spellings', () => {
    for (const name of ['max.request.size', 'message.max.bytes']) {
      expect(configOf(withFile([`${name}=500000`])).kafka).to.include({ requestBytesMax: 500_000 });
    }
  });

  it('may name a codec that bitacora does not write, which a warning says', () => {
    const environment = withFile(['bootstrap.servers=127.0.0.1:1', 'compression.type=zstd']);
    expect(configOf(environment).kafka.compression).to.equal(undefined);
    expect(warningsOf(environment).join()).to.contain('compression.type (bitacora writes only');
  });

  it('gives brokers, TLS, the login, the client id, the rack, the compression and the registry', () => {
    const environment = withFile([
      ...plain,
      'bootstrap.servers=127.0.0.1:1, 127.0.0.1:2',
      'client.id=shop',
      'client.rack=a',
      'compression.type=lz4',
      'schema.registry.url=https://127.0.0.1:3',
      'basic.auth.credentials.source=USER_INFO',
      'basic.auth.user.info=k:s:t',
    ]);
    const { kafka, mayHostBroker } = configOf(environment);
    expect(kafka).to.deep.include({ brokers: ['127.0.0.1:1', '127.0.0.1:2'], tls: {} });
    expect(kafka).to.include({ clientId: 'shop', rack: 'a', compression: 'lz4' });
    expect(kafka.sasl).to.include({ mechanism: 'plain', username: 'ana', password: secret });
    expect(valuesOf(environment)).to.include({ schemaRegistryUsername: 'k', schemaRegistryPassword: 's:t' });
    expect(`${valuesOf(environment).schemaRegistryUrl}`).to.equal('https://127.0.0.1:3');
    expect(mayHostBroker).to.equal(false);
    expect(warningsOf(environment)).to.deep.equal([]);
  });

  it('keeps a node from starting a broker, also if it names none', () => {
    expect(configOf(withFile(['client.id=shop'])).mayHostBroker).to.equal(false);
  });

  it('loses against flags and variables, and names what is ignored', () => {
    const file = withFile([
      ...plain,
      'client.id=file',
      'acks=1',
      'linger.ms=5',
      'schema.registry.url=http://127.0.0.1:3',
    ]);
    const environment = { ...file, KAFKA_SASL_PASSWORD: 'other' };
    const { values, warnings } = readOptions(kafkaOptions, ['--kafka-client-id', 'flag'], environment);
    expect(values).to.include({ kafkaClientId: 'flag', kafkaSaslUsername: 'ana', kafkaSaslPassword: 'other' });
    expect(warnings).to.deep.equal([
      'these settings in KAFKA_CONFIG_FILE are ignored: acks (writes always wait for all in-sync replicas), linger.ms, ' +
        'client.id (KAFKA_CLIENT_ID is set), sasl.jaas.config/password (KAFKA_SASL_PASSWORD is set), schema.registry.url',
    ]);
  });

  it('ignores a login or a store that its protocol does not use, and says so', () => {
    const environment = withFile(['security.protocol=plaintext', plain[1]!, 'ssl.truststore.location=none.jks']);
    expect(configOf(environment).kafka).to.include({ tls: undefined, sasl: undefined });
    expect(warningsOf(environment).join()).to.match(/ignored: sasl.jaas.config, ssl.truststore.location$/);
  });

  it('names a stray line by its number, since it may be a part of a secret', () => {
    const lines = [...plain, secret, 'hunter', 'open sesame', 'MIIB+x/Qa==', '__proto__=1'];
    expect(warningsOf(withFile(lines)).join()).to.match(/ignored: line 3, line 4, line 5, line 6, line 7$/);
  });

  it('has escapes in Java’s spelling, twice within sasl.jaas.config, and none in librdkafka’s', () => {
    const scram = ['security.protocol=sasl_ssl', 'sasl.mechanism=SCRAM-SHA-512'];
    const java = module(
      'Scram',
      String.raw`username=ana \
      password='a\\\\b"; \\'c\u00f1'`,
    );
    expect(loginOf([...scram, java])).to.deep.equal({
      mechanism: 'scram-sha-512',
      username: 'ana',
      password: 'a\\b"; \'cñ',
    });
    expect(loginOf([...scram, 'sasl.password=a\\n=b\\', 'sasl.username=ana'])).to.include({ password: 'a\\n=b\\' });
  });

  it('may be Latin-1, UTF-8 or UTF-16', () => {
    const text = [plain[0], module('Plain', 'username="ana" password="año"')].join('\r\n');
    for (const bytes of [
      Buffer.from(text, 'latin1'),
      Buffer.from(`\ufeff${text}`),
      Buffer.from(`\ufeff${text}`, 'utf16le'),
    ]) {
      expect(valuesOf({ KAFKA_CONFIG_FILE: files.write('encoded', bytes) }).kafkaSaslPassword).to.equal('año');
    }
  });

  it('finds a file beside itself', () => {
    const path = files.write('beside.pem', 'text');
    expect(valuesOf(withFile(['security.protocol=ssl', 'ssl.ca.location=beside.pem'])).kafkaSslCaFile).to.equal(path);
  });

  for (const [client, lines] of Object.entries({
    Java: [
      `sasl.oauthbearer.token.endpoint.url=${tokenUrl}`,
      'sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler',
      module('OAuthBearer', `clientId='id' clientSecret='${secret}' scope='a b' extension_x='1' extension_yZ='2'`),
    ],
    librdkafka: [
      'method=oidc',
      `token.endpoint.url=${tokenUrl}`,
      'client.id=id',
      `client.secret=${secret}`,
      'scope=a b',
      'extensions=x=1,yZ=2',
    ].map((line) => `sasl.oauthbearer.${line}`),
    Strimzi: [
      'sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler',
      module(
        'OAuthBearer',
        `oauth.client.id="id" oauth.client.secret="${secret}" oauth.token.endpoint.uri="${tokenUrl}" oauth.scope="a b" oauth.sasl.extension.x="1" oauth.sasl.extension.yZ="2"`,
      ),
    ],
  })) {
    it(`gives an OAuth client in the spelling of ${client}`, () => {
      const expected = { tokenUrl, username: 'id', password: secret, scope: 'a b', extensions: { x: '1', yZ: '2' } };
      expect(loginOf([...oauth, ...lines])).to.deep.include({ mechanism: 'oauthbearer', ...expected });
      expect(warningsOf(withFile([...oauth, ...lines]))).to.deep.equal([]);
    });
  }

  it('gives a token file for a file: URL', () => {
    const lines = [...oauth, 'sasl.oauthbearer.token.endpoint.url=file:///run/token', module('OAuthBearer', '')];
    expect(loginOf(lines)).to.include({ tokenFile: '/run/token' });
  });

  it('gives IAM for both of the mechanisms that AWS documents', () => {
    const handler = 'sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler';
    for (const lines of [
      [oauth[0]!, 'sasl.mechanism=AWS_MSK_IAM', module('IAM', '')],
      [...oauth, handler],
    ]) {
      expect(valuesOf(withFile(lines)).kafkaSaslMechanism).to.equal('aws-msk-iam');
    }
  });

  const refusals: ReadonlyArray<readonly [cause: string, lines: readonly string[]]> = [
    ['Kerberos is not supported', ['security.protocol=SASL_SSL', module('Krb5', 'useKeyTab=true')]],
    ['but no security.protocol', [plain[1]!]],
    ['unknown protocol', ['security.protocol=SASL_SSL\\', plain[1]!]],
    ['sasl.mechanism in KAFKA_CONFIG_FILE is (hidden)', [plain[0]!, 'sasl.mechanism=PLAIN\\', plain[1]!]],
    ['another setting in the value of ssl.truststore.location', [plain[0]!, 'ssl.truststore.location=a\\', plain[1]!]],
    ['sasl.jaas.config that cannot be read', [plain[0]!, plain[1]!.slice(0, -1)]],
    ['sasl.jaas.config that cannot be read', [plain[0]!, module('Plain', `password="${secret}`)]],
    ['a Java class in sasl.login.callback.handler.class', [...oauth, 'sasl.login.callback.handler.class=a.GcpHandler']],
    ['AWS_PROFILE', [oauth[0]!, module('IAM', 'awsRoleArn="arn"')]],
    ['ssl.crl.location, which is not supported', ['security.protocol=ssl', 'ssl.crl.location=crl.pem']],
    [
      'config.providers in sasl.jaas.config',
      [plain[0]!, 'config.providers=env', module('Plain', `password="$\{env:P}"`)],
    ],
    ['USER:PASSWORD in basic.auth.user.info', [`basic.auth.user.info=${secret}`]],
    ['has no setting for a connection', [secret]],
    ['larger than 1 MiB', ['#'.repeat(2 ** 20 + 1)]],
  ];
  for (const [cause, lines] of refusals) {
    it(`is refused with "${cause}", without its secret`, () => {
      const complaint = complaintOf(withFile(lines));
      expect(complaint).to.include(cause);
      expect(complaint.toLowerCase()).not.to.include(secret.toLowerCase());
    });
  }
});
