import { expect } from 'chai';
import { Cluster } from '../../../src/cluster/cluster.ts';
import { membersMax } from '../../../src/cluster/membership/member-set.ts';
import type { Membership } from '../../../src/cluster/membership/membership.ts';
import { StaticMembership } from '../../../src/cluster/membership/static-membership.ts';
import type { OwnTables } from '../../../src/cluster/peer.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { FatalError } from '../../../src/runtime/errors.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { answerText, ScriptedPeer } from '../../support/fakes/scripted-peer.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { idle, until } from '../../support/until.ts';

const vitals = (node: string, more: Record<string, unknown> = {}) =>
  JSON.stringify({
    node,
    instance: 'i',
    state: 'serving',
    status: 'ready',
    lagMs: 0,
    partitions: [],
    splitKeys: 0,
    writeProtocol: protocol,
    ...more,
  });

function answering(peer: ScriptedPeer, body: string): void {
  peer.onRequest = ({ socket }) => void socket.write(answerText(200, { 'Content-Type': 'application/json' }, body));
}

describe('a node among others', () => {
  let clock: FakeClock;
  let metrics: Metrics;
  let lines: string[];
  let cluster: Cluster;
  let peers: ScriptedPeer[];
  let tables: OwnTables;
  const self = { id: 'self.test:8082', instance: 'own' };

  beforeEach(() => {
    clock = new FakeClock();
    metrics = new Metrics({ process: false });
    lines = [];
    peers = [];
    tables = new Map();
  });

  afterEach(async () => {
    await cluster.stop();
    for (const peer of peers) await peer.stop();
  });

  async function start(list: readonly string[], traits: Partial<Membership> = {}): Promise<void> {
    const membership = Object.assign(new StaticMembership(list), traits);
    const limits = { timeoutMs: 250, valueBytesMax: 1_000, tables: () => tables };
    cluster = new Cluster({ membership, self, ...limits, clock, logger: keepingLogger(lines), metrics });
    await cluster.run();
  }

  async function peersOf(count: number): Promise<ScriptedPeer[]> {
    peers = await Promise.all(Array.from({ length: count }, () => ScriptedPeer.start()));
    return peers;
  }

  const metric = async (start: string) =>
    (await metrics.text())
      .split('\n')
      .find((line) => line.startsWith(start))
      ?.slice(start.length + 1);
  const counted = async () => {
    const states = ['reachable', 'unreachable', 'misaddressed', 'unknown'];
    return Promise.all(states.map((state) => metric(`bitacora_cluster_members{state="${state}"}`)));
  };

  it('says why it cannot meet others if the registry refuses it', async () => {
    await start([], { registry: 'topic', refusal: 'Kafka refused' });
    expect(cluster.whyIsolated).to.equal('Kafka refused');
  });

  it('is isolated until one of the announced nodes responds', async () => {
    const [peer] = (await peersOf(1)) as [ScriptedPeer];
    answering(peer, vitals(peer.id));
    await start([self.id, peer.id], { registry: 'topic' });
    expect(cluster.whyIsolated).to.include(`node ${peer.id} has announced itself, but cannot be reached`);
    await until(() => cluster.whyIsolated === undefined);
  });

  describe('whose peer has another topic of the same name', () => {
    const own = (topic: string): OwnTables =>
      new Map([[topic, { replica: { topic: { clusterId: 'a', topicId: '1' } } }]]);
    const meet = async (origin: object): Promise<void> => {
      const [peer] = (await peersOf(1)) as [ScriptedPeer];
      const partitions = [{ table: 'prices', partition: 0, position: 0, end: 0, lag: 0 }];
      answering(peer, vitals(peer.id, { partitions, tables: { prices: origin } }));
      await start([self.id, peer.id], { registry: 'zookeeper' });
      await until(() => cluster.members()[0]!.state !== 'unknown');
    };

    for (const topic of ['prices', 'prices-2']) {
      it(`does not wait for that node in a swap, while it serves ${topic}`, async () => {
        tables = own(topic);
        await meet({ clusterId: 'b', topicId: '2' });
        expect(cluster.members()[0]!.state).to.equal('foreign');
        expect([cluster.standings('prices'), cluster.unheard, cluster.whyIsolated]).to.deep.equal([[], [], undefined]);
      });
    }

    it('stops using that node as soon as it has opened its own topic', async () => {
      await meet({ clusterId: 'a', topicId: '2' });
      expect(cluster.ranked('prices', 0, true)).to.have.length(2);
      tables = own('prices');
      expect([cluster.ranked('prices', 0, true), cluster.holders('prices')]).to.deep.equal([['self'], []]);
    });
  });

  it('excuses the silence of a node that says that its heartbeats are throttled', async () => {
    const [throttled, other] = (await peersOf(2)) as [ScriptedPeer, ScriptedPeer];
    answering(throttled, vitals(throttled.id, { heartbeatsThrottled: true }));
    answering(other, vitals(other.id));
    const excused: string[] = [];
    await start([throttled.id, other.id], { excuse: (id) => void excused.push(id) });
    await until(() => cluster.members().every(({ ready }) => ready));
    expect(excused).to.deep.equal([throttled.id]);
  });

  it('counts nobody for reachable before it has answered, nor who answers in another one’s name', async () => {
    const [good, wrong, silent, closed] = (await peersOf(4)) as [
      ScriptedPeer,
      ScriptedPeer,
      ScriptedPeer,
      ScriptedPeer,
    ];
    answering(good, vitals(good.id));
    answering(wrong, vitals(good.id));
    closed.onRequest = ({ socket }) => void socket.destroy();
    await start(peers.map(({ id }) => id));
    expect(await counted()).to.deep.equal(['0', '0', '0', '4']);
    const stateOf = ({ id }: ScriptedPeer) => cluster.members().find((member) => member.id === id);
    await until(() => [good, wrong, closed].every((peer) => stateOf(peer)?.state !== 'unknown'));
    expect(await counted()).to.deep.equal(['1', '1', '1', '1']);
    expect([good, wrong, silent, closed].map((peer) => stateOf(peer)?.state)).to.deep.equal([
      'serving',
      'misaddressed',
      'unknown',
      'unreachable',
    ]);
    expect(cluster.reachable('prices').map(({ id }) => id)).to.have.members([good.id, silent.id]);
    expect(stateOf(wrong)).to.deep.include({ ready: false, lastSeenMs: undefined });
    expect(stateOf(good)).to.deep.include({ ready: true, lastSeenMs: clock.nowMs() });
  });

  it('asks a node of another protocol for nothing, but knows which topic it writes to', async () => {
    const partitions = [{ table: 'orders', partition: 0, position: 0, end: 0, lag: 0 }];
    const report = { partitions, tables: { orders: {} }, held: { orders: { whole: true } } };
    const all = await peersOf(3);
    for (const [i, peer] of all.entries()) {
      answering(peer, vitals(peer.id, { ...report, writeProtocol: protocol + i - 1 }));
    }
    await start(all.map(({ id }) => id));
    await until(() => cluster.members().every(({ state }) => state === 'serving'));
    for (const asked of [cluster.reachable('orders'), cluster.holders('orders'), cluster.ranked('orders', 0, false)]) {
      expect(asked.map((node) => node !== 'self' && node.id)).to.deep.equal([all[1]!.id]);
    }
    expect(cluster.standings('orders').filter(({ takesWrites }) => takesWrites)).to.have.length(3);
  });

  it('leaves writes to nodes that serve the topic and take writes, ready ones if there are any', async () => {
    const partitions = [{ table: 'orders', partition: 0, position: 0, end: 0, lag: 0 }];
    const [able, other, reader] = (await peersOf(3)) as [ScriptedPeer, ScriptedPeer, ScriptedPeer];
    answering(able, vitals(able.id, { partitions }));
    answering(other, vitals(other.id, { partitions: [{ ...partitions[0], table: 'prices' }], status: 'not-ready' }));
    answering(reader, vitals(reader.id, { partitions, readOnly: true }));
    await start(peers.map(({ id }) => id));
    await until(() => cluster.members().every(({ state }) => state === 'serving'));
    const nodes = (topic: string) => cluster.ranked(topic, 0, true).map((node) => (node === 'self' ? node : node.id));
    expect(nodes('orders')).to.have.members(['self', able.id]);
    // Behind Kafka, but nobody is better.
    expect(nodes('prices')).to.have.members(['self', other.id]);
    expect(nodes('none')).to.deep.equal(['self']);
  });

  it('asks a node that was not ready again when a request needs it, but only once in a while', async () => {
    const [ready, starting] = (await peersOf(2)) as [ScriptedPeer, ScriptedPeer];
    answering(ready, vitals(ready.id));
    answering(starting, vitals(starting.id, { status: 'reading' }));
    await start(peers.map(({ id }) => id));
    await until(() => cluster.members().every(({ state }) => state === 'serving'));
    answering(starting, vitals(starting.id));
    await clock.pass(100);
    for (let i = 0; i < 10; i += 1) cluster.recheck();
    await until(() => cluster.members().every((member) => member.ready));
    expect([ready.requests.length, starting.requests.length]).to.deep.equal([1, 2]);
  });

  it('asks no more than eight others for a key, and first those that are ready', async () => {
    const [good, behind] = (await peersOf(12)) as [ScriptedPeer, ScriptedPeer];
    answering(good, vitals(good.id));
    answering(behind, vitals(behind.id, { status: 'reading' }));
    // The others have not answered yet.
    await start(peers.map(({ id }) => id).reverse());
    await until(() => cluster.members().filter(({ state }) => state !== 'unknown').length === 2);
    for (let turn = 0; turn < 10; turn += 1) {
      const asked = cluster.reachable('prices').map(({ id }) => id);
      expect(asked).to.have.length(8);
      expect(asked.slice(0, 2)).to.deep.equal([good.id, behind.id]);
    }
  });

  it('says once that a member cannot be reached, and once that it can again', async () => {
    const [peer] = (await peersOf(1)) as [ScriptedPeer];
    answering(peer, vitals(peer.id));
    await start([peer.id]);
    /** Time passes slowly enough for an answer to come before its deadline. */
    const passUntil = (condition: () => boolean) =>
      until(
        async () => {
          await clock.pass(100);
          return condition();
        },
        { pause: idle },
      );
    const state = () => cluster.members()[0]?.state;
    await passUntil(() => state() === 'serving');
    const before = lines.length;
    const { lastSeenMs } = cluster.members()[0]!;
    peer.onRequest = ({ socket }) => void socket.destroy();
    const asked = peer.requests.length;
    await passUntil(() => peer.requests.length >= asked + 3);
    expect(cluster.members()[0]).to.deep.include({ state: 'unreachable', ready: false, lagMs: 0, lastSeenMs });
    answering(peer, vitals(peer.id));
    await passUntil(() => state() === 'serving');
    const said = lines.slice(before);
    expect(said).to.have.length(2);
    expect(said[0]).to.match(new RegExp(`^warn: node ${peer.id} cannot be reached: .`));
    expect(said[1]).to.equal(`info: node ${peer.id} can be reached again`);
  });

  for (const [list, isListed] of [
    [['Self.test:8082', 'a.test:1'], 1],
    [['a.test:1'], 0],
  ] as const) {
    it(`tells by which registry nodes find each other, and that it is ${isListed ? '' : 'not '}in it`, async () => {
      await start(list);
      expect(lines.filter((line) => line.includes('find each other through the list in PEERS'))).to.have.length(1);
      expect(await metric('bitacora_cluster_registered{registry="list"}')).to.equal(String(isListed));
      expect(cluster.members().map(({ id }) => id)).to.deep.equal(['a.test:1']);
    });
  }

  it('says once that there are more others than it takes', async () => {
    await start(Array.from({ length: membersMax + 10 }, (_, i) => `n${i}.invalid:1`));
    expect(lines.filter((line) => line.includes('which is the most it can'))).to.have.length(1);
    expect(await metric('bitacora_cluster_ignored_entries')).to.equal('10');
  });
});

