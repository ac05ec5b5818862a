import { expect } from 'chai';
import type { HeaderList } from '../../../../src/kafka/log.ts';
import { WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { RecordHeaders } from '../../../../src/table/write/record-headers.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

describe("an owner's cache of headers", () => {
  const headers: HeaderList = [['trace', Buffer.alloc(10_000)]];
  const at = (offset: number) => ({ partition: 0, offset });

  function filled(bytesMax: number) {
    const clock = new FakeClock();
    const account = new WorkingMemory(bytesMax, clock);
    const cache = new RecordHeaders({ headersAt: async () => headers }, clock, account);
    for (const offset of [0, 1]) cache.set(at(offset), headers);
    cache.of(at(1));
    cache.trim();
    return { clock, account, cache };
  }

  it('counts as working memory until it is idle', async () => {
    const { clock, account, cache } = filled(1_000_000);
    expect(account.bytesOf('caches')).to.be.above(20_000);
    await clock.pass(60_000);
    expect([account.bytesOf('caches'), cache.of(at(1))]).to.deep.equal([0, undefined]);
  });

  it('gives way, but keeps what a waiting operation has asked for', async () => {
    const { cache } = filled(1_000);
    await Promise.resolve();
    expect([cache.of(at(0)), cache.of(at(1))]).to.deep.equal([undefined, headers]);
  });
});
