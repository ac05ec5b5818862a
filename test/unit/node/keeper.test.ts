import { expect } from 'chai';
import type { Standing } from '../../../src/cluster/cluster.ts';
import { entrySignature } from '../../../src/cluster/signature.ts';
import type { KafkaClient } from '../../../src/kafka/client.ts';
import { TableKeeper } from '../../../src/node/keeper.ts';
import type { OpenRequest, OpenTable } from '../../../src/node/opener.ts';
import { abandonedAfterMs } from '../../../src/node/swaps/handover.ts';
import { Register } from '../../../src/node/swaps/register.ts';
import type { TableSettings } from '../../../src/node/table-settings.ts';
import { pause } from '../../../src/runtime/clock.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import { jsonLogger } from '../../../src/runtime/logger.ts';
import { tableRecord } from '../../../src/table/protocol/side-records.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { MemoryLog } from '../../support/fakes/memory-log.ts';
import { SteeredLog } from '../../support/fakes/steered-log.ts';

const settleMs = 6_000;
const nothing = (): void => {};
const named = (topic: string) => ({ name: 'rows', topic }) as TableSettings;

/** A keeper with a real register, and with tables that hold nothing. */
class TestNode {
  readonly keeper: TableKeeper;
  readonly log: SteeredLog;
  output = '';
  /** The nodes that respond when this one asks. */
  others: readonly Standing[] = [];
  #heard: readonly Standing[] = [];
  readonly #opened = new Map<string, OpenRequest>();
  readonly #clock: FakeClock;

