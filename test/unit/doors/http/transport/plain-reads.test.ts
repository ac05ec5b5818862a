import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { expect } from 'chai';
import { tableFormat } from '../../../../../src/formats/formats.ts';
import { ask } from '../../../../support/clients/http-client.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { AccessFile, basic } from '../../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { idle, until } from '../../../../support/until.ts';

const get = (target: string, fields = '') => `GET ${target} HTTP/1.1\r\nHost: x\r\n${fields}\r\n`;

/** As common clients send them. */
const plain: Readonly<Record<string, string>> = {
  'a key': get('/rpc?key=k'),
  'a key in percent-encoding': get('/rpc?key=%6b'),
  'a key that is not UTF-8': get('/rpc?key=%ff%20+'),
  'a table': get('/rpc?table=test&key=k&consistency=local'),
  'a value with a content type': get('/rpc?key=typed'),
  'a value that is not ASCII': get('/rpc?key=euro'),
  'the value as bytes': get('/rpc?key=euro', 'Accept: application/octet-stream\r\n'),
  'the value as text': get('/rpc?key=k', 'accept: text/plain, */*;q=0.1\r\n'),
  curl: get('/rpc?key=k', 'User-Agent: curl/8.5.0\r\nAccept: */*\r\n'),
  fetch: get(
    '/rpc?key=k',
    'connection: keep-alive\r\naccept: */*\r\naccept-language: *\r\nsec-fetch-mode: cors\r\nuser-agent: node\r\naccept-encoding: gzip, deflate\r\n',
  ),
  'a proxy': get('/rpc?key=k', 'X-Forwarded-For: 192.0.2.1\r\nX-Request-Id: 7\r\n'),
};

/** These take the short way too. */
const lessUsual: Readonly<Record<string, string>> = {
  'a key without a value': get('/rpc?key=none'),
  'an empty key': get('/rpc?key='),
  'a key twice': get('/rpc?key=k&key=k'),
  'a misspelt parameter': get('/rpc?key=k&consistancy=local'),
  'a bad escape': get('/rpc?key=%6'),
  'another table': get('/rpc?key=k&table=other'),
  'a linearizable read': get('/rpc?key=k&consistency=linearizable'),
  'a condition': get('/rpc?key=k', 'If-None-Match: *\r\n'),
  'a connection to close': get('/rpc?key=k', 'Connection: close\r\n'),
  'another version': 'GET /rpc?key=k HTTP/1.0\r\nHost: x\r\n\r\n',
};

const others: Readonly<Record<string, string>> = {
  'no key': get('/rpc?'),
  'a fragment': get('/rpc?key=k#f'),
  'a space in the target': get('/rpc?key=a b'),
  'a field without a colon': get('/rpc?key=k', 'nonsense\r\n'),
  'a space before the colon': get('/rpc?key=k', 'Accept : text/plain\r\n'),
  'a null in a field': get('/rpc?key=k', 'Accept: a\0b\r\n'),
  'a line end without a carriage return': get('/rpc?key=k', 'Accept: text/plain\nX-A: b\r\n'),
  // A pattern that tries each way to trim these spaces takes minutes.
  'a field of many spaces that is not ASCII': get('/rpc?key=k', `X-A:${' '.repeat(8_000)}é\r\n`),
  'a folded field': get('/rpc?key=k', 'X-A: b\r\n c\r\n'),
  'no host': 'GET /rpc?key=k HTTP/1.1\r\nAccept: */*\r\n\r\n',
  'two hosts': get('/rpc?key=k', 'Host: y\r\n'),
  'an upgrade': get('/rpc?key=k', 'Connection: Upgrade\r\nUpgrade: h2c\r\n'),
  'a body': `${get('/rpc?key=k', 'Content-Length: 2\r\n')}ab`,
  'a body in chunks': `${get('/rpc?key=k', 'Transfer-Encoding: chunked\r\n')}0\r\n\r\n`,
  'a page of another site': get('/rpc?key=k', 'Origin: https://example.com\r\n'),
  'another method': 'HEAD /rpc?key=k HTTP/1.1\r\nHost: x\r\n\r\n',
  'two requests': get('/rpc?key=k') + get('/rpc?key=typed'),
};

