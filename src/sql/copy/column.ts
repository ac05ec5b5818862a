import type { DeclaredFields, DeclaredType } from '../../formats/declared.ts';
import { type FieldType, oddCharacter, usualDigitLimits, uuidText } from '../../formats/documents/types/field-type.ts';
import { isStray } from '../../formats/documents/types/stray-numbers.ts';
import type { FieldTypes } from '../../formats/documents/types/types.ts';
import { type Document, documentOf, openBrace, openBracket, quote } from '../../formats/json/bytes.ts';
import { openedColumn } from '../../formats/kept/json-columns.ts';
import { fitsDigits, fitsFloat, isPlainWithin, plainNumber, plainNumberUpTo } from '../../formats/numbers.ts';
import { parseDuration } from '../../formats/times/duration.ts';
import { readableText, remainder, timeForms } from '../../formats/times/time.ts';
import { type Digits, firstRowsMax, noDigits } from '../../formats/vectors/summary.ts';
import { valuesIn } from '../../formats/vectors/values.ts';
import { type Vector, valueKinds } from '../../formats/vectors/vectors.ts';
import { addToCount } from '../../runtime/maps.ts';
import type { Run } from '../../table/api/table-api.ts';
import {
  allDigitsOf,
  areAmounts,
  type ColumnSummary,
  columnTypeOf,
  emptySummary,
  expectedKindOf,
  hasStrays,
  heldDigitsOf,
  heldKindsOf,
  isCrowded,
  isExact,
  isWithin,
  merge,
  mergeDeclared,
  mergeLong,
  staysNumeric,
  type TypeSettings,
} from '../types/column-type.ts';
import { hasExponent, withNumber } from '../types/numbers.ts';
import {
  countedKinds,
  dayKinds,
  declaredKinds,
  fittingKinds,
  kinds,
  nestedKinds,
  numberKinds,
  rankedKinds,
  textKinds,
  timeKinds,
} from '../types/value-kinds.ts';
import { CellBuffer, fitsDoubles } from './cells.ts';
import {
  InnerTypes,
  isCompactJson,
  jsonOf,
  mayHaveOddText,
  readableJson,
  withoutOddCharacters,
  withoutOddTexts,
} from './json-cells.ts';
import type { PathColumn } from './path-column.ts';
import type { ColumnType, FieldFacts, WidenedColumn } from './shape.ts';
import type { ColumnTyping } from './typing.ts';
import { putDoubles, putLongNumbers, putTexts, putTimes } from './vector-cells.ts';

const families = {
  number: numberKinds,
  time: dayKinds,
  duration: kinds.duration,
  string: textKinds,
  uuid: kinds.uuid,
  boolean: kinds.boolean,
} as const;

/**
 * A kind of value (number, text and so on) is *rare* in a column if at most this many rows have it. The column tracks
 * those rows, so that its type can narrow again once they are all gone.
 */
const rareRowsMax = firstRowsMax - 1;
const doubleExponentMax = 324;
const base64Text = /^[A-Za-z\d+/]*={0,2}$/;
const notFinite = /^(?:"(NaN|-?Infinity)"|(-?)1e99999)$/;

/**
 * Receives the events of a column. The listener remembers the rows whose kind of value (number, text and so on) is
 * rare in the column, so that the column's SQL type can narrow again when they are gone.
 */
export interface ColumnListener {
  /** It is false only if the current row has no backslash. */
  readonly mayHaveEscapes: boolean;
  /**
   * Reports that the current row has a kind of value that few rows have in this column. The listener must call
   * `column.forget(kind)` when the row is gone.
   */
  foundRare(column: InferredColumn, kind: number): void;
  /**
   * Reports that the column's type has changed so that the values converted so far are invalid. All rows must then be
   * copied again.
   */
  lostCells(): void;
  /** Reports that a value of the current row is NULL in SQL, because it does not fit the type of its `path`. */
  foundUnfit(path: string, json: string): void;
}

/** A value's kind. It comes with a text if DuckDB cannot take the JSON's bytes, as for a string with escapes. */
type Classified = number | { readonly kind: number; readonly text: string };

function classified(kind: number, text: string | undefined): Classified {
  return text === undefined ? kind : { kind, text };
}

