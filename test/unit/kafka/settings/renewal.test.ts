import { execFile, execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { expect } from 'chai';
import { kafkaSettings } from '../../../../src/embed/embed.ts';
import type { TlsSettings } from '../../../../src/kafka/options.ts';
import { orSkip } from '../../../support/kafka/kafka.ts';
import { Certificates } from '../../../support/nodes/certificates.ts';
import { onPosixOnly } from '../../../support/posix.ts';

describe('credentials for Kafka whose files change', function () {
  this.timeout(60_000);
  let files: Certificates;
  let lines: string[];

  before(async function () {
    files = new Certificates();
    await orSkip(this, files.make('old'));
    await files.make('new');
  });

  after(() => files.remove());

  /** Returns a function that gives what a new connection would use. */
  function follow(variables: Record<string, string>): () => Promise<TlsSettings & { password?: string | undefined }> {
    lines = [];
    const log = (level: string) => (line: string) => void lines.push(`${level}: ${line}`);
    const logger = { error: log('error'), warn: log('warn'), info: log('info'), debug: log('debug') };
    const { tls, sasl } = kafkaSettings(variables, logger);
    return async () => {
      await Promise.resolve();
      return { ...(tls as TlsSettings), ...sasl };
    };
  }

  const login = { KAFKA_SASL_MECHANISM: 'plain', KAFKA_SASL_USERNAME: 'ana' };

  it('keep the old pair, with one error for each cause, until the new certificate and its key are complete', async () => {
    const pair = (name: string) => ({ cert: files.text(`${name}.pem`), key: files.text(`${name}.key`) });
    const current = follow({
      KAFKA_SSL: 'true',
      KAFKA_SSL_CERT_FILE: files.write('cert', pair('old').cert),
      KAFKA_SSL_KEY_FILE: files.write('key', pair('old').key),
    });
    for (const length of [100, 200, 200, undefined]) {
      files.write('cert', pair('new').cert.slice(0, length));
      expect(await current()).to.include(pair('old'));
    }
    files.write('key', pair('new').key);
    expect(await current()).to.include(pair('new'));
    expect(await current()).to.include(pair('new'));
    expect(lines).to.have.length(3);
    expect(lines[0]).to.match(/^error: .*previous ones stay: KAFKA_SSL_CERT_FILE is incomplete/);
    expect(lines[1]).to.match(/^error: .*KAFKA_SSL_KEY_FILE is not the key/);
    expect(lines[2]).to.match(/^info: .*new connections use them/);
  });

  it('keep the old password while its file is empty or missing', async () => {
    const current = follow({ ...login, KAFKA_SASL_PASSWORD_FILE: files.write('password', 'first\n') });
    files.write('password', '');
    expect(await current()).to.include({ password: 'first' });
    rmSync(files.path('password'));
    expect(await current()).to.include({ password: 'first' });
    files.write('password', 'second\n');
    expect(await current()).to.include({ password: 'second' });
    expect(lines.join()).not.to.match(/first|second/);
  });

  it('follow KAFKA_CONFIG_FILE and the files that it names, but never drop TLS, an authority or the login', async () => {
    const text = (password: string, ca: string): string =>
      `client.id=a\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=PLAIN\nsasl.username=ana\nsasl.password=${password}\nssl.ca.location=${ca}`;
    const current = follow({ KAFKA_CONFIG_FILE: files.write('config', text('first', 'old.pem')) });
    for (let count = 1; count < 6; count += 1) {
      files.write('config', text('second', 'ca').split('\n').slice(0, count).join('\n'));
      expect(await current(), `${count} lines`).to.include({ password: 'first', ca: files.text('old.pem') });
    }
    files.write('ca', files.text('old.pem'));
    files.write('config', text('second', 'ca'));
    expect(await current()).to.include({ password: 'second' });
    files.write('ca', files.text('new.pem'));
    expect(await current()).to.include({ ca: files.text('new.pem') });
  });

  it('read a pipe only once', async function () {
    onPosixOnly(this);
    const pipe = files.path('pipe');
    execFileSync('mkfifo', [pipe]);
    // A second read gets another password, so that it fails the test instead of blocking it.
    const writer = execFile('sh', ['-c', 'echo first > "$0"; while sleep 1; do echo second > "$0"; done', pipe]);
    try {
      expect(await follow({ ...login, KAFKA_SASL_PASSWORD_FILE: pipe })()).to.include({ password: 'first' });
    } finally {
      writer.kill();
    }
  });
});
