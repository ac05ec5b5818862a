import { serialize } from 'node:v8';
import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { linearizable } from '../../../src/table/consistency.ts';
import { CopyRig } from '../../support/rigs/copy-rig.ts';

const repeated = (count: number, value: string): string[] => Array<string>(count).fill(value);

describe('a copy that is large enough for vectors', () => {
  let rig: CopyRig;
  let vectorRows = 0;

  beforeEach(async () => {
    rig = await CopyRig.start();
    vectorRows = 0;
    rig.onReply = ({ pulled }) => {
      vectorRows += pulled?.vectors?.count ?? 0;
    };
  });
  afterEach(() => rig.stop());

  it('keeps a field whose first rows are deleted while memory is too short to save them', async () => {
    const topic = await rig.add([...repeated(350, '[1]'), ...repeated(150, '{"late":1}')], { isSlow: true });
    Object.assign(topic.table.working.account, { bytesMax: 1 });
    rig.onReply = async ({ pulled }) => {
      if (pulled?.serial === 1) topic.write('k200', null);
      if (pulled?.rows.ids.includes(270)) for (let i = 350; i < 460; i += 1) topic.write(`k${i}`, null);
      await topic.table.reads.reach(linearizable);
    };
    const { tables, connection, close } = await rig.copies.open(['t'], rig.ask, { columns: new Set(['late']) });
    const { columns, storedNames, relation } = tables[0]!;
    const counted = await connection.runAndReadAll(`select count(columns(*)) from ${relation}`).finally(close);
    expect([columns[0]!.name, counted.getRowObjects()[0]![storedNames[0]!]]).to.deep.equal(['late', 40n]);
  });

  it('gets no huge batch if wide rows follow many narrow ones', async () => {
    const names = Array.from({ length: 300 }, (_, i) => `f${i}`);
    const wide = `{${names.map((name) => `"${name}":1`)}}`;
    await rig.add([...repeated(7_000, '{"a":1}'), wide, '{"a":1}']);
    let bytesMax = 0;
    rig.onReply = (reply) => {
      bytesMax = Math.max(bytesMax, serialize(reply).length);
    };
    const { tables, connection, close } = await rig.copies.open(['t'], rig.ask, { columns: new Set(['a', ...names]) });
    const { storedNames, relation } = tables[0]!;
    const sql = `select count(${storedNames[0]}), count(${storedNames[300]}) from ${relation}`;
    expect((await connection.runAndReadAll(sql).finally(close)).getRows()).to.deep.equal([[7_001n, 1n]]);
    expect(bytesMax).to.be.below(4_000_000);
  });

  it('rounds no later fraction in a decimal that has no room for a scale', async () => {
    const topic = await rig.add([`{"a":${'9'.repeat(38)}}`], { types: { a: 'decimal' } });
    await rig.see();
    for (const [i, a] of [1.5, -0.5, -2.7].entries()) topic.write(`k${i + 1}`, JSON.stringify({ a }));
    expect((await rig.see()).rows.slice(1).map(({ a }) => a)).to.deep.equal(['1.5', '-0.5', '-2.7']);
  });

  it('gives up a long number among the usual ones of a decimal', async () => {
    const rows = [...repeated(600, '{"a":1.49}'), '{"a":1e37}', '{"a":1.49}'];
    await rig.add(rows, { types: { a: 'decimal' } });
    expect((await rig.see()).types.a).to.equal('numeric(3,2)');
  });

  it('takes nothing from the outdated spelling of a key', async () => {
    const topic = await rig.add([], { key: 'json' });
    for (let i = 0; i < 600; i += 1) topic.write(`{"id":${i}}`, i === 500 ? '{"a":1.50,"old":1}' : '{"a":1}');
    topic.write('{"id": 500}', '{"a":1}');
    const { types, rows } = await rig.see();
    expect([types.a, types.old, rows.length]).to.deep.equal(['integer', undefined, 600]);
    expect(vectorRows).to.be.above(0);
  });

  it('takes nothing from the rows and fields that a view hides', async () => {
    const topic = await rig.add([...repeated(600, '{"a":1,"team":"x"}'), '{"a":1.50,"team":"y"}']);
    const view = new NamedView({ name: 'v', where: '{"team":"x"}', fields: ['a'], relations: [] });
    topic.table.views = new Map([['v', view]]);
    rig.topics.set('v', topic);
    const { types, rows } = await rig.see(undefined, 'v');
    expect([types.a, types.team, rows.length]).to.deep.equal(['integer', undefined, 600]);
  });

  it('leaves out a row that is not UTF-8, and tells of it', async () => {
    await rig.add([...repeated(600, '{"a":"x"}'), Buffer.from('{"a":"\xff"}', 'latin1')]);
    const { rows, notices } = await rig.see();
    expect([rows.length, notices.length]).to.deep.equal([600, 1]);
    expect(vectorRows).to.be.above(0);
  });
});
