import { expect } from 'chai';
import { Peer } from '../../../src/cluster/peer.ts';
import { FakeClock } from '../../support/fakes/fake-clock.ts';
import { answerText, ScriptedPeer } from '../../support/fakes/scripted-peer.ts';
import { until } from '../../support/until.ts';

describe('the health checks of a peer', () => {
  let clock: FakeClock;
  let other: ScriptedPeer;
  let peer: Peer;
  let troubles: (string | undefined)[];

  afterEach(async () => {
    await peer.close();
    await other.stop();
  });

  const asked = (count: number) => until(() => other.requests.length === count);

  function answer(): void {
    const health = { node: other.id, instance: 'i', state: 'serving', lagMs: 0, partitions: [], splitKeys: 0 };
    other.requests.at(-1)!.socket.write(answerText(200, {}, JSON.stringify(health)));
  }

  /** Returns when the peer has answered one check and got a second one. `checked` resolves when that has ended. */
  async function secondCheck(timeoutMs: number): Promise<{ readonly checked: Promise<void> }> {
    clock = new FakeClock();
    other = await ScriptedPeer.start();
    troubles = [];
    peer = new Peer(other.id, {
      timeoutMs,
      valueBytesMax: 1_000,
      tls: false,
      secret: undefined,
      clock,
      onOutcome: () => {},
      onReachChange: (trouble) => troubles.push(trouble),
    });
    peer.watch();
    await asked(1);
    answer();
    await until(() => peer.reach === 'reachable');
    const checked = peer.checkAnew();
    await asked(2);
    return { checked };
  }

  it('leave it reachable if one is late', async () => {
    const { checked } = await secondCheck(250);
    await clock.pass(1_000);
    expect(peer.reach).to.equal('reachable');
    await asked(3);
    answer();
    await checked;
    expect(troubles).to.deep.equal([]);
  });

  for (const [timeoutMs, waitMs] of [
    [250, 1_000],
    [10_000, 10_000],
  ] as const) {
    it(`make it unreachable after two waits of ${waitMs} ms, with PEER_TIMEOUT_MS=${timeoutMs}`, async () => {
      const { checked } = await secondCheck(timeoutMs);
      await clock.pass(2 * waitMs - 1);
      expect(peer.reach).to.equal('reachable');
      await clock.pass(1);
      await checked;
      expect(troubles).to.deep.equal([`no response within ${waitMs} ms`]);
    });
  }

  it('do not blame it for the time in which this node stood still', async () => {
    const { checked } = await secondCheck(250);
    await clock.pass(1_000);
    await asked(3);
    await clock.leap(30_000);
    answer();
    await checked;
    expect(troubles).to.deep.equal([]);
  });
});
