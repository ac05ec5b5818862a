import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:tls';
import { expect } from 'chai';
import { kafkaSettings } from '../../../../src/embed/embed.ts';
import type { TlsSettings } from '../../../../src/kafka/options.ts';
import { FatalError } from '../../../../src/runtime/errors.ts';
import { orSkip } from '../../../support/kafka/kafka.ts';
import { Certificates } from '../../../support/nodes/certificates.ts';

describe('the certificates and keys for Kafka', function () {
  this.timeout(120_000);
  let files: Certificates;
  const password = 'sésamo-1';
  const client = 'openssl pkcs12 -export -in client.pem -inkey client.key -certfile others.pem';

  before(async function () {
    files = new Certificates();
    await orSkip(this, files.make('root'));
    await files.make('middle', 'root');
    await files.make('client', 'middle');
    await files.make('stranger');
    files.write('others.pem', files.text('root.pem') + files.text('stranger.pem') + files.text('middle.pem'));
    await files.run(`${client} -passout pass:${password} -out client.p12`);
    await files.run(`openssl pkcs8 -topk8 -in client.key -passout pass:${password} -out encrypted.key`);
  });

  after(() => files.remove());

  /** The names of the variables lack KAFKA_SSL_, and files are named without their folder. */
  function tlsOf(variables: Record<string, string>): TlsSettings {
    const entries = Object.entries(variables).map(([name, value]) => [
      `KAFKA_SSL_${name}`,
      name.endsWith('FILE') && !value.includes('BEGIN') ? files.path(value) : value,
    ]);
    return { ...(kafkaSettings({ KAFKA_SSL: 'true', ...Object.fromEntries(entries) }).tls as TlsSettings) };
  }

  function complaintOf(variables: Record<string, string>): string {
    try {
      tlsOf(variables);
    } catch (error) {
      expect(error).to.be.instanceOf(FatalError);
      expect((error as Error).message).not.to.match(/\n|sésamo|wrong-one|BEGIN/);
      return (error as Error).message;
    }
    throw new Error('the files were accepted');
  }

  function expectClient({ cert, key }: TlsSettings, chain = ['client', 'middle', 'root']): void {
    expect(cert).to.equal(chain.map((name) => files.text(`${name}.pem`)).join(''));
    expect(createPrivateKey(key!).equals(createPrivateKey(files.text('client.key')))).to.equal(true);
  }

  it('may have an encrypted key, in either of OpenSSL’s formats', async () => {
    await files.run(`openssl ec -aes128 -in client.key -passout pass:${password} -out traditional.key`);
    for (const key of ['encrypted.key', 'traditional.key']) {
      const pair = { CERT_FILE: 'client.pem', KEY_FILE: key };
      expectClient(tlsOf({ ...pair, KEY_PASSWORD: password }), ['client']);
      expect(complaintOf(pair)).to.match(/^KAFKA_SSL_KEY_FILE .* needs a password: set KAFKA_SSL_KEY_PASSWORD/);
      expect(complaintOf({ ...pair, KEY_PASSWORD: 'wrong-one' })).to.match(/KAFKA_SSL_KEY_PASSWORD .* does not open/);
    }
  });

  for (const [kind, flags] of Object.entries({
    AES: '',
    '3DES and SHA-1': '-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1',
    'AES-128 and SHA-512': '-keypbe aes-128-cbc -certpbe aes-128-cbc -macalg sha512',
    'no encryption': '-keypbe NONE -certpbe NONE -nomaciter',
  })) {
    it(`may be in a PKCS12 store with ${kind}, of which only the key’s chain is sent and nothing is trusted`, async () => {
      await files.run(`${client} ${flags} -passout pass:${password} -out kind.p12`);
      const tls = tlsOf({ KEYSTORE_FILE: 'kind.p12', KEYSTORE_PASSWORD: password });
      expectClient(tls);
      expect(tls.ca).to.equal(undefined);
      const complaint = complaintOf({ KEYSTORE_FILE: 'kind.p12', KEYSTORE_PASSWORD: 'wrong-one' });
      expect(complaint).to.match(/KAFKA_SSL_KEYSTORE_PASSWORD \(ssl.keystore.password\) does not open it/);
    });
  }

  it('may be in a store with an empty password, in one PEM file, or in a store that the options for PEM name', async () => {
    await files.run(`${client} -passout pass: -out open.p12`);
    expectClient(tlsOf({ KEYSTORE_FILE: 'open.p12' }));
    files.write('all.pem', ['others.pem', 'encrypted.key', 'client.pem'].map((name) => files.text(name)).join(''));
    expectClient(tlsOf({ KEYSTORE_FILE: 'all.pem', KEY_PASSWORD: password }));
    expectClient(tlsOf({ CERT_FILE: 'client.p12', KEY_FILE: 'client.p12', KEY_PASSWORD: password }));
  });

  it('may be PEM in place of a path, with any line breaks', () => {
    for (const lineBreak of ['\n', ' ', '\\n', '']) {
      const inline = (name: string): string => files.text(name).trim().replaceAll('\n', lineBreak);
      const tls = tlsOf({
        CA_FILE: inline('root.pem'),
        CERT_FILE: inline('client.pem'),
        KEY_FILE: inline('client.key'),
      });
      expectClient(tls, ['client']);
      expect(tls.ca).to.equal(files.text('root.pem'));
    }
    const cut = files.text('client.key').slice(0, 100);
    expect(complaintOf({ CERT_FILE: 'client.pem', KEY_FILE: cut })).to.include('(PEM text) is incomplete');
  });

  it('trust an intermediate authority in a PKCS12 trust store, as Java does, and no other', async () => {
    const server = createServer({ cert: files.text('client.pem'), key: files.text('client.key') }, (socket) =>
      socket.on('error', () => {}),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const handshake = async (authority: string): Promise<string> => {
      await files.run(`openssl pkcs12 -export -nokeys -in ${authority} -passout pass:${password} -out trust.p12`);
      const tls = tlsOf({ CA_FILE: 'trust.p12', TRUSTSTORE_PASSWORD: password });
      const socket = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ...tls });
      const outcome = await once(socket, 'secureConnect').then(
        () => 'trusted',
        (error) => error.code,
      );
      socket.destroy();
      return outcome;
    };
    try {
      expect(await handshake('middle.pem')).to.equal('trusted');
      expect(await handshake('stranger.pem')).to.match(/^UNABLE_TO_/);
    } finally {
      server.close();
    }
    expect(complaintOf({ CA_FILE: 'trust.p12' })).to.include('needs a password: set KAFKA_SSL_TRUSTSTORE_PASSWORD');
  });

  it('may be stores of keytool, and a store that is not read gets a keytool line that works [Java]', async function () {
    await files.run(`${client} -name client -passout pass:first-one -out ascii.p12`);
    const copy = 'keytool -importkeystore -srckeystore ascii.p12 -srcstorepass first-one -deststorepass store-one';
    const trust = 'keytool -importcert -noprompt -file root.pem -storepass store-one';
    await orSkip(
      this,
      files.run(`${copy} -destkeystore k.jks -deststoretype JKS -srcalias client -destkeypass key-one`),
    );
    await files.run(`${trust} -keystore t.jks -storetype JKS`);
    await files.run(`${trust} -keystore t.p12 -storetype PKCS12`);
    await files.run(`${trust} -keystore t.jceks -storetype JCEKS`);
    const store = { KEYSTORE_FILE: 'k.jks', KEYSTORE_PASSWORD: 'store-one' };
    expectClient(tlsOf({ ...store, KEY_PASSWORD: 'key-one' }));
    expect(complaintOf(store)).to.match(/does not open its key: .*, or set KAFKA_SSL_KEY_PASSWORD/);
    expect(complaintOf({ ...store, KEYSTORE_PASSWORD: 'wrong-one' })).to.include('does not open it:');
    expect(complaintOf({ ...store, KEYSTORE_FILE: 't.jks' })).to.include('has no private key');
    expect(tlsOf({ CA_FILE: 't.jks' }).ca).to.equal(files.text('root.pem'));
    files.write('cut.jks', files.bytes('t.jks').subarray(0, -1));
    expect(complaintOf({ CA_FILE: 'cut.jks' })).to.include('is incomplete or damaged');

    const [line] = /keytool .*/.exec(complaintOf({ CA_FILE: 't.jceks' }))!;
    await files.run(`${line.replaceAll("'", '')} -srcstorepass store-one -deststorepass store-one`);
    for (const name of ['t.jks', 't.p12', 'converted.p12']) {
      expect(tlsOf({ CA_FILE: name, TRUSTSTORE_PASSWORD: 'store-one' }).ca, name).to.equal(files.text('root.pem'));
    }
  });

  it('are refused with the keytool line in a store with RC2', async function () {
    const isMade = await files.run(`${client} -legacy -passout pass:${password} -out rc2.p12`).then(
      () => true,
      () => false,
    );
    // This OpenSSL has no RC2.
    if (!isMade) this.skip();
    expect(complaintOf({ KEYSTORE_FILE: 'rc2.p12', KEYSTORE_PASSWORD: password })).to.match(
      /RC2.*keytool -importkeystore/,
    );
  });

  it('are refused if a file is cut off anywhere', () => {
    const pair = { CERT_FILE: 'client.pem', KEY_FILE: 'client.key', CA_FILE: 'root.pem' };
    const cases = [...Object.entries(pair), ['KEY_FILE', 'encrypted.key'], ['KEYSTORE_FILE', 'client.p12']] as const;
    for (const [variable, name] of cases) {
      const whole = files.bytes(name);
      for (let length = 0; length < whole.length - 1; length += length < 12 ? 1 : 37) {
        files.write('cut', whole.subarray(0, length));
        const others = variable === 'KEYSTORE_FILE' ? {} : pair;
        const complaint = complaintOf({ ...others, KEY_PASSWORD: password, [variable]: 'cut' });
        expect(complaint, `${length} bytes of ${name}`).to.match(new RegExp(`^KAFKA_SSL_${variable} `));
      }
    }
  });

  it('are refused if the key belongs to another certificate, or if two options give a key', () => {
    expect(complaintOf({ CERT_FILE: 'client.pem', KEY_FILE: 'stranger.key' })).to.include('is not the key of');
    const encrypted = { CERT_FILE: 'stranger.pem', KEY_FILE: 'encrypted.key', KEY_PASSWORD: password };
    expect(complaintOf(encrypted)).to.include('has no certificate for the private key');
    expect(complaintOf({ ...encrypted, KEYSTORE_FILE: 'client.p12' })).to.include('unset it, or KAFKA_SSL_CERT_FILE');
  });
});
