import { expect } from 'chai';
import { filterOf } from '../../../../../src/cli/data/where.ts';
import type { Hint } from '../../../../../src/query/hints/field-check.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { runCli } from '../../../../support/nodes/cli-process.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { nodeOver } from '../../../../support/nodes/schema-node.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

describe('the hints of a query without a match', () => {
  let node: TestNode;
  afterEach(() => node.stop());

  const put = (key: string, value: unknown, expiresAtMs?: number) =>
    putIn(node.table, Buffer.from(key), Buffer.from(JSON.stringify(value)), { wait: 'applied', expiresAtMs });
  const start = async (values: Record<string, unknown>, options: NodeOptions = {}) => {
    node = await startReadyNode({ valueBytesMax: 1_000_000, ...options });
    await Promise.all(Object.entries(values).map(([key, value]) => put(key, value)));
    await until(() => node.table.indexes!.status.every(({ state }) => state === 'ready'));
  };
  const hints = async (condition: string, parameters = '', headers = {}): Promise<Hint[]> => {
    const where = encodeURIComponent(filterOf([condition]));
    const answer = await ask(node, 'GET', `/rpc/query?where=${where}${parameters}`, { headers });
    expect(answer.status, answer.text).to.equal(200);
    return (answer.json().hints as Hint[] | undefined) ?? [];
  };
  const said = async (...parts: Parameters<typeof hints>): Promise<string> =>
    (await hints(...parts)).map(({ message }) => message).join('\n');

  const common = { region: 'Europe', area: 5, gate: null, plane: { seats: 9 }, tags: ['a'] };
  const flights = { a: { ...common, dep_delay: 4, year: '2013' }, b: { ...common, year: '2014', rare: true } };

  it('name a field of groups that no value has', async () => {
    await start(flights);
    const grouped = (group: object) => said('area=5', `&group=${encodeURIComponent(JSON.stringify(group))}`);
    expect(await grouped({ by: ['reigon'] })).to.include('Did you mean "region"?');
    expect(await grouped({ values: { s: { $sum: 'depdelay' } } })).to.include('Did you mean "dep_delay"?');
    expect(await grouped({ by: ['gate', 'rare'], values: { s: { $max: 'dep_delay' } } })).to.equal('');
  });

  for (const indexes of [[], [['year'], ['depdelay'], ['region']]]) {
    it(`name what is wrong, with ${indexes.length} indexes`, async () => {
      await start(flights, { indexes });
      const message = 'No value has the field "depdelay". Did you mean "dep_delay"?';
      const unknown = { code: 'field_unknown', field: 'depdelay', message, suggestions: ['dep_delay'] };
      expect(await hints('depdelay>1')).to.deep.equal([unknown]);
      expect(await hints('depdelay!=null', '&count=true')).to.deep.equal([unknown]);
      for (const [condition, text] of Object.entries({
        'Region=Europe': 'Did you mean "region"?',
        'reigon=Europe': 'Did you mean "region"?',
        'seats=9': 'Did you mean "plane.seats"?',
        'plane.seets=9': 'Did you mean "plane.seats"?',
        'year>2000': '"year" holds text, and you compared it with a number. Write "2000"',
        'area="5"': '"area" holds numbers, and you compared it with text. Leave the quotes out.',
        'area^=5': '$prefix and $contains find only text.',
        'tags>1': '"tags" holds text, and',
        'gate=A': '"gate" holds only null',
        'plane=9': 'Name a field inside',
        'region=Europe area>100000': '"Europe area>100000" was read as one value of "region".',
        'area>1,region=Europe': '"1,region=Europe" was read as one value of "area".',
        '{"$or":[{"area":6},{"rare":"true"}]}': '"rare" holds true or false',
      })) {
        expect(await said(condition), condition).to.include(text);
      }
      expect(await said('weight>1')).to.equal('No value has the field "weight".');
    });
  }

  it('know the types of a schema, and look into JSON columns', async () => {
    const fields = [
      { field: 'at', type: 'int64', name: 'io.debezium.time.MicroTimestamp' },
      { field: 'opens', type: 'int64', name: 'io.debezium.time.MicroTime' },
      { field: 'attrs', type: 'string', name: 'io.debezium.data.Json' },
      { field: 'id', type: 'int64' },
    ];
    const payload = { at: 1e15, opens: 1e9, attrs: '{"color":"red"}', id: 1 };
    node = await nodeOver([['k', JSON.stringify({ schema: { type: 'struct', fields }, payload })]], 'connect');
    const message =
      '"at" holds times, and "1/3/2026" is no such time. Write one like "2026-03-01T10:00:00Z" or "2026-03-01".';
    expect(await hints('at>1/3/2026')).to.deep.equal([{ code: 'time_invalid', field: 'at', message }]);
    expect(await said('at>1000')).to.include('1000 is no such time');
    expect(await said('opens>2026-03-01')).to.include('Write one like "10:00:00"');
    expect(await said('attrs.colour=red')).to.include('Did you mean "attrs.color"?');
    expect(await said('attrs.color>1')).to.include('holds text');
    for (const sound of ['at>2026-03-01', 'opens>23:00', 'id="2"']) expect(await said(sound), sound).to.equal('');
  });

  it('are absent if something matches, or the filter is sound', async () => {
    await start({ ...flights, c: { year: 1999 } });
    for (const condition of [
      'area>5',
      'year=1',
      'year>2000',
      'rare=false',
      'region=x?a=1&b=2',
      'area=[]',
      '{"area":6,"rare":null,"dep_delay":{"$ne":1},"year":{"$not":{"$gt":true}}}',
      '{"$or":[{"area":5},{"rare":1}]}',
      'region=0123456789abcdef',
      '{"$search":"Europe","area":6}',
      ...['Asia', 'http://example.com', 'order:42', '2026-03-01', '{}', 'a=', '77'].map(($search) =>
        JSON.stringify({ $search }),
      ),
    ]) {
      expect(await said(condition), condition).to.equal('');
      expect(await said(condition, '&count=true'), condition).to.equal('');
    }
  });

  it('name a field that no value has, also if something matches', async () => {
    await start(flights);
    for (const [condition, parameters] of [
      ['none=null'],
      ['none!=1'],
      ['{"$or":[{"area":5},{"none":1}]}'],
      ['area=5', '&sort=none'],
      ['area=5', '&fields=none'],
    ]) {
      expect(await said(condition!, parameters), condition).to.equal('No value has the field "none".');
    }
  });

  it('claim no more than what was examined', async () => {
    await start({ a: { n: 1 }, b: { n: 2 }, large: { m: 1, text: 'x'.repeat(300_000) } });
    await put('expired', { m: 1 }, node.clock.nowMs() + 5);
    node.clock.wallMs += 10;
    expect(await said('m=2')).to.equal('"m" is no field in the 2 values examined.');
    expect(await said('m=2', '&prefix=a')).to.equal('"m" is no field in the one value examined.');
    expect(await said('m=2', '&prefix=none')).to.equal('');
    await Promise.all(Array.from({ length: 1_100 }, (_, i) => put(`k${i}`, { n: i })));
    expect(await said('n=x')).to.include('"n" holds numbers in the 1,000 values examined');
    await Promise.all(Array.from({ length: 12 }, (_, i) => put(`w${i}`, { text: 'x'.repeat(250_000) })));
    expect(await said('m=2', '&prefix=w')).to.include('the 9 values examined');
  });

  it('tell a token nothing of other rows', async () => {
    const file = new AccessFile({ admin: ['admin'], eu: ['read:test/eu:'] });
    try {
      await start({ 'eu:1': { n: 1 }, 'us:1': { salary: 1, n: 'x' } }, { accessFile: file.path, indexes: [['n']] });
      expect(await said('salry>1', '', basic('admin'))).to.include('Did you mean "salary"?');
      expect(await said('salry>1', '', basic('eu'))).to.equal('No value has the field "salry".');
      expect(await said('salary>1', '', basic('eu'))).to.equal('No value has the field "salary".');
      expect(await said('{"$search":"salary:1"}', '', basic('admin'))).to.include('Use the filter');
      expect(await said('{"$search":"salary:1"}', '', basic('eu'))).to.equal('');
      expect(await said('n=y', '', basic('eu'))).to.include('"n" holds numbers, and');
    } finally {
      file.remove();
    }
  });

  it('are printed by the command, beside its output', async () => {
    await start({ ...flights, c: { 'a\u009bb': 1 } });
    const query = async (...words: string[]) => {
      const argv = ['query', '--node', `http://127.0.0.1:${node.port}`, ...words];
      const { code, stdout, stderr } = await runCli({ brokerList: '' }, argv);
      return [code, stdout.toString(), stderr];
    };
    expect(await query('--where', 'weight>1')).to.deep.equal([
      0,
      '',
      'No entry matches.\nNo value has the field "weight".\nExamined 3 rows without an index.\n',
    ]);
    const [, count, note] = await query('--where', 'region=Europe area>1', '--count');
    expect(count).to.equal('0\n');
    expect(note).to.include('Write --where before each condition.');
    const [, pasted] = /Use --where '(.*)' in place of the search/.exec(
      String((await query('--search', 'year:2013'))[2]),
    )!;
    expect((await query('--where', pasted!, '--count'))[1]).to.equal('1\n');
    expect((await query('--where', 'ab=1', '--json'))[2])
      .to.include('Did you mean')
      .and.not.include('\u009b');
  });
});
