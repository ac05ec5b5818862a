import { expect } from 'chai';
import { Kafka, kafkaSettings, openTable } from '../../../src/embed/embed.ts';
import { kafkajsClient } from '../../../src/kafka/kafkajs-client.ts';
import { entryLine } from '../../../src/runtime/access.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { Certificates } from '../../support/nodes/certificates.ts';
import { CliProcess } from '../../support/nodes/cli-process.ts';
import { NodeProcess } from '../../support/nodes/node-process.ts';

describe('a broker that asks for a client certificate and a password', function () {
  this.timeout(120_000);
  let files: Certificates;
  let access: AccessFile | undefined;
  let broker: EmbeddedBroker | undefined;
  let node: NodeProcess | undefined;
  let environment: Record<string, string>;

  before(async function () {
    files = new Certificates();
    await orSkip(this, files.make('broker'));
    await files.make('old');
    await files.make('new');
  });

  beforeEach(async () => {
    access = new AccessFile({ ana: ['admin'], rita: ['read:prices'] });
    const port = await freePort();
    const flags = [
      '--listeners',
      `SASL_SSL://127.0.0.1:${port}`,
      '--access-file',
      access.path,
      '--tls-cert-file',
      files.path('broker.pem'),
      '--tls-key-file',
      files.path('broker.key'),
      '--tls-client-ca-file',
      files.write('clients', files.text('old.pem')),
    ];
    broker = await EmbeddedBroker.launch({ port, flags });
    environment = {
      BROKER_LIST: `SASL_SSL://${broker.brokerList}`,
      KAFKA_TOPIC: 'prices',
      KAFKA_SSL_CA_FILE: files.path('broker.pem'),
      KAFKA_SSL_CERT_FILE: files.write('cert', files.text('old.pem')),
      KAFKA_SSL_KEY_FILE: files.write('key', files.text('old.key')),
      KAFKA_SASL_MECHANISM: 'plain',
      KAFKA_SASL_USERNAME: 'ana',
      KAFKA_SASL_PASSWORD_FILE: files.write('password', tokenOf('ana')),
    };
  });

  afterEach(async () => {
    await node?.kill();
    await broker?.stop();
    access?.remove();
  });

  after(() => files.remove());

  function rotateAllButPasswordFile(): void {
    files.write('clients', files.text('new.pem'));
    access!.write(entryLine('ana', 'the-new-password', ['admin']));
    files.write('cert', files.text('new.pem'));
    files.write('key', files.text('new.key'));
  }

  it('is joined again by a node whose files are replaced, and reads go on meanwhile', async () => {
    const { KAFKA_SSL_CERT_FILE: cert, ...others } = environment;
    const running = await NodeProcess.start(others, ['--kafka-ssl-cert-file', cert!]);
    node = await running.ready();
    const put = async (value: string) => (await running.fetch(`/rpc?key=a&value=${value}`, { method: 'PUT' })).ok;
    const logs = (text: string) => running.until(async () => running.output.includes(text));
    expect(await put('first')).to.equal(true);

    files.write('cert', files.text('new.pem').slice(0, 200));
    await logs('KAFKA_SSL_CERT_FILE is incomplete');
    await broker!.kill();
    await broker!.start();
    await running.until(() => put('second'));
    expect(running.output.match(/KAFKA_SSL_CERT_FILE is incomplete/g)).to.have.length(1);

    await broker!.kill();
    rotateAllButPasswordFile();
    await broker!.start();
    await logs('the login to Kafka no longer works');
    expect(await (await running.fetch('/rpc?key=a')).json()).to.include({ value: 'second' });

    files.write('password', 'the-new-password');
    await running.until(() => put('third'));
    expect(running.output.match(/no longer works.*SASL_AUTHENTICATION_FAILED/g)).to.have.length(1);
    expect(running.output).not.to.match(/the-new-password|token:of:|PRIVATE KEY/);
  });

  it('is joined by the library and by kafkajs with files that were replaced after their start', async () => {
    const kafka = new Kafka(kafkaSettings(environment));
    const admin = kafkajsClient(kafka.connection).admin();
    await broker!.kill();
    rotateAllButPasswordFile();
    await broker!.start();
    files.write('password', 'the-new-password');
    try {
      const table = await openTable({ kafka, topic: 'prices', createWithPartitions: 1 });
      await table.close();
      await admin.connect();
      expect(await admin.listTopics()).to.include('prices');
    } finally {
      await admin.disconnect();
      await kafka.close();
    }
  });

  it('has doctor name a refused login, and each right that is missing', async () => {
    const problemsOf = async (variables: Record<string, string>): Promise<string[]> => {
      const { stdout } = await new CliProcess(broker!, ['doctor', '--json'], { ...environment, ...variables }).result();
      const { problems } = JSON.parse(stdout.toString()) as { problems: { problem: string }[] };
      return problems.map(({ problem }) => problem).filter((problem) => /login|rights/.test(problem));
    };
    const rita = { KAFKA_SASL_USERNAME: 'rita', KAFKA_SASL_PASSWORD: tokenOf('rita') };
    const [ofAdmin, ofReader, ofReadOnly, ofStranger] = await Promise.all(
      [{}, rita, { ...rita, READ_ONLY: 'true' }, { KAFKA_SASL_PASSWORD: 'guessed' }].map(problemsOf),
    );
    expect(ofAdmin).to.deep.equal([]);
    expect(ofReadOnly).to.deep.equal([]);
    expect(ofReader!.map((problem) => problem.split('. So')[0])).to.deep.equal([
      'This login lacks Write on topic "prices"',
      'This login lacks Read, Write, Create, Describe and DescribeConfigs on topic "prices-members"',
      'This login lacks Write on the transactional ids that begin with "bitacora:prices:"',
    ]);
    expect(ofStranger!.join())
      .to.match(/^The login to Kafka fails: .*SASL_AUTHENTICATION_FAILED/)
      .and.not.include('guessed');
  });
});
