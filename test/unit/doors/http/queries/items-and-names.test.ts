import { expect } from 'chai';
import { type FormatName, tableFormat } from '../../../../../src/formats/formats.ts';
import { Filter } from '../../../../../src/query/filter.ts';
import { implies, termsOf } from '../../../../../src/query/implication.ts';
import { NamedView } from '../../../../../src/query/named-view.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import type { TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver, type SchemaNodeOptions } from '../../../../support/nodes/schema-node.ts';
import { until } from '../../../../support/until.ts';

describe('items of arrays and repeated names', () => {
  let node: TestNode | undefined;
  afterEach(async () => {
    await node?.stop();
    node = undefined;
  });

  const start = async (values: string[], format: FormatName, options: SchemaNodeOptions = {}) => {
    node = await nodeOver(
      values.map((value, i) => [`k${i}`, value]),
      format,
      options,
    );
    await until(() => node!.table.indexes!.status.every(({ state }) => state === 'ready'));
  };
  const query = async (body: object) => (await ask(node!, 'POST', '/rpc/query', { body: JSON.stringify(body) })).json();
  const count = async (where: object) => (await query({ where, count: true })).count;

  it('$elemMatch needs one item for all conditions, and uses an index of their field', async () => {
    const rows = ['{"t":[{"k":"env","v":1}]}', '{"t":[{"k":"env","v":2},{"v":1}]}', '{"t":{"k":"env","v":1}}'];
    await start([...rows, ...Array(50).fill('{}')], 'json', { indexes: [['t.k']] });
    expect(await query({ where: { t: { $elemMatch: { k: 'env', v: 1 } } }, count: true })).to.include({
      count: 1,
      index: 't.k',
    });
  });

  it('$elemMatch opens one level of arrays', async () => {
    await start(['{"a":[[1]]}'], 'json');
    expect(await count({ a: { $elemMatch: { $in: [1, null] } } })).to.equal(0);
    expect(await count({ 'a.0': { $elemMatch: { $eq: 1 } } })).to.equal(1);
    expect(await count({ a: { $elemMatch: { $elemMatch: { $eq: 1 } } } })).to.equal(1);
  });

  it('$elemMatch applies the types of fields, in rows and in columns', async () => {
    const types = { 'a.at': 'time', 'a.n': 'number' } as const;
    const format = tableFormat({ topic: 'test', key: 'string', value: 'json', registry: undefined, types });
    await start(Array(1_500).fill('{"a":[{"at":"2026-03-01T00:30:00+01:00","n":"10.50"},{"n":"1"}]}'), 'json', {
      format,
    });
    for (const at of [{ $lt: '2026-03-01T00:00:00Z' }, { $prefix: '2026-03-01' }, { $lt: { $now: '+100y' } }]) {
      expect(await count({ a: { $elemMatch: { at, n: { $gt: 9, $contains: '.50' } } } })).to.equal(1_500);
      expect(await count({ a: { $elemMatch: { at, n: 1 } } })).to.equal(0);
    }
  });

  it('conditions on any items do not imply $elemMatch', () => {
    const one = termsOf(Filter.parse('{"t":{"$elemMatch":{"k":1,"v":2}}}'));
    expect(implies(termsOf(Filter.parse('{"t.k":1,"t.v":2}')), one)).to.equal(false);
    expect(implies(one, one)).to.equal(true);
  });

  it('$elemMatch cannot guard a write to its array', () => {
    const view = { name: 'v', where: '{"t":{"$elemMatch":{"k":1}}}', fields: ['t'], relations: [] };
    expect(() => new NamedView({ ...view, update: { fields: ['t'] } })).to.throw('cannot guard "update"');
  });

  it('json-last makes the last name count in indexes, groups and fields', async () => {
    await start(['{"n":"a","c":[{"x":1,"x":2}],"\\u006e":"b"}'], 'json-last', { indexes: [['n']] });
    expect([await count({ n: 'a' }), await count({ n: 'b', 'c.x': 2 })]).to.deep.equal([0, 1]);
    expect((await query({ group: { by: ['n'] } })).groups).to.deep.equal([{ n: 'b' }]);
    expect(await query({ fields: ['n'] })).to.nested.include({ 'entries[0].value.n': 'b' });
  });
});