  constructor(id: string, instance: string, topic: string, shared: MemoryLog, clock: FakeClock) {
    this.log = new SteeredLog(shared);
    this.#clock = clock;
    const logger = jsonLogger('info', (line) => {
      this.output += line;
    });
    const kafka = { topic: () => this.log } as unknown as KafkaClient;
    const cluster = { clusterName: 'shop', secret: 'secret', self: { id, instance } };
    const askAll = async (): Promise<void> => {
      this.#heard = this.others;
    };
    this.keeper = new TableKeeper({
      list: [named(topic)],
      source: undefined,
      isReadOnly: false,
      readTimeoutMs: 0,
      clock,
      logger,
      open: (request) => this.#open(request),
      cluster: { ownId: id, standings: () => this.#heard, serving: () => [], askAll, unheard: [], isUnlisted: false },
      register: new Register({ ...cluster, kafka, timeoutMs: 1_000, clock, logger }),
      memory: { setGuest: nothing },
      onFatal: nothing,
    });
  }

  /** Resolves with the topic that takes a write, or with the code of the refusal. */
  async write(): Promise<string> {
    const { topic } = this.keeper.tables.first;
    const request = this.#opened.get(topic);
    if (request === undefined) return 'not_caught_up';
    try {
      await request.holdWrites?.();
    } catch (error) {
      return (error as BitacoraError).code;
    }
    return request.refuseWrites()?.code ?? topic;
  }

  #open(request: OpenRequest): OpenTable {
    const { name, topic } = request.settings;
    const run = async (): Promise<void> => {
      while ((await request.whyWait!(true)) !== undefined) await pause(this.#clock, 100);
      this.#opened.set(topic, request);
    };
    const table = {
      name,
      topic,
      run,
      rowCountText: '0 keys',
      isReadyHere: true,
      relations: {},
      troubles: [],
      status: () => ({ state: 'serving', ready: true }),
      stop: nothing,
      store: { listeners: { all: [] } },
      replica: { withdraw: nothing, checkMemory: nothing, follower: { keepPast: nothing } },
      reads: { reach: nothing },
      writes: { lastLoad: nothing, retire: nothing },
      sizeLimit: {},
    };
    return { table, metrics: {}, leave: () => {}, close: async () => {} } as unknown as OpenTable;
  }
}

describe('the keeper of the tables', () => {
  let clock: FakeClock;
  let shared: MemoryLog;
  let nodes: TestNode[];

  beforeEach(() => {
    clock = new FakeClock();
    shared = new MemoryLog('shop');
    nodes = [];
  });
  afterEach(() => Promise.all(nodes.map(({ keeper }) => keeper.stop())));

  async function start(topic: string): Promise<TestNode> {
    const node = new TestNode('node:1', `instance-${nodes.length}`, topic, shared, clock);
    nodes.push(node);
    await node.keeper.run();
    return node;
  }

  /** Lets time pass, and returns the different outcomes of the node's writes. */
  async function outcomesAt(node: TestNode, ms = settleMs): Promise<string[]> {
    const outcomes = new Set<string>();
    for (let leftMs = ms; leftMs > 0; leftMs -= 200) {
      await clock.pass(200);
      outcomes.add(await node.write());
    }
    return [...outcomes];
  }

  async function serve(topic: string): Promise<TestNode> {
    const node = await start(topic);
    await clock.pass(settleMs);
    expect(await node.write()).to.equal(topic);
    return node;
  }

  describe('beside a cluster with the same name and the same node ids', () => {
    it('goes on while the other node starts, which takes writes too and says what to set', async () => {
      const production = await serve('live');
      const staging = await start('test');
      expect(await outcomesAt(production)).to.deep.equal(['live']);
      expect(await staging.write()).to.equal('test');
      expect(staging.output).to.include('give each cluster a clusterName of its own');
      await production.keeper.stop();
      expect((await serve('live')).output).not.to.include('clusterName');
      expect(await staging.write()).to.equal('test');
    });

    it('goes on while the other node swaps', async () => {
      const production = await serve('live');
      const staging = await serve('live');
      staging.keeper.change([named('test')]);
      expect(await outcomesAt(production)).to.deep.equal(['live']);
      expect(await staging.write()).to.equal('test');
    });

    it('takes writes again, and leaves the other node alone, after it has missed the start of that node', async () => {
      const production = await serve('live');
      // A retired keeper does not answer.
      production.keeper.retire();
      const staging = await serve('test');
      expect(await production.write()).to.equal('swap_in_progress');
      await clock.pass(abandonedAfterMs - settleMs);
      expect(await outcomesAt(staging, 2 * settleMs)).to.deep.equal(['test']);
      expect(await production.write()).to.equal('live');
    });
  });

  it('records the swap of a node that replaces one that is shutting down', async () => {
    const former = await serve('old');
    former.keeper.retire();
    expect((await serve('new')).output).not.to.include('same address');
    expect(await former.write()).to.equal('swap_in_progress');
  });

  it('asks the others before the first write after a freeze, if an unknown node has recorded another topic', async () => {
    const node = await serve('old');
    const choice = { topic: 'new', from: undefined, node: 'new:1', nodes: ['new:1'], entry: 1 };
    const { key, value } = tableRecord(`rows/${entrySignature('table rows', 'secret')}`, choice);
    await node.log.side.append({ partition: 0, key, value, timestampMs: 0 });
    await clock.leap(5_000);
    const written = node.write();
    // The registry lists the new node only a moment after the freeze.
    await clock.pass(500);
    node.others = [{ id: 'new:1', topic: 'new', next: undefined, takesWrites: true }];
    await clock.pass(1_000);
    expect(await written).to.equal('swap_in_progress');
  });

  it("takes no writes after a freeze while it cannot read the cluster's topic, and says why", async () => {
    const node = await serve('old');
    const { changes } = node.keeper.tables;
    node.log.side.down = true;
    await clock.leap(5_000);
    await clock.pass(2_000);
    expect(await node.write()).to.equal('log_unavailable');
    expect(changes.whyNoWrites('rows')).to.include('cannot read the topic CLUSTER_NAME-members');
    expect(node.output.match(/no table takes writes/g)).to.have.length(1);
    node.log.side.down = false;
    await clock.pass(2_000);
    expect([await node.write(), changes.whyNoWrites('rows')]).to.deep.equal(['old', undefined]);
  });

  it('reports that as failing writes only if some table takes writes', async () => {
    const node = await serve('old');
    node.log.side.down = true;
    await clock.leap(5_000);
    await clock.pass(2_000);
    expect(node.keeper.troubles.map(({ code }) => code)).to.deep.equal(['writes_fail']);
    node.keeper.change([{ ...named('old'), readOnly: true }]);
    expect(node.keeper.troubles).to.deep.equal([]);
  });
});
