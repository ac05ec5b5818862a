import { expect } from 'chai';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { Metrics } from '../../../../src/runtime/metrics.ts';
import { Listeners } from '../../../../src/store/listeners.ts';
import type { PeerAnswer, PeerQuestion, Reading, ReportAnswer } from '../../../../src/table/peers.ts';
import { Lookups, type LookupsOptions } from '../../../../src/table/read/lookup.ts';
import { type LocalView, LookupRace } from '../../../../src/table/read/lookup-race.ts';
import { FakeClock, settled } from '../../../support/fakes/fake-clock.ts';
import { testCount } from '../../../support/generators/counts.ts';
import { testSeed } from '../../../support/generators/seeds.ts';
import { Random } from '../../../support/protocol/mutations.ts';

const timeoutMs = 250;
const peerIds = ['a', 'b', 'c'];
const keys = [...'klmnopqr'];
const homeOf = (key: Buffer | string): number => Buffer.from(key)[0]! % 2;

/** A node with two partitions, whose peers and Kafka answer when the test says so. */
class Scene {
  readonly clock = new FakeClock();
  readonly metrics = new Metrics({ process: false });
  readonly listeners = new Listeners();
  readonly positions = [2, 2];
  readonly questions: { peer: string; question: PeerQuestion; report: ReportAnswer }[] = [];
  /** Each function ends a request to Kafka for a partition's end. */
  readonly inquiries: ((ends: number[]) => void)[] = [];
  readonly here: LocalView = {
    partitions: 2,
    position: (partition) => this.positions[partition]!,
    end: () => 4,
    isCaughtUp: (partition) => this.positions[partition] === 4,
    nowMs: 0,
  };
  readonly lookups: Lookups;

  constructor() {
    const { clock, metrics, listeners } = this;
    const peers = peerIds.map((id) => ({
      id,
      ask: (question: PeerQuestion, report: ReportAnswer) => this.questions.push({ peer: id, question, report }),
    }));
    this.lookups = new Lookups({
      policy: 'always',
      peers: { timeoutMs, reachable: () => peers },
      replica: { ...this.here, memoryName: '-/test' },
      store: { listeners, look: () => ({ partition: 0, latin1: 'from the log' }) },
      log: { latestEnds: () => new Promise((resolve) => this.inquiries.push(resolve)) },
      clock,
      metrics,
    } as unknown as LookupsOptions);
  }

  async find(...names: string[]): Promise<string[]> {
    return (await this.lookups.findMany(names, (name) => homeOf(Buffer.from(name)))!).map(told);
  }

  async counted(name: string): Promise<Record<string, number>> {
    const lines = (await this.metrics.text()).matchAll(
      new RegExp(`^bitacora_${name}(?:{\\w+="(\\w+)"})? (\\d+)$`, 'gm'),
    );
    return Object.fromEntries([...lines].map(([, label = '', count]) => [label, Number(count)]));
  }
}

function told(result: Reading | BitacoraError): string {
  if (result instanceof BitacoraError) return 'unknown';
  if (result.found?.latin1 === 'from the log') return 'log';
  return `${result.found?.latin1 ?? 'absent'}@${result.position} from ${result.source}`;
}

function toldBy({ outcome }: LookupRace): string {
  if (outcome?.kind === 'found') return `${outcome.value.latin1}@${outcome.position} from peer`;
  return outcome?.kind === 'absent' ? `absent@${outcome.position} from ${outcome.source}` : outcome!.kind;
}

function withValue(absence: PeerAnswer, latin1: string, partition: number, offset: number): PeerAnswer {
  const version = { partition, offset, timestampMs: offset, expiresAtMs: undefined, contentType: undefined };
  return { ...absence, value: { ...version, latin1, value: Buffer.from(latin1) } };
}

