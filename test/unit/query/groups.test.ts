import { expect } from 'chai';
import { documentOf } from '../../../src/formats/json/bytes.ts';
import { comparableTimeJson, parseTime } from '../../../src/formats/times/time.ts';
import { Filter } from '../../../src/query/filter.ts';
import { Grouping } from '../../../src/query/groups/grouping.ts';
import { QueryGroups } from '../../../src/query/groups/groups.ts';
import { parseQuery } from '../../../src/query/query.ts';

/** Half of the rows come as another node's groups. */
function grouped(group: object, rows: readonly string[], isTyped = false): string[] {
  const [here, there] = [0, 1].map(() => new QueryGroups(new Grouping(JSON.stringify(group)))) as [
    QueryGroups,
    QueryGroups,
  ];
  for (const [i, row] of rows.entries()) (i % 2 === 0 ? here : there).add(documentOf(row, isTyped));
  for (const each of there.counts.keys()) here.merge(there.stateOf(each));
  return [...here.counts.keys()].map((each) => here.jsonOf(each)).sort();
}

const rowsOf = (values: readonly string[]) => values.map((value) => `{"a":${value}}`);
const total = (operator: string, ...values: string[]) =>
  grouped({ values: { x: { [operator]: 'a' } } }, rowsOf(values))[0]!.slice('{"x":'.length, -1);
const counted = { by: ['a'], values: { n: { $count: {} } } };

