import { expect } from 'chai';
import { Path } from '../../../../src/formats/documents/path.ts';
import { tableFormat } from '../../../../src/formats/formats.ts';
import { documentOf } from '../../../../src/formats/json/bytes.ts';
import { JsonReader } from '../../../../src/formats/json/text.ts';
import { Filter } from '../../../../src/query/filter.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { nextTurn } from '../../../../src/runtime/turns.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { View } from '../../../../src/table/view.ts';
import { WatchFilter } from '../../../../src/table/watch/watch-filter.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { until } from '../../../support/until.ts';

const linearizable = { level: 'linearizable' } as const;
const local = { level: 'local' } as const;
const padding = 'x'.repeat(100_000);
/** Only the last of its 100 conditions can hold. */
const where = JSON.stringify({ $or: Array.from({ length: 100 }, (_, i) => ({ [`f${99 - i}`]: 1 })) });

describe('a node with unusual records', () => {
  const { some } = Path.prototype;
  let node: TestNode;
  /** How often a field was looked for since the event loop last had a turn, and the most of all turns. */
  let searches: { now: number; most: number };
  let onSearch: (() => void) | undefined;

  const produce = (key: string, value: string): unknown =>
    node.log.appendForeign(0, Buffer.from(key), Buffer.from(value), node.clock.wallMs);

  beforeEach(async () => {
    const format = tableFormat({ topic: 'test', key: 'json', value: 'json', registry: undefined });
    node = await startReadyNode({ format, partitions: 1 });
    searches = { now: 0, most: 0 };
    Path.prototype.some = function (...args) {
      if (searches.now === 0) setImmediate(() => Object.assign(searches, { now: 0 }));
      searches.now += 1;
      searches.most = Math.max(searches.most, searches.now);
      onSearch?.();
      return some.apply(this, args);
    };
  });

  afterEach(() => {
    Path.prototype.some = some;
    onSearch = undefined;
    return node.stop();
  });

  it('serves others between the conditions of a query on a large value', async () => {
    for (const id of [1, 2, 3]) produce(String(id), JSON.stringify({ padding, f0: id % 2 }));
    produce('7', `{"f0":1,"padding":"${padding}",}`);
    const { count, notJson } = await node.table.query(View.all.ask(parseQuery({ where, count: true })), linearizable);
    expect({ count, notJson }).to.deep.equal({ count: 2, notJson: 1 });
    expect(searches.most).to.be.below(10);
  });

  it('examines a large value again if it changes between two conditions', async () => {
    produce('1', JSON.stringify({ padding, f0: 1 }));
    produce('2', JSON.stringify({ padding, f0: 1 }));
    onSearch = () => {
      onSearch = undefined;
      produce('1', '{"f0":2}');
    };
    const { entries } = await node.table.query(View.all.ask(parseQuery({ where, sort: ['f0'] })), linearizable);
    expect(entries.map(([key]) => key.toString())).to.deep.equal(['2']);
  });

  it('serves others between the conditions of a live query on a large value', async () => {
    const stop = new AbortController();
    const query = new WatchFilter(Filter.parse(where), node.table.format, stop.signal);
    const request = { keys: { prefix: Buffer.alloc(0) }, query, limit: 10, waitMs: 0 };
    let page = await node.table.watch({ ...request, after: 'now' });
    for (const f0 of [2, 1]) produce(String(f0), JSON.stringify({ padding, f0 }));
    await node.table.reads.reach({ level: 'linearizable' });
    // The search for the watchers of a change has its own limit, which interests.test.ts checks.
    await nextTurn();
    searches.most = 0;
    const keys: string[] = [];
    do {
      page = await node.table.watch({ ...request, after: page.position });
      keys.push(...page.changes.map(({ key }) => key.toString()));
    } while (!page.isCurrent);
    stop.abort();
    expect(keys).to.deep.equal(['1']);
    expect(searches.most).to.be.below(10);
  });

  describe('and a long filter on values of 6 KB', () => {
    const rows = 200;
    const fill = (): Promise<unknown> => {
      for (let id = 0; id < rows; id += 1) produce(String(id), JSON.stringify({ padding: 'x'.repeat(6_000), f0: 1 }));
      return node.table.reads.reach({ level: 'linearizable' });
    };

    /** On a busy node, each turn is a wait for all other work. */
    async function turnsOf(work: () => Promise<unknown>): Promise<number> {
      let turns = 0;
      let timer = setImmediate(function count() {
        turns += 1;
        timer = setImmediate(count);
      });
      await work().finally(() => clearImmediate(timer));
      return turns;
    }

    it('does not wait for a turn before each condition of a query', async () => {
      await fill();
      const query = parseQuery({ where, count: true });
      const turns = await turnsOf(async () =>
        expect((await node.table.query(View.all.ask(query), local)).count).to.equal(rows),
      );
      expect(turns).to.be.within(rows / 2, 3 * rows);
    });

    it('does not wait for a turn before each condition of a live query', async () => {
      const document = documentOf(JSON.stringify({ padding: 'x'.repeat(6_000), f0: 1 }));
      const turns = await turnsOf(async () =>
        expect(await Filter.parse(where).matchesInTurns(document)).to.equal(true),
      );
      expect(turns).to.be.within(1, 3);
    });

    it('serves others during a query that needs none of its conditions', async () => {
      await fill();
      const query = parseQuery({ where: where.replace('[', '[{},'), count: true });
      const turns = await turnsOf(async () =>
        expect((await node.table.query(View.all.ask(query), local)).count).to.equal(rows),
      );
      expect(turns).to.be.at.least(2);
    });
  });

  it('parses a long key once to spell new keys like it', () => {
    const values = node.table.format.keyValues!;
    const items = 10_000;
    const long = `{"b": [${Array(items).fill(1).join(', ')}], "a": 1}`;
    const spell = (id: number) => values.spell(Buffer.from(`{"a":${id},"b":[2,3]}`), Buffer.from(long), id % 2 === 0);
    spell(0);
    const { value } = JsonReader.prototype;
    let reads = 0;
    JsonReader.prototype.value = function (...args) {
      reads += 1;
      return value.apply(this, args);
    };
    try {
      for (const id of [1, 2]) expect(String(spell(id))).to.equal(`{"b": [2, 3], "a": ${id}}`);
    } finally {
      JsonReader.prototype.value = value;
    }
    expect(reads).to.be.below(100);
  });

  it('stays ready while it indexes its keys again for another order of fields', async () => {
    const { index } = node.table.keys.finder!;
    produce('{"shop":"a","item":1}', '1');
    await node.table.reads.reach({ level: 'linearizable' });
    await until(() => index.isBuilt);
    index.learn([['item', 'shop']]);
    expect({ isBuilt: index.isBuilt, ready: node.table.status().ready }).to.deep.equal({ isBuilt: false, ready: true });
    const { reading } = await new TableApi(node.table).reads.get(Buffer.from('{"item":1,"shop":"a"}'), {
      level: 'local',
    });
    expect(reading.found?.latin1).to.equal('1');
  });
});
