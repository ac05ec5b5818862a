import { integerOf, isUnsafeInteger, type KeyManner, MismatchError, parseJson } from '../codec.ts';
import { base64DecimalText, decimalText, scaledBytes } from '../decimals.ts';
import { openBrace, openBracket } from '../json/bytes.ts';
import { itemsOf, membersOf } from '../json/text.ts';
import { fitsFloat, queriedFloat } from '../numbers.ts';
import { connectTimes, isTimeText, type NumberedTime } from '../times/numbered.ts';
import { debeziumKeyJson, type TimeForm, timeTextJson } from '../times/time.ts';
import {
  convertDecimal,
  convertTime,
  convertTimeText,
  convertVariableDecimal,
  isNoText,
  type JsonType,
  unchanged,
} from './typed-fields.ts';

export interface StoreAs {
  /** Whether decimals are written as numbers, as with `decimal.format=NUMERIC`. */
  readonly isNumeric?: boolean | undefined;
  readonly key?: KeyManner | undefined;
}

/**
 * A type in a Kafka Connect schema. Its methods take and return values as valid JSON text, so that numbers keep all
 * their digits.
 */
export interface ConnectType extends JsonType {
  /**
   * Says what `show` does to values of this type, so that callers can take a shortcut. `given` means no change.
   * `number` means a number that may get quotes in responses. `timeText` means a time stored as text, and a `TimeForm`
   * a time stored as a number. `struct` means that each member is converted by its own type. It is undefined for other
   * types.
   */
  readonly shownAs?: 'given' | 'number' | 'timeText' | TimeForm | 'struct' | undefined;
  /**
   * Converts a value from the JSON that clients see to the JSON that Connect stores in a payload. Throws a
   * `MismatchError`.
   */
  store(json: string, path: string, as?: StoreAs): string;
  /**
   * Whether the decimals in this value are stored as JSON numbers, instead of base64. Returns undefined if the value
   * has no decimals. The method may be absent if the type never has any.
   */
  isNumeric?(json: string): boolean | undefined;
}

type Schema = Readonly<Record<string, unknown>>;

export const decimalName = 'org.apache.kafka.connect.data.Decimal';
export const variableDecimalName = 'io.debezium.data.VariableScaleDecimal';
const integerBits: Readonly<Record<string, number>> = { int8: 8, int16: 16, int32: 32, int64: 64 };
/** Matches an object with one integer field, as most keys are. */
const oneInteger = /^\{"(\w+)":(-?\d+)\}$/;
const isInteger = (json: string): boolean => /^-?\d{1,19}$/.test(json);
const isString = (json: string): boolean => json.startsWith('"');

/** Returns the type for a schema of Kafka Connect. An unknown type accepts any JSON. */
export function connectType(given: unknown): ConnectType {
  const schema = (typeof given === 'object' && given !== null ? given : {}) as Schema;
  const type = presentType(schema);
  return {
    shownAs: type.shownAs,
    convert: type.convert,
    member: type.member,
    parts: type.parts,
    show: (json, view) => (json === 'null' ? json : type.show(json, view)),
    isNumeric: (json) => (json === 'null' ? undefined : type.isNumeric?.(json)),
    store: (json, path, as) => {
      if (json !== 'null') return type.store(json, path, as);
      if (schema.optional === true) return json;
      const fallback = defaultJson(schema) ?? mismatch(path, 'there', json);
      // In a key, keep the null instead of using the default. With the default, the key would name another row. As the
      // bound of a range, it would skip the rows below the default.
      if (as?.key !== undefined) return json;
      // The field is required, so write its default instead of null. A consumer with `replace.null.with.default=false`
      // would not fill in the default itself.
      return fallback;
    },
  };
}

/** Returns the name of a JSON Schema's Connect type. AWS's converter writes `connect.name`, and Confluent's `title`. */
export function connectNameOf(schema: Schema): string {
  return String(schema['connect.name'] ?? schema.title);
}

/** Returns the default of a schema as a payload would have it, or undefined if it has none. */
export function defaultJson({ type, default: given }: Schema): string | undefined {
  if (given === undefined || given === null) return undefined;
  return type !== 'string' && isUnsafeInteger(given) ? given : JSON.stringify(given);
}

function presentType(schema: Schema): ConnectType {
  const name = String(schema.name);
  const type = String(schema.type);
  if (Object.hasOwn(integerBits, type)) {
    return Object.hasOwn(connectTimes, name)
      ? time(integerBits[type]!, connectTimes[name]!)
      : integer(integerBits[type]!);
  }
  if (name === decimalName) return decimal(Number((schema.parameters as Schema)?.scale));
  if (name === variableDecimalName) return variableDecimal;
  switch (type) {
    case 'struct':
      return struct(Array.isArray(schema.fields) ? (schema.fields as Schema[]) : []);
    case 'array':
      return array(connectType(schema.items));
    case 'map':
      return map(connectType(schema.keys), connectType(schema.values));
    case 'string':
      return isTimeText(name) ? timeText(name) : anyText;
    case 'bytes':
      return checked('text in base64', (json) =>
        /^"([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=)?"$/.test(json),
      );
    case 'boolean':
      return checked('true or false', (json) => json === 'true' || json === 'false');
    case 'float':
    case 'double':
      return float(type);
    default:
      return checked('', () => true);
  }
}

