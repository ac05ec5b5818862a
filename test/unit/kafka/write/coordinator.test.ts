import { expect } from 'chai';
import { apis } from '../../../../src/kafka/connection/apis.ts';
import type { Brokers } from '../../../../src/kafka/connection/brokers.ts';
import { kafkaErrors } from '../../../../src/kafka/protocol/errors.ts';
import { Coordinator, type Transactional } from '../../../../src/kafka/write/coordinator.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { ScriptedBroker } from '../../../support/fakes/kafka/scripted-broker.ts';
import { brokersOf } from '../../../support/kafka/epochs.ts';

describe('a coordinator with a low transaction.max.timeout.ms', () => {
  let broker: ScriptedBroker;
  let brokers: Brokers;

  beforeEach(async () => {
    broker = await ScriptedBroker.start();
    brokers = brokersOf({ brokerList: broker.hostPort });
  });

  afterEach(async () => {
    brokers.close();
    await broker.stop();
  });

  function nextEpoch(timeoutMsMax: number): Promise<Transactional> {
    const node = { nodeId: 1, ...broker.address };
    broker.on(apis.findCoordinator, () => ({ ...node, coordinators: [{ key: 'id', ...node }] }));
    broker.on(apis.initProducerId, ({ body }) =>
      body.transactionTimeoutMs > timeoutMsMax
        ? { errorCode: kafkaErrors.INVALID_TRANSACTION_TIMEOUT.code }
        : { producerId: 7 },
    );
    const retries = { clock: systemClock, withinMs: 0, isPassing: () => false };
    return new Coordinator(brokers, ['transaction', 'id'], 'transactions id', retries).nextEpoch();
  }

  it('is asked for a shorter timeout', async () => {
    expect(await nextEpoch(20_000)).to.include({ producerId: 7 });
    expect(broker.asked(apis.initProducerId).at(-1)).to.include({ transactionTimeoutMs: 15_000 });
  });

  it('is refused with the name of the setting if it allows less than a second', async () => {
    const { code, detail } = (await nextEpoch(500).catch((error: unknown) => error)) as BitacoraError;
    expect(code).to.equal('log_rejected');
    expect(detail).to.contain('transaction.max.timeout.ms');
  });
});
