import { oddCharacter } from '../../formats/documents/types/field-type.ts';
import {
  backslash,
  firstItem,
  missing,
  nextItem,
  openBrace,
  openBracket,
  quote,
  skipSpace,
  skipString,
  skipValue,
  unescaped,
  valueAfter,
} from '../../formats/json/bytes.ts';
import type { Hop, JsonPath } from './path.ts';

/**
 * PostgreSQL's operators fail on JSON that has NUL or half of a surrogate pair in any text. A statement must fail only
 * if it evaluates the path in such a row, so the row's cell has this mark, and then the JSON of that text. A value that
 * itself begins with the mark has it twice.
 */
export const faultMark = '\x02';

/** Whether the JSON text at `start` may begin with the escape of `faultMark`. */
export function mayBeginWithMark(bytes: Buffer, start: number): boolean {
  return bytes[start + 1] === backslash && bytes[start + 5] === 0x30 && bytes[start + 6] === 0x32;
}

/** Takes the texts of a path's cells. A row that gets none is NULL. */
export interface CellSink {
  put(row: number, bytes: Buffer, start: number, end: number): void;
  putText(row: number, text: string): void;
}

interface Step {
  readonly name: Buffer | undefined;
  readonly index: number | undefined;
  readonly endsHop: boolean;
}

/** Follows a path through valid JSON, as PostgreSQL's operators of the type json do. */
export class PathReader {
  readonly #steps: readonly Step[];
  readonly #isText: boolean;

  constructor({ hops, isText }: JsonPath) {
    this.#steps = hops.flatMap(stepsOf);
    this.#isText = isText;
  }

  /** Sets a row's cell from the JSON in `bytes[start, end)`, to which the first `depth` steps have led. */
  fill(sink: CellSink, row: number, bytes: Buffer, start: number, end: number, depth = 0): void {
    const oddText = oddTextIn(bytes, start, end);
    if (oddText !== undefined) {
      sink.putText(row, faultMark + oddText);
      return;
    }
    const at = this.find(bytes, start, end, depth);
    if (at !== missing) this.#put(sink, row, bytes, at, skipValue(bytes, at, end));
  }

  /** Returns the position of the path's value, or `missing`. The first `depth` steps have led to `start`. */
  find(bytes: Buffer, start: number, end: number, depth: number): number {
    const steps = this.#steps;
    let at = skipSpace(bytes, start, end);
    for (let step = depth; step < steps.length && at !== missing; step += 1) {
      if (step === depth || steps[step - 1]!.endsHop) at = this.#followHop(bytes, at, end, step);
    }
    return at;
  }

  #put(sink: CellSink, row: number, bytes: Buffer, start: number, end: number): void {
    if (this.#isText && bytes[start] === 0x6e) return;
    if (!this.#isText || bytes[start] !== quote) sink.put(row, bytes, start, end);
    else if (!hasEscape(bytes, start, end)) sink.put(row, bytes, start + 1, end - 1);
    else {
      const text = JSON.parse(bytes.toString('utf8', start, end)) as string;
      sink.putText(row, text.startsWith(faultMark) ? faultMark + text : text);
    }
  }

  /**
   * Follows the steps from `step` to the end of its hop. If a name is repeated, the last member counts in which the
   * rest of the hop finds a value. So `#> '{a,b}'` may find a value where `->'a'->'b'` finds none.
   */
  #followHop(bytes: Buffer, start: number, end: number, step: number): number {
    const { name, index, endsHop } = this.#steps[step]!;
    if (bytes[start] === openBracket && index !== undefined) {
      const item = itemAt(bytes, start, end, index);
      return endsHop || item === missing ? item : this.#followHop(bytes, item, end, step + 1);
    }
    if (bytes[start] !== openBrace || name === undefined) return missing;
    let last = missing;
    for (let at = firstItem(bytes, start, end); at !== missing; ) {
      const nameEnd = skipString(bytes, at, end);
      const value = valueAfter(bytes, nameEnd, end);
      if (isNamed(bytes, at, nameEnd, name)) {
        last = Math.max(last, endsHop ? value : this.#followHop(bytes, value, end, step + 1));
      }
      at = nextItem(bytes, value, end);
    }
    return last;
  }
}

function stepsOf(hop: Hop): Step[] {
  if (typeof hop === 'string') return [{ name: Buffer.from(hop), index: undefined, endsHop: true }];
  if (typeof hop === 'number') return [{ name: undefined, index: hop, endsHop: true }];
  return hop.map((item, i) => ({
    name: Buffer.from(item),
    index: /^\d+$/.test(item) ? Number(item) : undefined,
    endsHop: i === hop.length - 1,
  }));
}

/** Returns the position of an array's item. A negative index counts from the end. */
function itemAt(bytes: Buffer, start: number, end: number, index: number): number {
  const first = firstItem(bytes, start, end);
  let skipped = index;
  for (let at = first; index < 0 && at !== missing; at = nextItem(bytes, at, end)) skipped += 1;
  let item = skipped < 0 ? missing : first;
  for (; skipped > 0 && item !== missing; skipped -= 1) item = nextItem(bytes, item, end);
  return item;
}

function isNamed(bytes: Buffer, start: number, end: number, name: Buffer): boolean {
  const length = end - start - 2;
  for (let i = 0; i < length; i += 1) {
    const byte = bytes[start + 1 + i];
    if (byte === backslash) return name.equals(unescaped(bytes, start, end));
    if (byte !== name[i]) return false;
  }
  return length === name.length;
}

function hasEscape(bytes: Buffer, start: number, end: number): boolean {
  if (end - start > 128) return bytes.subarray(start, end).includes(backslash);
  for (let at = start; at < end; at += 1) if (bytes[at] === backslash) return true;
  return false;
}

/** Returns the JSON of the first text or name that SQL's type `text` cannot hold. */
export function oddTextIn(bytes: Buffer, start: number, end: number): string | undefined {
  if (!hasEscape(bytes, start, end)) return undefined;
  for (let at = start; at < end; at += 1) {
    if (bytes[at] !== quote) continue;
    const after = skipString(bytes, at, end);
    const json = mayBeOdd(bytes, at, after) ? bytes.toString('utf8', at, after) : undefined;
    if (json !== undefined && oddCharacter.test(JSON.parse(json) as string)) return json;
    at = after - 1;
  }
  return undefined;
}

/** Whether a text has an escape like `\ud…` or `\u…00`. */
function mayBeOdd(bytes: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) {
    if (bytes[at] !== backslash || bytes[at + 1] !== 0x75) continue;
    if ((bytes[at + 2]! | 0x20) === 0x64 || (bytes[at + 4] === 0x30 && bytes[at + 5] === 0x30)) return true;
  }
  return false;
}
