import { expect } from 'chai';
import type { Reading } from '../../../src/node/reading.ts';
import { Slot } from '../../../src/node/slot.ts';
import type { TableSettings } from '../../../src/node/table-settings.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { silentLogger } from '../../support/rigs/kafka-log.ts';

describe('a table whose new topic has been read', () => {
  it('switches only when no index is being built', async () => {
    const clock = new FakeClock();
    const index = { state: 'building' };
    const nothing = (): void => {};
    const open = (_: Slot, settings: TableSettings): Reading => {
      const { topic } = settings;
      const calls = { status: () => ({ state: 'serving', ready: true }), replica: { withdraw: nothing } };
      const table = { topic, isReadyHere: true, rowCount: 0, indexes: { status: [index], all: [] }, ...calls };
      return {
        table,
        settings,
        fits: () => true,
        adopt: nothing,
        leave: nothing,
        dropIndexes: nothing,
        isWhole: async () => true,
      } as unknown as Reading;
    };
    const handover = {
      register: {
        isKept: false,
        of: () => [],
        refresh: async () => {},
        checkId: async () => {},
        write: async () => {},
      },
      cluster: {
        ownId: 'own:1',
        standings: () => [],
        serving: () => [],
        askAll: async () => {},
        unheard: [],
        isUnlisted: false,
      },
      catchUp: { pending: () => undefined, attempted: async () => {} },
      clock,
    };
    const alone = { ownId: 'own:1', graceMs: 0, standings: () => [], isLoading: () => false, whyHeld: () => undefined };
    const host = { ...alone, handover, open, close: nothing, publish: nothing, clock, logger: silentLogger };
    const slot = new Slot(host, { name: 'rows', topic: 'old' } as TableSettings, 'start');
    const topicAfterAWhile = async (): Promise<string> => {
      for (let step = 0; step < 10; step += 1) {
        slot.advance();
        if (slot.canSwitch) slot.switch();
        await clock.pass(1_000);
      }
      return slot.serving.table.topic;
    };
    slot.want({ name: 'rows', topic: 'new' } as TableSettings);
    expect(await topicAfterAWhile()).to.equal('old');
    expect(slot.status).to.include({ state: 'reading', reason: 'the node is building the indexes' });
    index.state = 'ready';
    expect(await topicAfterAWhile()).to.equal('new');
  });
});
