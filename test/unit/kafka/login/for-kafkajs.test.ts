import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import type { Admin } from 'kafkajs';
import { asFatal } from '../../../../src/cli/kafka/kafkajs-admin.ts';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { kafkajsClient } from '../../../../src/kafka/kafkajs-client.ts';
import type { SaslSettings } from '../../../../src/kafka/options.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { scramServer } from '../../../support/fakes/scram-server.ts';

describe('a login of kafkajs', () => {
  const plain = { mechanism: 'plain', username: 'alice', password: 'open sesame' } as const;
  const mechanisms = ['PLAIN', 'SCRAM-SHA-512', 'OAUTHBEARER'];
  let broker: ScriptedBroker;
  let admin: Admin;
  const connectionOf = (sasl: SaslSettings) => ({ brokers: [broker.hostPort], clientId: 'test', tls: undefined, sasl });
  const connect = (sasl: SaslSettings): Promise<void> => {
    admin = kafkajsClient(connectionOf(sasl)).admin();
    return admin.connect();
  };
  const complaintOf = (sasl: SaslSettings): Promise<string> =>
    connect(sasl).then(
      () => 'it logged in',
      (error) => asFatal(error, 'list topics', connectionOf(sasl)).message,
    );
  const giveSessionsOf = (sessionLifetimeMs: number): void =>
    broker.on(apis.saslAuthenticate, () => ({ errorMessage: null, sessionLifetimeMs }));

  beforeEach(async () => {
    broker = await ScriptedBroker.start();
    broker.on(apis.saslHandshake, () => ({ errorCode: 0, mechanisms }));
    broker.on(apis.metadata, () => ({ brokers: [{ nodeId: 1, ...broker.address }], controllerId: 1, topics: [] }));
  });

  afterEach(async () => {
    await admin.disconnect();
    await broker.stop();
  });

  it('exchanges the messages of SCRAM', async () => {
    const answer = scramServer('sha512', new Map([[plain.username, plain.password]]));
    broker.on(apis.saslAuthenticate, async ({ body }) => ({ authBytes: Buffer.from(await answer(body.authBytes)) }));
    await connect({ ...plain, mechanism: 'scram-sha-512' });
    expect(broker.asked(apis.saslAuthenticate)).to.have.length(2);
  });

  it('is not tried again with a wrong password', async () => {
    const errorCode = kafkaErrors.SASL_AUTHENTICATION_FAILED.code;
    broker.on(apis.saslAuthenticate, () => ({ errorCode, errorMessage: 'Invalid username or password' }));
    expect(await complaintOf(plain)).to.include('refused the login (Invalid username or password)');
    expect(broker.connections).to.equal(1);
  });

  it('does not blame Kafka when there is no token', async () => {
    const complaint = await complaintOf({ mechanism: 'oauthbearer', token: () => Promise.reject(new Error('down')) });
    expect(complaint).to.equal('cannot list topics: no token from the token function: down');
  });

  it('is not repeated for each request of a short session', async () => {
    giveSessionsOf(10_000);
    const startMs = performance.now();
    await connect(plain);
    for (let count = 0; count < 5; count += 1) await admin.listTopics();
    const sessionsMax = Math.ceil((performance.now() - startMs) / 8_500);
    expect(broker.asked(apis.saslHandshake).length).to.be.at.most(broker.connections * sessionsMax);
  });

  it('reads the password again, and takes a new connection if the broker does not renew the session', async () => {
    const settings = { ...plain, password: 'first' };
    const loggedIn = new Set<unknown>();
    broker.on(apis.saslHandshake, ({ socket }) => {
      if (loggedIn.has(socket)) return { errorCode: kafkaErrors.ILLEGAL_SASL_STATE.code, mechanisms: [] };
      loggedIn.add(socket);
      return { errorCode: 0, mechanisms };
    });
    giveSessionsOf(1);
    await connect(settings);
    giveSessionsOf(0);
    settings.password = 'second';
    await sleep(5);
    expect(await admin.listTopics()).to.deep.equal([]);
    expect(String(broker.asked(apis.saslAuthenticate).at(-1)!.authBytes)).to.equal('\0alice\0second');
  });
});
