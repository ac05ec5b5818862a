import { RecordRun } from '../../src/kafka/log.ts';
import type { OwnedWrite, Table } from '../../src/table/table.ts';
import { allWritten, type OnEnded } from '../../src/table/write/outcomes.ts';

type Outcome = Parameters<OnEnded>[0];

/** Submits writes, and resolves with the outcome of each. Fails if one of them ends twice. */
export function submitted<Writes extends { readonly length: number }>(
  to: { submit(writes: Writes, wait: 'applied', onEnded: OnEnded): void },
  writes: Writes,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  let left = writes.length;
  return new Promise((resolve, reject) => {
    if (left === 0) resolve(outcomes);
    to.submit(writes, 'applied', (outcome, place, count) => {
      for (let i = place; i < place + count; i += 1) {
        if (i in outcomes) reject(new Error(`write ${i} has ended twice`));
        outcomes[i] = outcome;
      }
      left -= count;
      if (left === 0) resolve(outcomes);
    });
  });
}

export function writtenTogether({ writes }: Table, group: readonly OwnedWrite[]) {
  return allWritten(group.length, (onEnded) => writes.submit(group, 'applied', onEnded, true));
}

export function runOf(writes: readonly { readonly key: Buffer; readonly value: Buffer }[]): RecordRun {
  const run = new RecordRun(Buffer.concat(writes.flatMap(({ key, value }) => [key, value])));
  let at = 0;
  for (const { key, value } of writes) {
    const keyEnd = at + key.length;
    run.add(at, keyEnd, keyEnd, keyEnd + value.length);
    at = keyEnd + value.length;
  }
  return run;
}
