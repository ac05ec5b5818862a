import { FatalError } from '../../../runtime/errors.ts';
import { didYouMean, nearestNames } from '../../../runtime/options/read-options.ts';

export const columnTypes = ['text', 'number', 'boolean', 'json'] as const;
export type ColumnType = (typeof columnTypes)[number];

export interface FileColumn {
  readonly name: string;
  readonly type: ColumnType;
}

/** The facts about a value that a dump carries besides its content. */
export interface RowFacts {
  readonly expiresAtMs?: number | undefined;
  readonly contentType?: string | undefined;
}

export interface Row extends RowFacts {
  /** The line of the file on which the row begins. */
  readonly line: number;
  /**
   * The key's text, as in the HTTP parameter `key`. It is the value of the key column, or a JSON object if there are
   * several key columns.
   */
  readonly key: string;
  /**
   * The row's value, as compact JSON. It is usually an object, but in a file of keys and values, such as a dump, it may
   * be any JSON. A table that holds text stores a JSON string without its quotes. So `"abc"` is stored as `abc`, which
   * a read returns as `"abc"` again.
   */
  readonly json: string;
}

/** The error for a file that cannot be loaded as it is. The message names the line, and says what to do. */
export class RowError extends FatalError {}

/** The error for CSV whose cells or rows do not end where they should. The file may use another style of quotes. */
export class ShapeError extends RowError {
  readonly line: number;

  constructor(line: number, message: string) {
    super(message);
    this.line = line;
  }
}

export const rowCharactersMax = 16 * 1024 * 1024;
export const columnsMax = 2_000;

/** Quotes a text from the file for a message, and truncates it after 60 characters. */
export function shown(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}...` : text);
}

export function shownList(names: readonly string[]): string {
  return `${names.slice(0, 20).map(shown).join(', ')}${names.length > 20 ? ', ...' : ''}`;
}

export const repeatedKeyCure = 'keep one row with --repeated-keys first or --repeated-keys last';

export function rowWithoutKey(line: number, column: string): RowError {
  return new RowError(`line ${line} has no key: fill in its ${shown(column)}, or add --skip-missing-keys`);
}

/** Returns a question that suggests the columns whose names are near `wanted`, or '' if there are none. */
export function columnSuggestion(wanted: string, names: readonly string[]): string {
  const spellings = names.map((name) => name.trim().toLowerCase().replaceAll('_', '-'));
  const nearest = nearestNames(wanted, spellings);
  return didYouMean(names.filter((_, index) => nearest.includes(spellings[index]!)).map(shown));
}

export function tooLong(line: number): RowError {
  const advice = 'look for a quote or bracket that is not closed';
  return new ShapeError(line, `the row on line ${line} has more than 16 MiB: ${advice}`);
}

/**
 * Returns the index of the column named `wanted`, or -1 if there is none. If no name matches exactly, letter case and
 * surrounding spaces are ignored. Throws a `RowError` if several columns match then.
 */
export function indexOfColumn(names: readonly string[], wanted: string): number {
  if (names.includes(wanted)) return names.indexOf(wanted);
  const loose = (name: string): string => name.trim().normalize().toLowerCase();
  const matches = names.filter((name) => loose(name) === loose(wanted));
  if (new Set(matches).size > 1) {
    throw new RowError(`${shown(wanted)} may mean ${shownList(matches)}: spell it as the file does`);
  }
  return matches.length === 0 ? -1 : names.indexOf(matches[0]!);
}

export function lineFeedsIn(text: string): number {
  let count = 0;
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
}
