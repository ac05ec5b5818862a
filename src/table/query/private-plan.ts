import type { Query } from '../../formats/query/query.ts';
import { paced } from '../../runtime/turns.ts';
import type { Rows } from '../../store/rows.ts';
import type { FieldIndex } from '../index/field-index.ts';
import { Best } from './best.ts';
import { bytesOf, isSorted, type Plan, plansOf } from './plan.ts';
import { hasPrefix, walksOf } from './walks.ts';

/** Plans with more entries of the client's count as equally long. */
const countedMax = 4_096;
const idsPerStep = 4_096;

/**
 * The cheapest way through indexes for a client with prefixes. The size of a stretch would tell it what the values of others are, so only
 * its own entries count. `pause` gives other requests a turn, and throws if the query has to end.
 */
export async function privatePlanOf(
  query: Query,
  indexes: readonly FieldIndex[],
  rows: Rows,
  pause: (turn: Promise<void>) => Promise<void>,
): Promise<Plan | undefined> {
  // A sorted walk ends at the limit, so it goes first among equals.
  const plans = plansOf(query, indexes, ([first]) => first).sort((a, b) => Number(isSorted(b)) - Number(isSorted(a)));
  if (plans.length < 2) return plans[0];
  const pace = paced();
  const counts = plans.map(() => countedMax);
  // The order only saves time: once a short plan is counted, no other has to be counted further.
  for (const [at, plan] of [...plans.entries()].sort(([, a], [, b]) => bytesOf(a) - bytesOf(b))) {
    const enough = Math.min(countedMax, Math.min(...counts) + 1);
    let [count, left] = [0, idsPerStep];
    const countOwn = (id: number): boolean => {
      const entry = rows.valueOf(id);
      if (entry !== undefined && query.prefixes.some((prefix) => hasPrefix(entry, prefix))) count += 1;
      left -= 1;
      return left > 0 && count < enough;
    };
    for (const walk of walksOf(query, plan, rows, new Best(query.limit))) {
      for (; count < enough && !walk(countOwn); left = idsPerStep) {
        const turn = pace();
        if (turn !== undefined) await pause(turn);
      }
    }
    counts[at] = count;
  }
  return plans[counts.indexOf(Math.min(...counts))];
}
