// Warns where a statement runs without an error, but the types of its columns make it mean something else than it
// seems.

import { hexIdOf } from '../../formats/documents/hex-id.ts';
import { shown } from '../../formats/documents/path.ts';
import type { TypeName } from '../../formats/documents/types/field-type.ts';
import { countryAdvice } from '../../formats/times/spellings.ts';
import { unfilledAdvice } from '../../query/hints/unfilled.ts';
import { repeatAdvice } from '../../query/hints/used-fields.ts';
import type { ColumnType, Contents, FieldFacts, TableShape } from '../copy/shape.ts';
import { type Notice, notice } from '../notice.ts';
import { quoted } from '../routing/names.ts';
import { SqlError } from '../sql-error.ts';
import type { Statement } from '../statement.ts';
import type { Origin, Use, Uses } from './column-uses.ts';
import { memberSql, type Need, neededType, typeAdvice, typeOf, valuesOf } from './remedy.ts';

/** A statement's tables and parameters in one run. */
export interface Run {
  readonly tables: readonly TableShape[];
  readonly tableNames: ReadonlyMap<number, string>;
  readonly parameters: readonly (string | null)[];
}

interface UsedColumn {
  readonly table: string;
  readonly name: string;
  readonly type: ColumnType;
  /** The column and its table in words, such as `"fare" of "trips"`. */
  readonly title: string;
  readonly contents: Contents;
  /** The facts are undefined for a column that holds no field, such as `_key`. */
  readonly facts: FieldFacts | undefined;
}

/** A notice about a use, or a sentence about it with the type that would change it. */
type Finding = Notice | { readonly message: string; readonly need: Need };

const findingsMax = 8;
const casts = { numbers: 'numeric', times: 'timestamptz', durations: 'interval' } as Readonly<Record<string, string>>;

/**
 * Returns the notices for a statement. Throws if it has the word `user` beside a column of that name, because
 * PostgreSQL takes the word for the login's name, which nobody means there.
 */
export function noticesAbout({ ofColumns, keywords }: Uses, run: Run): Notice[] {
  const findings = new Map<string, Finding>();
  const add = (finding: Finding): void => void findings.set(finding.message, finding);
  for (const word of keywords) {
    const table = run.tables.find(({ columns }) => columns.some(({ name }) => name === word));
    if (table === undefined) continue;
    const message = `Without quotes, ${word} is a function, and not the column of "${table.name}".`;
    const hint = `Write "${word}" in double quotes for the column`;
    // A statement that also names the column knows the difference.
    if (ofColumns.some((use) => use.kind !== 'read' && columnOf(use, run)?.name === word)) continue;
    if (word === 'user') {
      throw new SqlError({ state: '42702', message, hint: `${hint}, or current_user for the login.` });
    }
    add(notice('suspect_name', `${message} ${hint}.`));
  }
  for (const use of ofColumns) {
    const column = findings.size < findingsMax ? columnOf(use, run) : undefined;
    const finding = column && findingOf(use, column, run);
    if (finding !== undefined) add(finding);
    if (column?.facts !== undefined && column.contents.looks.repeated.has(column.facts.field)) {
      const repeat = `Some rows have the name ${column.title} twice, and the column has the first.`;
      add(notice('values_missing', `${repeat} ${repeatAdvice}`));
    }
  }
  // `checkGuessedTypes` needs a notice for each table with unfit values, even if other findings have taken its place.
  for (const use of ofColumns) {
    const column = use.kind === 'read' ? columnOf(use, run) : undefined;
    if (!column?.facts?.hasUnfit) continue;
    const isOfTable = (each: Finding) => 'code' in each && each.code === 'values_unfit' && each.table === column.table;
    if ([...findings.values()].some(isOfTable)) continue;
    add(unfitNotice(column.table, column.name, column.facts.hasUnfitArrays));
  }
  // The sentences that need types share one remedy, because a command takes only one list of types.
  const typed = [...findings.values()].filter((finding) => 'need' in finding);
  const others = [...findings.values()].filter((finding) => 'code' in finding);
  if (typed.length === 0) return others;
  const causes = typed.map(({ message }) => message);
  const needs = typed.map(({ need }) => need);
  return [{ code: 'type_needed', ...typeAdvice(causes, needs, run.tables) }, ...others];
}

function titleOf(table: string, column: string): string {
  return `${quoted(column)} of "${table}"`;
}

export function unfitNotice(table: string, column: string, hasArrays = false): Notice {
  const arrays = hasArrays ? ' Some are arrays, whose items a filter would test.' : '';
  const message = `Some values of ${titleOf(table, column)} are NULL, because they do not fit their type.${arrays} The column _unfit has them.`;
  return { code: 'values_unfit', message, table };
}

/**
 * Throws if a result lacks values because they do not fit a type that was only guessed. A statement that names the
 * column `_unfit` takes care of such values, and `select *` of one table shows them.
 */
