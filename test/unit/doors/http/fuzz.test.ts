import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server } from 'node:http';
import { expect } from 'chai';
import { errorTable } from '../../../../src/runtime/errors.ts';
import { ask } from '../../../support/clients/http-client.ts';
import { HttpSocket, type RawAnswer } from '../../../support/clients/http-socket.ts';
import { duplexPair } from '../../../support/fakes/duplex-pair.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { fc } from '../../../support/generators/fast-check.ts';
import { eachSeed, fuzzCount } from '../../../support/generators/fuzz.ts';
import { startReadyNode, type TestNode } from '../../../support/nodes/http-node.ts';
import { mutated } from '../../../support/protocol/mutations.ts';
import { until } from '../../../support/until.ts';

const printable = Array.from({ length: 0x5e }, (_, i) => String.fromCharCode(0x21 + i));
const statuses = new Set<number>([200, 304, ...Object.values(errorTable).map(({ status }) => status)]);
statuses.delete(500);

const count = fuzzCount(4_000);
/** No HEAD: its responses have no body, and a changed request does not tell which they are. */
const requests = [
  'GET /rpc?key=k HTTP/1.1\r\nHost: x\r\nAccept: text/plain;q=0.5, application/json\r\n\r\n',
  'GET /rpc?key=%6b&consistency=session HTTP/1.1\r\nHost: x\r\nBitacora-Position: 0:1\r\nIf-None-Match: W/"1", "2"\r\n\r\n',
  'GET /rpc/scan?prefix=n&after=a&limit=9 HTTP/1.1\r\nHost: x\r\nConnection: keep-alive\r\n\r\n',
  'GET http://x/health/ready HTTP/1.0\r\n\r\n',
  'PUT /rpc?key=k&ttlMs=1000 HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nvalue',
  'PUT /rpc?key=k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nval\r\n2;x=y\r\nue\r\n0\r\nTrailer: t\r\n\r\n',
  'POST /rpc/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 19\r\n\r\n{"keys":["k", "l"]}',
  'DELETE /rpc?key=k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n',
  'OPTIONS /rpc HTTP/1.1\r\nHost: x\r\nOrigin: http://x\r\nAccess-Control-Request-Method: PUT\r\n\r\n',
].map((request) => Buffer.from(request));

