import { expect } from 'chai';
import { loadModule } from 'libpg-query';
import { quotingHint, shortName } from '../../../src/sql/routing/names.ts';
import { keyOf, routeOf } from '../../../src/sql/routing/route.ts';
import { parsedOf, treesOf } from '../../../src/sql/routing/split.ts';
import { SqlError, type SqlFault } from '../../../src/sql/sql-error.ts';

describe('the routing of SQL', () => {
  before(() => loadModule());

  const split = (text: string) => treesOf(text).map(parsedOf);
  const tablesIn = (text: string): string[] => routeOf(text).relations.map(({ name }) => name);
  function faultOf(text: string): SqlFault {
    try {
      routeOf(text);
    } catch (error) {
      if (error instanceof SqlError) return error.fault;
      throw error;
    }
    throw new Error(`${text} was not refused`);
  }

  it('splits a text, and counts offsets and positions in code points', () => {
    expect(split(' ; -- nothing')).to.deep.equal([]);
    expect(split("select '😀é';; table a")).to.deep.equal([
      { kind: 'query', text: "select '😀é'", offset: 0 },
      { kind: 'query', text: 'table a', offset: 14 },
    ]);
    expect(faultOf("select '😀é' from from")).to.include({ state: '42601', position: 18 });
  });

  it('refuses a statement on tables that is too large to plan', () => {
    for (const [start, item, end, most, word] of [
      ['select from t where a', ' or a=1', '', 24_999, 'parts'],
      ['select from t where (a, b) in ((1,2)', ',(1,2)', ')', 2_999, 'one IN'],
      ['select from t', ' join t on true', '', 127, 'one FROM'],
      ['table t', ` union select from t${', t'.repeat(62)}`, '', 4, 'several'],
      ['table t', ' union table t', '', 999, 'uses of tables'],
    ] as const) {
      expect(tablesIn(start + item.repeat(most) + end)).to.include('t');
      const { state, message } = faultOf(start + item.repeat(most + 1) + end);
      expect(`${state} ${message}`)
        .to.match(/^54001/)
        .and.include(word);
    }
  }).timeout(30_000);

  it('tells a door what each statement of a session asks for', () => {
    const expected = {
      'SHOW TIME ZONE': { kind: 'show', name: 'timezone' },
      'set local time zone -7': { kind: 'set', name: 'timezone', value: '-7', isLocal: true },
      'set "DateStyle" = ISO, dmy': { kind: 'set', name: 'datestyle', value: 'iso, dmy' },
      'set search_path = "$user", public': { value: '"$user", public' },
      'reset timezone': { kind: 'set', value: undefined },
      'reset all': { kind: 'resetAll' },
      'start transaction isolation level serializable, read write': {
        kind: 'begin',
        modes: { isolation: 'serializable', isReadOnly: false },
      },
      'set transaction read only': { kind: 'setTransaction', modes: { isolation: undefined, isReadOnly: true } },
      'end and chain': { kind: 'commit', isChained: true },
      'rollback to savepoint a': { kind: 'rollbackTo', name: 'a' },
      'declare "é for" binary cursor with hold for table a': {
        kind: 'declare',
        name: 'é for',
        isBinary: true,
        isScroll: false,
        isHeld: true,
        query: { text: ' table a', offset: 43 },
      },
      'fetch all c': { kind: 'fetch', direction: 'forward', count: Number.POSITIVE_INFINITY },
      'move backward 2 in c': { kind: 'move', name: 'c', direction: 'backward', count: 2 },
      'close all': { kind: 'close', name: undefined },
      'deallocate s': { kind: 'deallocate', name: 's' },
      'discard all': { kind: 'discard', target: 'all' },
      'listen a': { kind: 'refused' },
      "prepare transaction 'a'": { kind: 'refused' },
    };
    for (const [text, command] of Object.entries(expected)) expect(split(text)[0], text).to.deep.include(command);
  });

  it('refuses writes with advice, wherever they are', () => {
    const writes = [
      'insert into a values (1)',
      'with b as (select 1) delete from a',
      'truncate a',
      'create table a ()',
      'with b as (update a set c = 1 returning *) table b',
      'select * into b from a',
      'copy a from stdin',
      'select * from (select * from a for update) b',
      'select 1 into b union select 2',
    ];
    for (const text of writes) {
      expect(faultOf(text).state, text).to.equal('25006');
      expect(faultOf(text).hint, text).to.include('write to the topic');
    }
    for (const text of ['explain table a', 'do $$ $$', 'set role postgres', 'begin']) {
      expect(faultOf(text).state, text).to.equal('0A000');
    }
    expect(faultOf('explain table a').message).to.equal('EXPLAIN is not supported.');
    expect(faultOf('select 1; select 2')).to.include({ state: '42601', position: 11 });
    expect(faultOf('select 1\0; drop table a').state).to.equal('22021');
    expect(faultOf(`select 1${'+1'.repeat(20_000)}`).state).to.equal('54001');
  });

  it('takes the name of a WITH query for a table only where that query is out of sight', () => {
    expect(tablesIn('with a as (select 1), b as (table a) select * from a, b, c')).to.deep.equal(['c']);
    expect(tablesIn('with a as (table a) table a')).to.deep.equal(['a']);
    expect(tablesIn('with a as (table b), b as (select 1) table a')).to.deep.equal(['b']);
    expect(tablesIn('with recursive a as (table b), b as (table b) table a')).to.deep.equal([]);
    expect(tablesIn('with a as (select 1) table public.a')).to.deep.equal(['a']);
    expect(tablesIn('(with a as (select 1) table a) union table a')).to.deep.equal(['a']);
  });

  it('tells long names apart that begin alike, and moves nothing in the text', () => {
    const [first, second] = ['1', '2'].map((end) => 'x'.repeat(63) + end) as [string, string];
    const text = `select 'é', "${first}".a, ${'y'.repeat(70)} from "${first}", ${second.toUpperCase()} where true`;
    expect(tablesIn(text)).to.deep.equal([shortName(first), shortName(second)]);
    expect(shortName(first)).not.to.equal(shortName(second));
    expect(routeOf(text).text).to.have.length(text.length).and.include('y'.repeat(70)).and.not.include(first);
  });

  it('finds the key of a look-up only if no other row can matter', () => {
    const key = (text: string, parameterTypes: number[] = []) =>
      keyOf(routeOf(text), { text, parameterTypes, parameters: [Buffer.from('ké')] });
    expect(key("select * from a where _key = 'k'")).to.equal('k');
    expect(key('select count(*) from a b where n > 1 and $1::varchar = b._key')).to.equal('ké');
    expect(key('select * from a where _key = $1', [1042])).to.equal(undefined);
    const others = [
      "_key = 'k' or n = 1",
      "not _key = 'k'",
      "_key <> 'k'",
      "_key = 'kk'::varchar(1)",
      '_key = n',
      "_key = 'k' and n = (select max(n) from a)",
      '$1::int > 0 and _key = $1::text',
    ];
    for (const where of others) expect(key(`select * from a where ${where}`), where).to.equal(undefined);
    expect(key("select * from a b(_key) where _key = 'k'")).to.equal(undefined);
    expect(key("with b as (select n _key from a) select * from b where _key = 'k'")).to.equal(undefined);
  });

  it('says which name needs quotes', () => {
    const tables = ['orders', 'order', 'web-clicks', 'a.b.c.d'];
    const hint = (text: string) => quotingHint(text, faultOf(text), tables);
    for (const name of tables.slice(1)) expect(hint(`select '😀' from ${name} x`)).to.include(`"${name}"`);
    expect(hint('select * orders')).to.equal(undefined);
  });
});
