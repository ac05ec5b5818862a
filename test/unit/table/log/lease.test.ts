import { expect } from 'chai';
import { logStateOf } from '../../../../src/table/api/log-state.ts';
import type { LogSource } from '../../../../src/table/log/log-query.ts';
import { Random } from '../../../support/protocol/mutations.ts';
import { ExcerptRig } from '../../../support/rigs/excerpt-rig.ts';
import { askLog, hourMs, minuteMs, startMs } from '../../../support/rigs/log-rig.ts';

describe("the lease of excerpts and of SQL's kept reads", () => {
  const errors = { where: { level: 'error' }, count: true };
  let rig: ExcerptRig;
  let source: LogSource;
  let policy: () => string | Promise<string>;
  const version = async () => (await logStateOf(source, rig.limits))?.version;

  beforeEach(async () => {
    rig = await ExcerptRig.start(new Random(1));
    await rig.append(40);
    source = rig.open();
    // A fake clock does not wait for sockets.
    const description = (await source.log.describe())!;
    policy = () => 'delete';
    source.log.describe = async () => ({ ...description, cleanupPolicy: await policy() });
    await rig.ask(errors);
  });
  afterEach(() => rig.stop());

  async function during(ms: number, other: typeof policy): Promise<void> {
    policy = other;
    await rig.clock.pass(ms);
    policy = () => 'delete';
  }

  for (const [cause, happen] of Object.entries({
    'a compaction between two uses': () => during(10_000, () => 'compact'),
    'a failed look': () => during(10_000, () => Promise.reject(new Error('down'))),
    'a look without an answer': () => during(30_000, () => new Promise(() => {})),
    'a sleep of the machine': () => rig.clock.setWall(rig.clock.nowMs() + minuteMs),
    'an hour': () => rig.clock.pass(hourMs / 2),
  })) {
    it(`ends after ${cause}`, async () => {
      const before = await version();
      await rig.clock.pass(hourMs / 2);
      expect([await version(), (await rig.ask(errors)).report.bytes]).to.deep.equal([before, 0]);
      rig.topic.cluster.partitions[0]!.batches.splice(2, 10);
      await happen();
      expect((await rig.ask(errors)).count).to.equal((await rig.askAfresh(errors)).count);
      expect(await version()).to.not.equal(before);
    });
  }

  for (const cause of ['compacted', 'denied']) {
    it(`ends for excerpts when SQL finds the topic ${cause}`, async () => {
      if (cause === 'compacted') policy = () => 'compact';
      else rig.topic.cluster.isReadable = false;
      expect([await version(), rig.excerpts.bytes, rig.clock.pending]).to.deep.equal([undefined, 0, 0]);
    });
  }

  it('serves no read of SQL that has missed a schema', async () => {
    const holdsAfter = async (id: number): Promise<boolean> => {
      const value = Buffer.from([0, 0, 0, 0, id, 2]);
      await rig.topic.append(0, { records: [{ key: null, value, timestampMs: startMs }] });
      const before = await version();
      await askLog([{ name: rig.name, open: () => source }], { where: { n: { $gt: 0 } }, count: true });
      return before === (await version());
    };
    expect([await holdsAfter(1), await holdsAfter(99), await holdsAfter(1)]).to.deep.equal([true, false, false]);
  });
});
