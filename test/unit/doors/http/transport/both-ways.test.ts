import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { signatureOf, signatureScheme } from '../../../../../src/cluster/signature.ts';
import { NamedView } from '../../../../../src/query/named-view.ts';
import { HttpSocket } from '../../../../support/clients/http-socket.ts';
import { TestIssuer } from '../../../../support/fakes/issuer.ts';
import { MemoryLog } from '../../../../support/fakes/memory-log.ts';
import { runCount, testCount } from '../../../../support/generators/counts.ts';
import { conversation, keyInBodies, type Piece } from '../../../../support/generators/http-conversations.ts';
import { testSeed } from '../../../../support/generators/seeds.ts';
import { longWayCount, shortWayShare } from '../../../../support/judges/short-way.ts';
import { AccessFile, basic, linesOf, tokenOf } from '../../../../support/nodes/access-file.ts';
import { startReadyNode, type TestNode } from '../../../../support/nodes/http-node.ts';
import { self } from '../../../../support/nodes/peers.ts';
import { Random } from '../../../../support/protocol/mutations.ts';
import { idle } from '../../../../support/until.ts';

const conversationsPerSeed = 200;
const rights = {
  all: ['read', 'write'],
  reader: ['read'],
  prefix: ['read:test/a', 'write:test/a'],
  viewer: ['read:some'],
  limited: ['read', 'write', 'limit:requests=1'],
};

const clusterSecret = 'the secret of the cluster';

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await turn();
}

/** Sends the pieces and ends the connection. Returns what the node has sent and written because of them. */
async function outcomeOf(node: TestNode, pieces: readonly Piece[]): Promise<object> {
  node.clock.wallMs += 100;
  const [before] = await node.log.highWatermarks();
  const socket = await HttpSocket.open(node);
  let unsent = '';
  for (const piece of pieces) {
    // A turn has one write. If the node has just closed, a second one would fail, and drop the unread response.
    unsent += piece.text;
    if (piece.turns === 0 && piece !== pieces.at(-1)) continue;
    socket.send(unsent);
    unsent = '';
    await turns(piece.turns);
  }
  socket.end();
  await socket.closed();
  await idle();
  const text = socket.rest.toString('latin1');
  const [after] = await node.log.highWatermarks();
  const records: unknown[] = [];
  for (let offset = before!; offset < after!; offset += 1) {
    records.push([await node.log.fingerprintAt(0, offset), await node.log.headersAt(0, offset)]);
  }
  return {
    // The order of a response's fields has no meaning.
    responses: text
      .replaceAll(/^Date: .*$/gm, 'Date')
      .split('\r\n\r\n')
      .map((part) => part.split('\r\n').sort()),
    records,
    counters: (await node.metrics.text()).match(/^bitacora_(?!http_parsed|\w+_seconds_total)\w+_total\b.*$/gm)!.sort(),
  };
}

describe('generated HTTP requests, with the short way and without it', () => {
  let issuer: TestIssuer;
  let file: AccessFile;
  let short: TestNode;
  let long: TestNode;

  async function start(hasShortWay: boolean): Promise<TestNode> {
    const node = await startReadyNode({
      hasShortWay,
      accessFile: file.path,
      issuers: [issuer.settings()],
      views: [new NamedView({ name: 'some', where: '{"n":1}', fields: ['n'], relations: [] })],
      anyHost: false,
      clusterSecret,
      allowedOrigins: ['https://allowed.test'],
    });
    // Time passes only between two connections, so that both nodes find the same requests over their limit.
    const bootMs = node.clock.wallMs - Math.ceil(node.clock.monotonicMs());
    node.clock.monotonicMs = () => node.clock.wallMs - bootMs;
    // A write lasts long enough for further pieces to arrive.
    node.log.appendInstead = (record) => turns(3).then(() => MemoryLog.prototype.append.call(node.log, record));
    return node;
  }

  beforeEach(async () => {
    issuer = await TestIssuer.start();
    issuer.nowMs = () => short.clock.nowMs();
    file = new AccessFile({});
    file.write(`${linesOf(rights)}users jwt:acme/sub read write:test/a\n`);
    [short, long] = await Promise.all([start(true), start(false)]);
  });
  afterEach(async () => {
    await Promise.all([short.stop(), long.stop(), issuer.stop()]);
    file.remove();
  });

  it("accept a peer's signature only for the URL that it covers", async () => {
    const path = '/rpc/cluster?key=a1';
    const signature = signatureOf({ to: self.id, path }, clusterSecret, short.clock.nowMs());
    const fields = `Host: localhost\r\nAuthorization: ${signatureScheme} ${signature}\r\n\r\n`;
    const socket = await HttpSocket.open(short);
    const statuses: number[] = [];
    for (const url of [path, '/rpc/cluster?key=a2', '/rpc?key=a1', path]) {
      socket.send(`GET ${url} HTTP/1.1\r\n${fields}`);
      statuses.push((await socket.answer()).status);
    }
    socket.destroy();
    expect(statuses).to.deep.equal([404, 401, 401, 404]);
    expect(longWayCount(await short.metrics.text())).to.equal(0);
  });

  for (let seed = testSeed; seed < testSeed + runCount(testCount(10)); seed += 1) {
    it(`have the same responses, records and metrics, with seed ${seed}`, async () => {
      const random = new Random(seed);
      const names = [...Object.keys(rights), 'unknown'];
      const expiring = issuer.token({ exp: issuer.nowMs() / 1_000 + 10 });
      for (let i = 0; i < conversationsPerSeed; i += 1) {
        const tokens = [tokenOf('all'), expiring, issuer.token(), issuer.token({ aud: 'other' })];
        const logins = [...names.map((name) => basic(name).Authorization), ...tokens.map((token) => `Bearer ${token}`)];
        const pieces = conversation(random, logins);
        const [actual, expected] = await Promise.all([outcomeOf(short, pieces), outcomeOf(long, pieces)]);
        expect(actual, `connection ${i}: ${JSON.stringify(pieces)}`).to.deep.equal(expected);
      }
      expect(short.log.keys).to.include('a1').and.not.include(keyInBodies);
      const metrics = await short.metrics.text();
      for (const status of [200, 400, 401, 403, 404, 429]) expect(metrics).to.include(`status="${status}"`);
      expect(shortWayShare(metrics)).to.be.above(0.25);
      expect(shortWayShare(await long.metrics.text())).to.be.at.most(0);
    });
  }
});
