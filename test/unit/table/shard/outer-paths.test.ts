import { expect } from 'chai';
import { parseQuery } from '../../../../src/query/query.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { View } from '../../../../src/table/view.ts';
import { shardNodes } from '../../../support/rigs/shard-rig.ts';

describe('the path of a key, with SHARD and a node of an earlier release', () => {
  /** Returns the count or the error's code, first among new nodes, and then beside one that knows no such paths. */
  async function countsOf(
    rowOf: (key: string) => unknown,
    comparesTypes = false,
    texts: Parameters<typeof parseQuery>[0] = {},
  ) {
    const { nodes } = await shardNodes(2, { replicas: 1 });
    const [own, other] = nodes.map(({ table }) => table);
    const query = View.all.ask(parseQuery({ where: '{"$record.key":{"$ne":"old"}}', count: true, ...texts }));
    const count = () =>
      own!.query(query, { level: 'local' }).then(
        (result) => result.count ?? result.entries.length,
        (error: BitacoraError) => error.code,
      );
    try {
      for (const key of 'abcdefgh') {
        await own!.writes.write({ key: Buffer.from(key), value: Buffer.from(JSON.stringify(rowOf(key))) }, 'applied');
      }
      const amongNew = await count();
      const hold = other!.hold.bind(other);
      other!.hold = async (question) => {
        if (question.kind !== 'query') return hold(question);
        const { query: asked } = question;
        if (asked.where.includes('$isKey')) throw new BitacoraError('parameter_invalid', 'No operator "$isKey".');
        if (comparesTypes && asked.types) throw new BitacoraError('topic_unusable', `Another has ${asked.types}.`);
        const where = asked.where.replace('.key":{"$exists":true', '.key":{"$isKey":false');
        const answer = await hold({ ...question, query: { ...asked, where } });
        return { ...answer, matches: answer.matches && { ...answer.matches, types: undefined } };
      };
      return [amongNew, await count()];
    } finally {
      await Promise.all(nodes.map(({ table }) => table.stop()));
    }
  }

  it('is refused, because that node would find nothing', async () => {
    expect(await countsOf(() => ({ n: 1 }))).to.deep.equal([8, 'partition_unavailable']);
  });

  it('goes on working for rows that have such a field', async () => {
    expect(await countsOf(() => ({ $record: { key: 'k' } }))).to.deep.equal([8, 8]);
  });

  it('reads only values at all nodes if some rows have such a field', async () => {
    const rowOf = (key: string) => (key === 'a' ? { $record: { key: 'old', value: 1 } } : 1);
    expect(await countsOf(rowOf, true, { where: '{"$record.key":{"$exists":true}}' })).to.deep.equal([8, 1]);
    expect(await countsOf(rowOf, true, { where: '{"$record.value":1}' })).to.deep.equal([8, 1]);
    expect(await countsOf(rowOf, true, { where: '{"$record.key":null}', count: false })).to.deep.equal([0, 7]);
  });

  it('is refused in a sort only if a match lacks such a field', async () => {
    const rowOf = (key: string) => (key === 'a' ? { $record: { key: 'old' }, n: 1 } : {});
    const sorted = (where: string) => countsOf(rowOf, true, { where, sort: ['$record.key'], count: false });
    expect(await sorted('{}')).to.deep.equal([8, 'topic_unusable']);
    expect(await sorted('{"n":1}')).to.deep.equal([1, 1]);
  });

  it('goes on working if only one row has such a field, at whichever node', async () => {
    for (const only of 'abcd') {
      expect(await countsOf((key) => (key === only ? { '$record.key': 'old' } : {}), true)).to.deep.equal([7, 7]);
    }
  });
});