export function checkGuessedTypes(
  { text }: Pick<Statement, 'text'>,
  result: { columns: readonly { readonly name: string }[]; tables: readonly unknown[]; notices: readonly Notice[] },
  hasGuessedTypes: ((table: string) => boolean) | undefined,
): void {
  const { columns, tables, notices } = result;
  const unfit =
    hasGuessedTypes && notices.find(({ code, table }) => code === 'values_unfit' && hasGuessedTypes(table!));
  if (unfit === undefined || /\b_unfit\b/i.test(text)) return;
  if (columns.filter(({ name }) => name === '_unfit').length >= tables.length) return;
  throw new SqlError({
    state: '22000',
    message: `The types of "${unfit.table}" were guessed, and the result would be wrong by them. ${unfit.message}`,
    hint: `Use the column _unfit in the statement, or choose types with --types ${unfit.table}:FIELD=TYPE,… and list each field that should have one. The type text keeps every value, and with another one you accept the NULLs.`,
  });
}

/**
 * Warns of a time that PostgreSQL rounds up, because a row with that same time has a lower value in its column. Throws
 * instead if the statement reads a column of a fixed type, on whose results applications rely.
 */
export function noticesAboutNanos({ text, parameters = [] }: Statement, { ofColumns }: Uses, run: Run): Notice[] {
  const { tables } = run;
  const isGiven = (time: RegExp): boolean =>
    [text, ...parameters].some((given) => typeof given === 'string' && time.test(given));
  if (tables.length > 0 && isGiven(/9999-12-31.23:59:59\.9{6}[5-9]/)) {
    const message = 'SQL rounds the given end of the year 9999 into the year 10000, but rows keep their year.';
    const hint = "To find them, give '9999-12-31 23:59:59.999999'.";
    const readsFixedTimes = ofColumns
      .map((use) => columnOf(use, run))
      .some((column) => column?.facts && typeOf(column.contents, column.facts.field)?.startsWith('timestamp'));
    if (readsFixedTimes) throw new SqlError({ state: '22008', message, hint });
    return [notice('time_rounded', `${message} ${hint}`)];
  }
  const cutsTimes = ({ columns, contents }: TableShape): boolean =>
    columns.some(({ name, type }) => {
      const field = contents?.fieldIn(name)?.field;
      return type.startsWith('time') && field !== undefined && !typeOf(contents!, field)?.startsWith('timestamp');
    });
  if (!isGiven(/\d:\d\d\.\d{6}[5-9]/) || !tables.some(cutsTimes)) return [];
  const message =
    'SQL rounds a given time to microseconds, but cuts the times of rows. To find a row by its time, give only the first six decimals, or give the field the type timestamptz.';
  return [notice('time_rounded', message)];
}

function columnOf({ tableOid, column }: Origin, { tables, tableNames }: Run): UsedColumn | undefined {
  const table = tables.find(({ name }) => name === tableNames.get(tableOid));
  if (table?.contents === undefined) return undefined;
  const { name, type } = table.columns[column]!;
  const { contents } = table;
  return { table: table.name, name, type, title: titleOf(table.name, name), contents, facts: contents.fieldIn(name) };
}

function findingOf(use: Use, column: UsedColumn, run: Run): Finding | undefined {
  const { title, contents, facts } = column;
  if (facts === undefined) {
    return use.kind === 'equated' && column.name === '_key' ? aboutKey(use, column, run) : undefined;
  }
  const field = [facts.field, ...(use.steps ?? [])].join('.');
  if (use.kind === 'equated') return aboutHex(otherTextOf(use, run), column, field);
  if (use.kind === 'member') return aboutMember(contents, field);
  if (use.kind === 'testedForNull') return aboutPlaceholders(use, column, field);
  if (use.kind === 'sortedNullsFirst') {
    return facts.hasUnfit
      ? notice('suspect_order', `The NULLs of ${title} come first in this order. Add NULLS LAST to put them last.`)
      : undefined;
  }
  if (use.kind === 'read') {
    const unfilled = contents.unfilledFields.find((path) => `${path}.`.startsWith(`${facts.field}.`));
    if (unfilled !== undefined) {
      return notice(
        'values_missing',
        `Records of an older schema lack ${shown(unfilled)}, so ${title} is NULL or incomplete in them. ${unfilledAdvice}`,
      );
    }
    return facts.hasUnfit ? unfitNotice(column.table, column.name, facts.hasUnfitArrays) : undefined;
  }
  if (facts.isSlowedByStrays && (use.kind === 'computed' || column.type === 'numeric')) {
    return notice(
      'slow_numbers',
      `Some numbers of ${title} have very many digits, so exact results can take much longer. For speed, correct those rows or write ${quoted(column.name)}::float8.`,
    );
  }
  if (use.kind === 'computed') {
    if (!facts.isInferredFloat || !contents.looks.hasMostlyAmounts(field)) return undefined;
    const sentence = `${title} is double precision because some of its numbers look like floats, so sums and products are not exact. The type decimal makes them exact.`;
    return { message: sentence, need: { contents, field, type: 'decimal' } };
  }
  if (use.kind !== 'divided') return aboutText(use, column, field);
  if (!facts.isInferredInteger) return undefined;
  const sentence = `${title} is an integer only while no row has a fraction, so a division drops its remainder until then. Write ${quoted(column.name)}::numeric, or give it the type decimal.`;
  return { message: sentence, need: { contents, field: facts.field, type: 'decimal' } };
}

