import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { Table } from '../../../../src/table/table.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';

describe('a sum through an array with SHARD', () => {
  let tables: Table[];

  beforeEach(async () => {
    const { nodes, topic } = await shardNodes(2, { partitions: 2, replicas: 1, partitioner: 'murmur2' });
    tables = nodes.map(({ table }) => table);
    const value = Buffer.from('{"items":[{"n":1},{"n":2}],"bare":[1,2],"to":{"n":1}}');
    for (let id = 0; id < 10; id += 1) {
      const key = Buffer.from(`k${id}`);
      topic.appendForeign(partitioners.murmur2(key, 2), key, value, 1);
    }
  });
  afterEach(() => Promise.all(tables.map((table) => table.stop())));

  const groupOf = (field: string) => JSON.stringify({ values: { s: { $sum: field } } });
  const sumOf = (field: string) =>
    new TableApi(tables[0]!).queries
      .page(parseQuery({ group: groupOf(field) }), { level: 'linearizable' }, { lengthMax: 1e6, showsKeys: false })
      .then(({ groups }) => String(groups), String);

  it('has the items of all nodes', async () => {
    const sums = await Promise.all(['items.n', 'to.n', 'bare'].map(sumOf));
    expect(sums).to.deep.equal(['{"s":30}', '{"s":10}', '{"s":0}']);
  });
});
