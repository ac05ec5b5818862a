import type { Random } from '../../protocol/mutations.ts';

/** A slot is the index of a key. */
export type Change =
  | { readonly op: 'insert'; readonly slot: number; readonly nth?: number; readonly isLast?: true }
  | { readonly op: 'update' | 'delete'; readonly slot: number }
  | { readonly op: 'move'; readonly slot: number; readonly to: number };

export interface Plan {
  readonly beforeSnapshot: readonly Change[];
  readonly afterSnapshot: readonly Change[];
}

const randomChanges = 80;

/**
 * A connector reads a snapshot and its log with different code. So `fixedCount` rows come by each way and never change:
 * the `nth` of them has the `nth` value of each column. The other slots change at random.
 */
export function planChanges(random: Random, slotCount: number, fixedCount: number): Plan {
  const fixed = (first: number): Change[] =>
    Array.from({ length: fixedCount }, (_, nth) => ({ op: 'insert', slot: first + nth, nth }));
  const live = new Set<number>();
  const anySlot = (): number => 2 * fixedCount + random.below(slotCount - 2 * fixedCount - 1);
  const next = (): Change => {
    const slot = anySlot();
    const to = anySlot();
    const choice = random.below(10);
    if (!live.has(slot)) {
      live.add(slot);
      return { op: 'insert', slot };
    }
    if (choice > 4 || (choice > 2 && live.has(to))) return { op: 'update', slot };
    live.delete(slot);
    if (choice <= 2) return { op: 'delete', slot };
    live.add(to);
    return { op: 'move', slot, to };
  };
  const some = (length: number): Change[] => Array.from({ length }, next);
  return {
    beforeSnapshot: [...fixed(0), ...some(5)],
    afterSnapshot: [...fixed(fixedCount), ...some(randomChanges), { op: 'insert', slot: slotCount - 1, isLast: true }],
  };
}

/** The value of a column in a change. undefined: it has none. */
export function valueIn<T>(change: Change, values: readonly T[], random: Random): T | undefined {
  if (change.op === 'insert' && change.nth !== undefined) return values[change.nth];
  return random.below(8) === 0 ? undefined : random.pick(values);
}
