import { expect } from 'chai';
import { type Client, connect, type GroupOptions, type QueryOptions } from '../../../src/client/client.ts';
import { faultOf } from './fault.ts';
import { otherProtocol, ScriptedNode } from './scripted-node.ts';

describe('a client that queries', () => {
  let node: ScriptedNode;
  let db: Client;

  beforeEach(async () => {
    node = await ScriptedNode.start();
  });
  afterEach(async () => {
    await db.close();
    await node.stop();
  });

  const open = async () => {
    db = await connect({ nodes: [node.address], timeoutMs: 120_000 });
  };
  const facts = { index: null, examined: 1, notJson: 0, positions: [{ partition: 1, position: 9 }], topic: 'v2' };
  const entry = {
    key: Buffer.from('k'),
    json: '1',
    partition: 1,
    offset: 7,
    timestampMs: 5,
    expiresAtMs: null,
    contentType: null,
  };

  it('goes on after an empty page, and continues its session with the topic of the response', async () => {
    await open();
    node.onCall = (call) =>
      call.answer({
        ...facts,
        ...(call.parameters.after === null ? { entries: [], after: 'a' } : { entries: [entry], after: null }),
      });
    expect((await db.query().next()).value).to.include({ value: 1, offset: 7, topic: 'v2' });
    expect(node.calls[1]!.parameters).to.include({ after: 'a', consistency: 'SESSION' });
    expect({ ...node.calls[1]!.parameters.positions[0] }).to.deep.equal({ partition: 1, position: 9, topic: 'v2' });
  });

  it('ends a query that makes no progress', async () => {
    await open();
    node.onCall = (call) => call.answer({ ...facts, entries: [], after: 'a' });
    expect(await faultOf(db.query().next())).to.include({ code: 'internal' });
  });

  it('says that a node is too old', async () => {
    node.protocol = otherProtocol(({ messages }) => {
      delete messages.query;
      delete messages.count;
      delete messages.groups;
    });
    await open();
    for (const call of [() => db.query().next(), () => db.count(), () => db.groups({ by: ['a'] }).next()]) {
      const { code, message } = await faultOf(call());
      expect(code).to.equal('message_unknown');
      expect(message).to.include('older version');
    }
  });

  it('is refused an include by a node that has only queries without', async () => {
    node.protocol = otherProtocol(({ messages }) => {
      delete messages.queryIncluding;
    });
    await open();
    node.onCall = (call) => call.answer({ ...facts, entries: [entry], after: null });
    const { code, message } = await faultOf(db.query({ include: ['customer'] }).next());
    expect([code, node.calls.length]).to.deep.equal(['message_unknown', 0]);
    expect(message).to.include('older version');
    expect((await db.query().next()).value)
      .to.include({ value: 1 })
      .and.not.to.have.property('included');
  });

  it('sends an include with all digits of its filters, and does not accept an entry without it', async () => {
    await open();
    node.onCall = (call) => call.answer({ ...facts, entries: [entry], after: null });
    const lines = { where: { id: 2n ** 63n, day: new Date(0) }, limit: undefined, include: ['product'] };
    expect(await faultOf(db.query({ include: { lines, customer: undefined } }).next())).to.include({
      code: 'internal',
    });
    expect(node.calls[0]!.parameters.include).to.equal(
      '{"lines":{"where":{"id":9223372036854775808,"day":"1970-01-01T00:00:00.000Z"},"include":["product"]}}',
    );
  });

  it('sends nothing for an include that JSON would change, or that the method does not have', async () => {
    await open();
    const circle: Record<string, object> = {};
    circle.again = { include: circle };
    const query = (include: unknown) => () => db.query({ include } as QueryOptions).next();
    const options = { include: ['a'] } as object;
    const wrong: [call: () => Promise<unknown>, message: string][] = [
      [query('customer'), 'include has the wrong form'],
      [query(['a,b']), 'one name in each item'],
      [query({ a: true }), 'include.a has the wrong form'],
      [query({ a: { where: { b: undefined } } }), 'include.a.where.b is undefined'],
      [query({ a: { table: 'a', on: { b: 'b', c: undefined } } }), 'include.a.on.c is undefined'],
      [query({ a: { limit: Number.NaN } }), 'include.a.limit must be'],
      [query(circle), 'contains itself'],
      [() => db.count(options), 'count has no option "include"'],
    ];
    for (const [call, message] of wrong) {
      const error = await call().catch((thrown: unknown) => thrown);
      expect(error, message).to.be.instanceOf(TypeError).and.to.have.property('message').that.includes(message);
    }
    expect(node.calls).to.deep.equal([]);
  });

  it('sends nothing if an argument is wrong', async () => {
    await open();
    const wrong = [
      { category: 'bikes' },
      { where: { a: undefined } },
      { sort: '-price' },
      { fields: [1] },
      { limit: 0 },
    ];
    for (const options of wrong) {
      const error = await db
        .query(options as QueryOptions)
        .next()
        .catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(options)).to.be.instanceOf(TypeError);
    }
    const wrongGroups = [
      undefined,
      { group: { by: ['a'] } },
      { by: 'a' },
      { values: [{ $count: {} }] },
      { values: { n: undefined } },
      { values: { n: { $sum: 'a', $avg: undefined } } },
      { by: ['a'], limit: 0 },
    ];
    for (const options of wrongGroups) {
      const error = await db
        .groups(options as GroupOptions)
        .next()
        .catch((thrown: unknown) => thrown);
      expect(error, JSON.stringify(options)).to.be.instanceOf(TypeError);
    }
    expect(node.calls).to.deep.equal([]);
  });
});
