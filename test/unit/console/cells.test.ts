import { expect } from 'chai';
import { type Entry, parseEntries, type Table } from '../../../src/console/base/api.ts';
import { cellsOf, columnsOf } from '../../../src/console/base/cells.ts';
import { fieldsOf } from '../../../src/console/base/fields.ts';
import { may, readablePrefix } from '../../../src/console/base/rights.ts';
import { indent } from '../../../src/console/base/value.ts';
import { isPatchable } from '../../../src/console/rows/cell-editor.ts';
import { typedName } from '../../../src/console/rows/filter/filter.ts';
import { plainTable, rowOf } from './samples.ts';

const row = (valueJson: string) => rowOf({ key: 'k', valueJson }, 'json');

describe("the console's cells", () => {
  it('keep siblings together, and maps and tagged values whole', () => {
    const map = JSON.stringify(Object.fromEntries(Array.from({ length: 25 }, (_, i) => [`k${i}`, i])));
    const rows = ['{"a":{"x":1},"_id":{"$oid":"f"}}', `{"a":null,"map":${map}}`, '{"a":{"y":2}}'].map(row);
    expect([...columnsOf(rows, new Map(), undefined).keys()]).to.deep.equal(['a.x', 'a.y', '_id', 'map']);
  });

  it('do not repeat a very long name for each field below it', () => {
    expect(cellsOf(row(`{"${'n'.repeat(10_000)}":{"a":{"x":1},"b":2}}`)).size).to.equal(1);
  });

  it('are found in a value of many megabytes, whatever its texts have', () => {
    const file = JSON.stringify(`${'QUJD'.repeat(2_500_000)}${'\n'.repeat(6_000_000)}`);
    const odd = JSON.stringify('\\" ,\u2028}\\');
    const text = `{"entries":[{"key":"k","value":{"file": ${file}, "": "", ${odd}: ${odd}}}]}`;
    const fields = fieldsOf(parseEntries<{ entries: [Entry] }>(text).entries[0], 'json')!;
    expect([...fields.keys()]).to.deep.equal(['file', '', JSON.parse(odd)]);
    expect([fields.get('file') === file, fields.get(JSON.parse(odd))]).to.deep.equal([true, odd]);
    expect(indent(`[${file}]`) === `[\n  ${file}\n]`).to.equal(true);
  });

  it('know a dot in a name from a path', () => {
    expect(cellsOf(row('{"a.b":1}')).get('a.b')?.path).to.deep.equal(['a.b']);
    expect(cellsOf(row('{"a":{"b":2},"a.b":1}')).get('a.b')).to.deep.include({ json: '2', path: ['a', 'b'] });
  });

  it('cannot be edited where a patch would replace more than the cell, or merge into it', () => {
    const values = ['{"a":{"b":1}}', '{"a":null}', '{"c":1}', '{"a":"text"}', '{"a":[{"b":1}]}', '{"a":{"b":{}}}', '5'];
    expect(values.filter((value) => isPatchable(row(value), ['a', 'b']))).to.deep.equal(values.slice(0, 3));
  });
});

describe("the console's completion", () => {
  it('is for names, and not for values', () => {
    const names = { pr: 'pr', 'a=1 b.c': 'b.c', 'a="x y" ': '', 'a=1 "unit p': '"unit p', 'note= pr': 'pr' };
    for (const [text, name] of Object.entries(names)) expect(typedName(text), text).to.equal(name);
    for (const text of ['a=b', 'a = b', 'a="x y', 'a=["x", y', '{"a', 'a~']) {
      expect(typedName(text), text).to.equal(undefined);
    }
  });
});

describe("the console's view of rights", () => {
  const table: Table = { ...plainTable, rights: { name: 'ana', read: ['eu%3A', '%FF'], write: ['eu%3Ax'] } };

  it('narrows the prefix to what the token reads', () => {
    const prefixOf = (prefix: string, key = '') => readablePrefix(table, { prefix, key });
    expect([prefixOf(''), prefixOf('e'), prefixOf('eu%3A7'), prefixOf('', '%ff%01'), prefixOf('us')]).to.deep.equal([
      'eu%3A',
      'eu%3A',
      'eu%3A7',
      '%FF',
      'us',
    ]);
  });

  it('leaves it to the node where the page does not know the bytes of a key', () => {
    const tables = [
      table,
      { ...table, format: { key: 'long', value: 'json' } },
      { ...table, format: { key: 'long', value: 'json' }, readOnly: true },
    ];
    expect(tables.map((each) => may(each, 'write', '42'))).to.deep.equal([false, true, false]);
  });
});
