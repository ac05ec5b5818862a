import { expect } from 'chai';
import { Cluster } from '../../../src/cluster/cluster.ts';
import { MemberSet } from '../../../src/cluster/membership/member-set.ts';
import type { Membership } from '../../../src/cluster/membership/membership.ts';
import { percentEncode } from '../../../src/cluster/peer.ts';
import { protocol } from '../../../src/cluster/protocol.ts';
import { isSigned, signatureScheme } from '../../../src/cluster/signature.ts';
import { Metrics } from '../../../src/runtime/metrics.ts';
import type { PeerAnswer } from '../../../src/table/peers.ts';
import { FakeClock, settled } from '../../support/fakes/fake-clock.ts';
import { answerText, notFoundAnswer, ScriptedPeer, valueAnswer } from '../../support/fakes/scripted-peer.ts';
import { keepingLogger } from '../../support/rigs/replica-rig.ts';
import { until } from '../../support/until.ts';

const timeoutMs = 250;
const failuresToOpen = 5;

/** Members that come and go as a test says. */
class SteeredMembership implements Membership {
  readonly registry = 'list';
  readonly members = new MemberSet();
  readonly isRegistered = true;
  async join(): Promise<void> {}
  async withdraw(): Promise<void> {}
  async leave(): Promise<void> {}
  become(...ids: string[]): void {
    this.members.replace(ids, 'self.test:1');
  }
}

