// Replaces PostgreSQL's hints for the errors that people make first, with forms that work on the statement's tables.

import { shown } from '../../formats/documents/path.ts';
import { isNumberLook } from '../../formats/documents/types/field-sample.ts';
import { countryAdvice } from '../../formats/times/spellings.ts';
import type { TableShape, WidenedColumn } from '../copy/shape.ts';
import type { Advice } from '../notice.ts';
import { quoted } from '../routing/names.ts';
import type { Route } from '../routing/route.ts';
import { SqlError, type SqlFault } from '../sql-error.ts';
import { memberSql, type Need, neededType, typeAdvice, valuesOf } from './remedy.ts';

const columnsMax = 3;
const needsMax = 20;
/** PostgreSQL reports these SQLSTATEs if no function, operator or cast accepts a value's type. */
const typeStates = new Set(['42883', '42846', '42804']);
/** PostgreSQL reports these SQLSTATEs if a text cannot be cast to a number or a time. */
const castStates = new Set(['22P02', '22007', '22008']);
const textFunctions = 'substr\\w*|left|right|length|lower|upper|[lr]pad|split_part|replace|\\w*trim|to_date';
/** Matches the error of a function or an operator of texts that has got a time. */
const timeAsText = new RegExp(`\\b(${textFunctions})\\((date|time|interval)|: (date|time|interval)[a-z ]* !?~`);

