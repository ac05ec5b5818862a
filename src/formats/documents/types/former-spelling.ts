import { quote } from '../../json/bytes.ts';
import type { FieldType } from './field-type.ts';
import { readIsoTime } from './time-bytes.ts';

/** Tells the valid times that release 0.3.0 could read from the other valid ones. */
const formerSpelling =
  /^(?:[-+]?\d{4,9}-\d\d?-\d\d?[TZ ]?)?(?:-?\d+:[\d:.,]+(?: ?(?:Z|UTC|GMT|[-+][\d:]+))?)?(?: ?BC)?$|infinity$/i;

/** Whether the JSON of a time that `type` reads has a spelling that release 0.3.0 took for a mere text. */
export function hasLaterSpelling(bytes: Buffer, start: number, end: number, type: FieldType | undefined): boolean {
  if (type?.name !== 'time' || bytes[start] !== quote || bytes[start + 1]! < 0x20) return false;
  const isUsual = bytes[start + 5] === 0x2d && bytes[start + 11] === 0x54 && bytes[end - 2] === 0x5a;
  if (isUsual || readIsoTime(bytes, start + 1, end - 1) !== undefined) return false;
  return !formerSpelling.test(JSON.parse(bytes.toString('utf8', start, end)) as string);
}

/** Whether the comparable JSON of a timestamp or a time of day, which ends at `end`, has parts of a microsecond. */
export function hasNanos(bytes: Buffer, end: number): boolean {
  const at = end - (bytes[end - 2] === 0x5a ? 5 : 4);
  return bytes[at - 7] === 0x2e && (bytes[at] !== 0x30 || bytes[at + 1] !== 0x30 || bytes[at + 2] !== 0x30);
}
