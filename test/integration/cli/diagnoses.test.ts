import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { checkLogin } from '../../../src/cli/kafka/with-brokers.ts';
import { diagnose } from '../../../src/kafka/connection/diagnosis.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { makeCertificate } from '../../support/broker/certificate.ts';
import { EmbeddedBroker } from '../../support/kafka/embedded-broker.ts';
import { orSkip } from '../../support/kafka/kafka.ts';
import { freePort } from '../../support/kafka/ports.ts';
import { createTopic, produceRaw } from '../../support/kafka/topics.ts';
import { AccessFile, tokenOf } from '../../support/nodes/access-file.ts';
import { runCli } from '../../support/nodes/cli-process.ts';
import { InProcessNode } from '../../support/nodes/in-process-node.ts';
import { until } from '../../support/until.ts';

type Environment = Record<string, string>;

const streams = fileURLToPath(new URL('../../../examples/totals.js', import.meta.url));

describe('what commands say is wrong', function () {
  this.timeout(120_000);
  const ports = { PLAINTEXT: 0, SASL_PLAINTEXT: 0, SSL: 0 };
  const login = { KAFKA_SASL_MECHANISM: 'plain', KAFKA_SASL_USERNAME: 'ana', KAFKA_SASL_PASSWORD: tokenOf('ana') };
  let access: AccessFile;
  let broker: EmbeddedBroker;
  let folder: string;
  let cert: string;
  let key: string;
  let node: InProcessNode | undefined;

  before(async function () {
    folder = await mkdtemp(join(tmpdir(), 'bitacora-diagnoses-'));
    const own = await orSkip(this, makeCertificate(folder, 'broker'));
    ({ cert, key } = own);
    access = new AccessFile({ ana: ['admin'] });
    for (const name of Object.keys(ports) as (keyof typeof ports)[]) ports[name] = await freePort();
    const listeners = Object.entries(ports).map(([name, port]) => `${name}://127.0.0.1:${port}`);
    const tls = ['--tls-cert-file', own.cert, '--tls-key-file', own.key];
    const flags = ['--listeners', listeners.join(), '--access-file', access.path, ...tls];
    broker = await EmbeddedBroker.launch({ port: ports.PLAINTEXT, flags });
    await writeFile(join(folder, 'rows.csv'), 'id,n\na,1\n');
  });
  afterEach(async () => {
    await node?.stop();
    node = undefined;
  });
  after(async () => {
    await broker?.stop();
    access?.remove();
    await rm(folder, { recursive: true, force: true });
  });

  /** All that a failing command prints, on one line. */
  async function complaint(words: string, listener: keyof typeof ports, environment: Environment): Promise<string> {
    const argv = words.split(' ').map((word) => word.replace('FOLDER', folder));
    const { code, stdout, stderr } = await runCli(
      { brokerList: `127.0.0.1:${ports[listener]}` },
      argv,
      '',
      environment,
    );
    const text = `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
    expect(code, text).to.equal(1);
    return text;
  }

  it('names the missing login in each command, and the mechanisms of the broker', async () => {
    const commands = ['consume t', 'produce t', 'topics list', 'groups list', 'transactions list', 'status', 'doctor'];
    commands.push('explore', 'config suggest');
    const all = [...commands, 'load FOLDER/rows.csv --key id --topic t', `stream ${streams}`].map(async (words) => {
      const text = await complaint(words, 'SASL_PLAINTEXT', {});
      expect(text, words).to.match(/Kafka at \S+ requires a login with .*PLAIN.*[sS]et KAFKA_SASL_MECHANISM/);
      expect(text, words).not.to.match(/not available|does not respond|BROKER_LIST/);
    });
    await Promise.all(all);
  });

  it('tells the other mistakes with TLS and logins apart, in both clients', async () => {
    const cases: [keyof typeof ports, Environment, RegExp][] = [
      ['SSL', {}, /requires TLS.*KAFKA_SSL=true/],
      ['SSL', { KAFKA_SSL: 'true' }, /certificate that is not trusted.*KAFKA_SSL_CA_FILE/],
      ['PLAINTEXT', { KAFKA_SSL: 'true', KAFKA_SSL_CA_FILE: cert }, /does not speak TLS/],
      ['PLAINTEXT', login, /takes no login at this port/],
      ['SASL_PLAINTEXT', { ...login, KAFKA_SASL_PASSWORD: 'wrong' }, /refused the login|SASL_AUTHENTICATION_FAILED/],
    ];
    const all = cases.flatMap(([listener, environment, expected]) =>
      ['consume t', 'transactions list', 'status'].map(async (words) => {
        expect(await complaint(words, listener, environment), words).to.match(expected);
      }),
    );
    await Promise.all(all);
  });

  for (const endsTls of [false, true]) {
    it(`lets commands wait for a Kafka that is down behind a proxy ${endsTls ? 'with' : 'without'} TLS`, async () => {
      const ca = await readFile(cert, 'utf8');
      const hangUp = (socket: Socket) => void socket.on('error', () => {}).once('data', () => socket.end());
      const proxy = endsTls ? createTlsServer({ cert: ca, key: await readFile(key) }, hangUp) : createServer(hangUp);
      await once(proxy.listen(0, '127.0.0.1'), 'listening');
      const brokers = [`127.0.0.1:${(proxy.address() as AddressInfo).port}`];
      const connection = { brokers, clientId: 'test', tls: { ca }, sasl: undefined };
      try {
        await checkLogin(connection, 'start');
        const found = await diagnose(connection, systemClock);
        if (endsTls) expect(found?.problem).to.include('after the TLS handshake');
        else expect(found).to.equal(undefined);
      } finally {
        proxy.close();
      }
    });
  }

  it('names the setting in the log of a node, which keeps trying', async () => {
    const cases = [
      ['SSL', 'it may require TLS (KAFKA_SSL)'],
      ['SASL_PLAINTEXT', 'it may require a login (KAFKA_SASL_MECHANISM)'],
    ] as const;
    for (const [listener, hint] of cases) {
      const waiting = await InProcessNode.start({ BROKER_LIST: `127.0.0.1:${ports[listener]}` });
      await until(() => waiting.output.includes(hint)).finally(() => waiting.stop());
    }
  });

  async function report(...argv: string[]) {
    const { stdout } = await runCli(broker, [...argv, '--json']);
    return JSON.parse(stdout.toString()) as { problems: { problem: string }[]; nodes: { id: string }[] };
  }

  it('knows a healthy node under other spellings of its address', async () => {
    node = await InProcessNode.start({ BROKER_LIST: broker.brokerList, NODENAME: '127.0.0.1' });
    await node.ready();
    const { port } = node;
    const { problems, nodes } = await report('status', `localhost:${port}`, `http://LOCALHOST:${port}/`);
    expect(problems).to.deep.equal([]);
    expect(nodes.map(({ id }) => id)).to.deep.equal([`127.0.0.1:${port}`]);
    const found = (await report('doctor', `localhost:${port}`, `127.0.0.1:${port}`)).problems;
    expect(found.filter(({ problem }) => !problem.includes('only one copy'))).to.deep.equal([]);
  });

  it('puts wrong results before risks, and names the key', async () => {
    for (const topic of ['a', 'b']) {
      await createTopic(broker, topic, { partitions: 3, config: { 'cleanup.policy': 'compact' } });
    }
    const records = [0, 2].map((partition) => ({ key: 'sku\u001b-7', value: 'v', partition }));
    await produceRaw(broker, 'b', records);
    node = await InProcessNode.start({ BROKER_LIST: broker.brokerList, KAFKA_TOPIC: 'a,b', NODENAME: '127.0.0.1' });
    await node.ready();
    const [first, ...others] = (await report('doctor', `127.0.0.1:${node.port}`)).problems.map(
      ({ problem }) => problem,
    );
    expect(first).to.include('topic "b"').and.include('include "sku\\u001b-7" (partitions 0 and 2).');
    expect(others.filter((problem) => problem.includes('only one copy'))).to.have.length(2);
    // This page needs no login.
    expect(await (await node.fetch('/health/node')).text()).not.to.include('sku');
  });
});
