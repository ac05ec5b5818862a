import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { metadataApi } from '../../src/kafka/protocol/messages/metadata.ts';
import { saslAuthenticateApi } from '../../src/kafka/protocol/messages/sasl-authenticate.ts';
import { saslHandshakeApi } from '../../src/kafka/protocol/messages/sasl-handshake.ts';
import { WireClient } from '../support/broker/wire-client.ts';
import { LiveStream } from '../support/clients/live-stream.ts';
import { bearer, TestIssuer } from '../support/fakes/issuer.ts';
import { orSkip, sharedKafka } from '../support/kafka/kafka.ts';
import { freePort } from '../support/kafka/ports.ts';
import { freshTopicName } from '../support/kafka/topics.ts';
import { AccessFile } from '../support/nodes/access-file.ts';
import { Certificates } from '../support/nodes/certificates.ts';
import { CliProcess, runCli } from '../support/nodes/cli-process.ts';
import { InProcessNode } from '../support/nodes/in-process-node.ts';
import { NodeProcess } from '../support/nodes/node-process.ts';
import { RedisClient } from '../support/redis/redis-rig.ts';
import { until } from '../support/until.ts';

describe('the issuers of CONFIG_FILE', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  let configFile: string;
  let brokerPort: number;
  const cleanUps: (() => unknown)[] = [];
  const configure = (issuers: string): void =>
    writeFileSync(configFile, `accessFile: access.txt\ndataDir: data\nbrokerPort: ${brokerPort}\n${issuers}`);

  beforeEach(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    brokerPort = await freePort();
    file.write('users jwt:acme/sub read:carts/{sub}: write:carts/{sub}:\n');
    configFile = join(dirname(file.path), 'bitacora.yaml');
    configure(issuer.yaml());
  });
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
    await issuer.stop();
    file.remove();
  });

  async function kafkaClient(): Promise<WireClient> {
    const client = await WireClient.dial(brokerPort);
    cleanUps.push(() => client.end());
    await client.ask(saslHandshakeApi, { mechanism: 'PLAIN' }, { version: 1 });
    const authBytes = Buffer.from(`\0ana\0${issuer.token()}`);
    expect((await client.ask(saslAuthenticateApi, { authBytes }, { version: 2 })).errorCode).to.equal(0);
    return client;
  }

  it('count for a node, its reader threads and its broker, until they leave the file', async () => {
    const redisPort = await freePort();
    const node = await NodeProcess.start({
      CONFIG_FILE: configFile,
      KAFKA_TOPIC: 'carts',
      READ_THREADS: '1',
      REDIS_PORT: String(redisPort),
    });
    cleanUps.push(() => node.kill());
    await node.ready();
    node.token = issuer.token();
    expect((await node.fetch('/rpc?key=ana:1', { method: 'PUT', body: 'v' })).status).to.equal(200);
    expect((await node.fetch('/rpc?key=ana:1')).status).to.equal(200);
    const redis = await RedisClient.open(redisPort);
    cleanUps.push(() => redis.socket.destroy());
    await redis.ask('AUTH', node.token);
    expect(await redis.ask('GET', 'ana:1')).to.equal('$1\r\nv');
    const live = await LiveStream.open(node.port, { all: {} }, { headers: bearer(node.token) });
    const kafka = await kafkaClient();

    configure('misspelt: true\n');
    await until(() => live.hasEnded && kafka.isClosed);
    expect((await node.fetch('/rpc?key=ana:1')).status).to.equal(401);
    expect(await redis.ask('GET', 'ana:1')).to.match(/^-NOAUTH/);
  });

  it('give no right to write around a view, at the node or its broker, whichever file changes', async () => {
    const view = 'views: { mine: { table: carts, where: { user: { $claim: sub } }, fields: [id] } }\n';
    const node = await NodeProcess.start({ CONFIG_FILE: configFile, KAFKA_TOPIC: 'carts' });
    cleanUps.push(() => node.kill());
    await node.ready();
    node.token = issuer.token();
    const put = async () => (await node.fetch('/rpc?key=ana:1', { method: 'PUT', body: '{"user":"bob"}' })).status;
    const query = async () => (await node.fetch('/rpc/query?table=mine')).status;
    configure(issuer.yaml() + view);
    await until(() => /CONFIG_FILE has changed but.*write through a view/.test(node.output));
    expect([await put(), await query()]).to.deep.equal([200, 404]);
    file.write('users jwt:acme/sub read:mine\n');
    await until(async () => (await query()) === 200);
    file.write('users jwt:acme/sub read:mine\nmore jwt:acme/sub write:carts\n');
    const refusals = () => node.output.split('\n').filter((line) => /ACCESS_FILE has changed but.*"more\W/.test(line));
    await until(() => refusals().length === 2);
    expect(refusals().filter((line) => line.includes('"part":"broker"'))).to.have.length(1);
    expect([await put(), await query()]).to.deep.equal([403, 200]);
    configure(issuer.yaml());
    await until(async () => (await put()) === 200);
  });

  it('read no topic at the broker whose table hides fields', async () => {
    file.write('users jwt:acme/sub read\n');
    const cut = 'cut: { valueFormat: json, keep: rows, keepFields: [id], createTopic: true }';
    configure(`${issuer.yaml()}tables: { whole: { createTopic: true }, ${cut} }\n`);
    const node = await NodeProcess.start({ CONFIG_FILE: configFile });
    cleanUps.push(() => node.kill());
    await node.ready();
    const topics = [{ name: 'whole' }, { name: 'cut' }];
    const answer = await (await kafkaClient()).ask(metadataApi, { topics }, { version: 8 });
    expect(answer.topics.map(({ errorCode }) => errorCode)).to.deep.equal([0, 29]);
  });

  it('count for "bitacora broker", until they leave the file [release]', async () => {
    const broker = new CliProcess({ brokerList: '' }, ['broker'], { CONFIG_FILE: configFile });
    cleanUps.push(() => broker.child.kill() && broker.result());
    await broker.shows('listens at');
    const kafka = await kafkaClient();
    configure('misspelt: true\n');
    await until(() => kafka.isClosed);
  });

  describe('beside its tables', () => {
    let node: InProcessNode;
    let topics: string[];
    const tablesOf = ([a, b]: string[]): string => `tables: { carts: { topic: ${a} }, b: { topic: ${b} } }\n`;

    beforeEach(async function () {
      const { brokerList } = await sharedKafka(this);
      topics = [freshTopicName('carts'), freshTopicName('b')];
      file.write('users jwt:acme/sub admin\n');
      configure(issuer.yaml() + tablesOf(topics));
      node = await InProcessNode.start({ CONFIG_FILE: configFile, BROKER_LIST: brokerList });
      cleanUps.push(() => node.end());
      await node.ready();
      node.token = issuer.token();
    });

    it('stay if a change of the tables is refused, unless that file lacks them', async () => {
      configure(issuer.yaml() + tablesOf(topics.reverse()));
      await until(() => node.output.includes('and issuers that differ: table'));
      expect((await node.fetch('/tables')).status).to.equal(200);
      configure(tablesOf(topics));
      await until(async () => (await node.fetch('/tables')).status === 401);
    });

    it('count again once their new file of keys has arrived', async () => {
      const status = async () => (await node.fetch('/tables')).status;
      configure(issuer.yaml().replace('url:', 'keysFile: keys.json, url:') + tablesOf(topics));
      await until(async () => (await status()) === 401);
      writeFileSync(join(dirname(configFile), 'keys.json'), JSON.stringify(issuer.jwks));
      await until(async () => (await status()) === 200);
      expect(node.output.match(/CONFIG_FILE has changed but/g)).to.have.length(1);
    });

    it('give tokens whose running SQL statements end at their expiry [release]', async () => {
      for (const key of ['a', 'b']) await node.fetch(`/rpc?key=${key}`, { method: 'PUT', body: '{"n":1}' });
      const body = `select count(*) from ${Array.from({ length: 40 }, (_, i) => `carts t${i}`)}`;
      const headers = bearer(issuer.token({ exp: Date.now() / 1_000 + 600 }));
      const asked = fetch(`${node.url}/rpc/sql`, { method: 'POST', body, headers });
      await until(async () => (await node.metric('bitacora_sql_open_statements')) === 1);
      node.clock.nowMs = () => Date.now() + 600_000;
      expect(await (await asked).text()).to.include('has expired');
      await until(async () => (await node.metric('bitacora_sql_open_statements')) === 0);
    });
  });

  it('may have https:, with a certificate that the node trusts [release]', async function () {
    const certificates = new Certificates();
    cleanUps.push(() => certificates.remove());
    const secureIssuer = async (name: string): Promise<TestIssuer> => {
      await orSkip(this, certificates.make(name));
      const key = certificates.bytes(`${name}.key`);
      const cert = certificates.bytes(`${name}.pem`);
      const started = await TestIssuer.start({ key, cert });
      cleanUps.push(() => started.stop());
      return started;
    };
    const trusted = await secureIssuer('trusted');
    const other = await secureIssuer('other');
    configure(`issuers: ${JSON.stringify({ acme: trusted, other }, ['acme', 'other', 'url', 'audience'])}\n`);
    const NODE_EXTRA_CA_CERTS = certificates.path('trusted.pem');
    const node = await NodeProcess.start({ CONFIG_FILE: configFile, KAFKA_TOPIC: 'carts', NODE_EXTRA_CA_CERTS });
    cleanUps.push(() => node.kill());
    await node.ready();
    node.token = trusted.token();
    expect((await node.fetch('/tables')).status).to.equal(200);
    node.token = other.token();
    expect((await node.fetch('/tables')).status).to.equal(503);
    await until(() => /keys of issuer .*other.*self.signed certificate/.test(node.output));
  });

  it('are refused without an access file, where everybody would have all rights', async () => {
    writeFileSync(configFile, issuer.yaml());
    const { code, stderr } = await runCli({ brokerList: `127.0.0.1:${brokerPort}` }, ['config', 'check', configFile]);
    expect(code).to.equal(1);
    expect(stderr).to.include('has issuers, whose tokens get their rights from ACCESS_FILE');
  });
});
