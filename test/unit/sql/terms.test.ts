import { expect } from 'chai';
import { implies, type Term } from '../../../src/sql/log/terms.ts';
import { runCount } from '../../support/generators/counts.ts';
import { testSeed } from '../../support/generators/seeds.ts';
import { Random } from '../../support/protocol/mutations.ts';

const values = [null, -1, 0, 0.25, 0.5, 0.75, 1, 2];
const rows = values.flatMap((a) => values.map((b) => ({ a, b })));

function holds(term: Term, row: Record<string, number | null>): boolean {
  if ('parts' in term) return term.parts[term.kind === 'and' ? 'every' : 'some']((part) => holds(part, row));
  const value = row[term.subject] ?? null;
  return value !== null && term.kind.includes('<=>'[Math.sign(value - Number(term.operand)) + 1]!);
}

describe('a condition on the log', () => {
  it(`implies itself, and no condition that rejects one of its rows (TEST_SEED=${testSeed})`, () => {
    const random = new Random(testSeed);
    const draw = (depth: number): Term => {
      if (random.below(3) < depth) {
        const parts = Array.from({ length: random.below(4) }, () => draw(depth - 1));
        return { kind: random.pick(['and', 'or'] as const), parts };
      }
      const constant = random.pick([0, 0.5, 1]);
      const kind = random.pick(['=', '<>', '<', '<=', '>', '>=']);
      return { kind, subject: random.pick(['a', 'b']), operand: `${constant}`, rank: Math.floor(constant) };
    };
    for (let run = 0; run < runCount(3_000); run += 1) {
      const [a, b] = [draw(2), draw(2)];
      const lost = implies(a, b) ? rows.find((row) => holds(a, row) && !holds(b, row)) : undefined;
      expect([implies(a, a), lost], JSON.stringify([a, b])).to.deep.equal([true, undefined]);
    }
  });
});
