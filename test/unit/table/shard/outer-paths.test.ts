import { expect } from 'chai';
import { parseQuery } from '../../../../src/query/query.ts';
import { View } from '../../../../src/table/view.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';

describe('the path of a key, with SHARD', () => {
  it('filters and sorts the rows of all nodes', async () => {
    const { nodes } = await shardNodes(2, { replicas: 1, partitioner: 'murmur2' });
    const { table } = nodes[0]!;
    try {
      for (const key of 'abcdefgh') {
        await table.writes.write({ key: Buffer.from(key), value: Buffer.from('{}') }, 'applied');
      }
      const query = parseQuery({ where: '{"$record.key":{"$ne":"g"}}', sort: ['-$record.key'], limit: 5 });
      const { entries } = await table.query(View.all.ask(query), { level: 'local' });
      expect(entries.map(([key]) => key).join('')).to.equal('hfedc');
    } finally {
      await Promise.all(nodes.map((node) => node.table.stop()));
    }
  });
});
