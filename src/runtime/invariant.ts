/** A statement about the node's own state has turned out to be false, which is a bug. */
export class BrokenInvariant extends Error {}

/** Throws unless the invariant holds, also in production. `what` says what must hold. */
export function invariant(holds: boolean, what: string): asserts holds {
  if (!holds) throw new BrokenInvariant(`this must always hold, and does not: ${what}`);
}