/**
 * Infers the SQL type of one field from its values, and buffers those values as cells for DuckDB.
 * A value that does not fit its declared type is NULL. An inferred type widens to hold every value.
 * See docs/adr/0053-declared-types-hold.md.
 */
export class InferredColumn {
  readonly field: string;
  /** The column's name in DuckDB. */
  readonly storedName: string;
  readonly cells = new CellBuffer();
  /** The paths into the field whose cells are buffered, even if the field's own are not. */
  paths: readonly PathColumn[] = [];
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
  next: InferredColumn | undefined;
  writtenName: Buffer | undefined;
  readonly #setting: FieldType | undefined;
  readonly #path: string;
  /** Whether the settings alone decide the column's type. */
  readonly #isFixed: boolean;
  readonly #innerTypes: InnerTypes | undefined;
  readonly #settings: TypeSettings;
  readonly #listener: ColumnListener;
  #summary = emptySummary;
  #schema: DeclaredFields | undefined;
  /** The kinds of value that the column holds. A value of another kind is NULL. */
  #heldKinds = -1;
  #heldDigits = noDigits;
  /** Whether some long numbers are unfit, because the others would have to be rounded to make room for them. */
  #dropsLongNumbers = false;
  /**
   * A bit set of the kinds of value that more than `rareRowsMax` rows have in this column. Rows with any other kind are
   * counted in `#rareCounts`.
   */
  #commonKinds = 0;
  readonly #rareCounts: Map<number, number>;

  /**
   * `path` is the field's name in the setting `types`, such as `$record.key` for the member `key` of a record. With
   * `typing`, the column begins with what another one has learned.
   */
  constructor(
    field: string,
    path: string,
    storedName: string,
    types: FieldTypes,
    listener: ColumnListener,
    typing?: ColumnTyping,
  ) {
    const setting = types.get(path);
    this.field = field;
    this.storedName = storedName;
    this.#path = path;
    this.#setting = setting;
    this.#isFixed = setting?.fixed !== undefined;
    this.#innerTypes = InnerTypes.of(path, types);
    this.#settings = { setting, ranks: setting && rankedKinds(setting) };
    this.#listener = listener;
    this.#schema = typing?.schema;
    this.rowCount = typing?.rowCount ?? 0;
    this.#commonKinds = typing?.commonKinds ?? 0;
    this.#rareCounts = new Map(typing?.rareCounts);
    this.#retype(typing?.summary ?? mergeDeclared(emptySummary, setting?.fixed));
  }

  /** Whether a row or a schema has had the field. */
  get hasAppeared(): boolean {
    return this.rowCount > 0 || this.#schema !== undefined;
  }

  /** Whether the field's values, or those of a path into it, are buffered. */
  get isBuffered(): boolean {
    return this.cells.isWanted || this.paths.length > 0;
  }

  get typing(): ColumnTyping {
    return {
      summary: this.#summary,
      schema: this.#schema,
      rowCount: this.rowCount,
      commonKinds: this.#commonKinds,
      rareCounts: this.#rareCounts,
    };
  }

