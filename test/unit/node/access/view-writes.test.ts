import avsc from 'avsc';
import { expect } from 'chai';
import { type TableFormatOptions, tableFormat } from '../../../../src/formats/formats.ts';
import { SchemaRegistry } from '../../../../src/formats/registry.ts';
import { framingOf } from '../../../../src/formats/schema-id.ts';
import { NamedView, type ViewSettings } from '../../../../src/query/named-view.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { type Client, TableApi } from '../../../../src/table/api/table-api.ts';
import { unchanged, ViewSize } from '../../../../src/table/api/view-sizes.ts';
import { bytesOf, MemoryBudget } from '../../../../src/table/memory/memory-budget.ts';
import type { View } from '../../../../src/table/view.ts';
import { connect } from '../../../../src/web/web.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { bearer, TestIssuer } from '../../../support/fakes/issuer.ts';
import { registered, scriptedRegistry } from '../../../support/fakes/scripted-registry.ts';
import { AccessFile, linesOf, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { until } from '../../../support/until.ts';

const J = JSON.stringify;
const notes: ViewSettings = {
  name: 'notes',
  where: '{"company":{"$claim":"company"}}',
  fields: ['text', 'status', 'due', 'address.city', 'tags', 'at'],
  relations: [],
  insert: {
    fields: ['text', 'due', 'tags'],
    nested: ['tags'],
    set: J({ company: { $claim: 'company' }, author: { $claim: 'sub' }, status: 'open', at: { $now: '0s' } }),
    check: '{"tags":{"$ne":"urgent"}}',
  },
  update: {
    fields: ['text', 'status', 'due', 'address.city'],
    where: '{"status":"open"}',
    check: '{"status":{"$in":["open","done"]}}',
  },
  delete: { where: '{"author":{"$claim":"sub"}}' },
};
const own = { company: 'a', author: 'ana', status: 'open', secret: 1 };

describe('writes through a view', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: TestNode;
  const ends: (() => unknown)[] = [];

  before(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    const lines = ['users jwt:acme/company read:notes', 'writers jwt:acme/writes=all write:notes'];
    file.write(linesOf({ root: ['admin'] }) + [...lines, 'few jwt:acme/writes=few write:notes/a'].join('\n'));
  });
  after(async () => {
    await issuer.stop();
    file.remove();
  });
  afterEach(async () => {
    await node.stop();
    for (const end of ends.splice(0)) await end();
  });

  async function start(
    rows: object,
    view: Partial<ViewSettings> = {},
    formats: Partial<TableFormatOptions> = {},
    memory = new MemoryBudget(2 ** 30),
  ) {
    const types = { due: 'time', at: 'epoch_ms' } as const;
    const format = tableFormat({ topic: 'test', key: 'auto', value: 'json', registry: undefined, types, ...formats });
    const views = [new NamedView({ ...notes, ...view })];
    const options = { accessFile: file.path, issuers: [issuer.settings()], allowedOrigins: ['https://app.example'] };
    node = await startReadyNode({ ...options, format, views, memory, valueBytesMax: 50_000 });
    issuer.nowMs = () => node.clock.nowMs();
    // A table's first owner makes writes wait until other nodes can have noticed it.
    const later = node.clock.after.bind(node.clock);
    node.clock.after = (ms, call) => later(ms > 1_000 && ms <= 2_000 ? 0 : ms, call);
    for (const [key, row] of Object.entries(rows)) await put(key, row);
  }
  function skip(ms: number): void {
    const monotonicMs = node.clock.monotonicMs.bind(node.clock);
    node.clock.monotonicMs = () => monotonicMs() + ms;
  }
  const root = { ...bearer(tokenOf('root')), 'Content-Type': 'application/json' };
  const put = (key: string, row: unknown) => ask(node, 'PUT', `/rpc?key=${key}`, { headers: root, body: J(row) });
  const stored = async (key: string) =>
    JSON.parse((await ask(node, 'GET', `/rpc?key=${key}`, { headers: root })).text).value;
  const tokenWith = (claims = {}) => issuer.token({ company: 'a', writes: 'all', ...claims });
  async function send(method: string, path: string, body?: unknown, headers = {}, claims = {}) {
    const all = { ...bearer(tokenWith(claims)), 'Content-Type': 'application/merge-patch+json', ...headers };
    const text = typeof body === 'string' ? body : J(body);
    const answer = await ask(node, method, path, { headers: all, ...(body !== undefined && { body: text }) });
    const json = JSON.parse(answer.text);
    return { ...answer, json, outcome: json.code ?? answer.status };
  }
  const patch = (key: string, body: unknown, headers = {}, claims = {}) =>
    send('PATCH', `/rpc?table=notes&key=${key}`, body, headers, claims);
  const remove = (key: string, claims = {}) => send('DELETE', `/rpc?table=notes&key=${key}`, undefined, {}, claims);
  const insert = (id: string, body: unknown, claims = {}) =>
    send('POST', '/rpc/insert?table=notes', body, { 'Idempotency-Key': id }, claims);

  it('keep the filter and the fields for a key in base64', async () => {
    await start({ 'a%FF': { ...own, text: 'x' }, 'a%FE': { ...own, company: 'b' } });
    const [shown, hidden] = ['a\xff', 'a\xfe'].map((key) => `${btoa(key)}&keyEncoding=base64`);
    const get = (key: string) => send('GET', `/rpc?table=notes&key=${key}`);
    expect((await patch(shown!, { text: 'y' })).outcome).to.equal(200);
    expect((await get(shown!)).json.value).to.deep.equal({ text: 'y', status: 'open' });
    expect((await get(hidden!)).outcome).to.equal('key_not_found');
    expect((await remove(hidden!)).outcome).to.equal('key_not_found');
    expect((await remove(shown!)).outcome).to.equal(200);
  });

  it('take no member that poses as a key unless the view lists it', async () => {
    await start({ a1: own });
    for (const body of [{ $record: { key: 'b' } }, { '$record.key': 'b' }, { $record: '{"key":"b"}' }]) {
      expect((await patch('a1', body)).outcome).to.equal('value_mismatch');
      expect((await insert('1', body)).outcome).to.equal('value_mismatch');
    }
  });

  it('let no row that is in the view by its real key pose as another key', async () => {
    const fields = ['text', '$record'];
    const where = '{"$record.key":{"$prefix":"a","$isKey":true}}';
    const view = { where, fields: [...notes.fields, '$record'], update: { fields, nested: ['$record'] } };
    await start({ a1: own }, view);
    expect((await patch('a1', { $record: { key: 'a2' } })).outcome).to.equal('rule_failed');
    expect((await patch('a1', { text: 'x' })).outcome).to.equal(200);
    expect((await patch('a1', { '$record.key': 'a2' })).outcome).to.equal('value_mismatch');
    expect((await insert('posing', { $record: { key: 'a2' } })).outcome).to.equal('value_mismatch');
  });

  it('change only the listed fields, and keep the expiry', async () => {
    await start({});
    const row = { ...own, text: 'x', address: { city: 'Jerez', zip: 1 } };
    await ask(node, 'PUT', '/rpc?key=k&ttlMs=900000', { headers: root, body: J(row) });
    expect((await patch('k', { text: null, address: { city: 'Cadiz' } })).outcome).to.equal(200);
    expect(await stored('k')).to.deep.equal({ ...own, address: { city: 'Cadiz', zip: 1 } });
    expect((await send('GET', '/rpc?table=notes&key=k')).json).to.have.property('expiresAt');
  });

  it('refuse whatever is not a patch of listed fields with fitting scalars', async () => {
    await start({ k: own });
    const bodies = [
      ...[{ company: 'b' }, { secret: null }, { 'address.city': 'x' }, { address: null }, { address: {} }],
      ...[
        { address: { zip: 1 } },
        { address: [{ city: 'x' }] },
        { text: {} },
        { status: ['done'] },
        { due: 'soon' },
        { text: 'a\0' },
      ],
      ...['{"status":"done","status":"x"}', '{"status":"done","st\\u0061tus":"x"}', 'null', '[]', '"x"'],
    ];
    for (const body of bodies) expect((await patch('k', body)).outcome, J(body)).to.equal('value_mismatch');
    const others = [
      await patch('k&ttlMs=1', { text: 'x' }),
      await patch('k', undefined),
      await remove('k&keepHeaders=true'),
      await send('PUT', '/rpc?table=notes&key=k', own),
      await send('POST', '/rpc/batch?table=notes', { writes: [{ key: 'k', value: null }] }, root),
      await send('POST', '/rpc/insert?table=notes', {}),
    ];
    const [invalid, readOnly] = ['parameter_invalid', 'read_only'];
    expect(others.map(({ outcome }) => outcome)).to.deep.equal([
      invalid,
      invalid,
      invalid,
      readOnly,
      readOnly,
      invalid,
    ]);
    expect(await stored('k')).to.deep.equal(own);
  });

  it('refuse a text that was cut inside an emoji', async () => {
    await start({ k: own }, { insert: { ...notes.insert, check: '{}' } });
    const text = 'hi 😀'.slice(0, 4);
    const writes = [patch('k', { text }), insert('1', { text }), insert('2', { tags: [{ [text]: 1, '\0': 2 }] })];
    for (const { outcome } of await Promise.all(writes)) expect(outcome).to.equal('value_mismatch');
    expect((await stored('k')).text).to.equal(undefined);
  });

  it('answer alike for a hidden row and a missing one, whatever the condition', async () => {
    await start({ hidden: { ...own, company: 'b' } });
    for (const headers of [{}, { 'If-Match': '"0-99"' }, { 'If-None-Match': '*' }]) {
      for (const [method, body] of [['PATCH', { text: 'x' }], ['DELETE']] as const) {
        const answerFor = async (key: string) => {
          const { status, text, headers: fields } = await send(method, `/rpc?table=notes&key=${key}`, body, headers);
          return { status, text, etag: fields.etag };
        };
        expect(await answerFor('hidden'))
          .to.deep.equal(await answerFor('missing'))
          .and.include({ status: 404 });
      }
    }
  });

  it('are judged by the owner, for which the row may have left the view', async () => {
    await start({ k: own });
    const { writes } = node.table;
    const beginOwners = writes.beginOwners.bind(writes);
    writes.beginOwners = (key) => put('k', { ...own, company: 'b' }).then(() => beginOwners(key));
    expect((await patch('k', { text: 'x' }, { 'If-Match': '"0-0"' })).outcome).to.equal('key_not_found');
    expect(await stored('k')).to.deep.equal({ ...own, company: 'b' });
  });

  it('obey "where", "check" and If-Match', async () => {
    const rows = {
      done: { ...own, status: 'done' },
      listed: { ...own, status: ['open', 'x'] },
      flat: { ...own, address: 'x' },
    };
    await start({ k: own, ...rows, bobs: { ...own, author: 'bob' } });
    const twice = `{"company":"a","status":"open","paid":false,"paid":true}`;
    node.log.appendForeign(0, Buffer.from('twice'), Buffer.from(twice), Date.now());
    const refused = [
      await patch('twice', { text: 'x' }),
      await patch('done', { text: 'x' }),
      await patch('k', { status: 'paid' }),
      await patch('k', { status: null }),
      await patch('listed', { text: 'x' }),
      await patch('flat', { address: { city: 'x' } }),
      await remove('bobs'),
      await insert('1', { tags: 'urgent' }),
      await insert('1', { tags: ['a', 'b'] }),
    ];
    expect(refused.map(({ outcome }) => outcome)).to.deep.equal(refused.map(() => 'rule_failed'));
    expect((await patch('k', { status: 'done' }, { 'If-Match': '"0-1"' })).outcome).to.equal('condition_failed');
    expect((await patch('k', { status: 'done' }, { 'If-Match': '"0-0"' })).outcome).to.equal(200);
    expect([(await remove('k')).outcome, (await remove('k')).outcome]).to.deep.equal([200, 'key_not_found']);
  });

  it('let no value of another kind pass a negation of their rule', async () => {
    const rows = { a: { ...own, status: false }, b: { ...own, status: 'true' } };
    await start(rows, { delete: { where: '{"status":{"$ne":true}}' } });
    expect([(await remove('a')).outcome, (await remove('b')).outcome]).to.deep.equal([200, 'rule_failed']);
  });

  it('keep a row within the companies of a claim with a list', async () => {
    const where = '{"company":{"$in":{"$claim":"company"}}}';
    await start(
      { k: own },
      { where, fields: ['company', 'text', 'due', 'tags'], update: { fields: ['company'], nested: ['company'] } },
    );
    const move = async (company: unknown) => (await patch('k', { company }, {}, { company: ['a', 'b'] })).outcome;
    expect([await move('c'), await move(['a', 'c']), await move('b')]).to.deep.equal([
      'rule_failed',
      'rule_failed',
      200,
    ]);
    const { outcome, json } = await insert('1', {}, { company: ['a', 'b'] });
    expect([outcome, json.detail]).to.satisfy(
      ([code, detail]: string[]) => code === 'access_denied' && detail!.includes('a list'),
    );
  });

  it('add a row once for each user and Idempotency-Key, also after it was edited or deleted', async () => {
    await start({});
    const [first, twin] = await Promise.all([insert('1', { text: 'x' }), insert('1', { text: 'x' })]);
    const { key } = first.json;
    expect(key, 'the recipe of keys is a stored format').to.equal('ac21b102-7c86-88c1-8264-28138bf996da');
    expect([twin.json.key, [first, twin].filter(({ json }) => json.repeated).length]).to.deep.equal([key, 1]);
    const { at, ...row } = await stored(key);
    expect(row).to.deep.equal({ text: 'x', company: 'a', author: 'ana', status: 'open' });
    expect(at).to.be.closeTo(node.clock.nowMs(), 60_000);
    expect((await insert('1', {}, { sub: 'bob' })).json.key).not.to.equal(key);
    await patch(key, { status: 'done' });
    expect((await insert('1', { text: 'y' })).json).to.include({ key, repeated: true });
    expect(await stored(key)).to.include({ text: 'x', status: 'done' });
    await remove(key);
    expect((await insert('1', { text: 'y' })).json).to.include({ key, repeated: true });
    expect(await stored(key)).to.equal(undefined);
  });

  it('add a row to a table whose keys are JSON', async () => {
    await start({}, {}, { key: 'json' });
    const { outcome, json } = await insert('1', { text: 'x' });
    expect(outcome).to.equal(200);
    expect(await stored(encodeURIComponent(json.key))).to.include({ text: 'x' });
    expect((await insert('1', { text: 'y' })).json).to.include({ key: json.key, repeated: true });
  });

  it("limit a user's rows, and the shown bytes of a row", async () => {
    const large = { ...own, text: 'x'.repeat(300), secret: 'x'.repeat(9_000) };
    await start({ k: large }, { rowsMax: 3, rowBytesMax: 200 });
    const outcomes = await Promise.all(['1', '2', '3', '4'].map((id) => insert(id, {})));
    expect(outcomes.map(({ outcome }) => outcome).sort()).to.deep.equal([200, 200, 'view_full', 'view_full']);
    const added = outcomes.findIndex(({ outcome }) => outcome === 200);
    expect((await insert(`${added + 1}`, {})).json).to.include({ repeated: true });
    expect((await insert('1', {}, { company: 'b', sub: 'bob' })).outcome).to.equal(200);
    await remove(outcomes[added]!.json.key);
    expect((await insert('5', { text: 'x'.repeat(200) })).outcome).to.equal('value_too_large');
    expect((await insert('5', {})).outcome).to.equal(200);
    const grown = await patch('k', { text: 'x'.repeat(301) });
    expect(grown.outcome).to.equal('value_too_large');
    expect(grown.json.detail).to.include('up to 200 bytes');
    expect((await patch('k', { text: 'x'.repeat(299) })).outcome).to.equal(200);
  });

  describe('with bytesMax', () => {
    const limited = { bytesMax: 3_000, fields: ['text', 'status', 'due', 'address.city', 'tags'] };
    /** Returns the body that makes an open row count with this size. */
    const sized = (bytes: number) => ({ text: 'x'.repeat(bytes - 100 - J({ text: '', status: 'open' }).length) });
    const outcomesOf = async (all: ReturnType<typeof send>[]) => (await Promise.all(all)).map(({ outcome }) => outcome);

    it('limit concurrent inserts by the shown bytes of one company', async () => {
      await start({ k: { ...own, ...sized(1_000), secret: 'x'.repeat(9_000) } }, limited);
      const outcomes = await outcomesOf(['0', '1', '2', '3'].map((id) => insert(id, sized(1_000))));
      expect(outcomes).to.have.members([200, 200, 'view_full', 'view_full']);
      expect((await insert(`${outcomes.indexOf(200)}`, {})).json).to.include({ repeated: true });
      expect((await insert('4', {}, { sub: 'colleague' })).json.detail).to.include('(bytesMax)');
      expect((await insert('4', sized(3_000), { company: 'b' })).outcome).to.equal(200);
      await remove('k');
      expect((await insert('5', sized(1_001))).outcome).to.equal('view_full');
      expect((await insert('5', `{"text":"${'\\u0078'.repeat(500)}"}`)).outcome).to.equal('view_full');
      expect((await insert('5', sized(1_000))).outcome).to.equal(200);
    });

    it('limit updates that grow rows, and take all others', async () => {
      const row = { ...own, ...sized(500) };
      await start({ a: row, b: row, c: row }, limited);
      const keys = ['a', 'b', 'c'];
      const outcomes = await outcomesOf(keys.map((key) => patch(key, sized(2_000))));
      expect(outcomes).to.have.members([200, 'view_full', 'view_full']);
      const [large, small] = [keys[outcomes.indexOf(200)]!, keys[outcomes.indexOf('view_full')]!];
      expect(await stored(small)).to.deep.equal(row);
      expect((await patch(large, sized(2_000))).outcome).to.equal(200);
      expect((await patch(large, sized(1_900))).outcome).to.equal(200);
      expect((await patch(small, sized(601))).outcome).to.equal('view_full');
      expect((await patch(small, sized(600))).outcome).to.equal(200);
    });

    it('count all pages of a view, and what others have deleted', async () => {
      const rows = Array.from({ length: 30 }, (_, i) => [i, { ...own, ...sized(45_000) }]);
      await start(Object.fromEntries(rows), { ...limited, bytesMax: 30 * 45_000 });
      expect((await insert('1', {})).outcome).to.equal('view_full');
      await ask(node, 'DELETE', '/rpc?key=0', { headers: root });
      skip(10_000);
      expect((await insert('1', {})).outcome).to.equal(200);
    });

    it('count a write that is under way while the rows are counted anew', async () => {
      await start({}, limited);
      const { writes } = node.table;
      const beginOwners = writes.beginOwners.bind(writes);
      let second: unknown;
      writes.beginOwners = async (key) => {
        writes.beginOwners = beginOwners;
        skip(10_000);
        second = (await insert('2', sized(2_000))).outcome;
        await beginOwners(key);
      };
      expect([(await insert('1', sized(2_000))).outcome, second]).to.deep.equal([200, 'view_full']);
    });

    /** Returns the size of a company's empty view. */
    async function emptySize(): Promise<ViewSize> {
      await start({}, limited);
      const { table } = node;
      const query = table.query.bind(table);
      let view: View | undefined;
      table.query = (asked, ...rest) => {
        view = asked.view;
        if (asked.user === 'greedy') return Promise.reject(new BitacoraError('query_too_slow', 'No memory is left.'));
        return query(asked, ...rest);
      };
      expect((await insert('1', sized(4_000))).outcome).to.equal('view_full');
      return ViewSize.of(table, view!);
    }

    it('count in working memory until the table stops', async () => {
      await emptySize();
      const heldBytes = () => node.table.working.account.bytesOf('bookkeeping');
      const bytesBefore = heldBytes();
      await node.table.stop();
      expect(bytesBefore - heldBytes()).to.be.above(1_000);
    });

    it('count their inserts in the memory budget until those are old', async () => {
      const size = await emptySize();
      const { table } = node;
      const extraBytes = () => table.memory!.usedBytes - bytesOf([table.store]);
      const later = node.clock.after.bind(node.clock);
      node.clock.after = (ms, call) => later(ms === 60_000 ? 1 : ms, call);
      (await size.take({ rows: 1, bytes: 1 }, 'ana')).settle(unchanged);
      expect(extraBytes()).to.equal(0);
      expect((await insert('2', {})).outcome).to.equal(200);
      expect(extraBytes()).to.be.within(200, 500);
      skip(1.1 * table.store.tombstoneRetentionMs);
      await until(() => extraBytes() === 0);
    });

    it('get the room of a write that fails while the rows are counted anew', async () => {
      const size = await emptySize();
      const failing = await size.take({ rows: 1, bytes: 2_000 }, 'ana');
      skip(10_000);
      const next = size.take({ rows: 1, bytes: 2_000 }, 'ana');
      failing.settle(unchanged);
      expect((await next).refusal).to.equal(undefined);
    });

    it("do not fail with a colleague's count", async () => {
      const size = await emptySize();
      skip(10_000);
      const all = await Promise.allSettled(['greedy', 'ana'].map((user) => size.take({ rows: 1, bytes: 1 }, user)));
      expect(all.map(({ status }) => status)).to.deep.equal(['rejected', 'fulfilled']);
    });

    it('count the keys of deleted rows for as long as tombstones stay, whoever has deleted them', async () => {
      await start({}, limited);
      for (const id of ['1', '2', '3']) {
        await ask(node, 'DELETE', `/rpc?key=${(await insert(id, {})).json.key}`, { headers: root });
      }
      skip(20_000);
      expect((await insert('4', sized(2_701))).json.detail).to.include('keys of deleted rows');
      skip(1.1 * node.table.store.tombstoneRetentionMs);
      expect((await insert('4', sized(3_000))).outcome).to.equal(200);
    });
  });

  it('refuse an Idempotency-Key whose row belongs to other claims, and take any other for a retry', async () => {
    const set = J({ company: { $claim: 'company' }, author: { $claim: 'name' }, status: 'open' });
    const view = { where: J({ company: { $claim: 'company' }, status: 'open' }), insert: { fields: ['text'], set } };
    await start({}, view, { types: { company: 'number' } });
    const { key } = (await insert('1', {}, { company: 7, name: 'Ana' })).json;
    for (const status of ['open', 'done']) {
      await put(key, { company: 7, author: 'Ana', status });
      const other = await insert('1', {}, { company: 9, name: 'Ana' });
      expect([other.status, other.outcome]).to.deep.equal([409, 'idempotency_key_reused']);
      expect((await insert('1', {}, { company: '7', name: 'Anna' })).json).to.include({ key, repeated: true });
    }
    expect(node.table.rowCount).to.equal(1);
  });

  /** Sends one Idempotency-Key for each of the companies in turn. */
  async function insertIn(...companies: string[]): Promise<unknown[]> {
    const outcomes = [];
    for (const company of companies) outcomes.push((await insert('1', {}, { company })).outcome);
    return outcomes;
  }

  for (const where of [{ author: { $claim: 'sub' } }, { region: { $claim: 'writes' } }]) {
    it(`refuse one Idempotency-Key for two companies if the view tests only the ${Object.keys(where)}`, async () => {
      const set = J({ company: { $claim: 'company' }, author: { $claim: 'sub' }, ...where });
      await start({}, { where: J(where), insert: { fields: ['text'], set } });
      expect(await insertIn('a', 'b', 'a')).to.deep.equal([200, 'idempotency_key_reused', 200]);
      expect((await insert('1', {}, { company: 'b' })).json.detail).to.include('The first insert is stored');
    });
  }

  it('tell by the log whose a deleted row was, and refuse a repetition once it is compacted', async () => {
    await start({});
    const { key } = (await insert('1', {})).json;
    await remove(key);
    await ask(node, 'DELETE', `/rpc?key=${key}`, { headers: root });
    expect(await insertIn('b', 'a')).to.deep.equal(['idempotency_key_reused', 200]);
    node.log.compact(await node.log.highWatermarks(), 0);
    expect(await insertIn('b', 'a')).to.deep.equal(['idempotency_key_reused', 'idempotency_key_reused']);
    expect(node.table.rowCount).to.equal(0);
  });

  it('ask for another retry if the search for a deleted row gets no memory', async () => {
    await start({});
    await remove((await insert('1', {})).json.key);
    node.table.working.log.run = () => Promise.reject(new BitacoraError('query_too_slow', 'Ask for fewer groups.'));
    expect(await insertIn('a')).to.deep.equal(['too_many_log_queries']);
  });

  it('tell a retry from another company at a node that has not read the row', async () => {
    await start({});
    await insertIn('a');
    node.table.view = () => undefined;
    node.table.reads.reach = async ({ level }) => {
      if (level !== 'local') throw new BitacoraError('not_caught_up', 'The node lags.');
    };
    expect((await insert('1', {})).json).to.include({ repeated: true, applied: false });
    expect(await insertIn('b')).to.deep.equal(['idempotency_key_reused']);
  });

  it('take an insert for a retry after its row was handed to a colleague', async () => {
    await start({}, { where: '{"author":{"$claim":"sub"}}' });
    const { key } = (await insert('1', {})).json;
    await put(key, { ...own, author: 'colleague' });
    expect((await insert('1', {})).json).to.include({ key, repeated: true });
  });

  it('refuse one Idempotency-Key for two companies of a claim with a list', async () => {
    const where = '{"company":{"$in":{"$claim":"company"}}}';
    await start({}, { where, fields: ['company', ...notes.fields], insert: { fields: ['company'] }, delete: {} });
    const add = async (company: string) => (await insert('1', { company }, { company: ['a', 'b'] })).outcome;
    expect([await add('a'), await add('b'), await add('a')]).to.deep.equal([200, 'idempotency_key_reused', 200]);
  });

  it('need the right to write without a prefix, and a rule of their kind', async () => {
    await start({ a: own });
    for (const writes of ['none', 'few']) {
      expect((await patch('a', {}, {}, { writes })).outcome).to.equal('access_denied');
    }
    const { insert: _, update, delete: __, ...readOnly } = notes;
    node.table.views = new Map([['notes', new NamedView({ ...readOnly, update: update! })]]);
    expect([(await remove('a')).outcome, (await insert('1', {})).outcome]).to.deep.equal(['read_only', 'read_only']);
  });

  it('are forwarded only by nodes, and leave no size behind when their rows are deleted', async () => {
    await start({});
    const { key } = (await insert('1', {})).json;
    const calls = [{ name: node.table.writes.viewChange.name, args: {} }];
    const peers = new TableApi(node.table, { entry: { name: 'x', key: 'x', grants: [] } } as unknown as Client).peers;
    const refusal = await peers.writeAsOwner({ topic: '', partition: 0, timeoutMs: 1, calls }).catch((error) => error);
    expect(refusal.detail).to.include('Only nodes');
    await remove(key);
    expect(node.table.sizeLimit.usedBytes).to.equal(0);
    node.table.sizeLimit.bytesMax = 1_000;
    expect((await ask(node, 'DELETE', `/rpc?key=${'k'.repeat(2_000)}`, { headers: root })).status).to.equal(507);
  });

  it('go on while memory can drop the tombstones that they leave, unlike deletions of missing keys', async () => {
    await start({});
    node.table.sizeLimit.bytesMax = 1_000;
    for (let i = 0; i < 30; i += 1) expect((await remove((await insert(`${i}`, {})).json.key)).outcome).to.equal(200);
    expect((await ask(node, 'DELETE', '/rpc?key=k', { headers: root })).status).to.equal(507);
  });

  it("go on beside tombstones that must stay, until the node's memory is short", async () => {
    const memory = new MemoryBudget(2 ** 22);
    await start({}, {}, {}, memory);
    const { sizeLimit, store } = node.table;
    memory.tombstones.delete(store);
    sizeLimit.bytesMax = 1_000;
    for (let i = 0; i < 30; i += 1) expect((await remove((await insert(`${i}`, {})).json.key)).outcome).to.equal(200);
    expect(sizeLimit.usedBytes).to.equal(0);
    expect((await ask(node, 'DELETE', '/rpc?key=k', { headers: root })).status).to.equal(507);
    Object.assign(memory, { bytesMax: memory.usedBytes / 0.76 });
    expect((await put('k', 1)).text).to.include('sizeMax');
  });

  it("say nothing of the node's memory when it is full", async () => {
    await start({ k: own }, {}, {}, new MemoryBudget(2 ** 20));
    for (let i = 0; (await put(`filler${i}`, { text: 'x'.repeat(10_000) })).status === 200; i += 1) {}
    const text = 'x'.repeat(15_000);
    for (const { json } of [await patch('k', { text }), await insert('1', { text })]) {
      expect(json.code).to.equal('memory_full');
      expect(json.detail).to.not.match(/\d/);
    }
  });

  it('edit Avro, and quote nothing of a row that would not fit its schema', async () => {
    const server = await scriptedRegistry();
    const registry = new SchemaRegistry({ url: server.url }, { clock: systemClock, logger: silentLogger });
    ends.push(
      () => registry.stop(),
      () => server.stop(),
    );
    const fields = ['company', 'status', 'text', 'secret'].map((name) => ({ name, type: 'string', default: '' }));
    const schema = { type: 'record', name: 'Note', fields };
    server.answers['schemas/ids/1'] = server.answers['subjects/test-value/versions/latest'] = registered(schema, {
      id: 1,
    });
    const insertRule = { fields: ['text'], set: '{"company":{"$claim":"company"}}' };
    await start({}, { insert: insertRule, delete: {} }, { value: 'registry', registry });
    const row = { company: 'a', status: 'open', text: '', secret: 'hidden' };
    const bytes = Buffer.concat([framingOf({ id: 1 }), avsc.Type.forSchema(schema as avsc.Schema).toBuffer(row)]);
    node.log.appendForeign(0, Buffer.from('k'), bytes, Date.now());
    const refused = await patch('k', { text: 5 });
    expect([refused.outcome, /hidden|secret|Note/.test(refused.text)]).to.deep.equal(['value_mismatch', false]);
    await patch('k', { text: 'x' });
    expect(await stored('k')).to.deep.equal({ ...row, text: 'x' });
    const { key } = (await insert('1', { text: 'y' })).json;
    expect(await stored(key)).to.deep.equal({ company: 'a', status: '', text: 'y', secret: '' });
  });

  it('come from the web client, which repeats an insert whose response was lost', async () => {
    await start({});
    const preflight = { Origin: 'https://app.example', 'Access-Control-Request-Method': 'POST' };
    const { headers } = await ask(node, 'OPTIONS', '/rpc/insert', { headers: preflight });
    expect(headers['access-control-allow-headers']).to.include('Idempotency-Key');
    const { fetch } = globalThis;
    ends.push(() => Object.assign(globalThis, { fetch }));
    globalThis.fetch = async (...args) => {
      globalThis.fetch = fetch;
      await fetch(...args);
      throw new Error('The connection has broken.');
    };
    const table = connect({ url: `http://127.0.0.1:${node.port}`, token: tokenWith() }).table<{ text: string }>(
      'notes',
    );
    const { key, repeated } = await table.insert({ text: 'x' });
    await table.patch(key, { text: 'y' });
    const { entries } = await table.query({ fields: ['text'] });
    expect([repeated, entries.map(({ value }) => value)]).to.deep.equal([true, [{ text: 'y' }]]);
    const leaving = new AbortController();
    globalThis.fetch = (...args) => fetch(...args).finally(() => leaving.abort());
    const error = await table.insert({ text: 'z' }, { signal: leaving.signal }).catch((thrown) => thrown);
    expect(await table.insert({ text: 'z' }, { idempotencyKey: error.idempotencyKey })).to.include({ repeated: true });
  });
});
