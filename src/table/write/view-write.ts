import { DocumentReader, isJson, shownJson } from '../../formats/documents/documents.ts';
import { Path, shown } from '../../formats/documents/path.ts';
import { Projection } from '../../formats/documents/projection.ts';
import { lacksKeySchema } from '../../formats/documents/row-key.ts';
import { typeListOf } from '../../formats/documents/types/types.ts';
import { edited, withPatches } from '../../formats/edit.ts';
import { type Bytes, rowReading, type TableFormat } from '../../formats/format.ts';
import type { Document } from '../../formats/json/bytes.ts';
import { isJson as isJsonText, membersOf, nestsTooDeep } from '../../formats/json/text.ts';
import { Filter } from '../../query/filter.ts';
import { writtenMax } from '../../query/write-rule.ts';
import { BitacoraError } from '../../runtime/errors.ts';
import { getOrAdd } from '../../runtime/maps.ts';
import type { Condition, KeyWrite, Operation } from '../protocol/operation.ts';
import { expireOperation, presentValue } from './operations.ts';
import { checkHash, checkWrite, isContentType, isHeaderList, type WriteRules } from './write-checks.ts';

/** A view and one of its rules, with a client's claims filled in. The filters are JSON. */
export interface RuleTerms {
  readonly view: string;
  readonly where: string;
  readonly check: string;
  /** Lists the fields that the view shows. */
  readonly shown: readonly string[];
  /** Lists the fields that must not have an array after the write, because one item would satisfy a condition. */
  readonly single: readonly string[];
  readonly rowBytesMax: number;
}

/** An update or a deletion through a view. */
export interface ViewChange {
  readonly key: Buffer;
  readonly onlyIf: Condition | undefined;
  /** The JSON of the `RuleTerms`. */
  readonly terms: string;
  /** The `readingOf` of the node that took the request. */
  readonly reading: string;
  /** The client's merge patch, and that of `set`. Without them, the row is deleted. */
  readonly patches?: readonly string[] | undefined;
  /** Lists the fields that the patches write. */
  readonly written: readonly string[];
  /** The bytes by which the shown fields may grow. It is set only if the client's view is nearly full. */
  readonly growthBytesMax?: number | undefined;
}

/**
 * The bytes by which a change has grown the shown fields, or `full` if it has written nothing because of
 * `growthBytesMax`.
 */
type Growth = number | 'full' | undefined;

/** An insert through a view. The node that took the request has judged the row, which depends on no stored one. */
export interface ViewInsert extends Pick<KeyWrite, 'key' | 'contentType' | 'headers'> {
  readonly value: Buffer;
  /** Whether the view has room for a further row. */
  readonly hasRoom: boolean;
}

/** The outcome of an insert that has written nothing: `full`, or the last record of a key that is in use. */
export type Uninserted = 'full' | { readonly partition: number; readonly offset: number; readonly timestampMs: number };

/** An owner caches this many judges. Longer terms than `cachedLengthMax` empty the cache, so that it stays small. */
const judgesMax = 1_000;
const cachedLengthMax = 16_384;

/** Says how a node reads rows. An owner that reads them in another way would judge other values. */
export function readingOf(format: TableFormat): string {
  return `${rowReading(format)} ${Object.entries(typeListOf(format.value.types) ?? {}).sort()}`;
}

export function notInView(): BitacoraError {
  return new BitacoraError('key_not_found', 'No value is stored under this key.');
}

/** Judges rows before and after a write through a view. See docs/adr/0058-writes-through-views.md. */
export class RowJudge {
  readonly #format: TableFormat;
  readonly #terms: RuleTerms;
  readonly #view: Filter;
  readonly #where: Filter;
  readonly #check: Filter;
  readonly #shown: Projection;

  constructor(format: TableFormat, terms: RuleTerms) {
    const filterOf = (json: string): Filter => Filter.parse(json).typed(format.value.types);
    this.#format = format;
    this.#terms = terms;
    this.#view = filterOf(terms.view);
    this.#where = filterOf(terms.where);
    this.#check = filterOf(terms.check);
    this.#shown = new Projection(terms.shown, { isQueried: true });
  }

