import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery, type QueryTexts } from '../../../../src/query/query.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import type { HolderQuestion } from '../../../../src/table/peers.ts';
import { View } from '../../../../src/table/view.ts';
import { type ShardNode, shardNodes } from '../../../support/rigs/shard-rig.ts';
import { until } from '../../../support/until.ts';

const partitions = 6;
const rows = Array.from({ length: 200 }, (_, id) => ({ id, shop: id % 10, price: (id * 37) % 23 }));

describe('pages that an index finds in a divided table', () => {
  let nodes: ShardNode[];
  let asked: HolderQuestion[];

  const page = (node: ShardNode, texts: QueryTexts) =>
    node.table.query(View.all.ask(parseQuery(texts)), { level: 'local' });
  const ofShop = (shop: number, limit: number) => ({ where: `{"shop":${shop}}`, sort: ['-price'], limit });
  const expected = (shop: number) =>
    rows
      .filter((row) => row.shop === shop)
      .sort((a, b) => b.price - a.price || (`k${a.id}` < `k${b.id}` ? -1 : 1))
      .map(({ id }) => `k${id}`);

  beforeEach(async () => {
    const rig = await shardNodes(3, { partitions, replicas: 1 });
    ({ nodes } = rig);
    asked = [];
    for (const row of rows) {
      const key = Buffer.from(`k${row.id}`);
      rig.topic.appendForeign(partitioners.murmur2(key, partitions), key, Buffer.from(JSON.stringify(row)), 1);
    }
    for (const { table } of nodes) {
      await table.reach({ level: 'linearizable' });
      table.indexes!.set([['shop', 'price']]);
      await until(() => table.indexes!.status[0]!.state === 'ready');
    }
    for (const { table } of nodes) {
      const hold = table.hold.bind(table);
      table.hold = (question) => {
        asked.push(question);
        return hold(question);
      };
    }
  });
  afterEach(() => Promise.all(nodes.map(({ table }) => table.stop())));

  it('follow each other without a gap at any limit, and the last one has no cursor', async () => {
    for (const limit of [1, 2, 4, 5, 7, 19, 20, 21]) {
      const pages: string[][] = [];
      const { order } = parseQuery(ofShop(3, limit));
      for (let after: string | undefined; pages.length === 0 || after !== undefined; ) {
        const result = await page(nodes[pages.length % 3]!, { ...ofShop(3, limit), after });
        pages.push(result.entries.map(([key]) => `${key}`));
        after = result.after && order.format(result.after);
      }
      expect([pages.flat(), pages.length]).to.deep.equal([expected(3), Math.ceil(20 / limit)]);
    }
    expect(asked.some((each) => each.kind === 'pages' && each.pages[0]?.until !== undefined)).to.equal(true);
  });

  it('share a request to each holder', async () => {
    const shops = [0, 1, 2, 3];
    const results = await Promise.all(shops.map((shop) => page(nodes[0]!, ofShop(shop, 5))));
    expect(results.map(({ entries }) => entries.map(([key]) => `${key}`))).to.deep.equal(
      shops.map((shop) => expected(shop).slice(0, 5)),
    );
    expect(asked.some((each) => each.kind === 'pages' && each.pages.length > 1)).to.equal(true);
  });

  it('are asked for one by one if a holder cannot answer them quickly', async () => {
    const { table } = nodes[1]!;
    const queryHere = table.queryHere.bind(table);
    table.queryHereAtOnce = () => undefined;
    table.queryHere = () => {
      table.queryHere = queryHere;
      return Promise.reject(new BitacoraError('query_too_slow', ''));
    };
    const { entries } = await page(nodes[0]!, ofShop(1, 20));
    expect(entries.map(([key]) => `${key}`)).to.deep.equal(expected(1));
  });
});
