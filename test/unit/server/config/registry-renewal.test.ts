import { expect } from 'chai';
import { renewedRegistry } from '../../../../src/server/config/registry-renewal.ts';
import { orSkip } from '../../../support/kafka/kafka.ts';
import { Certificates } from '../../../support/nodes/certificates.ts';

describe('the credentials for the schema registry', function () {
  this.timeout(60_000);
  const url = 'https://127.0.0.1:1';
  const silent = { error: () => {}, info: () => {} };
  let files: Certificates;

  before(() => {
    files = new Certificates();
  });
  after(() => files.remove());

  const withFile = (...lines: string[]) => ({
    KAFKA_CONFIG_FILE: files.write('client.properties', [`schema.registry.url=${url}`, ...lines].join('\n')),
  });

  it('follow the file of a password, and KAFKA_CONFIG_FILE unless that has lost the login', async () => {
    const login = { SCHEMA_REGISTRY_URL: url, SCHEMA_REGISTRY_USERNAME: 'ana' };
    const both = [
      renewedRegistry({ ...login, SCHEMA_REGISTRY_PASSWORD_FILE: files.write('password', 'first') }, silent),
      renewedRegistry(withFile('basic.auth.user.info=ana:first'), silent),
    ];
    const passwords = () => Promise.resolve().then(() => both.map(({ password }) => password));
    files.write('password', '');
    withFile();
    expect(await passwords()).to.deep.equal(['first', 'first']);
    files.write('password', 'second');
    withFile('basic.auth.user.info=ana:second');
    expect(await passwords()).to.deep.equal(['second', 'second']);
  });

  it('may be an OAuth client of their own, or that of Kafka', () => {
    const expected = { tokenUrl: `${url}/token`, username: 'id', password: 'secret', logicalCluster: 'lsrc-1' };
    const own = [
      'credentials.source=OAUTHBEARER',
      `issuer.endpoint.url=${url}/token`,
      'client.id=id',
      'client.secret=secret',
    ];
    const ofKafka = [`token.endpoint.url=${url}/token`, 'client.id=id', 'client.secret=secret'];
    for (const lines of [
      own.map((line) => `bearer.auth.${line}`),
      [
        'security.protocol=SASL_SSL',
        'sasl.mechanism=OAUTHBEARER',
        ...ofKafka.map((line) => `sasl.oauthbearer.${line}`),
        'bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT',
      ],
    ]) {
      const registry = renewedRegistry(withFile(...lines, 'bearer.auth.logical.cluster=lsrc-1'), silent);
      expect({ ...registry }).to.include(expected);
    }
  });

  it('may be in the stores that KAFKA_CONFIG_FILE names', async function () {
    await orSkip(this, files.make('ca'));
    await files.make('client');
    await files.run('openssl pkcs12 -export -nokeys -in ca.pem -passout pass:one -out trust.p12');
    await files.run('openssl pkcs12 -export -in client.pem -inkey client.key -passout pass:two -out key.p12');
    const lines = ['truststore.location=trust.p12', 'truststore.password=one', 'keystore.location=key.p12'];
    const open = (...more: string[]) =>
      renewedRegistry(withFile(...[...lines, ...more].map((line) => `schema.registry.ssl.${line}`)), silent);
    expect({ ...open('keystore.password=two') }).to.include({
      ca: files.text('ca.pem'),
      cert: files.text('client.pem'),
      key: files.text('client.key'),
    });
    expect(open).to.throw('needs a password: set schema.registry.ssl.keystore.password');
  });
});
