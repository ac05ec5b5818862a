import { expect } from 'chai';
import type { KafkaClient } from '../../../../src/kafka/client.ts';
import { includableOf } from '../../../../src/node/includable.ts';
import { TableKeeper } from '../../../../src/node/keeper.ts';
import type { OpenRequest, OpenTable } from '../../../../src/node/opener.ts';
import { Register } from '../../../../src/node/swaps/register.ts';
import type { TableList, TableSettings } from '../../../../src/node/table-settings.ts';
import { parseIncludes } from '../../../../src/query/include.ts';
import { planIncludes } from '../../../../src/query/include-plan.ts';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { jsonLogger } from '../../../../src/runtime/logger.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const graceMs = 500;
const nothing = (): void => {};

function table(name: string, topic: string, indexes: string[] = [], relations?: object): TableSettings {
  const settings: Partial<TableSettings> = { name, topic, relations: relations && JSON.stringify(relations) };
  return {
    ...settings,
    readOnly: false,
    columns: [],
    indexes: indexes.map((index) => index.split(',')),
  } as unknown as TableSettings;
}
const orders = (topic: string, field: string, target = 'lines') =>
  table('orders', topic, [], { lines: { table: target, on: { [field]: 'id' } } });
const first = [orders('o1', 'a'), table('lines', 'l1', ['a'])];

