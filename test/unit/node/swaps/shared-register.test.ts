import { expect } from 'chai';
import type { Reading } from '../../../../src/node/reading.ts';
import { Slot } from '../../../../src/node/slot.ts';
import { abandonedAfterMs, type HandoverOptions, noticedWithinMs } from '../../../../src/node/swaps/handover.ts';
import { forgottenAfterMs } from '../../../../src/node/swaps/own-entry.ts';
import type { TableSettings } from '../../../../src/node/table-settings.ts';
import { SideRecords, type TopicChoice, tableRecord } from '../../../../src/table/protocol/side-records.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';

const settleMs = 6_000;

interface TestNode {
  readonly slot: Slot;
  isOpen: boolean;
  isFrozen: boolean;
}

describe('nodes that share the register of a table', () => {
  let clock: FakeClock;
  let records: SideRecords;
  let keys: Set<string>;
  let nodes: Map<string, TestNode>;
  /** Nodes reach each other if their ids begin with the same letter. */
  let reaches: (from: string, to: string) => boolean;
  let missingTopics: Set<string>;

  beforeEach(() => {
    clock = new FakeClock();
    records = new SideRecords();
    keys = new Set();
    nodes = new Map();
    missingTopics = new Set();
    reaches = (from, to) => from[0] === to[0];
  });

  function append(key: string, value: Buffer): void {
    keys.add(key);
    records.applied(key, value, { offset: 0, timestampMs: 0 });
  }

  /** Writes a record as release 0.2.0 does. */
  function appendOld(fields: object): void {
    append('bitacora/table/rows', Buffer.from(JSON.stringify({ version: 1, ...fields })));
  }

  function start(id: string, topic: string): void {
    const others = () => [...nodes].filter(([other]) => other !== id);
    const heard = () => others().filter(([other, { isFrozen }]) => !isFrozen && reaches(id, other));
    const standings = () =>
      heard().map(([other, { slot }]) => {
        return { id: other, topic: slot.serving.table.topic, next: slot.next, takesWrites: slot.refusal === undefined };
      });
    const write = async (table: string, choice: TopicChoice): Promise<void> => {
      const { key, value } = tableRecord(table, choice);
      append(String(key), value);
    };
    const handover: HandoverOptions = {
      register: {
        isKept: true,
        refresh: async () => {},
        checkId: async () => {},
        write,
        of: (table) => records.tables.get(table) ?? [],
      },
      cluster: {
        ownId: id,
        standings,
        askAll: async () => {},
        isUnlisted: false,
        serving: (_, served) => standings().flatMap((other) => (other.topic === served ? [other.id] : [])),
        get unheard() {
          return others().flatMap(([other]) => (heard().some(([each]) => each === other) ? [] : [other]));
        },
      },
      catchUp: { pending: () => undefined, attempted: async () => {} },
      clock,
    };
    const nothing = (): void => {};
    const open = (_: Slot, settings: TableSettings): Reading => {
      const status = () => ({ state: 'serving', ready: true });
      const table = {
        topic: settings.topic,
        rowCountText: '0 keys',
        status,
        replica: { withdraw: nothing },
        get isReadyHere() {
          return !missingTopics.has(settings.topic);
        },
      };
      const fits = (other: TableSettings) => other.topic === settings.topic;
      const loaded = { isWhole: async () => true, whyNotLoaded: async () => undefined };
      const ignored = { adopt: nothing, leave: nothing, dropIndexes: nothing };
      return { table, settings, fits, ...ignored, ...loaded } as unknown as Reading;
    };
    const host = {
      ownId: id,
      graceMs: 0,
      standings,
      isLoading: () => false,
      whyHeld: () => undefined,
      handover,
      open,
      clock,
    };
    const slot = new Slot({ ...host, close: nothing, publish: nothing, logger: silentLogger }, named(topic), 'start');
    nodes.set(id, { slot, isOpen: false, isFrozen: false });
  }

  const named = (topic: string) => ({ name: 'rows', topic }) as TableSettings;
  const change = (id: string, topic: string) => nodes.get(id)!.slot.want(named(topic));

  /** The topic to which the node takes writes; undefined: it takes none. */
  function writesAt(id: string): string | undefined {
    const { slot, isOpen } = nodes.get(id)!;
    slot.judge();
    return isOpen && slot.refusal === undefined ? slot.serving.table.topic : undefined;
  }

  /** Runs all nodes, and returns each state that the watched node has had, in order. */
  async function pass(ms: number, watched?: string): Promise<(string | undefined)[]> {
    const states: (string | undefined)[] = [];
    const stepMs = Math.max(500, ms / 100);
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
      for (const node of nodes.values()) {
        if (node.isFrozen) continue;
        const { slot } = node;
        const exists = !missingTopics.has(slot.serving.table.topic);
        node.isOpen ||= (await slot.whyWait(slot.serving, exists)) === undefined && exists;
        slot.advance();
        if (slot.canSwitch) slot.switch();
      }
      await clock.pass(stepMs);
      const state = watched && writesAt(watched);
      if (states.length === 0 || states.at(-1) !== state) states.push(state);
    }
    return states;
  }

  async function startAll(topic: string, ...ids: string[]): Promise<void> {
    for (const id of ids) start(id, topic);
    await pass(settleMs);
    expect(ids.map(writesAt)).to.deep.equal(ids.map(() => topic));
  }

  describe('in two clusters', () => {
    it('all take writes, through starts and swaps of the other cluster', async () => {
      await startAll('live', 'p1', 'p2');
      start('s1', 'test');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
      expect(writesAt('s1')).to.equal('test');
      for (const id of ['p1', 'p2']) change(id, 'test');
      expect(await pass(settleMs, 's1')).to.deep.equal(['test']);
      change('s1', 'next');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['test']);
      expect(writesAt('s1')).to.equal('next');
      expect([...keys]).to.deep.equal(['bitacora/table/rows', 'bitacora/table/rows#1']);
    });

    it('all take writes after one has begun with the topic of the other, and left it', async () => {
      await startAll('live', 'p1');
      await startAll('live', 's1');
      missingTopics.add('test');
      change('s1', 'test');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
      start('p1', 'live');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
    });

    it('all take writes if one has started while the other was down', async () => {
      await startAll('live', 'p1');
      nodes.clear();
      await startAll('test', 's1');
      start('p2', 'live');
      expect(await pass(settleMs, 's1')).to.deep.equal(['test']);
      expect(writesAt('p2')).to.equal('live');
    });

    it('create a missing topic although the other cluster does not respond', async () => {
      await startAll('live', 'p1');
      missingTopics.add('test');
      start('s1', 'test');
      await pass(settleMs);
      const { slot } = nodes.get('s1')!;
      expect(await slot.whyWait(slot.serving, false)).to.equal(undefined);
    });

    it('go on if a node that they cannot reach has reached them; that node serves reads and says what to set', async () => {
      reaches = (from) => from === 's1';
      await startAll('live', 'p1');
      start('s1', 'test');
      expect(await pass(noticedWithinMs + settleMs, 'p1')).to.deep.equal(['live']);
      const { isOpen, slot } = nodes.get('s1')!;
      expect(isOpen).to.equal(true);
      expect(slot.whyNoWrites).to.include('clusterName');
    });

    it('go on if a node of release 0.2.0 in the other cluster overwrites their record', async () => {
      await startAll('live', 'p1');
      appendOld({ topic: 'test', from: 'live', node: 's1' });
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
      start('p1', 'live');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
    });

    it('go on if the other cluster gets an address that one of them had long ago', async () => {
      await startAll('live', 'p1');
      await startAll('live', 'p2');
      nodes.delete('p2');
      await pass(forgottenAfterMs + 10_000);
      reaches = () => false;
      start('p2', 'test');
      expect(await pass(settleMs, 'p1')).to.deep.equal(['live']);
      expect(writesAt('p2')).to.equal('test');
    });

    it('take back a swap whose nodes are gone, although the other cluster does not respond', async () => {
      await startAll('old', 'p1', 'p2');
      await startAll('test', 's1');
      change('p2', 'new');
      await pass(settleMs);
      nodes.delete('p2');
      expect(await pass(abandonedAfterMs + 20_000, 'p1')).to.deep.equal([undefined, 'old']);
    });
  });

  describe('in one cluster, beside another', () => {
    beforeEach(async () => {
      await startAll('test', 's1');
      await startAll('old', 'p1', 'p2');
    });

    for (const id of ['p1', 'p9']) {
      it(`take no writes to the former topic when all have stopped during a swap, and ${id} starts`, async () => {
        change('p2', 'new');
        await pass(settleMs);
        for (const each of ['p1', 'p2']) nodes.delete(each);
        start(id, 'old');
        expect(await pass(settleMs, id)).to.deep.equal([undefined]);
        change(id, 'new');
        expect(await pass(settleMs, id)).to.deep.equal([undefined, 'new']);
      });
    }

    it('keep a swap that a node with a new address has begun by its start', async () => {
      start('p3', 'new');
      await pass(settleMs);
      expect(nodes.get('p3')!.isOpen).to.equal(true);
      for (const each of ['p2', 'p3']) nodes.delete(each);
      start('p1', 'old');
      expect(await pass(settleMs, 'p1')).to.deep.equal([undefined]);
    });

    for (const isNamed of [true, false]) {
      it(`keep a swap by a start to the topic of another cluster, if their record names ${isNamed ? 'them' : 'only former nodes'}`, async () => {
        await startAll('tested', 't1');
        if (!isNamed) nodes.clear();
        await startAll('old', isNamed ? 'p1' : 'p5');
        const [running, former] = isNamed ? ['p1', 'p2'] : ['p5', 'p5'];
        start('p3', 'tested');
        // The others notice a new node only after a moment.
        expect(await nodes.get('p3')!.slot.whyWait(nodes.get('p3')!.slot.serving, true)).to.include('swap');
        await pass(settleMs);
        expect(nodes.get('p3')!.isOpen).to.equal(true);
        for (const each of [former, 'p3']) nodes.delete(each);
        start(running, 'old');
        expect(await pass(settleMs, running)).to.deep.equal([undefined]);
      });
    }

    it('keep a swap that a node with a new address has begun while the others did not respond', async () => {
      for (const id of ['p1', 'p2']) nodes.get(id)!.isFrozen = true;
      start('p3', 'new');
      await pass(1_000);
      for (const id of ['p1', 'p2']) nodes.get(id)!.isFrozen = false;
      await pass(settleMs);
      for (const each of ['p2', 'p3']) nodes.delete(each);
      start('p1', 'old');
      expect(await pass(settleMs, 'p1')).to.deep.equal([undefined]);
    });

    it('heed a swap that has ended while they were frozen, also when its node is gone', async () => {
      nodes.get('p1')!.isFrozen = true;
      start('p2', 'new');
      await pass(settleMs);
      expect(writesAt('p2')).to.equal('new');
      nodes.delete('p2');
      expect(writesAt('p1')).to.equal(undefined);
    });

    it('keep their entry while all of them get new addresses', async () => {
      for (let number = 3; number < 7; number += 1) {
        await startAll('old', `p${number}`);
        nodes.delete(`p${number - 2}`);
      }
      for (const id of ['p5', 'p6']) change(id, 'new');
      expect(await pass(settleMs, 'p5')).to.deep.equal([undefined, 'new']);
      expect(keys.size).to.equal(2);
    });
  });

  it('heed the swap of a node of release 0.2.0, while they run and when they start', async () => {
    await startAll('old', 'p1', 'p2');
    nodes.delete('p2');
    appendOld({ topic: 'new', from: 'old', node: 'p2' });
    expect(writesAt('p1')).to.equal(undefined);
    start('p1', 'old');
    expect(await pass(settleMs, 'p1')).to.deep.equal([undefined]);
  });
});
