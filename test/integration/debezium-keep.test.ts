import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { EventStream } from '../support/clients/event-stream.ts';
import type { Row } from '../support/debezium/shop/answers.ts';
import { recordedShop } from '../support/debezium/shop/recorded-shop.ts';
import type { Shop } from '../support/debezium/shop/shop.ts';
import { ShopNode } from '../support/debezium/shop/shop-node.ts';
import { type TableName, tableNames } from '../support/debezium/shop/tables.ts';
import { kafkaName, sharedKafka } from '../support/kafka/kafka.ts';
import { ignoreTimeout, until } from '../support/until.ts';

interface Entry {
  readonly key: string;
  readonly value?: Row;
  readonly partition: number;
  readonly offset: number;
}

interface Page {
  readonly entries: readonly Entry[];
  readonly groups?: readonly Row[];
  readonly count?: number;
}

type Filter = { table: TableName; where?: string; fields?: string };

const filters: readonly Filter[] = [
  ...tableNames.map((table) => ({ table })),
  { table: 'orders', where: '{"status":"open","total":{"$gt":9.5}}', fields: 'id,total' },
  { table: 'orders', where: '{"id":{"$gt":"9007199254740992"}}' },
  { table: 'orders', where: '{"attrs.weight":{"$lt":5}}', fields: 'attrs' },
  { table: 'lines', where: '{"packed":{"$gte":"2026-03-15 01:30+02"}}' },
];

/** The recorded questions have no groups, and do not sort by a path. */
const moreQueries: readonly (Row & { table: TableName })[] = [
  { table: 'orders', sort: ['-attrs.weight', 'attrs.more.note'] },
  { table: 'orders', where: { 'attrs.more.note': { $contains: 'NANDU' } }, fields: ['id', 'attrs.more.note'] },
  {
    table: 'orders',
    group: { by: ['status'], values: { sum: { $sum: 'total' }, last: { $max: 'placed' }, top: { $max: 'id' } } },
  },
  { table: 'lines', group: { by: ['price'], values: { lines: { $count: {} }, first: { $min: 'packed' } } } },
  { table: 'customers', group: { by: ['born'], values: { weight: { $avg: 'attrs.weight' } } } },
];

/** Collects the puts and deletes of a watch. */
async function watch(node: ShopNode, filter: Filter): Promise<{ events: Entry[]; close(): Promise<void> }> {
  const stream = await EventStream.open(node.node, String(new URLSearchParams({ ...filter, initial: 'true' })));
  const events: Entry[] = [];
  const collect = async (): Promise<void> => {
    for (let text = await stream.nextText(); text !== undefined; text = await stream.nextText()) {
      const { id: _, ...event } = node.parse<Entry & { id: string }>(text);
      if (event.key !== undefined) events.push(event);
    }
  };
  const collected = collect();
  return { events, close: () => stream.close().then(() => collected) };
}

function rowsOf(entries: readonly Entry[]): Map<string, Row> {
  const latest = new Map(entries.map(({ key, value }) => [key, value]));
  return new Map([...latest].filter((pair): pair is [string, Row] => pair[1] !== undefined));
}

describe(`a node with keep: rows beside one without, on recorded records of Debezium, on ${kafkaName}`, () => {
  type Watch = Awaited<ReturnType<typeof watch>>;
  const watches: (readonly [whole: Watch, kept: Watch])[] = [];
  let shop: Shop;
  let whole: ShopNode;
  let kept: ShopNode;

  before(async function () {
    shop = await recordedShop(await sharedKafka(this));
    whole = await ShopNode.start(shop, 'all');
    kept = await ShopNode.start(shop, 'rows');
    for (const filter of filters) watches.push([await watch(whole, filter), await watch(kept, filter)]);
    for await (const { recordCounts } of shop.rounds()) {
      await Promise.all([whole.applied(recordCounts), kept.applied(recordCounts)]);
    }
  });

  after(async () => {
    await Promise.all(watches.flat().map((each) => each.close()));
    await Promise.all([whole?.stop(), kept?.stop()]);
  });

  /** Expects the same response of both nodes, and returns it. */
  async function askBoth<T>(...request: Parameters<ShopNode['ask']>): Promise<T | undefined> {
    const [expected, actual] = await Promise.all([whole.ask<T>(...request), kept.ask<T>(...request)]);
    expect(actual, JSON.stringify(request)).to.deep.equal(expected);
    return actual;
  }

  it('has an object where the other has the text of a JSON column', async () => {
    const body = JSON.stringify({ where: { 'attrs.weight': { $gte: 0 } }, limit: 1 });
    const column = async ({ node }: ShopNode): Promise<unknown> =>
      ((await (await node.fetch('/rpc/query?table=orders', { method: 'POST', body })).json()) as Page).entries[0]!
        .value!.attrs;
    expect(await column(whole)).to.be.a('string');
    expect(await column(kept)).to.include.keys('weight', 'more');
  });

  for (const [t, table] of tableNames.entries()) {
    it(`gives the same scan of ${table}, and the same look-up of each key that has had a row`, async () => {
      // A longer page would end earlier at the node that has the envelopes, at 1 MiB.
      const { entries } = (await askBoth<Page>('/rpc/scan', { table, order: 'key', limit: '200' }))!;
      const keys = new Set(watches[t]![0].events.map(({ key }) => key));
      let absentCount = 0;
      for (const key of keys) if ((await askBoth('/rpc', { table, key })) === undefined) absentCount += 1;
      expect(entries.length, 'rows').to.be.above(10);
      expect(absentCount, 'deleted keys').to.be.above(0);
    });
  }

  it('gives the same entries, counts and groups', async () => {
    const recorded = shop.questions
      .filter(({ key }) => key === undefined)
      .map(({ meaning }) => ({ ...meaning, include: undefined }));
    const counts = recorded.slice(0, 50).map(({ table, where }) => ({ table, where, count: true }));
    const contentOf = ({ entries, groups, count }: Page): object => ({ entries, groups, count });
    const seen = new Set<string>();
    for (const { table, ...body } of [...recorded, ...counts, ...moreQueries]) {
      const pages = await Promise.all([whole, kept].map((node) => node.ask<Page>('/rpc/query', { table }, body)));
      const [expected, actual] = pages.map((page) => contentOf(page!));
      expect(actual, `${table} ${JSON.stringify(body)}`).to.deep.equal(expected);
      seen.add(JSON.stringify(actual));
    }
    expect(seen.size, 'different results').to.be.above(400);
  });

  for (const [i, filter] of filters.entries()) {
    it(`gives the same rows to a watch of ${Object.values(filter).join(' ')}`, async () => {
      const rows = rowsOf((await kept.ask<Page>('/rpc/query', { ...filter, limit: '1000' }))!.entries);
      expect(rows.size, 'rows').to.be.above(3);
      for (const { events } of watches[i]!) {
        await until(() => isDeepStrictEqual(rowsOf(events), rows), { what: 'the last events' }).catch(ignoreTimeout);
        expect(rowsOf(events)).to.deep.equal(rows);
      }
      // A watch that falls behind may skip events, so only those that both have are compared.
      const placeOf = ({ partition, offset }: Entry): string => `${partition}:${offset}`;
      const expected = new Map(watches[i]![0].events.map((event) => [placeOf(event), event]));
      const shared = watches[i]![1].events.filter((event) => expected.has(placeOf(event)));
      expect(shared.length, 'events of both').to.be.at.least(rows.size);
      for (const event of shared) expect(event).to.deep.equal(expected.get(placeOf(event)));
    });
  }
});
