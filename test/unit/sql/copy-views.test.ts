import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { type CopiedTopic, CopyRig } from '../../support/rigs/copy-rig.ts';
import { wrapped } from '../../support/samples/connect-records.ts';

describe("SQL's copy of a view", () => {
  let rig: CopyRig;

  beforeEach(async () => {
    rig = await CopyRig.start();
  });
  afterEach(() => rig.stop());

  function define(topic: CopiedTopic, where: string, fields: string[]): void {
    topic.table.views = new Map([['v', new NamedView({ name: 'v', where, fields, relations: [] })]]);
    rig.topics.set('v', topic);
  }
  const columns = async (): Promise<string[]> =>
    Object.keys((await rig.see(undefined, 'v')).types).filter((name) => !name.startsWith('_'));
  const ids = async (key?: string) => (await rig.see(key, 'v')).rows.map(({ id }) => id);

  it('has only the rows and columns of the view, and follows their changes', async () => {
    const topic = await rig.add(['{"pay":5,"id":1,"team":"a"}', '{"id":"text","team":"b"}', '{"team":"a",}']);
    define(topic, '{"team":"a"}', ['name', 'id']);
    const { types, notices } = await rig.see(undefined, 'v');
    expect([types.id, notices]).to.deep.equal(['integer', []]);
    expect([await columns(), await ids(), await ids('k1')]).to.deep.equal([['name', 'id'], ['1'], []]);
    topic.write('k0', '{"id":1,"team":"b"}');
    topic.write('k1', '{"id":2,"team":"a"}');
    expect(await ids()).to.deep.equal(['2']);
    define(topic, '{}', ['team']);
    expect(await columns()).to.deep.equal(['team']);
  });

  it('takes only the shown fields from a schema', async () => {
    const fields = ['id', 'pay'].map((field) => ({ field, type: 'int32' }));
    const topic = await rig.add([wrapped(fields, '{"id":1,"pay":5}')], { value: 'connect' });
    define(topic, '{"pay":5}', ['id']);
    expect([await columns(), (await rig.see(undefined, 'v')).types.id]).to.deep.equal([['id'], 'integer']);
  });

  it('is refused if the view has claims', async () => {
    define(await rig.add(), '{"team":{"$claim":"team"}}', ['id']);
    expect(await ids().catch(String)).to.include('depends on the claims');
  });
});