  /** Throws `key_not_found` for a row outside the view, and `rule_failed` for one that the rule does not cover. */
  checkBefore(key: Buffer, value: Bytes): void {
    const document = this.#documentOf(key, value);
    if (document === undefined || !this.#matches(this.#view, key, value, document)) throw notInView();
    if (!this.#matches(this.#where, key, value, document)) {
      throw failed('The row does not match "where" of this write.');
    }
  }

  /**
   * Returns the bytes by which the shown fields grow. Throws `rule_failed` or `value_too_large`. `before` is the value
   * that the write replaces.
   */
  checkAfter(key: Buffer, value: Bytes, before?: Bytes): number {
    const { single, rowBytesMax } = this.#terms;
    const document = this.#documentOf(key, value);
    if (document === undefined || !this.#matches(this.#view, key, value, document)) {
      throw failed('The row would not be in the view.');
    }
    const hasArray = (path: Path): boolean => path.some(document, () => path.hasMetArray) || path.hasMetArray;
    if (!this.#matches(this.#check, key, value, document)) {
      throw failed('The row would not match "check" of this write.');
    }
    const listed = single.map(Path.of).find(hasArray);
    if (listed !== undefined) throw failed(`${shown(listed.name)} must have one value, and would have an array.`);
    const bytes = this.bytesOf(value);
    const growth = bytes - (before === undefined ? 0 : this.bytesOf(before));
    if (bytes > rowBytesMax && growth > 0) throw rowTooLarge(rowBytesMax);
    return growth;
  }

  /** Only the shown fields count, or a client could measure the hidden ones. */
  bytesOf(row: Bytes): number {
    return Buffer.byteLength(shownJson(this.#format.value, row, this.#shown));
  }

  #documentOf(key: Buffer, value: Bytes): Document | undefined {
    const document = new DocumentReader(this.#format.value).ofRow(key, value);
    const lacksKey = [this.#view, this.#where, this.#check].some(({ fields }) => lacksKeySchema(document, fields));
    if (document !== 'lacking' && !lacksKey) {
      return document === 'not JSON' || !isJson(document) ? undefined : document;
    }
    throw new BitacoraError('schema_unavailable', 'The schema of the row is missing. Nothing was written. Try again.');
  }

  #matches(filter: Filter, key: Buffer, value: Bytes, document: Document): boolean {
    return filter.matches(document, filter.rowOf(this.#format, key, value));
  }
}

/** Returns the operation that judges a row, and updates or deletes it. */
export function viewChangeOperation(table: TableFormat): Operation<ViewChange, Growth> {
  const format = table.value;
  const ownReading = readingOf(table);
  const judges = new Map<string, RowJudge>();
  return {
    name: 'view-change',
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    keepsHeaders: ({ patches }) => patches !== undefined,
    accepts: isViewChange,
    ...(format.prepare && { prepare: ({ latin1, contentType }) => format.prepare!(latin1, contentType) }),
    run(transaction, { key, onlyIf, terms, reading, patches, written, growthBytesMax }) {
      if (reading !== ownReading) {
        const detail = `The node that writes to this partition has another value format or other "types". Nothing was written. Give all nodes the same settings.`;
        throw new BitacoraError('rule_failed', detail);
      }
      const found = transaction.get(key);
      if (found === undefined) throw notInView();
      if (judges.size >= judgesMax || terms.length > cachedLengthMax) judges.clear();
      const judge = getOrAdd(judges, terms, () => new RowJudge(table, JSON.parse(terms) as RuleTerms));
      judge.checkBefore(key, found);
      // The condition comes second, because its error has the row's version.
      if (onlyIf !== undefined) presentValue(transaction, key, onlyIf);
      if (patches === undefined) {
        transaction.write({ key, value: null });
        return -judge.bytesOf(found);
      }
      let replacesMore = false;
      const change = (json: string): string => {
        replacesMore = wouldChangeMore(
          json,
          written.map((field) => Path.of(field).parts),
        );
        return withPatches(json, patches);
      };
      const { contentType, expiresAtMs } = found;
      const value = edited(format, found, change);
      if (replacesMore) {
        throw failed('On the way to a written field, the row has a repeated name, or a value that is no object.');
      }
      const growth = judge.checkAfter(key, { latin1: value.toString('latin1'), contentType }, found);
      if (growth > (growthBytesMax ?? growth)) return 'full';
      const write = { key, value, contentType, expiresAtMs, keepsHeaders: true };
      checkHash(write);
      transaction.write(write);
      return growth;
    },
  };
}

/** Returns the operation that adds a row, unless its key has ever been written. */
export function viewInsertOperation(rules: WriteRules): Operation<ViewInsert, Uninserted | undefined> {
  return {
    name: 'view-insert',
    keys: ({ key }) => ({ reads: [key], writes: [key] }),
    accepts: (args) => {
      const { key, value, contentType, headers = [] } = (args ?? {}) as ViewInsert;
      return [key, value].every(Buffer.isBuffer) && isContentType(contentType) && isHeaderList(headers);
    },
    run(transaction, { key, value, contentType, headers, hasRoom }) {
      const last = transaction.last(key);
      if (last !== undefined) return { partition: last.partition, offset: last.offset, timestampMs: last.timestampMs };
      if (!hasRoom) return 'full';
      const write = { key, value, contentType, headers };
      checkWrite(write, rules);
      checkHash(write);
      transaction.write(write);
      return undefined;
    },
  };
}

export function rowTooLarge(bytesMax: number): BitacoraError {
  const detail = `A row of this view may have up to ${bytesMax} bytes (rowBytesMax). Nothing was written.`;
  return new BitacoraError('value_too_large', detail, { facts: { rowBytesMax: bytesMax } });
}

/**
 * Whether a merge patch of these fields would change more than them. It replaces a value on their way that is no
 * object, and drops all but the last of the members that have one name.
 */
function wouldChangeMore(json: string, fields: readonly (readonly string[])[]): boolean {
  if (json === 'null') return false;
  const list = membersOf(json);
  const members = new Map(list);
  if (!json.trimStart().startsWith('{') || members.size < list.length) return true;
  const inner = new Map<string, string[][]>();
  for (const [first, ...rest] of fields) if (rest.length > 0) getOrAdd(inner, first!, () => []).push(rest);
  return [...inner].some(([name, rests]) => wouldChangeMore(members.get(name) ?? 'null', rests));
}

function isViewChange(args: unknown): boolean {
  const { terms, reading, patches = [], written } = (args ?? {}) as ViewChange;
  const isTexts = (list: unknown): list is string[] =>
    Array.isArray(list) && list.every((each) => typeof each === 'string');
  if (!expireOperation.accepts(args) || !isTexts([terms, reading]) || !isTexts(patches) || !isTexts(written)) {
    return false;
  }
  if (patches.length > 2 || written.length > writtenMax) return false;
  return isJsonText(terms) && patches.every((patch) => isJsonText(patch) && !nestsTooDeep(patch));
}

function failed(why: string): BitacoraError {
  return new BitacoraError('rule_failed', `${why} Nothing was written.`);
}
