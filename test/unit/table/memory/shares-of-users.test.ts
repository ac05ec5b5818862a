import { expect } from 'chai';
import type { BitacoraError } from '../../../../src/runtime/errors.ts';
import { deferred } from '../../../../src/runtime/promises.ts';
import { nextQueryTurn, nextTurn } from '../../../../src/runtime/turns.ts';
import { WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { Deadline } from '../../../../src/table/consistency.ts';
import { allowancesOf } from '../../../../src/table/memory/allowance.ts';
import { PageMemory } from '../../../../src/table/memory/page-memory.ts';
import { SavedRows } from '../../../../src/table/memory/saved-rows.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';
import { logLimits } from '../../../support/rigs/log-rig.ts';

const mebibyte = 2 ** 20;
const codeOf = ({ code }: BitacoraError): string => code;

describe('the shares of users', () => {
  it('leave others a part of a pool', () => {
    const { local } = allowancesOf(0);
    const takes = ['ana', 'ana', 'ana', 'ana', 'bob'].map((user) => local.reserve(user).take(local.poolBytes / 4));
    expect(takes).to.deep.equal([true, true, true, false, true]);
  });

  it('rotate the turn of an allowance', async () => {
    const { local, account } = allowancesOf(0);
    const order: string[] = [];
    const run = async (user: string): Promise<void> => {
      const memory = local.reserve(user);
      await memory.hold(10 * mebibyte);
      order.push(`${user} ${account.bytesOf('queries') / mebibyte}`);
      memory.release();
    };
    await Promise.all(['ana', 'ana', 'ana', 'bob'].map(run));
    expect(order).to.deep.equal(['ana 10', 'bob 10', 'ana 10', 'ana 10']);
    expect(account.bytesOf('queries')).to.equal(0);
  });

  it('rotate the slices of queries', async () => {
    const order: string[] = [];
    await Promise.all(['ana', 'ana', 'ana', 'bob'].map((user) => nextQueryTurn(user).then(() => order.push(user))));
    expect(order).to.deep.equal(['ana', 'bob', 'ana', 'ana']);
  });

  it('keep a large page waiting without using up its deadline, and never a small one', async () => {
    const { pages, account } = allowancesOf(0);
    const clock = new FakeClock();
    const deadline = new Deadline(clock, 1_000);
    const open = (): PageMemory => new PageMemory(pages, 'ana', { deadline });
    const [first, second] = [open(), open()];
    expect(first.add(16 * mebibyte)).to.equal(undefined);
    const waiting = second.add(16 * mebibyte)!.catch(codeOf);
    expect(open().add(100_000)).to.equal(undefined);
    await clock.pass(2_000);
    first.release();
    expect([await waiting, deadline.leftMs]).to.deep.equal([undefined, 1_000]);
    second.release();
    expect(account.bytesOf('pages')).to.equal(0);
    expect(open().add(16 * mebibyte)).to.equal(undefined);
  });

  it('give another user a read of the log, although one has four', async () => {
    const limits = logLimits();
    const gate = deferred();
    const users = ['ana', 'ana', 'ana', 'ana', 'ana', 'bob', 'bob'];
    const reads = users.map((user) => limits.run({ user }, () => gate.promise.then(() => user)).catch(codeOf));
    gate.resolve();
    const refused = 'too_many_log_queries';
    expect(await Promise.all(reads)).to.deep.equal(['ana', 'ana', 'ana', 'ana', refused, 'bob', refused]);
  });

  for (const memoryMaxMiB of [64, 512, 1_024, 8_192]) {
    it(`hold the largest diff beside any query in ${memoryMaxMiB} MiB, until the account is full`, async () => {
      const { log, local, account } = allowancesOf(memoryMaxMiB * mebibyte);
      const errors: string[] = [];
      const cancel = (error: BitacoraError): void => void errors.push(error.code);
      await logLimits({ allowance: log }).run({ user: 'ana', cancel }, async (memory) => {
        await memory.hold(Math.min(memoryMaxMiB / 4, 256) * mebibyte + log.poolBytes / 8);
        const deadline = new Deadline(new FakeClock(), 0);
        await local.run(deadline, async (fits) => (fits(2 ** 30) ? nextTurn().then(() => true) : undefined), 'bob');
        expect(errors).to.deep.equal([]);
        await memory.hold(account.bytesMax);
        account.open('live').resize(32 * mebibyte);
        await nextTurn();
      });
      expect(errors).to.deep.equal(['too_many_log_queries']);
      expect(account.bytesOf('log')).to.equal(0);
    });
  }

  it('count saved rows until they are taken, and drop them if they do not fit', async () => {
    const account = new WorkingMemory(10_000);
    let losses = 0;
    const saved = new SavedRows<string>(account, () => losses++);
    const [first] = ['a', 'b'].map((row) => saved.push(row, 1_000));
    expect(account.bytesOf('saved_rows')).to.be.above(2_000);
    expect([saved.take(first), saved.take(), saved.last, saved.bytes]).to.deep.equal(['a', 'b', undefined, 0]);
    saved.push('c', 20_000);
    await nextTurn();
    expect([losses, saved.last, account.bytesOf('saved_rows')]).to.deep.equal([1, undefined, 0]);
  });
});
