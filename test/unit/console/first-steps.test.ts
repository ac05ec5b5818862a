import { expect } from 'chai';
import type { Member, Table, Trouble } from '../../../src/console/base/api.ts';
import { suggestions, tableToSuggest } from '../../../src/console/sql/suggest.ts';
import { isEmptyNode, loadCommand, sampleOf } from '../../../src/console/welcome/first-steps.ts';
import { plainTable, rowOf } from './samples.ts';

const empty: Table = { ...plainTable, keys: 0 };

describe("the console's welcome", () => {
  const self: Member = { id: 'a', url: '', self: true, state: 'serving', ready: true };
  const isEmpty = (tables: Table[], members = [self], troubles: Trouble[] = []) =>
    isEmptyNode({ tables, members, troubles });

  it('is for a node whose tables and records are all empty', () => {
    const records: Table = { ...empty, rows: 'records', completeSince: 'beginning' };
    expect(isEmpty([empty, records, { ...plainTable, view: true }])).to.equal(true);
  });

  it('is not for a node that may have rows, or has a trouble', () => {
    const doubts: Partial<Table>[] = [
      { keys: 1 },
      { ready: false },
      { state: 'outdated' },
      { logAnswers: false },
      { hiddenOffsets: 1 },
      { skipped: { summary: '', advice: '' } },
      { completeSince: '2026-12-24T00:00:00Z' },
      { rights: { name: 'ana', read: ['a'] } },
    ];
    expect(doubts.filter((doubt) => isEmpty([empty, { ...empty, ...doubt }]))).to.deep.equal([]);
    expect(isEmpty([{ ...empty, view: true }])).to.equal(false);
    expect(isEmpty([empty], [{ ...self, shard: '1/2' }])).to.equal(false);
    expect(isEmpty([empty], [self], [{ code: 'x', severity: 'error', problem: '', advice: '' }])).to.equal(false);
  });

  it('names the table and the node in the command where the defaults would miss them', () => {
    const usual = 'npx bitacora load examples/products.csv --key sku';
    expect(loadCommand(empty, 'http://localhost:8082', true)).to.equal(usual);
    expect(loadCommand(empty, 'http://[::1]:9000', false)).to.equal(`${usual} --table t --node 'http://[::1]:9000'`);
  });

  it('offers only writes that the node would take', () => {
    const ofPrefix = { ...empty, rights: { name: 'ana', write: ['a%3A'] } };
    expect(sampleOf(ofPrefix)).to.deep.equal({ key: 'a:city', value: '{"name":"Sevilla"}' });
    const closed = [
      { ...empty, readOnly: true },
      { ...empty, format: { key: 'string', value: 'avro' } },
    ];
    expect(closed.filter(sampleOf)).to.deep.equal([]);
    expect([...closed, ofPrefix].filter((table) => loadCommand(table, '', true))).to.deep.equal([]);
  });
});

describe("the console's suggestions of SQL", () => {
  const statements = (table: Table, ...values: object[]) => {
    const rows = values.map((value) => rowOf({ key: 'k', valueJson: JSON.stringify(value) }, 'json'));
    return suggestions('a.b', table, rows).map(({ sql }) => sql.split('\n')[0]);
  };

  it('prefer a table with rows, and then a topic that is not internal', () => {
    const known = [empty, { ...empty, table: 'filled', keys: 5 }];
    expect(tableToSuggest(['t', 'closed', 'filled'], known)).to.equal('filled');
    expect(tableToSuggest(['_schemas', 't', 'closed'], known)).to.equal('closed');
    expect(tableToSuggest([], known)).to.equal(undefined);
  });

  it('name no column that SQL may lack', () => {
    expect(statements(empty)).to.deep.equal(['select *']);
    const value = { xmin: 1, _key: 2, ['a'.repeat(64)]: 3, none: null, 'a "b"': 4 };
    expect(statements({ ...plainTable, view: true }, value)).to.deep.equal(['select "a ""b"""']);
  });

  it('count by a text that repeats, and by a time of the rows or else of the records', () => {
    const rows = ['x', 'y'].map((id) => ({ id, on: '2026-12-24', shop: 'Vigo' }));
    expect(statements(plainTable, ...rows).slice(1)).to.deep.equal([
      'select shop, count(*)',
      `select date_trunc('day', "on"::timestamptz) as day, count(*)`,
    ]);
    expect(statements({ ...plainTable, types: { n: 'epoch_s' } }, { n: 1 })[1]).to.include("date_trunc('hour', n)");
    expect(statements(plainTable, { n: 1 })[1]).to.include("date_trunc('hour', _timestamp)");
  });
});
