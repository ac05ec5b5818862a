import { expect } from 'chai';
import type { KeptRead } from '../../../src/sql/log/kept-read.ts';
import { checkEveryMs, KeptReads, keptForMs } from '../../../src/sql/log/kept-reads.ts';
import { SqlError } from '../../../src/sql/sql-error.ts';
import { FakeClock, settled } from '../../support/fakes/fake-clock.ts';

describe('the memory of kept reads of the log', () => {
  const clock = new FakeClock();
  const { signal } = new AbortController();
  let reads: KeptReads;
  let usedBytes: number;

  function keep(bytes: number): Promise<void> {
    usedBytes += bytes;
    const drop = async (): Promise<void> => {
      usedBytes -= bytes;
    };
    return reads.add({ table: 't', stored: { drop, measure: async () => bytes } } as KeptRead);
  }

  async function need(bytes: number): Promise<string> {
    if (usedBytes + bytes > 100) throw new SqlError({ state: '53200', message: 'full' });
    return 'done';
  }

  beforeEach(() => {
    reads = new KeptReads(async () => usedBytes, 100, clock);
    usedBytes = 0;
  });

  it('is freed beyond half of the limit, the oldest first, and when nobody uses it', async () => {
    for (const bytes of [60, 30, 15, 20]) await keep(bytes);
    expect(usedBytes).to.equal(35);
    await clock.pass(keptForMs);
    expect([usedBytes, reads.isEmpty]).to.deep.equal([0, true]);
  });

  it('goes to all statements that lack memory, even if it was taken after they began', async () => {
    const keeping = Promise.resolve().then(() => keep(40));
    const run = () => reads.givingWay(signal, () => keeping.then(() => need(80)));
    expect(await Promise.all([run(), run()])).to.deep.equal(['done', 'done']);
  });

  it('goes to a statement that lacks memory while another one is adding to a read', async () => {
    await keep(40);
    const read = reads.of('t')[0]!;
    void reads.lend(read, () => settled().then(() => reads.add(read)));
    expect(await reads.givingWay(signal, () => need(80))).to.equal('done');
  });

  it('is neither awaited nor freed by a canceled statement', async () => {
    for (const bytes of [20, 20]) await keep(bytes);
    void reads.lend(reads.of('t')[0]!, () => new Promise(() => {}));
    const statement = new AbortController();
    const outcome = reads.givingWay(statement.signal, () => need(80)).catch((reason: unknown) => reason);
    await settled();
    statement.abort('canceled');
    expect([await Promise.race([outcome, settled()]), usedBytes]).to.deep.equal(['canceled', 40]);
  });

  it('goes to a result that has begun at once if a read is large, and else when memory gets short', async () => {
    for (const bytes of [5, 40]) await keep(bytes);
    void reads.givingWayEarly(
      () => new Promise(() => {}),
      () => true,
    );
    await clock.pass(3 * checkEveryMs);
    expect(usedBytes).to.equal(5);
    usedBytes += 50;
    await clock.pass(checkEveryMs);
    expect(usedBytes).to.equal(50);
  });

  it('is freed for the next attempt if a result that has begun runs out at once', async () => {
    await keep(5);
    const attempt = () =>
      reads
        .givingWayEarly(
          () => need(98),
          () => true,
        )
        .catch(({ message }) => message);
    expect([await attempt(), await attempt()]).to.deep.equal(['full', 'done']);
  });

  it('lets no statement run twice while nothing is kept', async () => {
    const outcome = reads.givingWay(
      signal,
      () => need(101),
      () => need(0),
    );
    expect(await outcome.catch(({ message }) => message)).to.equal('full');
  });
});
