import { expect } from 'chai';
import { FieldCheck } from '../../../../src/query/hints/field-check.ts';
import { Relations } from '../../../../src/query/include-plan.ts';
import { type BoundView, NamedView, type ViewSettings } from '../../../../src/query/named-view.ts';
import { parseQuery } from '../../../../src/query/query.ts';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { TableApi } from '../../../../src/table/api/table-api.ts';
import { Deadline, linearizable, local } from '../../../../src/table/consistency.ts';
import { fieldsPerSample } from '../../../../src/table/execute/hints.ts';
import { Rights } from '../../../../src/table/rights.ts';
import { View } from '../../../../src/table/view.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { LiveStream } from '../../../support/clients/live-stream.ts';
import { bearer, TestIssuer } from '../../../support/fakes/issuer.ts';
import { TurnCounter } from '../../../support/judges/turn-counter.ts';
import { AccessFile, linesOf, tokenOf } from '../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { CopiedTopic, type TopicOptions } from '../../../support/rigs/copy-rig.ts';
import { silentLogger } from '../../../support/rigs/kafka-log.ts';
import { until } from '../../../support/until.ts';

const mine: ViewSettings = {
  name: 'mine',
  where: '{"company":{"$claim":"company"}}',
  fields: ['id', 'status', 'address', 'at'],
  relations: [],
};