describe('a change of relations', () => {
  let clock: FakeClock;
  let keeper: TableKeeper;
  /** The topics that are not read yet, and the indexes that are not built yet. With `memory`, those are given up. */
  let slow: Set<string>;

  function open({ settings }: OpenRequest): OpenTable {
    const { name, topic } = settings;
    let list = settings.indexes;
    const indexes = {
      set(next: typeof list) {
        list = next;
      },
      get all() {
        return list
          .map((fields) => ({ fields, name: fields.join(), isBuilt: !slow.has(fields.join()) }))
          .map((index) => ({ ...index, failure: !index.isBuilt && slow.has('memory') ? 'no room' : undefined }));
      },
      get status() {
        return this.all.map(({ fields, isBuilt }) => ({
          fields,
          state: isBuilt ? 'ready' : slow.has('memory') ? 'failed' : 'building',
        }));
      },
    };
    const opened = {
      name,
      topic,
      indexes,
      rowCount: 0,
      run: nothing,
      stop: nothing,
      store: { listeners: { all: [] } },
      replica: { withdraw: nothing, checkMemory: nothing, follower: { keepPast: nothing } },
      reads: { reach: nothing },
      writes: { lastLoad: nothing, retire: nothing },
      sizeLimit: {},
      status: () => ({ state: 'serving', ready: !slow.has(topic) }),
      get isReadyHere() {
        return !slow.has(topic);
      },
    };
    return { table: opened, metrics: {}, leave: () => {}, close: async () => {} } as unknown as OpenTable;
  }

  /** Returns the topics and the index that a read of an order would use, or the reason why it would fail. */
  function read(include = 'lines'): string {
    const find = (name: string) => {
      const found = keeper.tables.find(name);
      const indexes = () => found.indexes!.all.map(({ fields }) => fields);
      return { ...includableOf(table(name, found.topic), found.relations), table: found, indexes };
    };
    try {
      const { source, index } = planIncludes(parseIncludes(include), find('orders'), find)[0]!;
      if (slow.has(source.table.topic) || slow.has(String(index))) return 'not ready';
      return `${find('orders').table.topic} ${source.table.topic} ${index}`;
    } catch (error) {
      return (error as BitacoraError).code;
    }
  }

  /** Lets enough time pass for a swap, and returns the different outcomes of reads. */
  async function reads(include?: string): Promise<string[]> {
    const outcomes = new Set([read(include)]);
    for (let step = 0; step < 20; step += 1) {
      await clock.pass(100);
      outcomes.add(read(include));
    }
    return [...outcomes];
  }

  function change(list: TableSettings[], ...late: string[]): void {
    slow = new Set(late);
    keeper.change(list as unknown as TableList);
  }
  const indexNames = () => keeper.tables.find('lines').indexes!.all.map(({ name }) => name);

  beforeEach(async () => {
    clock = new FakeClock();
    slow = new Set();
    const common = { clock, logger: jsonLogger('info', nothing) };
    const unnamed = { clusterName: undefined, secret: undefined, self: undefined };
    keeper = new TableKeeper({
      ...common,
      open,
      source: undefined,
      isReadOnly: false,
      readTimeoutMs: graceMs,
      onFatal: nothing,
      list: first as unknown as TableList,
      cluster: {
        ownId: 'n:1',
        standings: () => [],
        serving: () => [],
        askAll: async () => {},
        unheard: [],
        isUnlisted: false,
      },
      register: new Register({ ...common, ...unnamed, kafka: {} as KafkaClient, timeoutMs: 1_000 }),
      memory: { setGuest: nothing },
    });
    await keeper.run();
  });
  afterEach(() => keeper.stop());

  for (const [what, list, late, after] of [
    ['the swap of its target', [orders('o1', 'b'), table('lines', 'l2', ['b'])], 'l2', 'o1 l2 b'],
    ['the swap of its own table', [orders('o2', 'b'), table('lines', 'l1', ['b'])], 'o2', 'o2 l1 b'],
    ['two swaps, if its target is slower', [orders('o2', 'b'), table('lines', 'l2', ['b'])], 'l2', 'o2 l2 b'],
    ['two swaps, if its own table is slower', [orders('o2', 'b'), table('lines', 'l2', ['b'])], 'o2', 'o2 l2 b'],
    ['the index on its new field', [orders('o1', 'b'), table('lines', 'l1', ['b'])], 'b', 'o1 l1 b'],
    ['an index that replaces its own', [orders('o1', 'a'), table('lines', 'l1', ['a,b'])], 'a,b', 'o1 l1 a,b'],
    ['a table that replaces its target', [orders('o1', 'b', 'items'), table('items', 'i1', ['b'])], 'i1', 'o1 i1 b'],
  ] as const) {
    it(`waits for ${what}`, async () => {
      change([...list], late);
      expect(await reads()).to.deep.equal(['o1 l1 a']);
      slow.clear();
      expect(await reads()).to.deep.equal(['o1 l1 a', after]);
      const open = keeper.tables.all.map(({ name, indexes }) => [name, indexes!.all.map(({ fields }) => fields)]);
      expect(open).to.deep.equal(list.map(({ name, indexes }) => [name, indexes]));
    });
  }

  it('says which table a swap waits for, and can be changed again or taken back', async () => {
    change([orders('o2', 'b'), table('lines', 'l2', ['b'])], 'l2');
    await reads();
    expect(keeper.tables.changes.swapOf('orders')?.reason).to.include('"lines" cannot switch to topic "l2"');
    change([orders('o1', 'c'), table('lines', 'l3', ['c'])], 'l3');
    expect(await reads()).to.deep.equal(['o1 l1 a']);
    change(first);
    expect(await reads()).to.deep.equal(['o1 l1 a']);
    expect(indexNames()).to.deep.equal(['a']);
  });

  it('lets tables switch one by one if the relations between them stay', async () => {
    change([orders('o2', 'a'), table('lines', 'l2', ['a'])], 'l2');
    expect(await reads()).to.deep.equal(['o1 l1 a', 'o2 l1 a']);
  });

  const withParts = table('orders', 'o2', [], {
    lines: { table: 'lines', on: { b: 'id' } },
    parts: { table: 'parts', key: 'id' },
  });
  for (const [what, list, late, topics] of [
    ['whose index is given up in both topics', [first[0]!, table('lines', 'l2', ['a'])], ['a', 'memory'], 'o1,l2'],
    ['whose target is not served', [orders('o2', 'b'), table('lines', 'l1', ['b'])], ['l1'], 'o2,l1'],
    ['that is new', [withParts, table('lines', 'l1', ['b']), table('parts', 'p1')], ['p1'], 'o2,l1,p1'],
  ] as const) {
    it(`does not hold up a swap for a relation ${what}`, async () => {
      change([...list], ...late);
      await reads();
      expect(keeper.tables.all.map(({ topic }) => topic).join()).to.equal(topics);
    });
  }

  it('keeps the old topic while an index of the new one is given up', async () => {
    change([orders('o1', 'a'), table('lines', 'l2', ['a,b'])], 'a,b', 'memory');
    expect(await reads()).to.deep.equal(['o1 l1 a']);
    slow.clear();
    expect(await reads()).to.deep.equal(['o1 l1 a', 'o1 l2 a,b']);
  });

  it('adds and removes relations at the switch', async () => {
    const parts = { table: 'lines', on: { b: 'id' } };
    change([table('orders', 'o1', [], { parts }), table('lines', 'l2', ['b'])], 'l2');
    expect([await reads(), read('parts')]).to.deep.equal([['o1 l1 a'], 'parameter_invalid']);
    slow.clear();
    expect([await reads(), read('parts')]).to.deep.equal([['o1 l1 a', 'parameter_invalid'], 'o1 l2 b']);
  });

  it('serves an include of a request from the old index while a better one is built', async () => {
    change([table('orders', 'o1'), table('lines', 'l1', ['a,b'])], 'a,b');
    const include = JSON.stringify({ lines: { table: 'lines', on: { a: 'id' }, sort: ['b'] } });
    expect(await reads(include)).to.deep.equal(['o1 l1 a']);
    slow.clear();
    expect([await reads(include), indexNames()]).to.deep.equal([['o1 l1 a,b'], ['a,b']]);
  });
});