/** Warns if numbers, times or durations are sorted or compared as text. */
function aboutText({ kind, steps, isMemberText }: Use, column: UsedColumn, field: string): Finding | undefined {
  const { name, title, contents } = column;
  if (steps === undefined ? column.type !== 'text' : !isMemberText) return undefined;
  const declared = typeOf(contents, field);
  if (declared === 'text' || declared === 'uuid' || declared === 'boolean') return undefined;
  const look = contents.looks.of(field);
  if (look === 'localSpelling') {
    return notice(
      'suspect_order',
      `${title} holds text that does not sort as the time that it means. ${countryAdvice}.`,
    );
  }
  if (kind === 'sorted' && look === 'time' && contents.looks.sortsAsText(field)) return undefined;
  // A number in a field without a type may be an id, although it is as large as a count of seconds since 1970.
  const seeming: TypeName | undefined = look?.startsWith('epoch') ? 'number' : look;
  const type = declared ?? seeming;
  if (type === undefined) return undefined;
  const values = valuesOf(type);
  if (steps === undefined) {
    return {
      message: `${title} holds ${values} as text, so they compare and sort as text.`,
      need: { contents, field, type },
    };
  }
  const member = memberSql(name, steps);
  return notice(
    'suspect_order',
    `${member} gives ${values} as text, so they compare and sort as text. Write (${member})::${casts[values]}.`,
  );
}

/** Warns if keys that are JSON objects are compared with something that is no such object. */
function aboutKey(use: Use, { title, contents }: UsedColumn, run: Run): Finding | undefined {
  const { other, steps } = use;
  const { objectKey } = contents.looks;
  if (objectKey === undefined || other === undefined || steps !== undefined) return undefined;
  const side = typeof other === 'object' ? columnOf(other, run) : undefined;
  const mayBeObject = side
    ? side.type === 'json' || (side.contents.looks.objectKey !== undefined && side.name === '_key')
    : otherTextOf(use, run).startsWith('{');
  if (mayBeObject) return undefined;
  const [, name = ''] = /^\{"([^"\\]*)"/.exec(objectKey) ?? [];
  return notice(
    'suspect_comparison',
    `${title} holds keys such as ${objectKey.slice(0, 100)}, and equals only such a text. To compare the key's field ${shown(name)}, write _key::json->>'${name.replaceAll("'", "''")}', or use its own column.`,
  );
}

/** Returns the text of the constant or parameter with which a column is compared. It is empty for anything else. */
function otherTextOf({ other }: Use, { parameters }: Run): string {
  return (typeof other === 'number' ? parameters[other - 1] : typeof other === 'string' ? other : '') ?? '';
}

/** Warns if a field of bytes is compared with an id in hex, as logs write it. */
function aboutHex(text: string, { type, contents }: UsedColumn, field: string): Finding | undefined {
  // PostgreSQL has taken the digits themselves for the bytes, and prints those in hex.
  const id = hexIdOf(type === 'bytea' ? Buffer.from(text.slice(2, 300), 'hex').toString('latin1') : text);
  const example = contents.looks.textsOf(field)?.example ?? '';
  const held = Buffer.from(example, 'base64');
  if (held.length !== id?.length || held.toString('base64') !== example || hexIdOf(example)) return undefined;
  const right = type === 'bytea' ? `\\x${id.toString('hex')}` : id.toString('base64');
  return notice(
    'suspect_comparison',
    `${shown(field)} holds bytes, which do not equal their text in hex. Write '${right}'.`,
  );
}

/** Warns if no sampled row has a member, but some have it with other capitals or without underscores. */
function aboutMember({ looks }: Contents, field: string): Finding | undefined {
  if (looks.textsOf(field) !== undefined) return undefined;
  const plain = (path: string): string => `${path}.`.toLowerCase().replaceAll('_', '');
  const similar = looks.paths.filter((path) => plain(path).startsWith(plain(field)));
  if (similar.length === 0 || similar.some((path) => path.startsWith(`${field}.`))) return undefined;
  const name = similar[0]!.split('.')[field.split('.').length - 1]!;
  return notice('suspect_name', `No sampled row has ${shown(field)}. Perhaps you meant '${name}'.`);
}

/** Warns if a test for NULL, or a count, meets a text that stands for a missing value. */
function aboutPlaceholders(
  { steps }: Use,
  { name, type, title, contents }: UsedColumn,
  field: string,
): Finding | undefined {
  const placeholder = contents.looks.textsOf(field)?.placeholder;
  if (placeholder === undefined || steps !== undefined || (type !== 'text' && type !== 'json')) return undefined;
  const sentence = `${title} has the text ${shown(placeholder)}, which is not NULL.`;
  const needed = neededType(contents, field, false);
  if (needed !== undefined) return { message: sentence, need: { contents, field, type: needed } };
  return notice(
    'suspect_comparison',
    `${sentence} Write nullif(${type === 'json' ? memberSql(name, []) : quoted(name)}, '${placeholder}').`,
  );
}