describe('a view', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: TestNode;
  let orders: CopiedTopic;
  let lines: CopiedTopic;
  let streams: LiveStream[];

  before(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    const jwts = 'users jwt:acme/sub=ana read:mine\nfew jwt:acme/sub=bob read:mine/a';
    file.write(linesOf({ root: ['admin'] }) + jwts);
  });
  after(async () => {
    await issuer.stop();
    file.remove();
  });
  afterEach(async () => {
    for (const stream of streams) stream.close();
    await Promise.all([node.stop(), orders.table.stop(), lines.table.stop()]);
  });

  function define(view: Partial<ViewSettings>): void {
    orders.table.views = new Map([['mine', new NamedView({ ...mine, ...view })]]);
  }

  async function write(rows: Record<string, object | string | null>, topic = orders): Promise<void> {
    for (const [key, row] of Object.entries(rows)) {
      topic.write(key, row === null || typeof row === 'string' ? row : JSON.stringify(row));
    }
    await topic.table.scanHere(linearizable);
  }

  async function start(
    rows: Parameters<typeof write>[0],
    view: Partial<ViewSettings> = {},
    options: TopicOptions = {},
  ) {
    streams = [];
    orders = new CopiedTopic('orders', options);
    lines = new CopiedTopic('lines', { table: { indexes: [['order']] } });
    define(view);
    for (const { table } of [orders, lines]) {
      await table.run();
      await until(() => table.isReadyHere && table.indexes!.all.every(({ isBuilt }) => isBuilt));
    }
    await write(rows);
    const otherTables = [orders.table, lines.table];
    node = await startReadyNode({ accessFile: file.path, issuers: [issuer.settings()], otherTables });
    issuer.nowMs = () => node.clock.nowMs();
  }

  async function send(method: string, path: string, body?: object, claims: object | string = { company: 'a' }) {
    const headers = {
      ...bearer(typeof claims === 'string' ? claims : issuer.token(claims)),
      'Content-Type': 'application/json',
    };
    const answer = await ask(node, method, path, { headers, ...(body && { body: JSON.stringify(body) }) });
    return { ...answer, json: JSON.parse(answer.text) };
  }
  const query = (body: object, claims?: object | string) => send('POST', '/rpc/query?table=mine', body, claims);
  const keysOf = async (body: object, claims?: object): Promise<string[]> => {
    const { json, text } = await query(body, claims);
    expect(json.entries, text).to.be.an('array');
    return json.entries.map(({ key }: { key: string }) => key);
  };
  async function follow(queries: object, company = 'a'): Promise<LiveStream> {
    const headers = bearer(issuer.token({ company }));
    streams.push(await LiveStream.open(node.port, queries, { parameters: 'table=mine', headers }));
    return streams.at(-1)!;
  }

  const some = {
    a1: { id: 1, company: 'a', status: 'open', margin: 'secret' },
    a2: { id: 2, company: 'a', status: 'paid' },
    b1: { id: 3, company: 'b', status: 'open' },
    broken: '{"company":"a",}',
  };

  it('is called a view by the error of an include that names it', async () => {
    await start(some);
    const include = { other: { table: 'mine', key: 'id' } };
    const { json } = await send('POST', '/rpc/query?table=orders', { include }, tokenOf('root'));
    expect(json.code).to.equal('table_unknown');
    expect(json.detail).to.include('"mine" is a view, and a view cannot be included');
  });

  it('shows its own rows and fields, and counts no others', async () => {
    await start(some);
    const { json } = await query({ where: { status: 'open' } });
    expect(json.entries.map(({ value }: { value: object }) => value)).to.deep.equal([{ id: 1, status: 'open' }]);
    expect(json).to.include({ examined: 1, index: null }).and.not.have.property('notJson');
    expect((await query({ count: true })).json).to.include({ count: 2, examined: 2 });
    expect((await query({ group: { values: { ids: { $sum: 'id' } } } })).json.groups).to.deep.equal([{ ids: 3 }]);
    expect((await query({ where: { id: 'x' } })).json).to.not.have.property('hints');
    expect(await keysOf({}, { sub: 'bob', company: 'b' })).to.deep.equal([]);
    expect((await send('GET', '/rpc/query?table=orders')).status).to.equal(403);
  });

  it('answers for a row of another company as for a missing one, also in a batch', async () => {
    await start(some);
    expect((await send('GET', '/rpc?table=mine&key=a1')).json.value).to.deep.equal({ id: 1, status: 'open' });
    const headers = { ...bearer(issuer.token({ company: 'a' })), Accept: 'application/octet-stream' };
    expect((await ask(node, 'GET', '/rpc?table=mine&key=a1', { headers })).text).to.equal('{"id":1,"status":"open"}');
    const both = async () => {
      const { status, text } = await send('GET', '/rpc?table=mine&key=b1&consistency=linearizable');
      return [
        status,
        text,
        (await send('POST', '/rpc/batch?table=mine', { keys: ['b1', 'a2', 'broken'] })).json.values,
      ];
    };
    const hidden = await both();
    expect(hidden[0]).to.equal(404);
    expect(hidden[2][1].value).to.deep.equal({ id: 2, status: 'paid' });
    await write({ b1: null, broken: null });
    expect(await both()).to.deep.equal(hidden);
  });

  it('finds its own row by a text that also names a hidden one', async () => {
    await start({ '{"id":7}': some.a1, 7: some.b1 }, {}, { key: 'json' });
    expect((await send('GET', '/rpc?table=mine&key=7')).json.value).to.deep.equal({ id: 1, status: 'open' });
    expect((await send('GET', '/rpc?table=mine&key=7', undefined, { company: 'b' })).json.value.id).to.equal(3);
    for (const key of ['7', '8', 'no%20JSON']) {
      expect((await send('GET', `/rpc?table=mine&key=${key}`, undefined, { company: 'c' })).status).to.equal(404);
    }
  });

  it('does not find a row that has left by the bytes of its former spelling', async () => {
    await start({ '{"id":1}': some.a1, '{"id":2}': some.a2, '{"id":3}': some.a1 }, {}, { key: 'json' });
    await write({ '{"id": 1}': { ...some.a1, company: 'b' }, '{"id": 2}': null });
    const keys = [1, 2, 3].map((id) => btoa(`{"id":${id}}`));
    const { values } = (await send('POST', '/rpc/batch?table=mine', { keys, keyEncoding: 'base64' })).json;
    expect(values.map(({ status = 200 }) => status)).to.deep.equal([404, 404, 200]);
  });

  it('quotes a key that looks like a number once the table has other kinds of keys, even hidden ones', async () => {
    const keyOf = (type: string, payload: unknown): string => JSON.stringify({ schema: { type }, payload });
    await start({ [keyOf('string', '42')]: some.a1 }, {}, { key: 'connect' });
    expect(await keysOf({})).to.deep.equal(['42']);
    await write({ [keyOf('int32', 42)]: some.b1 });
    expect(await keysOf({})).to.deep.equal(['"42"']);
    for (const key of ['42', '%2242%22']) {
      expect((await send('GET', `/rpc?table=mine&key=${key}`)).json.value).to.deep.equal({ id: 1, status: 'open' });
    }
  });

  it('refuses claims that are missing or of another type, and never reads one as an operator', async () => {
    await start(some);
    for (const company of [undefined, null, { $ne: 'x' }, ['a'], 2 ** 60, '\ud800']) {
      const { status, text } = await query({}, { company });
      expect(status, JSON.stringify(company)).to.equal(403);
      expect(text).to.include('needs a JWT');
    }
    expect((await query({}, tokenOf('root'))).status).to.equal(403);
    expect(await keysOf({}, { company: '{"$ne":"x"}' })).to.deep.equal([]);
    define({ where: '{"company":{"$in":{"$claim":"company"}}}' });
    expect(await keysOf({}, { company: ['b', 'c'] })).to.deep.equal(['b1']);
    expect(await keysOf({}, { company: 'b' })).to.deep.equal(['b1']);
  });

  it('lets no value of another kind pass a negation', async () => {
    const values = { a: false, b: true, c: 'true', d: 1, e: null, f: undefined, g: [], h: [false] };
    const rows = Object.entries(values).map(([key, hidden]) => [key, { company: 7, hidden }]);
    await start(Object.fromEntries(rows), { where: '{"hidden":{"$ne":true}}' });
    expect(await keysOf({})).to.deep.equal(['a', 'e', 'f', 'g', 'h']);
    for (const negation of ['{"$nin":{"$claim":"company"}}', '{"$not":{"$gte":{"$claim":"company"}}}']) {
      define({ where: `{"$or":[{"company":${negation}}]}` });
      expect(await keysOf({}, { company: '7' })).to.deep.equal([]);
      expect(await keysOf({}, { company: 8 })).to.have.length(rows.length);
    }
  });

  it('judges the kind of each item of an array, also in a negated $elemMatch', async () => {
    const values = { a: ['x', '8'], b: ['x', '7'], c: ['x', 7], d: [null, 7], e: [['7']], f: 7 };
    const rows = Object.entries(values).map(([key, ids]) => {
      return [key, { ids, bans: Array.isArray(ids) ? ids.map((id) => ({ id })) : { id: '7' } }];
    });
    await start(Object.fromEntries(rows), {}, { table: { columns: ['ids'] } });
    const company = { $claim: 'company' };
    for (const where of [
      { ids: { $ne: company } },
      { ids: { $not: { $elemMatch: { $eq: company } } } },
      { 'bans.id': { $nin: company } },
      { bans: { $not: { $elemMatch: { id: company } } } },
    ]) {
      define({ where: JSON.stringify(where) });
      expect(await keysOf({}, { company: '7' }), JSON.stringify(where)).to.deep.equal(['a']);
    }
  });

  it('takes as many negations as a filter may have', async () => {
    const flags = Array.from({ length: 100 }, (_, i) => [`flag${i}`, { $ne: true }]);
    await start({ a: { flag0: false }, b: { flag99: 1 } }, { where: JSON.stringify(Object.fromEntries(flags)) });
    expect(await keysOf({})).to.deep.equal(['a']);
  });

  it('ends a claim in $prefix with its separator', async () => {
    const where = '{"unit":{"$prefix":{"$claim":"company","separator":"/"}}}';
    await start(
      { a: { id: 1, unit: 'acme/x/1' }, b: { id: 2, unit: 'acme2/x' }, c: { id: 3, unit: '7/x' } },
      { where },
    );
    expect(await keysOf({}, { company: 'acme' })).to.deep.equal(['a']);
    expect(await keysOf({}, { company: 7 })).to.deep.equal(['c']);
    for (const company of ['', 'acme/x', ['acme']]) expect((await query({}, { company })).status).to.equal(403);
  });

  it('logs a claim of the wrong kind and misspelt fields once, and tells its client nothing', async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (line: unknown) => /^view/.test(`${line}`) && warnings.push(`${line}`) };
    const view = { where: '{"company":{"$claim":"company"},"delted":{"$ne":true}}', fields: ['id', 'statsu'] };
    await start({ a1: { id: 1, company: 7, status: 'open', deleted: false } }, view, { table: { logger } });
    const { json } = await query({}, { company: '7' });
    expect(json).to.deep.include({ entries: [] }).and.not.have.property('hints');
    await until(() => warnings.length >= 3);
    await query({}, { company: '7' });
    expect(warnings).to.have.length(3);
    for (const part of [
      /"company" holds numbers.* the type number/,
      /Did you mean "status"/,
      /Did you mean "deleted"/,
    ]) {
      expect(warnings.join('\n')).to.match(part);
    }
  });

  it('keeps the value of a claim out of the log', async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (line: unknown) => /^view/.test(`${line}`) && warnings.push(`${line}`) };
    await start({ a1: { id: 1, company: 'a' } }, { fields: ['id'] }, { table: { logger } });
    await query({}, { company: 4_711 });
    expect(await until(() => warnings[0]))
      .to.include('"company" holds text')
      .and.not.include('4711');
  });

  it('keeps a claim in single quotes out of the log', async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (line: unknown) => /^view/.test(`${line}`) && warnings.push(`${line}`) };
    await start({ a1: { id: 1, company: 'a' } }, { fields: ['id'] }, { table: { logger } });
    await query({}, { company: "'4711'" });
    expect(await until(() => warnings[0]))
      .to.include('single quotes')
      .and.not.include('4711');
  });

  it('compares its fields with the sample in many turns, also if each part of the work is short', async () => {
    await start(some, { where: '{}', fields: Array.from({ length: 160 }, (_, i) => `f${i}`) });
    const { table } = orders;
    const turns = new TurnCounter(0);
    turns.count(FieldCheck.prototype, 'hint');
    try {
      const view = View.all.through(table.views.get('mine')!.bind(undefined, undefined) as BoundView);
      table.viewChecks.consider(view, table.relations);
      await until(() => turns.steps === 160);
    } finally {
      turns.stop();
    }
    expect(turns.most).to.be.at.most(fieldsPerSample);
  });

  it('logs the misspelt key of a relation and a number for a text, and advises no index on a misspelt field', async () => {
    const logged: string[] = [];
    const keep = (line: unknown) => void logged.push(`${line}`);
    const table = { logger: { ...silentLogger, warn: keep, info: keep } };
    const rows = Array.from({ length: 1_000 }, (_, id) => [`a${id}`, { id, company: 'a', order: 1 }]);
    await start(Object.fromEntries(rows), { fields: ['id'], relations: ['line'] }, { table });
    orders.table.relations = new Relations('{"line":{"table":"lines","key":"ordr","fields":["sku"]}}');
    await query({}, { company: 7 });
    await until(() => /"company" holds text.* a claim .*Did you mean "order"/.test(logged.join()));
    define({ where: '{"compny":"a"}' });
    const { queryLog, clock, views } = orders.table;
    const asked = new Rights(orders.table, undefined, true, views.get('mine')).readable.ask(parseQuery({}));
    queryLog.note(asked, false, clock.monotonicMs() - 1_000, await orders.table.query(asked, local));
    const { advice, addIndexes } = queryLog.slowest.find((each) => each.query.includes('compny'))!;
    expect(advice).to.include('If the node warns of a field');
    expect(addIndexes).to.deep.equal([]);
  });

  it('tells the client and the log what a token has in place of the claim', async () => {
    await start(some);
    const kinds = { missing: undefined, null: null, 'an object': {}, 'a list, for which the view needs $in': ['x'] };
    for (const [kind, company] of Object.entries(kinds)) {
      for (const text of [(await query({}, { company })).json.detail, node.complaints.at(-1)]) {
        expect(text).to.include(`In this token, it is ${kind}.`);
      }
    }
    expect((await query({}, tokenOf('root'))).json.detail).to.include('This request has no JWT.');
  });

  it('matches a number with its text in a claim if the field has the type number', async () => {
    const rows = { a1: { company: 7 }, a2: { company: '7' }, b1: { company: 70 } };
    await start(rows, {}, { types: { company: 'number' }, table: { indexes: [['company']] } });
    for (const company of ['7', 7]) expect(await keysOf({}, { company })).to.deep.equal(['a1', 'a2']);
    expect((await send('GET', '/rpc?table=mine&key=a1', undefined, { company: '7' })).status).to.equal(200);
    const stream = await follow({ all: { where: { id: null } } }, '7');
    await stream.until('all');
    await write({ b1: { company: 7 } });
    await stream.until('all', ({ entries }) => entries.length === 3);
  });

  it('refuses queries that name hidden fields, and requests that it cannot honour', async () => {
    await start(some);
    const hidden = [{ where: { $or: [{ margin: 1 }] } }, { sort: ['-company'] }, { fields: ['margin'] }];
    for (const body of [...hidden, { group: { by: ['margin'] } }, { where: { 'status..x': 1 } }]) {
      expect((await query(body)).json.detail).to.include('has no field');
    }
    const root = tokenOf('root');
    define({ where: '{}' });
    for (const path of ['/scan?', '/watch?', '/history?key=a1&', '/cluster?key=a1&', '?headers=true&key=a1&']) {
      expect((await send('GET', `/rpc${path}table=mine`, undefined, root)).json.detail, path).to.include('is a view');
    }
    expect((await send('PUT', '/rpc?table=mine&key=a1', {}, root)).json.code).to.equal('read_only');
    const api = new TableApi(orders.table, undefined, undefined, undefined, orders.table.views.get('mine'));
    const key = Buffer.from('a1');
    for (const use of [() => api.reads.read(key), () => api.reads.check(key), () => api.checkHasBytes()]) {
      expect(use).to.throw('is a view');
    }
    expect(await api.reads.readMany([key], local, 1).catch(String)).to.include('is a view');
  });

  it('lets no path and no search find a hidden member, even with an index', async () => {
    const rows = {
      a1: { company: 'a', 'address.zip': '9', margin: 'secret' },
      a2: { company: 'a', address: { zip: '1' }, status: 'no secret' },
      a3: '{"company":"a","address\\u002ezip":"9"}',
    };
    await start(rows, {}, { table: { indexes: [['address.zip']] } });
    expect(await keysOf({ where: { 'address.zip': '9' } })).to.deep.equal([]);
    expect(await keysOf({ where: { 'address.zip': { $prefix: '9' } } })).to.deep.equal([]);
    expect(await keysOf({ where: { 'address.zip': null } })).to.deep.equal(['a1', 'a3']);
    expect(await keysOf({ sort: ['-address.zip'] })).to.deep.equal(['a2', 'a1', 'a3']);
    expect((await query({ group: { by: ['address.zip'] } })).text).to.not.include('"9"');
    expect((await query({ fields: ['address.zip'] })).text)
      .to.include('"zip":"1"')
      .and.not.include('"9"');
    expect(await keysOf({ where: { $search: 'secret' } })).to.deep.equal(['a2']);
    expect(await keysOf({ where: { $search: 'a3' } })).to.deep.equal(['a3']);
  });

  it('lets no path find a hidden member that its own filter tests', async () => {
    const rows = {
      a1: { company: 'a', n: '12', 'address.owner': 'secret', user: { 'name.full': 'secret', 'name.pin': 77 } },
      a2: { company: 'a', n: '13', address: { owner: 'ana' }, user: {} },
      a3: { company: 'a', n: '23', address: { owner: 'ana' }, user: {} },
    };
    const where = '{"company":"a","n":{"$prefix":"1"},"address.owner":{"$ne":null},"user":{"$exists":true}}';
    await start(
      rows,
      { where, fields: ['address', 'user.name'] },
      { types: { n: 'number', 'user.name.pin': 'number' } },
    );
    for (const field of ['address.owner', 'user.name.full']) {
      expect(await keysOf({ where: { [field]: 'secret' } }), field).to.deep.equal([]);
      expect((await query({ group: { by: [field] } })).text)
        .to.include('null}')
        .and.not.include('secret');
    }
    expect(await keysOf({ where: { 'user.name.pin': { $prefix: '7' } } })).to.deep.equal([]);
    expect(await keysOf({ where: { 'address.owner': { $prefix: 'a' } } })).to.deep.equal(['a2']);
    expect(await keysOf({ sort: ['address.owner'] })).to.deep.equal(['a1', 'a2']);
  });

  it('chooses the index that leads to its own rows, and follows the clock for a client', async () => {
    const indexes = [['status', 'id'], ['company'], ['company', 'id']];
    await start({ ...some, a3: { company: 'a', at: '2025-12-31T23:30:00Z' } }, {}, { table: { indexes } });
    expect((await query({ where: { status: 'open' }, sort: ['id'] })).json.index).to.equal('company,id');
    expect(await keysOf({ where: { at: { $gt: { $now: '-1h' } } } })).to.deep.equal(['a3']);
    expect(await keysOf({ where: { at: { $gt: { $now: '-1m' } } } })).to.deep.equal([]);
    define({ where: '{"status":"open","company":{"$claim":"company"}}' });
    expect((await query({ where: { id: { $gt: 0 } }, sort: ['id'] })).json.index).to.equal('company,id');
    expect((await query({ where: { id: 1 } })).json.index).to.equal('company,id');
  });

  it('cuts pages and batches by the shown bytes', async () => {
    const keys = Array.from({ length: 12 }, (_, i) => `a${10 + i}`);
    const large = 'x'.repeat(600_000);
    await start(Object.fromEntries(keys.map((key) => [key, { company: 'a', margin: large }])));
    expect(await keysOf({ limit: 11 })).to.deep.equal(keys.slice(0, 11));
    expect((await query({})).json).to.not.have.property('after');
    expect((await send('POST', '/rpc/batch?table=mine', { keys })).text).to.not.include('answer_too_large');
    define({ fields: ['margin'] });
    const { entries, after } = (await query({})).json;
    expect(entries).to.have.length(2);
    expect(await keysOf({ after })).to.deep.equal(keys.slice(2, 4));
  });

  it('ends a page of large rows when its time is over, and otherwise shows them at one moment', async () => {
    const keys = Array.from({ length: 10 }, (_, i) => `a${i}`);
    await start(Object.fromEntries(keys.map((key) => [key, { id: 1, margin: 'x'.repeat(600_000) }])), { where: '{}' });
    const { table } = orders;
    const { queries } = new TableApi(table, undefined, undefined, undefined, table.views.get('mine'));
    const run = table.query.bind(table);
    const pageWith = (afterFirstRun: () => unknown) => {
      const deadline = new Deadline(table.clock, 10_000);
      table.query = (...given) => {
        table.query = run;
        return run(...given).finally(afterFirstRun);
      };
      return queries.page(parseQuery({}), { ...local, deadline }, { lengthMax: 1e6, showsKeys: false });
    };
    const late = await pageWith(() => table.clock.workMs!(1e10));
    expect(late.entries).to.have.length(2);
    expect(await keysOf({ after: late.after })).to.deep.equal(keys.slice(2));
    const { entries, positions } = await pageWith(() =>
      write({ a0: { id: 0 }, a8: null, a9: { id: 2 }, b: { id: 1 } }),
    );
    expect(entries.map(({ key, json }) => key + json)).to.deep.equal(keys.map((key) => `${key}{"id":1}`));
    expect(positions[0]).to.equal(keys.length);
  });

  it('ends a page before the large rows that it could not save, and stops saving rows afterwards', async () => {
    const keys = Array.from({ length: 24 }, (_, i) => `a${10 + i}`);
    const all = (row: object) => Object.fromEntries(keys.map((key) => [key, { company: 'a', ...row }]));
    await start(all({ id: 1, margin: 'x'.repeat(900_000) }));
    const { table } = orders;
    const listeners = table.store.listeners.with.rowChanging.length;
    const { account } = table.working;
    Object.assign(account, { bytesMax: 500_000 });
    const run = table.query.bind(table);
    table.query = (...given) => {
      table.query = run;
      return run(...given).finally(() => write(all({ id: 2 })));
    };
    const { entries, after } = (await query({})).json;
    expect(entries.map(({ value }: { value: object }) => value)).to.deep.equal(Array(2).fill({ id: 1 }));
    expect(await keysOf({ after })).to.deep.equal(keys.slice(2));
    expect(account.bytesOf('saved_rows')).to.equal(0);
    expect(table.store.listeners.with.rowChanging).to.have.length(listeners);
  });

  it('sends all large rows of a live result', async () => {
    const rows = Array.from({ length: 5 }, (_, i) => [`a${i}`, { company: 'a', margin: 'x'.repeat(600_000) }]);
    await start(Object.fromEntries(rows));
    expect((await (await follow({ all: {} })).until('all')).entries).to.have.length(5);
  });

  it('reports no write in "positions" that the first part of a page of large rows lacks', async () => {
    const rows = Array.from({ length: 10 }, (_, i) => [`a${i}`, { id: 1, company: 'a', margin: 'x'.repeat(600_000) }]);
    await start(Object.fromEntries(rows), { relations: ['lines'] });
    const { table } = orders;
    table.relations = new Relations(
      JSON.stringify({ lines: { table: 'lines', on: { order: 'id' }, fields: ['sku'] } }),
    );
    const before = (await query({ include: ['lines'], limit: 1 })).json.positions;
    const run = table.query.bind(table);
    table.query = (...given) => {
      table.query = run;
      return run(...given).finally(() => write({ a0: { id: 2, company: 'a' } }));
    };
    const { entries, positions } = (await query({ include: ['lines'] })).json;
    expect(entries).to.have.length(10);
    expect([entries[0].value, positions]).to.deep.equal([{ id: 1 }, before]);
  });

  it('includes only the relations that it lists, by name, without a right to their table', async () => {
    await start(some, { relations: ['lines'] });
    const link = { table: 'lines', on: { order: 'id' } };
    orders.table.relations = new Relations(JSON.stringify({ lines: { ...link, fields: ['sku'] }, costs: link }));
    await write({ l1: { order: 1, sku: 'nail', cost: 5 } }, lines);
    const { json } = await send('GET', '/rpc?table=mine&key=a1&include=lines');
    expect(json.included).to.deep.equal({ lines: [{ sku: 'nail' }] });
    expect(json.positions).to.have.keys('mine', 'lines');
    expect((await send('GET', '/tables')).json.tables[0].relations).to.deep.equal({ lines: { fields: ['sku'] } });
    expect((await query({ include: ['lines'] })).json.entries[0].included).to.deep.equal(json.included);
    for (const include of [
      ['costs'],
      ['lines.x'],
      { lines: { fields: ['cost'] } },
      { lines: { where: { cost: 5 } } },
      { lines: link },
    ]) {
      expect((await query({ include })).json.detail).to.include('by name alone');
    }
    define({ relations: ['costs'] });
    expect((await query({ include: ['costs'] })).json.detail).to.include('needs "fields"');
  });

  it('sends a live result only if what it shows has changed, and ends it when the view changes', async () => {
    await start(some);
    // A heartbeat would end the streams too.
    node.clock.after = (delayMs, callback) => (delayMs === 10_000 ? () => {} : systemClock.after(delayMs, callback));
    const ofA = await follow({ all: {}, lacking: { where: { 'address.zip': null } } });
    const ofB = await follow({ all: {} }, 'b');
    await Promise.all([ofA.until('all'), ofA.until('lacking'), ofB.until('all')]);
    const runs = async () => Number(/^bitacora_live_runs_total (\d+)/m.exec(await node.metrics.text())![1]);
    const before = await runs();
    await write({ a1: { ...some.a1, margin: 'another' } });
    await until(async () => (await runs()) >= before + 2);
    await write({ a2: { ...some.a2, company: 'b' }, a4: { company: 'a', 'address.zip': '9' } });
    const keysIn = ({ entries }: { entries: readonly { key: string }[] }) => entries.map(({ key }) => key).join();
    await ofB.until('all', (result) => keysIn(result) === 'a2,b1');
    await Promise.all(['all', 'lacking'].map((name) => ofA.until(name, (result) => keysIn(result) === 'a1,a4')));
    expect(
      ofA
        .eventsOf('all')
        .map(({ result }) => keysIn(result!))
        .filter((keys) => keys === 'a1,a2'),
    ).to.have.length(1);
    define({ fields: ['id'] });
    await write({ a1: { ...some.a1, status: 'now hidden' } });
    // No write concerns the stream of the other company.
    await until(() => ofA.hasEnded && ofB.hasEnded);
    expect(ofA.lines.join()).to.not.include('now hidden');
  });

  it('shows of a record only what it lists', async () => {
    const table = { records: { sinceMs: undefined, bytesMax: undefined } };
    await start({ secret: some.a1, other: some.b1 }, { fields: ['status', '$record.offset'] }, { table });
    const value = { status: 'open', $record: { offset: 0 } };
    expect((await query({})).json.entries[0].value).to.deep.equal(value);
    expect((await send('GET', '/rpc?table=mine&key=0:0')).json.value).to.deep.equal(value);
    expect((await send('GET', '/rpc?table=mine&key=0:1')).status).to.equal(404);
    expect(await keysOf({ where: { $search: 'secret' } })).to.deep.equal([]);
    expect(await keysOf({ where: { $search: 'open' } })).to.deep.equal(['0:0']);
    expect((await query({ where: { '$record.key': 'secret' } })).status).to.equal(400);
  });

  it('is listed without its time fields if its rows take long to find', async () => {
    const others = Array.from({ length: 3_000 }, (_, i) => [`b${i}`, { company: 'b' }]);
    const rows = { ...Object.fromEntries(others), z: { company: 'a', at: '2026-01-01T10:00:00Z' } };
    await start(rows, {}, { types: { at: 'time' }, isSlow: true });
    const [listed] = (await send('GET', '/tables')).json.tables;
    expect(listed).to.deep.include({ table: 'mine', timeFields: [], types: { at: 'time' } });
  });

  it('is listed with its fields for those who may read it', async () => {
    const at = '2026-01-01T10:00:00Z';
    const types = { at: 'time', hidden: 'time', status: 'time' } as const;
    await start(
      { a1: { company: 'a', at, hidden: at }, b1: { company: 'b', status: at } },
      { relations: ['lines.product'] },
      { types },
    );
    const { tables } = (await send('GET', '/tables')).json;
    expect(tables).to.have.length(1);
    expect(tables[0]).to.deep.include({
      table: 'mine',
      view: true,
      hasClaims: true,
      fields: mine.fields,
      timeFields: ['at'],
      readOnly: true,
    });
    expect(tables[0].relations).to.deep.equal({ lines: { include: { product: {} } } });
    expect(JSON.stringify(tables)).to.not.match(/hidden|company|orders/);
    expect((await send('GET', '/tables', undefined, {})).json.tables).to.deep.equal([]);
  });
});
