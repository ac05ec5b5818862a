import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { systemClock } from '../../../src/runtime/clock.ts';
import {
  acceptingMsMax,
  firstSliceMs,
  nextQueryTurn,
  nextTurn,
  noteConnection,
  paced,
  pacedInBackground,
  quietMs,
  SlicedWork,
  sliceMsMin,
  turnMs,
  WorkBudget,
} from '../../../src/runtime/turns.ts';

describe('turns of the event loop', () => {
  it('are given one by one, in the order asked, however many wait', async () => {
    const got: number[] = [];
    for (let i = 0; i < 5; i += 1) void nextTurn().then(() => got.push(i));
    await Promise.resolve();
    expect(got).to.deep.equal([]);
    for (let i = 0; i < 5; i += 1) {
      await turn();
      // Never two since the last look.
      expect(got).to.deep.equal([0, 1, 2, 3, 4].slice(0, i + 1));
    }
  });

  it('go to whoever waits while another one asks again and again', async () => {
    const order: string[] = [];
    const busy = async (name: string): Promise<void> => {
      for (let i = 0; i < 3; i += 1) {
        await nextTurn();
        order.push(name);
      }
    };
    await Promise.all([busy('a'), busy('b')]);
    expect(order).to.deep.equal(['a', 'b', 'a', 'b', 'a', 'b']);
  });

  it('go to a query after one other task, however many wait', async () => {
    let others = 0;
    const tasks = Array.from({ length: 50 }, () => nextTurn().then(() => others++));
    await nextQueryTurn();
    await nextQueryTurn();
    const before = others;
    await Promise.all(tasks);
    expect(before).to.equal(2);
  });

  it('are taken once for each slice of work by nested loops, however long a pause lasts', async () => {
    let nowMs = 0;
    let pauses = 0;
    const clock = { ...systemClock, monotonicMs: () => nowMs };
    const paces = [paced(clock), paced(clock)];
    for (let step = 0; step < turnMs + 9 * firstSliceMs; step += 1) {
      nowMs += 1;
      const pause = paces[step % 2]!();
      if (pause === undefined) continue;
      pauses += 1;
      nowMs += 100;
      await pause;
    }
    expect(pauses).to.equal(10);
  });

  it('leave room for what else is due', async () => {
    let others = 0;
    const more = (): void => {
      others += 1;
      immediate = setImmediate(more);
    };
    let immediate = setImmediate(more);
    for (let i = 0; i < 10; i += 1) await nextTurn();
    clearImmediate(immediate);
    expect(others).to.be.at.least(9);
  });
});

