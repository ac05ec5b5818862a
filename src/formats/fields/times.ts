import { writeTime } from '../query/types/time-bytes.ts';
import { timeForms } from '../times/time.ts';
import { scratch } from './scratch.ts';

const yearOneSeconds = -62_135_596_800;
const yearTenThousandSeconds = 253_402_300_800;

/**
 * Adds a time to `scratch`, as `comparableTimeJson` writes it for queries. `seconds` is whole, and `nanos` is from 0 to 999,999,999. Returns
 * false outside of the years 1 to 9999.
 */
export function addTime(form: 'date' | 'local' | 'zoned', seconds: number, nanos: number): boolean {
  if (!(seconds >= yearOneSeconds && seconds < yearTenThousandSeconds)) return false;
  scratch.end = writeTime(timeForms.indexOf(form) + 1, seconds, nanos, scratch.bytes, scratch.end);
  return true;
}
