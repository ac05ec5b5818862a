import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { linearizable } from '../../../../src/table/consistency.ts';
import { errorAsAnswer } from '../../../../src/table/slices.ts';
import type { OwnedWrite, Table } from '../../../../src/table/table.ts';
import { ownerNodes } from '../../../support/rigs/owner-rig.ts';
import { submitted, writtenTogether } from '../../../support/submitted.ts';

/** Returns a write whose row counts with `bytes`, or a deletion. */
const row = (key: string, bytes?: number): OwnedWrite => ({
  key: Buffer.from(key),
  value: bytes === undefined ? null : Buffer.alloc(bytes - 60 - key.length),
});
const codeOf = (outcome: unknown): string => (outcome instanceof BitacoraError ? outcome.code : 'ok');
const twenty = Array.from({ length: 20 }, (_, i) => row(`k${i}`, 200));

for (const way of ['without owners', 'at the owner', 'forwarded to the owner']) {
  describe(`sizeMax, ${way}`, () => {
    let rig: Awaited<ReturnType<typeof ownerNodes>>;
    let writer: Table;
    /** The only node that has the limit. */
    let judge: Table;

    async function start(partitions: number): Promise<void> {
      rig = await ownerNodes(way === 'forwarded to the owner' ? 2 : 1, partitions);
      [judge, writer] = [rig.nodes[0]!.table, rig.nodes.at(-1)!.table];
      if (way !== 'without owners') {
        await writer.writes.write({ ...row('x'), onlyIf: 'present' }, 'applied').catch(codeOf);
      }
      expect(writer.hasOwners).to.equal(way !== 'without owners');
      judge.sizeLimit.bytesMax = 1_000;
    }
    afterEach(() => Promise.all(rig.nodes.map(({ table }) => table.stop())));

    const write = async (each: OwnedWrite) => codeOf(await errorAsAnswer(() => writer.writes.write(each, 'applied')));
    const together = async (...group: [OwnedWrite, ...OwnedWrite[]]) =>
      codeOf(await errorAsAnswer(() => writtenTogether(writer, group)));

    it('counts the writes of one batch together, over all partitions', async () => {
      await start(3);
      const codes = (await submitted(writer.writes, twenty)).map(codeOf);
      expect(codes.sort()).to.deep.equal([...Array(15).fill('memory_full'), ...Array(5).fill('ok')]);
      expect(judge.sizeLimit.usedBytes).to.equal(1_000);
    });

    it('counts concurrent writes together', async () => {
      await start(3);
      expect((await Promise.all(twenty.map(write))).filter((code) => code === 'ok')).to.have.length(5);
    });

    it("keeps other producers' rows, and above the limit takes all writes that do not grow the table", async () => {
      await start(1);
      for (const key of ['a', 'b']) await rig.topic.append({ ...row(key, 800), partition: 0, timestampMs: 1 });
      await judge.reads.reach(linearizable);
      expect(judge.rowCount).to.equal(2);
      const codes = [];
      for (const each of [
        row('c', 70),
        row('a', 801),
        row('a', 800),
        row('a', 700),
        row('z'),
        row('b'),
        row('c', 70),
      ]) {
        codes.push(await write(each));
      }
      expect(codes).to.deep.equal(['memory_full', 'memory_full', 'ok', 'ok', 'memory_full', 'ok', 'ok']);
    });

    const fillers: Record<string, (key: string) => OwnedWrite[]> = {
      'deletions of missing keys': (key) => [row(key)],
      'rows that are deleted again': (key) => [row(key, 70), row(key)],
      'long content types': (key) => [row(key, 70), { ...row(key, 70), contentType: 'x'.repeat(256) }],
    };
    for (const [name, writesOf] of Object.entries(fillers)) {
      it(`keeps the memory of ${name} within twice the limit`, async () => {
        await start(3);
        judge.sizeLimit.hasInserts = true;
        const codes = [];
        for (let i = 0; i < 100; i += 1) for (const each of writesOf(`${i}`)) codes.push(await write(each));
        await judge.reads.reach(linearizable);
        expect(codes.at(-1)).to.equal('memory_full');
        expect(judge.store.memory.liveBytes).to.be.within(500, 2_000);
        expect(judge.store.state(Buffer.from('99'), 0)).to.equal(undefined);
        expect(judge.troubles.map(({ code }) => code)).to.deep.equal(['table_full']);
        expect(await write(row('0'))).to.equal('ok');
      });
    }

    it('keeps a refusal as a trouble beyond a minute only if the table was nearly full then', async () => {
      await start(1);
      const troublesLater = (): string[] => {
        const { clock } = judge;
        const { monotonicMs } = clock;
        clock.monotonicMs = () => monotonicMs.call(clock) + 60_000;
        const codes = judge.sizeLimit.troubles.map(({ code }) => code);
        clock.monotonicMs = monotonicMs;
        return codes;
      };
      expect([await write(row('a', 2_000)), await write(row('a', 900))]).to.deep.equal(['memory_full', 'ok']);
      await judge.reads.reach(linearizable);
      expect(troublesLater()).to.deep.equal([]);
      expect(await write(row('b', 200))).to.equal('memory_full');
      expect(troublesLater()).to.deep.equal(['table_full']);
    });

    it('judges an atomic batch as a whole', async () => {
      await start(1);
      expect(await together(row('a', 600), row('b', 600))).to.equal('memory_full');
      expect(await write(row('a', 999))).to.equal('ok');
      expect(await together(row('b', 999), row('a'))).to.equal('ok');
    });

    it('gives back the room of a write that Kafka refuses', async () => {
      await start(1);
      const error = new BitacoraError('log_rejected', 'Kafka refused the write.');
      const { append, beforeAppend } = rig.topic;
      Object.assign(rig.topic, {
        append: () => Promise.reject(error),
        beforeAppend: () => ({ kind: 'rejected', error, retry: 'split' }),
      });
      expect(await write(row('a', 1_000))).to.equal('log_rejected');
      Object.assign(rig.topic, { append, beforeAppend });
      expect(await write(row('b', 1_000))).to.equal('ok');
    });
  });
}
