import { expect } from 'chai';
import { parseHealth } from '../../../src/cluster/health.ts';
import { askHealth } from '../../../src/cluster/peer.ts';
import { PeerHttp, PeerRequestError, urlOf } from '../../../src/cluster/peer-http.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { withoutAge } from '../../support/clients/ages.ts';
import { answerText, ScriptedPeer } from '../../support/fakes/scripted-peer.ts';
import { fc } from '../../support/generators/fast-check.ts';
import { startReadyNode } from '../../support/nodes/http-node.ts';

const good = {
  node: 'n:1',
  instance: 'i',
  state: 'serving',
  status: 'ready',
  lagMs: 3,
  partitions: [{ table: 't', partition: 0, position: 4, end: 5, lag: 1 }],
  splitKeys: 2,
  writeProtocol: protocol,
};
const parsed = {
  node: 'n:1',
  instance: 'i',
  state: 'serving',
  ready: true,
  reason: undefined,
  lagMs: 3,
  logAnswers: true,
  partitions: [{ partition: 0, position: 4, end: 5, lag: 1 }],
  splitKeys: 2,
  readOnly: false,
  tables: new Set(['t']),
  byTopic: new Map([['t', [{ partition: 0, position: 4, end: 5, lag: 1 }]]]),
  shard: undefined,
  hasShard: false,
  protocol,
};
const parse = (value: unknown) => parseHealth(JSON.stringify(value));

describe('what a node says of itself', () => {
  it('is taken as it is, and nothing more of it', () => {
    expect(parse(good)).to.deep.equal(parsed);
    expect(parse({ ...good, writeProtocol: 2 })).to.deep.equal({ ...parsed, protocol: 2 });
    expect(parse({ ...good, more: 1, status: 'not-ready' })).to.deep.equal({ ...parsed, ready: false });
  });

  it('has a reason that can be printed', () => {
    expect(parse({ ...good, reason: 'no\u001b[31m topic' })).to.include({ reason: 'no [31m topic' });
    expect(parse({ ...good, reason: 'x'.repeat(1_001) })!.reason).to.have.length(1_000);
    expect(parse({ ...good, reason: {} })).to.include({ reason: undefined });
  });

  it('names the part of each table that it keeps', () => {
    const { shard } = parse({ ...good, shard: '1/3', replicas: 2 })!;
    expect({ ...shard }).to.deep.equal({ index: 1, total: 3, replicas: 2 });
    for (const bad of ['3/3', '1', '-1/3', '1/3/3', 1, null, {}, '9999999/9999999']) {
      expect(parse({ ...good, shard: bad, replicas: 2 }), JSON.stringify(bad)).to.equal(undefined);
    }
    for (const bad of [undefined, -1, '2', 1.5]) {
      expect(parse({ ...good, shard: '1/3', replicas: bad }), String(bad)).to.equal(undefined);
    }
  });

  it('leaves the partitions of a node of another protocol unknown', () => {
    const health = parse({ ...good, writeProtocol: protocol - 1, shard: '1/3', replicas: 0 });
    expect(health).to.include({ hasShard: true, shard: undefined });
  });

  for (const field of ['node', 'instance', 'state', 'lagMs', 'partitions', 'splitKeys']) {
    it(`is refused without ${field}, or when it is something else`, () => {
      for (const value of [undefined, null, -1, 1.5, 2 ** 53, {}, ['x'], true]) {
        expect(parse({ ...good, [field]: value }), JSON.stringify(value)).to.equal(undefined);
      }
    });
  }

  for (const field of ['partition', 'position', 'end', 'lag']) {
    it(`is refused when a partition’s ${field} is no count`, () => {
      for (const value of [undefined, null, -1, 1.5, 2 ** 53, '1', {}]) {
        const partitions = [...good.partitions, { ...good.partitions[0], [field]: value }];
        expect(parse({ ...good, partitions }), JSON.stringify(value)).to.equal(undefined);
      }
    });
  }

  it('is refused with a name that is long, empty or would not stand in a line', () => {
    for (const field of ['node', 'instance']) {
      expect(parse({ ...good, [field]: 'x'.repeat(300) })).to.not.equal(undefined);
      for (const name of ['', 'x'.repeat(301), 'a b', 'a\nb', '\u001b[31m', 'ñ']) {
        expect(parse({ ...good, [field]: name }), name).to.equal(undefined);
      }
    }
  });

  it('is refused with a state that would not be a word', () => {
    for (const state of ['', 'a b', 'A', 'x'.repeat(33), 'a\nb']) expect(parse({ ...good, state })).to.equal(undefined);
  });

  it('never throws, whatever comes', () => {
    fc.assert(fc.property(fc.oneof(fc.string(), fc.json()), (text) => parseHealth(text) === undefined));
    const fields = fc.record(
      { ...Object.fromEntries(Object.keys(good).map((name) => [name, fc.jsonValue()])) },
      { requiredKeys: [] },
    );
    fc.assert(
      fc.property(fields, (changed) => {
        const health = parse({ ...good, ...changed });
        if (health === undefined) return;
        const { tables, byTopic: _, reason, shard, protocol: __, ...plain } = health;
        expect(JSON.parse(JSON.stringify(plain))).to.deep.equal(plain);
        expect([tables instanceof Set, reason, shard]).to.deep.equal([true, undefined, undefined]);
      }),
      // Few random inputs are accepted.
      { examples: [[{}], [{ status: null }]] },
    );
  });
});

