import { expect } from 'chai';
import { SwapCatchUp } from '../../../../src/node/swaps/catch-up.ts';
import { abandonedAfterMs, Handover } from '../../../../src/node/swaps/handover.ts';
import type { TopicChoice } from '../../../../src/table/protocol/side-records.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

describe('a node whose topic another one has left', () => {
  let clock: FakeClock;
  let choice: TopicChoice;
  let unheard: string[];
  let handover: Handover;

  beforeEach(() => {
    clock = new FakeClock();
    unheard = [];
    choice = { topic: 'new', from: 'old', node: 'other:1', nodes: ['other:1', 'own:1'], entry: 0 };
    const write = async (_: string, written: TopicChoice): Promise<void> => {
      choice = written;
    };
    const register = { isKept: true, of: () => [choice], refresh: async () => {}, checkId: async () => {}, write };
    const cluster = {
      ownId: 'own:1',
      standings: () => [],
      serving: () => [],
      askAll: async () => {},
      unheard,
      isUnlisted: false,
    };
    const catchUp = { pending: () => undefined, attempted: async () => {} };
    const situation = { isAgreed: () => true, isLoaded: () => true, whyLoses: async () => undefined };
    handover = new Handover('rows', 'old', { register, cluster, catchUp, clock }, situation);
    handover.begin();
  });

  async function takesWritesAfter(ms: number): Promise<boolean> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 1_000) {
      handover.advance();
      await clock.pass(1_000);
    }
    return handover.objection('old') === undefined;
  }

  it('takes writes again only when that node has been gone for long', async () => {
    expect(await takesWritesAfter(abandonedAfterMs)).to.equal(false);
    expect(await takesWritesAfter(10_000)).to.equal(true);
  });

  it('never does while that node runs and does not respond', async () => {
    unheard.push('other:1');
    expect(await takesWritesAfter(2 * abandonedAfterMs)).to.equal(false);
  });
});

describe('a node that was frozen', () => {
  it('learns what it has missed, also if it froze again meanwhile', async () => {
    let nowMs = 0;
    const lessons: (() => void)[] = [];
    const clock = Object.assign(new FakeClock(), { monotonicMs: () => nowMs });
    const catchUp = new SwapCatchUp(() => new Promise((resolve) => lessons.push(resolve)), clock);
    const first = catchUp.pending();
    lessons[0]!();
    await first;
    nowMs += 100;
    expect(catchUp.pending()).to.equal(undefined);
    nowMs += 1_000;
    const second = catchUp.pending();
    nowMs += 1_000;
    lessons[1]!();
    await new Promise(setImmediate);
    expect(catchUp.pending()).to.equal(second);
    lessons[2]!();
    await second;
    expect([lessons.length, catchUp.pending()]).to.deep.equal([3, undefined]);
  });
});
