import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from 'chai';
import { plain } from '../../../../../src/formats/format.ts';
import { EventStream } from '../../../../support/clients/event-stream.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { AccessFile, basic, linesOf } from '../../../../support/nodes/access-file.ts';
import { type NodeOptions, startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { until } from '../../../../support/until.ts';

describe('GET /rpc/watch', () => {
  const nodes: TestNode[] = [];
  const streams: EventStream[] = [];

  const start = async (options: NodeOptions = {}): Promise<TestNode> => {
    const node = await startReadyNode(options);
    nodes.push(node);
    await until(() => node.table.store.isOrdered || options.orderedIndex === 'unfinished');
    return node;
  };
  const watch = async (...parts: Parameters<typeof EventStream.open>): Promise<EventStream> => {
    const stream = await EventStream.open(...parts);
    streams.push(stream);
    return stream;
  };
  const put = (node: TestNode, key: string, value: string, headers = {}) =>
    ask(node, 'PUT', `/rpc?key=${key}`, { body: value, headers: { 'Content-Type': 'text/x', ...headers } });

  afterEach(async () => {
    for (const stream of streams.splice(0)) await stream.close().catch(() => {});
    for (const node of nodes.splice(0)) await node.stop();
  });

  it('sends the present entries, then each change as GET shows it', async () => {
    const node = await start();
    await put(node, 'a1', '1');
    await put(node, '%FF', 'elsewhere');
    const stream = await watch(node, 'prefix=a&initial=true');
    expect(stream.headers.get('Content-Type')).to.equal('application/x-ndjson');
    const first = await stream.next();
    const { source, ...shown } = (await ask(node, 'GET', '/rpc?key=a1')).json();
    expect(source).to.equal('log');
    expect(first).to.deep.equal({ event: 'put', id: first.id, ...shown });
    expect(await stream.next())
      .to.have.keys('event', 'id')
      .and.include({ event: 'synced' });
    await put(node, 'b', 'elsewhere');
    await put(node, 'a2', '2');
    await ask(node, 'DELETE', '/rpc?key=a1');
    expect(await stream.next()).to.include({ event: 'put', key: 'a2', value: '2' });
    const last = await stream.next();
    expect(last)
      .to.include({ event: 'delete', key: 'a1', reason: 'deleted', offset: 4 })
      .and.not.have.property('value');
  });

  for (const [version, earlier] of [
    ['1.1', ''],
    ['1.1', 'PUT /rpc?key=b&value=1 HTTP/1.1\r\nHost: x\r\n\r\n'],
    ['1.0', ''],
  ] as const) {
    const framing = version === '1.1' ? 'in chunks' : 'without chunks';
    it(`sends events ${framing} over HTTP/${version}${earlier && ', also behind another request'}`, async () => {
      const node = await start();
      const socket = await HttpSocket.open(node);
      socket.send(`${earlier}GET /rpc/watch?key=a HTTP/${version}\r\nHost: x\r\n\r\n`);
      if (earlier) await socket.answer();
      await until(() => socket.rest.includes('synced'));
      await put(node, 'a', 'año');
      await until(() => socket.rest.includes('año'));
      await node.stop();
      await socket.closed();
      const { headers, body } = await socket.answer();
      expect(headers['transfer-encoding']).to.equal(version === '1.1' ? 'chunked' : undefined);
      expect(headers['x-accel-buffering']).to.equal('no');
      const lines = (body + socket.rest.toString()).trimEnd().split('\n');
      expect(lines.map((line) => JSON.parse(line).value)).to.deep.equal([undefined, 'año']);
    });
  }

  it('continues behind the event that the client names', async () => {
    const node = await start();
    const stream = await watch(node, 'key=a');
    const { id } = await stream.next();
    await stream.close();
    await put(node, 'a', '1');
    await put(node, 'b', '1');
    const next = await watch(node, 'key=a&initial=true', { 'Last-Event-ID': id! });
    expect(await next.next()).to.include({ event: 'put', key: 'a' });
    expect(await next.next()).to.include({ event: 'synced' });
  });

  it('speaks as EventSource understands it, also to pages of allowed origins', async () => {
    const origin = 'https://app.example.com';
    const node = await start({ allowedOrigins: [origin], format: { ...plain, value: { ...plain.value, members } } });
    const headers = { Accept: 'text/event-stream', Origin: origin };
    const stream = await watch(node, '', headers);
    expect(stream.headers.get('Access-Control-Allow-Origin')).to.equal(origin);
    expect(await stream.nextText()).to.match(/^retry: \d{4}$/);
    expect(await stream.nextText()).to.match(/^event: synced\nid: \S+\ndata: {}$/);
    await put(node, 'a', 'x');
    // Line breaks in stored JSON would end the event.
    expect(await stream.nextText()).to.match(
      /^event: put\nid: \S+\ndata: {"key":"a","value":{ "text":"x" },"partition":0,.*}$/,
    );
  });

  function members(latin1: string): string {
    return `"value":{\n"text":"${latin1}"\r\n}`;
  }

  it('sends a client back to the start that comes from another topic', async () => {
    const node = await start();
    const other = await start();
    await put(node, 'a', '1');
    const { id } = await (await watch(other, '')).next();
    const headers = { 'Last-Event-ID': id! };
    const refusal = await ask(node, 'GET', '/rpc/watch', { headers });
    expect(refusal.json()).to.include({ status: 410, code: 'position_gone' });
    const stream = await watch(node, '', { ...headers, Accept: 'text/event-stream' });
    const events = [await stream.nextText(), await stream.nextText(), await stream.nextText(), await stream.nextText()];
    expect(events.map((text) => /^(event: )?\w+/.exec(text!)![0])).to.deep.equal([
      'retry',
      'event: reset',
      'event: put',
      'event: synced',
    ]);
    expect(events[1]).not.to.include('id:');
  });

  it('refuses what it does not understand', async () => {
    const node = await start();
    const codeOf = async (path: string, id = '') =>
      (await ask(node, 'GET', path, { headers: { 'Last-Event-ID': id } })).json().code;
    expect(await codeOf('/rpc/watch', 'nonsense')).to.equal('parameter_invalid');
    expect(await codeOf('/rpc/watch?key=a&prefix=a')).to.equal('parameter_invalid');
    expect(await codeOf('/rpc/watch?key=')).to.equal('key_empty');
    expect((await ask(node, 'HEAD', '/rpc/watch')).status).to.equal(200);
  });

  it('ends at once if the node cannot serve EventSource yet, which then tries again', async () => {
    const node = await start({ orderedIndex: 'unfinished' });
    expect((await ask(node, 'GET', '/rpc/watch')).json().code).to.equal('scan_not_ready');
    const stream = await watch(node, '', { Accept: 'text/event-stream' });
    expect(await stream.nextText()).to.match(/^retry: \d{4}$/);
    expect(await stream.nextText()).to.match(/^: /);
    expect(await stream.nextText()).to.equal(undefined);
  });

  it('shows only keys to which the client has the right, and only as long', async () => {
    const file = new AccessFile({ admin: ['admin'], eu: ['read:test/eu:'] });
    try {
      const node = await start({ accessFile: file.path });
      expect((await ask(node, 'GET', '/rpc/watch?prefix=e', { headers: basic('eu') })).status).to.equal(403);
      const stream = await watch(node, 'prefix=eu:', basic('eu'));
      await stream.next();
      await put(node, 'us:1', 'hidden', basic('admin'));
      await put(node, 'eu:1', 'shown', basic('admin'));
      expect(await stream.next()).to.include({ key: 'eu:1' });
      file.write(linesOf({ admin: ['admin'], eu: ['read:test/us:'] }));
      await until(async () => (await ask(node, 'GET', '/rpc?key=eu:1', { headers: basic('eu') })).status === 403);
      await put(node, 'eu:1', 'hidden', basic('admin'));
      expect(await stream.nextText()).to.equal(undefined);
    } finally {
      file.remove();
    }
  });

  it('writes a change once for all who watch', async () => {
    let written = 0;
    const counting = (latin1: string): string => {
      written += 1;
      return plain.value.members(latin1);
    };
    const node = await start({ format: { ...plain, value: { ...plain.value, members: counting } } });
    const all = await Promise.all(Array.from({ length: 20 }, () => watch(node, 'prefix=a')));
    for (const stream of all) await stream.next();
    expect(await metric(node, 'bitacora_watchers')).to.equal(20);
    await put(node, 'a', '1');
    for (const stream of all) expect(await stream.next()).to.include({ key: 'a' });
    expect(written).to.equal(1);
    expect(await metric(node, 'bitacora_watch_events_total')).to.equal(20);
    for (const stream of all) await stream.close();
    await until(async () => (await metric(node, 'bitacora_watchers')) === 0);
  });

  const metric = async ({ metrics }: TestNode, name: string): Promise<number> =>
    Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(await metrics.text())?.[1]);

  it('ends if the client left while it waited behind another request', async () => {
    const node = await start();
    const socket = connect({ host: '127.0.0.1', port: node.port }).resume();
    node.log.holdAfter(0);
    socket.end('PUT /rpc?key=a&value=1 HTTP/1.1\r\nHost: x\r\n\r\nGET /rpc/watch HTTP/1.1\r\nHost: x\r\n\r\n');
    await until(() => node.log.appends === 1);
    await ask(node, 'GET', '/health/live');
    node.log.release();
    await once(socket, 'close');
    expect(await metric(node, 'bitacora_watchers')).to.equal(0);
  });

  it('does not stay open if its connection was reset before its turn', async () => {
    const node = await start({ valueBytesMax: 20_000_000 });
    await put(node, 'a', 'x'.repeat(20_000_000));
    const socket = connect({ host: '127.0.0.1', port: node.port });
    const get = (path: string) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`;
    socket.write(get('/rpc?key=a') + get('/rpc/watch?key=b'));
    await once(socket, 'readable');
    socket.resetAndDestroy();
    // Each takes turns of the event loop, in which the server notices. Node.js 20 then starts the watch, Node.js 24
    // never does.
    for (let i = 0; i < 10; i += 1) await ask(node, 'GET', '/health/live');
    expect(await metric(node, 'bitacora_watchers')).to.equal(0);
  });

  it('holds a page at most for a client that does not read, and stops without it', async () => {
    const node = await start({ valueBytesMax: 100_000 });
    const socket = connect({ host: '127.0.0.1', port: node.port });
    socket.on('error', () => {});
    socket.write('GET /rpc/watch HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await until(async () => (await metric(node, 'bitacora_watchers')) === 1);
    socket.pause();
    for (let i = 0; i < 300; i += 1) await put(node, 'a', 'x'.repeat(100_000));
    const sent = await metric(node, 'bitacora_watch_events_total');
    expect(sent).to.be.within(1, 250);
    await put(node, 'a', 'x');
    expect(await metric(node, 'bitacora_watch_events_total')).to.equal(sent);
    const stream = await watch(node, '');
    await stream.next();
    await node.stop();
    expect(await stream.nextText()).to.equal(undefined);
    socket.destroy();
  });
});
