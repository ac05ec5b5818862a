import { type Document, quote } from '../../json/bytes.ts';
import { epochDigits, type FieldType } from './field-type.ts';
import { yearOneSeconds } from './fixed-times.ts';
import { type DayTime, readEpochTime, readIsoTime } from './time-bytes.ts';

const epochBytesMax = 32;

/**
 * Reads a date or timestamp that a schema has decoded, or that `type` converts. The document must have only that value.
 * Returns undefined for anything else, and may do so outside the years 1 to 9998. The result is valid until the next
 * time is read.
 */
export function readDayTime(value: Document, type: FieldType | undefined): DayTime | undefined {
  const { bytes, start, end } = value;
  const quotes = Number(bytes[start] === quote);
  const isFixed = type?.isTime && type.fixed !== undefined;
  if (quotes === 1 && bytes[start + 1]! < 0x20 && !isFixed) return readIsoTime(bytes, start + 2, end - 1);
  if (type === undefined) return undefined;
  let time: DayTime | undefined;
  if (type.name === 'time') time = quotes === 1 ? readIsoTime(bytes, start + 1, end - 1) : undefined;
  else if (end - start <= epochBytesMax && epochDigits.has(type.name)) {
    time = readEpochTime(bytes, start + quotes, end - quotes, epochDigits.get(type.name)!);
  }
  if (time !== undefined) return time.seconds >= yearOneSeconds ? time : undefined;
  const converted = type.convert(value, start);
  return converted && readDayTime(converted, undefined);
}
