import { expect } from 'chai';
import { saslAuthenticate } from '../../../../src/broker/handlers/security/sasl-authenticate.ts';
import { saslHandshake } from '../../../../src/broker/handlers/security/sasl-handshake.ts';
import { BrokerServer } from '../../../../src/broker/server/broker-server.ts';
import { Faults } from '../../../../src/broker/server/faults.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { saslAuthenticateApi } from '../../../../src/kafka/protocol/messages/sasl-authenticate.ts';
import { saslHandshakeApi } from '../../../../src/kafka/protocol/messages/sasl-handshake.ts';
import { createLogger } from '../../../../src/runtime/logger.ts';
import { brokerAccess } from '../../../support/broker/access.ts';
import { readResponse, requestFrame, WireClient } from '../../../support/broker/wire-client.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { AccessFile, tokenOf } from '../../../support/nodes/access-file.ts';
import { until } from '../../../support/until.ts';

const patienceMs = 20_000;

describe('a login', () => {
  const logger = createLogger('silent', { terminal: false });
  let clock: FakeClock;
  let server: BrokerServer;
  let client: WireClient;
  let file: AccessFile;

  before(() => {
    file = new AccessFile({ alice: [] });
  });
  after(() => file.remove());

  beforeEach(async () => {
    clock = new FakeClock();
    const access = brokerAccess(file.path);
    const handlers = [saslHandshake, saslAuthenticate(access)].map((each) => [each.request.apiKey, each] as const);
    server = new BrokerServer({
      handlers: new Map(handlers),
      connectionsMax: 2,
      requestBytesMax: () => 1_000,
      access,
      faults: new Faults(logger),
      clock,
      logger,
    });
    const address = { hosts: ['127.0.0.1'], port: 0, advertisedHost: 'localhost' };
    const { advertisedPort } = await server.listen({ ...address, requiresLogin: true });
    client = await WireClient.dial(advertisedPort);
  });

  afterEach(async () => {
    client.end();
    await server.close();
  });

  const shakeHands = (version: number) => client.ask(saslHandshakeApi, { mechanism: 'PLAIN' }, { version });

  async function untilItIsDelayed(): Promise<void> {
    await until(() => clock.pending !== 0);
  }

  it('with a wrong password is answered late, and costs the connection', async () => {
    await shakeHands(1);
    const guess = { authBytes: Buffer.from('\0alice\0open') };
    client.send(requestFrame(saslAuthenticateApi.request, guess, { version: 1 }));
    // The next guess is not heard.
    client.send(requestFrame(saslAuthenticateApi.request, guess, { version: 1 }));
    await untilItIsDelayed();
    const answered = client.next(patienceMs);
    const readBefore = client.socket.bytesRead;
    await clock.pass(99);
    expect(client.socket.bytesRead).to.equal(readBefore);
    await clock.pass(1);
    const { errorCode } = readResponse(saslAuthenticateApi.response, (await answered)!, 1);
    expect(errorCode).to.equal(kafkaErrors.SASL_AUTHENTICATION_FAILED.code);
    expect(await client.next(patienceMs)).to.equal(undefined);
    expect(client.isClosed).to.equal(true);
    expect(server.stats.requests).to.equal(2);
  });

  it('with a wrong password costs the connection as late where nothing but its end tells of it (handshake version 0)', async () => {
    await shakeHands(0);
    client.send(Buffer.from('\0alice\0open'));
    await untilItIsDelayed();
    await clock.pass(99);
    expect(client.isClosed).to.equal(false);
    await clock.pass(1);
    expect(await client.next(patienceMs)).to.equal(undefined);
    expect(client.isClosed).to.equal(true);
  });

  it('with the right password is answered at once', async () => {
    await shakeHands(1);
    const { errorCode } = await client.ask(
      saslAuthenticateApi,
      { authBytes: Buffer.from(`\0alice\0${tokenOf('alice')}`) },
      { version: 1 },
    );
    expect(errorCode).to.equal(0);
    expect(clock.pending).to.equal(0);
  });
});
