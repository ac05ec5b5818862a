import { SqlError, unsupported } from '../sql-error.ts';
import { equalityKey, oneOf, requiredKey } from './keys.ts';
import { commonDigits, widened } from './numerics.ts';
import { layerColumn, orderBy, type Scope, type Sort, sortOf, targetIndex } from './scope.ts';
import { numericText } from './texts.ts';
import { local } from './times.ts';
import type { Node } from './tree.ts';
import { duckType, hasVolatile, integerTypes, type Value } from './value.ts';

/** The bits of `frameOptions`, from parsenodes.h. */
const modes = { range: 0x2, rows: 0x4, groups: 0x8 };
const starts = { 'unbounded preceding': 0x20, 'current row': 0x200, preceding: 0x800, following: 0x2000 };
const ends = { 'unbounded following': 0x100, 'current row': 0x400, preceding: 0x1000, following: 0x4000 };
const exclusions = { 'exclude current row': 0x8000, 'exclude group': 0x10000, 'exclude ties': 0x20000 };

export interface Window {
  /** The SQL of the window's PARTITION BY clause. */
  readonly partition: string;
  /** The SQL of the window's PARTITION BY and ORDER BY clauses. */
  readonly rows: string;
  /** The window's PARTITION BY and ORDER BY clauses, with extra sort keys so that ties keep their input order. */
  readonly stableRows: string;
  readonly frame: string;
  /** The most rows that a frame can have. It is infinity if that depends on the data. */
  readonly frameRowsMax: number;
  /** Whether each frame begins with its partition, and is the same for all peers of its last row. */
  readonly sharesFrames: boolean;
}

/**
 * Works like `ranged` for numerics that DuckDB has as texts. Only the rows tell their scale, and moving each point by
 * the largest scale gives exact whole numbers. If those are too long, `rangedByRank` takes over.
 */
function rangedTexts(scope: Scope, key: Value, offsets: readonly Value[]): string[] {
  const texts = [key, ...offsets].map((value) => numericText(value));
  const longestPart = (part: number): string => {
    const lengths = texts.map((text) => `length(split_part(ltrim(${text}, '-0'), '.', ${part}))`);
    return layerColumn(scope, 0, `max(greatest(${lengths})) over ()`);
  };
  const scale = longestPart(2);
  const fits = `${longestPart(1)} + ${scale} <= 38`;
  const ranked = rangedByRank(scope, key, offsets);
  return texts.map((text, i) => `case when ${fits} then ${shifted(text, scale)}::hugeint else ${ranked[i]} end`);
}

/** Returns SQL that moves the point in a number's text to the right, and cuts off the digits behind it. */
function shifted(text: string, places: number | string): string {
  return `(split_part(${text}, '.', 1) || rpad(split_part(${text}, '.', 2), ${places}::int, '0'))`;
}

/**
 * Returns whole numbers that give exactly the same frames as huge or tiny numerics. Their first 28 digits count units
 * of the offsets' last place. The other 10 have the rank of the remainder among all rows.
 */
function rangedByRank(scope: Scope, key: Value, offsets: readonly Value[]): string[] {
  const scale = Math.max(...offsets.map(({ constant }) => constant!.split('.')[1]?.length ?? 0));
  const rankBy = (order: string): string => layerColumn(scope, 0, `dense_rank() over (order by ${order})`);
  const text = numericText(key);
  const units = shifted(text, scale);
  const isNegative = `starts_with(${text}, '-')`;
  const rest = `rtrim(substr(split_part(${text}, '.', 2), ${scale + 1}), '0')`;
  // A negative number is rounded down too, so its remainder is the complement of its last digits.
  const complement = `translate(left(${rest}, -1), '0123456789', '9876543210')
    || translate(right(${rest}, 1), '123456789', '987654321')`;
  const restRank = rankBy(`if(${isNegative}, ${complement}, ${rest})`);
  // Floats above 1e27 units lie at least 1e11 apart. No smaller offset reaches from one to another, so ranks will do.
  const hasSmallOffsets = offsets.every(({ constant }) => Number(constant) * 10 ** scale <= 1e10);
  const isFar = `${hasSmallOffsets} and ${rest} = '' and regexp_full_match(${units}, '-?0*[1-9]\\d{16}0{11,}')`;
  const farRank = rankBy(`length(${units}), ${units}`);
  // The last branch fails with the error about numbers that are too long.
  const whole = `case
    when abs(try_cast(${units} as hugeint)) <= ${10n ** 27n} then ${units}::hugeint - (${isNegative} and ${rest} <> '')::int
    when ${isFar} then if(${isNegative}, -1, 1) * (${10n ** 27n} + ${farRank}::hugeint * ${1e11})
    else (${text} || '!')::hugeint end`;
  return [
    `((${whole}) * ${1e10} + ${restRank})`,
    ...offsets.map((offset) => `(${shifted(numericText(offset), scale)}::hugeint * ${1e10})`),
  ];
}

/**
 * Returns SQL for the sort key and the offsets of a frame such as RANGE 5 PRECEDING. They are cast to types in which
 * DuckDB can add an offset to the key.
 */
