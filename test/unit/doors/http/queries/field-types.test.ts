import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import type { TypeList } from '../../../../../src/formats/documents/types/types.ts';
import { type TableFormatOptions, tableFormat } from '../../../../../src/formats/formats.ts';
import { recordsFormat } from '../../../../../src/formats/records/record-format.ts';
import type { Hint } from '../../../../../src/query/hints/field-check.ts';
import { parseQuery } from '../../../../../src/query/query.ts';
import type { BitacoraError } from '../../../../../src/runtime/errors.ts';
import { View } from '../../../../../src/table/view.ts';
import { EventStream } from '../../../../support/clients/event-stream.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { LiveStream } from '../../../../support/clients/live-stream.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { HeldLog, type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { shardNodes } from '../../../../support/rigs/shard-rig.ts';
import { putIn } from '../../../../support/rigs/table-writes.ts';
import { until } from '../../../../support/until.ts';

const J = JSON.stringify;
const ten = Date.parse('2026-03-01T10:00:00Z');
const types: TypeList = { ts: 'time', at: 'epoch_ms', price: 'number', 'log.at': 'epoch_s' };
const rows = {
  a: { id: 'a', ts: '2026-03-01T12:00:00+02:00', at: ten, price: '10', zip: '10', log: [{ at: 20 }, { at: '3' }] },
  b: { id: 'b', ts: '2026-03-01 10:30:00', at: `${ten + 1}`, price: 9, zip: 10, log: [{ at: 10 }] },
  c: { id: 'c', ts: '2026-03-01T11:00:00.5Z', at: 0, price: '-0.25' },
  d: { id: 'd', ts: 'n/a', at: 'n/a', price: 'n/a' },
  e: { id: 'e' },
};

/** Each filter with the rows that it finds. */
const filters: readonly (readonly [object, string])[] = [
  [{ ts: { $gte: '2026-03-01 10:15' } }, 'bc'],
  [{ ts: '2026-03-01T10:00:00Z' }, 'a'],
  [{ ts: 'n/a' }, 'd'],
  [{ ts: { $lt: { $now: '+100y' } } }, 'abc'],
  [{ at: ten + 1 }, 'b'],
  [{ at: { $in: [`${ten}`, '1970-01-01'] } }, 'ac'],
  [{ at: { $gt: 0, $lt: Number.MAX_SAFE_INTEGER } }, 'ab'],
  [{ at: { $gt: '-9223372036854775808', $lt: '9223372036854775807' } }, 'abc'],
  [{ at: { $lte: '2026-03-01 10:00' } }, 'ac'],
  [{ price: { $gt: 5 } }, 'ab'],
  [{ price: { $in: ['9', 10] } }, 'ab'],
  [{ 'log.at': { $lt: '1970-01-01 00:00:05' } }, 'a'],
  [{ 'log.0.at': { $gte: 10 } }, 'ab'],
];

describe('the setting types', () => {
  const ends: (() => unknown)[] = [];
  afterEach(async () => {
    for (const end of ends.splice(0)) await end();
  });

  const options = (more: Partial<TableFormatOptions> = {}): TableFormatOptions => ({
    topic: 'test',
    key: 'auto',
    value: 'auto',
    registry: undefined,
    types,
    ...more,
  });

  async function logOf(all: Record<string, object>): Promise<HeldLog> {
    const log = new HeldLog('test');
    await log.create({ partitions: 1, maxMessageBytes: 1_000_000 });
    for (const [key, row] of Object.entries(all)) {
      log.appendForeign(0, Buffer.from(key), Buffer.from(J(row)), Date.now());
    }
    return log;
  }

  async function start(more: NodeOptions = {}): Promise<TestNode> {
    const node = await startReadyNode({ log: await logOf(rows), format: tableFormat(options()), ...more });
    ends.unshift(() => node.stop());
    await until(() => node.table.indexes!.status.every(({ state }) => state === 'ready'), { what: 'the indexes' });
    await until(() => node.table.store.isOrdered, { what: 'the order of keys' });
    return node;
  }

  async function query(node: TestNode, body: object) {
    const answer = await ask(node, 'POST', '/rpc/query', { body: J(body) });
    expect(answer.status, answer.text).to.equal(200);
    type Result = { entries?: { value: { id: string } }[]; groups?: object[]; hints?: Hint[]; after?: string };
    const result = answer.json() as Result;
    return { ...result, ids: result.entries?.map(({ value }) => value.id).join('') };
  }

  const tables: Record<string, () => NodeOptions> = {
    'a table': () => ({}),
    'a table with indexes': () => ({ indexes: [['ts'], ['at'], ['price'], ['log.at']] }),
    'a table of records': () => ({ format: recordsFormat(options()) }),
    'a table that keeps rows': () => ({ format: tableFormat(options({ value: 'connect', keep: {} })) }),
  };
  for (const [name, optionsOf] of Object.entries(tables)) {
    it(`decides filters, sorts and groups in ${name}, from rows and from columns`, async () => {
      const node = await start(optionsOf());
      for (const hasColumns of [false, true]) {
        if (hasColumns) node.table.columns!.set(Object.keys(types));
        await until(() => !hasColumns || node.table.columns!.all.every(({ isBuilt }) => isBuilt), { what: 'columns' });
        for (const [where, ids] of filters) expect((await query(node, { where })).ids, J(where)).to.equal(ids);
        for (const [field, ids] of Object.entries({ ts: 'eabcd', at: 'ecabd', price: 'ecbad', 'log.at': 'cdeab' })) {
          const first = await query(node, { sort: [field], limit: 3 });
          expect(first.ids! + (await query(node, { sort: [field], after: first.after })).ids, field).to.equal(ids);
        }
        const group = { by: [{ field: 'ts', every: '1h' }], values: { sum: { $sum: 'price' }, last: { $max: 'at' } } };
        expect((await query(node, { where: { id: { $lt: 'd' } }, group })).groups).to.deep.equal([
          { ts: '2026-03-01T10:00:00.000Z', sum: 19, last: '2026-03-01T10:00:00.001Z' },
          { ts: '2026-03-01T11:00:00.000Z', sum: -0.25, last: '1970-01-01T00:00:00.000Z' },
        ]);
      }
    });
  }

  it('puts a time that does not fit its fixed type into no range', async () => {
    const log = await logOf({
      a: { day: '2026-03-01', at: '2026-03-01 10:00' },
      b: { day: '2026-03-01T10:00:00Z', at: '0000-03-01T10:00:00Z' },
    });
    const node = await start({ log, format: tableFormat(options({ types: { day: 'date', at: 'timestamptz' } })) });
    for (const columns of [[], ['day', 'at']]) {
      node.table.columns!.set(columns);
      await until(() => node.table.columns!.all.every(({ isBuilt }) => isBuilt));
      for (const field of ['day', 'at']) {
        const { groups } = await query(node, { group: { by: [{ field, every: '1d' }] } });
        expect(groups).to.deep.equal([{ [field]: null }, { [field]: '2026-03-01T00:00:00.000Z' }]);
      }
    }
  });

  it('changes neither values nor other fields, and tells of values that do not fit', async () => {
    const node = await start();
    const typed = await query(node, { where: { price: 10 } });
    expect(typed.entries!.map(({ value }) => value)).to.deep.equal([rows.a]);
    expect(typed.hints!.map(({ code, field }) => `${code} ${field}`)).to.deep.equal(['type_unfit price']);
    expect(await query(node, { where: { zip: '10' } }))
      .to.include({ ids: 'a' })
      .and.not.have.property('hints');
    expect((await query(node, { where: { 'log.at': 10 } })).hints).to.equal(undefined);
  });

  it('tells of times in another unit, but not of those that mean 1970', async () => {
    const seconds = ten / 1_000 + 1;
    const row = { ms: seconds, us: `${ten + 1}`, ns: seconds, s: ten, unset: 0, born: Date.parse('1970-01-21') };
    const own: TypeList = {
      ms: 'epoch_ms',
      us: 'epoch_us',
      ns: 'epoch_ns',
      s: 'epoch_s',
      unset: 'epoch_ms',
      born: 'epoch_ms',
    };
    const node = await start({ log: await logOf({ row }), format: tableFormat(options({ types: own })) });
    const { hints = [] } = await query(node, { sort: Object.keys(row) });
    const told = hints.map(({ field, message }) => `${field}: ${/look like \w+|do not fit/.exec(message)}`);
    expect(told.join()).to.equal('ms: look like epoch_s,ns: look like epoch_s,s: do not fit,us: look like epoch_ms');
  });

  it('is suggested if a range compares times of different spellings as text', async () => {
    const row = { utc: '2026-03-01T10:00:00Z', local: '2026-03-01 10:00:00+01', ts: '2026-03-01T10:00:00Z' };
    const node = await start({ log: await logOf({ row }), format: recordsFormat(options()) });
    for (const [where, isTold] of [
      [{ utc: { $gte: '2026-03-01 21:00' } }, true],
      [{ utc: { $not: { $lt: '2026-03-01T10:30:00+01:00' } } }, true],
      [{ local: { $lt: '2026-03-01 09:30' } }, true],
      [{ local: { $lt: '2026-03-01 11:30:00+01:00' } }, false],
      [{ utc: { $gte: '2026-03-01T09:00', $lt: '2026-03-02' } }, false],
      [{ ts: { $gte: '2026-03-01 09:00' }, '$record.time': { $gt: '2000-01-01 00:00+01' } }, false],
    ] as const) {
      const { hints = [] } = await query(node, { where });
      const told = hints.map(({ code, message }) => code === 'time_as_text' && message.includes('"types"'));
      expect(told, J(where)).to.deep.equal(isTold ? [true] : []);
    }
  });

  it('holds in scans, watches and live results', async () => {
    const node = await start();
    const where = `where=${encodeURIComponent(J({ at: ten + 1 }))}`;
    expect((await ask(node, 'GET', `/rpc/scan?${where}`)).text.match(/"key":"."/g)).to.deep.equal(['"key":"b"']);
    const watch = await EventStream.open(node, `${where}&initial=true`);
    ends.unshift(() => watch.close());
    expect(await watch.next()).to.include({ key: 'b' });
    const stream = await LiveStream.open(node.port, { q: { where: { at: ten }, count: true } });
    ends.unshift(() => stream.close());
    await stream.until('q', ({ count }) => count === 1);
    await putIn(node.table, Buffer.from('f'), Buffer.from(J({ at: `${ten}` })), { wait: 'applied' });
    await stream.until('q', ({ count }) => count === 2);
  });

  it('lets an include find keys by the stored value, and typed fields by what it means', async () => {
    const log = await logOf({
      [ten]: { id: 'child', ts: '2026-03-01T11:00:00+01:00', raw: ten },
      p: { id: 'p', at: ten },
    });
    const node = await start({ log, indexes: [['ts'], ['raw']] });
    for (const link of [{ key: 'at' }, { on: { ts: 'at' } }, { on: { raw: 'at' } }]) {
      const include = { it: { table: 'test', ...link, where: { ts: '2026-03-01 10:00' } } };
      expect(J((await query(node, { where: { id: 'p' }, include })).entries), J(link)).to.include('"child"');
    }
  });

  it('builds an index of a snapshot again when the type of its field changes', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'types-'));
    ends.push(() => rmSync(folder, { recursive: true }));
    const snapshots = { path: join(folder, 'snapshot'), intervalMs: 3_600_000 };
    const log = await logOf(rows);
    for (const [own, ids] of [
      [{}, 'b'],
      [types, 'ab'],
      [{}, 'b'],
    ] as const) {
      const node = await start({ log, snapshots, indexes: [['price']], format: tableFormat(options({ types: own })) });
      expect(await query(node, { where: { price: { $gt: 5 } } })).to.include({ ids, index: 'price' });
      if (own === types) expect(node.table.status().startedFrom).to.include({ place: 'snapshot' });
      await ends.shift()!();
    }
  });

  it('is in /tables, with the times of the rows that the client may read', async () => {
    const file = new AccessFile({ all: ['read'], c: ['read:test/c'], e: ['read:test/e'] });
    ends.push(() => file.remove());
    const tableOf = async (node: TestNode, user: string) =>
      ((await ask(node, 'GET', '/tables', { headers: basic(user) })).json().tables as object[])[0];
    const node = await start({ accessFile: file.path });
    for (const [user, timeFields] of Object.entries({ all: ['ts', 'at', 'log.at'], c: ['ts', 'at'], e: [] })) {
      expect(await tableOf(node, user)).to.deep.include({ types, timeFields });
    }
    const records = await start({ accessFile: file.path, format: recordsFormat(options()) });
    expect(await tableOf(records, 'c')).to.deep.include({ timeFields: ['ts', 'at', '$record.time'] });
    expect(await tableOf(records, 'c')).not.to.have.property('dateFields');
    const dated = await start({ accessFile: file.path, log: await logOf({ c: { ts: '2026-03-01', at: 0 } }) });
    expect(await tableOf(dated, 'c')).to.deep.include({ timeFields: ['ts', 'at'], dateFields: ['ts'] });
  });

  it('must be the same at all nodes with SHARD, for the fields that a query names', async () => {
    const lists = [types, { at: 'epoch_ms' } as const];
    const format = () => tableFormat(options({ types: lists.shift() }));
    const { nodes } = await shardNodes(2, { replicas: 1, format });
    ends.push(() => Promise.all(nodes.map(({ table }) => table.stop())));
    const [typed, other] = nodes.map(({ table }) => table);
    for (const [key, row] of Object.entries(rows)) {
      await putIn(typed!, Buffer.from(key), Buffer.from(J(row)), { wait: 'applied' });
    }
    const count = (table: typeof typed, where: object) =>
      table!.query(View.all.ask(parseQuery({ where: J(where), count: true })), { level: 'local' }).then(
        (result) => result.count,
        (error: BitacoraError) => error.detail,
      );
    expect(await count(typed, { at: { $gt: 0 } })).to.equal(2);
    for (const table of [typed, other]) expect(await count(table, { price: 10 })).to.include('differ in "types"');
  });
});
