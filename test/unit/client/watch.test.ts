import { expect } from 'chai';
import { type Change, type Client, connect, type WatchOptions } from '../../../src/client/client.ts';
import { faultOf } from './fault.ts';
import { type ScriptedCall, ScriptedNode } from './scripted-node.ts';

/** Longer than any test. */
const timeoutMs = 120_000;

describe('a client that watches', () => {
  const nodes: ScriptedNode[] = [];
  const clients: Client[] = [];

  afterEach(async () => {
    for (const client of clients.splice(0)) await client.close();
    for (const node of nodes.splice(0)) await node.stop();
  });

  async function start(): Promise<ScriptedNode> {
    const node = await ScriptedNode.start();
    nodes.push(node);
    return node;
  }

  async function connected(...to: readonly ScriptedNode[]): Promise<Client> {
    const client = await connect({ nodes: to.map(({ address }) => address), timeoutMs });
    clients.push(client);
    return client;
  }

  const change = (text: string) => {
    const [key = '', value] = text.split('=');
    const version = { partition: 1, offset: 7, timestampMs: 5, expiresAtMs: null, contentType: null };
    const [bytes, reason] = value === undefined ? [null, 'EXPIRED'] : [Buffer.from(value), null];
    return { key: Buffer.from(key), value: bytes, ...version, reason };
  };

  function answerPage(call: ScriptedCall, position: string, changes: readonly string[], isCurrent = true): void {
    call.answer({ changes: changes.map(change), position, isCurrent });
  }

  /** Answers each call by its position, and lets all others wait. */
  const holding =
    (pages: Readonly<Record<string, readonly string[]>>) =>
    (call: ScriptedCall): void => {
      const { position } = call.parameters;
      const [next, ...changes] = pages[position ?? 'start'] ?? [];
      if (next !== undefined) answerPage(call, next, changes, pages[next] === undefined);
    };

  const textOf = (each: Change): string => {
    if (each.type === 'put') return `${each.key}=${each.value}`;
    return each.type === 'delete' ? `${each.key} ${each.reason}` : each.type;
  };

  async function take(watch: AsyncGenerator<Change, void>, count: number): Promise<string[]> {
    const texts: string[] = [];
    while (texts.length < count) {
      const { value, done } = await watch.next();
      if (done) throw new Error(`the watch has ended after ${texts}`);
      texts.push(textOf(value));
    }
    return texts;
  }

  it('returns the entries that exist, then each change, and asks again from where it was', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = holding({ start: ['1', 'a=1', 'b=2'], 1: ['2', 'c=3'], 2: ['3', 'a=4', 'b'] });
    const watch = client.watch({ prefix: 'p' });
    expect(await take(watch, 6)).to.deep.equal(['a=1', 'b=2', 'c=3', 'a=4', 'b expired', 'synced']);
    const next = watch.next();
    const last = (await node.called(4))[3]!;
    answerPage(last, '4', ['d=5']);
    expect(await next).to.deep.equal({
      done: false,
      value: {
        type: 'put',
        key: Buffer.from('d'),
        value: Buffer.from('5'),
        partition: 1,
        offset: 7,
        timestampMs: 5,
        expiresAtMs: undefined,
        contentType: undefined,
      },
    });
    expect(node.calls.map(({ parameters: { position, waitMs } }) => [position, waitMs > 0])).to.deep.equal([
      [null, false],
      ['1', false],
      ['2', false],
      ['3', true],
    ]);
    const { prefix, key, initial } = last.parameters;
    expect([String(prefix), key, initial]).to.deep.equal(['p', null, true]);
  });

  it('can watch one key, and leave out the entries that exist', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = holding({ start: ['1'] });
    expect(await take(client.watch({ key: 'k', initial: false }), 1)).to.deep.equal(['synced']);
    const { prefix, key, initial } = node.calls[0]!.parameters;
    expect([String(prefix), String(key), initial]).to.deep.equal(['', 'k', false]);
  });

  it('goes on at another node from where it was, without a word to its user', async () => {
    const first = await start();
    const second = await start();
    const client = await connected(first, second);
    first.onCall = (call) => {
      if (call.parameters.position === null) answerPage(call, '1', ['a=1']);
      else first.drop();
    };
    second.onCall = holding({ 1: ['2', 'a=2'] });
    expect(await take(client.watch(), 3)).to.deep.equal(['a=1', 'synced', 'a=2']);
  });

  it('waits for a node that can serve it, for as long as it takes', async () => {
    const node = await start();
    const client = await connected(node);
    let refusals = 0;
    node.onCall = (call) => {
      refusals += 1;
      if (refusals < 4) call.fail('not_caught_up', 503);
      else if (refusals === 4) call.fail('too_many_requests', 429);
      else holding({ start: ['1', 'a=1'] })(call);
    };
    expect(await take(client.watch(), 2)).to.deep.equal(['a=1', 'synced']);
  });

  it('starts over with a reset when the node cannot tell what has changed', async () => {
    const node = await start();
    const client = await connected(node);
    const pages = holding({ start: ['1', 'a=1'] });
    node.onCall = (call) => {
      if (call.parameters.position === null) pages(call);
      else if (node.calls.length < 3) call.fail('position_gone', 410);
    };
    expect(await take(client.watch(), 5)).to.deep.equal(['a=1', 'synced', 'reset', 'a=1', 'synced']);
  });

  it('reads nothing older than the changes that it has returned', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = (call) => {
      if (call.message === 'get') call.reading('1');
      else holding({ start: ['1', 'a=1'] })(call);
    };
    await take(client.watch(), 1);
    await client.get('a');
    const { positions } = node.calls.find(({ message }) => message === 'get')!.parameters;
    expect({ ...positions[0] }).to.deep.equal({ partition: 1, position: 8, topic: '' });
  });

  it('ends with `break`, and with `return` and `close` while it waits', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = holding({ start: ['1', 'a=1', 'b=2'] });
    for await (const each of client.watch()) if (each.type === 'put') break;
    expect(node.calls.length).to.equal(1);

    const returned = client.watch();
    const closed = client.watch();
    await Promise.all([take(returned, 3), take(closed, 3)]);
    const waits = [returned.next(), closed.next()];
    await node.called(5);
    await returned.return();
    expect(await waits[0]).to.deep.equal({ done: true, value: undefined });
    await client.close();
    expect(await waits[1]).to.deep.equal({ done: true, value: undefined });
    expect(await faultOf(client.watch().next())).to.include({ code: 'closed' });
  });

  it('leaves other calls their room, however many watches there are', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = (call) => {
      if (call.message === 'get') call.reading('1');
      else holding({ start: ['1', 'a=1'] })(call);
    };
    const watches = Array.from({ length: 2_000 }, () => client.watch());
    await Promise.all(watches.map((watch) => take(watch, 2)));
    const waits = watches.map((watch) => watch.next());
    await node.called(4_000);
    expect((await client.get('a'))!.value.toString()).to.equal('1');
    await client.close();
    for (const wait of waits) expect((await wait).done).to.equal(true);
  });

  it('rejects with an error that no node will mend, and for invalid arguments', async () => {
    const node = await start();
    const client = await connected(node);
    node.onCall = (call) => call.fail('access_denied', 403);
    expect(await faultOf(client.watch().next())).to.include({ code: 'access_denied', status: 403 });
    for (const options of [{ prefix: 1 }, { key: null }, { key: 'a', prefix: 'b' }, { initial: 'yes' }]) {
      const watch = client.watch(options as unknown as WatchOptions);
      const fault = await watch.next().then(String, (error: unknown) => error);
      expect(fault, JSON.stringify(options)).to.be.instanceOf(TypeError);
    }
    expect(node.calls.length).to.equal(1);
  });
});