describe('the look-ups of one turn', () => {
  const absence: PeerAnswer = { positions: [4, 4], caughtUp: true, value: undefined };

  it('share one question to each peer, one timer and one listener, and count each key', async () => {
    const scene = new Scene();
    const reads = Promise.all([scene.find('k', 'l', 'k'), scene.find('m', 'l')]);
    await settled();
    expect(scene.questions.map(({ peer, question }) => `${peer} ${question.keys}`)).to.deep.equal(
      peerIds.map((peer) => `${peer} k,l,m`),
    );
    expect([scene.clock.pending, scene.listeners.all.size]).to.deep.equal([1, 1]);
    scene.questions[0]!.report(absence, [0, 1, 2]);
    expect((await reads).flat()).to.deep.equal(Array(5).fill('absent@4 from peer'));
    expect([scene.clock.pending, scene.listeners.all.size]).to.deep.equal([0, 0]);
    expect(await scene.counted('lookup_callers_total')).to.deep.equal({ '': 5 });
    expect(await scene.counted('lookups_total')).to.include({ not_found: 3 });
  });

  it('give a later read no answer to a question that was sent before it began', async () => {
    const scene = new Scene();
    const first = scene.find('k');
    await settled();
    const second = scene.find('k');
    scene.questions[0]!.report(absence, [0]);
    expect(await first).to.deep.equal(['absent@4 from peer']);
    await settled();
    scene.questions[peerIds.length]!.report(withValue(absence, 'new', 0, 3), [0]);
    expect(await second).to.deep.equal(['new@4 from peer']);
  });

  it('end with a record of the key, whether they have been sent or not', async () => {
    const scene = new Scene();
    const sent = scene.find('k');
    await settled();
    const unsent = scene.find('k');
    scene.listeners.arrived(Buffer.from('k'), 0, 1);
    const sameHome = scene.find('m');
    expect([await sent, await unsent]).to.deep.equal([['log'], ['log']]);
    await settled();
    const { question, report } = scene.questions.at(-1)!;
    report(absence, [question.keys.indexOf('m')]);
    expect(await sameHome).to.deep.equal(['absent@4 from peer']);
  });

  it('end for each key as a race of its own would', async () => {
    const kinds = new Set<string>();
    for (let seed = testSeed; seed < testSeed + testCount(3_000); seed += 1) {
      const random = new Random(seed);
      const scene = new Scene();
      const { here } = scene;
      const races = keys.map((key) => new LookupRace(peerIds, homeOf(key), here));
      const asking = new Set<LookupRace>();
      const tell = (race: LookupRace, event: (race: LookupRace) => void): void => {
        event(race);
        if (race.wantedEnd === undefined) return;
        race.endAsked();
        asking.add(race);
      };
      const results = scene.find(...keys);
      await settled();
      const unanswered = scene.questions.map((sent) => ({ ...sent, left: [...keys.keys()] }));
      for (let step = 0; step < 12; step += 1) {
        const event = random.below(8);
        const place = random.below(keys.length);
        if (event === 0) {
          scene.listeners.arrived(Buffer.from(keys[place]!), 0, 1);
          races[place]!.logDelivered();
        } else if (event === 1) {
          scene.positions[random.below(2)] = 4;
        } else if (event === 2) {
          const end = random.pick([4, 5, 6, undefined]);
          for (const reply of scene.inquiries.splice(0)) reply(end === undefined ? [] : [end, end]);
          for (const race of [...asking]) {
            asking.delete(race);
            tell(race, () => (end === undefined ? race.endUnknown(here) : race.endIs(end, here)));
          }
          await settled();
        } else {
          const sent = random.pick(unanswered);
          const places = sent.left.filter(() => random.below(3) > 0);
          sent.left = sent.left.filter((each) => !places.includes(each));
          const positions = [1 + random.below(6), 1 + random.below(6)];
          const none = { positions, caughtUp: random.below(4) > 0, value: undefined };
          const value = withValue(none, `v${step}`, place % 2, random.below(positions[place % 2]!));
          const answer = random.pick([none, none, value, undefined]);
          sent.report(answer, places);
          for (const each of places) {
            tell(races[each]!, (race) =>
              answer ? race.answered(sent.peer, answer, here) : race.failed(sent.peer, here),
            );
          }
        }
      }
      await scene.clock.pass(timeoutMs);
      for (const race of races) race.deadline(here);
      expect(await results, `seed ${seed}`).to.deep.equal(races.map(toldBy));
      for (const [reason, count] of Object.entries(await scene.counted('peer_answers_dropped_total'))) {
        const dropped = races.reduce((sum, race) => sum + race.dropped[reason as 'stale'], 0);
        expect(count, `${reason} with seed ${seed}`).to.equal(dropped);
      }
      expect(scene.listeners.all.size).to.equal(0);
      for (const { outcome } of races) kinds.add(outcome!.kind);
    }
    expect([...kinds]).to.have.members(['log', 'found', 'absent', 'unknown']);
  }).timeout(60_000);
});
