import { expect } from 'chai';
import { partitioners } from '../../../../src/kafka/partitioner.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import type { Table } from '../../../../src/table/table.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';

describe('a sum through an array with SHARD', () => {
  let tables: Table[];
  let hold: Table['hold'];

  beforeEach(async () => {
    const { nodes, topic } = await shardNodes(2, { partitions: 2, replicas: 1, partitioner: 'murmur2' });
    tables = nodes.map(({ table }) => table);
    hold = tables[1]!.hold.bind(tables[1]);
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

  it('is refused if an older node has skipped its items', async () => {
    expect(await sumOf('items.n')).to.equal('{"s":30}');
    tables[1]!.hold = async (question) => {
      if (question.kind !== 'query') return hold(question);
      // An older node treats items as it treats bare numbers.
      const group = question.query.group!.replace('items.n', 'bare');
      const answer = await hold({ ...question, query: { ...question.query, group } });
      return { ...answer, matches: { ...answer.matches!, addsItems: undefined } };
    };
    expect(await sumOf('items.n')).to.include('upgrade all nodes');
    expect([await sumOf('to.n'), await sumOf('bare')]).to.deep.equal(['{"s":10}', '{"s":0}']);
  });

  it('is refused if an older node asks, which would skip its own items', async () => {
    tables[1]!.hold = (question) =>
      hold(question.kind === 'query' ? { ...question, query: { ...question.query, addsItems: undefined } } : question);
    expect(await sumOf('items.n')).to.include('upgrade all nodes');
    expect(await sumOf('to.n')).to.equal('{"s":10}');
  });
});
