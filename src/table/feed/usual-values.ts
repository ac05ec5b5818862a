// Says which values of a field are *usual*: they surely fit the field's type, and their kind tells all that SQL needs
// to know of them. To call a value unusual is always safe, because its row then travels whole.

import type { DeclaredType } from '../../formats/declared.ts';
import { readDayTime } from '../../formats/documents/types/day-time.ts';
import { type FieldType, usualDigitLimits } from '../../formats/documents/types/field-type.ts';
import { amountLimits } from '../../formats/documents/types/stray-numbers.ts';
import { type Document, quote } from '../../formats/json/bytes.ts';
import { fitsDigits, isPlainWithin } from '../../formats/numbers.ts';
import { timeForms } from '../../formats/times/time.ts';
import { valueKinds } from '../../formats/vectors/vectors.ts';

/**
 * Returns 0 if the value is unusual. Otherwise it returns a number below `formCount`, which is equal for values that
 * SQL takes for one kind.
 */
export type ValueCheck = (value: Document) => number;

export interface UsualValues {
  /** Has a bit for each of `valueKinds` whose values may be usual. */
  readonly kinds: number;
  /** Judges each value of those kinds but null. Without it, all of them are usual. */
  readonly check?: ValueCheck;
}

export const formCount = timeForms.length + 1;

const bitsOf = (...names: (keyof typeof valueKinds)[]): number =>
  names.reduce((bits, name) => bits | (1 << valueKinds[name]), 1 << valueKinds.null);
const plainKinds = bitsOf('false', 'true', 'number', 'text', 'escapedText', 'object', 'array');
const clockMark = timeForms.indexOf('clock') + 1;
const durationMark = timeForms.indexOf('duration') + 1;
const hexDigits = tableOf(/[\da-f]/i);
const base64Digits = tableOf(/[a-z\d+/]/i);

export function usualValuesOf(declared: DeclaredType | undefined, setting: FieldType | undefined): UsualValues {
  if (setting !== undefined) {
    const kinds = declared === 'jsonText' ? bitsOf() : bitsOf('false', 'true', 'number', 'text', 'escapedText', 'time');
    return { kinds, check: settingCheck(setting) };
  }
  switch (declared) {
    case undefined:
    case 'nested':
    case 'jsonText':
      return { kinds: plainKinds };
    case 'boolean':
      return { kinds: bitsOf('false', 'true') };
    case 'text':
      return { kinds: bitsOf('text', 'escapedText') };
    case 'uuid':
      return { kinds: bitsOf('text'), check: uuidForm };
    case 'bytes':
      return { kinds: bitsOf('text'), check: base64Form };
    case 'date':
    case 'local':
    case 'zoned':
      return { kinds: bitsOf('time'), check: (value) => dayForm(value, undefined) };
    case 'clock':
      return { kinds: bitsOf('time'), check: clockForm };
    case 'duration':
      return { kinds: bitsOf('time'), check: durationForm };
    case 'zonedClock':
      return { kinds: bitsOf() };
    default:
      return { kinds: bitsOf('number') };
  }
}

function settingCheck(setting: FieldType): ValueCheck {
  if (setting.name === 'duration') return (value) => durationForm(setting.convert(value, value.start) ?? value);
  if (setting.isTime) return (value) => dayForm(value, setting);
  if (setting.name === 'uuid') return (value) => (value.bytes[value.start] === quote ? uuidForm(value) : 0);
  return (value) => {
    const converted = setting.convert(value, value.start);
    const { bytes, start, end } = converted ?? value;
    if (!setting.holds(bytes, start, end)) return 0;
    if (setting.isNumber && !isPlainWithin(bytes, start, end, amountLimits)) {
      // The numbers that may be stray have a form of their own, so that SQL learns which rows have them.
      return fitsDigits(bytes, start, end, usualDigitLimits) ? 3 : 0;
    }
    return converted === undefined ? 1 : 2;
  };
}

function dayForm(value: Document, setting: FieldType | undefined): number {
  return readDayTime(value, setting)?.mark ?? 0;
}

function durationForm({ bytes, start }: Document): number {
  return Number(bytes[start] === quote && bytes[start + 1] === durationMark);
}

function clockForm({ bytes, start }: Document): number {
  const hours = bytes.readUInt16BE(start + 2);
  const isUsual = bytes[start + 1] === clockMark && hours >= 0x3030 && hours <= 0x3233 && bytes[start + 4] === 0x3a;
  return Number(isUsual);
}

function uuidForm({ bytes, start, end }: Document): number {
  if (end - start !== 38) return 0;
  for (let i = 1; i <= 36; i += 1) {
    const isHyphen = i === 9 || i === 14 || i === 19 || i === 24;
    if (isHyphen ? bytes[start + i] !== 0x2d : hexDigits[bytes[start + i]!] === 0) return 0;
  }
  return 1;
}

function base64Form({ bytes, start, end }: Document): number {
  const padding = bytes[end - 2] !== 0x3d ? 0 : bytes[end - 3] !== 0x3d ? 1 : 2;
  for (let at = start + 1; at < end - 1 - padding; at += 1) if (base64Digits[bytes[at]!] === 0) return 0;
  return Number((end - start) % 4 === 2);
}

function tableOf(pattern: RegExp): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, code) => Number(pattern.test(String.fromCharCode(code))));
}
