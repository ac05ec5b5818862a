import type { OperationKeys } from '../protocol/operation.ts';
import type { RowChange } from './keys.ts';
import type { Row } from './row.ts';
import { ambiguous } from './write-plan.ts';

const nameOf = (key: Buffer): string => key.toString('latin1');

/**
 * Lists what an operation may do to the row of each of its keys. `replaced` has the keys that it overwrites regardless
 * of their present value.
 */
export function changesOfOperation(
  { reads, writes }: OperationKeys,
  replaced: readonly Buffer[],
  mayBeAged: boolean,
): RowChange[] {
  const replacedNames = new Set(replaced.map(nameOf));
  const writtenNames = new Set(writes.map(nameOf));
  const changeOf = (key: Buffer): RowChange =>
    replacedNames.has(nameOf(key)) ? { key, effect: 'put' } : { key, effect: 'unknown', mayBeAged };
  const onlyRead = reads.filter((key) => !writtenNames.has(nameOf(key)));
  return [...writes.map(changeOf), ...onlyRead.map((key): RowChange => ({ key, effect: 'read' }))];
}

/**
 * Refuses an operation that names two spellings of one row. It would treat them as separate keys, and not see its own
 * change under the other spelling.
 */
export function checkOneSpellingEach(rows: readonly Row[], changes: readonly RowChange[]): void {
  const effects = new Map<string, RowChange['effect']>();
  for (const [i, { value }] of rows.entries()) {
    if (value === undefined) continue;
    const { effect } = changes[i]!;
    const earlier = effects.get(value);
    if (earlier !== undefined && (effect === 'unknown' || effect !== earlier)) throw ambiguous();
    effects.set(value, effect);
  }
}
