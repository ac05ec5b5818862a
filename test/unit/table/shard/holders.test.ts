import { expect } from 'chai';
import { systemClock } from '../../../../src/runtime/clock.ts';
import { BitacoraError } from '../../../../src/runtime/errors.ts';
import { bounded, type Consistency, linearizable } from '../../../../src/table/consistency.ts';
import type { Holder, HolderAnswer } from '../../../../src/table/peers.ts';
import { Shard } from '../../../../src/table/placement.ts';
import { Holders, type HoldersOptions } from '../../../../src/table/read/holders.ts';
import { strayMarks } from '../../../../src/table/stray-keys.ts';
import { FakeClock } from '../../../support/fakes/fake-clock.ts';

const empty: HolderAnswer = {
  partitions: 1,
  positions: [0],
  copies: [],
  keys: [],
  after: undefined,
  ageMs: 0,
  dropped: 0,
  strayMark: '',
};
const tooSlow = new BitacoraError('query_too_slow', 'Add an index.');
const lost = new BitacoraError('position_unknown', 'Start a new session.');
const never = new Promise<never>(() => {});

describe('a query for a partition that two other nodes keep', () => {
  /**
   * The first node ends the query with `outcome` after `afterMs`. Returns the result, and the nodes that got the query.
   */
  async function run(
    outcome: HolderAnswer | BitacoraError,
    afterMs: number,
    wellForMs = Number.POSITIVE_INFINITY,
    consistency: Consistency = linearizable,
  ) {
    const clock = new FakeClock();
    const wellUntilMs = clock.monotonicMs() + wellForMs;
    const asked: number[] = [];
    const nodes = [0, 1].map(
      (i): Holder => ({
        id: `node${i}`,
        placement: new Shard(i, 2, 2),
        strayMark: '',
        isBuilding: false,
        isLeftAlone: false,
        ageMs: 0,
        hold: async ({ kind }) => {
          if (kind === 'query') asked.push(i);
          if (i === 1) return outcome === lost ? lost : empty;
          if (kind !== 'query') return clock.monotonicMs() < wellUntilMs ? empty : never;
          return new Promise((resolve) => clock.after(afterMs, () => resolve(outcome)));
        },
      }),
    );
    const holders = new Holders({
      placement: new Shard(1, 2, 1),
      readTimeoutMs: 5_000,
      clock,
      peers: { timeoutMs: 250, holders: () => nodes },
      replica: { topic: { topic: 't' }, memoryName: 't', staleMsOf: () => undefined },
    } as unknown as HoldersOptions);
    const query = { where: '{}', prefixes: [] };
    const shares = holders
      .ask([0], { consistency }, (send) => send({ kind: 'query', query }))
      .catch((answer) => [{ answer }]);
    for (let ms = 0; ms < 6_000; ms += 250) await clock.pass(250);
    return { answer: (await shares)[0]!.answer, asked };
  }

  it('is sent once, however long a node that is well works on it', async () => {
    expect(await run(empty, 4_000)).to.deep.equal({ answer: empty, asked: [0] });
  });

  it('is not sent again if it was too slow', async () => {
    expect(await run(tooSlow, 100)).to.deep.equal({ answer: tooSlow, asked: [0] });
  });

  it('goes to the second node if the first cannot answer', async () => {
    expect(await run(new BitacoraError('not_caught_up', 'Wait.'), 100)).to.deep.equal({ answer: empty, asked: [0, 1] });
  });

  it('is not repeated if the topic has lost the positions of a session with a bound', async () => {
    const consistency = bounded({ level: 'session', positions: new Map([[0, 9]]) }, 60_000);
    expect(await run(lost, 100, undefined, consistency)).to.deep.equal({ answer: lost, asked: [0, 1] });
  });

  for (const wellForMs of [0, 2_000]) {
    it(`goes to the second node if the first falls silent after ${wellForMs} ms`, async () => {
      expect(await run(tooSlow, 60_000, wellForMs)).to.deep.equal({ answer: empty, asked: [0, 1] });
    });
  }
});

describe('a holder that says that partition 0 ends at offset 3', () => {
  const lostAt = (ends: [number, number][]) => new BitacoraError('position_unknown', 'Lost.', { ends: new Map(ends) });

  /** Returns the `Holders` of a node that has written up to `written` in the partitions 0 and 1, and a way to read. */
  function nodeWith(written: number, hold: () => Promise<unknown>) {
    const holder = { id: 'node', placement: new Shard(0, 1, 1), strayMark: '', hold };
    const holders = new Holders({
      placement: { holds: () => false },
      readTimeoutMs: 5_000,
      clock: systemClock,
      peers: { timeoutMs: 250, holders: () => [holder] },
      homes: { strayMark: () => strayMarks.any },
      replica: { partitions: 2, topic: { topic: 't' }, memoryName: 't', staleMsOf: () => undefined },
    } as unknown as HoldersOptions);
    for (const partition of [0, 1]) holders.noteApplied(partition, written);
    const read = (session: number) =>
      holders
        .ask([0], { consistency: { level: 'session', positions: new Map([[0, session]]) } }, (send) =>
          send({ kind: 'keys' }),
        )
        .then(
          () => 'answered',
          ({ code }) => code,
        );
    return { holders, read, required: () => [holders.required(0), holders.required(1)] };
  }

  const cases: [string, written: number, session: number, ends: [number, number][], string, number[]][] = [
    ["only the node's own write", 5, 1, [[0, 3]], 'answered', [3, 5]],
    ["only a client's session", 2, 9, [[0, 3]], 'position_unknown', [2, 2]],
    ['both', 5, 9, [[0, 3]], 'position_unknown', [3, 5]],
    ["the node's write, without naming the end", 5, 1, [], 'position_unknown', [0, 5]],
    ["a client's session, without naming the end", 2, 9, [], 'position_unknown', [2, 2]],
  ];
  for (const [name, written, session, ends, outcome, after] of cases) {
    it(`leaves the node requiring ${after} if it refuses ${name}`, async () => {
      const answers = [lostAt(ends)];
      const { read, required } = nodeWith(written, async () => answers.pop() ?? { ...empty, positions: [3] });
      expect([await read(session), required()]).to.deep.equal([outcome, after]);
    });
  }

  it("makes a write that needs the node's own lost positions fail with an error that says to try again", async () => {
    const { holders } = nodeWith(0, async () => lostAt([[0, 3]]));
    const copies = holders.elsewhere([Buffer.from('k')], { positions: [9] });
    expect(await copies.catch(({ code }) => code)).to.equal('not_caught_up');
  });

  it('does not make the node forget a write that has followed an earlier such answer', async () => {
    const answers: ((answer: unknown) => void)[] = [];
    const { holders, read, required } = nodeWith(5, () => new Promise((resolve) => answers.push(resolve)));
    const [first, second] = [read(9), read(9)];
    answers[0]!(lostAt([[0, 3]]));
    await first;
    holders.noteApplied(0, 4);
    answers[1]!(lostAt([[0, 3]]));
    await second;
    expect(required()).to.deep.equal([4, 5]);
  });
});