/** The hints that depend only on the error's message. */
const fixedHints: readonly (readonly [message: RegExp, hint: string])[] = [
  [/^function median\(/, 'Write percentile_cont(0.5) within group (order by x).'],
  [/^function round\(double precision, integer\)/, 'Write round(x::numeric, 2).'],
  [/^function unnest\(json\)/, 'Write json_array_elements_text(x) for texts, or json_array_elements(x) for objects.'],
  [/^function (array_length|cardinality)\(json\b/, 'Write json_array_length(x).'],
  [/^op ANY\/ALL \(array\) requires array/, `For an array in a JSON column, write x::jsonb @> '["item"]'.`],
  [
    /^(cannot subscript type json|column notation .* applied to type json)\b/,
    "Write x->>'name', or x->>0 for an item.",
  ],
  [/^operator does not exist: json (@>|<@|\?[|&]?|@[?@]) /, 'Write x::jsonb in front of this operator.'],
];
const jsonHint = "Read a member as text with x->>'name', or compare whole values as x::jsonb.";

/** Returns the error of a statement on these tables, with a better hint than PostgreSQL's if there is one. */
export function withHint(error: unknown, route: Route, shapes: readonly TableShape[]): unknown {
  if (!(error instanceof SqlError)) return error;
  const { fault } = error;
  const hint =
    fixedHint(fault, route, shapes) ??
    nameHint(fault, route, shapes) ??
    typeHint(fault, route, shapes) ??
    timeAsTextHint(fault, route, shapes) ??
    otherHint(fault, route, shapes);
  if (hint === undefined) return new SqlError(fault);
  const { message, remedy }: Advice = typeof hint === 'string' ? { message: hint } : hint;
  return new SqlError({ ...fault, hint: message, remedy });
}

/**
 * Returns a hint of `fixedHints`. If the statement names just one column that `x` may stand for, the hint has its name.
 */
function fixedHint({ message }: SqlFault, { words }: Route, shapes: readonly TableShape[]): string | undefined {
  const [, hint] = fixedHints.find(([pattern]) => pattern.test(message)) ?? [];
  const meant = shapes.flatMap(({ columns }) => columns).filter(({ name, type }) => words.has(name) && type === 'json');
  return meant.length === 1 && /json|ANY/.test(message) ? hint?.replace(/\bx\b/g, () => quoted(meant[0]!.name)) : hint;
}

/** Returns the right spelling of a field that the statement names in a way that SQL does not find. */
function nameHint(
  { state, position, hint }: SqlFault,
  { text }: Route,
  shapes: readonly TableShape[],
): string | undefined {
  if ((state !== '42703' && state !== '42P01') || position === undefined) return undefined;
  const rest = [...text].slice(position - 1, position + 500).join('');
  const [written = ''] = /^(?:"[^"]*"|[\p{L}\p{N}_$.])+/u.exec(rest) ?? [];
  const parts = written.replaceAll('"', '').split('.');
  // The name may begin with that of a table or an alias.
  for (const skipped of parts.length > 1 ? [0, 1] : [0]) {
    const sought = parts.slice(skipped).join('.').toLowerCase();
    const qualifier = skipped === 0 ? '' : written.startsWith('"') ? `${quoted(parts[0]!)}.` : `${parts[0]}.`;
    for (const { columns, contents } of shapes) {
      const column = columns.find(({ name }) => name.toLowerCase() === sought);
      const right = column && qualifier + quoted(column.name);
      // If the name is spelled rightly, the column is merely out of reach there, and PostgreSQL's hint is better.
      const folded = written.endsWith('"')
        ? written.slice(written.lastIndexOf('"', written.length - 2) + 1, -1)
        : parts.at(-1)!.toLowerCase();
      if (folded === column?.name) return undefined;
      if (right !== undefined) return `A name with capitals or dots needs double quotes. Write ${right}.`;
      const paths = (contents?.looks.paths ?? []).map((path) => [path, path.toLowerCase()] as const);
      const [path] =
        paths.find(([, each]) => each === sought) ?? paths.find(([, each]) => each.endsWith(`.${sought}`)) ?? [];
      const outer = columns.find(({ name, type }) => type === 'json' && path?.startsWith(`${name}.`));
      if (outer === undefined) continue;
      const member = qualifier + memberSql(outer.name, path!.slice(outer.name.length + 1).split('.'));
      return `The field ${shown(path!)} is inside a JSON column. Write ${member}, or take the items of an array with json_array_elements.`;
    }
  }
  const isQuoted = state === '42703' && hint === undefined && /^"[^"]*"$/.test(written);
  return isQuoted
    ? `Double quotes enclose a name. For a text, write '${written.slice(1, -1).replaceAll("'", "''")}'.`
    : undefined;
}

/** Returns a hint that names the columns whose types may have caused the error, and says how to change those. */
function typeHint(fault: SqlFault, route: Route, shapes: readonly TableShape[]): Advice | string | undefined {
  const isOfCast = castStates.has(fault.state) && fault.position === undefined;
  if (!typeStates.has(fault.state) && !isOfCast) return undefined;
  const named = new Set(isOfCast ? ['text', 'json'] : fault.message.split(/[^\w/]+/));
  const wantsTime = /\b(timestamp|date|interval|date_\w+|extract|age|to_char|timezone)\b/.test(fault.message);
  const sentences: string[] = [];
  const needs: Need[] = [];
  for (const { name: table, columns, widened = [], contents } of shapes) {
    for (const { name, type } of columns) {
      if (!route.words.has(name) || !named.has(type.replace(/\W.*/, ''))) continue;
      const odd = widened.find((column) => column.name === name);
      const field = contents?.fieldIn(name)?.field;
      // Numbers in quotes are numbers too, which a test of JSON's kinds would drop.
      const hasNumerals = field !== undefined && odd?.usual !== 'time' && isNumberLook(contents!.looks.of(field));
      if (odd !== undefined) sentences.push(aboutWidened(table, hasNumerals ? { ...odd, usual: 'numeral' } : odd));
      if (odd?.usual === 'oddText' && field !== undefined && !hasNumerals) {
        needs.push({ contents: contents!, field, type: 'text' });
        continue;
      }
      if (contents === undefined || field === undefined || staysAsItIs(name, route)) continue;
      if (contents.looks.of(field) === 'localSpelling') {
        sentences.push(`${quoted(name)} holds a time as text. ${countryAdvice}.`);
      }
      const members = isOfCast ? contents.looks.paths.filter((path) => isNamedMember(path, field, route)) : [];
      const isScalar = type === 'text' || odd !== undefined || (type !== 'json' && wantsTime);
      for (const path of isScalar ? [field, ...members] : members) {
        const unsampled = path === field && odd?.usual === 'number' ? 'number' : undefined;
        const needed = neededType(contents, path, wantsTime, unsampled);
        if (needed === type) continue;
        if (needed === undefined || (type !== 'text' && type !== 'json' && !needed.startsWith('epoch'))) continue;
        needs.push({ contents, field: path, type: needed === 'number' && named.has('/') ? 'decimal' : needed });
        if (odd === undefined) sentences.push(`${shown(path)} of "${table}" seems to hold ${valuesOf(needed)}.`);
      }
    }
  }
  const causes = sentences.slice(0, columnsMax);
  return needs.length > 0 ? typeAdvice(causes, needs.slice(0, needsMax), shapes) : causes.join(' ') || undefined;
}

/**
 * Whether the column should keep its type: the statement only lists it, or gives it to a function or an operator of
 * texts, which would fail on another type.
 */
function staysAsItIs(name: string, { text }: Route): boolean {
  const column = `"?\\b${patternOf(name)}\\b"?`;
  const asText = `${column}\\s*(not\\s+)?(i?like\\b|!?~)|\\b(${textFunctions})\\(\\s*(\\w+\\.)?${column}`;
  const listed = new RegExp(`(\\bselect|\\bby|,)\\s*(\\w+\\.)?${column}\\s*(?=,|;|$|(from|order|limit)\\b)`, 'giu');
  const isOnlyListed = listed.test(text) && !new RegExp(column, 'iu').test(text.replace(listed, ' '));
  return isOnlyListed || new RegExp(asText, 'iu').test(text);
}

function isNamedMember(path: string, field: string, { constants }: Route): boolean {
  const last = path.slice(path.lastIndexOf('.') + 1);
  return path.startsWith(`${field}.`) && constants.some((text) => text === last || text.endsWith(`${last}}`));
}

function aboutWidened(table: string, column: WidenedColumn): string {
  const key = column.oddKey();
  const example = key === undefined ? '' : `; see the row with the _key ${shown(key)}`;
  const cause = `The column ${quoted(column.name)} of "${table}" has the type ${column.type}, because ${column.why}${example}.`;
  if (column.usual === 'oddText') return `${cause} Under the type text, it gets the replacement character.`;
  return `${cause} To take the odd values for NULL, write (${usualValues(column, column.usual)}).`;
}

const targets = {
  number: 'numeric',
  numeral: 'numeric',
  boolean: 'boolean',
  string: 'text',
  uuid: 'uuid',
  time: 'timestamptz',
  duration: 'interval',
};

function usualValues({ name, type }: WidenedColumn, usual: keyof typeof targets): string {
  const text = type === 'json' ? `(${memberSql(name, [])})` : quoted(name);
  const target = targets[usual];
  const isByKind = type === 'json' && (usual === 'number' || usual === 'boolean' || usual === 'string');
  const test = isByKind ? `json_typeof(${quoted(name)}) = '${usual}'` : `pg_input_is_valid(${text}, '${target}')`;
  return `case when ${test} then ${text}::${target} end`;
}

function timeAsTextHint(fault: SqlFault, { words }: Route, shapes: readonly TableShape[]): string | undefined {
  if (fault.state !== '42883' || !timeAsText.test(fault.message)) return undefined;
  const times = shapes
    .flatMap(({ columns, contents }) => columns.filter(({ name }) => contents?.fieldIn(name)))
    .filter(({ name, type }) => words.has(name) && /^(date|time|interval)/.test(type));
  if (times.length === 0) return undefined;
  const column = times.length === 1 ? quoted(times[0]!.name) : 'x';
  return `A column of times is not text. Write ${column}::text, or use to_char.`;
}

function otherHint({ state, message }: SqlFault, { text }: Route, shapes: readonly TableShape[]): string | undefined {
  if (state === '42883' && text.includes('->>') && /\btext\b|[-+*/] json$/.test(message)) {
    return "The operator ->> gives text, and binds weakly. Put it into parentheses, and cast it: (x->>'name')::numeric.";
  }
  if (state === '42883' && /^operator .*\bjson\b|operator for type json$/.test(message)) return jsonHint;
  if (shapes.length > 0 && castStates.has(state) && /^invalid input syntax .*: "\D*"$/.test(message)) {
    return 'In a column with a declared type, such a value is NULL. Write IS NULL or IS NOT NULL, or look into the column _unfit.';
  }
  const [, alias, column] = /^column "(.*?)\.(.*)" must appear in the GROUP BY/.exec(message) ?? [];
  if (alias === undefined || !shapes.some(({ columns }) => columns.some(({ name }) => name === column))) {
    return undefined;
  }
  const anyValue = `write any_value(${quoted(alias)}.${quoted(column!)}).`;
  // A subquery has no primary key.
  if (new RegExp(`\\)\\s*(as\\s+)?"?${patternOf(alias)}\\b|\\bwith\\b`, 'iu').test(text)) {
    return `Add the column to GROUP BY, or ${anyValue}`;
  }
  return `The primary key of each table is _key. If each group has one row of the table, add ${quoted(alias)}._key to GROUP BY. Otherwise ${anyValue}`;
}

/** Returns a pattern that matches the name. Its special characters match any character. */
function patternOf(name: string): string {
  return name.replace(/[^\p{L}\p{N}_]/gu, '.');
}
