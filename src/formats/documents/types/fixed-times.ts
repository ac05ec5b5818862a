// Converts times to the fixed types `date`, `timestamp` and `timestamptz`.

import {
  comparableTimeJson,
  infinity,
  isClock,
  parseTime,
  readableText,
  remainder,
  secondNanos,
  timeForms,
} from '../../times/time.ts';
import { type DayTime, dateMark, writeTime } from './time-bytes.ts';

export type DayForm = 'date' | 'local' | 'zoned';

export const fixedTimeForms: ReadonlyMap<string, DayForm> = new Map([
  ['date', 'date'],
  ['timestamp', 'local'],
  ['timestamptz', 'zoned'],
]);

export const yearOneSeconds = -62_135_596_800;
const lastSecond = 253_402_300_799;

/** Writes the JSON that queries see, and returns its length. Returns 0 if the time does not fit the form. */
export function writeFixedTime({ seconds, nanos }: Omit<DayTime, 'mark'>, form: DayForm, to: Buffer): number {
  if (seconds < yearOneSeconds || seconds > lastSecond) return 0;
  if (form === 'date') return nanos === 0 && seconds % 86_400 === 0 ? writeTime(dateMark, seconds, 0, to, 0) : 0;
  // The end of the year 9999 often stands for "never", so it must not be rounded out of the range.
  const micros = Math.min(roundedMicros(nanos), seconds === lastSecond ? 999_999 : 1e6);
  return writeTime(timeForms.indexOf(form) + 1, seconds + Math.floor(micros / 1e6), (micros % 1e6) * 1_000, to, 0);
}

/** Works like `writeFixedTime` for the JSON that queries see of any time, including infinity. */
export function writeFixedJson(json: string, form: DayForm, to: Buffer): number {
  const time = parseTime(decodedText(json) ?? '');
  if (time === undefined || isClock(time.form)) return 0;
  const { nanos } = time;
  if (nanos === infinity || nanos === -infinity) return to.write(comparableTimeJson({ form, nanos }, 'queried'));
  const fraction = remainder(nanos, secondNanos);
  return writeFixedTime({ seconds: Number((nanos - fraction) / secondNanos), nanos: Number(fraction) }, form, to);
}

/** Writes a decoded time as a mere text, which no range of times matches. Returns 0 for any other JSON. */
export function writeUnfitTime(json: string, to: Buffer): number {
  const text = decodedText(json);
  return text === undefined ? 0 : to.write(`"${text}"`, 'latin1');
}

/** Returns the readable text of a decoded time. Damaged JSON may begin like one, so the rest is checked too. */
function decodedText(json: string): string | undefined {
  const form = timeForms[json.charCodeAt(1) - 1];
  const text = json.slice(2, -1);
  const isWhole = /^[-:;]\d{30}$/.test(text) || (form !== 'duration' && /^\d[-\d:.TZ]+$/.test(text));
  return form !== undefined && isWhole ? readableText(text, form) : undefined;
}

/** Rounds as PostgreSQL rounds a constant: it scales the fraction as a double, and a half goes to the even number. */
function roundedMicros(nanos: number): number {
  const micros = (nanos / 1e9) * 1e6;
  return micros % 1 === 0.5 ? 2 * Math.round(micros / 2) : Math.round(micros);
}
