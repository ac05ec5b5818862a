// Cuts the values of found rows straight out of their JSON. It takes only values that their columns hold as they are
// written. All other rules are those of the `RowReader`, which reads a page from its first unusual row on.

import { FieldType, uuidText } from '../../formats/documents/types/field-type.ts';
import { type Document, isValid, MemberPlaces, openBrace } from '../../formats/json/bytes.ts';
import { timeForms } from '../../formats/times/time.ts';
import type { DecodedRow, FeedFacts, RowCutter } from '../../table/api/table-api.ts';
import type { ColumnType } from '../copy/shape.ts';
import { cellFormOf } from './values.ts';

export interface Row {
  readonly id: number;
  /** The normal forms of the values, by the places of their columns. Only the requested columns have one. */
  readonly values: (string | null)[];
}

export interface UsualColumn {
  readonly name: string;
  readonly type: ColumnType;
  /** The column's field, if its name is plain, and the column has neither widened nor met an unfit value. */
  readonly usualField: string | undefined;
}

/** Returns the normal form of the value `json`, which begins at `start`, or undefined if the value is unusual. */
type ValueReader = (json: string, document: Document, start: number) => string | undefined;
type OwnReader = (decoded: DecodedRow) => string | undefined;

interface Member {
  /** The bytes of the field's name in JSON, as Latin-1. */
  readonly name: string;
  readonly place: number;
}

const yearTenThousandMs = Date.UTC(10_000, 0);
const readEpochMs = cellFormOf('epochMs').read;
const plainText = /^"[ -[\]-\uffff]*$/;
const ownReaders = new Map<string, OwnReader>([
  ['_key', ({ key }) => key],
  ['_version', ({ row }) => `${row.partition}-${row.offset}`],
  [
    '_timestamp',
    ({ row: { timestampMs } }) =>
      timestampMs >= 0 && timestampMs < yearTenThousandMs ? readEpochMs(String(timestampMs)) : undefined,
  ],
]);
const memberPlaces = new MemberPlaces();

export class UsualRows {
  readonly #valueReaders: (ValueReader | undefined)[];
  readonly #ownReaders: (OwnReader | undefined)[];
  readonly #members = new Map<string, Member>();
  /** Lists the members of the last row, because most rows have the same fields in the same order. */
  readonly #expected: (Member | undefined)[] = [];
  /** Holds for each column where `memberPlaces` has its member of the current row, or -1. */
  readonly #found: number[];
  readonly #unfitPlace: number;