describe('long work beside look-ups', () => {
  const stepMs = 0.25;
  // Time passes only by steps of work. It begins far ahead, so that no slice of an earlier test reaches into it.
  let nowMs = performance.now() + 1e6;
  /** The time that work has taken in each round of the event loop. */
  let roundsMs: number[];
  /** Stands for the requests of one round. */
  let onRound: () => void;
  let immediate: NodeJS.Immediate;
  let hasTraffic: boolean;
  const metrics = Object.getOwnPropertyDescriptor(performance.nodeTiming, 'uvMetricsInfo')!;

  beforeEach(async () => {
    await turn();
    nowMs = Math.ceil(nowMs) + 1_000;
    performance.now = () => nowMs;
    hasTraffic = true;
    let events = 0;
    const get = () => ({ events: hasTraffic ? --events : events });
    Object.defineProperty(performance.nodeTiming, 'uvMetricsInfo', { get });
    roundsMs = [0];
    onRound = () => {};
    immediate = setImmediate(function round() {
      immediate = setImmediate(round);
      roundsMs.push(0);
      onRound();
    });
  });

  afterEach(() => {
    clearImmediate(immediate);
    Reflect.deleteProperty(performance, 'now');
    Object.defineProperty(performance.nodeTiming, 'uvMetricsInfo', metrics);
  });

  function step(): void {
    nowMs += stepMs;
    roundsMs[roundsMs.length - 1]! += stepMs;
  }

  /** Works for `ms`, and returns the round in which it ended. */
  async function work(ms: number, kind: 'queries' | 'records' = 'queries', user?: string): Promise<number> {
    const slices = new SlicedWork(systemClock, kind, user);
    if (!slices.begin()) await slices.next();
    for (let leftMs = ms - stepMs; leftMs > 0; leftMs -= stepMs) {
      step();
      if (!slices.spend(0)) await slices.next();
    }
    step();
    slices.end();
    return roundsMs.length - 1;
  }

  const many = <T>(count: number, begin: () => Promise<T>): Promise<T[]> =>
    Promise.all(Array.from({ length: count }, begin));

  it('takes a limited time when many queries arrive at once, and then one short slice in each round', async () => {
    await many(100, () => work(3));
    expect(roundsMs[0]).to.be.within(turnMs, turnMs + firstSliceMs);
    expect(Math.max(...roundsMs.slice(2))).to.be.at.most(sliceMsMin + stepMs);
  });

  it('takes one short slice in each round, however many loops run in the background', async () => {
    await many(20, async () => {
      const pace = pacedInBackground();
      for (let steps = 0; steps < 8; steps += 1) {
        await pace();
        step();
      }
    });
    expect(Math.max(...roundsMs)).to.equal(sliceMsMin);
  });

  it('lets a short query end at once while long ones wait', async () => {
    const long = many(20, () => work(3));
    for (let rounds = 0; rounds < 5; rounds += 1) await turn();
    const round = roundsMs.length - 1;
    expect(await work(1)).to.equal(round);
    await long;
  });

  it('gets slices as long as the reads between them, up to a limit', async () => {
    for (const [readsMs, sliceMs] of [
      [0, sliceMsMin],
      [3, 3],
      [50, turnMs],
    ] as const) {
      onRound = () => {
        nowMs += readsMs;
      };
      await nextTurn();
      nowMs += new WorkBudget(systemClock).leftMs;
      await nextTurn();
      expect(new WorkBudget(systemClock).leftMs).to.equal(sliceMs);
    }
  });

  it('gets longer slices only while no socket is active', async () => {
    const long = work(3 * quietMs);
    await turn();
    await turn();
    hasTraffic = false;
    while (!roundsMs.slice(2).includes(firstSliceMs) && roundsMs.length < 3 * quietMs) await turn();
    expect(roundsMs.slice(2)).to.include(firstSliceMs);
    hasTraffic = true;
    const round = roundsMs.length;
    await long;
    expect(Math.max(...roundsMs.slice(round + 1))).to.equal(sliceMsMin);
  });

  it('lets short queries that had to wait share a slice', async () => {
    onRound = () => {
      nowMs += turnMs;
    };
    const ends = await many(100, () => work(stepMs));
    expect(Math.max(...ends)).to.be.at.most((100 * stepMs) / turnMs);
  });

  it("applies records, and ends another user's query, as soon beside many tasks as beside few", async () => {
    const endsBeside = async (count: number): Promise<number[]> => {
      const others = [
        many(count, () => work(20, 'queries', 'busy')),
        many(count, async () => {
          for (let turns = 0; turns < 50; turns += 1) await nextTurn();
        }),
      ];
      const round = roundsMs.length - 1;
      const ends = await Promise.all([work(2, 'records'), work(2, 'queries', 'other')]);
      await Promise.all(others);
      await turn();
      return ends.map((end) => end - round);
    };
    const [few, more] = [await endsBeside(3), await endsBeside(30)];
    for (const i of [0, 1]) expect(more[i]).to.be.closeTo(few[i]!, 2);
  });

  it('waits while connections arrive, but not for ever', async () => {
    onRound = () => {
      nowMs += 1;
      noteConnection();
    };
    noteConnection();
    noteConnection();
    expect(await work(stepMs)).to.equal(acceptingMsMax);
    onRound = () => {};
  });

  it('lets short tasks share a slice while connections keep arriving', async () => {
    onRound = () => {
      nowMs += stepMs;
      noteConnection();
    };
    const beganMs = nowMs;
    await many(10, () => nextTurn().then(step));
    onRound = () => {};
    expect(nowMs - beganMs).to.be.below(2 * acceptingMsMax);
  });
});
