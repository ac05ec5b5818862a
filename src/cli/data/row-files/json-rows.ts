import { compact } from '../../../formats/json/text.ts';
import { plainNumber } from '../../../formats/numbers.ts';
import { memberOf } from '../../print/entry-text.ts';
import type { CheckedRows } from './checked-rows.ts';
import type { JsonRecord } from './json-records.ts';
import { KeySet } from './key-set.ts';
import {
  type ColumnType,
  columnSuggestion,
  columnsMax,
  indexOfColumn,
  type Row,
  RowError,
  type RowFacts,
  rowWithoutKey,
  shown,
  shownList,
} from './row.ts';
import { factsMember, parseFacts } from './row-facts.ts';
import type { RowOptions } from './row-flags.ts';
import { leavesRowsOut, RowSieve } from './row-sieve.ts';

type Members = Readonly<Record<string, unknown>>;

/** The members that an entry may have: those of a dump, and the metadata that `scan --json` adds. */
const entryMembers = new Set(['key', 'value', 'partition', 'offset', 'timestamp', 'schema', factsMember]);
const types: Readonly<Record<string, ColumnType>> = { string: 'text', number: 'number', boolean: 'boolean' };

/**
 * Validates a file whose rows are JSON objects. Without --key or --row-numbers, each row must have the form
 * `{"key":...,"value":...}`.
 */
export async function checkJson(readAll: () => AsyncIterable<JsonRecord[]>, options: RowOptions): Promise<CheckedRows> {
  const survey = new JsonSurvey(options);
  const sieve = leavesRowsOut(options) ? new RowSieve(options, options.keys.length > 1) : undefined;
  const read = sieve === undefined ? readAll : await sifted(readAll, sieve, survey, options);
  for await (const records of read()) {
    for (const record of records) survey.add(record);
    options.onProgress?.(survey.keys.size);
  }
  return {
    ...survey.findings,
    leftOut: sieve?.leftOut,
    async *rows(): AsyncIterable<readonly Row[]> {
      let count = 0;
      for await (const records of read()) {
        if (records.length > 0) yield records.map((record) => survey.rowOf(record, ++count));
      }
    },
  };
}

/**
 * Returns a function that reads the rows that the sieve keeps. The first row that has all key columns sets their
 * spelling in `survey.keyColumns`.
 */
async function sifted(
  read: () => AsyncIterable<JsonRecord[]>,
  sieve: RowSieve,
  survey: JsonSurvey,
  options: RowOptions,
): Promise<() => AsyncIterable<JsonRecord[]>> {
  let first: JsonRecord | undefined;
  const kept = await sieve.sift(read, (record) => {
    const members = parsed(record);
    first ??= record;
    if (survey.keyColumns === undefined) {
      if (options.keys.some((key) => indexOfColumn(Object.keys(members), key) < 0)) return undefined;
      survey.keyColumns = keyColumnsOf(members, record.line, options);
    }
    if (survey.isEntries) checkEntry('value' in members ? { key: null, ...members } : members, record.line);
    const names = survey.keyColumns;
    return names.some((name) => lacksKey(members, name)) ? undefined : keyOf(record, members, names);
  });
  // If no row has the key columns, --key is wrong, and this call throws.
  if (first !== undefined) survey.keyColumns ??= keyColumnsOf(parsed(first), first.line, options);
  return kept;
}

/** Checks the rows of a JSON file, and collects their keys and columns. */
export class JsonSurvey {
  readonly keys: KeySet;
  /** Whether each row has the form `{"key":...,"value":...}`. */
  readonly isEntries: boolean;
  /** The names of the key columns, as the first row spells them. */
  keyColumns: readonly string[] | undefined;
  /** Whether some row of a dump has an expiry or a content type. */
  hasFacts = false;
  readonly #options: RowOptions;
  readonly #columns = new Map<string, ColumnType | undefined>();

  constructor(options: RowOptions) {
    this.keys = new KeySet(options.keys.length > 1);
    this.isEntries = options.keys.length === 0 && !options.rowNumbers;
    this.#options = options;
  }