describe('asking a node how it is', () => {
  let peer: ScriptedPeer;
  let http: PeerHttp;

  beforeEach(async () => {
    peer = await ScriptedPeer.start();
    http = new PeerHttp(urlOf(peer.id), 30_000, systemClock);
  });

  afterEach(async () => {
    await http.close();
    await peer.stop();
  });

  const answer = (status: number, body: string) => {
    peer.onRequest = ({ socket }) =>
      void socket.write(answerText(status, { 'Content-Type': 'application/json' }, body));
  };

  it('hears a node, ready or not', async () => {
    const node = await startReadyNode();
    const direct = new PeerHttp(`http://127.0.0.1:${node.port}`, 30_000, systemClock);
    try {
      const health = await askHealth(direct);
      expect(health).to.deep.include({ state: 'serving', ready: true });
      expect(health.ageMs).to.be.a('number');
      expect(health.partitions.map(withoutAge)).to.deep.equal([{ partition: 0, position: 0, end: 0, lag: 0 }]);
    } finally {
      await direct.close();
      await node.stop();
    }
    answer(503, JSON.stringify({ ...good, status: 'not-ready' }));
    expect((await askHealth(http)).ready).to.equal(false);
  });

  for (const [status, body] of [
    [404, JSON.stringify(good)],
    [302, JSON.stringify(good)],
    [200, '<html>'],
    [200, 'null'],
    [200, ''],
  ] as const) {
    it(`says that what answers ${status} ${JSON.stringify(body.slice(0, 8))} is no node`, async () => {
      answer(status, body);
      const error = await askHealth(http).catch((caught: unknown) => caught);
      expect(error).to.be.instanceOf(PeerRequestError);
      expect((error as PeerRequestError).fault).to.equal('failed');
    });
  }

  it('hears a node with many tables of many partitions', async () => {
    const offsets = { position: 123_456_789, end: 123_456_789, lag: 0 };
    const partitions = Array.from({ length: 30_000 }, (_, i) => ({
      table: `table-${i % 30}`,
      partition: Math.floor(i / 30),
      ...offsets,
    }));
    answer(200, JSON.stringify({ ...good, partitions }));
    expect((await askHealth(http)).partitions).to.have.length(30_000);
  });

  it('reads no more than five megabytes', async () => {
    answer(200, JSON.stringify({ ...good, node: 'n'.repeat(5 * 1024 * 1024) }));
    const error = await askHealth(http).catch((caught: Error) => caught);
    expect((error as Error).message).to.match(/more than 5242880 bytes/);
  });
});
