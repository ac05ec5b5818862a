/** A filter in a form in which two can be compared. An `and` without parts holds for all rows. */
export type Term = { readonly kind: 'and' | 'or'; readonly parts: readonly Term[] } | Test;

interface Test {
  /** A sign such as `>=`, or a word such as `null`. */
  readonly kind: string;
  /** Names the column or path, and the way in which its values compare. */
  readonly subject: string;
  /** The type and the text of the constant. */
  readonly operand?: string;
  /** A constant with a higher rank is greater. Different constants may have the same rank. */
  readonly rank?: number | undefined;
}

export const always: Term = { kind: 'and', parts: [] };
const stepsMax = 100_000;

/** Returns true only if all rows that pass `a` pass `b`. It may miss that, such as between very long filters. */
export function implies(a: Term, b: Term, budget = { steps: stepsMax }): boolean {
  if (budget.steps-- <= 0) return false;
  const follows = (part: Term): boolean => implies(a, part, budget);
  const suffices = (part: Term): boolean => implies(part, b, budget);
  if ('parts' in b && b.kind === 'and') return b.parts.every(follows);
  if ('parts' in a && a.kind === 'or') return a.parts.every(suffices);
  if ('parts' in b) return b.parts.some(follows) || ('parts' in a && a.parts.some(suffices));
  if ('parts' in a) return a.parts.some(suffices);
  if (a.subject !== b.subject) return false;
  if (a.kind === b.kind && a.operand === b.operand) return true;
  if (a.rank === undefined || b.rank === undefined) return false;
  if (/^>=?$/.test(b.kind)) return /^(>=?|=)$/.test(a.kind) && a.rank > b.rank;
  return /^<=?$/.test(b.kind) && /^(<=?|=)$/.test(a.kind) && a.rank < b.rank;
}