function ranged(scope: Scope, key: Value, offsets: readonly Value[]): string[] {
  const all = [key, ...offsets];
  if (all.every((value) => value.digits)) {
    const { precision, scale } = commonDigits(all);
    return all.map((value) => widened(value, { precision: Math.min(38, precision + 1), scale }));
  }
  if (key.type === 'numeric' && !hasVolatile(key)) return rangedTexts(scope, key, offsets);
  if (integerTypes.includes(key.type)) return all.map(({ sql }) => `${sql}::hugeint`);
  if (/^(float8|date|timestamp)$/.test(key.type)) {
    return all.map(({ type, sql }) => (type === 'date' ? `${sql}::timestamp` : sql));
  }
  if (key.type === 'timestamptz') {
    const isFixed =
      scope.translation.session.zone === 'UTC' || offsets.every((offset) => /^[\d:.]+$/.test(offset.constant!));
    const time = `(case when isfinite(${key.sql}) then ${local('UTC', key.sql)} else ${key.sql}::timestamp end)`;
    if (isFixed) return [time, ...offsets.map(({ sql }) => sql)];
  }
  throw unsupported(
    `This offset of RANGE for the type ${key.type}`,
    'Sort by a timestamp, an integer or a numeric with a scale.',
  );
}

export function windowOf(scope: Scope, reference: number, translate: (node: Node) => Value): Window {
  const window = scope.query.list('windowClause').find((clause) => clause.number('winref') === reference)!;
  const targets = scope.query.list('targetList');
  const targetOf = (clause: Node) => translate(targets[targetIndex(targets, clause)]!.child('expr'));
  const chosen = (options: Record<string, number>) =>
    Object.keys(options).find((name) => window.number('frameOptions') & options[name]!);
  const partition = window.list('partitionClause').map((clause) => requiredKey(targetOf(clause), equalityKey));
  let sorts: Sort[] = window.list('orderClause').map((clause) => sortOf(scope, clause, targetOf(clause)));
  const fields = ['startOffset', 'endOffset'].filter((field) => window.has(field));
  const offsets = fields.map((field) => translate(window.child(field)));
  if (offsets.some(({ constant }) => constant === null || /^-(?!.*\+)|NaN/.test(constant ?? ''))) {
    throw new SqlError({ state: '22013', message: 'The offset of a frame must not be null or negative.' });
  }
  if (offsets.some(({ constant }) => !constant || /(?<!e)-|inf/i.test(constant))) {
    throw unsupported('This offset of a frame', 'Use a finite constant that has no negative part.');
  }
  let sqls = offsets.map(({ sql }) => sql);
  if (chosen(modes) === 'range' && offsets.length > 0) {
    const [key, ...rest] = ranged(scope, sorts[0]!.value, offsets);
    // The key is already in a form that DuckDB can sort. Label it as int8, whatever its real type, so that `orderBy`
    // does not convert it again.
    sorts = [{ ...sorts[0]!, value: { type: 'int8', sql: key! } }];
    sqls = rest;
  }
  const [start, end] = ['startOffset', 'endOffset'].map((field) => sqls[fields.indexOf(field)] ?? '');
  const partitionBy = partition.length > 0 ? `partition by ${partition.join(', ')}` : '';
  const inputOrder = scope.groups ? [] : scope.order;
  const rows = partitionBy + orderBy(sorts);
  const countsRows = chosen(modes) === 'rows';
  const isBounded = countsRows && chosen(starts) !== 'unbounded preceding' && chosen(ends) !== 'unbounded following';
  const endsWithPeers = chosen(ends) === 'unbounded following' || (chosen(ends) === 'current row' && !countsRows);
  return {
    partition: partitionBy,
    rows,
    frameRowsMax: isBounded
      ? offsets.reduce((sum, { constant }) => sum + Number(constant), 1)
      : Number.POSITIVE_INFINITY,
    sharesFrames:
      chosen(starts) === 'unbounded preceding' && endsWithPeers && !chosen(exclusions) && !hasVolatile({ sql: rows }),
    stableRows: partitionBy + orderBy([...sorts, ...inputOrder]),
    frame: `${chosen(modes)} between ${start} ${chosen(starts)} and ${end} ${chosen(ends)} ${chosen(exclusions) ?? ''}`,
  };
}

/** Translates a window function that is no aggregate. */
export function windowFunction(name: string, type: string, args: readonly Value[], window: Window): Value {
  const rows = /^(row_number|ntile|lag|lead)$/.test(name) ? window.stableRows : window.rows;
  const [value, count, otherwise] = args;
  const number = name === 'ntile' ? value : count;
  if (number && !(/^(lag|lead)$/.test(name) ? number.constant !== null : Number(number.constant) > 0)) {
    throw unsupported(`This count in ${name}`, 'Use a constant above 0.');
  }
  if (!value || name === 'ntile') {
    return { type, sql: `(${name}(${value?.sql ?? ''}) over (${rows}))::${duckType(type)}` };
  }
  const over = name.endsWith('value') ? `${rows} ${window.frame}` : rows;
  return oneOf(otherwise ? [value, otherwise] : [value], ([first, ...rest]) => {
    const sql = `(${name}(${[first, ...(count ? [count.sql] : []), ...rest].join(', ')}) over (${over}))`;
    return count && !count.constant ? `(case when ${count.sql} is not null then ${sql} end)` : sql;
  });
}
