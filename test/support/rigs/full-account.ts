import type { Holding, User, WorkingMemory } from '../../../src/runtime/working-memory.ts';

/** Fills a multiple of the account for a client that keeps reading, and never finishes. */
export function slowReader(account: WorkingMemory, share: number, user?: User): Holding {
  let progress = 0;
  const holding = account.open('connections', { user: () => user, activity: () => progress++, giveWay: () => {} });
  holding.resize(share * account.bytesMax);
  return holding;
}

/** Lets a request wait for room, so that stalled holders have to give way. */
export function wantRoom(account: WorkingMemory, user?: User): void {
  account.room(user, 'request', () => false)?.catch(() => {});
}
