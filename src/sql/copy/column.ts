import type { DeclaredFields, DeclaredType } from '../../formats/declared.ts';
import type { FieldType } from '../../formats/documents/types/field-type.ts';
import { type Document, openBrace, quote, skipString } from '../../formats/json/bytes.ts';
import { replaceTokens } from '../../formats/json/text.ts';
import { openedColumn } from '../../formats/kept/json-columns.ts';
import { fitsFloat, plainNumber } from '../../formats/numbers.ts';
import { readableText, timeForms } from '../../formats/times/time.ts';
import { addToCount } from '../../runtime/maps.ts';
import { Cells } from './cells.ts';
import { Numbers } from './numbers.ts';
import type { ColumnType, WidenedColumn } from './shape.ts';

/** The kinds of values. Each kind is one bit, so a number can hold a set of kinds. */
const kinds = {
  boolean: 1 << 0,
  number: 1 << 1,
  /** The bit for a number that its schema declares as floating-point, and for NaN and the infinities. */
  float: 1 << 2,
  hugeNumber: 1 << 3,
  text: 1 << 4,
  /** The bit for a string that SQL's type `text` cannot hold, because it has a NUL or half of a surrogate pair. */
  oddText: 1 << 5,
  uuid: 1 << 6,
  bytes: 1 << 7,
  nested: 1 << 8,
  date: 1 << 9,
  local: 1 << 10,
  zoned: 1 << 11,
  clock: 1 << 12,
  /** The bit for a time value that is more precise than a microsecond. */
  fineTime: 1 << 13,
  /**
   * The bit for a time value that SQL's time types cannot hold: its year or hour is out of range, or it is a time of
   * day with a zone.
   */
  oddTime: 1 << 14,
} as const;

const numberKinds = kinds.number | kinds.float;
const textKinds = kinds.text | kinds.uuid | kinds.bytes;
const dayKinds = kinds.date | kinds.local | kinds.zoned;
const timeKinds = dayKinds | kinds.clock | kinds.fineTime | kinds.oddTime;
const families = { number: numberKinds, time: dayKinds, string: textKinds, boolean: kinds.boolean } as const;

/** Maps each type of a schema, except decimals, to its kind of value. */
const declaredKinds: Readonly<Record<Extract<DeclaredType, string>, number>> = {
  ...kinds,
  int: kinds.number,
  long: kinds.number,
  double: kinds.float,
  jsonText: kinds.nested,
  zonedClock: kinds.oddTime,
};

/**
 * A kind of value (number, text and so on) is *rare* in a column if at most this many rows have it. The column tracks
 * those rows, so that its type can narrow again once they are all gone.
 */
const rareRowsMax = 100;
const uuidText = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const base64Text = /^[A-Za-z\d+/]*={0,2}$/;
const notFinite = /^(?:"(NaN|-?Infinity)"|(-?)1e99999)$/;

/**
 * Receives the events of a `Column`. The listener remembers the rows whose kind of value (number, text and so on) is
 * rare in the column, so that the column's SQL type can narrow again when they are gone.
 */
export interface ColumnListener {
  /**
   * Reports that the current row has a kind of value that few rows have in this column. The listener must call
   * `column.forget(kind)` when the row is gone.
   */
  foundRare(column: Column, kind: number): void;
  /**
   * Reports that the column's type has changed so that the values converted so far are invalid. All rows must then be
   * copied again.
   */
  lostCells(): void;
}

/**
 * Infers the SQL type of one field from its values, and buffers those values as texts (cells) for DuckDB.
 * If a value does not fit the type, the type widens: no value is rounded or dropped.
 */
export class Column {
  readonly field: string;
  /** The column's name in DuckDB. */
  readonly storedName: string;
  readonly cells = new Cells();
  type: ColumnType = 'text';
  /** Counts the rows that have had the field. */
  rowCount = 0;
  /**
   * The serial number of the last parsed row that had this field. It serves to detect a field that occurs twice in one
   * row.
   */
  lastRow = -1;
  /**
   * These two predict the fields of the next row, to speed up parsing. `next` is the column whose field followed this
   * one last time. `writtenName` is this field's name as the JSON spells it.
   */
  next: Column | undefined;
  writtenName: Buffer | undefined;
  readonly #setting: FieldType | undefined;
  readonly #listener: ColumnListener;
  readonly #numbers = new Numbers();
  #schema: DeclaredFields | undefined;
  #declared: DeclaredType | undefined;
  #kinds = 0;
  /**
   * A bit set of the kinds of value that more than `rareRowsMax` rows have in this column. Rows with any other kind are
   * counted in `#rareCounts`.
   */
  #commonKinds = 0;
  readonly #rareCounts = new Map<number, number>();
  /**
   * The text to send to DuckDB for the value being processed, such as a string with its escapes resolved. It is
   * undefined if the value's bytes can be copied straight from the JSON. The method `#kindOf` sets it as a side effect.
   */
  #text: string | undefined;

