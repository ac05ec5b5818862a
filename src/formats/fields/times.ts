import { readIsoTime, writeTime } from '../documents/types/time-bytes.ts';
import { timeForms } from '../times/time.ts';
import type { Field } from './field.ts';
import { scratch } from './scratch.ts';

const yearOneSeconds = -62_135_596_800;
const yearTenThousandSeconds = 253_402_300_800;

/**
 * Appends a time to `scratch`, in the form that queries compare (see `comparableTimeJson`). `seconds` is an integer,
 * and `nanos` is from 0 to 999,999,999. Returns false for a time outside the years 1 to 9999.
 */
export function addTime(form: 'date' | 'local' | 'zoned', seconds: number, nanos: number): boolean {
  if (!(seconds >= yearOneSeconds && seconds < yearTenThousandSeconds)) return false;
  scratch.end = writeTime(timeForms.indexOf(form) + 1, seconds, nanos, scratch.bytes, scratch.end);
  return true;
}

const timeBytes = Buffer.alloc(40);

/**
 * Parses the time in `bytes[start, end)`, and stores it in `field` in the format that queries compare.
 * Returns false if the text is not in a common ISO 8601 form.
 */
export function putTimeText(field: Field, bytes: Buffer, start: number, end: number): boolean {
  const time = readIsoTime(bytes, start, end);
  if (time === undefined) return false;
  const length = writeTime(time.mark, time.seconds, time.nanos, timeBytes, 0);
  scratch.addBytes(timeBytes, 0, length);
  field.setWritten(scratch.end - length);
  return true;
}
