import { expect } from 'chai';
import { settled } from '../../../support/fakes/fake-clock.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';
import { putIn } from '../../../support/rigs/table-writes.ts';

describe('a transaction that stays open', () => {
  let rig: ReplicaRig;
  beforeEach(async () => {
    rig = new ReplicaRig();
    await rig.run();
    rig.write('a', '1');
    await settled();
  });
  afterEach(() => rig.replica.stop());

  const warnings = () => rig.lines.filter((line) => line.startsWith('warn: ') && line.includes('transaction'));
  const open = async (forMs: number) => {
    rig.log.uncommitted = 3;
    await rig.clock.pass(forMs);
  };

  it('shows in the status and in the metrics, with whose it is, and the log says so once', async () => {
    rig.log.holder = { producerId: 4000, transactionalId: 'billing-7' };
    await open(8_000);
    const reason = 'an open transaction of "billing-7" hides what was written to partition 0 from offset 1 on';
    const status = rig.replica.status();
    expect(status).to.deep.include({ state: 'serving', ready: true, reason });
    expect(status.partitions).to.deep.equal([{ partition: 0, position: 1, end: 1, lag: 0, ageMs: 0, blocked: 3 }]);
    expect(await rig.metrics.text()).to.include('bitacora_blocked_offsets{partition="0"} 3');
    await rig.clock.pass(600_000);
    expect(warnings()).to.have.length(1);
    expect(warnings()[0]).to.include(reason).and.include('bitacora transactions abort billing-7');
  });

  it('is no trouble any more once it has ended', async () => {
    await open(8_000);
    rig.log.uncommitted = 0;
    await rig.clock.pass(2_000);
    expect(rig.replica.status().reason).to.equal(undefined);
    expect(rig.replica.status().partitions[0]).not.to.have.property('blocked');
    expect(await rig.metrics.text()).to.include('bitacora_blocked_offsets{partition="0"} 0');
    expect(rig.lines.at(-1)).to.include('the open transaction has ended');
  });

  it('is counted in the status from the first look until it ends', async () => {
    await open(2_000);
    expect(rig.replica.status()).to.include({ hiddenOffsets: 3, reason: undefined });
    rig.log.uncommitted = 0;
    await rig.clock.pass(2_000);
    expect(rig.replica.status()).not.to.have.property('hiddenOffsets');
  });

  it('is told from short ones, which come one after the other', async () => {
    for (let i = 0; i < 10; i += 1) {
      await open(2_000);
      rig.write('a', String(i));
    }
    expect(rig.replica.status().reason).to.equal(undefined);
    expect(warnings()).to.deep.equal([]);
  });

  for (const [told, holder, named] of [
    ['the transactional id', { producerId: 4000, transactionalId: undefined }, 'an open transaction of producer 4000 '],
    ['anything', undefined, 'an open transaction hides'],
  ] as const) {
    it(`is reported although Kafka does not tell this user ${told}`, async () => {
      rig.log.holder = holder;
      await open(8_000);
      expect(rig.replica.status().reason).to.include(named);
      expect(warnings()[0]).to.include('bitacora transactions list');
    });
  }

  it('is why a write is not applied, which is said at once, and why a session read fails', async () => {
    rig.log.holder = { producerId: 4000, transactionalId: 'billing-7' };
    const table = rig.table({ valueBytesMax: 1_000, readTimeoutMs: 1_000, writeTimeoutMs: 10_000 });
    await open(8_000);
    await rig.log.holdReader();
    const key = Buffer.from('b');
    const value = Buffer.from('2');
    const written = await putIn(table, key, value, { wait: 'applied' });
    expect(written).to.include({ offset: 1, applied: false });
    expect(written.reason).to.include('"billing-7"');
    const read = table.read(key, { level: 'session', positions: new Map([[0, 2]]) }) as Promise<unknown>;
    const failed = read.catch((error: Error) => error.message);
    await rig.clock.pass(1_000);
    expect(await failed).to.include('within 1000 ms: an open transaction of "billing-7"');
    rig.log.releaseReader();
  });
});
