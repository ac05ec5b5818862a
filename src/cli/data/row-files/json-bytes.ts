import {
  type Document,
  findMember,
  isValid,
  MemberPlaces,
  missing,
  skipString,
  skipValue,
} from '../../../formats/json/bytes.ts';
import { compact } from '../../../formats/json/text.ts';
import { ByteWindow, UnusualFile } from './byte-window.ts';
import type { CheckedRows } from './checked-rows.ts';
import type { FileText } from './file-text.ts';
import type { JsonRecord } from './json-records.ts';
import { JsonSurvey } from './json-rows.ts';
import { columnsMax } from './row.ts';
import { BlockWriter, type RowBlock, rowsOfBlocks } from './row-block.ts';
import type { RowOptions } from './row-flags.ts';

/** A member's name as some row has spelled it, with its quotes. */
interface Spelling {
  readonly bytes: Buffer;
  readonly name: string;
  /** A bit set of the kinds of values (see `kindBits`) that `JsonSurvey` has already seen under this name. */
  kinds: number;
  readonly isKey: boolean;
  readonly isValue: boolean;
}

const valueName = Buffer.from('value');

/** Maps the first byte of a JSON value to the bit for its kind: number, string, boolean, null or nested. */
const kindBits = new Uint8Array(256).fill(1);
for (const [i, firsts] of ['"', 'tf', 'n', '[{'].entries()) {
  for (const byte of Buffer.from(firsts)) kindBits[byte] = 2 << i;
}

/**
 * Checks a file of JSON lines as bytes. Its keys must not be composite. Only a line that is unusual or has something
 * new, such as a column, is decoded and passed to `JsonSurvey`.
 */
export async function checkJsonBytes(text: FileText, options: RowOptions): Promise<CheckedRows> {
  const survey = new JsonSurvey(options);
  const checker = new LineChecker(survey);
  for await (const _ of checker.lines.window.moves(text, false)) {
    checker.checkAll();
    survey.keys.settle();
    options.onProgress?.(survey.keys.size);
  }
  const { bytesMax, isCompact } = checker;
  const blocks = () => jsonBlocks(text, survey, isCompact);
  return { ...survey.findings, bytesMax, blocks, rows: () => rowsOfBlocks(blocks()) };
}

/** Steps through the lines of a `ByteWindow`. As a `Document`, it stands for the current line. */
class Lines implements Document {
  readonly window = new ByteWindow();
  readonly isTyped = false;
  bytes = this.window.bytes;
  start = 0;
  end = 0;
  line = 0;

  next(): boolean {
    const { window } = this;
    if (window.at >= window.end) return false;
    this.bytes = window.bytes;
    this.start = window.at;
    this.end = this.bytes.indexOf(0x0a, this.start);
    this.line += 1;
    window.at = this.end + 1;
    return true;
  }

  /** Whether the line has braces at both ends, and so nothing to trim. */
  get isBare(): boolean {
    return this.bytes[this.start] === 0x7b && this.bytes[this.end - 1] === 0x7d;
  }

  /** Returns the current line as decoded and trimmed text, or undefined if it is blank. */
  record(): JsonRecord | undefined {
    const text = this.bytes.toString('utf8', this.start, this.end).trim();
    return text === '' ? undefined : { line: this.line, text };
  }
}

class LineChecker {
  readonly lines = new Lines();
  bytesMax = 0;
  /** Whether all lines for which `isBare` is true are known to be compact JSON already. */
  isCompact = true;
  readonly #survey: JsonSurvey;
  readonly #members = new MemberPlaces();
  readonly #spellings = new Map<string, Spelling>();
  /** The names in the last row, which the next row probably has too. */
  readonly #expected: Spelling[] = [];

  constructor(survey: JsonSurvey) {
    this.#survey = survey;
  }

