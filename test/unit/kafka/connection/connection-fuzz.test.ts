import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import { WireClientError } from '../../../../src/kafka/connection/client-error.ts';
import { BrokerConnection } from '../../../../src/kafka/connection/connection.ts';
import { writeResponse } from '../../../../src/kafka/protocol/frames.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { eachSeed, fuzzCount } from '../../../support/generators/fuzz.ts';
import { mutated } from '../../../support/protocol/mutations.ts';

const count = fuzzCount(2_000);

describe('a connection to a broker that says anything', function () {
  this.timeout(60_000 + count * 4);
  let broker: ScriptedBroker;

  before(async () => {
    broker = await ScriptedBroker.start();
  });

  after(() => broker.stop());

  it('gives an answer or says what is wrong, for every request [limits]', async () => {
    const answer = {
      brokers: [{ nodeId: 1, host: 'broker-1', port: 9_092 }],
      clusterId: 'cluster',
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, leaderId: 1, replicaNodes: [1], isrNodes: [1] }] }],
    };
    const told = new Map<string, number>();
    await eachSeed(count, async (random) => {
      broker.onBytes = undefined;
      broker.requests.length = 0;
      const connection = await BrokerConnection.open(broker.address, {
        clientId: 'test',
        tls: undefined,
        sasl: undefined,
        clock: systemClock,
        connectTimeoutMs: 10_000,
        loginTimeoutMs: 10_000,
        requestTimeoutMs: 10_000,
        answerBytesMax: 1_000_000,
      });
      // An end where more is announced: nothing here is a matter of time.
      broker.onBytes = (socket, bytes) => {
        if (socket.writableEnded) return;
        const correlationId = bytes.readInt32BE(8);
        const sound = writeResponse(apis.metadata.response, answer, { version: 12, correlationId });
        socket.end(mutated(Buffer.concat(sound), random));
      };
      const asked = [1, 2].map(() => connection.request(apis.metadata, { topics: [{ name: 't' }] }));
      for (const outcome of await Promise.allSettled(asked)) {
        const { status } = outcome;
        if (status === 'rejected') expect(outcome.reason).to.be.instanceOf(WireClientError);
        const what = status === 'fulfilled' ? 'answered' : (outcome.reason as WireClientError).kind;
        told.set(what, (told.get(what) ?? 0) + 1);
      }
      connection.close();
    });
    // A short run repeats a seed.
    if (count >= 100) expect([...told.keys()]).to.have.members(['answered', 'malformed', 'too-large', 'closed']);
  });
});
