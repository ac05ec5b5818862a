// Parses and writes JSON without losing digits. The scanners in src/formats are too large for this client, and need
// Node.js.

/** A number that JavaScript would round. It keeps its digits when you print it, filter by it, or write it back. */
export class ExactNumber {
  /** The name is set explicitly, because the minifier shortens class names. */
  static readonly name = 'ExactNumber';
  readonly text: string;

  constructor(text: string) {
    if (!/^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i.test(text)) throw new TypeError(`"${text}" is no number of JSON.`);
    this.text = `${text}`;
  }

  toString(): string {
    return this.text;
  }

  toJSON(): string {
    return this.text;
  }

  /** Throws, because arithmetic would round the number silently. */
  valueOf(): never {
    throw new RangeError(`JavaScript would round ${this.text}. Use BigInt(x.text), or Number(x.text) to round it.`);
  }
}

const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[-+.\de]*/gi;

/**
 * Whether a number looks like an exact integer but may have been rounded. From 1e21 on, JavaScript prints an exponent,
 * so rounding is expected.
 */
function isUnsafeInteger(number: number): boolean {
  return Math.abs(number) > Number.MAX_SAFE_INTEGER && Math.abs(number) < 1e21;
}

function significantDigits(number: string): string | undefined {
  return /[1-9](\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ''))?.[0];
}

/** Works like `JSON.parse`, but a number that JavaScript would round becomes an `ExactNumber`. */
export function parse(json: string): unknown {
  const value: unknown = JSON.parse(json);
  // A double holds every number of up to 15 digits without an exponent.
  if (!/\d[\d.]{15}|\de[-+\d]/i.test(json)) return value;
  // Replace each number that JavaScript would round with a string that begins with a mark. The mark is random, so that
  // no stored string is mistaken for a number.
  const mark = `#${Math.random()}#`;
  const marked = json.replace(stringOrNumber, (token) =>
    token[0] === '"' || (!isUnsafeInteger(+token) && significantDigits(token) === significantDigits(`${+token}`))
      ? token
      : `"${mark}${token}"`,
  );
  if (marked.length === json.length) return value;
  return JSON.parse(marked, (_, item: unknown) =>
    typeof item === 'string' && item.startsWith(mark) ? new ExactNumber(item.slice(mark.length)) : item,
  );
}

/**
 * Like `JSON.stringify`, but throws a `TypeError` for a value that JSON would change. `path` names the value in the
 * error. Members that are undefined are left out. Within a query's `where` and `on` they throw instead, because
 * dropping a condition would match more rows.
 */
export function stringify(value: unknown, path: string): string {
  if (typeof value === 'bigint' || value instanceof ExactNumber) return `${value}`;
  if (typeof value === 'number' && isUnsafeInteger(value)) {
    throw new TypeError(`${path} is ${value}, which JavaScript may have rounded. Pass a bigint or an ExactNumber.`);
  }
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) {
    return JSON.stringify(value);
  }
  if (Array.isArray(value)) return `[${Array.from(value, (item, at) => stringify(item, `${path}[${at}]`))}]`;
  const json = (value as { toJSON?(): unknown } | undefined)?.toJSON?.();
  // An invalid `Date` returns null from `toJSON`. Do not write that null, but fall through to the `TypeError` below.
  if (json !== undefined && json !== null) return stringify(json, path);
  if (!isObject(value)) throw new TypeError(`${path} is ${String(value)}, which JSON cannot hold.`);
  const members = Object.entries(value)
    .filter(([, member]) => member !== undefined || /^query(\.include\.[^.]+)*\.(where|on)/.test(path))
    .map(([name, member]) => `${JSON.stringify(name)}:${stringify(member, `${path}.${name}`)}`);
  return `{${members}}`;
}

/** Whether the value is a plain object, and not an array, a map, a date or the like. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === '[object Object]' && !(value instanceof ExactNumber);
}