function checked(label: string, fits: (json: string) => boolean): ConnectType {
  return {
    shownAs: 'given',
    convert: unchanged,
    show: (json) => json,
    store: (json, path) => {
      if (!fits(json)) return mismatch(path, label, json);
      return isString(json) ? JSON.stringify(JSON.parse(json)) : json;
    },
  };
}

const anyText = checked('text', isString);

function timeText(name: string): ConnectType {
  return {
    shownAs: 'timeText',
    convert: convertTimeText,
    show: timeTextJson,
    store: (json, path, as) => debeziumKeyJson(name, anyText.store(json, path), as?.key),
  };
}

function float(type: 'float' | 'double'): ConnectType {
  const fits = (json: string): boolean =>
    /^"(NaN|-?Infinity)"$/.test(json) || (/^[-\d]/.test(json) && fitsFloat(json, type === 'float' ? 32 : 64));
  const { store } = checked(`a number that a ${type} holds`, fits);
  return { convert: isNoText, show: (json, view) => (view === 'queried' ? queriedFloat(json) : json), store };
}

function integer(bits: number): ConnectType {
  return {
    shownAs: 'number',
    convert: unchanged,
    show: (json, view) =>
      view === 'shown' && json.length >= 16 && isUnsafeInteger(json) && isInteger(json) ? `"${json}"` : json,
    store: (json, path) => {
      const value = isInteger(json) ? BigInt(json) : integerOf(parseJson(json), 64);
      const fits = value !== undefined && BigInt.asIntN(bits, value) === value;
      return fits ? String(value) : mismatch(path, `a whole number of ${bits} bits`, json);
    },
  };
}

function time(bits: number, type: NumberedTime): ConnectType {
  const number = integer(bits);
  return {
    shownAs: type.form,
    convert: (field) => convertTime(field, type),
    show: (json, view) => {
      if (!isInteger(json)) return json;
      const usual = view === 'shown' ? type.usualJsonOf(Number(json)) : undefined;
      return usual ?? type.jsonOf(BigInt(json), view) ?? number.show(json, view);
    },
    store: (json, path, as) => {
      const value = isString(json) ? type.parse(JSON.parse(json) as string, as?.key !== undefined) : undefined;
      if (value === undefined && !/^"?-?\d+"?$/.test(json)) return mismatch(path, 'a date or time in ISO 8601', json);
      return number.store(value === undefined ? json : String(value), path);
    },
  };
}

function decimal(scale: number): ConnectType {
  return {
    shownAs: 'number',
    convert: (field) => convertDecimal(field, scale),
    show: (json, view) => {
      const text = isString(json) ? base64DecimalText(textIn(json), scale) : numericText(json, scale);
      return text === undefined ? json : view === 'shown' ? `"${text}"` : text;
    },
    isNumeric: (json) => !isString(json),
    store: (json, path, as) => {
      const label =
        scale < 0 ? `a multiple of 1e${-scale}` : `a decimal number with up to ${scale} digits after the point`;
      const bytes = scaledBytes(digitsIn(json), scale) ?? mismatch(path, label, json);
      return as?.isNumeric ? javaDecimal(bytes, scale) : `"${bytes.toString('base64')}"`;
    },
  };
}

/** Returns the text, without an exponent, of a decimal that is stored as a number (`decimal.format=NUMERIC`). */
function numericText(json: string, scale: number): string | undefined {
  const bytes = /e/i.test(json) ? scaledBytes(json, scale) : undefined;
  return bytes === undefined ? /^[-\d].*/.exec(json)?.[0] : decimalText(bytes, scale);
}

/**
 * Formats a decimal as Java's `BigDecimal.toString` does, so that the number keeps its scale, and a key has the bytes
 * that Connect gives it.
 */
function javaDecimal(bytes: Buffer, scale: number): string {
  const [, sign, first, rest] = /^(-?)(\d)(\d*)$/.exec(decimalText(bytes, 0)!)!;
  const exponent = rest!.length - scale;
  if (scale >= 0 && exponent >= -6) return decimalText(bytes, scale)!;
  return `${sign}${first}${rest && `.${rest}`}E${exponent < 0 ? '' : '+'}${exponent}`;
}

