import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { Broker } from '../../../../src/broker/broker.ts';
import { embeddedBroker } from '../../../../src/broker/config.ts';
import { connect } from '../../../../src/client/client.ts';
import { createTopicsApi } from '../../../../src/kafka/protocol/messages/create-topics.ts';
import { saslAuthenticateApi } from '../../../../src/kafka/protocol/messages/sasl-authenticate.ts';
import { saslHandshakeApi } from '../../../../src/kafka/protocol/messages/sasl-handshake.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { AvroRig } from '../../../support/avro/avro-rig.ts';
import { WireClient } from '../../../support/broker/wire-client.ts';
import type { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { signingKey, TestIssuer } from '../../../support/fakes/issuer.ts';
import { AccessFile } from '../../../support/nodes/access-file.ts';
import { SetClock } from '../../../support/nodes/http-node.ts';
import { commandOf, RedisRig } from '../../../support/redis/redis-rig.ts';
import { keepingLogger } from '../../../support/rigs/replica-rig.ts';
import { idle, until } from '../../../support/until.ts';

/** jwt-http.test.ts and postgres/connection.test.ts have the other two ports. */
describe('a JWT', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  const cleanUps: (() => unknown)[] = [];
  /** This claim makes a token nearly as large as it may be. */
  const large = { groups: 'g'.repeat(12_000) };

  beforeEach(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    file.write('users jwt:acme/sub read:test/{sub}: write:test/{sub}:\nroot jwt:acme/roles=root admin');
  });
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
    await issuer.stop();
    file.remove();
  });

  async function started<R extends { replica: { clock: FakeClock }; stop(): Promise<void> }>(rigs: {
    start(options: object): Promise<R>;
  }): Promise<R> {
    const rig = await rigs.start({ accessFile: file.path, issuers: [issuer.settings()], ordered: true });
    cleanUps.push(() => rig.stop());
    issuer.nowMs = () => rig.replica.clock.nowMs();
    return rig;
  }

  const expiringIn = (seconds: number): string => issuer.token({ exp: issuer.nowMs() / 1_000 + seconds });

  describe('on the Redis port', () => {
    it('logs in by AUTH or HELLO, before the commands that follow in the pipeline', async () => {
      const rig = await started<RedisRig>(RedisRig);
      const client = await rig.client();
      client.socket.write(Buffer.concat([commandOf('AUTH', issuer.token(large)), commandOf('SET', 'ana:1', 'v')]));
      expect(await client.ask('GET', 'ana:1')).to.equal('+OK\r\n+OK\r\n$1\r\nv');
      expect(await client.ask('AUTH', issuer.token({ aud: 'other' }))).to.match(/^-WRONGPASS .*"aud"/);
      expect(await client.ask('HELLO', 3, 'AUTH', 'whoever', issuer.token({ sub: 'bob' }))).to.match(/^%7/);
      expect(await client.ask('GET', 'ana:1')).to.match(/^-NOPERM/);
      issuer.isDown = true;
      await rig.replica.clock.pass(5_000);
      expect(await client.ask('AUTH', issuer.token({}, signingKey('new')))).to.match(/^-ERR issuer_unavailable/);
    });

    it('sees how busy the node is only with the right status', async () => {
      const client = await (await started<RedisRig>(RedisRig)).client();
      await client.ask('AUTH', issuer.token());
      expect(await client.ask('INFO', 'all'))
        .to.include('loading:0')
        .and.not.match(/connected_clients|used_|cmdstat/);
      await client.ask('AUTH', issuer.token({ roles: 'root' }));
      expect(await client.ask('INFO')).to.include('connected_clients');
    });

    it('ends tracking at its expiry, and can be replaced on the same connection', async () => {
      const rig = await started<RedisRig>(RedisRig);
      const plain = await rig.client();
      const tracking = await rig.client();
      const renewed = await rig.client();
      for (const client of [plain, tracking, renewed]) await client.ask('HELLO', 3, 'AUTH', 'default', expiringIn(5));
      for (const client of [tracking, renewed]) expect(await client.ask('CLIENT', 'TRACKING', 'ON')).to.equal('+OK');
      await renewed.ask('AUTH', issuer.token());
      await rig.replica.clock.pass(6_000);
      expect(await tracking.rest()).to.equal('');
      expect(await plain.ask('GET', 'ana:1')).to.match(/^-NOAUTH .*has expired/);
      expect(await renewed.ask('GET', 'ana:1')).to.equal('_');
    });

    it('tells a client with BCAST of changes by the rights of its latest token', async () => {
      const rig = await started<RedisRig>(RedisRig);
      const writer = await rig.client();
      const renewed = await rig.client();
      const other = await rig.client();
      for (const [client, first, second] of [
        [renewed, expiringIn(5), issuer.token()],
        [other, issuer.token(), issuer.token({ sub: 'bob' })],
      ] as const) {
        await client.ask('HELLO', 3, 'AUTH', 'default', first);
        expect(await client.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', 'ana:')).to.equal('+OK');
        expect(await client.ask('AUTH', second)).to.equal('+OK');
      }
      await rig.replica.clock.pass(6_000);
      await writer.ask('AUTH', issuer.token());
      await writer.ask('SET', 'ana:1', 'v');
      await until(() => [renewed, other].every(({ isClosed, received }) => isClosed || received !== ''));
      expect([renewed, other].map(({ received }) => received.includes('ana:1'))).to.deep.equal([true, false]);
    });
  });

  describe('on the Avro port', () => {
    it('logs the TypeScript client in, or tells it why not', async () => {
      const nodes = [`127.0.0.1:${(await started<AvroRig>(AvroRig)).port}`];
      const db = await connect({ nodes, token: issuer.token(large) });
      cleanUps.push(() => db.close());
      await db.put('ana:1', 'v');
      expect(await db.get('bob:1').catch((error: unknown) => error)).to.include({ code: 'access_denied' });
      const refused = await connect({ nodes, token: expiringIn(0) }).catch((error: unknown) => error);
      expect(refused).to.include({ code: 'login_required' });
    });

    it('ends a waiting watch at its expiry', async () => {
      const rig = await started<AvroRig>(AvroRig);
      const client = await rig.client(undefined, expiringIn(5));
      const request = { prefix: Buffer.from('ana:'), waitMs: 30_000 };
      const { position } = (await until(async () => (await client.call('watch', request)).value ?? false)) as {
        position: string;
      };
      client.send('watch', { ...request, position });
      await idle();
      await rig.replica.clock.pass(5_000);
      expect(JSON.stringify((await client.next()).error)).to.include('login_required');
      expect(JSON.stringify(await client.failure('get', { key: Buffer.from('ana:1') }))).to.include('has expired');
    });
  });

  describe('at the embedded broker', () => {
    let clock: SetClock;
    let broker: Broker;

    beforeEach(async () => {
      const dataDir = await mkdtemp(join(tmpdir(), 'bitacora-jwt-'));
      const set = { brokerPort: 0, dataDir, brokerFlush: 'none', acceptDataLoss: false } as const;
      const options = { ...embeddedBroker({ ...set, accessFile: file.path }), issuers: [issuer.settings()] };
      clock = new SetClock();
      clock.wallMs = systemClock.nowMs();
      issuer.nowMs = () => clock.nowMs();
      const metrics = new Metrics({ process: false });
      broker = await Broker.start(options, { clock, logger: keepingLogger([]), metrics });
      cleanUps.push(() => broker.stop().then(() => rm(dataDir, { recursive: true })));
    });

    async function logIn(token: string) {
      const client = await WireClient.dial(broker.listeners[0]!.advertisedPort);
      cleanUps.push(() => client.end());
      await client.ask(saslHandshakeApi, { mechanism: 'PLAIN' }, { version: 1 });
      const authBytes = Buffer.from(`\0whoever\0${token}`);
      const answer = await client.ask(saslAuthenticateApi, { authBytes }, { version: 2 }).catch(() => undefined);
      return { client, answer };
    }

    it('has the rights of its lines, and its idle connection closes at its expiry', async () => {
      const exp = (clock.wallMs + 5) / 1_000;
      const clients = [await logIn(issuer.token({ exp })), await logIn(issuer.token({ ...large, exp, roles: 'root' }))];
      const request = { topics: [{ name: 'made', numPartitions: 1, replicationFactor: 1 }] };
      const codes: number[] = [];
      for (const { client } of clients) {
        codes.push((await client.ask(createTopicsApi, request, { version: 5 })).topics[0]!.errorCode);
      }
      expect(codes).to.deep.equal([29, 0]);
      clock.wallMs += 6;
      await until(() => clients.every(({ client }) => client.isClosed));
    });

    it('fails the login if it is wrong, but only loses the connection if the keys cannot be read', async () => {
      const { answer } = await logIn(issuer.token({ aud: 'other' }));
      expect(answer!.errorCode).to.equal(58);
      expect(answer!.errorMessage).to.include('"aud"');
      issuer.isDown = true;
      const unknown = await logIn(issuer.token({}, signingKey('new')));
      expect([unknown.answer, unknown.client.isClosed]).to.deep.equal([undefined, true]);
    });
  });
});