describe('a plain read over HTTP', () => {
  let node: TestNode;
  let seenByNodeHttp = 0;
  const count = () => {
    seenByNodeHttp += 1;
  };
  before(async () => {
    subscribe('http.server.request.start', count);
    node = await startReadyNode();
    await ask(node, 'PUT', '/rpc?key=k&value=v');
    await ask(node, 'PUT', '/rpc?key=euro&value=%E2%82%AC');
    await ask(node, 'PUT', '/rpc?key=%ff%20+&value=odd');
    await ask(node, 'PUT', '/rpc?key=typed&ttlMs=99999999', { headers: { 'Content-Type': 'text/css' }, body: 'a{}' });
  });
  after(async () => {
    unsubscribe('http.server.request.start', count);
    await node.stop();
  });

  /** Returns all that the node sends for the bytes. Without `isEarly`, a line break leads them to node:http. */
  const responseTo = async (bytes: string, isEarly: boolean, at = node) => {
    const socket = await HttpSocket.open(at);
    if (isEarly) {
      socket.send(get('/health/live'));
      await socket.answer();
    }
    seenByNodeHttp = 0;
    socket.send(isEarly ? bytes : `\r\n${bytes}`);
    socket.end();
    await socket.closed();
    return { text: socket.rest.toString('latin1').replaceAll(/^Date: .*$/gm, 'Date'), seen: seenByNodeHttp };
  };

  for (const [what, request] of Object.entries({ ...plain, ...lessUsual, ...others })) {
    const isPlain = !(what in others);
    it(`returns the same ${isPlain ? 'without' : 'as'} node:http for ${what}`, async () => {
      const whole = await responseTo(request, false);
      const early = await responseTo(request, true);
      expect(early.text).to.equal(whole.text);
      if (what in plain) expect(early.text).to.match(/^HTTP\/1\.1 200 OK\r\nBitacora-Partition: 0\r\n/);
      expect(whole.seen - early.seen).to.equal(isPlain ? 1 : 0);
    });
  }

  describe('of a query', () => {
    const file = new AccessFile({ all: ['read', 'write'], some: ['read:test/a'] });
    const login = (name: string) => `Authorization: ${basic(name).Authorization}\r\n`;
    const post = (body: string, fields = login('all')) =>
      `POST /rpc/query HTTP/1.1\r\nHost: x\r\ncontent-length: ${body.length}\r\n${fields}\r\n${body}`;
    const where = `/rpc/query?where=${encodeURIComponent('{"n":1}')}`;
    const body = '{"where":{"n":1}}';
    const requests: readonly (readonly [what: string, request: string, status: number, isPlain?: true])[] = [
      ['parameters', get(`${where}&fields=name&limit=1`, login('all')), 200, true],
      ['a body', post(body, `Content-Type: application/json\r\n${login('all')}`), 200, true],
      ['a count', post('{"where":{"n":1},"count":true}'), 200, true],
      ['a filter without an index', post('{"where":{"m":1}}'), 200, true],
      ['a linearizable query', get(`${where}&consistency=linearizable`, login('all')), 200, true],
      ['a token for some keys', post(body, login('some')), 200, true],
      ['no token', post(body, ''), 401, true],
      ['an unknown operator', post('{"where":{"n":{"$near":1}}}'), 400, true],
      ['two lengths', post(body, `Content-Length: 3\r\n${login('all')}`), 400],
      ['two requests', post(body) + post(body), 200],
      ['a compressed body', post(body, `Content-Encoding: gzip\r\n${login('all')}`), 415],
      ['a page of another site', post(body, `Origin: https://example.com\r\n${login('all')}`), 403],
    ];
    let own: TestNode;
    before(async () => {
      own = await startReadyNode({ accessFile: file.path });
      for (const key of ['a', 'b']) {
        await ask(own, 'PUT', `/rpc?key=${key}`, { headers: basic('all'), body: '{"n":1,"name":"€"}' });
      }
      own.table.indexes!.set([['n']]);
      await until(() => own.table.indexes!.all[0]!.isBuilt);
    });
    after(async () => {
      await own.stop();
      file.remove();
    });

    it('needs no node:http for a client that sends nothing but bodies', async () => {
      const socket = await HttpSocket.open(own);
      seenByNodeHttp = 0;
      for (let i = 0; i < 3; i += 1) {
        socket.send(post(body));
        await socket.answer();
      }
      socket.end();
      await socket.closed();
      expect(seenByNodeHttp).to.equal(0);
    });

    it('is answered at once or in slices by its work, and not by the time that passes', async () => {
      const { query } = own.table;
      let slicedQueries = 0;
      own.table.query = (...given) => {
        slicedQueries += 1;
        return query.apply(own.table, given);
      };
      const slicedAfterOneMore = async (): Promise<number> => {
        expect((await responseTo(get(where, login('all')), true, own)).text).to.include('HTTP/1.1 200 ');
        return slicedQueries;
      };
      const { monotonicMs, workMs } = own.clock;
      let stalledMs = 0;
      const stalling = (): number => {
        stalledMs += 10;
        return monotonicMs() + stalledMs;
      };
      try {
        own.clock.monotonicMs = stalling;
        expect(await slicedAfterOneMore()).to.equal(0);
        own.clock.workMs = stalling;
        expect(await slicedAfterOneMore()).to.equal(1);
      } finally {
        Object.assign(own.clock, { monotonicMs, workMs });
        own.table.query = query;
      }
    });

    for (const [what, request, status, isPlain] of requests) {
      it(`returns the same ${isPlain ? 'without' : 'as'} node:http for ${what}`, async () => {
        const whole = await responseTo(request, false, own);
        const early = await responseTo(request, true, own);
        expect(early.text).to.equal(whole.text).and.include(`HTTP/1.1 ${status} `);
        expect(whole.seen - early.seen).to.equal(isPlain ? 1 : 0);
      });
    }
  });

  it('returns the same without node:http for a key that is found by its value', async () => {
    const format = tableFormat({ topic: 'test', key: 'connect', value: 'json', registry: undefined });
    const own = await startReadyNode({ format });
    try {
      await ask(own, 'PUT', `/rpc?key=${encodeURIComponent('{"id": 42}')}&value=[1]`);
      const whole = await responseTo(get('/rpc?key=42'), false, own);
      const early = await responseTo(get('/rpc?key=42'), true, own);
      expect(early.text).to.equal(whole.text).and.include('{"key":"{\\"id\\":42}","value":[1],');
      expect([whole.seen, early.seen]).to.deep.equal([1, 0]);
    } finally {
      await own.stop();
    }
  });

  it('needs the right to the stored bytes of a key that is found by its value', async () => {
    const file = new AccessFile({ all: ['read', 'write'], some: ['read:test/4'] });
    const format = tableFormat({ topic: 'test', key: 'connect', value: 'json', registry: undefined });
    const own = await startReadyNode({ format, accessFile: file.path });
    try {
      await ask(own, 'PUT', `/rpc?key=${encodeURIComponent('{"id":42}')}&value=1`, { headers: basic('all') });
      for (const [name, status] of Object.entries({ all: 200, some: 404 })) {
        const request = get('/rpc?key=42', `Authorization: ${basic(name).Authorization}\r\n`);
        for (const isEarly of [false, true]) {
          expect((await responseTo(request, isEarly, own)).text).to.include(`HTTP/1.1 ${status} `);
        }
      }
    } finally {
      await own.stop();
      file.remove();
    }
  });

  it('is recognized only if it arrives whole', async () => {
    const socket = await HttpSocket.open(node);
    const request = get('/rpc?key=k');
    for (let split = 0; split < request.length; split += 7) {
      socket.send(request.slice(0, split));
      await new Promise((resolve) => setImmediate(resolve));
      socket.send(request.slice(split));
      expect((await socket.answer()).body).to.include('"value":"v"');
    }
    socket.destroy();
  });

  it('is not one if it belongs to the body of another request, even if that has its response', async () => {
    const putWith = (bytes: number) => `PUT /nothing HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\n\r\n`;
    const padded = (padding: number) => get('/rpc?key=k', `X-A: ${'p'.repeat(padding)}\r\n`);
    const inBody = padded(putWith(99).length - padded(0).length);
    const beginnings = [
      `${putWith(100 + inBody.length)}${'b'.repeat(100)}`,
      `${get('/rpc?key=k')}${putWith(100 + inBody.length)}${'b'.repeat(100)}`,
      // Whoever took the first blank line for the end of the head would take this for a whole request.
      `\r\n\r\n${putWith(inBody.length)}`,
      `\n\r\n\r\n${putWith(inBody.length)}`,
    ];
    for (const beginning of beginnings) {
      const socket = await HttpSocket.open(node);
      socket.send(get('/health/live'));
      await socket.answer();
      socket.send(beginning);
      if (beginning.startsWith('GET')) await socket.answer();
      expect((await socket.answer()).status).to.equal(404);
      socket.send(inBody);
      await idle();
      expect(socket.rest.toString()).to.equal('');
      socket.destroy();
    }
  });

  it('waits for the responses before it', async () => {
    const socket = await HttpSocket.open(node);
    await ask(node, 'GET', '/rpc?key=k');
    for (let i = 0; i < 20; i += 1) {
      socket.send(`PUT /rpc?key=n&value=${i} HTTP/1.1\r\nHost: x\r\n\r\n`);
      await new Promise((resolve) => setImmediate(resolve));
      socket.send(get('/rpc?key=n'));
      expect(JSON.parse((await socket.answer()).body)).to.include({ key: 'n' });
      expect(JSON.parse((await socket.answer()).body)).to.include({ value: String(i) });
    }
    socket.destroy();
  });

  it('is counted like any other', async () => {
    const requests = async () => {
      const [, total] = /http_requests_total\{route="\/rpc",method="GET",status="200"\} (\d+)/.exec(
        await node.metrics.text(),
      )!;
      return Number(total);
    };
    const before = await requests();
    await responseTo(plain['a key']!, true);
    expect(await requests()).to.equal(before + 1);
  });

  it('needs the right to the key', async () => {
    const file = new AccessFile({ all: ['read', 'write'], some: ['read:test/a'], none: [] });
    const own = await startReadyNode({ accessFile: file.path });
    const socket = await HttpSocket.open(own);
    const statusFor = async (key: string, name?: string) => {
      socket.send(get(`/rpc?key=${key}`, name === undefined ? '' : `Authorization: ${basic(name).Authorization}\r\n`));
      return (await socket.answer()).status;
    };
    try {
      const headers = basic('all');
      await ask(own, 'PUT', '/rpc?key=a1&value=v', { headers });
      await ask(own, 'PUT', '/rpc?key=b1&value=v', { headers });
      for (const key of ['a1', 'b1']) {
        expect([key, await statusFor(key, 'all')]).to.deep.equal([key, 200]);
        expect([key, await statusFor(key, 'some')]).to.deep.equal([key, key === 'a1' ? 200 : 403]);
        expect([key, await statusFor(key, 'none')]).to.deep.equal([key, 403]);
        expect([key, await statusFor(key)]).to.deep.equal([key, 401]);
      }
      // A run gives a forbidden key up without a log line, so each refusal is logged once.
      expect(own.complaints.filter((text) => text.includes('refused a request'))).to.have.length(5);
    } finally {
      socket.destroy();
      await own.stop();
      file.remove();
    }
  });
});
