import { csvLine, guarded } from '../../../formats/csv.ts';
import { membersOf } from '../../../formats/json/text.ts';
import { FatalError } from '../../../runtime/errors.ts';
import { openBytes } from './byte-source.ts';
import { ColumnEvidence } from './cell-types.ts';
import { factsCell, headingCell, keyColumn, valueColumn } from './dump-cells.ts';
import { FileText } from './file-text.ts';
import { jsonLines } from './json-records.ts';
import { type ColumnType, columnsMax, shown } from './row.ts';

export interface DumpEntry {
  readonly key: string;
  /** The value as compact JSON. */
  readonly json: string;
  /**
   * Whether the table stores the value as a string that holds a JSON object. `json` is then that object. The dump must
   * keep the order of the object's members, because another order would give a different string.
   */
  readonly isText: boolean;
  /** The JSON of the value's expiry and content type, if it has either. */
  readonly facts?: string | undefined;
}

/** Matches the characters that CSV parsers change or reject: carriage returns, NUL and unpaired surrogates. */
const unsafeText = /[\r\0\p{Surrogate}]/u;

/** One column of a CSV dump. It chooses a type from the column's values, so that `load` reads the same values back. */
class DumpColumn {
  readonly #types = new Set<ColumnType>();
  readonly #evidence = new ColumnEvidence();
  #hasNull = false;
  #count = 0;
  #type: ColumnType = 'json';
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  add(json: string): void {
    this.#count += 1;
    if (json === 'null') this.#hasNull = true;
    else if (json.startsWith('"')) {
      const text = textOf(json);
      this.#types.add(unsafeText.test(text) ? 'json' : 'text');
      this.#evidence.add(guarded(text), 0);
    } else {
      this.#types.add(/^[{[]/.test(json) ? 'json' : /^[tf]/.test(json) ? 'boolean' : 'number');
      this.#evidence.add(json, 0);
    }
  }

  /** Decides the column's type and returns its header cell. Call it after all rows have been added. */
  settle(rowCount: number): string {
    const isOptional = this.#count < rowCount;
    const [only = 'text', another] = this.#types;
    // Use JSON cells for mixed types, and for a column with both nulls and missing members, which an empty cell could
    // not tell apart.
    this.#type = another !== undefined || (isOptional && this.#hasNull) ? 'json' : only;
    const { kind } = this.#evidence;
    return headingCell(this.name, this.#type, isOptional, this.#type === (kind === 'empty' ? 'text' : kind));
  }

  cell(json: string | undefined): string {
    if (json === undefined || (json === 'null' && this.#type !== 'json')) return '';
    return this.#type === 'text' ? guarded(textOf(json)) : json;
  }
}

/**
 * Builds the columns of a CSV dump that has one column for each field of the values. This layout works only if every
 * value is a JSON object that `load` can rebuild from its cells.
 */
class MemberColumns {
  readonly list: DumpColumn[] = [];
  readonly #places = new Map<string, number>();

  /**
   * Adds each member of the value to the CSV column of the same name, and creates the columns that are missing. Returns
   * false if `load` could not restore the value from such columns, for example because the value is not an object.
   */
  add({ json, isText }: DumpEntry): boolean {
    if (!json.startsWith('{')) return false;
    const members = membersOf(json);
    if (new Set(members.map(([name]) => name)).size < members.length) return false;
    let previous = -1;
    for (const [name, value] of members) {
      const place = this.#places.get(name) ?? this.#insert(name, previous + 1);
      if (place === undefined || (isText && place < previous)) return false;
      this.list[place]!.add(value);
      previous = place;
    }
    return true;
  }

  #insert(name: string, place: number): number | undefined {
    const isReserved = name === keyColumn || name === valueColumn;
    if (isReserved || name.length > 100 || unsafeText.test(name) || this.list.length + 2 === columnsMax) {
      return undefined;
    }
    this.list.splice(place, 0, new DumpColumn(name));
    for (const [at, column] of this.list.entries()) this.#places.set(column.name, at);
    return place;
  }
}

/**
 * Yields the entries as CSV that `load` reads back. The header depends on all entries, so they are first collected in a
 * temporary file.
 */
export async function* csvDump(pages: AsyncIterable<readonly DumpEntry[]>): AsyncIterable<string> {
  let members: MemberColumns | undefined = new MemberColumns();
  const whole = new DumpColumn(valueColumn);
  let count = 0;
  let isAscii = true;
  let hasFacts = false;
  // Returns a value's JSON for a dump that has each whole value in one column. `isText` means that the dumped table
  // stores strings, and that this string held a JSON object. Turn the object back into a string, so that all cells of
  // the column are strings and the column gets the type text.
  const wholeJson = (json: string, isText: boolean): string => (isText ? JSON.stringify(json) : json);

  async function* surveyed(): AsyncIterable<string> {
    for await (const entries of pages) {
      for (const entry of entries) {
        if (unsafeText.test(entry.key)) {
          throw new FatalError(`CSV cannot carry the key ${shown(entry.key)}: use --format jsonl`);
        }
        if (members?.add(entry) === false) members = undefined;
        hasFacts ||= entry.facts !== undefined;
        whole.add(wholeJson(entry.json, entry.isText));
      }
      count += entries.length;
      const lines = entries
        .map(({ key, json, isText, facts = '' }) => `${Number(isText)}${JSON.stringify(key)}\t${facts}\t${json}\n`)
        .join('');
      isAscii &&= Buffer.byteLength(lines) === lines.length;
      yield lines;
    }
  }

  const bytes = await openBytes(surveyed());
  try {
    const columns = members?.list ?? [whole];
    const header = [keyColumn, ...columns.map((column) => column.settle(count)), ...(hasFacts ? [factsCell] : [])];
    // Without a BOM, Excel does not read the file as UTF-8.
    yield `${isAscii ? '' : '\ufeff'}${csvLine(header)}`;
    for await (const records of jsonLines(new FileText(bytes, 'utf-8'))) {
      const lines = records.map(({ text }) => {
        const tabAt = text.indexOf('\t');
        const jsonAt = text.indexOf('\t', tabAt + 1) + 1;
        const json = text.slice(jsonAt);
        const facts = hasFacts ? [text.slice(tabAt + 1, jsonAt - 1)] : [];
        const values = new Map(members ? membersOf(json) : [[valueColumn, wholeJson(json, text.startsWith('1'))]]);
        const key = guarded(textOf(text.slice(1, tabAt)));
        return csvLine([key, ...columns.map((column) => column.cell(values.get(column.name))), ...facts]);
      });
      yield lines.join('');
    }
  } finally {
    await bytes.close();
  }
}

function textOf(json: string): string {
  return json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
}
