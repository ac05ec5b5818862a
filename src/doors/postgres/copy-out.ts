import { dataRows } from '../../sql/encoded-rows.ts';
import type { CopyForm } from '../../sql/service.ts';
import type { Cell, ResultColumn } from '../../sql/statement.ts';
import { failure, int16, message } from './messages.ts';

/** The binary form begins with a signature, 32 bits of flags, and the length of an extension that is empty. */
const binaryHeader = Buffer.from('PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0', 'latin1');
const binaryTrailer = int16(-1);
const controlLetters: Readonly<Record<string, string>> = {
  '\b': 'b',
  '\f': 'f',
  '\n': 'n',
  '\r': 'r',
  '\t': 't',
  '\v': 'v',
};

/**
 * Encodes the messages of one COPY TO STDOUT. As in PostgreSQL, each row is a message, and the binary header shares the
 * first one. Drivers rely on both.
 */
export class CopyOut {
  readonly #form: CopyForm;
  readonly #columns: readonly ResultColumn[];
  readonly #spell: (text: string, isQuoted: boolean) => string;
  readonly #areQuoted: readonly boolean[];
  #unsentHeader = binaryHeader;

  /** Throws a `SqlError` if the form names a column that the result lacks. */
  constructor(form: CopyForm, columns: readonly ResultColumn[]) {
    const { format, quotedColumns } = form;
    const names = columns.map(({ name }) => name);
    const unknown = quotedColumns === 'all' ? undefined : quotedColumns.find((name) => !names.includes(name));
    if (unknown !== undefined) throw failure('42703', `FORCE_QUOTE column "${unknown}" not referenced by COPY`);
    this.#form = form;
    this.#columns = columns;
    this.#spell = format === 'csv' ? csvSpelling(form, columns.length) : textSpelling(form);
    this.#areQuoted = names.map(
      (name, index) => quotedColumns === 'all' || (quotedColumns.includes(name) && names.indexOf(name) === index),
    );
  }

  /** Returns the message CopyOutResponse, and the line with the names of the columns if it is wanted. */
  start(): Buffer {
    const columns = this.#columns;
    const code = Number(this.#form.format === 'binary');
    const response = message('H', Buffer.of(code), int16(columns.length), ...columns.map(() => int16(code)));
    return Buffer.concat([response, this.#lines(this.#form.hasHeader ? [columns.map(({ name }) => name)] : [], [])]);
  }

  /** Encodes one or more rows. */
  rows(rows: Cell[][]): Buffer {
    if (this.#form.format !== 'binary') return this.#lines(rows as (string | null)[][], this.#areQuoted);
    const bytes = dataRows(rows, this.#columns, [true], 'd');
    if (this.#unsentHeader.length === 0) return bytes;
    const firstEnd = 1 + bytes.readInt32BE(1);
    return Buffer.concat([this.#afterHeader(bytes.subarray(5, firstEnd)), bytes.subarray(firstEnd)]);
  }

  end(): Buffer {
    return Buffer.concat([...(this.#form.format === 'binary' ? [this.#afterHeader(binaryTrailer)] : []), message('c')]);
  }

  #afterHeader(data: Buffer): Buffer {
    const header = this.#unsentHeader;
    this.#unsentHeader = Buffer.alloc(0);
    return message('d', header, data);
  }

  #lines(rows: readonly (string | null)[][], areQuoted: readonly boolean[]): Buffer {
    const { delimiter, null: nothing } = this.#form;
    const spell = (cell: string | null, i: number) => (cell === null ? nothing : this.#spell(cell, areQuoted[i]!));
    const lines = rows.map((row) => `${row.map(spell).join(delimiter)}\n`);
    const bytes = Buffer.allocUnsafe(lines.reduce((sum, line) => sum + 5 + Buffer.byteLength(line), 0));
    let at = 0;
    for (const line of lines) {
      const length = 4 + bytes.write(line, at + 5);
      bytes.write('d', at);
      bytes.writeInt32BE(length, at + 1);
      at += 1 + length;
    }
    return bytes;
  }
}

function textSpelling({ delimiter }: CopyForm): (text: string) => string {
  const special = anyOf('\\', delimiter, ...Object.keys(controlLetters));
  return (text) => text.replace(special, (character) => `\\${controlLetters[character] ?? character}`);
}

function csvSpelling(form: CopyForm, columnCount: number): (text: string, isQuoted: boolean) => string {
  const { delimiter, quote } = form;
  const special = anyOf(delimiter, quote, '\n', '\r');
  const escaped = anyOf(quote, form.escape);
  return (text, isQuoted) => {
    // A line that has only `\.` would mark the end of the data.
    const isPlain = !isQuoted && text !== form.null && text.search(special) < 0 && (columnCount > 1 || text !== '\\.');
    return isPlain ? text : quote + text.replace(escaped, (character) => form.escape + character) + quote;
  };
}

/** Returns a pattern that finds each of these ASCII characters. */
function anyOf(...characters: string[]): RegExp {
  return new RegExp(`[${characters.map((each) => `\\x${Buffer.from(each).toString('hex')}`).join('')}]`, 'g');
}
