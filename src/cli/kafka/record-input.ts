import { isUtf8 } from 'node:buffer';
import { FatalError } from '../../runtime/errors.ts';
import { bareLine, isBlank, TextError, Utf8Converter } from '../../runtime/text-file.ts';
import { type NewRecord, RecordError, recordFromLine } from './record-json.ts';

/** The rules for converting a line of input into a record. */
export interface LineRules {
  readonly format: 'line' | 'json';
  /** The text between key and value, or undefined if the whole line is the value. */
  readonly keySeparator: string | undefined;
  readonly key: string | undefined;
  readonly headers: ReadonlyArray<readonly [name: string, value: string]>;
  readonly partition: number | undefined;
  /** A value that equals this text becomes a tombstone. */
  readonly nullValue: string | undefined;
}

const newline = 0x0a;

export interface Lines {
  /** The number of lines in the input before the first of `lines`. */
  readonly before: number;
  readonly lines: Buffer[];
}

/** Splits a stream into lines, without their line feeds. The last line need not end with a line feed. */
export class LineSplitter {
  readonly #lineBytesMax: number;
  #rest: Buffer[] = [];
  #restBytes = 0;
  #lines = 0;

  /** `lineBytesMax` keeps a stream without line feeds from filling the memory. */
  constructor(lineBytesMax: number) {
    this.#lineBytesMax = lineBytesMax;
  }

  /** Takes the next chunk of the stream, and returns the lines that end in it. */
  push(chunk: Buffer): Lines {
    const before = this.#lines;
    const lines: Buffer[] = [];
    let start = 0;
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, start)) {
      lines.push(this.#complete(chunk.subarray(start, end)));
      start = end + 1;
    }
    if (start < chunk.length) this.#keep(chunk.subarray(start));
    return { before, lines };
  }

  /**
   * Returns the lines that are still buffered, such as a last line without a line feed. Call it at the end of the
   * stream.
   */
  finish(): Lines {
    const before = this.#lines;
    return { before, lines: this.#restBytes > 0 ? [this.#complete(Buffer.alloc(0))] : [] };
  }

  #complete(end: Buffer): Buffer {
    if (this.#restBytes === 0) {
      this.#lines += 1;
      return end;
    }
    this.#keep(end);
    const line = Buffer.concat(this.#rest);
    this.#rest = [];
    this.#restBytes = 0;
    this.#lines += 1;
    return line;
  }

  #keep(part: Buffer): void {
    this.#restBytes += part.length;
    if (this.#restBytes > this.#lineBytesMax) {
      throw new FatalError(`line ${this.#lines + 1} of the input is longer than ${this.#lineBytesMax} bytes`);
    }
    this.#rest.push(part);
  }
}

/**
 * Splits a stream of UTF-8 or UTF-16 text into UTF-8 lines, without byte order marks and line ends. Its methods throw a
 * `FatalError` for invalid text or an overlong line.
 */
export class TextSplitter {
  readonly #splitter: LineSplitter;
  readonly #converter: Utf8Converter;

  constructor(lineBytesMax: number, options: { readonly mayBeBinary: boolean }) {
    this.#splitter = new LineSplitter(lineBytesMax);
    this.#converter = new Utf8Converter(options);
  }

  push(chunk: Buffer): Lines {
    return this.#split(chunk, false);
  }