/** Debezium's decimal type in which each value has its own scale. */
export const variableDecimal: ConnectType = {
  shownAs: 'number',
  convert: convertVariableDecimal,
  show: (json, view) => {
    const usual = /^\{"scale":(\d+),"value":"([^"\\]*)"\}$/.exec(json);
    const { scale, value } = usual === null ? (JSON.parse(json) as Schema) : { scale: usual[1], value: usual[2] };
    const text = typeof value === 'string' ? base64DecimalText(value, Number(scale)) : undefined;
    return text === undefined ? json : view === 'shown' ? `"${text}"` : text;
  },
  store: (json, path) => {
    const [, fraction = '', exponent = '0'] = /(?:\.(\d+))?(?:e([+-]?\d+))?$/i.exec(digitsIn(json).slice(0, 1_000))!;
    const scale = Math.max(0, fraction.length - Number(exponent));
    return `{"scale":${scale},"value":${decimal(scale).store(json, path)}}`;
  },
};

function struct(fields: readonly Schema[]): ConnectType {
  const types = new Map(fields.map((field) => [String(field?.field), connectType(field)]));
  return {
    shownAs: 'struct',
    convert: [...types.values()].every(({ convert }) => convert === unchanged) ? unchanged : undefined,
    member: (name) => types.get(name),
    parts: {
      opening: openBrace,
      members: [...types].map(([name, type]) => ({ quoted: Buffer.from(JSON.stringify(name)), type })),
    },
    show: (json, view) => {
      if (!json.startsWith('{')) return json;
      const only = oneInteger.exec(json);
      if (only !== null) return `{"${only[1]}":${types.get(only[1]!)?.show(only[2]!, view) ?? only[2]}}`;
      const texts = membersOf(json).map(
        ([name, value]) => `${JSON.stringify(name)}:${types.get(name)?.show(value, view) ?? value}`,
      );
      return `{${texts.join()}}`;
    },
    isNumeric: (json) =>
      firstAnswer(json.startsWith('{') ? membersOf(json) : [], ([name, value]) => types.get(name)?.isNumeric?.(value)),
    store: (json, path, as) => {
      const members = new Map(json.startsWith('{') ? membersOf(json) : mismatch(path, 'an object', json));
      const inner = (name: string): string => (path === '' ? name : `${path}.${name}`);
      const unknown = [...members.keys()].find((name) => !types.has(name));
      if (unknown !== undefined) {
        throw new MismatchError(`the schema has no field ${shown(JSON.stringify(inner(unknown)))}`);
      }
      const texts = [...types].map(
        ([name, type]) => `${JSON.stringify(name)}:${type.store(members.get(name) ?? 'null', inner(name), as)}`,
      );
      return `{${texts.join()}}`;
    },
  };
}

function array(item: ConnectType): ConnectType {
  return {
    parts: { opening: openBracket, type: item },
    convert: item.convert === unchanged ? unchanged : undefined,
    show: (json, view) => (json.startsWith('[') ? `[${itemsOf(json).map((each) => item.show(each, view))}]` : json),
    isNumeric: (json) => firstAnswer(json.startsWith('[') ? itemsOf(json) : [], (each) => item.isNumeric?.(each)),
    store: (json, path, as) => {
      const items = json.startsWith('[') ? itemsOf(json) : mismatch(path, 'an array', json);
      return `[${items.map((each, i) => item.store(each, `${path}[${i}]`, as))}]`;
    },
  };
}

/**
 * Returns the type of a map. Connect writes a map as an object if its keys are strings, and otherwise as an array of
 * pairs.
 */
function map(keys: ConnectType, values: ConnectType): ConnectType {
  const converted = (json: string, convert: (type: ConnectType, json: string) => string): string | undefined => {
    if (json.startsWith('{')) {
      return `{${membersOf(json).map(([name, value]) => `${JSON.stringify(name)}:${convert(values, value)}`)}}`;
    }
    const pairs = json.startsWith('[')
      ? itemsOf(json).map((pair) => (pair.startsWith('[') ? itemsOf(pair) : []))
      : [[]];
    if (pairs.some((pair) => pair.length !== 2)) return undefined;
    return `[${pairs.map(([key, value]) => `[${convert(keys, key!)},${convert(values, value!)}]`)}]`;
  };
  return {
    parts: { opening: openBrace, type: values },
    member: () => values,
    show: (json, view) => converted(json, (type, each) => type.show(each, view)) ?? json,
    isNumeric: (json) => {
      let answer: boolean | undefined;
      converted(json, (type, each) => {
        answer ??= type.isNumeric?.(each);
        return each;
      });
      return answer;
    },
    store: (json, path, as) =>
      converted(json, (type, each) => type.store(each, path, as)) ?? mismatch(path, 'a map', json),
  };
}

function firstAnswer<T>(items: readonly T[], ask: (item: T) => boolean | undefined): boolean | undefined {
  return items.map(ask).find((answer) => answer !== undefined);
}

function textIn(json: string): string {
  return json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
}

function digitsIn(json: string): string {
  return isString(json) ? (JSON.parse(json) as string) : json;
}

function shown(json: string): string {
  return json.length > 80 ? `${json.slice(0, 80)}…` : json;
}

function mismatch(path: string, label: string, json: string): never {
  const place = path === '' ? 'the value' : shown(JSON.stringify(path));
  throw new MismatchError(`${place} must be ${label}, not ${shown(json)}`);
}