describe('the address of a node', () => {
  let peer: ScriptedPeer;
  let lines: string[];

  beforeEach(async () => {
    peer = await ScriptedPeer.start();
    lines = [];
  });

  afterEach(() => peer.stop());

  const dial = async () => {
    const self = { id: peer.id, instance: 'own' };
    const parts = { membership: new StaticMembership([]), metrics: new Metrics({ process: false }) };
    const limits = { timeoutMs: 250, valueBytesMax: 1_000 };
    const cluster = new Cluster({ ...parts, self, ...limits, clock: systemClock, logger: keepingLogger(lines) });
    return cluster.checkOwnAddress().catch((error: unknown) => error);
  };

  it('is well when the node itself answers, and when one does that is about to end', async () => {
    answering(peer, vitals(peer.id, { instance: 'own' }));
    expect(await dial()).to.equal(undefined);
    answering(peer, vitals(peer.id, { instance: 'former', state: 'draining' }));
    expect(await dial()).to.equal(undefined);
    expect(lines).to.deep.equal([]);
  });

  it('is not another node’s, of the same id or of another', async () => {
    answering(peer, vitals(peer.id));
    const taken = await dial();
    expect(taken).to.be.instanceOf(FatalError);
    expect((taken as FatalError).message).to.include(`another node is alive under the id ${peer.id}`);
    answering(peer, vitals('other.test:8082'));
    const led = await dial();
    expect(led).to.be.instanceOf(FatalError);
    expect((led as FatalError).message)
      .to.include('another node, other.test:8082,')
      .and.to.include('NODENAME');
  });

  it('may lead nowhere from here, which is said', async () => {
    peer.onRequest = ({ socket }) => void socket.destroy();
    expect(await dial()).to.equal(undefined);
    expect(lines).to.have.length(1);
    expect(lines[0]).to.match(/^warn: this node cannot reach itself .*set NODENAME/);
  });
});
