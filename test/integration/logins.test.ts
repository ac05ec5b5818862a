import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { saslAuthenticateApi } from '../../src/kafka/protocol/messages/sasl-authenticate.ts';
import { saslHandshakeApi } from '../../src/kafka/protocol/messages/sasl-handshake.ts';
import { AccessFile } from '../support/access-file.ts';
import { WireClient } from '../support/broker/wire-client.ts';
import { CliProcess, runCli } from '../support/cli-process.ts';
import { bearer, TestIssuer } from '../support/issuer.ts';
import { freePort } from '../support/kafka/ports.ts';
import { LiveStream } from '../support/live-stream.ts';
import { NodeProcess } from '../support/node-process.ts';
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
    [issuer, file, brokerPort] = [await TestIssuer.start(), new AccessFile({}), await freePort()];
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
      ...{ CONFIG_FILE: configFile, KAFKA_TOPIC: 'carts' },
      ...{ READ_THREADS: '1', REDIS_PORT: String(redisPort) },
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

    configure('');
    await until(() => live.hasEnded && kafka.isClosed);
    expect((await node.fetch('/rpc?key=ana:1')).status).to.equal(401);
    expect(await redis.ask('GET', 'ana:1')).to.match(/^-NOAUTH/);
  });

  it('count for "bitacora broker", until they leave the file [nightly]', async () => {
    const broker = new CliProcess({ brokerList: '' }, ['broker'], { CONFIG_FILE: configFile });
    cleanUps.push(() => broker.child.kill() && broker.result());
    await broker.shows('listens at');
    const kafka = await kafkaClient();
    configure('');
    await until(() => kafka.isClosed);
  });

  it('are refused without an access file, where everybody would have all rights', async () => {
    writeFileSync(configFile, issuer.yaml());
    const { code, stderr } = await runCli({ brokerList: `127.0.0.1:${brokerPort}` }, ['config', 'check', configFile]);
    expect(code).to.equal(1);
    expect(stderr).to.include('has issuers, whose tokens get their rights from ACCESS_FILE');
  });
});