describe('groups', () => {
  it('add decimals and large integers exactly', () => {
    expect(total('$sum', '0.1', '0.2', '"7"', '[1]', 'null')).to.equal('0.3');
    expect(total('$sum', ...Array(40).fill('999999999999999'))).to.equal('39999999999999960');
    expect(total('$sum', '9007199254740993', '1e-20', '-1', '0.5')).to.equal('9007199254740992.50000000000000000001');
    expect(total('$sum', '1e300', '1', '-1e300')).to.equal('1');
    expect([total('$sum'), total('$avg'), total('$min', 'null')]).to.deep.equal(['0', 'null', 'null']);
    expect([total('$sum', '1e99999', '1'), total('$avg', '1e99999', '-1e99999')]).to.deep.equal([
      '"Infinity"',
      '"NaN"',
    ]);
    expect([total('$avg', '1', '1', '2', '"x"'), total('$avg', '0')]).to.deep.equal([String(4 / 3), '0']);
  });

  describe('with a path through an array', () => {
    const values = { sum: { $sum: 'a.n' }, mean: { $avg: 'a.n' } };
    const rows = rowsOf(['[{"n":0.1},{"n":0.1},{"n":"7"},{},5]', '[{"n":0.4},{"n":[1]}]', '{"n":1}', '[]']);

    it('add the number of each item', () => {
      expect(grouped({ values }, rows)).to.deep.equal(['{"sum":1.6,"mean":0.4}']);
      const nested = rowsOf(['[{"b":[{"n":9007199254740993},{"n":1}]},{"b":{"n":1}}]']);
      expect(grouped({ values: { x: { $sum: 'a.b.n' } } }, nested)).to.deep.equal(['{"x":9007199254740995}']);
    });

    it('take back all items of a row', () => {
      const groups = new QueryGroups(new Grouping(JSON.stringify({ values })), true);
      const leaving = documentOf('{"a":[{"n":2.5},{"n":3}]}');
      for (const row of [...rows.map((each) => documentOf(each)), leaving]) groups.add(row);
      expect(groups.remove(leaving)).to.deep.equal([0]);
      expect(groups.jsonOf(0)).to.equal('{"sum":1.6,"mean":0.4}');
    });

    it("do not add an item's number to the group of another item", () => {
      expect(grouped({ by: ['a.id'], values }, rowsOf(['[{"id":1,"n":2},{"id":2,"n":3}]']))).to.deep.equal([
        '{"a.id":1,"sum":0,"mean":null}',
        '{"a.id":2,"sum":0,"mean":null}',
      ]);
    });
  });

  it('compare whole values of all kinds', () => {
    expect(total('$min', 'null', '"a"', '9007199254740993', '9007199254740994')).to.equal('9007199254740993');
    expect(total('$max', '[1, {"é\\u0000":2.50}]', '"z"', '{"b":1}')).to.equal('[1,{"é\\u0000":2.5}]');
  });

  it('count a row once for each different item, however it is spelled', () => {
    expect(grouped(counted, [...rowsOf(['[1,1.0,"1"]', '10e-1', '"\\u0031"', '[]', 'null']), '{}'])).to.deep.equal([
      '{"a":"1","n":2}',
      '{"a":1,"n":2}',
      '{"a":null,"n":2}',
    ]);
  });

  it('show times as texts that a filter takes', () => {
    const shown = [
      '2026-03-01',
      '2026-03-01T10:00:00.000Z',
      '2026-03-01T10:00:00.000001',
      '10:00:00.123456789',
      '-838:59:59.000',
    ];
    for (const text of [...shown, 'infinity', '-infinity', '+010000-01-01', '-000043-03-15T01:00:00.000Z']) {
      const row = `{"a":${comparableTimeJson(parseTime(text)!, 'queried')}}`;
      expect(grouped({ by: ['a'] }, [row], true)).to.deep.equal([`{"a":"${text}"}`]);
      expect(Filter.parse(`{"a":"${text}"}`).matches(documentOf(row, true)), text).to.equal(true);
    }
  });

  it('refuse what is beyond their limits', () => {
    const items = (count: number) => JSON.stringify([...Array(count).keys()]);
    expect(grouped({ by: ['a', 'b'] }, [`{"a":${items(100)},"b":${items(100)}}`])).to.have.length(10_000);
    expect(() => grouped({ by: ['a', 'b'] }, [`{"a":${items(101)},"b":${items(100)}}`])).to.throw('up to 10000 groups');
    const long = (start: number, length: number) => `"${`${start}`.padEnd(length)}"`;
    expect(() => grouped(counted, rowsOf([long(0, 70_000)]))).to.throw('A value of "a" has more than 65536 bytes');
    expect(() => total('$max', long(1, 70_000), '"0"')).to.throw('A value of "x"');
    expect(total('$min', long(1, 70_000), '"0"')).to.equal('"0"');
    expect(() => grouped(counted, rowsOf(Array.from({ length: 300 }, (_, i) => long(i, 60_000))))).to.throw(
      'values of all groups',
    );
  });

  it('count a long value once for each group that has it', () => {
    const row = JSON.stringify({ a: 'x'.repeat(60_000), b: [...Array(300).keys()] });
    expect(() => grouped({ by: ['a', 'b'] }, [row])).to.throw('values of all groups');
  });

  it('are refused if they are not understood', () => {
    const faults = {
      '{}': 'needs a field',
      '{"by":"a"}': 'must be an array',
      '{"_id":"$a"}': 'no member "_id"',
      '{"by":["a"],"values":{"a":{"$count":{}}}}': 'twice',
      '{"values":{"n":{"$sum":1}}}': 'to count rows',
      '{"values":{"n":{"$push":"a"}}}': 'one of $count',
    };
    for (const [group, message] of Object.entries(faults)) expect(() => parseQuery({ group }), group).to.throw(message);
    const group = JSON.stringify(counted);
    expect(() => parseQuery({ group, sort: ['b'] })).to.throw('cannot be sorted by "b"');
    expect(() => parseQuery({ group, fields: ['a'] })).to.throw('leave "fields" out');
    expect(() => parseQuery({ group, count: true })).to.throw('leave "group" out');
  });
});

describe('$contains', () => {
  const finds = (text: unknown, sought: string) =>
    Filter.parse(JSON.stringify({ a: { $contains: sought } })).matches(documentOf(JSON.stringify({ a: text })));

  it('ignores letter case and accents', () => {
    const pairs = [
      'The Dark Knight|dark KN',
      'Amélie|AMELIE',
      'Ame\u0301lie|mél',
      'Straße|STRASSE',
      'ΟΔΌΣ|οδος',
      'İzmir|izm',
    ];
    for (const pair of [...pairs, 'Łódź|lodz', 'Øresund|ore', 'ﬁn|fi', "Ocean’s|n's", 'a"b|"', 'a|']) {
      expect(finds(...(pair.split('|') as [string, string])), pair).to.equal(true);
    }
  });

  it('finds only text, as it is written', () => {
    expect([
      finds(12, '1'),
      finds({ b: 'x' }, 'x'),
      finds('ab', 'a.'),
      finds('कि', 'का'),
      finds('a\nb', 'n'),
    ]).to.not.include(true);
    expect(finds([1, 'x'], 'X')).to.equal(true);
    expect(() => finds('', 'x'.repeat(251))).to.throw('up to 250 characters');
    expect(() => Filter.parse('{"a":{"$contains":1}}')).to.throw('$contains takes text');
  });
});
