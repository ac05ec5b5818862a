import { expect } from 'chai';
import type { PeerCopy, Peers } from '../../../../src/table/peers.ts';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

describe('the age of a copy', () => {
  let rig: ReplicaRig;
  /** The one peer's position in partition 0, and the time until which it has had Kafka. */
  let peer: { position: number; lostKafkaAtMs?: number } | undefined;

  const copies = (): PeerCopy[] => {
    if (peer === undefined) return [];
    const reportedAtMs = rig.clock.monotonicMs();
    const currentAtMs = peer.lostKafkaAtMs ?? reportedAtMs - 500;
    return [{ node: 'peer:1', partition: 0, position: peer.position, reportedAtMs, currentAtMs }];
  };

  async function start(readyLagMaxMs = 10_000): Promise<void> {
    peer = undefined;
    rig = new ReplicaRig({ readyLagMaxMs, peers: { copies } as unknown as Peers });
    rig.log.describedAs = { topicId: 'first' };
    await rig.createTopic();
    rig.write('a', '1');
    await rig.run();
  }

  async function cut(): Promise<void> {
    rig.log.down = true;
    await rig.log.holdReader();
  }

  afterEach(() => rig.replica.stop());

  for (const limitMs of [1_000, 30_000]) {
    it(`stays below a limit of ${limitMs} ms on a quiet topic`, async () => {
      await start(limitMs);
      for (let step = 0; step < 200; step += 1) {
        await rig.clock.pass(330);
        expect(rig.replica.ageMs()).to.be.at.most(Math.min(2_000, limitMs / 4));
        expect(rig.replica.staleMs).to.equal(undefined);
      }
    });
  }

  it('counts from the last question whose end was reached, not from the last answer', async () => {
    await start();
    await rig.clock.pass(4_000);
    await rig.log.holdReader();
    rig.write('a', '2');
    await rig.clock.pass(9_000);
    expect(rig.replica.status()).to.include({ ageMs: 9_000, logAnswers: true });
    rig.log.releaseReader();
    await settled();
    expect(rig.replica.status()).to.include({ ageMs: 1_000 });
  });

  it('grows without Kafka, is stated beyond the limit, and turns nothing off', async () => {
    await start();
    await cut();
    await rig.clock.pass(10_000);
    expect(rig.replica.staleMs).to.equal(undefined);
    await rig.clock.pass(25_000);
    expect(rig.replica).to.include({ staleMs: 35_000, isFromSnapshot: false, hasCaughtUp: true });
    expect(rig.replica.status()).to.include({ ready: true, ageMs: 35_000 });
    expect(await rig.metric('bitacora_age_seconds{partition="0"}')).to.equal(35);
  });

  it('is unknown during the first read, which a response states as the time since 1970', async () => {
    rig = new ReplicaRig();
    await rig.createTopic();
    rig.write('a', '1');
    await rig.log.holdReader();
    await rig.run();
    expect(rig.replica.status()).not.to.have.property('ageMs');
    expect(rig.replica.staleMs).to.equal(rig.clock.nowMs());
  });

  it('is not renewed by the ends of another topic of the same name', async () => {
    await start();
    await cut();
    await rig.clock.pass(20_000);
    rig.log.describedAs = { topicId: 'another' };
    rig.log.down = false;
    await rig.clock.pass(2_000);
    expect(rig.replica.ageMs()).to.be.above(20_000);
  });

  it('takes a question that stays open beyond the limit for a lost Kafka', async () => {
    await start();
    rig.log.ends = () => new Promise(() => {});
    await rig.clock.pass(13_000);
    expect(rig.replica.status()).to.include({ logAnswers: false });
    expect(rig.replica.troubles.map(({ code }) => code)).to.deep.equal(['kafka_unreachable']);
  });

  describe('at a node that has lost Kafka', () => {
    beforeEach(async () => {
      await start();
      await cut();
      await rig.clock.pass(60_000);
    });

    it('leaves it ready while no peer is ahead', async () => {
      peer = { position: 1 };
      await rig.clock.pass(60_000);
      expect(rig.replica.status()).to.include({ ready: true, lagMs: 0 });
    });

    it('makes it unready once a peer has been ahead for the whole limit, until it has caught up', async () => {
      rig.write('a', '2');
      peer = { position: 2 };
      rig.replica.status();
      await rig.clock.pass(10_000);
      expect(rig.replica.status()).to.include({ ready: true });
      await rig.clock.pass(500);
      const reason = 'the node is 10500 ms behind Kafka: node peer:1 has records of partition 0 that this one lacks';
      expect(rig.replica.status()).to.include({ ready: false, lagMs: 10_500, reason });
      rig.log.down = false;
      await rig.clock.pass(4_000);
      expect(rig.replica.status()).to.include({ ready: false, logAnswers: true });
      rig.log.releaseReader();
      await settled();
      expect(rig.replica.status()).to.include({ ready: true, lagMs: 0 });
    });

    it('keeps it unready while it reads what it has missed', async () => {
      rig.write('a', '2');
      peer = { position: 2 };
      await rig.clock.pass(20_000);
      peer = { position: 3 };
      rig.log.releaseReader();
      await settled();
      expect(rig.value('a')).to.equal('2');
      expect(rig.replica.status()).to.include({ ready: false });
    });

    it('makes it ready again while that peer is gone', async () => {
      peer = { position: 2 };
      await rig.clock.pass(20_000);
      expect(rig.replica.status()).to.include({ ready: false });
      peer = undefined;
      expect(rig.replica.status()).to.include({ ready: true });
      await rig.clock.pass(2_000);
      peer = { position: 2 };
      expect(rig.replica.status()).to.include({ ready: false });
    });

    it('leaves it ready if the peer that is ahead has lost Kafka too, and when Kafka returns', async () => {
      rig.write('a', '2');
      peer = { position: 2, lostKafkaAtMs: rig.clock.monotonicMs() - 59_000 };
      await rig.clock.pass(600_000);
      expect(rig.replica.status()).to.include({ ready: true });
      peer = { position: 2 };
      rig.log.down = false;
      for (let second = 0; second < 4; second += 1) {
        await rig.clock.pass(1_000);
        expect(rig.replica.status()).to.include({ ready: true });
      }
    });

    it('believes Kafka, and not a peer that claims more than the partition has', async () => {
      peer = { position: 99 };
      await rig.clock.pass(20_000);
      rig.log.down = false;
      await rig.clock.pass(2_000);
      expect(rig.replica.status()).to.include({ ready: true, lagMs: 0 });
    });
  });
});