  get facts(): FieldFacts {
    const has = (kind: number): boolean => (this.#commonKinds & kind) !== 0 || this.#rareCounts.has(kind);
    const isInteger = this.type === 'integer' || this.type === 'bigint';
    return {
      field: this.#path,
      isInferredInteger: isInteger && !this.#summary.wasDeclaredInteger,
      isInferredFloat: this.type === 'double precision' && this.#summary.kinds === kinds.number,
      isSlowedByStrays: this.type.startsWith('numeric') && hasStrays(this.#summary, this.#settings),
      differsFromFilters: this.#dropsLongNumbers || has(kinds.mendedText),
      hasUnfit: has(kinds.unfit) || has(kinds.unfitArray) || this.#dropsLongNumbers,
      hasUnfitArrays: has(kinds.unfitArray),
    };
  }

  /**
   * Returns why the column has fallen back to the SQL type `text` or `json`. Returns undefined if the type needs no
   * explanation, such as `json` for objects or for values of several kinds.
   */
  get whyWidened(): string | undefined {
    const has = (some: number): boolean => (this.#summary.kinds & some) !== 0;
    if (this.#setting !== undefined || (this.type !== 'text' && this.type !== 'json')) return undefined;
    if (has(kinds.oddText)) return 'a text has the character NUL or half of a surrogate pair';
    if (has(nestedKinds)) return undefined;
    if (has(kinds.oddTime)) return "a time does not fit SQL's types";
    if (has(timeKinds)) return 'not all of its values are times of one kind';
    if (has(-1) && !has(~(numberKinds | kinds.hugeNumber))) return 'no type of number holds all of its values exactly';
    const isMisfit = has(kinds.text) && (this.#summary.declared === 'uuid' || this.#summary.declared === 'bytes');
    return isMisfit ? `not all of its values fit the type ${this.#summary.declared}` : undefined;
  }

  /**
   * Explains why the column has fallen back to the SQL type `text` or `json`, for the hint of an error.
   * - `usual` names what the column normally holds, such as `number`.
   * - `oddKinds` is a bit mask that matches every other kind of value, whether the column has it or not.
   *
   * Returns undefined unless the column is `json`, or is `text` although times are expected.
   */
  get widening(): (Pick<WidenedColumn, 'why' | 'usual'> & { readonly oddKinds: number }) | undefined {
    const why = this.whyWidened ?? (this.type === 'json' ? 'its values are of several kinds' : undefined);
    if (why === undefined || (this.#summary.kinds & ~nestedKinds) === 0) return undefined;
    if ((this.#summary.kinds & ~textKinds) === kinds.oddText) {
      return { why, usual: 'oddText', oddKinds: kinds.oddText };
    }
    const countOf = (family: keyof typeof families): number =>
      [...this.#rareCounts].reduce((sum, [kind, count]) => sum + (kind & families[family] ? count : 0), 0);
    const names = Object.keys(families) as (keyof typeof families)[];
    const ofTimes = expectedKindOf(this.#summary, this.#settings) === kinds.duration ? 'duration' : 'time';
    const expected = this.#summary.kinds & timeKinds ? ofTimes : undefined;
    const family = expected ?? names.reduce((most, name) => (countOf(name) > countOf(most) ? name : most));
    if (this.type === 'text' && expected === undefined) return undefined;
    return { why, usual: family, oddKinds: ~families[family] };
  }

  /** Records the type that a schema declares for this field. The type applies only to rows with that schema. */
  declare(schema: DeclaredFields, type: DeclaredType | undefined): void {
    this.#schema = schema;
    if (this.#setting?.fixed !== undefined) return;
    if (type !== this.#summary.declared) this.#retype(mergeDeclared(this.#summary, type));
  }

  /** Widens the type to fit values with these kinds and digits. */
  widen(someKinds: number, digits: Digits): void {
    const summary = merge(this.#summary, someKinds, digits);
    if (summary !== this.#summary) this.#retype(summary);
  }

  /**
   * Takes a run of usual values as `take` would, from the row number `place` on. Unless the column has been widened to
   * their digits, `isMeasured` must be false.
   */
  takeRun(vector: Vector, { from, to, source }: Run, place: number, isMeasured: boolean): void {
    const { type, cells } = this;
    const setting = this.#setting;
    const needsDigits = setting
      ? setting.isNumber && !this.#isFixed
      : !isMeasured && (this.#summary.kinds & kinds.number) !== 0;
    if (!needsDigits && (place < 0 || !(type === 'json' ? this.isBuffered : cells.isWanted))) return;
    const value = valuesIn(vector, source.isTyped);
    const rowShift = place - from;
    const takeOther = (i: number): void => {
      if (vector.kinds[i]! <= valueKinds.null) return;
      value.start = vector.offsets[i]!;
      value.end = vector.offsets[i + 1]!;
      this.take(value, value.start, value.end, source.schema, place < 0 ? -1 : i + rowShift);
    };
    const run = { vector, value, from, to, rowShift, takeOther };
    const isPlain = !needsDigits && (setting === undefined || setting.name === type);
    if (isPlain && (type === 'text' || type === 'uuid' || type === 'bytea')) putTexts(cells, run);
    else if (isPlain && fitsDoubles(type)) putDoubles(cells, run);
    else if (isPlain && isExact(type)) putLongNumbers(cells, run);
    else if (!needsDigits && (type === 'date' || type.startsWith('timestamp'))) putTimes(cells, run, setting);
    else for (let i = from; i < to; i += 1) takeOther(i);
  }

  /** Takes a run of usual values for one of `paths`. No inner type may concern that path. */
  takePathRun(path: PathColumn, vector: Vector, run: Run, place: number): void {
    if (this.type !== 'json' || place < 0) return;
    const declared = run.source.schema?.get(this.field);
    path.takeRun(vector, run, place, (value, depth) => {
      const json = this.#rewritten(value, value.start, value.end, depth === 1 ? declared : undefined, undefined);
      return json === undefined ? value : documentOf(json);
    });
  }

  /**
   * Updates the column's type to fit the value in `document.bytes[start, end)`. If `place` is not negative, it also
   * buffers the value under that row number.
   */
  take(document: Document, start: number, end: number, schema: DeclaredFields | undefined, place: number): void {
    if (document.bytes[start] === 0x6e) return;
    const row = this.isBuffered ? place : -1;
    const converted = this.#setting?.convert(document, start);
    const value = converted ?? document;
    const from = converted ? 0 : start;
    const to = converted?.end ?? end;
    const declared =
      this.#setting?.fixed ?? (schema === this.#schema && !converted ? this.#summary.declared : undefined);
    const { bytes } = value;
    if (this.#isFixed && !this.#setting!.holds(bytes, from, to)) {
      this.#noteUnfit(this.#path, jsonOf(document, start, end));
      return;
    }
    if (to - from === 2 && bytes[from] === quote && this.#isOfTimes(declared)) {
      this.#listener.foundUnfit(this.#path, '""');
      return;
    }
    const found = this.#kindOf(value, from, to, declared);
    const kind = typeof found === 'number' ? found : found.kind;
    const respelled = typeof found === 'number' ? undefined : found.text;
    const fits = this.#settings.ranks?.some((rank) => rank & kind) ?? (fittingKinds(declared) & kind) !== 0;
    if (fits && (this.#commonKinds & kind) === 0) {
      this.#count(kind);
      this.widen(kind, noDigits);
    }
    if (!fits || (this.#heldKinds & kind) === 0) {
      this.#noteUnfit(this.#path, jsonOf(document, start, end));
      return;
    }
    const { type, cells } = this;
    if (type === 'json') this.#putJson(document, start, end, declared, row);
    else if (row < 0) return;
    else if (type === 'interval') cells.putText(row, String(microsOf(bytes, from, to)));
    else if (type === 'numeric') cells.putText(row, numericCell(respelled ?? bytes.toString('latin1', from, to)));
    else if (type === 'text' && (kind & textKinds) === 0) {
      cells.putText(row, textOf(document, start, end));
    } else if (respelled !== undefined) cells.putText(row, respelled);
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
    if ((present & kinds.longNumber) === 0) this.#forgetLongNumbers();
    present &= ~countedKinds;
    if (present === 0 || present === this.#summary.kinds || (this.type !== 'text' && this.type !== 'json')) return;
    this.#retype({ ...this.#summary, kinds: present });
  }

  #forgetLongNumbers(): void {
    const summary = this.#summary;
    if (summary.longDigits.length === 0) return;
    if (!isExact(this.type) || isCrowded(summary, this.#settings) || hasStrays(summary, this.#settings)) {
      this.#retype({ ...summary, longDigits: [] });
    }
  }

  #count(kind: number): void {
    if ((this.#commonKinds & kind) !== 0) return;
    addToCount(this.#rareCounts, kind, 1);
    if (this.#rareCounts.get(kind)! > rareRowsMax) this.#commonKinds |= kind;
    else this.#listener.foundRare(this, kind);
  }

  #noteUnfit(path: string, json: string): void {
    this.#count(json.startsWith('[') ? kinds.unfitArray : kinds.unfit);
    this.#listener.foundUnfit(path, json);
  }

  /** Whether the setting `types`, or else the row's schema, calls the field a time or a duration. */
  #isOfTimes(declared: DeclaredType | undefined): boolean {
    return this.#setting?.isTime ?? (typeof declared === 'string' && (declaredKinds[declared] & timeKinds) !== 0);
  }

  #retype(summary: ColumnSummary): void {
    const before = this.type;
    const hadValues = this.#summary.kinds !== 0;
    const held = heldDigitsOf(summary, this.#settings);
    const changesFit = (long: Digits): boolean => isWithin(long, held) !== isWithin(long, this.#heldDigits);
    // The column `_unfit` changes too, so it does not matter whether this one is buffered.
    if (this.#summary.longDigits.some(changesFit)) this.#listener.lostCells();
    this.#heldDigits = held;
    this.#dropsLongNumbers = summary.longDigits.some((long) => !isWithin(long, held));
    this.#summary = summary;
    this.#heldKinds = heldKindsOf(summary, this.#settings);
    this.type = columnTypeOf(summary, this.#settings);
    const isCast = isExact(before) && (isExact(this.type) || this.type === 'double precision');
    if (isCast && fitsDoubles(before) && !fitsDoubles(this.type)) this.cells.spellNumbers();
    if (this.type !== before && hadValues && !isCast && this.isBuffered) this.#listener.lostCells();
  }

  #kindOf({ bytes, isTyped }: Document, start: number, end: number, declared: DeclaredType | undefined): Classified {
    const first = bytes[start]!;
    if (first === openBrace || declared === 'jsonText') return kinds.nested;
    if (first === openBracket) return kinds.array;
    if (first > 0x39) return kinds.boolean;
    if (isTyped && (first === quote ? declared === 'double' : bytes[end - 6] === 0x65)) {
      const [found, word, sign] = notFinite.exec(bytes.toString('latin1', start, end)) ?? [];
      if (found !== undefined && (declared === 'double' || this.#schema === undefined)) {
        return classified(kinds.float, word ?? `${sign}Infinity`);
      }
    }
    if (first !== quote && declared === 'double' && this.#setting?.name !== 'decimal') {
      return fitsFloat(bytes.toString('latin1', start, end), 64) ? kinds.float : kinds.hugeNumber;
    }
    if (first !== quote) return classified(this.#numberKindOf(bytes, start, end), this.#plainText(bytes, start, end));
    if (bytes[start + 1]! <= timeForms.length) return this.#timeKindOf(bytes, start, end);
    let backslashAt = this.#listener.mayHaveEscapes ? start + 1 : end;
    while (backslashAt < end && bytes[backslashAt] !== 0x5c) backslashAt += 1;
    let unescaped = backslashAt < end ? (JSON.parse(bytes.toString('utf8', start, end)) as string) : undefined;
    if (unescaped !== undefined && oddCharacter.test(unescaped)) {
      if (this.#setting?.name !== 'text') return classified(kinds.oddText, unescaped);
      unescaped = withoutOddCharacters(unescaped);
      this.#count(kinds.mendedText);
    }
    if (declared !== 'uuid' && declared !== 'bytes') return classified(kinds.text, unescaped);
    const text = unescaped ?? bytes.toString('latin1', start + 1, end - 1);
    const fits = declared === 'uuid' ? uuidText.test(text) : text.length % 4 === 0 && base64Text.test(text);
    return classified(fits ? kinds[declared] : kinds.text, unescaped);
  }

  /** Returns the number in `bytes[start, end)` in plain digits, or undefined if it is already written so. */
  #plainText(bytes: Buffer, start: number, end: number): string | undefined {
    const isPlain = this.#setting?.fixed
      ? isPlainWithin(bytes, start, end, this.#setting.digitLimits)
      : !hasExponent(bytes, start, end);
    return isPlain ? undefined : plainNumber(bytes.toString('latin1', start, end));
  }

  /** Whether the number in `bytes[start, end)` is measured apart from the others. */
  #isLong(bytes: Buffer, start: number, end: number): boolean {
    const setting = this.#setting;
    const seeksStrays =
      !setting?.isDecimal && (this.#commonKinds & kinds.longNumber) === 0 && areAmounts(this.#summary.digits);
    if (seeksStrays) return isStray(bytes, start, end);
    return setting?.isNumber === true && !fitsDigits(bytes, start, end, usualDigitLimits);
  }

  /** Widens the column to the digits of the number in `bytes[start, end)`, and returns its kind. */
  #numberKindOf(bytes: Buffer, start: number, end: number): number {
    if (this.#isFixed) return kinds.number;
    const isLong = this.#isLong(bytes, start, end);
    const digits = withNumber(isLong ? noDigits : this.#summary.digits, bytes, start, end);
    if (digits === undefined) return kinds.hugeNumber;
    const summary = isLong ? mergeLong(this.#summary, digits) : merge(this.#summary, 0, digits);
    if (summary !== this.#summary) this.#retype(summary);
    if (!isLong) return kinds.number;
    this.#count(kinds.longNumber);
    // Many stray numbers are taken for floats, unless the settings promise exact results.
    if (this.#commonKinds & kinds.longNumber && !staysNumeric(this.#settings)) this.widen(0, allDigitsOf(summary));
    return isWithin(digits, this.#heldDigits) ? kinds.number : kinds.hugeNumber;
  }

  /**
   * Classifies the time value in `bytes[start, end)` as a date, a timestamp and so on, and returns the bit for that
   * kind of value. The node sends decoded rows in an internal form of JSON. A time there is a string whose first byte
   * says which form of time it is. The rest of the string is the time as sortable text.
   */
  #timeKindOf(bytes: Buffer, start: number, end: number): Classified {
    const form = timeForms[bytes[start + 1]! - 1]!;
    const at = start + 2;
    if (form === 'zonedClock') return kinds.oddTime;
    if (form === 'duration') return kinds.duration;
    if (form === 'clock') {
      const text = bytes.toString('latin1', at, end - 1);
      if (text >= '0' && text <= '24:00:00.000000000') return kinds.clock;
      return microsOf(bytes, start, end) === undefined ? kinds.oddTime : kinds.longClock;
    }
    if (bytes[at]! < 0x30 || bytes[at]! > 0x39) {
      const text = readableText(bytes.toString('latin1', at, end - 1), form);
      return classified(text.endsWith('infinity') ? kinds[form] : kinds.oddTime, text);
    }
    const isZero = (from: number): boolean => bytes[from] === 0x30 && bytes[from + 1] === 0x30;
    return isZero(at) && isZero(at + 2) ? kinds.oddTime : kinds[form];
  }

  /**
   * Buffers a value of a `json` column. If `row` is negative, it only reports the parts that do not fit their types.
   */
  #putJson(document: Document, start: number, end: number, declared: DeclaredType | undefined, row: number): void {
    if (row < 0 && this.#innerTypes === undefined) return;
    const json = this.#rewritten(document, start, end, declared, this.#innerTypes);
    if (row < 0) return;
    if (json === undefined) this.#putWithPaths(row, document.bytes, start, end);
    else this.#putWithPaths(row, json, 0, json.length);
  }

  /** Returns the text that a `json` column has for the value, or undefined if that is the value's own text. */
  #rewritten(
    document: Document,
    start: number,
    end: number,
    declared: DeclaredType | undefined,
    inner: InnerTypes | undefined,
  ): Buffer | undefined {
    const { bytes, isTyped } = document;
    const mayBeOdd = mayHaveOddText(bytes, start, end);
    if (declared !== 'jsonText' && inner === undefined && !mayBeOdd && isCompactJson(bytes, start, end, isTyped)) {
      return undefined;
    }
    const stored =
      declared === 'jsonText' ? openedColumn(jsonOf(document, start, end)) : bytes.toString('utf8', start, end);
    const onUnfit = (path: string, json: string): void => this.#noteUnfit(path, readableJson(json, isTyped));
    const json = readableJson(inner?.apply(stored, onUnfit) ?? stored, isTyped);
    return Buffer.from(mayBeOdd ? withoutOddTexts(json) : json);
  }

  #putWithPaths(row: number, bytes: Buffer, start: number, end: number): void {
    this.cells.put(row, bytes, start, end);
    for (const path of this.paths) path.takeWhole(row, bytes, start, end);
  }
}

/** Returns any value as a text. */
function textOf(document: Document, start: number, end: number): string {
  const json = jsonOf(document, start, end);
  return json.startsWith('"') ? (JSON.parse(json) as string) : json;
}

/** Returns a number as PostgreSQL prints a `numeric`, which never has an exponent. */
function numericCell(text: string): string {
  return /\d/.test(text) ? plainNumberUpTo(text, doubleExponentMax) : text;
}

/**
 * Returns the whole microseconds of the duration or time of day in `bytes[start, end)`, rounded down. Returns undefined
 * if it is too long.
 */
function microsOf(bytes: Buffer, start: number, end: number): bigint | undefined {
  const form = timeForms[bytes[start + 1]! - 1]!;
  const nanos = parseDuration(readableText(bytes.toString('latin1', start + 2, end - 1), form));
  return nanos && (nanos - remainder(nanos, 1_000n)) / 1_000n;
}
