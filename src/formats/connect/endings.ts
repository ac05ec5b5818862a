import { type Field, type FieldReader, holds } from '../fields/field.ts';
import { jsonReader, readJson, viewOf } from '../fields/json-fields.ts';
import { afterBytes } from './typed-fields.ts';

/*
 * The *ending* of a change event is all that follows its row: `source`, `op` and some times. It is often longer than the row, and differs from
 * an earlier one only in some digits and letters. Comparing the two takes a fraction of the time that reading JSON does.
 */

const beforeLabel = Buffer.from('{"before":');
const afterLabel = Buffer.from(',"after":');
const endingBytesMax = 2_048;
/** A reader keeps so many endings, by the lowest bits of their lengths. */
const endingsMax = 64;
/** An ending gives way to another only after so many misses, since it takes long to make one. */
const missesMax = 256;

/** These bits say which bytes may take the place of another without changing the structure of the JSON. */
const inText = 1;
const inNumber = 2;
const firstInNumber = 4;
const bitsOfByte = Uint8Array.from({ length: 256 }, (_, byte) => {
  if (byte >= 0x30 && byte <= 0x39) return inText | inNumber | (byte === 0x30 ? 0 : firstInNumber);
  return byte >= 0x20 && byte < 0x80 && byte !== 0x22 && byte !== 0x5c ? inText : 0;
});

/** An ending that is valid JSON, with the places of the wanted fields in it. */
class Ending {
  readonly #bytes: Buffer;
  /** Each double has eight of the bytes. None is zero, which would equal another double. */
  readonly #words: Float64Array;
  /** For each byte, the bit that another must have to take its place. */
  readonly #allowed: Uint8Array;
  readonly #places: readonly { field: Field; holds: number; start: number; end: number }[];

  /** A JSON reader has just given `fields` their values from `bytes[start, end)`. */
  constructor(fields: readonly Field[], bytes: Buffer, start: number, end: number) {
    const text = bytes.toString('latin1', start, end);
    this.#bytes = Buffer.from(text, 'latin1');
    this.#words = Float64Array.from({ length: text.length >> 3 }, (_, i) => bytes.readDoubleLE(start + 8 * i));
    const allowed = new Uint8Array(text.length);
    for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\.)*"(?:\s*:)?|[1-9]\d*/g)) {
      if (token[0] !== '"') allowed.fill(inNumber, index, index + token.length)[index] = firstInNumber;
      else if (token.endsWith('"')) {
        const letters = token.replace(/\\u.{4}|\\./g, (sequence) => '\\'.repeat(sequence.length));
        for (let i = 0; i < letters.length; i += 1) allowed[index + i] = bitsOfByte[letters.charCodeAt(i)]! & inText;
      }
    }
    this.#allowed = allowed;
    this.#places = fields
      .filter((field) => field.holds !== holds.nothing)
      .map((field) => ({ field, holds: field.holds, start: field.json.start - start, end: field.json.end - start }));
  }

  /** Gives the fields their values if `bytes[start, end)` has the structure of this ending. */
  read(bytes: Buffer, start: number, end: number): boolean {
    if (end - start !== this.#bytes.length) return false;
    const view = viewOf(bytes);
    const words = this.#words;
    const own = this.#bytes;
    const allowed = this.#allowed;
    for (let word = 0; word <= words.length; word += 1) {
      if (word < words.length && view.getFloat64(start + 8 * word, true) === words[word]) continue;
      for (let i = 8 * word, last = Math.min(i + 8, own.length); i < last; i += 1) {
        const byte = bytes[start + i]!;
        if ((bitsOfByte[byte]! & allowed[i]!) === 0 && byte !== own[i]) return false;
      }
    }
    for (let i = 0; i < this.#places.length; i += 1) {
      const place = this.#places[i]!;
      if (place.holds === holds.members) place.field.holds = holds.members;
      else place.field.setJson(bytes, start + place.start, start + place.end);
    }
    return true;
  }
}

/** Returns a reader that does what `jsonReader` does, and is faster for change events. */
export function eventJsonReader(root: Field): FieldReader {
  const read = jsonReader(root);
  if (root.children === undefined) return read;
  const [before, after] = [root.child('before'), root.child('after')];
  const withInner = (field: Field): Field[] => [field, ...(field.children ?? []).flatMap(withInner)];
  const others = root.children.filter((field) => field !== before && field !== after).flatMap(withInner);
  const endings = new Array<Ending | undefined>(endingsMax).fill(undefined);
  let misses = 0;
  return (bytes, start, end, contentType) => {
    let at = afterBytes(beforeLabel, bytes, start, end);
    if (at < 0) return read(bytes, start, end, contentType);
    at = afterBytes(afterLabel, bytes, readJson(before, bytes, at, end), end);
    if (at >= 0) at = readJson(after, bytes, at, end);
    const slot = (end - at) % endingsMax;
    if (at >= 0 && endings[slot]?.read(bytes, at, end)) {
      root.holds = holds.members;
      return true;
    }
    root.clear();
    if (!read(bytes, start, end, contentType)) return false;
    const isUsual = at >= 0 && end - at <= endingBytesMax && root.holds === holds.members;
    if (isUsual && (endings[slot] === undefined || ++misses % missesMax === 0))
      endings[slot] = new Ending(others, bytes, at, end);
    return true;
  };
}