  constructor(field: string, storedName: string, setting: FieldType | undefined, listener: ColumnListener) {
    this.field = field;
    this.storedName = storedName;
    this.#setting = setting;
    this.#listener = listener;
    this.#retype();
  }

  /**
   * Returns why the column has fallen back to the SQL type `text` or `json`. Returns undefined if the type needs no
   * explanation, such as `json` for objects or for values of several kinds.
   */
  get whyWidened(): string | undefined {
    const has = (some: number): boolean => (this.#kinds & some) !== 0;
    if (this.type !== 'text' && this.type !== 'json') return undefined;
    if (has(kinds.oddText)) return 'a text has the character NUL or half of a surrogate pair';
    if (has(kinds.nested)) return undefined;
    if (has(kinds.fineTime)) return 'a time has parts of a microsecond';
    if (has(kinds.oddTime)) return "a time does not fit SQL's types";
    if (this.#hasTimes(this.#kinds)) return has(-1) ? 'not all of its values are times of one kind' : undefined;
    if (has(-1) && !has(~(numberKinds | kinds.hugeNumber))) return 'no type of number holds all of its values exactly';
    if (this.#setting !== undefined) return 'not all of its values are numbers';
    const isMisfit = has(kinds.text) && (this.#declared === 'uuid' || this.#declared === 'bytes');
    return isMisfit ? `not all of its values fit the type ${this.#declared}` : undefined;
  }

  /**
   * Explains why the column has fallen back to the SQL type `text` or `json`, for the hint of an error.
   * - `usual` names what the column normally holds, such as `number`.
   * - `oddKinds` is a bit mask that matches every other kind of value, whether the column has it or not.
   *
   * Returns undefined unless the column is `json`, or is `text` although times or numbers are expected.
   */
  get widening(): (Pick<WidenedColumn, 'why' | 'usual'> & { readonly oddKinds: number }) | undefined {
    const why = this.whyWidened ?? (this.type === 'json' ? 'its values are of several kinds' : undefined);
    if (why === undefined || this.#kinds === kinds.nested) return undefined;
    const countOf = (family: keyof typeof families): number =>
      [...this.#rareCounts].reduce((sum, [kind, count]) => sum + (kind & families[family] ? count : 0), 0);
    const names = Object.keys(families) as (keyof typeof families)[];
    const expected = this.#hasTimes(this.#kinds) ? 'time' : this.#setting && 'number';
    const family = expected ?? names.reduce((most, name) => (countOf(name) > countOf(most) ? name : most));
    if (this.type === 'text' && expected === undefined) return undefined;
    return { why, usual: expected === 'number' ? 'numeral' : family, oddKinds: ~families[family] };
  }

  /** Records the type that a schema declares for this field. The type applies only to rows with that schema. */
  declare(schema: DeclaredFields, type: DeclaredType | undefined): void {
    this.#schema = schema;
    if (type === this.#declared) return;
    this.#declared = type;
    if (type === 'long' || type === 'number' || typeof type === 'object') this.#numbers.declare(type);
    this.#retype();
  }

  /**
   * Updates the column's type to fit the value in `document.bytes[start, end)`. If `row` is not negative, it also
   * buffers the value under that row number.
   */
  take(document: Document, start: number, end: number, schema: DeclaredFields | undefined, row: number): void {
    if (document.bytes[start] === 0x6e) return;
    const converted = this.#setting?.convert(document, start);
    const value = converted ?? document;
    const from = converted ? 0 : start;
    const to = converted?.end ?? end;
    const declared = schema === this.#schema && !converted ? this.#declared : undefined;
    const kind = this.#kindOf(value, from, to, declared);
    if ((this.#commonKinds & kind) === 0 || this.#numbers.hasGrown) this.#note(kind);
    if (row < 0) return;
    const { type, cells } = this;
    const { bytes } = value;
    if (type === 'json') this.#putJson(document, start, end, declared, row);
    else if (type === 'text' && (kind & textKinds) === 0) {
      // The column is text, but this value is not. If the setting `types` declares the field a time, store the readable
      // time, not the count since 1970.
      const json = this.#setting?.name === 'time' ? jsonOf(document, start, end) : jsonOf(value, from, to);
      cells.putText(row, json.startsWith('"') ? (JSON.parse(json) as string) : json);
    } else if (this.#text !== undefined) cells.putText(row, this.#text);
    else if (bytes[from] !== quote) cells.put(row, bytes, from, to);
    else if ((kind & timeKinds) === 0) cells.put(row, bytes, from + 1, to - 1);
    else cells.put(row, bytes, from + 2, to - (kind === kinds.date ? 1 : kind === kinds.zoned ? 5 : 4));
  }

  forget(kind: number): void {
    addToCount(this.#rareCounts, kind, -1);
  }

  /**
   * Resets the counts of how many rows have each kind of value. Call it before all rows are read again. The column
   * keeps its type.
   */
  forgetRows(): void {
    this.#commonKinds = 0;
    this.#rareCounts.clear();
  }

  /**
   * Narrows the type of a `text` or `json` column if the rows that widened it are gone. Call it only after the column
   * has seen all rows.
   */
  narrow(): void {
    let present = this.#commonKinds;
    for (const kind of this.#rareCounts.keys()) present |= kind;
    if (present === 0 || present === this.#kinds || (this.type !== 'text' && this.type !== 'json')) return;
    this.#kinds = present;
    this.#retype();
  }

  #note(kind: number): void {
    if ((this.#commonKinds & kind) === 0) {
      addToCount(this.#rareCounts, kind, 1);
      if (this.#rareCounts.get(kind)! > rareRowsMax) this.#commonKinds |= kind;
      else this.#listener.foundRare(this, kind);
    }
    const before = this.#kinds;
    this.#kinds |= kind;
    if (this.#kinds !== before || this.#numbers.hasGrown) this.#retype(before);
  }

  #retype(earlierKinds = this.#kinds): void {
    const before = this.type;
    this.#numbers.hasGrown = false;
    this.type = this.#typeOf(this.#kinds || this.#expectedKind());
    const isCast = isExact(before) && (isExact(this.type) || this.type === 'double precision');
    if (this.type !== before && earlierKinds !== 0 && !isCast) this.#listener.lostCells();
  }

  /**
   * Returns which kind of value (number, text and so on) the column is expected to hold, as a bit of `kinds`. The
   * answer comes from the schema and the setting `types`, and defaults to text. It decides the SQL type while the
   * column is null in all rows.
   */
  #expectedKind(): number {
    const declared = this.#declared ?? 'text';
    const kind = typeof declared === 'object' ? kinds.number : declaredKinds[declared];
    if (this.#setting === undefined || (kind & (timeKinds | kinds.nested)) !== 0) return kind;
    return this.#setting.isTime ? kinds.zoned : kinds.number;
  }

  #hasTimes(all: number): boolean {
    return (all & timeKinds) !== 0 || this.#setting?.isTime === true;
  }

  #typeOf(all: number): ColumnType {
    const only = (some: number): boolean => (all & ~some) === 0;
    if ((all & (kinds.nested | kinds.oddText)) !== 0) return 'json';
    if (only(dayKinds)) return all & kinds.zoned ? 'timestamptz' : all & kinds.local ? 'timestamp' : 'date';
    if (this.#hasTimes(all)) return all === kinds.clock ? 'time' : 'text';
    if (only(textKinds)) return all === kinds.uuid ? 'uuid' : all === kinds.bytes ? 'bytea' : 'text';
    if (all === kinds.number) return this.#numbers.type;
    if (only(numberKinds) && this.#numbers.areDoubles) return 'double precision';
    return all === kinds.boolean ? 'boolean' : 'json';
  }

  #kindOf({ bytes, isTyped }: Document, start: number, end: number, declared: DeclaredType | undefined): number {
    const first = bytes[start]!;
    this.#text = undefined;
    if ((first | 0x20) === openBrace || declared === 'jsonText') return kinds.nested;
    if (first > 0x39) return kinds.boolean;
    if (isTyped && (first === quote ? declared === 'double' : bytes[end - 6] === 0x65)) {
      const [found, word, sign] = notFinite.exec(bytes.toString('latin1', start, end)) ?? [];
      if (found !== undefined && (declared === 'double' || this.#schema === undefined)) {
        this.#text = word ?? `${sign}Infinity`;
        return kinds.float;
      }
    }
    if (first !== quote && declared === 'double') {
      return fitsFloat(bytes.toString('latin1', start, end), 64) ? kinds.float : kinds.hugeNumber;
    }
    if (first !== quote) {
      const form = this.#numbers.see(bytes, start, end);
      if (form === 'exponent') this.#text = plainNumber(bytes.toString('latin1', start, end));
      return form === 'huge' ? kinds.hugeNumber : kinds.number;
    }
    if (bytes[start + 1]! <= timeForms.length) return this.#timeKindOf(bytes, start, end);
    let backslashAt = start + 1;
    while (backslashAt < end && bytes[backslashAt] !== 0x5c) backslashAt += 1;
    if (backslashAt < end) this.#text = JSON.parse(bytes.toString('utf8', start, end)) as string;
    if (this.#text !== undefined && /[\0\p{Surrogate}]/u.test(this.#text)) return kinds.oddText;
    if (declared !== 'uuid' && declared !== 'bytes') return kinds.text;
    const text = this.#text ?? bytes.toString('latin1', start + 1, end - 1);
    const fits = declared === 'uuid' ? uuidText.test(text) : text.length % 4 === 0 && base64Text.test(text);
    return fits ? kinds[declared] : kinds.text;
  }

  /**
   * Classifies the time value in `bytes[start, end)` as a date, a timestamp and so on, and returns the bit for that
   * kind of value. The node sends decoded rows in an internal form of JSON. A time there is a string whose first byte
   * says which form of time it is. The rest of the string is the time as sortable text.
   */
  #timeKindOf(bytes: Buffer, start: number, end: number): number {
    const form = timeForms[bytes[start + 1]! - 1]!;
    const at = start + 2;
    if (form === 'zonedClock') return kinds.oddTime;
    if (bytes[at]! < 0x30 || bytes[at]! > 0x39) {
      this.#text = readableText(bytes.toString('latin1', at, end - 1), form);
      return this.#text.endsWith('infinity') && form !== 'clock' ? kinds[form] : kinds.oddTime;
    }
    const isZero = (from: number): boolean => bytes[from] === 0x30 && bytes[from + 1] === 0x30;
    const isLate = form === 'clock' && bytes.toString('latin1', at, end - 1) > '24:00:00.000000000';
    if (form === 'clock' ? isLate : isZero(at) && isZero(at + 2)) return kinds.oddTime;
    const nanosAt = end - (form === 'zoned' ? 5 : 4);
    return form === 'date' || (isZero(nanosAt) && isZero(nanosAt + 1)) ? kinds[form] : kinds.fineTime;
  }

  #putJson(document: Document, start: number, end: number, declared: DeclaredType | undefined, row: number): void {
    const { bytes, isTyped } = document;
    if (declared === 'jsonText') this.cells.putText(row, openedColumn(jsonOf(document, start, end)));
    else if (isCompactJson(bytes, start, end, isTyped)) this.cells.put(row, bytes, start, end);
    else this.cells.putText(row, jsonOf(document, start, end));
  }
}

/** Returns whether the type is an integer or a decimal. */
export function isExact(type: ColumnType): boolean {
  return type === 'integer' || type === 'bigint' || type.startsWith('numeric');
}

/**
 * Returns true if the value can be copied as it is, because `jsonOf` would not change it. It may also return false for
 * some such values.
 */
function isCompactJson(bytes: Buffer, start: number, end: number, isTyped: boolean): boolean {
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at]!;
    if (byte <= 0x20 || (isTyped && byte === 0x65 && bytes[at + 1] === 0x39)) return false;
    if (byte !== quote) continue;
    if (bytes[at + 1]! < 0x20) return false;
    at = skipString(bytes, at, end) - 1;
  }
  return true;
}

/**
 * Returns the value's JSON without white space. Times and infinities are converted from their internal form to the form
 * that clients see.
 */
export function jsonOf({ bytes, isTyped }: Document, start: number, end: number): string {
  return replaceTokens(bytes.toString('utf8', start, end), (token) => {
    if (token.charCodeAt(0) <= 0x20) return '';
    const form = token.startsWith('"') ? timeForms[token.charCodeAt(1) - 1] : undefined;
    if (form !== undefined) return `"${readableText(token.slice(2, -1), form)}"`;
    return isTyped ? token.replace(/^(-?)1e99999$/, '"$1Infinity"') : token;
  });
}