  checkAll(): void {
    const { lines } = this;
    const members = this.#members;
    // The position of the next backslash. It is kept so that one search serves many lines.
    let backslashAt = -1;
    while (lines.next()) {
      const { bytes, start, end } = lines;
      if (backslashAt < start) backslashAt = bytes.indexOf(0x5c, start) >>> 0;
      if (end - start > this.bytesMax) this.bytesMax = end - start;
      members.count = 0;
      if (!lines.isBare) this.#judge();
      else if (!isValid(lines, 0, members)) throw new UnusualFile();
      else {
        this.isCompact &&= backslashAt > end && isTight(lines, members);
        this.#checkMembers();
      }
    }
  }

  #checkMembers(): void {
    const { bytes, line } = this.lines;
    const { places, count } = this.#members;
    const { keys } = this.#survey;
    // The first row tells how the key column is spelled.
    const isFirst = this.#survey.keyColumns === undefined;
    if (isFirst) this.#judge();
    let isKnown = true;
    let key = missing;
    let values = 0;
    for (let i = 0; i < count; i += 1) {
      const spelling = this.#spellingAt(i);
      if ((spelling.kinds & kindBits[bytes[places[4 * i + 2]!]!]!) === 0) isKnown = false;
      if (spelling.isValue) values += 1;
      if (!spelling.isKey) continue;
      // Gives up if the key column appears twice, because `JSON.parse` takes the last one and `findMember` the first.
      if (key !== missing) throw new UnusualFile();
      key = 4 * i + 2;
    }
    if (this.#survey.isEntries && values !== 1) throw new UnusualFile();
    if (isFirst) return;
    if (isKnown && this.#survey.keyColumns!.length === 0) keys.add(String(keys.size + 1), line);
    else if (isKnown && key !== missing && isPlainKey(bytes, places[key]!, places[key + 1]!, 0x7f)) {
      const quotes = bytes[places[key]!] === 0x22 ? 1 : 0;
      keys.addAscii(bytes, places[key]! + quotes, places[key + 1]! - quotes, line);
    } else {
      this.#judge();
      // If a name is repeated, only its last value counts.
      const lasts = new Map<string, number>();
      if (!isKnown) for (let i = 0; i < count; i += 1) lasts.set(this.#expected[i]!.name, i);
      for (const i of lasts.values()) this.#expected[i]!.kinds |= kindBits[bytes[places[4 * i + 2]!]!]!;
    }
  }

  #judge(): void {
    const record = this.lines.record();
    if (record === undefined) return;
    const key = this.#survey.add(record);
    // Blocks have no room for an expiry or a content type.
    if (this.#survey.hasFacts) throw new UnusualFile();
    this.bytesMax = Math.max(this.bytesMax, key.includes('\0') ? Number.POSITIVE_INFINITY : 3 * key.length);
  }

  #spellingAt(index: number): Spelling {
    const { bytes } = this.lines;
    const start = this.#members.places[4 * index]!;
    const end = this.#members.places[4 * index + 1]!;
    const expected = this.#expected[index];
    if (expected?.bytes.length === end - start) {
      const wanted = expected.bytes;
      let at = 1;
      while (at < wanted.length && wanted[at] === bytes[start + at]) at += 1;
      if (at === wanted.length) return expected;
    }
    const json = bytes.toString('utf8', start, end);
    let spelling = this.#spellings.get(json);
    if (spelling === undefined) {
      if (this.#spellings.size === columnsMax) throw new UnusualFile();
      const name = JSON.parse(json) as string;
      const isKey = name === this.#survey.keyColumns![0];
      spelling = { bytes: Buffer.from(json), name, kinds: 0, isKey, isValue: name === 'value' };
      this.#spellings.set(json, spelling);
    }
    this.#expected[index] = spelling;
    return spelling;
  }
}

/** Whether a valid object has no white space between its tokens, and no nested value that might have some. */
function isTight({ bytes, start, end }: Document, { places, count }: MemberPlaces): boolean {
  let length = 1;
  for (let at = 0; at < 4 * count; at += 4) {
    if ((bytes[places[at + 2]!]! | 0x20) === 0x7b) return false;
    length += places[at + 1]! - places[at]! + places[at + 3]! - places[at + 2]! + 2;
  }
  return length === end - start;
}

/** Whether a valid JSON value is a short positive integer, or a text without escapes and bytes above `byteMax`. */
function isPlainKey(bytes: Buffer, start: number, end: number, byteMax: number): boolean {
  if (bytes[start] === 0x22) {
    for (let at = start + 1; at < end; at += 1) if (bytes[at] === 0x5c || bytes[at]! > byteMax) return false;
    return end - start > 2;
  }
  for (let at = start; at < end; at += 1) if (bytes[at]! < 0x30 || bytes[at]! > 0x39) return false;
  return end - start <= 15;
}

async function* jsonBlocks(text: FileText, survey: JsonSurvey, isCompact: boolean): AsyncIterable<RowBlock> {
  const lines = new Lines();
  const out = new BlockWriter();
  const [keyName] = survey.keyColumns ?? [];
  // The key column's name in UTF-8. A name with half of a surrogate pair has no such bytes to search for.
  const name = keyName === undefined || /\p{Surrogate}/u.test(keyName) ? undefined : Buffer.from(keyName);
  let count = 0;

  function addBare(): RowBlock | undefined {
    const { bytes, start, end, window } = lines;
    const at = name === undefined ? missing : findMember(bytes, start, end, name);
    const keyEnd = at === missing ? missing : skipValue(bytes, at, end);
    out.beginKey();
    if (at !== missing && isPlainKey(bytes, at, keyEnd, 0xff)) {
      const quotes = bytes[at] === 0x22 ? 1 : 0;
      out.copy(window.view, at + quotes, keyEnd - quotes);
    } else out.write(keyName === undefined ? String(count) : survey.keyOf(lines.record()!, count));
    out.beginValue();
    const valueStart = survey.isEntries ? findMember(bytes, start, end, valueName) : start;
    const valueEnd = survey.isEntries ? skipValue(bytes, valueStart, end) : end;
    if (isCompact) out.copy(window.view, valueStart, valueEnd);
    else copyCompact(bytes, valueStart, valueEnd, out);
    return out.endRow(lines.line);
  }

  function nextBlock(): RowBlock | undefined {
    while (lines.next()) {
      const record = lines.isBare ? undefined : lines.record();
      if (!lines.isBare && record === undefined) continue;
      count += 1;
      const block = record === undefined ? addBare() : out.addRow(survey.rowOf(record, count));
      if (block !== undefined) return block;
    }
    return undefined;
  }

  for await (const _ of lines.window.moves(text, true)) {
    for (let block = nextBlock(); block !== undefined; block = nextBlock()) yield block;
  }
  const last = out.take();
  if (last !== undefined) yield last;
}

/** Copies valid JSON as `compact` would write it, which is never longer. */
function copyCompact(bytes: Buffer, start: number, end: number, out: BlockWriter): void {
  out.reserve(end - start);
  const target = out.bytes;
  let to = out.at;
  for (let at = start; at < end; at += 1) {
    let byte = bytes[at]!;
    if (byte <= 0x20) continue;
    target[to++] = byte;
    if (byte !== 0x22) continue;
    const opening = at;
    const copyStart = to - 1;
    do {
      byte = bytes[++at]!;
      target[to++] = byte;
      if (byte !== 0x5c) continue;
      const escaped = bytes[++at]!;
      target[to++] = escaped;
      // Only the escapes \u and \/ may have a shorter form.
      if (escaped !== 0x75 && escaped !== 0x2f) continue;
      at = skipString(bytes, opening, end) - 1;
      to = copyStart + target.write(compact(bytes.toString('utf8', opening, at + 1)), copyStart);
      break;
    } while (byte !== 0x22 && at < end);
  }
  out.at = to;
}
