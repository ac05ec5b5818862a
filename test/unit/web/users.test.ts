import { mock } from 'node:test';
import { expect } from 'chai';
import { NamedView } from '../../../src/query/named-view.ts';
import { connect, type DatabaseError } from '../../../src/web/web.ts';
import { TestIssuer } from '../../support/fakes/issuer.ts';
import { AccessFile, linesOf, tokenOf } from '../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../support/nodes/http-node.ts';
import { until } from '../../support/until.ts';

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error: DatabaseError) => error.code,
  );

describe('the web client, when the user changes', () => {
  const ana = { sub: 'ana', company: 'north' };
  const bo = { sub: 'bo', company: 'south' };
  let issuer: TestIssuer;
  let file: AccessFile;
  let node: TestNode;
  let url: string;
  /** The claims of the user who is logged in. */
  let user: object | undefined;
  let stops: (() => void)[];

  before(async () => {
    issuer = await TestIssuer.start();
    file = new AccessFile({});
    file.write(`${linesOf({ root: ['admin'] })}users jwt:acme/company read:mine write:test`);
  });
  after(async () => {
    await issuer.stop();
    file.remove();
  });
  beforeEach(async () => {
    const where = '{"company":{"$claim":"company"}}';
    const views = [new NamedView({ name: 'mine', where, fields: ['company'], relations: [] })];
    node = await startReadyNode({ accessFile: file.path, issuers: [issuer.settings()], views });
    issuer.nowMs = () => node.clock.nowMs();
    url = `http://127.0.0.1:${node.port}`;
    user = ana;
    stops = [];
    await add('n', 'north');
    await add('s', 'south');
  });
  afterEach(() => {
    mock.restoreAll();
    for (const stop of stops) stop();
    return node.stop();
  });

  const all = () => connect({ url, token: tokenOf('root') }).table('test');
  const add = (key: string, company: string) => all().put(key, { company });
  /** Signs a new token at each call, so the tests also show that a renewal is no change of user. */
  let made = 0;
  const currentToken = () => user && issuer.token({ ...user, jti: `${made++}` });
  const keysOf = ({ entries }: { entries: readonly { key: string }[] }) => entries.map(({ key }) => key).join();

  function listening() {
    const db = connect({ url, currentToken });
    const heard: string[] = [];
    const onError = ({ code }: DatabaseError) => heard.push(code);
    stops.push(db.table('mine').live({}, (result) => heard.push(keysOf(result)), onError));
    return { db, heard, hears: (count: number) => until(() => heard.length >= count) };
  }

  /** Holds back the response to the next request, and resolves with a function that lets it go. */
  function holdResponse(instead?: Response): Promise<() => void> {
    return new Promise((resolve) => {
      const held = mock.method(globalThis, 'fetch', async (...request: Parameters<typeof fetch>) => {
        held.mock.restore();
        const response = instead ?? (await fetch(...request));
        await new Promise<void>((letGo) => resolve(letGo));
        return response;
      });
    });
  }

  it('sends each request with the token of the present user', async () => {
    const mine = connect({ url, currentToken }).table('mine');
    expect(keysOf(await mine.query({}))).to.equal('n');
    user = bo;
    expect(keysOf(await mine.query({}))).to.equal('s');
    user = undefined;
    expect(await codeOf(mine.query({}))).to.equal('login_required');
  });

  it('delivers no further live result of the former user, although the page makes no request', async () => {
    const { heard, hears } = listening();
    await hears(1);
    user = bo;
    await add('n2', 'north');
    await hears(2);
    user = undefined;
    await add('s2', 'south');
    await hears(3);
    expect(heard.slice(0, 3)).to.deep.equal(['n', 's', 'login_required']);
  });

  it('reopens live queries at the next request, for another user or other claims, but not for a renewal', async () => {
    const requests = mock.method(globalThis, 'fetch');
    const { db, heard, hears } = listening();
    await hears(1);
    await db.table('mine').query({});
    // The next user sees the same rows, and still gets them.
    for (const [i, next] of [
      { ...ana, sub: 'cy' },
      { ...bo, sub: 'cy' },
    ].entries()) {
      user = next;
      await db.table('mine').query({});
      await hears(i + 2);
    }
    expect(heard).to.deep.equal(['n', 'n', 's']);
    expect(requests.mock.calls.filter((call) => String(call.arguments[0]).endsWith('/live'))).to.have.length(3);
  });

  it('sends no waiting write of the former user', async () => {
    const table = connect({ url, currentToken }).table('test');
    const holding = holdResponse();
    const writes = [1, 2].map((n) => codeOf(table.put('k', { n })));
    const letGo = await holding;
    user = bo;
    letGo();
    expect(await Promise.all(writes)).to.deep.equal(['no error', 'user_changed']);
    expect((await all().get('k'))?.value).to.deep.equal({ n: 1 });
  });

  it('repeats a refused write for the same user only', async () => {
    const table = connect({ url, currentToken }).table('test');
    for (const [next, outcome] of [
      [ana, 'no error'],
      [bo, 'user_changed'],
    ] as const) {
      const holding = holdResponse(new Response('', { status: 429 }));
      const write = codeOf(table.put(next.sub, {}));
      const letGo = await holding;
      user = next;
      letGo();
      expect(await write).to.equal(outcome);
    }
    expect(await all().get('bo')).to.equal(undefined);
  });

  it('returns no late response of the former user, although the page makes no further request', async () => {
    const mine = connect({ url, currentToken }).table('mine');
    for (const [next, outcome] of [
      [ana, 'no error'],
      [bo, 'user_changed'],
      [undefined, 'user_changed'],
    ] as const) {
      const holding = holdResponse();
      const late = codeOf(mine.query({}));
      const letGo = await holding;
      user = next;
      letGo();
      expect(await late).to.equal(outcome);
    }
  });

  it('takes any other token that is no JWT for another user', async () => {
    const tokens = [tokenOf('root'), tokenOf('root'), 'other'];
    const table = connect({ url, currentToken: () => tokens.shift() }).table('test');
    const writes = [1, 2].map((n) => codeOf(table.put('k', { n })));
    expect(await Promise.all(writes)).to.deep.equal(['no error', 'user_changed']);
  });

  it('keeps the result of `token` until a 403, and then sends the request again only with another token', async () => {
    let token = issuer.token({ sub: 'cy' });
    const requests = mock.method(globalThis, 'fetch');
    const mine = connect({ url, token: () => token }).table('mine');
    expect(await codeOf(mine.query({}))).to.equal('access_denied');
    expect(requests.mock.callCount()).to.equal(1);
    token = issuer.token({ ...bo, sub: 'cy' });
    expect(keysOf(await mine.query({}))).to.equal('s');
    token = issuer.token(ana);
    expect(keysOf(await mine.query({}))).to.equal('s');
  });

  it('refuses a `currentToken` that is no function, or stands beside `token`', () => {
    for (const options of [{ currentToken: 'text' as never }, { currentToken, token: 'text' }]) {
      expect(() => connect({ url, ...options })).to.throw(TypeError, 'currentToken');
    }
  });
});