  /**
   * Returns the lines that are still buffered, such as a last line without a line feed. Call it at the end of the
   * stream.
   */
  finish(): Lines {
    const { before, lines } = this.#split(Buffer.alloc(0), true);
    return { before, lines: [...lines, ...this.#splitter.finish().lines.map(bareLine)] };
  }

  #split(chunk: Buffer, isLast: boolean): Lines {
    try {
      const { before, lines } = this.#splitter.push(this.#converter.push(chunk, isLast));
      return { before, lines: lines.map(bareLine) };
    } catch (error) {
      throw error instanceof TextError ? new FatalError(`in the input, ${error.message}`) : error;
    }
  }
}

/**
 * Returns a warning about the first suspicious line, such as one that is not UTF-8 or has CSV quotes. Such a line would
 * probably not be stored as the user intends. Returns undefined if all lines look right.
 */
export function doubtAbout({ before, lines }: Lines, keySeparator?: string): string | undefined {
  for (const [i, line] of lines.entries()) {
    const doubt = doubtAboutBytes(line) ?? doubtAboutQuotes(line, keySeparator);
    if (doubt === undefined) continue;
    return `line ${before + i + 1} of the input ${doubt}, or add --raw if you mean it`;
  }
  return undefined;
}

function doubtAboutBytes(line: Buffer): string | undefined {
  const outcome = 'It is written as it is: save text as UTF-8 with LF or CRLF';
  if (line.includes(0)) return `has a zero byte, as UTF-16 without a byte order mark has. ${outcome}`;
  if (line.includes(0x0d)) return `has a carriage return that does not end it. ${outcome}`;
  return isUtf8(line) ? undefined : `is not UTF-8. ${outcome}`;
}

/**
 * Returns a warning if an input line looks like CSV with a quoted key or value, as in `"a","b"`. The command writes
 * such quotes as part of the record. It cannot strip them, because the user may mean a JSON string, which has the same
 * quotes.
 */
function doubtAboutQuotes(line: Buffer, keySeparator: string | undefined): string | undefined {
  if (keySeparator !== ',' && keySeparator !== ';') return undefined;
  const quote = 0x22;
  if (line[0] !== quote && line[line.indexOf(keySeparator) + 1] !== quote) return undefined;
  return 'has a key or value in quotes, as in CSV. The quotes are written too: remove them, use --format json';
}

/**
 * Returns a function that converts lines into records. That function skips a blank line unless it is a valid record,
 * such as an empty value. For any other invalid line, it throws a `FatalError` with the line number.
 */
export function recordReader(rules: LineRules): (lines: readonly Buffer[], before: number) => NewRecord[] {
  const toRecord = rules.format === 'json' ? recordFromLine : plainRecord(rules);
  return (lines, before) =>
    lines.flatMap((line, i) => {
      try {
        return toRecord(line);
      } catch (error) {
        if (!(error instanceof RecordError)) throw error;
        if (isBlank(line)) return [];
        const advice = error.advice === undefined ? '' : `. ${error.advice}`;
        throw new FatalError(`line ${before + i + 1} of the input: ${error.message}${advice}`);
      }
    });
}

/** Returns one record whose value is the whole input. */
export function wholeRecord(value: Buffer, rules: LineRules): NewRecord {
  return plainRecord({ ...rules, keySeparator: undefined })(value);
}

function plainRecord(rules: LineRules): (line: Buffer) => NewRecord {
  const { partition } = rules;
  const fixedKey = rules.key === undefined ? null : Buffer.from(rules.key);
  const separator = rules.keySeparator === undefined ? undefined : Buffer.from(rules.keySeparator);
  const nullValue = rules.nullValue === undefined ? undefined : Buffer.from(rules.nullValue);
  const headers = new Map<string, Buffer[]>();
  for (const [name, value] of rules.headers) headers.set(name, [...(headers.get(name) ?? []), Buffer.from(value)]);
  const asValue = (bytes: Buffer) => (nullValue?.equals(bytes) ? null : bytes);
  return (line) => {
    if (separator === undefined) {
      return { key: fixedKey, value: asValue(line), headers, partition, timestampMs: undefined };
    }
    const at = line.indexOf(separator);
    if (at < 0) throw new RecordError(`it does not contain the key separator ${JSON.stringify(rules.keySeparator)}`);
    const value = asValue(line.subarray(at + separator.length));
    return { key: line.subarray(0, at), value, headers, partition, timestampMs: undefined };
  };
}
