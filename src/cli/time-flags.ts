import { text } from '../runtime/options/option-types.ts';
import { UsageError, type ValuesOf } from '../runtime/options/read-options.ts';

const time = text(/\S/, 'a date, a time or a duration', 'TIME');

/** The flags that limit a read of the log to the records of some time. */
export const timeFlags = {
  since: {
    type: time,
    help: 'Only records with this timestamp or a later one: a date (2026-03-01), a time (2026-03-01T10:00Z), a time of day (10:00), or a duration that counts back from now (90m, 5d).',
  },
  until: {
    type: time,
    help: 'Only records with an earlier timestamp. A partition is read only until its records stay well beyond this time, and stderr then says so.',
  },
  readToEnd: { help: 'With --until, read each partition to its end, to find records that were written late.' },
} as const;

export function checkTimeFlags({ until, readToEnd }: ValuesOf<typeof timeFlags>): void {
  if (readToEnd && until === undefined) throw new UsageError('--read-to-end goes with --until: add that, or remove it');
}