describe('asking peers for a key', () => {
  let clock: FakeClock;
  let metrics: Metrics;
  let membership: SteeredMembership;
  let cluster: Cluster;
  let scripted: ScriptedPeer[];

  beforeEach(async () => {
    setUp({});
    scripted = [];
  });

  afterEach(async () => {
    await cluster.stop();
    for (const peer of scripted) await peer.stop();
  });

  const lines: string[] = [];

  function setUp(limits: { valueBytesMax?: number; timeoutMs?: number; secret?: string }): void {
    lines.length = 0;
    clock = new FakeClock();
    metrics = new Metrics({ process: false });
    membership = new SteeredMembership();
    const self = { id: 'self.test:1', instance: 'own' };
    const logger = keepingLogger(lines);
    cluster = new Cluster({ membership, self, timeoutMs, valueBytesMax: 1_000, clock, logger, metrics, ...limits });
  }

  /** As many peers, all members; each request is answered with what `answers` has in its peer's place, if anything. */
  async function start(...answers: (string | undefined)[]): Promise<ScriptedPeer[]> {
    scripted = await Promise.all(answers.map(() => ScriptedPeer.start()));
    for (const [i, peer] of scripted.entries()) {
      const answer = answers[i];
      if (answer !== undefined) peer.onRequest = ({ socket }) => void socket.write(answer, 'latin1');
    }
    membership.become(...scripted.map(({ id }) => id));
    return scripted;
  }

  const told = (answer: PeerAnswer | undefined): string =>
    answer === undefined ? 'nothing' : `${answer.value?.latin1 ?? 'not found'} at ${answer.positions.join()}`;

  /** What each peer has under the key; empty where none is to be asked. */
  async function ask(key = 'k'): Promise<string> {
    const question = { keys: [key], topic: '-/test' };
    const answers = cluster
      .reachable('topic')
      .map((peer) => new Promise<PeerAnswer | undefined>((report) => peer.ask(question, report)));
    return (await Promise.all(answers)).map(told).sort().join(', ');
  }

  /** One metric's values by label, those that are 0 left out. */
  async function counted(name: string): Promise<Record<string, number>> {
    const pattern = new RegExp(`^bitacora_${name}(?:\\{\\w+="(\\w+)"\\})? (\\d+)$`, 'gm');
    const lines = [...(await metrics.text()).matchAll(pattern)].map(
      ([, label = '', value]) => [label, Number(value)] as const,
    );
    return Object.fromEntries(lines.filter(([, value]) => value > 0));
  }

  const requests = () => counted('peer_requests_total');

  it('sends the key in whatever bytes', async () => {
    const key = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString('latin1');
    const all = await start(valueAnswer('a', { position: 20 }), notFoundAnswer({ position: 25 }));
    expect(await ask(key)).to.equal('a at 20, not found at 25');
    for (const { requests: got } of all) {
      expect(got).to.have.length(1);
      const [, query] = /^\/rpc\/cluster\?table=[\w.-]+&key=([\w.~%-]*)$/.exec(got[0]!.target) ?? [];
      expect(Buffer.from(unescape(query ?? ''), 'latin1').toString('latin1')).to.equal(key);
      expect(got[0]!.headers).to.include({ accept: 'application/octet-stream' });
    }
    expect(await requests()).to.deep.equal({ answered: 2 });
    expect(clock.pending).to.equal(0);
  });

  it('signs the request if there is a secret, for this peer and this key', async () => {
    await cluster.stop();
    setUp({ secret: 'a secret of all nodes' });
    const [peer] = await start(notFoundAnswer({ position: 25 }));
    await ask();
    const { target: path, headers } = peer!.requests[0]!;
    const [scheme, signature = ''] = headers.authorization!.split(' ');
    expect(scheme).to.equal(signatureScheme);
    expect(isSigned(signature, 'a secret of all nodes', { to: peer!.id, path }, clock.nowMs())).to.equal(true);
    expect(isSigned(signature, 'a secret of all nodes', { to: peer!.id, path: '/' }, clock.nowMs())).to.equal(false);
  });

  it('says once that peers do not accept its requests', async () => {
    await start('HTTP/1.1 401 U\r\nContent-Length: 0\r\n\r\n', 'HTTP/1.1 401 U\r\nContent-Length: 0\r\n\r\n');
    expect(await ask()).to.equal('nothing, nothing');
    expect(await requests()).to.deep.equal({ unauthorized: 2 });
    expect(lines.filter((line) => line.includes('CLUSTER_SECRET'))).to.have.length(1);
  });

  it('waits for a silent peer no longer than its time, and gives everything back', async () => {
    const [silent] = await start(undefined);
    const answers = ask();
    await until(() => silent!.requests.length === 1);
    await clock.pass(timeoutMs);
    expect(await answers).to.equal('nothing');
    expect(await requests()).to.deep.equal({ timeout: 1 });
    await until(() => silent!.requests[0]!.socket.destroyed);
    expect(clock.pending).to.equal(0);
  });

  describe('counts what cannot be used', () => {
    for (const [what, answer, outcome] of [
      ['an answer of another topic', valueAnswer('v', { position: 50, topic: '-/other' }), 'foreign'],
      [
        'an answer without the positions of all partitions',
        valueAnswer('v', { position: 50, partition: 1 }),
        'malformed',
      ],
      ['a web page', 'HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 1\r\n\r\nx', 'malformed'],
      ['a redirect', 'HTTP/1.1 302 F\r\nLocation: /x\r\nContent-Length: 0\r\n\r\n', 'malformed'],
      ['a 503', 'HTTP/1.1 503 S\r\nContent-Length: 0\r\n\r\n', 'unavailable'],
      ['a value in gzip', valueAnswer('v', { position: 50, headers: { 'Content-Encoding': 'gzip' } }), 'malformed'],
      ['garbage', '\x00\x01\x02\r\n\r\n', 'failed'],
      ['a value that is too large', valueAnswer('v'.repeat(100_000), { position: 50 }), 'too_large'],
      [
        'a small value that is said to be large',
        valueAnswer('v', { position: 50, headers: { 'Content-Length': '1' } }).replace('Bitacora-Offset', 'X'),
        'malformed',
      ],
    ] as const) {
      it(what, async () => {
        await start(answer);
        expect(await ask()).to.equal('nothing');
        expect(await requests()).to.deep.equal({ [outcome]: 1 });
        expect(clock.pending).to.equal(0);
      });
    }

    it('a peer that nobody listens at', async () => {
      const [gone] = await start(undefined);
      await gone!.stop();
      scripted = [];
      expect(await ask()).to.equal('nothing');
      expect(await requests()).to.deep.equal({ failed: 1 });
    });
  });

  it('takes "not found" however small the values are that it takes', async () => {
    setUp({ valueBytesMax: 10 });
    await start(notFoundAnswer({ position: 100 }));
    expect(await ask()).to.equal('not found at 100');
    expect(await requests()).to.deep.equal({ answered: 1 });
  });

  it('gets along with a member that has a name that no address can be made of', async () => {
    const [good] = await start(valueAnswer('v', { position: 100 }));
    membership.become('a.0x1:80', good!.id);
    expect(await ask()).to.equal('v at 100');
  });

  describe('leaves alone a peer that fails', () => {
    const fails = 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n';

    async function open(): Promise<ScriptedPeer> {
      const [peer] = await start(fails);
      for (let i = 0; i < failuresToOpen; i += 1) {
        expect(await counted('peer_breakers_open')).to.deep.equal({});
        expect(await ask()).to.equal('nothing');
      }
      expect(await counted('peer_breakers_open')).to.deep.equal({ '': 1 });
      return peer!;
    }

    it('after five failures, and says so', async () => {
      const peer = await open();
      for (let i = 0; i < 10; i += 1) expect(await ask()).to.equal('');
      expect(peer.requests).to.have.length(failuresToOpen);
      expect(await requests()).to.deep.equal({ malformed: failuresToOpen, breaker_open: 10 });
    });

    it('for a second, and then asks it once, and for longer when that fails', async () => {
      const peer = await open();
      await clock.pass(1_000);
      peer.onRequest = () => {};
      const trial = ask('a');
      const other = ask('b');
      expect(await other).to.equal('');
      await until(() => peer.requests.length === failuresToOpen + 1);
      await clock.pass(timeoutMs);
      expect(await trial).to.equal('nothing');
      await clock.pass(1_999);
      await ask();
      expect(peer.requests).to.have.length(failuresToOpen + 1);
      peer.onRequest = ({ socket }) => void socket.write(valueAnswer('well', { position: 100 }));
      await clock.pass(1);
      expect(await ask()).to.equal('well at 100');
      expect(await counted('peer_breakers_open')).to.deep.equal({});
      expect(await ask()).to.equal('well at 100');
    });

    it('and tries one request at a time, even while one of before it failed is still under way', async () => {
      setUp({ timeoutMs: 5_000 });
      const [peer] = await start(undefined);
      const isAsked = (times: number) => until(() => peer!.requests.length === times);
      const ofBefore = ask('of before');
      await isAsked(1);
      peer!.onRequest = ({ socket }) => void socket.write(fails);
      for (let i = 0; i < failuresToOpen; i += 1) await ask();
      peer!.onRequest = () => {};
      await clock.pass(4_500);
      const trial = ask('trial');
      await isAsked(1 + failuresToOpen + 1);
      await clock.pass(500);
      expect(await ofBefore).to.equal('nothing');
      await clock.pass(3_000);
      const meanwhile = ask('meanwhile');
      await clock.pass(1_500);
      expect(await trial).to.equal('nothing');
      expect((await requests()).breaker_open).to.equal(1);
      await clock.pass(5_000);
      expect(await meanwhile).to.equal('');
    });

    it('but tries one that says that it is well, once each time', async () => {
      const peer = await open();
      const health = {
        node: peer.id,
        instance: 'i',
        state: 'serving',
        status: 'ready',
        lagMs: 0,
        partitions: [],
        splitKeys: 0,
        writeProtocol: protocol,
      };
      peer.onRequest = ({ socket, target }) =>
        void socket.write(target.startsWith('/rpc') ? fails : answerText(200, {}, JSON.stringify(health)));
      await cluster.run();
      await until(() => cluster.members()[0]?.state === 'serving');
      expect([await ask(), await ask(), await ask()]).to.deep.equal(['nothing', '', '']);
    });

    it('but not one whose values are larger than this node takes', async () => {
      const [peer] = await start(valueAnswer('v'.repeat(100_000), { position: 50 }));
      for (let i = 0; i < 3 * failuresToOpen; i += 1) expect(await ask()).to.equal('nothing');
      expect(await requests()).to.deep.equal({ too_large: 3 * failuresToOpen });
      expect(peer!.requests).to.have.length(3 * failuresToOpen);
      expect(await counted('peer_breakers_open')).to.deep.equal({});
    });

    it('and that is no node but sends large answers', async () => {
      const [peer] = await start(valueAnswer('v'.repeat(100_000), { position: 50 }).replace('Bitacora-Topic', 'X'));
      for (let i = 0; i < failuresToOpen + 3; i += 1) await ask();
      expect(await requests()).to.deep.equal({ too_large: failuresToOpen, breaker_open: 3 });
      expect(peer!.requests).to.have.length(failuresToOpen);
    });

    it('but closes when the trial’s answer is too large', async () => {
      const peer = await open();
      peer.onRequest = ({ socket }) => void socket.write(valueAnswer('v'.repeat(100_000), { position: 50 }));
      await clock.pass(1_000);
      await ask();
      expect(await counted('peer_breakers_open')).to.deep.equal({});
    });

    it('but not one that says that it cannot tell', async () => {
      const [peer] = await start('HTTP/1.1 503 S\r\nContent-Length: 0\r\n\r\n');
      for (let i = 0; i < 3 * failuresToOpen; i += 1) await ask();
      expect(peer!.requests).to.have.length(3 * failuresToOpen);
      expect(await counted('peer_breakers_open')).to.deep.equal({});
    });

    it('but not because this node asks too much', async () => {
      const [peer] = await start(undefined);
      const all = Array.from({ length: 32 + 2_048 + 50 }, (_, i) => ask(`k${i}`));
      await settled();
      expect(await requests()).to.deep.equal({ overloaded: 50 });
      expect(await counted('peer_breakers_open')).to.deep.equal({});
      await until(() => peer!.requests.length === 32);
      const answer = valueAnswer('v', { position: 100 });
      peer!.onRequest = ({ socket }) => void socket.write(answer);
      for (const { socket } of peer!.requests.slice()) socket.write(answer);
      const outcomes = await Promise.all(all);
      expect(outcomes.filter((outcome) => outcome === 'v at 100')).to.have.length(32 + 2_048);
      expect(peer!.openMax).to.equal(32);
      expect(clock.pending).to.equal(0);
    });
  });

  it('keeps its connections', async () => {
    const [peer] = await start(valueAnswer('v', { position: 100 }));
    for (let i = 0; i < 50; i += 1) {
      await ask();
      await settled();
    }
    expect([peer!.requests.length, peer!.connections]).to.deep.equal([50, 1]);
  });

  it('forgets a member that leaves: what is under way fails, its connections end, and it is asked no more', async () => {
    const [stays, leaves] = await start(notFoundAnswer({ position: 50 }), undefined);
    const answers = ask();
    await until(() => leaves!.requests.length === 1);
    membership.become(stays!.id);
    expect(await answers).to.equal('not found at 50, nothing');
    await until(() => leaves!.open === 0);
    expect(await ask()).to.equal('not found at 50');
    expect(leaves!.requests).to.have.length(1);
  });

  it('begins anew with a member that comes back', async () => {
    const [peer] = await start('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n');
    for (let i = 0; i < failuresToOpen; i += 1) await ask();
    membership.become();
    expect(await counted('peer_breakers_open')).to.deep.equal({});
    membership.become(peer!.id);
    peer!.onRequest = ({ socket }) => void socket.write(valueAnswer('v', { position: 100 }));
    expect(await ask()).to.equal('v at 100');
  });

  it('leaves nothing behind when it stops', async () => {
    const [silent] = await start(undefined);
    const answers = ask();
    await until(() => silent!.requests.length === 1);
    await cluster.stop();
    expect(await answers).to.equal('nothing');
    await until(() => silent!.open === 0);
    expect(clock.pending).to.equal(0);
    expect(await ask()).to.equal('');
    expect(silent!.connections).to.equal(1);
  });
});

describe('a key in a query', () => {
  it('is taken apart again to the same bytes, whatever they are', () => {
    const all = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    expect(percentEncode(all.toString('latin1'))).to.match(/^[\w.~%-]*$/);
    expect(unescape(percentEncode(all.toString('latin1')))).to.equal(all.toString('latin1'));
    expect(percentEncode('a b+c/\xc3\xa9')).to.equal('a%20b%2bc%2f%c3%a9');
  });
});
