import { expect } from 'chai';
import { recordsFormat } from '../../../../src/formats/records/record-format.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { bytesOf, defaultMemoryMax, MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { seededBytes } from '../../../support/generators/seeds.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { PlainStore } from '../../../support/rigs/plain-store.ts';
import { until } from '../../../support/until.ts';

const mebibyte = 1024 * 1024;
const bytesMax = 2 * mebibyte;
const filler = Buffer.alloc(40_000, 'v');

describe('the memory budget', () => {
  let memory: MemoryBudget;
  let keys = 0;
  const nodes: TestNode[] = [];
  beforeEach(() => {
    memory = new MemoryBudget(bytesMax);
  });
  afterEach(() => Promise.all(nodes.splice(0).map((node) => node.stop())));

  async function start(options: NodeOptions = {}): Promise<TestNode> {
    nodes.push(await startReadyNode({ memory, valueBytesMax: filler.length, ...options }));
    return nodes.at(-1)!;
  }

  const states = ({ table }: TestNode): string[] => table.indexes!.status.map(({ state }) => state);
  const rowShare = ({ table }: TestNode): number => (bytesOf([table.store]) - table.indexes!.bytes) / bytesMax;
  const put = async (node: TestNode): Promise<number> =>
    (await ask(node, 'PUT', `/rpc?key=${keys++}`, { body: filler })).status;

  async function produce({ log, table }: TestNode, values: readonly Buffer[]): Promise<void> {
    const count = table.store.size.values + values.length;
    for (const value of values) log.appendForeign(0, Buffer.from(`${keys++}`), value, 1_000);
    await until(() => table.store.size.values === count || table.status().state === 'refused');
  }

  /** The rows take about 15% of the budget, and so does the index on `long`. */
  async function startIndexed(): Promise<TestNode> {
    const node = await start({ indexes: [['short'], ['long']] });
    const texts = seededBytes(160_000)
      .toString('base64')
      .match(/.{200}/g)!;
    await produce(
      node,
      texts.map((long) => Buffer.from(JSON.stringify({ short: 1, long }))),
    );
    await until(() => node.table.indexes!.backlog.size === 0 && !states(node).includes('building'));
    expect(states(node)).to.deep.equal(['ready', 'ready']);
    return node;
  }

  async function grow(node: TestNode, isEnough: () => boolean): Promise<void> {
    while (!isEnough() && node.table.status().state === 'serving') await produce(node, [filler]);
    expect(node.table.status().state).to.equal('serving');
  }

  it('gives up the largest index of a growing table, and only when memory is full', async () => {
    const node = await startIndexed();
    await grow(node, () => memory.usedBytes > 0.95 * bytesMax);
    expect(states(node)).to.deep.equal(['ready', 'ready']);
    await grow(node, () => rowShare(node) > 0.93);
    expect(states(node)).to.deep.equal(['ready', 'failed']);
    expect(node.complaints.filter((line) => line.includes('given up'))).to.have.length(1);
  });

  it("gives up another table's index for a table that grows", async () => {
    const indexed = await startIndexed();
    const node = await start();
    await grow(node, () => rowShare(node) + rowShare(indexed) > 0.93);
    expect(states(indexed)).to.deep.equal(['ready', 'failed']);
  });

  it('gives up the indexes of a table that is not served yet first', async () => {
    const served = await startIndexed();
    const guest = await startIndexed();
    memory.setGuest(guest.table.store, true);
    await grow(guest, () => [...states(served), ...states(guest)].includes('failed'));
    expect([states(served), states(guest)]).to.deep.equal([
      ['ready', 'ready'],
      ['ready', 'failed'],
    ]);
  });

  it('gives up a table that is not served yet before it costs a served table an index', async () => {
    const served = await startIndexed();
    const guest = await start();
    await grow(served, () => memory.usedBytes > 0.5 * bytesMax);
    memory.setGuest(guest.table.store, true);
    while (guest.table.status().state === 'serving') {
      expect(memory.usedBytes).to.be.at.most(0.9 * bytesMax);
      await produce(guest, [filler]);
    }
    expect(states(served)).to.deep.equal(['ready', 'ready']);
  });

  it('lets a served table grow as if a table that is not served yet were not there', async () => {
    const served = await startIndexed();
    const guest = await start();
    memory.setGuest(guest.table.store, true);
    await grow(guest, () => memory.usedBytes > 0.85 * bytesMax);
    while (rowShare(served) < 0.7) expect(await put(served)).to.equal(200);
    expect(states(served)).to.deep.equal(['ready', 'ready']);
    guest.table.replica.checkMemory();
    expect(guest.table.status().reason).to.include('does not fit into memory beside');
  });

  it("builds a served table's index as if a table that is not served yet were not there", async () => {
    const served = await startIndexed();
    const guest = await start();
    served.table.indexes!.set([]);
    memory.setGuest(guest.table.store, true);
    await grow(guest, () => memory.usedBytes > 0.85 * bytesMax);
    served.table.indexes!.set([['long']]);
    await until(() => !states(served).includes('building'));
    expect(states(served)).to.deep.equal(['ready']);
  });

  it('refuses writes only because of rows', async () => {
    const node = await startIndexed();
    while ((await put(node)) === 200);
    expect(rowShare(node)).to.be.within(0.87, 0.91);
  });

  it('takes back old records at once, and before any index', async () => {
    const format = recordsFormat({ topic: 'test', key: 'string', value: 'string', registry: undefined });
    const records = await start({ format });
    const node = await startIndexed();
    await produce(records, Array(20).fill(filler));
    while (rowShare(node) < 0.7) expect(await put(node)).to.equal(200);
    await until(() => records.table.store.size.values < 3);
    expect(states(node)).to.deep.equal(['ready', 'ready']);
  });

  it('leaves less memory to overwritten values when it is nearly full', () => {
    const sizes = { chunkBytes: 16_384, segmentSlots: 256, leafIds: 64 };
    const options = { tombstoneRetentionMs: 0, hash: keyHash([1, 2]), ordered: false, sizes, room: memory };
    const store = new ArenaStore(options);
    memory.add(store);
    const count = 1_700;
    const draws = seededBytes(10_000);
    let deadBytesMax = 0;
    for (let offset = 0; offset < 5_000; offset += 1) {
      const key = offset < count ? offset : draws.readUInt16LE(2 * offset) % count;
      // A value of the same size would take the place of the old one.
      const value = Buffer.alloc(940 + 8 * (offset % 16));
      new PlainStore(store).put(Buffer.from(`${key}`), value, { partition: 0, offset, timestampMs: 1 });
      memory.takeBack();
      deadBytesMax = Math.max(deadBytesMax, store.memory.deadBytes);
    }
    expect(deadBytesMax / store.memory.liveBytes).to.be.within(0.04, 0.08);
  });

  describe('with many tables of records', () => {
    let measurements = 0;

    function addTables(count: number, usedShare: number) {
      memory = new MemoryBudget(bytesMax);
      return Array.from({ length: count }, () => {
        const store = {
          liveBytes: Math.floor((bytesMax * usedShare) / count),
          shareBytes: 0,
          get memory() {
            measurements += 1;
            return { liveBytes: this.liveBytes, tableBytes: 0, indexBytes: 0, deadBytes: 0, unusedBytes: 0 };
          },
        };
        memory.add(store, () => {
          store.shareBytes = memory.shareOf(store, bytesMax);
        });
        return store;
      });
    }

    function measurementsOfWrite(count: number, usedShare: number): number {
      const [store] = addTables(count, usedShare);
      measurements = 0;
      memory.requireRoom(1);
      memory.forgetTombstones(store!);
      memory.isExceededBy(store!);
      return measurements;
    }

    it('checks one table with the same work however many there are, while memory is plentiful', () => {
      expect(measurementsOfWrite(200, 0.5)).to.equal(measurementsOfWrite(20, 0.5));
    });

    it('checks with work in proportion to the tables when memory is short', () => {
      expect(measurementsOfWrite(200, 0.85)).to.be.at.most(10 * measurementsOfWrite(20, 0.85));
    });

    it('makes all of them give way as soon as one has grown, but not for memory that is free again', () => {
      const stores = addTables(200, 0.5);
      const yielding = () => stores.filter(({ shareBytes, liveBytes }) => shareBytes > 0 && shareBytes < liveBytes);
      stores[150]!.liveBytes = bytesMax / 2;
      memory.isExceededBy(stores[150]!);
      expect(yielding()).to.have.length(200);
      stores[150]!.liveBytes = 0;
      memory.isExceededBy(stores[0]!);
      expect(yielding()).not.to.include(stores[0]);
    });

    it('notices growth that no table has reported', () => {
      const stores = addTables(200, 0.5);
      stores[150]!.liveBytes = bytesMax / 2;
      expect(stores.map(() => memory.hasRoom(1)).at(-1)).to.equal(false);
    });
  });

  it('is three quarters of a container by default, however small that is', () => {
    const { constrainedMemory } = process;
    const defaults = [128, 256, 512].map((mib) => {
      process.constrainedMemory = () => mib * mebibyte;
      return defaultMemoryMax() / mebibyte;
    });
    process.constrainedMemory = constrainedMemory;
    expect(defaults).to.deep.equal([96, 192, 384]);
  });
});
