import { type Bytes, type Format, plain, type ShownPart, type TableFormat } from '../format.ts';
import { type Document, documentOf, isValid, quote, skipSpace, skipString, skipValue } from '../json/bytes.ts';
import { folded, hasPart, soughtLengthMax } from './fold.ts';
import type { Projection } from './projection.ts';
import { RowKey } from './row-key.ts';
import type { Sought } from './sought.ts';
import { stringAt } from './string-at.ts';

/** The formats that decode a row's key and value for a response. */
export interface RowFormat extends Pick<TableFormat, 'names' | 'key' | 'value'> {
  /**
   * The named view through which the row is read, if any. `$search` looks only at the fields in `shown`. If
   * `cutsDocument` is set, the filter's other conditions also see only those fields.
   */
  readonly view?: { readonly shown: Projection; readonly cutsDocument: boolean } | undefined;
}

/** Where the key and the value of a row are in one buffer. */
export interface RowBytes {
  readonly chunk: { readonly bytes: Buffer };
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueStart: number;
  readonly valueEnd: number;
}

/** A large row is searched in pieces of this many characters, with a pause after each. */
const pieceLength = 32 * 1024;
/**
 * A combining accent that is appended to each piece of a long row's text except the last. A piece may end inside a
 * character, such as a Korean syllable, so a match at its very end could be false. No match may end before an accent,
 * so that match is left for the next, overlapping piece to confirm. Search texts have their accents removed, so they
 * never match this one.
 */
const unfinished = '\u0300';
const noFields = documentOf('{}');

/**
 * A row as responses show it, for conditions such as `$search` that match what users see. It decodes only the parts
 * that a condition needs.
 */
export class ShownRow {
  /**
   * Whether a search had to skip a part of the row that could not be decoded, for example because its schema has not
   * been fetched yet.
   */
  hasUnread = false;
  readonly #format: RowFormat;
  readonly #at: RowBytes;
  readonly #contentType: string | undefined;
  #parts: readonly ShownPart[] | undefined;
  #documents: (Document | undefined)[] | undefined;
  #document: Document | undefined;
  /** A query asks for its text before it applies its filter, which asks again. */
  #lastFound: Sought | undefined;

  /** Makes a row from a copy of the bytes, so that it stays valid. `key` has one character for each byte. */
  static of(format: RowFormat, key: string, { latin1, contentType }: Bytes): ShownRow {
    const bytes = Buffer.from(key + latin1, 'latin1');
    const at = { chunk: { bytes }, keyStart: 0, keyEnd: key.length, valueStart: key.length, valueEnd: bytes.length };
    return new ShownRow(format, at, contentType);
  }

  /** Wraps a row's bytes without copying them. The row becomes invalid when those bytes change. */
  constructor(format: RowFormat, { chunk, keyStart, keyEnd, valueStart, valueEnd }: RowBytes, contentType?: string) {
    this.#format = format;
    // The positions are copied, because the caller may pass a cursor of the store, which moves on.
    this.#at = { chunk, keyStart, keyEnd, valueStart, valueEnd };
    this.#contentType = contentType;
  }

  /** The row's value as responses show it. It is an empty object if the value cannot be decoded. */
  get document(): Document {
    if (this.#document === undefined) {
      const { view, value } = this.#format;
      const { chunk, keyStart, keyEnd } = this.#at;
      this.#document = this.#value(view?.cutsDocument ? view.shown : undefined).read() ?? documentOf('{}');
      this.#document.key = RowKey.for(value, 'shown')?.moveTo(chunk.bytes, keyStart, keyEnd);
    }
    return this.#document;
  }

