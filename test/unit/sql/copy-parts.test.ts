import { expect } from 'chai';
import { Copies } from '../../../src/sql/copy/copies.ts';
import { absentName, type Part } from '../../../src/sql/copy/shape.ts';
import { partOf, routeOf } from '../../../src/sql/routing/route.ts';
import { CopyRig, readerOf } from '../../support/rigs/copy-rig.ts';

describe('the part of a table that SQL copies', () => {
  let rig: CopyRig;
  let copies: Copies;
  let sentRows = 0;

  beforeEach(async () => {
    rig = await CopyRig.start();
    copies = rig.copies;
    rig.onReply = ({ pulled }) => {
      sentRows += pulled?.rows.ids.length ?? 0;
    };
  });
  afterEach(() => rig.stop());

  const naming = (...names: string[]): Part => ({ columns: new Set(names) });
  /** Returns the columns that DuckDB has, its rows, and how many rows the node has sent in passes. */
  async function opened(part: Part) {
    sentRows = 0;
    const { tables, connection, close } = await copies.open(['t'], rig.ask, part);
    const { columns, storedNames, relation } = tables[0]!;
    const kept = columns.flatMap(({ name }, i) => (storedNames[i] === absentName ? [] : { name, own: storedNames[i] }));
    const list = kept.flatMap(({ name, own }) => (name.startsWith('_') ? [] : own));
    const { length } = (await connection.runAndReadAll(`describe ${relation}`)).getRows();
    const rows = (await connection.runAndReadAll(`select ${list} from ${relation}`)).getRows().map(String);
    await close();
    expect(length).to.equal(kept.length + Number(relation !== 'found'));
    return { names: kept.map(({ name }) => name).join(), rows, sentRows };
  }

  it('has the named columns at first, and all once another is named, at one moment', async () => {
    const topic = await rig.add(['{"a":1,"b":"x","c":1}', '{"a":2,"b":"y"}']);
    expect(await opened(naming('a', 'sum'))).to.deep.equal({ names: 'a', rows: ['1', '2'], sentRows: 2 });
    topic.write('k1', '{"a":3,"b":5,"d":true}');
    expect(await opened(naming('a', 'd'))).to.deep.equal({ names: 'a,d', rows: ['1,', '3,true'], sentRows: 1 });
    topic.write('k0', '{"a":4,"b":"z"}');
    const { names, rows } = await opened(naming('b'));
    expect([names, rows]).to.deep.equal(['a,b,c,d,_key,_version,_timestamp,_unfit', ['4,"z",,', '3,5,,true']]);
    expect((await opened({})).sentRows).to.equal(0);
  });

  it('stays with the named columns if all would take much memory', async () => {
    copies = new Copies(rig.instance, 100);
    await rig.add(['{"a":1,"b":2,"c":3,"xmin":4}']);
    expect((await opened(naming('xmin_1'))).rows).to.deep.equal(['4']);
    expect((await opened(naming('b'))).names).to.equal('b,xmin_1');
  });

  it('has all columns in a pin, which a later copy does not change', async () => {
    const topic = await rig.add(['{"a":1,"b":1}']);
    await opened(naming('a'));
    const pins = await copies.pin(['t'], rig.ask);
    topic.write('k0', '{"a":2,"b":2}');
    expect((await opened(naming('b'))).rows).to.deep.equal(['2,2']);
    const { connection, tables, close } = await copies.openPinned(pins);
    const result = await connection.runAndReadAll(`select ${tables[0]!.storedNames[1]} from ${tables[0]!.relation}`);
    await close();
    expect(result.getRows()).to.deep.equal([[1]]);
  });

  it('is only the first rows for a preview, with the types of all, and serves no other statement', async () => {
    await rig.add(['{"a":1}', '{"a":2}', '{}', '{"a":3.5}']);
    expect((await opened({ rowCount: 2 })).rows).to.deep.equal(['1.0', '2.0']);
    expect(await opened({ rowCount: 3 })).to.deep.include({ rows: ['1.0', '2.0', ''], sentRows: 0 });
    expect(await opened({})).to.deep.include({ rows: ['1.0', '2.0', '', '3.5'], sentRows: 4 });
  });

  it('is a copy after all if the first rows are too few, and has none of other prefixes', async () => {
    await rig.add(['{', '{"a":1}', '{"a":2}']);
    expect((await opened({ rowCount: 2 })).rows).to.deep.equal(['1', '2']);
    rig.client = readerOf('k2');
    expect((await opened({ rowCount: 1 })).rows).to.deep.equal(['2']);
  });

  it('is a preview only if the statement does nothing else', () => {
    const countOf = (text: string) => partOf(routeOf(text), { text }).rowCount;
    expect(['select *, t.*, a from t limit 5 offset 2', 'table t limit 0'].map(countOf)).to.deep.equal([7, 0]);
    for (const text of [
      'select t.count from t limit 1',
      'select count(*) from t limit 1',
      'select distinct a from t limit 1',
      'select a from t where b limit 1',
      'select a from t order by a limit 1',
      'select a from t, generate_series(1, 2) limit 1',
      'select a from (select a from t where b) s limit 1',
      'select a from t limit 1 offset $1',
      'select a from t limit all',
    ]) {
      expect(countOf(text), text).to.equal(undefined);
    }
  });
});
