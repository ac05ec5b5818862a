import { expect } from 'chai';
import { WorkingMemory } from '../../../../src/runtime/working-memory.ts';
import { ArenaStore } from '../../../../src/store/arena-store.ts';
import { keyHash } from '../../../../src/store/key-hash.ts';
import { emptyRecord } from '../../../../src/table/replica/apply.ts';
import { Agings } from '../../../../src/table/watch/agings.ts';
import type { Change } from '../../../../src/table/watch/change.ts';
import { formatWatchPosition, parseWatchPosition } from '../../../../src/table/watch/watch-position.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const now = { topic: 't', timeMs: 1, seen: [500, 500] };
const selection = {
  keys: { prefix: Buffer.alloc(0) },
  matches: () => true,
  limit: 7,
  isLive: false,
  interest: undefined,
};
const recordOf = (i: number, timestampMs = 1) => {
  const place = { partition: i % 2, offset: i, timestampMs };
  return { ...place, expiresAtMs: undefined, contentType: undefined, value: Buffer.from('v'), latin1: 'v' };
};

describe('the rows that have aged, for watchers', () => {
  let clock: FakeClock;
  const newAgings = () => {
    const store = new ArenaStore({ tombstoneRetentionMs: 0, maxAgeMs: 1_000, hash: keyHash([1, 2]), ordered: true });
    return new Agings({ store, clock }, new WorkingMemory());
  };
  const pageAt = (agings: Agings, id: string, changes: Change[] = []) =>
    agings.extend({ changes, position: now, isCurrent: true }, parseWatchPosition(id).aged, selection);

  beforeEach(() => {
    clock = new FakeClock();
  });

  it('come once each, although they age in one millisecond and the watcher changes nodes after every event', () => {
    const nodes = [newAgings(), newAgings()];
    let id = formatWatchPosition(nodes[0]!.told(now));
    const all = Array.from({ length: 50 }, (_, i) => i);
    for (const [at, agings] of nodes.entries()) {
      for (const i of at === 0 ? all : all.toReversed()) agings.add(`${i}`, recordOf(i), clock.nowMs() + 5);
      agings.publish(clock.nowMs() + 10 + at);
    }
    const told: number[] = [];
    for (let [first] = pageAt(nodes[0]!, id).changes; first; [first] = pageAt(nodes[told.length % 2]!, id).changes) {
      told.push(Number(`${first.key}`));
      id = formatWatchPosition(first.position);
    }
    expect(told).to.have.members(all);
  });

  it('come once to a watcher that passes a node at which the record came late', async () => {
    const [fast, slow] = [newAgings(), newAgings()];
    const id = formatWatchPosition(fast.told(now));
    const endMs = clock.nowMs() + 5;
    await clock.pass(10);
    slow.publish(clock.nowMs());
    slow.addLate({ ...emptyRecord(Buffer.from('0'), 0), keyEnd: 1, ...recordOf(0) }, endMs);
    const { changes, position } = pageAt(slow, id);
    expect(changes.map(({ key, gone }) => `${key} ${gone}`)).to.deep.equal(['0 expired']);
    slow.add('0', recordOf(0), endMs);
    slow.publish(clock.nowMs() + 100);
    expect(pageAt(slow, formatWatchPosition(position)).changes).to.deep.equal([]);
  });

  it('end a watch that is from before the start of the node, or that has missed too many', async () => {
    const agings = newAgings();
    const id = formatWatchPosition(agings.told(now));
    await clock.pass(10);
    expect(() => pageAt(newAgings(), id)).to.throw('rows have aged since then');
    for (let i = 0; i < 300; i += 1) agings.add(`${i}`.padEnd(60_000), recordOf(i), clock.nowMs());
    expect(agings.publish(clock.nowMs())).to.equal(undefined);
    expect(() => pageAt(agings, id)).to.throw('rows have aged since then');
    expect(pageAt(agings, formatWatchPosition(agings.told(now))).isCurrent).to.equal(true);
  });

  it('are not sent with the value that a recent change had', () => {
    const agings = newAgings();
    const changes = [2_000, 0].map((ageMs, i) => {
      return { key: Buffer.from(`${i}`), record: recordOf(i, clock.nowMs() - ageMs), gone: undefined, position: now };
    });
    const page = pageAt(agings, formatWatchPosition(agings.told(now)), changes);
    expect(page.changes.map(({ gone, record }) => `${gone} ${record.latin1}`)).to.deep.equal([
      'expired ',
      'undefined v',
    ]);
  });
});