  /**
   * Returns this row with all of its fields, including those that a named view hides. The view's own filter needs them.
   */
  get whole(): ShownRow {
    return new ShownRow({ ...this.#format, view: undefined }, this.#at, this.#contentType);
  }

  /** How many bytes a search reads. */
  get bytes(): number {
    const parts = this.#allParts();
    let bytes = 0;
    for (let i = 0; i < parts.length; i += 1) {
      bytes += parts[i]!.isVerbatim ? parts[i]!.end - parts[i]!.start : (this.#read(i)?.end ?? 0);
    }
    return bytes;
  }

  has(sought: Sought): boolean {
    if (sought === this.#lastFound) return true;
    const parts = this.#allParts();
    for (let i = 0; i < parts.length; i += 1) {
      const { bytes, start, end, isVerbatim } = parts[i]!;
      const document = isVerbatim && !sought.mayBeIn(bytes, start, end) ? undefined : this.#read(i);
      if (document === undefined || !hasValueWith(document, sought)) continue;
      this.#lastFound = sought;
      return true;
    }
    return false;
  }

  /**
   * Returns whether the row contains the text, as `has` does, but lets other work run meanwhile. After each piece, it
   * awaits `pause` with the cost in bytes.
   */
  async hasInSteps(sought: Sought, pause: (bytes: number) => Promise<void>): Promise<boolean> {
    for (const i of this.#allParts().keys()) {
      for (const piece of foldedPieces(this.#read(i) ?? noFields, sought)) {
        if (hasPart(piece, sought.text)) return true;
        // `pause` adds up the bytes scanned, and yields to the event loop when they exceed a budget. Report four bytes
        // for each character, because normalizing case and accents is slower than plain scanning.
        await pause(4 * piece.length);
      }
    }
    return false;
  }

  #allParts(): readonly ShownPart[] {
    const { value, view } = this.#format;
    const { chunk, keyStart, keyEnd, valueStart, valueEnd } = this.#at;
    if (value.searchedParts === undefined) {
      this.#parts ??= [shownKey(this.#format, chunk.bytes, keyStart, keyEnd), this.#value(view?.shown)];
    } else if (view === undefined) {
      this.#parts ??= value.searchedParts(chunk.bytes, valueStart, valueEnd, this.#contentType);
    } else {
      this.#parts ??= [this.#value(view.shown)];
    }
    return this.#parts;
  }

  #value(fields: Projection | undefined): ShownPart {
    const { value } = this.#format;
    const { chunk, valueStart: start, valueEnd: end } = this.#at;
    const { bytes } = chunk;
    const whole = shownValue(value, bytes, start, end, this.#contentType);
    if (fields === undefined) return whole;
    const isTyped = value.documents?.isAsStored(start < end ? bytes[start]! : -1, this.#contentType) === false;
    const read = (): Document | undefined => {
      const document = whole.read();
      if (document === undefined || !(isTyped || isValid(document))) return undefined;
      return documentOf(
        fields.of(document.bytes.toString('utf8', document.start, document.end), isTyped),
        document.isTyped,
      );
    };
    // `isVerbatim` allows a search to scan the stored bytes directly. That is unsafe for a value that was decoded with
    // a schema (`isTyped`): `read` may then unpack JSON that is nested in a string, and the stored bytes have that JSON
    // with extra escapes.
    return { bytes, start, end, isVerbatim: whole.isVerbatim && !isTyped, read };
  }

  #read(part: number): Document | undefined {
    this.#documents ??= [];
    if (!(part in this.#documents)) this.#documents[part] = this.#allParts()[part]!.read();
    this.hasUnread ||= this.#documents[part] === undefined;
    return this.#documents[part];
  }
}

/** Whether reads show keys as they are stored, so that a search can look at their bytes. */
export function hasVerbatimKeys({ names, key }: RowFormat): boolean {
  return key === plain.key || names.key === 'string' || names.key === 'json';
}

function shownKey(format: RowFormat, bytes: Buffer, start: number, end: number): ShownPart {
  const read = (): Document => {
    const { key } = JSON.parse(`{${format.key.members(bytes.toString('latin1', start, end))}}`) as { key: string };
    // Responses show a structured key as a string that holds JSON. Search the values in that JSON, and not the string.
    const mayBeJson = format.key !== plain.key && format.names.key !== 'string' && /^\s*["[{]/.test(key);
    return documentOf(mayBeJson && isValid(documentOf(key)) ? key : JSON.stringify(key));
  };
  return { bytes, start, end, isVerbatim: hasVerbatimKeys(format), read };
}

function shownValue(format: Format, bytes: Buffer, start: number, end: number, type: string | undefined): ShownPart {
  const { documents } = format;
  const isVerbatim = showsStored(format, start < end ? bytes[start]! : -1, type);
  const read = (): Document | undefined => {
    if (isVerbatim) return { bytes, start: skipSpace(bytes, start, end), end, isTyped: false };
    const json = documents!.shown(bytes.toString('latin1', start, end), type);
    return json === undefined ? undefined : documentOf(json, true);
  };
  return { bytes, start, end, isVerbatim, read };
}

/**
 * Whether responses show a value's stored bytes unchanged, so that a search can scan them directly. `firstByte` is the
 * value's first byte.
 */
export function showsStored({ documents }: Format, firstByte: number, contentType: string | undefined): boolean {
  return documents === undefined || (documents.showsStored ?? documents.isAsStored)(firstByte, contentType);
}

function hasValueWith(document: Document, sought: Sought): boolean {
  const { bytes, end } = document;
  for (let at = nextValue(document, document.start); at < end; ) {
    const after = skipValue(bytes, at, end);
    if (sought.mayBeIn(bytes, at, after) && hasPart(folded(searchedAt(document, at, after, sought)), sought.text)) {
      return true;
    }
    at = nextValue(document, after);
  }
  return false;
}

/**
 * Yields a document's values as text for a search, with case and accents normalized and a NUL after each value. Long
 * text comes in pieces, which overlap so that no match is lost between two of them.
 */
function* foldedPieces(document: Document, sought: Sought): Generator<string, void> {
  let texts = '';
  let overlap = '';
  for (let at = nextValue(document, document.start); at < document.end; ) {
    const after = skipValue(document.bytes, at, document.end);
    texts += `${searchedAt(document, at, after, sought)}\0`;
    at = nextValue(document, after);
    while (texts.length > pieceLength) {
      // Each piece of the text has its case and accents normalized separately, by `folded`. So do not cut inside a
      // surrogate pair, or between a letter and its combining mark as in й: the two halves would be normalized
      // differently than the whole.
      const cut = pieceLength + Number(/[\udc00-\udfff]|\u0306|\u0308/.test(texts[pieceLength]!));
      const piece = overlap + folded(texts.slice(0, cut));
      yield piece + unfinished;
      texts = texts.slice(cut);
      overlap = piece.slice(-soughtLengthMax);
    }
  }
  yield overlap + folded(texts);
}

/**
 * Returns where the next text, number or boolean begins, at any depth, or the end of the document. It passes over names
 * and `null`.
 */
function nextValue({ bytes, end }: Document, from: number): number {
  for (let at = from; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte === quote) {
      const after = skipSpace(bytes, skipString(bytes, at, end), end);
      if (after === end || bytes[after] !== 0x3a) return at;
      at = after;
    } else if (byte === 0x2d || (byte >= 0x30 && byte <= 0x39) || byte === 0x74 || byte === 0x66) return at;
  }
  return end;
}

/** Returns a value's text as responses show it. The base64 of a sought id counts as that id's text. */
function searchedAt(document: Document, at: number, after: number, { id, text }: Sought): string {
  const shown = document.bytes[at] === quote ? stringAt(document, at) : document.bytes.toString('latin1', at, after);
  return shown === id?.base64 ? text : shown;
}
