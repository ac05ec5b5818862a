import { expect } from 'chai';
import { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { WireClientError } from '../../../../src/kafka/connection/client-error.ts';
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';

describe('a refused login to Kafka', () => {
  const { open } = BrokerConnection;

  afterEach(() => {
    BrokerConnection.open = open;
  });

  it('is logged once, and not if a login that began later has worked', async () => {
    const address = { host: '127.0.0.1', port: 9092 };
    const request = async () => ({ brokers: [{ nodeId: 1, ...address }] });
    const opened = { address, isFresh: true, request, close: () => {} } as unknown as BrokerConnection;
    const refused = () => Promise.reject(new WireClientError('login-refused', 'wrong password'));
    const errors: string[] = [];
    const logger = Object.assign(Object.create(silentLogger), { error: (line: string) => errors.push(line) });
    const connection = { brokers: ['127.0.0.1:9092'], clientId: 'test', tls: undefined, sasl: undefined };
    const brokers = new Brokers({ connection, clock: systemClock, logger });
    const logIn = (name: string, outcome: () => Promise<BrokerConnection>) => {
      BrokerConnection.open = outcome;
      return brokers.node(1, `fetch ${name}`).catch(() => undefined);
    };
    BrokerConnection.open = async () => opened;
    await brokers.nodeIds();

    const slowBroker = deferred();
    const withOldPassword = logIn('old', () => slowBroker.promise.then(refused));
    await logIn('new', async () => opened);
    slowBroker.resolve();
    await withOldPassword;
    expect(errors).to.deep.equal([]);

    await logIn('first', refused);
    await logIn('second', refused);
    brokers.close();
    expect(errors).to.have.length(1);
    expect(errors[0]).to.include('no longer works: wrong password');
  });
});
