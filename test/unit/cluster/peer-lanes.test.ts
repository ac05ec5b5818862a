import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { encodeHeld } from '../../../src/cluster/holder-calls.ts';
import { Peer } from '../../../src/cluster/peer.ts';
import type { BitacoraError } from '../../../src/runtime/errors.ts';
import type { HolderQuestion } from '../../../src/table/peers.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { until } from '../../support/until.ts';

const connections = 32;
const lookup: HolderQuestion = {
  kind: 'keys',
  topic: 'c/t',
  partitions: [0],
  keys: [Buffer.from('k')],
  withValues: true,
  timeoutMs: 5_000,
  consistency: { level: 'local' },
};
const query: HolderQuestion = { ...lookup, kind: 'query', keys: [], query: { where: '{}', prefixes: [] } };
const held = encodeHeld({
  partitions: 1,
  positions: [0],
  copies: [[]],
  keys: [],
  after: undefined,
  ageMs: 0,
  dropped: 0,
  strayMark: '',
});

describe('a peer whose connections are all taken by slow requests', () => {
  let clock: FakeClock;
  let server: Server;
  let peer: Peer;
  let writes: number;
  /** The queries, scans and batches that have arrived. Nobody answers them. */
  let slow: { readonly timeoutMs: number; readonly response: ServerResponse }[];

  beforeEach(async () => {
    clock = new FakeClock();
    slow = [];
    writes = 0;
    server = createServer(async (request, response) => {
      const body = JSON.parse((await text(request)) || '{}');
      if (request.url === '/health/ready') {
        const health = { node: peer.id, instance: 'i', state: 'serving', lagMs: 0, partitions: [], splitKeys: 0 };
        response.end(JSON.stringify(health));
      } else if (request.url!.startsWith('/rpc/cluster?')) {
        writes += 1;
        response.end();
      } else if (body.keys.length === 1) response.end(held);
      else slow.push({ timeoutMs: body.timeoutMs, response });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    peer = new Peer(`127.0.0.1:${(server.address() as AddressInfo).port}`, {
      timeoutMs: 60_000,
      valueBytesMax: 1_000,
      tls: false,
      secret: undefined,
      clock,
      onOutcome: () => {},
      onReachChange: () => {},
    });
    await peer.checkAnew();
  });

  afterEach(async () => {
    await peer.close();
    server.closeAllConnections();
    await once(server.close(), 'close');
  });

  /** Takes all connections, and returns the outcome of the first request. */
  async function fill(question: HolderQuestion): Promise<{ readonly sent: Promise<unknown> }> {
    const answers = Array.from({ length: connections }, () => peer.hold(question));
    await until(() => slow.length === connections);
    return { sent: answers[0]! };
  }

  for (const [kind, question] of Object.entries<HolderQuestion>({
    queries: query,
    scans: { ...lookup, kind: 'range', keys: [], range: { limit: 1 } },
    batches: { ...lookup, keys: Array(100).fill(Buffer.from('k')) },
  })) {
    it(`gets look-ups, writes and health checks while ${kind} wait`, async () => {
      await fill(question);
      expect(await peer.hold(lookup)).to.deep.include({ copies: [[]] });
      await peer.write({ topic: 'c/t', partition: 0, calls: [], timeoutMs: 5_000 });
      await peer.checkAnew();
      expect([writes, peer.reach]).to.deep.equal([1, 'reachable']);
    });
  }

  it('is told how much time a query has left after its wait', async () => {
    await fill(query);
    void peer.hold(query);
    await clock.pass(1_500);
    slow[0]!.response.end();
    await until(() => slow.length > connections);
    expect([slow[0]!.timeoutMs, slow[connections]!.timeoutMs]).to.deep.equal([5_000, 3_500]);
  });

  it('stays reachable, and the queries fail as too slow, whether they were sent or not', async () => {
    const { sent } = await fill(query);
    const waiting = peer.hold(query);
    await clock.pass(5_000);
    expect(await waiting).to.include({ code: 'query_too_slow' });
    expect(((await waiting) as BitacoraError).detail).to.include('did not get its turn');
    await clock.pass(1_000);
    expect(await sent).to.include({ code: 'query_too_slow' });
    expect(((await sent) as BitacoraError).detail).to.include('did not end within 5000 ms');
    expect([slow.length, peer.isLeftAlone]).to.deep.equal([connections, false]);
  });

  it('is not called slow if it has become unreachable', async () => {
    const { sent } = await fill(query);
    server.close();
    await peer.checkAnew();
    await clock.pass(6_000);
    expect([peer.reach, await sent]).to.deep.equal(['unreachable', undefined]);
  });
});
