import { type JsonForm, MismatchError } from '../codec.ts';
import { decimalText, scaledBytes } from '../decimals.ts';
import { avroTimes, NumberedTime } from '../times/numbered.ts';
import { timeTextJson } from '../times/time.ts';
import { type Protobuf, protobuf } from './library.ts';
import type { Rewrite } from './messages-in-json.ts';

// Converts the messages in which Confluent's `ProtobufConverter` writes the logical types of Kafka Connect, such as
// decimals and dates.

/**
 * A Protobuf message for a decimal, a date or a time of day, as a ProtoJSON object such as
 * `{ year: 2026, month: 3, day: 1 }`. Fields that are 0 may be absent.
 */
interface Fields {
  readonly [name: string]: number | string | undefined;
}

interface TextType {
  readonly label: string;
  /** Returns the message as text, or undefined if no text can express it, as for a date without a year. */
  textOf(fields: Fields): string | undefined;
  parse(text: string): Fields | undefined;
}

const padded = (number: Fields[string], digits = 2): string => String(number ?? 0).padStart(digits, '0');
const clock = new NumberedTime('clock', 9);

const decimal: TextType = {
  label: 'a decimal number',
  textOf: ({ value = '', scale = 0 }) => {
    const digits = decimalText(Buffer.from(String(value), 'base64'), Math.max(0, Number(scale)));
    // A negative scale is shown as an exponent, so that writing the text back gives the same scale.
    return digits !== undefined && Number(scale) < 0 ? `${digits}e${-scale}` : digits;
  },
  parse: (text) => {
    const [, whole, fraction = '', exponent = '0'] = /^-?(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i.exec(text) ?? [];
    const scale = fraction.length - Number(exponent);
    const value = scaledBytes(text, scale)?.toString('base64');
    const precision = `${whole}${fraction}`.replace(/^0+(?=\d)/, '').length;
    return value === undefined ? undefined : { value, precision, scale };
  },
};

/** Debezium's decimal for a column whose scale is not declared. */
const variableDecimal: TextType = {
  ...decimal,
  parse: (text) => {
    const fields = decimal.parse(text);
    return fields && { scale: fields.scale, value: fields.value };
  },
};

const date: TextType = {
  label: 'a date in ISO 8601',
  textOf: ({ year, month, day }) => {
    const text = `${padded(year, 4)}-${padded(month)}-${padded(day)}`;
    return date.parse(text) && text;
  },
  parse: (text) => {
    const [year, month, day] = text.split('-').map(Number);
    const isValid = /^(?!0000)\d{4}-/.test(text) && avroTimes['int date']!.parse(text) !== undefined;
    return isValid ? { year, month, day } : undefined;
  },
};

const time: TextType = {
  label: 'a time in ISO 8601',
  textOf: ({ hours, minutes, seconds, nanos }) => {
    const text = `${padded(hours)}:${padded(minutes)}:${padded(seconds)}.${padded(nanos, 9)}`;
    return Number(nanos ?? 0) < 1e9 ? time.parse(text) && text.replace(/(000){1,2}$/, '') : undefined;
  },
  parse: (text) => {
    const sinceMidnight = text.startsWith('24') ? undefined : clock.parse(text);
    if (sinceMidnight === undefined) return undefined;
    const [hours, minutes, seconds] = text.slice(0, 8).split(':').map(Number);
    return { hours, minutes, seconds, nanos: Number(sinceMidnight % 1_000_000_000n) };
  },
};

const textTypes = new Map([
  ['.confluent.type.Decimal', decimal],
  ['.google.type.Date', date],
  ['.google.type.TimeOfDay', time],
]);

/**
 * Finds a type by its full name. Debezium's decimal is matched by the end of the name, since the converter nests a copy
 * in each message that uses it.
 */
function textTypeOf(name: string): TextType | undefined {
  return name.endsWith('.VariableScaleDecimal') ? variableDecimal : textTypes.get(name);
}

export function isConnectType(name: string): boolean {
  return textTypeOf(name) !== undefined;
}

/**
 * Makes JSON use the declared field names, as Connect does: `unit_price` in place of ProtoJSON's `unitPrice`. Writes
 * accept both.
 */
export function useDeclaredNames(object: Protobuf.ReflectionObject): void {
  if (object instanceof protobuf().Type) {
    for (const field of object.fieldsArray) Object.assign(field, { jsonName: field.protoName });
  }
  if (object instanceof protobuf().Namespace) object.nestedArray.forEach(useDeclaredNames);
}

/** Converts a value of a Connect type from ProtoJSON to text. */
export const showConnectType: Rewrite = (name, json) => {
  const text = textTypeOf(name)?.textOf(JSON.parse(json) as Fields);
  return text && `"${text}"`;
};

/**
 * Returns a function that converts Connect's decimals, dates and times from ProtoJSON to JSON that compares correctly.
 * A decimal becomes a number, and a date or time becomes normalized text. `view` says whether the result is for
 * comparing keys or for queries.
 */
export function comparableConnectType(view: JsonForm): Rewrite {
  return (name, json) => {
    const shown = showConnectType(name, json);
    return shown && (name.endsWith('Decimal') ? shown.slice(1, -1) : timeTextJson(shown, view));
  };
}

/** Converts a value of a Connect type from text to ProtoJSON. Throws a `MismatchError`. */
export const storeConnectType: Rewrite = (name, json) => {
  const type = textTypeOf(name);
  if (type === undefined || !/^["\d-]/.test(json)) return undefined;
  const fields = type.parse(json.startsWith('"') ? (JSON.parse(json) as string) : json);
  if (fields === undefined) throw new MismatchError(`${json.slice(0, 80)} is not ${type.label}`);
  return JSON.stringify(fields);
};
