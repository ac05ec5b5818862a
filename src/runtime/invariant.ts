/** The error that `invariant` throws. It means that the node's own state is inconsistent, which is a bug. */
export class BrokenInvariant extends Error {}

/** Throws unless the invariant holds, also in production. `what` says what must hold. */
export function invariant(holds: boolean, what: string): asserts holds {
  if (!holds) throw new BrokenInvariant(`this must always hold, and does not: ${what}`);
}
