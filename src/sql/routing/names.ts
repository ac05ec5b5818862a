import { createHash } from 'node:crypto';
import { nameSuggestion } from '../../runtime/options/file-options.ts';
import type { SqlFault } from '../sql-error.ts';

/** The longest name that PostgreSQL keeps whole. Table names are ASCII, so characters and bytes are the same. */
export const nameLengthMax = 63;
const listedMax = 20;
/** These reserved words are usual names of fields. */
const keywordNames = 'check column default desc end group limit offset order primary table to window'.split(' ');

/**
 * Returns a table's name in PostgreSQL. A name that is too long is cut, and gets `~` and a hash. No topic's name
 * contains `~`, so the result cannot collide with one.
 */
export function shortName(name: string): string {
  if (name.length <= nameLengthMax) return name;
  return `${name.slice(0, 52)}~${createHash('sha256').update(name).digest('hex').slice(0, 8)}`;
}

export function codePointsIn(bytes: Uint8Array): number {
  return bytes.reduce((count, byte) => count + Number((byte & 0xc0) !== 0x80), 0);
}

export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Returns a hint to quote a name, if the error's position is at a table's name that needs quotes, or at a keyword. */
export function quotingHint(text: string, { position }: SqlFault, tables: readonly string[]): string | undefined {
  if (position === undefined) return undefined;
  const at = [...text].slice(0, position - 1).join('').length;
  const start = at - /[\w.-]*$/.exec(text.slice(Math.max(0, at - 300), at))![0].length;
  const written = /^[\w.-]*/.exec(text.slice(start))![0];
  const follows = /\b(from|join|table)\s+$/i.test(text.slice(Math.max(0, start - 100), start));
  const word = written.toLowerCase();
  const name =
    tables.find((each) => each === written) ??
    tables.find((each) => [word, word.replace(/^public\./, '')].includes(each.toLowerCase()));
  const startsValue = /(\b(select|where|and|or|by|on)\s|[,(])\s*$/i.test(text.slice(Math.max(0, start - 100), start));
  if (name === undefined && startsValue && keywordNames.includes(word)) {
    return `If ${written} is the name of a field, write it in double quotes: ${quoted(written)}.`;
  }
  if (name === undefined || (!follows && /^[a-z_][a-z0-9_]*$/.test(name))) return undefined;
  return `Write the name of the table in double quotes: ${quoted(name)}.`;
}

/** Returns advice for the name of a table that does not exist. */
export function unknownHint(name: string, tables: readonly string[]): string {
  if (tables.length === 0) return 'There is no table that you may read.';
  const listed = tables.slice(0, listedMax).map(quoted).join(', ') + (tables.length > listedMax ? ' and others' : '');
  const similar = tables.find((each) => each.toLowerCase() === name.toLowerCase() || each.endsWith(`.${name}`));
  const suggestion = similar === undefined ? nameSuggestion(name, tables) : `; did you mean ${quoted(similar)}?`;
  return `A name with dots, dashes or capitals needs double quotes. The tables are ${listed}${suggestion || '.'}`;
}
