import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { topicName } from '../../../../src/table/peers.ts';
import { writeOperation } from '../../../../src/table/write/operations.ts';
import { ReplicaRig } from '../../../support/rigs/replica-rig.ts';

const writeTimeoutMs = 5_000;
const write = { key: Buffer.from('k'), value: Buffer.from('v') };

describe('a write that has to wait until the node has learned what others have done', () => {
  let rig: ReplicaRig;
  let table: ReturnType<ReplicaRig['table']>;
  let hold: () => Promise<void> | undefined;
  let refusal: BitacoraError | undefined;

  beforeEach(async () => {
    rig = new ReplicaRig({ partitions: 1 });
    refusal = undefined;
    const swaps = { holdWrites: () => hold(), refuseWrites: () => refusal };
    const parts = { valueBytesMax: 100, readTimeoutMs: 1_000, writeTimeoutMs, ...swaps };
    table = rig.table(parts);
    await rig.createTopic();
    await rig.run();
  });
  afterEach(() => rig.replica.stop());

  const pauseOf = (ms: number) => new Promise<void>((resolve) => rig.clock.after(ms, resolve));
  const kinds: Record<string, () => Promise<unknown>> = {
    'a plain write': () => table.writes.write(write, 'applied'),
    'an operation': () => table.writes.execute(writeOperation, [write], 'applied'),
    'a forwarded write': () => {
      const calls = [{ name: writeOperation.name, args: [write] }];
      return table.writes.runForwarded({
        topic: topicName(rig.replica.topic!),
        partition: 0,
        timeoutMs: 60_000,
        calls,
      });
    },
  };
  const holds = {
    'one long hold': () => pauseOf(2 * writeTimeoutMs),
    'one hold after the other': () => pauseOf(1_000),
  };

  for (const [kind, begin] of Object.entries(kinds)) {
    for (const [title, each] of Object.entries(holds)) {
      it(`fails by its deadline and is never made: ${kind} under ${title}`, async () => {
        hold = each;
        let outcome: unknown;
        begin().catch((error: unknown) => (outcome = error));
        await rig.clock.pass(writeTimeoutMs);
        expect(outcome).to.include({ code: 'log_unavailable' });
        hold = () => undefined;
        await rig.clock.pass(2 * writeTimeoutMs);
        expect(rig.value('k')).to.equal(undefined);
      });
    }
  }

  for (const wasFrozen of [false, true]) {
    it(`is not confirmed if a swap begins while Kafka takes it${wasFrozen ? ', and the node is frozen' : ''}`, async () => {
      hold = () => undefined;
      await table.writes.write(write, 'logged');
      const outcome = table.writes.write(write, 'logged').catch((error: unknown) => error);
      const learn = (): void => {
        refusal = new BitacoraError('swap_in_progress', 'The table is swapped.');
      };
      if (wasFrozen) hold = () => pauseOf(100).then(learn);
      else learn();
      await rig.clock.pass(1_000);
      expect(await outcome).to.include({ code: 'write_outcome_unknown' });
    });
  }

  it('is made when the hold ends in time', async () => {
    const held = pauseOf(1_000).then(() => {
      hold = () => undefined;
    });
    hold = () => held;
    const written = table.writes.write(write, 'logged');
    await rig.clock.pass(1_000);
    expect(await written).to.include({ offset: 0 });
  });
});
