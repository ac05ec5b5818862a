import type { Path, Reached } from '../documents/path.ts';
import { numberJson } from '../fields/binary.ts';
import { type Field, type FieldReader, fieldTree, holds } from '../fields/field.ts';
import { jsonReader, releaseView } from '../fields/json-fields.ts';
import { scratch } from '../fields/scratch.ts';
import type { LabelReader, TableFormat } from '../format.ts';
import { type Document, documentOf, missing, passingDocumentOf, skipValue } from '../json/bytes.ts';
import { partsAt } from './record-row.ts';

/** Decodes a key in the plain way. It returns undefined for a key that is no JSON. */
type KeyDecoder = (bytes: Buffer, start: number, end: number) => Document | 'lacking' | undefined;

const noHeaders = Buffer.from('{}');
const noKey = Buffer.from('null');
const nothing: Reached = { document: documentOf(''), at: missing, depth: 0 };
/** A label, such as `$record.key`, is named by this many parts of a path. */
const labelDepth = 2;

/** Follows one path into the *labels* of stored records, which are their keys and headers. */
export class RecordLabels implements LabelReader {
  readonly #path: Path;
  readonly #keys: TableFormat;
  readonly #decodeKey: KeyDecoder;
  readonly #isOfKey: boolean;
  /** Each field of this tree has at most one child, which is the path's next part. */
  readonly #key: Field;
  readonly #readStored: FieldReader | undefined;
  readonly #readDecoded: FieldReader | undefined;
  readonly #document = documentOf(noKey, true);
  /** The result for a value at the path's end. It is undefined if the setting `types` has to convert that value. */
  readonly #atEnd: Reached | undefined;

  constructor(path: Path, types: Document['types'], keys: TableFormat, decodeKey: KeyDecoder) {
    this.#path = path;
    this.#keys = keys;
    this.#decodeKey = decodeKey;
    this.#isOfKey = path.parts[1] === 'key';
    this.#key = fieldTree(this.#isOfKey ? [path.parts.slice(labelDepth)] : []);
    this.#readStored = keys.names.value === 'json' ? jsonReader(this.#key) : undefined;
    this.#readDecoded = keys.value.documents?.fieldReader?.(this.#key);
    this.#document.types = types;
    this.#atEnd = path.typeIn(types) ? undefined : { document: this.#document, at: 0, depth: path.parts.length };
  }

  reach(bytes: Buffer, start: number): Reached | undefined {
    const { hasKey, keyStart, headersStart, valueStart } = partsAt(bytes, start);
    // While a key's schema is missing, the plain decoder does not give the headers either.
    const needsKey = this.#isOfKey || this.#keys.value.lacksSchema !== undefined;
    if (hasKey && needsKey && !this.#readKey(bytes, keyStart, headersStart)) return undefined;
    if (!this.#isOfKey) return this.#inHeaders(bytes, headersStart, valueStart);
    return hasKey ? this.#inField(this.#key, labelDepth) : this.#inJson(noKey, 0, noKey.length);
  }

  release(): void {
    this.#key.release();
    this.#document.bytes = noKey;
    releaseView();
  }

  #readKey(bytes: Buffer, start: number, end: number): boolean {
    const { names, value } = this.#keys;
    const key = this.#key;
    const isAsStored = value.documents?.isAsStored(start < end ? bytes[start]! : -1, undefined) ?? true;
    const read = isAsStored ? this.#readStored : this.#readDecoded;
    scratch.end = 0;
    key.clear();
    if (read?.(bytes, start, end, undefined)) return !scratch.hasOverflowed;
    key.clear();
    const decoded = isAsStored && read === undefined ? undefined : this.#decodeKey(bytes, start, end);
    if (typeof decoded === 'object') key.setJson(decoded.bytes, decoded.start, decoded.end);
    if (decoded !== undefined) return decoded !== 'lacking';
    return names.value !== 'bytes' && key.setText(bytes, start, end) && !scratch.hasOverflowed;
  }

  #inField(field: Field, depth: number): Reached {
    if (field.holds !== holds.json && field.holds !== holds.number) {
      return field.children === undefined ? nothing : this.#inField(field.children[0]!, depth + 1);
    }
    const { bytes, start, end } = field.holds === holds.json ? field.json : passingDocumentOf(numberJson(field.number));
    return this.#inJson(bytes, start, end, depth);
  }

  /** The bytes are empty, or as `headerMembers` writes them. */
  #inHeaders(bytes: Buffer, start: number, end: number): Reached {
    const { parts } = this.#path;
    if (parts[1] === 'headers') {
      if (start === end) return this.#inJson(noHeaders, 0, noHeaders.length);
      return this.#inJson(bytes, start, parts.length > labelDepth ? end : skipValue(bytes, start, end));
    }
    const after = start === end ? end : skipValue(bytes, start, end);
    return after === end ? nothing : this.#inJson(bytes, after + ',"headerValues":'.length, end);
  }

  #inJson(bytes: Buffer, start: number, end: number, depth = labelDepth): Reached {
    const document = this.#document;
    document.bytes = bytes;
    document.start = start;
    document.end = end;
    if (this.#atEnd?.depth !== depth) return this.#path.reachFrom(document, start, depth);
    this.#atEnd.at = start;
    return this.#atEnd;
  }
}
