import { expect } from 'chai';
import { columnsMax, groupTable, type RowTableOptions, rowTable } from '../../../../src/cli/print/row-table.ts';

const tableOf = (values: Readonly<Record<string, string>>, options: Partial<RowTableOptions> = {}) =>
  rowTable(
    Object.entries(values).map(([key, value]) => `{"key":${JSON.stringify(key)},"value":${value},"offset":1}`),
    { fields: [], isTerminal: false, ...options },
  );

describe('a table of entries', () => {
  it('has a column for each field, with all digits of numbers', () => {
    const values = {
      a: '{"name":"Ana", "id":9007199254740993, "tags":[1, "x"]}',
      b: '{"id":1.50,"name":"","__proto__":null}',
      c: '"text"',
    };
    expect(tableOf(values).lines).to.deep.equal([
      'KEY  name                id  tags     __proto__  VALUE',
      'a    Ana   9007199254740993  [1,"x"]  -          -',
      'b    ""                1.50  -        null       -',
      'c    -                    -  -        -          text',
    ]);
  });

  it('has the columns that were asked for, in their order', () => {
    const values = { a: '{"maker":{"name":"Orbea"},"parts":[{"id":1},{},{"id":2}]}' };
    expect(tableOf(values, { fields: ['parts.id', 'none', 'maker.name'] }).lines).to.deep.equal([
      'KEY  parts.id  none  maker.name',
      'a    [1,2]     -     Orbea',
    ]);
  });

  it('finds a field with a dot in its name', () => {
    const { lines } = tableOf({ a: '{"Sepal.Length":5.1}' }, { fields: ['Sepal.Length'] });
    expect(lines[1]).to.equal('a             5.1');
  });

  it('finds a field whose path is split into names in any way', () => {
    const { lines } = tableOf({ a: '{"log":[],"log.origin":{"file.line":7}}' }, { fields: ['log.origin.file.line'] });
    expect(lines[1]).to.match(/^a +7$/);
  });

  it('shows an array whose items lack the field', () => {
    expect(tableOf({ a: '{"items":[{}]}' }, { fields: ['items.price'] }).lines[1]).to.match(/^a +\[\]$/);
    expect(tableOf({ a: '{"a.b":[{}]}' }, { fields: ['a.b.c'] }).lines[1]).to.match(/^a +\[\]$/);
  });

  it('tells groups apart that differ only in their kind', () => {
    const groups = ['{"a.b":null}', '{"a.b":5}', '{"a.b":"5"}', '{"a.b":"6"}', '{"a.b":"null"}'];
    expect(groupTable(groups, ['a.b'], false)).to.deep.equal(['a.b', 'null', '5', '"5"', '6', '"null"']);
  });

  it('escapes control characters in keys, names and values', () => {
    expect(tableOf({ 'k\n': '{"\\u001b":"a\\tb\u202e"}' }).lines).to.deep.equal(['KEY  \\u001b', 'k\\n  a\\tb\\u202e']);
  });

  it('cuts long texts only on a terminal, and numbers never', () => {
    const long = 'é'.repeat(200);
    const digits = '1'.repeat(60);
    const values = { a: `{"t":"${long}","n":${digits}}` };
    expect(tableOf(values).lines[1]).to.equal(`a    ${long}  ${digits}`);
    expect(tableOf(values, { isTerminal: true }).lines[1]).to.equal(`a    ${'é'.repeat(39)}…  ${digits}`);
  });

  it('counts wide characters twice', () => {
    const { lines } = tableOf({ a: '{"t":"東京","u":"x"}', b: '{"t":"Rom","u":"y"}' });
    expect(lines.slice(1)).to.deep.equal(['a    東京  x', 'b    Rom   y']);
  });

  it('says how many fields have no column', () => {
    const values = Array.from({ length: columnsMax + 3 }, (_, at) => [`k${at}`, `{"f${at}":1}`]);
    const { lines, fieldsLeftOut } = tableOf(Object.fromEntries(values));
    expect([lines[0]!.split(/ +/).length, fieldsLeftOut]).to.deep.equal([columnsMax + 1, 3]);
  });
});