describe('whatever a client sends', () => {
  let node: TestNode;
  before(async () => {
    node = await startReadyNode();
    await until(() => node.table.store.isOrdered);
    await ask(node, 'PUT', '/rpc?key=none-guesses-this&value=v');
  });
  after(() => node.stop());

  /** Sends, ends, and reads answers until the server closes; rejects when what comes is not HTTP. */
  const answersTo = async (bytes: string | Uint8Array, opened = HttpSocket.open(node)): Promise<RawAnswer[]> => {
    const socket = await opened;
    socket.send(bytes);
    socket.end();
    await socket.closed();
    const answers: RawAnswer[] = [];
    while (socket.rest.length > 0) answers.push(await socket.answer());
    return answers;
  };
  const serves = async (): Promise<void> => {
    expect((await ask(node, 'GET', '/rpc?key=none-guesses-this')).json().value).to.equal('v');
    expect(node.complaints.filter((line) => /request failed|TypeError|RangeError/.test(line))).to.deep.equal([]);
  };

  it('as bytes: the answer is HTTP or a close, and the next request is served', async () => {
    await fc.assert(
      fc.asyncProperty(fc.uint8Array({ minLength: 1, maxLength: 300 }), async (bytes) => {
        for (const { status } of await answersTo(bytes)) expect(status).to.equal(400);
        await serves();
      }),
      { numRuns: testCount(150) },
    );
  });

  it('as bytes after the beginning of a request', async () => {
    const beginnings = [
      'GET ',
      'GET /rpc?key=',
      'GET /rpc?key=k HTTP/1.1\r\n',
      'GET /rpc?key=k HTTP/1.1\r\nHost: x\r\n',
    ];
    await fc.assert(
      fc.asyncProperty(
        fc.constantFrom(...beginnings),
        fc.uint8Array({ minLength: 1, maxLength: 200 }),
        async (beginning, bytes) => {
          const answers = await answersTo(Buffer.concat([Buffer.from(beginning), bytes, Buffer.from('\r\n\r\n')]));
          for (const { status } of answers) expect(statuses).to.include(status);
          await serves();
        },
      ),
      { numRuns: testCount(150) },
    );
  });

  it('as a query: one answer, of the table, and no 5xx', async () => {
    const piece = fc.oneof(
      fc.constantFrom(
        'key',
        'value',
        'wait',
        'ttlMs',
        'consistency',
        'prefix',
        'after',
        'limit',
        '3',
        'keysOnly',
        '=',
        '&',
        '%',
        '+',
        '%00',
        '%zz',
        'local',
        '?',
      ),
      fc.string({ unit: fc.constantFrom(...printable), maxLength: 8 }),
    );
    await fc.assert(
      fc.asyncProperty(
        fc.constantFrom('GET', 'HEAD', 'DELETE'),
        fc.constantFrom('/rpc', '/rpc/cluster', '/rpc/scan', '/metrics', '/health/ready', '/'),
        fc.array(piece, { maxLength: 12 }),
        async (method, path, pieces) => {
          const query = pieces.join('').replaceAll('#', '');
          const { status } = await ask(node, method, `${path}?${query}`);
          expect(status).to.be.lessThan(500);
          expect(statuses).to.include(status);
          await serves();
        },
      ),
      { numRuns: testCount(200) },
    );
  });

  it('as requests that are almost right: each answer is HTTP and of the table [limits]', async function () {
    this.timeout(60_000 + count * 4);
    const server = await serverOf(node);
    /** Without a network, which would take most of the time of a million requests. */
    const connected = async (): Promise<HttpSocket> => {
      const [ours, theirs] = duplexPair();
      server.emit('connection', theirs);
      return new HttpSocket(ours);
    };
    await eachSeed(count, async (random, seed) => {
      const sent = Buffer.concat(Array.from({ length: 1 + random.below(3) }, () => random.pick(requests)));
      for (const { status } of await answersTo(mutated(sent, random), connected())) {
        if (status !== 100 && status !== 204) expect(statuses).to.include(status);
      }
      if (seed % 100 === 0) await serves();
    });
    await serves();
  });

  it('as fields: conditions, positions and media types of any form', async () => {
    const text = fc.string({ unit: fc.constantFrom(...printable, ' ', '\t'), maxLength: 60 });
    await fc.assert(
      fc.asyncProperty(text, text, text, text, async (accept, condition, position, type) => {
        const fields = { Accept: accept, 'If-None-Match': condition, 'Bitacora-Position': position };
        for (const query of ['', '&consistency=session']) {
          const { status } = await ask(node, 'GET', `/rpc?key=none-guesses-this${query}`, { headers: fields });
          expect(status).to.be.oneOf(query === '' ? [200, 304] : [200, 304, 400]);
        }
        const headers = { 'Content-Type': type };
        expect((await ask(node, 'PUT', '/rpc?key=typed', { body: 'v', headers })).status).to.equal(200);
        expect((await ask(node, 'GET', '/rpc?key=typed')).json().value).to.equal('v');
        await serves();
      }),
      { numRuns: testCount(100) },
    );
  });
});

/** The server of node:http inside of the node, as Node.js tells whoever asks for its diagnostics. */
async function serverOf(node: TestNode): Promise<Server> {
  const told = 'http.server.request.start';
  let server: Server | undefined;
  const listen = (message: unknown): void => {
    ({ server } = message as { server: Server });
  };
  subscribe(told, listen);
  await ask(node, 'GET', '/health/live');
  unsubscribe(told, listen);
  return server!;
}