  constructor(columns: readonly UsualColumn[], { types }: FeedFacts) {
    this.#found = columns.map(() => -1);
    this.#unfitPlace = columns.findIndex(({ name }) => name === '_unfit');
    this.#ownReaders = columns.map(({ name }) => ownReaders.get(name));
    this.#valueReaders = columns.map(({ type, usualField: field }, place) => {
      if (field === undefined) return undefined;
      const name = Buffer.from(JSON.stringify(field)).toString('latin1');
      this.#members.set(name, { name, place });
      return valueReaderOf(type, Object.hasOwn(types, field) ? new FieldType(types[field]!) : undefined);
    });
  }

  cutterOf(places: readonly number[]): RowCutter<Row> {
    // `_unfit` is NULL if all other values of the row are usual, which only a statement with all columns finds out.
    const hasAll = new Set(places).size === this.#found.length;
    const areUsual = places.every(
      (place) => this.#valueReaders[place] ?? this.#ownReaders[place] ?? (hasAll && place === this.#unfitPlace),
    );
    return (id, decoded) => (areUsual ? this.#cut(id, decoded, places) : undefined);
  }

  /** Returns the row with the columns at `places`, or undefined if the row or one of those values is unusual. */
  #cut(id: number, decoded: DecodedRow, places: readonly number[]): Row | undefined {
    const { form, document } = decoded;
    if (document === undefined || (form !== 'typed' && form !== 'stored')) return undefined;
    const { bytes, start: first } = document;
    const text = bytes.toString('latin1', first, document.end);
    if (!this.#findMembers(document, text)) return undefined;
    const isAscii = Buffer.byteLength(text) === text.length;
    const values: Row['values'] = [];
    for (const place of places) {
      const at = this.#found[place]!;
      const readOwn = this.#ownReaders[place];
      let value = readOwn ? readOwn(decoded) : null;
      if (at >= 0) {
        const start = memberPlaces.places[at + 2]!;
        const end = memberPlaces.places[at + 3]!;
        const json = isAscii ? text.slice(start - first, end - first) : bytes.toString('utf8', start, end);
        if (json !== 'null') value = this.#valueReaders[place]!(json, document, start);
      }
      if (value === undefined) return undefined;
      values[place] = value;
    }
    return { id, values };
  }

  /** Fills `#found`. Returns false if the row is no valid object, or if it repeats or escapes a name. */
  #findMembers(document: Document, text: string): boolean {
    const found = this.#found;
    for (let place = 0; place < found.length; place += 1) found[place] = -1;
    memberPlaces.count = 0;
    if (document.bytes[document.start] !== openBrace) return false;
    if (document.isTyped) memberPlaces.addAll(document.bytes, document.start, document.end);
    else if (!isValid(document, 0, memberPlaces)) return false;
    const { places, count } = memberPlaces;
    for (let i = 0; i < count; i += 1) {
      const nameStart = places[4 * i]! - document.start;
      let member = this.#expected[i];
      if (member === undefined || !text.startsWith(member.name, nameStart)) {
        const name = text.slice(nameStart, places[4 * i + 1]! - document.start);
        if (name.includes('\\')) return false;
        member = this.#members.get(name);
        this.#expected[i] = member;
      }
      if (member === undefined) continue;
      if (found[member.place]! >= 0) return false;
      found[member.place] = 4 * i;
    }
    return true;
  }
}

function valueReaderOf(type: ColumnType, setting: FieldType | undefined): ValueReader | undefined {
  if (type === 'text') return (json) => (plainText.test(json) ? json.slice(1, -1) : undefined);
  if (type === 'boolean') return (json) => (json === 'true' || json === 'false' ? json : undefined);
  if (type === 'integer' || type === 'bigint') return numberReader(type === 'integer' ? 9 : 18, 0);
  if (type === 'double precision') return (json) => (/^-?[\d.]+$/.test(json) ? json : undefined);
  if (type === 'uuid') return readUuid;
  if (type === 'date') return timeReader('date', setting);
  if (type === 'timestamp' || type === 'timestamptz') {
    return timeReader(type === 'timestamp' ? 'local' : 'zoned', setting);
  }
  const [, digits = 0, scale = 0] = /^numeric\((\d+),(\d+)\)$/.exec(type)?.map(Number) ?? [];
  return digits > 0 ? numberReader(digits - scale, scale) : undefined;
}

function readUuid(json: string): string | undefined {
  const text = json.slice(1, -1);
  return uuidText.test(text) ? text.toLowerCase() : undefined;
}

function numberReader(wholeDigits: number, scale: number): ValueReader {
  const fraction = scale === 0 ? '' : `(?:\\.\\d{1,${scale}})?`;
  const whole = wholeDigits === 0 ? '0' : `\\d{1,${wholeDigits}}`;
  const fitting = new RegExp(`^-?${whole}${fraction}$`);
  return (json) => (fitting.test(json) ? json : undefined);
}

/** A decoded time is a string with a byte for its form, and then the date, or the time in UTC with nanoseconds. */
function timeReader(form: 'date' | 'local' | 'zoned', setting: FieldType | undefined): ValueReader {
  const fitting = new RegExp(`^"${String.fromCharCode(timeForms.indexOf(form) + 1)}[1-9]\\d{3}-`);
  return (json, document, start) => {
    const converted = setting?.convert(document, start);
    const decoded = converted?.bytes.toString('latin1', 0, converted.end) ?? json;
    if (!fitting.test(decoded)) return undefined;
    if (form === 'date') return `${decoded.slice(2, -1)}T00:00:00.000000`;
    return decoded.slice(2, 2 + '2026-01-31T10:00:00.000000'.length);
  };
}
