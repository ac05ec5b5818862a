import { expect } from 'chai';
import type { Clock } from '../../../src/runtime/clock.ts';
import { nextTurn } from '../../../src/runtime/turns.ts';
import { ScheduledJob, Scheduler } from '../../../src/table/live/scheduler.ts';
import { settled } from '../../support/fakes/fake-clock.ts';
import { until } from '../../support/until.ts';

/** A main thread on which time passes only by jobs, or while no job can run. */
class Thread implements Clock {
  timeMs = 0;
  busyMs = 0;
  /** Other requests take this part of the time that jobs leave. */
  load = 0;
  readonly scheduler = new Scheduler(this, () => this.busyMs);
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  #endMs = 0;

  nowMs(): number {
    return this.timeMs;
  }

  monotonicMs(): number {
    return this.timeMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.timeMs + delayMs, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  /** Adds a job that is outdated as soon as it begins. Returns the times at which it began. */
  restless(costMs: number, isRemote = false, user?: string): number[] {
    const startsMs: number[] = [];
    const job = new ScheduledJob(async () => {
      startsMs.push(this.timeMs);
      if (this.timeMs < this.#endMs) this.scheduler.request(job);
      this.timeMs += costMs;
      this.busyMs += costMs;
      return isRemote;
    }, user);
    this.scheduler.request(job);
    return startsMs;
  }

  async runFor(durationMs: number): Promise<void> {
    this.#endMs = this.timeMs + durationMs;
    while (this.timeMs < this.#endMs) {
      const { busyMs } = this;
      await settled();
      const [next] = [...this.#timers].sort((a, b) => a.atMs - b.atMs);
      if (this.busyMs > busyMs || next === undefined) continue;
      this.#timers.delete(next);
      this.busyMs += this.load * Math.max(0, next.atMs - this.timeMs);
      this.timeMs = Math.max(this.timeMs, next.atMs);
      next.callback();
    }
  }
}

describe('the scheduler of live queries', () => {
  it('does not wait behind all scans and watches', async () => {
    const thread = new Thread();
    const others = Array.from({ length: 200 }, () => nextTurn().then(() => (thread.timeMs += 5)));
    const startsMs = thread.restless(0);
    await Promise.all(others);
    expect(startsMs).to.deep.equal([5]);
  });

  it("makes no user wait for the debt of another's long run", async () => {
    const thread = new Thread();
    thread.load = 1;
    const heavy = thread.restless(4_000, false, 'heavy');
    const other = thread.restless(600, false, 'other');
    await thread.runFor(200_000);
    expect(Math.max(...other.slice(1).map((ms, i) => ms - other[i]!))).to.be.below(12_000);
    expect(heavy.length).to.be.above(4);
    expect(((heavy.length - 1) * 4_000 + (other.length - 1) * 600) / thread.timeMs).to.be.closeTo(0.25, 0.03);
  });

  it('gives a user its part beside two users with long runs', async () => {
    const thread = new Thread();
    thread.load = 1;
    const heavy = ['a', 'b'].map((user) => thread.restless(4_000, false, user));
    const other = thread.restless(600, false, 'other');
    await thread.runFor(600_000);
    expect((other.length * 600) / thread.timeMs).to.be.closeTo(0.25 / 3, 0.02);
    expect(((heavy.flat().length - 2) * 4_000 + other.length * 600) / thread.timeMs).to.be.closeTo(0.25, 0.03);
  });

  for (const { costsMs, share } of [
    { costsMs: [1], share: 0.5 },
    { costsMs: [200], share: 0.25 },
    { costsMs: [1, 1, 1, 20, 20, 200, 200], share: 0.48 },
  ]) {
    it(`gives ${share} of a busy thread to jobs of ${costsMs.join(', ')} ms that are always due`, async () => {
      const thread = new Thread();
      thread.load = 1;
      const jobs = costsMs.map((costMs) => thread.restless(costMs));
      await thread.runFor(20_000);
      const laterRunsMs = jobs.reduce((sum, { length }, i) => sum + (length - 1) * costsMs[i]!, 0);
      expect(laterRunsMs / thread.timeMs).to.be.closeTo(share, 0.02);
    });
  }

  for (const { what, count = 50, costMs = 2, isRemote, load = 0, share } of [
    { what: 'quick jobs that are late on an idle thread', share: 0.83 },
    { what: 'quick jobs that are late while others take half of the rest', load: 0.5, share: 0.72 },
    { what: 'quick jobs that are late while others leave only gaps', load: 0.8, share: 0.5 },
    { what: 'a quick job that is not late', count: 1, share: 0.5 },
    { what: 'slow jobs on an idle thread', count: 5, costMs: 20, share: 0.25 },
    { what: 'quick jobs that other nodes work on', isRemote: true, share: 0.25 },
  ]) {
    it(`gives ${share} of the time to ${what}`, async () => {
      const thread = new Thread();
      // The idle time before the jobs must not be saved up.
      thread.timeMs = 60_000;
      thread.load = load;
      for (let i = 0; i < count; i += 1) thread.restless(costMs, isRemote);
      await thread.runFor(3_000);
      expect(thread.scheduler.usedMs / 3_000).to.be.closeTo(share, 0.04);
    });
  }

  it('lets a job go on after the others that are due, and does not wait for one that waits', async () => {
    const { scheduler } = new Thread();
    const steps: string[] = [];
    for (const name of ['a', 'b']) {
      const job: ScheduledJob = new ScheduledJob(async () => {
        steps.push(`${name} begins`);
        await scheduler.letOthersRun(job);
        steps.push(`${name} ends`);
        return false;
      });
      scheduler.request(job);
    }
    scheduler.request(new ScheduledJob(() => new Promise(() => steps.push('c waits'))));
    await until(() => steps.length === 5, { what: 'all steps' });
    expect(steps).to.deep.equal(['a begins', 'b begins', 'c waits', 'a ends', 'b ends']);
  });

  it('runs a quick job while slow ones rest, and still gives the slow ones their turns', async () => {
    const thread = new Thread();
    thread.load = 1;
    const slow = [thread.restless(400), thread.restless(400), thread.restless(400)];
    const quick = thread.restless(2);
    await thread.runFor(20_000);
    const pausesMs = quick.slice(1).map((startMs, i) => startMs - quick[i]!);
    // A slow job of this test takes the thread in one piece.
    expect(Math.max(...pausesMs.slice(5))).to.be.below(450);
    expect(quick.length * 2).to.be.within(0.28 * 20_000, 0.32 * 20_000);
    for (const { length } of slow) expect(length).to.be.within(3, 5);
    expect(slow.flat().length, 'the runs of all slow jobs').to.be.within(11, 12);
  });

  it('lets users take turns, in first runs and in later ones', async () => {
    const thread = new Thread();
    const many = Array.from({ length: 96 }, () => thread.restless(2, false, 'large'));
    const one = thread.restless(2, false, 'small');
    await thread.runFor(2_000);
    expect(one[0]).to.be.at.most(4);
    expect(one.length).to.be.above(0.7 * (many.flat().length - many.length));
  });

  it("does not make a user wait for each of another user's waiting jobs", async () => {
    const thread = new Thread();
    for (let i = 0; i < 96; i += 1) thread.scheduler.request(new ScheduledJob(() => new Promise(() => {}), 'large'));
    await thread.runFor(2_000);
    const askedMs = thread.timeMs;
    const other = thread.restless(1, false, 'small');
    await thread.runFor(100);
    expect(other[0]! - askedMs).to.be.at.most(20);
  });

  it('goes on with a lane in which a job waits', async () => {
    const thread = new Thread();
    thread.scheduler.request(new ScheduledJob(() => new Promise(() => {})));
    const other = thread.restless(1);
    await thread.runFor(100);
    expect(other[0]).to.equal(20);
  });

  it('does not rest for long after one long wait for another node', async () => {
    const thread = new Thread();
    const startsMs: number[] = [];
    const job = new ScheduledJob(async () => {
      startsMs.push(thread.timeMs);
      if (startsMs.length === 4) await new Promise<void>((resolve) => thread.after(3_000, resolve));
      if (startsMs.length < 5) thread.scheduler.request(job);
      return true;
    });
    thread.scheduler.request(job);
    thread.after(20_000, () => {});
    await thread.runFor(20_000);
    expect(startsMs[4]).to.be.within(3_000, 3_500);
  });

  it('charges jobs that overlap with the busy time once', async () => {
    const thread = new Thread();
    const jobs = [1, 2, 3].map((number) => {
      const job: ScheduledJob = new ScheduledJob(async () => {
        if (job.runs === 0) thread.scheduler.request(job);
        else await new Promise<void>((resolve) => thread.after(500 - thread.timeMs + number, resolve));
        return false;
      });
      thread.scheduler.request(job);
      return job;
    });
    thread.after(100, () => {
      thread.timeMs += 300;
      thread.busyMs += 300;
    });
    thread.after(1_000, () => {});
    await thread.runFor(1_000);
    expect(jobs.map(({ runs, expectedMs }) => [runs, expectedMs])).to.deep.equal(jobs.map(() => [2, 100]));
    expect(thread.scheduler.usedMs).to.equal(300);
  });

  it('stops sifting changes that take more than the quarter, until the time is earned', () => {
    const thread = new Thread();
    thread.scheduler.sift(() => {
      thread.timeMs += 400;
    });
    expect(thread.scheduler.maySift).to.equal(false);
    thread.timeMs = 596;
    expect(thread.scheduler.maySift).to.equal(false);
    thread.timeMs = 600;
    expect(thread.scheduler.maySift).to.equal(true);
  });
});