  get findings(): Omit<CheckedRows, 'rows'> {
    const columns = [...this.#columns].map(([name, type = 'json']) => ({ name, type }));
    return { columns, keyColumns: this.keyColumns ?? this.#options.keys, notes: [], keys: this.keys };
  }

  /** Checks the next row, and returns its key. */
  add(record: JsonRecord): string {
    const members = parsed(record);
    this.keyColumns ??= keyColumnsOf(members, record.line, this.#options);
    if (this.isEntries) checkEntry(members, record.line);
    if (this.isEntries && factsMember in members) {
      this.hasFacts = true;
      factsOf(members, record.line);
    }
    const key = this.#options.rowNumbers ? String(this.keys.size + 1) : keyOf(record, members, this.keyColumns);
    this.keys.add(key, record.line);
    addColumns(this.#columns, this.isEntries ? { value: members.value } : members);
    return key;
  }

  /** Converts a checked record to a row. `number` is that row's number in the file. */
  rowOf(record: JsonRecord, number: number): Row {
    return {
      line: record.line,
      key: this.keyOf(record, number),
      json: compacted(this.isEntries ? memberOf(record.text, 'value') : record.text),
      ...(this.hasFacts && factsOf(parsed(record), record.line)),
    };
  }

  keyOf(record: JsonRecord, number: number): string {
    return this.#options.rowNumbers ? String(number) : keyOf(record, parsed(record), this.keyColumns!);
  }
}

/**
 * Removes the white space between JSON tokens. `compact` is slow, so it runs only if the text has a backslash, or white
 * space next to a bracket, a colon or a comma. White space anywhere else is inside a string.
 */
function compacted(json: string): string {
  return /[{[:,]\s|\s[}\]:,]|\\/.test(json) ? compact(json) : json;
}

function parsed({ line, text }: JsonRecord): Members {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new RowError(`the row on line ${line} is not valid JSON (${(error as Error).message}): correct it`);
  }
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Members;
  throw new RowError(`line ${line} has ${shown(text)}: each row must be a JSON object`);
}

function keyColumnsOf(
  first: Members,
  line: number,
  { keys: wanted, rowNumbers, skipMissingKeys }: RowOptions,
): string[] {
  if (first.format === 'bitacora-export') throw new RowError('the file is an export: read it with "bitacora import"');
  if (wanted.length === 0) return rowNumbers ? [] : ['key'];
  const names = Object.keys(first);
  const found = wanted.map((key) => {
    const name = names[indexOfColumn(names, key)];
    if (name !== undefined) return name;
    if (names.length === 1 && Array.isArray(first[names[0]!])) {
      throw new RowError(
        `line ${line} has only the list ${shown(names[0]!)}: if its items are the rows, take it out of its object first, as jq '.[]' does`,
      );
    }
    const advice =
      'key' in first && 'value' in first
        ? '. To load keys and values as they are, leave out --key'
        : columnSuggestion(key, names) || (skipMissingKeys ? '' : '. If later rows have it, add --skip-missing-keys');
    throw new RowError(`line ${line} has no key: --key names ${shown(key)}, but it has ${shownList(names)}${advice}`);
  });
  if (new Set(found).size < found.length) throw new RowError('--key names a column twice: remove one');
  return found;
}

function factsOf(members: Members, line: number): RowFacts | undefined {
  return factsMember in members ? parseFacts(JSON.stringify(members[factsMember]), line) : undefined;
}

function checkEntry(members: Members, line: number): void {
  const names = Object.keys(members);
  if ('key' in members && 'value' in members && names.every((name) => entryMembers.has(name))) return;
  const fault = `line ${line} has ${shownList(names)}, and not just "key" and "value"`;
  throw new RowError(`${fault}: add --key with the member that has the keys, or --row-numbers`);
}

function keyOf(record: JsonRecord, members: Members, names: readonly string[]): string {
  if (names.length > 1) {
    return `{${names.map((name) => `${JSON.stringify(name)}:${keyJson(record, members, name)}`).join()}}`;
  }
  const value = members[names[0]!];
  if (typeof value !== 'string' || value === '') return keyJson(record, members, names[0]!);
  if (!/\p{Surrogate}/u.test(value)) return value;
  throw new RowError(`the key on line ${record.line} has half of a surrogate pair, which is not text: correct it`);
}

function lacksKey(members: Members, name: string): boolean {
  return !Object.hasOwn(members, name) || members[name] === null || members[name] === '';
}

function keyJson({ line, text }: JsonRecord, members: Members, name: string): string {
  if (lacksKey(members, name)) throw rowWithoutKey(line, name);
  const value = members[name];
  if (typeof value === 'object') return compact(memberOf(text, name));
  if (typeof value !== 'number') return JSON.stringify(value);
  // Take a number with many digits from the JSON text, because parsing may have rounded it.
  return Number.isSafeInteger(value) && !/[\d.]{16}/.test(text) ? String(value) : plainNumber(memberOf(text, name));
}

/**
 * Adds a row's members to the columns. A column whose values have several types gets the type `json`, and one that has
 * only nulls has no type yet.
 */
function addColumns(columns: Map<string, ColumnType | undefined>, members: Members): void {
  for (const name in members) {
    const known = columns.get(name);
    if (known === undefined && !columns.has(name) && columns.size === columnsMax) continue;
    const value = members[name];
    const type = value === null ? known : (types[typeof value] ?? 'json');
    if (known === undefined) columns.set(name, type);
    else if (known !== type) columns.set(name, 'json');
  }
}
