import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { brokerOptionsOf } from '../../../src/broker/config.ts';
import type { BrokerOptions } from '../../../src/broker/options.ts';
import { brokerOptions } from '../../../src/broker/options.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { readOptions } from '../../../src/runtime/options/read-options.ts';

function configOf(argv: readonly string[], environment: Record<string, string> = {}): BrokerOptions {
  return brokerOptionsOf(readOptions(brokerOptions, argv, environment).values);
}

function complaintOf(argv: readonly string[], environment: Record<string, string> = {}): string {
  try {
    configOf(argv, environment);
  } catch (error) {
    expect(error).to.be.instanceOf(FatalError);
    return (error as Error).message;
  }
  throw new Error('nothing was refused');
}

describe('the arguments of bitacora broker', () => {
  let folder: string;

  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'bitacora-config-'));
  });

  after(() => rmSync(folder, { recursive: true }));

  const file = (name: string, text: string): string => {
    const path = join(folder, name);
    writeFileSync(path, text);
    return path;
  };

  it('mean both loopback addresses, and 127.0.0.1 for clients, where nothing is said', () => {
    expect(configOf([]).listeners).to.deep.equal([
      {
        hosts: ['127.0.0.1', '::1'],
        port: 9092,
        advertisedHost: '127.0.0.1',
        advertisedPort: undefined,
        tls: undefined,
        requiresLogin: false,
      },
    ]);
    expect(configOf(['--port', '0']).listeners[0]?.port).to.equal(0);
    expect(configOf([], { BROKER_PORT: '19092' }).listeners[0]?.port).to.equal(19_092);
  });

  it('mean that clients have to log in if there is an access file', () => {
    expect(configOf(['--access-file', 'access.txt']).listeners[0]).to.include({ requiresLogin: true });
  });

  it('take several listeners, each with an address for clients', () => {
    const listeners = 'PLAINTEXT://localhost:9092, PLAINTEXT://[::]:9093';
    expect(
      configOf(['--listeners', listeners, '--advertise', '127.0.0.1,broker.example:19093'], { ALLOW_ANONYMOUS: 'true' })
        .listeners,
    ).to.deep.equal([
      {
        hosts: ['127.0.0.1', '::1'],
        port: 9092,
        advertisedHost: '127.0.0.1',
        advertisedPort: undefined,
        tls: undefined,
        requiresLogin: false,
      },
      {
        hosts: ['::'],
        port: 9093,
        advertisedHost: 'broker.example',
        advertisedPort: 19_093,
        tls: undefined,
        requiresLogin: false,
      },
    ]);
  });

  for (const listeners of [
    'localhost:9092',
    'HTTP://localhost:9092',
    'PLAINTEXT://a b:9092',
    'PLAINTEXT://a:65536',
    'PLAINTEXT://a',
  ]) {
    it(`refuse the listener ${listeners}`, () => {
      expect(complaintOf(['--listeners', listeners])).to.match(/^--listeners is .*: expected PROTOCOL:\/\/host:port/);
    });
  }

  it('refuse a wildcard address without one that clients can dial', () => {
    expect(complaintOf(['--listeners', 'PLAINTEXT://0.0.0.0:9092'])).to.match(/set BROKER_ADVERTISE/);
  });

  it('refuse an address that others can reach without a login, unless ALLOW_ANONYMOUS says so', () => {
    const tls = { BROKER_TLS_CERT_FILE: file('cert.pem', 'CERT'), BROKER_TLS_KEY_FILE: file('key.pem', 'KEY') };
    for (const protocol of ['PLAINTEXT', 'SSL']) {
      const argv = ['--listeners', `${protocol}://10.0.0.1:9092`];
      expect(complaintOf(argv, tls)).to.include(`${protocol}://10.0.0.1:9092`).and.include('ALLOW_ANONYMOUS=true');
      expect(configOf(argv, { ...tls, ALLOW_ANONYMOUS: 'true' }).listeners).to.have.length(1);
    }
    const ca = { BROKER_TLS_CLIENT_CA_FILE: file('ca.pem', 'CA') };
    expect(configOf(['--listeners', 'SSL://10.0.0.1:9092'], { ...tls, ...ca }).listeners).to.have.length(1);
    const access = { ACCESS_FILE: 'access.txt' };
    expect(configOf(['--listeners', 'SASL_PLAINTEXT://10.0.0.1:9092'], access).listeners).to.have.length(1);
  });

  it('refuse as many addresses for clients as there are no listeners for', () => {
    expect(complaintOf(['--advertise', 'a,b'])).to.equal(
      'BROKER_ADVERTISE has 2 addresses for 1 listeners: give one for each',
    );
  });

  it('read TLS material from the files they name', () => {
    const config = configOf(['--listeners', 'SASL_SSL://localhost:9092'], {
      BROKER_TLS_CERT_FILE: file('cert.pem', 'CERT'),
      BROKER_TLS_KEY_FILE: file('key.pem', 'KEY'),
      ACCESS_FILE: 'access.txt',
    });
    expect(config.listeners[0]).to.deep.include({
      tls: { cert: 'CERT', key: 'KEY', clientCa: undefined },
      requiresLogin: true,
    });
    expect(config.accessFile).to.equal('access.txt');
  });

  it('refuse listeners that need files which nobody names', () => {
    expect(complaintOf(['--listeners', 'SSL://localhost:9092'])).to.match(
      /needs BROKER_TLS_CERT_FILE and BROKER_TLS_KEY_FILE$/,
    );
    expect(complaintOf(['--listeners', 'SASL_PLAINTEXT://localhost:9092'])).to.match(/needs ACCESS_FILE$/);
    expect(complaintOf([], { BROKER_TLS_CERT_FILE: file('cert.pem', 'CERT') })).to.match(/^set both/);
  });
});
